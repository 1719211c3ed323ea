# Sets every field.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta
  namespace: queue
  uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
  annotations:
    dmq.io/restartedAt: "2026-11-23T08:00:00Z"
spec:
  replicas: 3
  clusterId: orders_prod
  version: 0.2.0
  image:
    repository: registry.example.com/dmq/dmq-metadata
    tag: 0.2.0-patched
    digest: sha256:2f9d1c0b5a4e3d2c1b0a99887766554433221100ffeeddccbbaa998877665544
    pullPolicy: Always
    pullSecrets: [registry]
  clusterDomain: k8s.example.com
  suspend: false
  storage:
    size: 20Gi
    storageClassName: fast
    retentionPolicy:
      whenDeleted: Delete
  store:
    postgres:
      sidecar:
        image: registry.example.com/postgres:17
        storage:
          size: 5Gi
          storageClassName: slow
        resources:
          requests: { cpu: 100m, memory: 128Mi }
          limits: { memory: 512Mi }
  raft:
    electionTimeoutMs: 2000
    heartbeatIntervalMs: 200
    snapshotMegabytes: 64
    transferTimeoutSeconds: 5
  service:
    type: LoadBalancer
    annotations:
      example.com/load-balancer: internal
    restPort: 18080
    raftPort: 19093
  config:
    broker.session-timeout-ms: "15000"
    dmq.kraft.raft.kept-entries: "20000"
    dmq.kraft.raft.snapshot-interval-ms: "600000"
    log.format: human
    log.level: info,dmq_raft=debug
  updateStrategy:
    type: Supervised
    featureLevel: Manual
    maintenanceWindow: { schedule: 0 3 * * SUN, durationMinutes: 120 }
    minReadySeconds: 15
    pauseOnFailure: false
    progressDeadlineSeconds: 600
  recovery:
    memberReplacement: Automatic
    replaceAfterSeconds: 1800
  podDisruptionBudget:
    enabled: true
  networkPolicy:
    enabled: true
    clients:
      - podSelector:
          matchLabels: { role: broker }
    prometheus:
      - namespaceSelector:
          matchLabels: { kubernetes.io/metadata.name: monitoring }
    extraPorts: [4143]
  pod:
    labels: { team: payments }
    annotations: { example.com/owner: payments }
    resources:
      requests: { cpu: 500m, memory: 512Mi }
      limits: { memory: 1Gi }
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
            - matchExpressions:
                - { key: example.com/storage, operator: In, values: [ssd] }
    topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchLabels: { app.kubernetes.io/instance: meta }
    tolerations:
      - { key: dedicated, operator: Equal, value: metadata, effect: NoSchedule }
    nodeSelector: { kubernetes.io/os: linux }
    priorityClassName: system-cluster-critical
    terminationGracePeriodSeconds: 90
    securityContext: { fsGroup: 2000 }
    containerSecurityContext: { seLinuxOptions: { level: "s0:c1,c2" } }
    env:
      - { name: RUST_BACKTRACE, value: "1" }
