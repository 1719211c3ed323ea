# Default values for dmq-kafka. `values.schema.json` rejects unknown keys, except in the parts
# that are passed to Kubernetes. See docs/guides/kafka-chart.md.

# Resources are named after the release. In a subchart, set `nameOverride: kafka` to name them
# RELEASE-kafka instead, or give the whole name in `fullnameOverride`. Neither can change later.
nameOverride: ""
fullnameOverride: ""

# Number of brokers, at least 3. Drain a broker before you lower this.
replicas: 3

# Apache Kafka, from 4.0 up to this version. A later one is untested, and lacks its new features.
image: apache/kafka:4.4.0
imagePullSecrets: []

# Each broker's volume. Raising the size takes an extra step, and the class cannot change.
storage:
  size: 10Gi
  # If empty, the default StorageClass is used.
  className: ""

# Each broker's resources.
resources:
  requests: { cpu: 500m, memory: 2Gi }
  limits: { memory: 2Gi }
# The maximum heap, such as 1g. If empty, it is half of the memory limit, which leaves the rest for
# the page cache.
heap: ""

# For the pods of the hook that creates `admin`, and of `helm test`.
hookLabels: {}
hookAnnotations: {}
hookResources:
  requests: { cpu: 250m, memory: 256Mi }
  limits: { memory: 512Mi }

# These apply to the brokers, the hook and the test. The quorum's pods have `quorum.pod`.
nodeSelector: {}
tolerations: []
priorityClassName: ""
# An existing ServiceAccount.
serviceAccountName: ""
automountServiceAccountToken: false
# Each field replaces a default, and null removes one, except in a parent chart's values.yaml with
# Helm 4. The defaults meet the `restricted` Pod Security Standard, with user, group and fsGroup 1000.
podSecurityContext: {}
containerSecurityContext: {}
# Omits those three IDs, for platforms that assign their own.
openshift: false

# These apply only to the brokers.
podLabels: {}
podAnnotations: {}
# Variables such as KAFKA_NUM_PARTITIONS do not configure Kafka here; use `properties`.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
initContainers: []
sidecars: []
affinity: {}
# If empty, the brokers are spread over Kubernetes nodes and zones where possible.
topologySpreadConstraints: []

# Additional Kafka properties, such as `log.retention.hours: 72`. Those that the controller enforces
# are set on the quorum too; see data/properties.yaml.
properties: {}
# Names of properties that the chart accepts although it considers them unsafe or ineffective, such
# as [min.insync.replicas]. The error that rejects a property gives the reason, and this list.
uncheckedProperties: []

# By default, clients need TLS and a SCRAM login, ACLs apply, and replication is encrypted. This
# turns off whichever of those you have not set below, and TLS for the quorum's REST API.
insecure: false

tls:
  # Your own certificate for clients. The Secret has `tls.crt`, `tls.key`, and `ca.crt` if the CA is
  # private. If empty, the operator issues one. A renewal restarts the brokers one at a time.
  secretName: ""
  # Makes clients log in with a certificate from a CA in this Secret's `ca.crt`. SCRAM then moves to
  # the ports of `secureListener`.
  clientCaSecretName: ""
  # Encrypts the traffic between brokers, with a generated certificate. It cannot change later.
  # replication: true

scram:
  # Requires SCRAM-SHA-512 and ACLs for clients, and creates the super user `admin`. Turning it off
  # needs `insecure`.
  # enabled: true
  # Enables delegation tokens. The Secret has a random ASCII string in `secret-key`.
  tokenSecretName: ""

# Adds port 9093, which has TLS and SCRAM even with `insecure`. Clients move there before you change
# how port 9092 is secured.
secureListener: false

external:
  # Creates a Service for each broker, for clients outside Kubernetes.
  enabled: false
  # NodePort or LoadBalancer.
  type: NodePort
  # The host that brokers advertise, with {id} for the broker's ID. With NodePort, the default is
  # the IP address of the broker's Kubernetes node.
  host: ""
  # With NodePort, broker N uses this port plus N. A LoadBalancer uses 9094.
  firstNodePort: 31090
  # The same for `secureListener`. If 0, it is firstNodePort plus 100. A LoadBalancer uses 9095.
  firstSecureNodePort: 0
  # Annotations for the Services, with {id} for the broker's ID.
  annotations: {}

metrics:
  # Runs the Prometheus JMX exporter in each broker, on port 9404.
  enabled: false
  # The URL of its Java agent, or a path in the container, and the file's checksum. If empty, they
  # are those of version 1.0.1 on Maven Central.
  jar: ""
  sha256: ""
  podMonitor:
    # Requires the Prometheus Operator.
    enabled: false
    labels: {}

# Annotations of the DmqMetadataCluster.
quorumAnnotations: {}

# The spec of the DmqMetadataCluster; see docs/reference/crd.md.
quorum:
  replicas: 3
  storage: { size: 1Gi }
  store:
    # Ignored if you set `postgres`.
    sqlite:
      storage: { size: 1Gi }
  pod:
    # Brokers are fenced if the controller is starved of CPU.
    resources:
      requests: { cpu: 250m, memory: 512Mi }
      limits: { memory: 512Mi }
