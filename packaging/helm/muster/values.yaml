# See docs/admin/kubernetes.md.

# The image from Muster's Dockerfile. Pools and login pods may have their own.
image:
  repository: "" # required
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Prefix of all objects and host names. Defaults to the release's name. It cannot change after the installation.
fullnameOverride: ""
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

# A Secret with the three files from muster secrets generate, and ssh_host_ed25519_key.
# Create that with ssh-keygen -t ed25519. If empty, the first installation generates one, which helm uninstall keeps.
existingSecret: ""

# Users, who have the same IDs in all pods. Each has a group with the user's name and ID.
users: {}
#  alice:
#    uid: 2000
#    admin: true # administers Muster, and can become root on the hosts of the pools
#    shell: /bin/bash
#    sshKeys: [ssh-ed25519 AAAA...] # the only keys that the login pods accept

# Further groups.
groups: {}
#  vision: {gid: 3000, members: [alice]}

# ReadWriteMany volumes that all nodes and login pods mount. helm uninstall keeps them.
# Each has either a size and optionally a storageClass, or an existingClaim.
sharedVolumes:
  home:
    mountPath: /home
    size: 100Gi
#  data: {mountPath: /data, existingClaim: datasets}

# Pools of nodes. The nodes of the pool gpu are RELEASE-gpu-0, RELEASE-gpu-1 and so on.
# They have the feature gpu, and a partition can list them as gpu.
pools: {}
#  gpu:
#    replicas: 4
#    image: {repository: registry.example.org/muster-cuda}
#    nodeSelector: {nvidia.com/gpu.present: "true"}
#    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
#    resources:
#      limits: {cpu: 96, memory: 900Gi, nvidia.com/gpu: 8, rdma/hca: 1, hugepages-2Mi: 4Gi}
#    node: {gres: ["gpu:8", "hugepages:2MB:2048"]} # only for huge pages, which are not detected

# The keys of a pool. One that the pool sets replaces its default as a whole.
poolDefaults:
  replicas: 1
  image: {}
  # A node offers the CPUs and memory of its limits, or else those of its host. /dev/shm counts as memory.
  # Unless it has limits for both, its pod shares the host with no other node.
  resources: {}
  # GPUs per pod. Needed only if the device plugin's resource has an unusual name; 0 takes the number from the limits.
  gpus: 0
  # The pod's claims for dynamic resource allocation, which resources.claims refers to. The pool must then set gpus, even to 0.
  resourceClaims: []
  # Time that jobs have to save after their node's pod is evicted or deleted.
  graceSeconds: 120
  # Keys of the pool's [[node]] table in cluster.toml, such as weight or features.
  node: {}
  # The node daemon needs SYS_ADMIN and mount(2) to confine jobs, NET_ADMIN to close the ports of services to other
  # users, and SYS_PTRACE to keep a stalled file server from blocking launches. Jobs get no capabilities.
  securityContext:
    allowPrivilegeEscalation: false
    appArmorProfile: {type: Unconfined}
    seccompProfile: {type: RuntimeDefault}
    capabilities:
      add: [NET_ADMIN, SYS_ADMIN, SYS_PTRACE]
      drop: [MKNOD, NET_RAW]
  runtimeClassName: ""
  # For a cloud's workload identity, which all jobs on the node then share. Its Kubernetes token is not mounted.
  # Azure also needs podLabels: {azure.workload.identity/use: "true"}.
  serviceAccountName: ""
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# The tables and keys of cluster.toml (docs/reference/cluster-toml.md).
# The chart adds the controllers, pools, login hosts and administrators.
config:
  name: cluster # cannot change after the installation
  time_zone: UTC
  # With keep, a new cluster gets the recommended defaults, and an upgrade changes none. The others are recommended and slurm.
  defaults: keep
  partition:
    - name: main
      nodes: ALL
      default: true
  limits:
    max_node_count: 10000

# TOML that is appended to cluster.toml, for tables that config does not have.
extraConfig: ""

# The three controllers. The chart's Jobs use their nodeSelector and tolerations too.
controller:
  # required puts each on another host. preferred also works with fewer than three hosts.
  antiAffinity: required
  # Each has a volume, which helm uninstall keeps.
  storage:
    size: 20Gi
    storageClass: ""
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  serviceAccountName: "" # for a cloud's workload identity, which the site's programs on the controllers then have
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  podLabels: {}
  podAnnotations: {}
  # For example, for the files that config.web names.
  extraVolumes: []
  extraVolumeMounts: []

login:
  replicas: 1
  image: {}
  # The Service for SSH.
  service:
    type: ClusterIP
    port: 22
    annotations: {}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  serviceAccountName: "" # as for a pool
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}
  podLabels: {}
  podAnnotations: {}
  extraVolumes: []
  extraVolumeMounts: []

web:
  # The Service for the web interface and the REST API, which use HTTPS.
  service:
    type: ClusterIP
    port: 6820
    annotations: {}

networkPolicy:
  # Other pods can reach nodes and login pods only for SSH and metrics, not on the ports that jobs open.
  # Add a NetworkPolicy of your own to admit more, such as a gateway or nodes outside of Kubernetes.
  enabled: true

metrics:
  # Give controllers and nodes the prometheus.io annotations.
  annotations: true
  # Create a PodMonitor for the Prometheus Operator.
  podMonitor:
    enabled: false
    labels: {}
