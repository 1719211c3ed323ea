# Values of the chart dmq-operator. `values.schema.json` refuses what is not listed here.

# Number of operator pods, on different machines if there are any. One of them acts, the others stand by.
replicaCount: 2

image:
  # The operator's own image, without a tag.
  repository: ghcr.io/dmq-io/dmq-operator
  # Default: the chart's appVersion.
  tag: ""
  # sha256:...; goes before the tag.
  digest: ""
  # Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
  # Names of Secrets with registry credentials.
  pullSecrets: []

defaults:
  # Image of the nodes for quorums whose spec names none, without a tag: that is spec.version.
  nodeRepository: ghcr.io/dmq-io/dmq-metadata
  # Image of PostgreSQL in the pods for quorums whose spec names none, with a tag.
  postgresImage: docker.io/library/postgres:15

# Namespaces whose DmqMetadataClusters are run, with a Role in each. Empty: all, with a ClusterRole.
watchNamespaces: []

# DNS domain of the Kubernetes cluster. Empty: as the operator's pod finds it in its resolv.conf.
clusterDomain: ""

# DmqMetadataClusters that are worked on at a time.
concurrency: 8

leaderElection:
  # Whether operators agree on one that acts. Keep it on: without it two pods act during an upgrade, and two releases undo each other's work.
  enabled: true
  # Seconds that a pod may be silent before another one takes over.
  leaseSeconds: 10

log:
  # A level (error, warn, info, debug, trace), or a filter such as info,kube=debug.
  level: info
  # json, or text for people.
  format: json

serviceAccount:
  # Create the ServiceAccount that the operator acts as.
  create: true
  # Default: the name of the release.
  name: ""
  # Its annotations.
  annotations: {}

rbac:
  # Create the operator's roles and bindings. Otherwise somebody else must have made them.
  create: true
  # Lets the roles view, edit and admin of Kubernetes read and write DmqMetadataClusters.
  aggregateToUsers: true

crds:
  # Install the definition of the kind. With `false` the chart dmq-operator-crds must have been installed before.
  install: true

dmq-operator-crds:
  # Keep the definition, and with it every DmqMetadataCluster, when the chart is uninstalled.
  keep: true

metrics:
  podMonitor:
    # A PodMonitor for the operator. The alert for backups needs the operator's metrics.
    enabled: false
    # Its further labels, such as the label `release` that a Prometheus selects by.
    labels: {}
  service:
    # A Service for the metrics of the operator.
    enabled: true
    # Its annotations.
    annotations: {}
    # Its further labels.
    labels: {}

networkPolicy:
  # A NetworkPolicy: only the port of health and metrics can be reached.
  enabled: true
  # Who may read metrics, as NetworkPolicyPeers. Empty: everybody.
  prometheus: []

podDisruptionBudget:
  # A PodDisruptionBudget: evictions take one operator pod at a time. There is none for a single pod.
  enabled: true

resources:
  requests:
    # What an operator pod is sure to get; it idles most of the time.
    cpu: 20m
    # As above.
    memory: 64Mi
  limits:
    # What an operator pod may take.
    memory: 256Mi

# Further labels of the operator's pods.
podLabels: {}
# Their annotations.
podAnnotations: {}
# Labels that their Kubernetes nodes must have.
nodeSelector: {}
# Taints that they bear, beside a machine that is gone for up to 30 seconds.
tolerations: []
# As of Kubernetes.
affinity: {}
# As of Kubernetes. Empty: a machine for each pod, if there are enough.
topologySpreadConstraints: []
# Their priority class.
priorityClassName: ""
