# A production quorum. Five nodes in three zones tolerate two failures. The example also sets up
# PostgreSQL sidecars, resource requests and limits, and a restrictive NetworkPolicy.
#
#   kubectl apply --filename manifests/examples/production.yaml
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta-production
  labels:
    app.kubernetes.io/part-of: dmq
spec:
  replicas: 5

  # The DMQ cluster ID, which brokers persist. Immutable. Defaults to a value derived from this
  # resource's UID.
  clusterId: production

  # Pin the version, so that an operator upgrade does not upgrade the nodes too. Raise it to
  # upgrade.
  version: 0.7.0

  storage:
    # Disk latency matters more than size, because each commit waits for an fsync.
    size: 20Gi
    # Choose your lowest-latency StorageClass. Immutable. If unset, the cluster default is used.
    # storageClassName: fast-ssd
    retentionPolicy:
      # Keep the volumes when this resource is deleted. Recreating it with the same name and
      # namespace brings the quorum back.
      whenDeleted: Retain

  store:
    postgres:
      sidecar:
        # Only SQL readers depend on PostgreSQL. The node waits at most one second for it, and keeps
        # serving metadata while it is down.
        storage:
          size: 20Gi
        resources:
          requests: { cpu: 250m, memory: 512Mi }
          limits: { memory: 1Gi }

  raft:
    # Followers start an election when they have not heard from the controller for the election
    # timeout. Raise both values if zones are far apart. The timeout should cover at least three
    # heartbeats and ten round trips.
    electionTimeoutMs: 1000
    heartbeatIntervalMs: 150

  config:
    # Brokers that send no heartbeat for this long are fenced.
    broker.session-timeout-ms: "9000"
    log.level: info

  updateStrategy:
    # A restarted node must be Ready for this long before the next one is restarted.
    minReadySeconds: 15
    # Pause the rolling update as soon as an updated node fails.
    pauseOnFailure: true

  networkPolicy:
    # Clients allowed to reach the REST API, in addition to the members and the operator.
    clients:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: dmq
    # Clients allowed to scrape metrics.
    prometheus:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: monitoring

  pod:
    # The memory request equals the limit, so that these pods are not the first to be evicted. The
    # limit also sets the state budget: 2Gi is enough for about 900,000 partitions.
    resources:
      requests: { cpu: "1", memory: 2Gi }
      limits: { memory: 2Gi }
    # Run one pod per Kubernetes node and spread the pods evenly across zones, so that a majority
    # survives the loss of a zone.
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                app.kubernetes.io/name: dmq-metadata
                app.kubernetes.io/instance: meta-production
    topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: dmq-metadata
            app.kubernetes.io/instance: meta-production
    # priorityClassName: dmq-critical
