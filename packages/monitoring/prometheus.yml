# Prometheus for one or several EggsFS clusters: copy it to /etc/prometheus/prometheus.yml, or its parts into a file that you have.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - /usr/share/eggsfs/monitoring/rules.yml

scrape_configs:
  - job_name: eggsfs
    # Each registry process names all servers of its cluster, so one that answers is enough. Put in your addresses.
    http_sd_configs:
      - url: http://10.0.0.1:7080/api/v1/targets
      - url: http://10.0.0.2:7080/api/v1/targets
      - url: http://10.0.0.3:7080/api/v1/targets
    # Mounts that were started with --http ADDRESS are not in that list.
    # static_configs:
    #   - targets: [10.0.0.9:7085]
    #     labels: {cluster: eggsfs, program: eggsfuse}
