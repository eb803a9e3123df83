# Default values for the Levada chart. See docs/operations/kubernetes.md for installation and operation.

# Number of Levada nodes. 3 nodes tolerate one failure; 5 tolerate a second after the first has been repaired.
# You can also change the number with `kubectl scale`.
# Scaling to 0 stops the cluster; its volumes are retained if storage.whenScaled is Retain.
replicas: 3

# Number of pods that create the cluster on its first start; other pods join later. Must not exceed `replicas` at
# installation. Do not change it afterwards.
founders: 3

# Number of partitions. Applies only when the cluster is created.
partitions: 24

image:
  # A placeholder: there is no public image. Build one with `scripts/package image`, push it and specify it here.
  repository: registry.example.com/levada
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
# Secrets for pulling the image from a private registry.
imagePullSecrets: []

# Base name of the resources; pods are named <fullname>-0, <fullname>-1 and so on. Defaults to the release name.
fullnameOverride: ""
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

# Additional Levada configuration in TOML, such as predefined queues or the log format (see
# docs/operations/configuration.md). Environment variables override it. A change triggers a rolling restart.
config: ""
# Additional environment variables for the Levada container, in the format of a container's `env`.
extraEnv: []

storage:
  # Storage class; if empty, the Kubernetes cluster's default. Prefer local disks, because every write waits for fsync.
  className: ""
  size: 20Gi
  # Whether to Retain or Delete a pod's volume on scale-down. A node that was removed from the cluster clears its
  # retained volume when it rejoins.
  whenScaled: Retain
  # Whether to Retain or Delete the volumes when the StatefulSet is deleted.
  whenDeleted: Retain

upgrade:
  # Holds the data format after an upgrade, so that `helm rollback` works until you run `levada upgrade finalize`.
  # Otherwise, an upgrade is final after one hour.
  hold: false

# Rebuilds the replicas of an unreachable pod on other pods. Requires more than 3 pods.
repair:
  # Seconds for which a pod must be unreachable before repair starts; 0 disables repair. Defaults to 600.
  afterSeconds: null
  # Maximum rate at which a pod receives moved replicas. Defaults to 32.
  mibPerSecond: null

# Moves older stream and video data to an S3-compatible bucket.
tiering:
  # Bucket and prefix, such as s3://streams/levada. Setting it enables tiered storage.
  url: ""
  # URL of the object store. Required, even for Amazon S3.
  endpoint: ""
  region: ""
  # Name of the Secret with LEVADA_TIERING_ACCESS_KEY and LEVADA_TIERING_SECRET_KEY. Defaults to <fullname>-tiering.
  secret: ""
  # Age in seconds at which data moves to the bucket. Defaults to 86400.
  localSeconds: null
  # Data moves earlier if a pod stores more stream data than this, such as 10Gi. Defaults to no limit.
  localSize: null
  # Size of each pod's in-memory read cache, from 16Mi to 4Gi. Defaults to 128Mi.
  # The cache takes at most 4% of the memory limit.
  cacheSize: null

# Resources of the Levada container.
resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 2Gi
# Resources of the sidecar that reconciles the cluster membership with the StatefulSet's replica count.
membersResources:
  requests:
    cpu: 5m
    memory: 16Mi
  limits:
    memory: 64Mi

service:
  type: ClusterIP
  # Port for client requests to all AWS APIs.
  port: 4566
  annotations: {}

# Base URL of the queue URLs returned to clients. Defaults to the host in each request.
publicUrl: ""

# Pod anti-affinity: `required` never schedules two pods on one Kubernetes node, `preferred` avoids it if possible, and
# `none` sets no rule.
antiAffinity: required
# Spreading of pods across zones: `preferred`, or `required`, which leaves a pod pending rather than unbalancing them.
# `required` needs nodes in at least three zones, and a storage class with volumeBindingMode WaitForFirstConsumer.
zoneSpread: preferred
# Pod label whose value sets peers.zone, so that each partition's replicas are spread across zones. Kubernetes 1.35 and
# later copy topology.kubernetes.io/zone from the node to the pod. A pod without the label has no zone.
zoneLabel: ""
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# Seconds for which a terminating pod keeps serving requests while it is removed from the Service endpoints.
lingerSeconds: 5
# Maximum seconds that a pod waits for its replicas to move on a scale-down. A slower scale-down is deferred, so this
# need not grow with the data. It sets the termination grace period, which must be shorter than that of your node
# autoscaler; other stops take at most 40 seconds.
leaveSeconds: 540
# Seconds for which an updated pod must be ready before a rolling update continues with the next pod.
minReadySeconds: 10

