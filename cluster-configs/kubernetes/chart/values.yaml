# Every value of the chart, with its default. docs/operations/kubernetes.md tells what happens by itself and what does not.

# How many nodes: 3 survive one failure, 5 survive two. `kubectl scale` is as good as this value; 0 puts the cluster
# away with its volumes.
replicas: 3

# The first so many pods make the cluster, at its very first start; all others are let in later. Never change it
# afterwards. Not more than `replicas` at the installation.
founders: 3

# Partitions of the cluster, set when it is made.
partitions: 24

image:
  # The image that the Containerfile builds, in a registry of yours.
  repository: levada
  # The chart's appVersion if empty.
  tag: ""
  pullPolicy: IfNotPresent
# Names of secrets for the registry.
imagePullSecrets: []

# Names: <fullname>-0, -1, ... for the pods. The release's name if empty.
fullnameOverride: ""
# The domain of the Kubernetes cluster's services.
clusterDomain: cluster.local

# More of Levada's configuration, in TOML, as docs/operations/configuration.md has it: queues that should exist, the log's form.
# What the environment below sets comes first. A change restarts the pods one after the other.
config: ""
# More environment variables for the node, as a container has them.
extraEnv: []

storage:
  # The storage class; the cluster's default if empty. Local disks are best: each write waits for a sync.
  className: ""
  size: 20Gi
  # What becomes of the volume of a pod that was scaled away. A kept one is emptied when the pod comes back.
  whenScaled: Retain
  # What becomes of all volumes when the StatefulSet is deleted.
  whenDeleted: Retain

# What the node gets.
resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 2Gi
# The container beside the node that keeps the members those that the StatefulSet wants.
membersResources:
  requests:
    cpu: 5m
    memory: 16Mi
  limits:
    memory: 64Mi

service:
  type: ClusterIP
  # Where clients find SQS.
  port: 4566
  annotations: {}

# What queue URLs begin with; the host by which the caller came if empty.
publicUrl: ""

# Two pods never share a machine (required), or only if they must (preferred), or as it comes (none). Zones are evened
# out where machines have them.
antiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# For how long a node that is stopped still serves, while the services forget it, in seconds.
lingerSeconds: 5
# For how long a pod that was scaled away waits until the cluster has let go of it, in seconds. Kubernetes ends it after
# this, the time for lingering and 25 s more.
leaveSeconds: 270
# For how long a new pod must be ready before the next one is stopped, in seconds.
minReadySeconds: 10

# Machines are drained one pod at a time.
podDisruptionBudget:
  enabled: true

# The pods' account, which may look at their StatefulSet and at nothing else.
serviceAccount:
  annotations: {}

networkPolicy:
  # Only the pods themselves reach the peers' port, and only who is named here reaches the clients'. Leave this on where
  # the network plugin knows policies.
  enabled: true
  # Who may be a client, as a NetworkPolicy's `from` has it: every pod of the namespace.
  clients:
    - podSelector: {}
  # Who may read the metrics, which are on the same port.
  monitoring:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring

auth:
  # The secret that holds the first keys, and may say LEVADA_AUTH; <fullname>-auth if empty.
  # docs/operations/kubernetes.md says what is in it.
  secret: ""

backup:
  # A backup by a schedule, of which the last ones are kept. docs/operations/kubernetes.md says what the secret holds.
  enabled: false
  # As cron has it, in the time of the cluster's controllers.
  schedule: "17 3 * * *"
  # A directory of a bucket, such as s3://backups/levada; /backups if empty, for the volume below.
  place: ""
  keep: 7
  # A claim for a volume, instead of a bucket.
  volumeClaim: ""
  # The secret's name; <fullname>-backup if empty.
  secret: ""
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 256Mi

serviceMonitor:
  # For the Prometheus operator: needs its definitions in the cluster.
  enabled: false
  interval: 15s
  # Prometheus shows the LEVADA_ADMIN_METRICS_TOKEN of the secret of `auth`, which must have one then.
  token: false
  # Labels by which a Prometheus chooses what it reads.
  labels: {}
