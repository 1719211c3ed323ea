# Default values for dmq-operator. `values.schema.json` rejects unknown keys.

# Number of operator pods, spread across Kubernetes nodes. One is the leader and the others are
# standbys.
replicaCount: 2

image:
  # Operator image repository, without a tag.
  repository: ghcr.io/dmq-io/dmq-operator
  # Image tag. Defaults to the chart's appVersion.
  tag: ""
  # Image digest (sha256:...). Takes precedence over the tag.
  digest: ""
  # Image pull policy: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
  # Names of Secrets with registry credentials.
  pullSecrets: []

defaults:
  # Default node image repository for quorums. The tag comes from spec.version.
  nodeRepository: ghcr.io/dmq-io/dmq-metadata
  # Default PostgreSQL sidecar image for quorums, with a tag.
  postgresImage: docker.io/library/postgres:15

# Namespaces to watch, using a Role in each. If empty, the operator watches all namespaces using a
# ClusterRole.
watchNamespaces: []

# DNS domain of the Kubernetes cluster. If empty, it is detected from the operator pod's
# resolv.conf.
clusterDomain: ""

# Set to true on OpenShift. The pods of the operator and of all quorums then get no default user and
# group IDs, and the operator may change the owner references of the resources it manages.
openshift: false

# Maximum number of DmqMetadataClusters to reconcile concurrently.
concurrency: 8

objectStores:
  # Proxy for backups and restores that use HTTPS, such as http://proxy.example:3128. Restore pods
  # inherit it, including any password.
  httpsProxy: ""
  # Comma-separated domains, IP addresses and CIDR ranges that bypass the proxy.
  noProxy: ""
  # STS endpoint for S3 web identities. If empty, Amazon's endpoint in the bucket's region is used.
  stsEndpoint: ""

leaderElection:
  # Enable leader election. Without it, two pods reconcile at once during an upgrade, and two
  # releases undo each other's changes.
  enabled: true
  # Seconds without a Lease renewal before a standby takes over.
  leaseSeconds: 10
  # Include the Lease in the release, so that uninstalling removes it. If false, the operator
  # creates it. Set to false with Argo CD, which excludes Leases.
  createLease: true

log:
  # Log level (error, warn, info, debug, trace), or a filter such as info,kube=debug.
  level: info
  # Log format: json or text.
  format: json

serviceAccount:
  # Create the operator's ServiceAccount.
  create: true
  # ServiceAccount name. Defaults to a name derived from the release.
  name: ""
  # Annotations for the ServiceAccount.
  annotations: {}

rbac:
  # Create the operator's roles and bindings. If false, you must create them yourself.
  create: true
  # Grant the built-in view, edit and admin roles access to the DMQ custom resources.
  aggregateToUsers: true

crds:
  # Install the CRDs. If false, install the dmq-operator-crds chart first.
  install: true

dmq-operator-crds:
  # Keep the CRDs, and therefore all custom resources, when the chart is uninstalled.
  keep: true

metrics:
  podMonitor:
    # Create a PodMonitor for the operator. The backup alert depends on the operator's metrics.
    enabled: false
    # Additional labels for the PodMonitor, such as the `release` label that Prometheus selects on.
    labels: {}
  service:
    # Create a Service for the operator's metrics.
    enabled: true
    # Annotations for the metrics Service.
    annotations: {}
    # Additional labels for the metrics Service.
    labels: {}

networkPolicy:
  # Create a NetworkPolicy that allows ingress only on the health and metrics port.
  enabled: true
  # NetworkPolicyPeers allowed to scrape metrics. If empty, all sources are allowed.
  prometheus: []
  # Additional TCP ports to open to the same sources, such as those of a service mesh.
  extraPorts: []

podDisruptionBudget:
  # Create a PodDisruptionBudget that limits evictions to one operator pod at a time. Ignored with a
  # single replica.
  enabled: true

resources:
  requests:
    # CPU request. The operator is mostly idle, but must renew its Lease while brokers start.
    cpu: 200m
    # Memory request.
    memory: 64Mi
  limits:
    # Memory limit.
    memory: 256Mi

# Additional labels for the operator pods.
podLabels: {}
# Additional annotations for the operator pods.
podAnnotations: {}
# Overrides for single fields of the operator's pod security context. By default, the pods run as
# user and group 65532.
podSecurityContext: {}
# Overrides for single fields of the operator's container security context.
securityContext: {}
# Node selector for the operator pods.
nodeSelector: {}
# Additional tolerations. By default, the pods tolerate a not-ready or unreachable node for 30
# seconds.
tolerations: []
# Affinity rules for the operator pods.
affinity: {}
# Topology spread constraints. If empty, the pods are spread evenly across Kubernetes nodes.
topologySpreadConstraints: []
# PriorityClass for the operator pods.
priorityClassName: ""
