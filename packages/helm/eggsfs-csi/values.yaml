# The image of `make image`, under the name that it has in your image registry. Required.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The addresses of the EggsFS registry, each as HOST:PORT. Required.
registry: []
# The directory of the cluster that holds the volumes. Each Kubernetes cluster needs its own.
directory: /kubernetes
# A second release, for another EggsFS cluster, needs another name.
driverName: eggsfs.csi
kubeletDirectory: /var/lib/kubelet

# The programs of the Kubernetes project that turn claims into calls to the controller.
sidecars:
  # Without them, only static volumes work.
  enabled: true
  # The image registry that serves these images: that of the Kubernetes project, or your mirror.
  # Required.
  registry: ""
  provisioner: sig-storage/csi-provisioner:v5.3.0
  resizer: sig-storage/csi-resizer:v1.14.0
  # It runs only if the cluster has the VolumeSnapshot API.
  snapshotter: sig-storage/csi-snapshotter:v8.3.0

# The StorageClass and the VolumeSnapshotClass have the name of the release.
storageClass:
  reclaimPolicy: Delete
  # See docs/use/kubernetes.md: edit, mode, uid, gid and files.
  parameters: {}

controller:
  nodeSelector: {}
  tolerations: []
  resources: {requests: {memory: 100Mi}}

# The two pods on each node that can use volumes.
nodes:
  nodeSelector: {}
  tolerations: [{operator: Exists}]
  # For all eggsfuse processes of a node. A memory limit would let one volume kill the others.
  resources: {requests: {memory: 512Mi}}
  # The memory of each volume for the content of files. "" is an eighth of the node's, up to 4G.
  memory: 512M
  # A directory on a fast disk of each node. All its volumes share one read cache there.
  cache: {directory: "", size: 100G}
  # Further options of each eggsfuse, from docs/operate/configuration.md.
  fuseOptions: []