# Limits voluntary evictions, such as node drains, to one pod at a time.
podDisruptionBudget:
  enabled: true

# The pods' service account. It can read and change only the StatefulSet's replica count and one ConfigMap.
serviceAccount:
  annotations: {}

networkPolicy:
  # Restricts the peer port to the Levada pods, and the client port to the chart's pods and the sources below.
  # Keep this enabled if your network plugin supports NetworkPolicy.
  enabled: true
  # Allowed clients, in the format of a NetworkPolicy's `from`. Defaults to all pods in the namespace.
  clients:
    - podSelector: {}
  # Sources allowed to scrape metrics. Metrics are served on the client port.
  monitoring:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring

auth:
  # Name of the Secret with the root access key and, optionally, LEVADA_AUTH. Defaults to <fullname>-auth. See
  # docs/operations/kubernetes.md for its keys.
  secret: ""

# Secrets use cert-manager's layout: tls.crt, tls.key and ca.crt. Nodes reload renewed certificates without a restart.
tls:
  peers:
    # The certificate for mutual TLS between nodes. `required` and `optional` mount it; with `optional`, a cluster that
    # has run without TLS uses plaintext until all pods are updated. With `disabled`, the nodes need the key
    # LEVADA_PEERS_SECRET in the Secret <fullname>-peers instead. `auto` uses that Secret if it exists, and always under
    # `helm template` and Argo CD, unless you set `secret` below.
    mode: auto
    # Name of a Secret with a certificate for the DNS name levada-peers, valid for server and client authentication.
    # If empty, the chart generates <fullname>-peer-tls, which is valid for ten years.
    secret: ""
    # Change this number to replace the generated certificate and its CA. The pods do not restart.
    revision: 0
  clients:
    # Name of a Secret with the certificate for HTTPS. Setting it adds the HTTPS port to the Service.
    secret: ""
    port: 4443
    # Removes plain HTTP from the Service and from the clients' NetworkPolicy rules. Backups and function hosts then
    # use HTTPS, and need ca.crt and a certificate for <fullname>.<namespace>.svc.<clusterDomain>.
    required: false

# Deployments that run uploaded Lambda functions, by name. Each serves one account, and has these keys:
#   image       an image with /levada and the functions' interpreters (required)
#   secret      name of a Secret with the account's AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (required)
#   replicas    defaults to 1
#   resources   defaults to requests of 100m and 256Mi, and a limit of 2Gi
#   extraArgs   options of `levada functions host`
functionHosts: {}

backup:
  # Runs scheduled backups as a CronJob and retains the latest `keep` backups.
  enabled: false
  # Cron schedule, in the time zone of the Kubernetes controller manager.
  schedule: "17 3 * * *"
  # Backup destination, such as s3://backups/levada. Defaults to /backups if volumeClaim is set.
  place: ""
  keep: 7
  # Name of a PersistentVolumeClaim to store backups on, instead of a bucket.
  volumeClaim: ""
  # Name of the Secret with the backup credentials. Defaults to <fullname>-backup. See docs/operations/kubernetes.md for
  # its keys.
  secret: ""
  # Allows backups that contain access keys in plaintext. Otherwise, backups fail unless that Secret has
  # LEVADA_BACKUP_KEY or the nodes have a master key.
  allowPlaintextSecrets: false
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      # A full backup needs about 100 MiB, plus three times the state of the largest partition.
      memory: 2Gi
  continuous:
    # Runs a continuous backup as a Deployment, independently of backup.enabled. Uses the Secret in backup.secret.
    enabled: false
    # Bucket and prefix, such as s3://backups/continuous. Use a new prefix after a restore or recovery.
    place: ""
    # Seconds between backups.
    intervalSeconds: 15
    # Number of backups to retain.
    keep: 240
    # Size of the cache that avoids downloading the previous backup's state. Counts toward the memory limit.
    cacheMib: 256
    resources:
      requests:
        cpu: 100m
        memory: 256Mi
      limits:
        memory: 1Gi

serviceMonitor:
  # Creates a ServiceMonitor. Requires the Prometheus Operator CRDs.
  enabled: false
  interval: 15s
  # Authenticates scrapes with LEVADA_ADMIN_METRICS_TOKEN, which the `auth` Secret must then contain.
  token: false
  # Additional labels, to match the serviceMonitorSelector of your Prometheus.
  labels: {}
