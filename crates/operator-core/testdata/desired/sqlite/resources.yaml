---
apiVersion: v1
data:
  node.yaml: |
    # Written by dmq-operator from the DmqMetadataCluster that owns this: a change here is overwritten.
    auth:
      admin-token-file: /etc/dmq-token/token
    dmq:
      kraft:
        cluster:
          id: "0123"
          nodes:
          - host: meta-0.meta-raft.queue.svc.cluster.local
            id: 1
            port: 9093
          - host: meta-1.meta-raft.queue.svc.cluster.local
            id: 2
            port: 9093
          - host: meta-2.meta-raft.queue.svc.cluster.local
            id: 3
            port: 9093
        raft:
          election-timeout-ms: 1000
          heartbeat-interval-ms: 150
          log-dir: /var/lib/dmq/log
          snapshot-bytes: 20971520
    log:
      format: json
    management:
      port: 8090
    server:
      port: 8080
    store:
      url: sqlite:/var/lib/dmq/data/metadata.db
kind: ConfigMap
metadata:
  annotations:
    dmq.io/addresses: 7f3c600c0a12999c
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-config-bef215741b03bc5e
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-metadata
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-raft
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  clusterIP: None
  ports:
  - appProtocol: kubernetes.io/h2c
    name: raft
    port: 9093
    protocol: TCP
    targetPort: raft
  - appProtocol: http
    name: rest
    port: 8080
    protocol: TCP
    targetPort: rest
  - appProtocol: http
    name: management
    port: 8090
    protocol: TCP
    targetPort: management
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/instance: meta
    app.kubernetes.io/name: dmq-metadata
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  ports:
  - appProtocol: http
    name: rest
    port: 8080
    protocol: TCP
    targetPort: rest
  publishNotReadyAddresses: false
  selector:
    app.kubernetes.io/instance: meta
    app.kubernetes.io/name: dmq-metadata
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-controller
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  ports:
  - appProtocol: http
    name: rest
    port: 8080
    protocol: TCP
    targetPort: rest
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/instance: meta
    app.kubernetes.io/name: dmq-metadata
    dmq.io/controller: "true"
  type: NodePort
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  minAvailable: 2
  selector:
    matchLabels:
      app.kubernetes.io/instance: meta
      app.kubernetes.io/name: dmq-metadata
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-peers
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/instance: meta
          app.kubernetes.io/name: dmq-metadata
    ports:
    - port: raft
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: meta
      app.kubernetes.io/name: dmq-metadata
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-clients
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  ingress:
  - ports:
    - port: rest
      protocol: TCP
    - port: controller
      protocol: TCP
  - ports:
    - port: management
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: meta
      app.kubernetes.io/name: dmq-metadata
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  minReadySeconds: 5
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/instance: meta
      app.kubernetes.io/name: dmq-metadata
  serviceName: meta-raft
  template:
    metadata:
      annotations:
        dmq.io/config-hash: bef215741b03bc5e
        kubectl.kubernetes.io/default-container: dmq-metadata
      labels:
        app.kubernetes.io/component: metadata
        app.kubernetes.io/instance: meta
        app.kubernetes.io/managed-by: dmq-operator
        app.kubernetes.io/name: dmq-metadata
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/instance: meta
                  app.kubernetes.io/name: dmq-metadata
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - serve
        - --config
        - /etc/dmq/node.yaml
        env:
        - name: DMQ_KRAFT_POD_INDEX
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
        - name: DMQ_SERVER_CONTROLLER_PORT
          value: "8091"
        - name: DMQ_INSECURE
          value: "true"
        image: ghcr.io/dmq-io/dmq-metadata:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: management
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: dmq-metadata
        ports:
        - containerPort: 8080
          name: rest
          protocol: TCP
        - containerPort: 9093
          name: raft
          protocol: TCP
        - containerPort: 8090
          name: management
          protocol: TCP
        - containerPort: 8091
          name: controller
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: management
            scheme: HTTP
          periodSeconds: 1
          timeoutSeconds: 3
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 1800
          httpGet:
            path: /livez
            port: management
            scheme: HTTP
          periodSeconds: 1
          timeoutSeconds: 3
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /etc/dmq
          name: config
          readOnly: true
        - mountPath: /etc/dmq-token
          name: operator-token
          readOnly: true
        - mountPath: /var/lib/dmq/log
          name: log
        - mountPath: /tmp
          name: tmp
        - mountPath: /var/lib/dmq/data
          name: data
      enableServiceLinks: false
      initContainers:
      - args:
        - format
        - --if-empty
        - --config
        - /etc/dmq/node.yaml
        env:
        - name: DMQ_KRAFT_POD_INDEX
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
        image: ghcr.io/dmq-io/dmq-metadata:0.1.0
        imagePullPolicy: IfNotPresent
        name: format
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /etc/dmq
          name: config
          readOnly: true
        - mountPath: /var/lib/dmq/log
          name: log
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: meta-metadata
      terminationGracePeriodSeconds: 40
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: meta
            app.kubernetes.io/name: dmq-metadata
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: meta-config-bef215741b03bc5e
        name: config
      - name: operator-token
        secret:
          defaultMode: 288
          secretName: meta-operator-token
      - emptyDir: {}
        name: tmp
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: metadata
        app.kubernetes.io/instance: meta
        app.kubernetes.io/managed-by: dmq-operator
        app.kubernetes.io/name: dmq-metadata
      name: log
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 1Gi
      storageClassName: fast
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: metadata
        app.kubernetes.io/instance: meta
        app.kubernetes.io/managed-by: dmq-operator
        app.kubernetes.io/name: dmq-metadata
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 512Mi
      storageClassName: slow
