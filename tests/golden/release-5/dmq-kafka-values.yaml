# Default values for dmq-kafka. `values.schema.json` rejects unknown keys, except in the parts
# that are passed to Kubernetes. See docs/guides/kafka-chart.md.

# Number of brokers, at least 3. Drain a broker before you lower this.
replicas: 3

# Apache Kafka 4.0 or later.
image: apache/kafka:4.4.0
imagePullSecrets: []

# Each broker's volume. A StatefulSet allows no later change to either value.
storage:
  size: 10Gi
  # If empty, the default StorageClass is used.
  className: ""

# Half of the memory limit is the heap, and the rest is left for the page cache.
resources:
  requests: { cpu: 500m, memory: 2Gi }
  limits: { memory: 2Gi }

nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# If empty, the brokers are spread over Kubernetes nodes and zones where possible.
topologySpreadConstraints: []

# Additional broker properties, such as `log.retention.hours: 72`. Cluster-wide configs override
# them, and `min.insync.replicas` is one of those; see `kubectl dmq configs`.
properties: {}

tls:
  # Enables TLS for clients. The Secret has `tls.crt`, `tls.key` in PKCS#8 format, and `ca.crt` if
  # the CA is private.
  secretName: ""

scram:
  # Requires SCRAM-SHA-512 and ACLs for clients, and creates the super user `admin`.
  enabled: false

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
  # Annotations for the Services, with {id} for the broker's ID.
  annotations: {}

# The spec of the DmqMetadataCluster; see docs/reference/crd.md.
quorum:
  replicas: 3
  storage: { size: 1Gi }
  store:
    sqlite:
      storage: { size: 1Gi }
  pod:
    # Brokers are fenced if the controller is starved of CPU.
    resources:
      requests: { cpu: 250m, memory: 512Mi }
      limits: { memory: 512Mi }
