# The image of `make image`, under the name that it has in your image registry. Required.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Nodes with the same value of this label can fail together. They get at most one metadata pod and
# one block server. An empty label lets all pods share a node, which is only good for a trial.
failureDomainLabel: kubernetes.io/hostname

# Three pods, each with a registry, a shard server, a coordinator and a collector.
meta:
  # Choose flash with a fast fsync. An empty name means the default class.
  storageClass: ""
  size: 20Gi
  nodeSelector: {}
  tolerations: []

# One pod for each failure domain.
blocks:
  replicas: 3
  # Each pod claims one volume for each entry. The class is hdd or flash.
  disks:
    - {name: a, class: hdd, storageClass: "", size: 100Gi}
  nodeSelector: {}
  tolerations: []

# Further options, from docs/operate/configuration.md, and the resources of each program.
programs:
  shuckle: {options: [], resources: {requests: {memory: 100Mi}}}
  shard: {options: [], resources: {requests: {memory: 1Gi}}}
  cdc: {options: [], resources: {requests: {memory: 100Mi}}}
  gc: {options: [], resources: {requests: {memory: 400Mi}}}
  blocks: {options: [], resources: {requests: {memory: 512Mi}}}
