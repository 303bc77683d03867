# Prometheus for an EggsFS cluster: copy it to /etc/prometheus/prometheus.yml, or its parts into a file that you have.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - /usr/share/eggsfs/monitoring/rules.yml

scrape_configs:
  # The registry needs HTTPS and a token. /usr/share/doc/eggsfs-doc/docs/operate/monitor.md says how to make the two files.
  - job_name: eggsfs-registry
    scheme: https
    authorization: &token {credentials_file: /etc/prometheus/eggsfs.token}
    tls_config: &trust {ca_file: /etc/prometheus/eggsfs.crt}
    # Each registry process names all servers of its cluster, so one that answers is enough. Put in your addresses.
    http_sd_configs: &registry
      - url: https://10.0.0.1:7080/api/v1/targets
        authorization: *token
        tls_config: *trust
      - url: https://10.0.0.2:7080/api/v1/targets
        authorization: *token
        tls_config: *trust
      - url: https://10.0.0.3:7080/api/v1/targets
        authorization: *token
        tls_config: *trust
    relabel_configs:
      - {source_labels: [program], regex: eggsshuckle, action: keep}

  # The other servers speak plain HTTP, so they must not get the token.
  - job_name: eggsfs
    http_sd_configs: *registry
    relabel_configs:
      - {source_labels: [program], regex: eggsshuckle, action: drop}
    # Mounts that were started with --http ADDRESS are not in that list.
    # static_configs:
    #   - targets: [10.0.0.9:7085]
    #     labels: {cluster: eggsfs, program: eggsfuse}
