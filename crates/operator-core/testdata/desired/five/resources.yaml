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
          id: bxwrNJ8OSleNIQxL5af5EA
          nodes:
          - host: >-
              the-metadata-quorum-of-the-payments-team-0.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
            id: 1
            port: 9093
          - host: >-
              the-metadata-quorum-of-the-payments-team-1.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
            id: 2
            port: 9093
          - host: >-
              the-metadata-quorum-of-the-payments-team-2.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
            id: 3
            port: 9093
          - host: >-
              the-metadata-quorum-of-the-payments-team-3.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
            id: 4
            port: 9093
          - host: >-
              the-metadata-quorum-of-the-payments-team-4.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
            id: 5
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
    dmq.io/addresses: 3eba1212702866a8
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: the-metadata-quorum-of-the-payments-team-config-23611ee46efb8a4f
  namespace: payments
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: the-metadata-quorum-of-the-payments-team
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: the-metadata-quorum-of-the-payments-team-metadata
  namespace: payments
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: the-metadata-quorum-of-the-payments-team
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: the-metadata-quorum-of-the-payments-team-raft
  namespace: payments
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: the-metadata-quorum-of-the-payments-team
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
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/name: dmq-metadata
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: the-metadata-quorum-of-the-payments-team
  namespace: payments
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: the-metadata-quorum-of-the-payments-team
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
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/name: dmq-metadata
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: the-metadata-quorum-of-the-payments-team-controller
  namespace: payments
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: the-metadata-quorum-of-the-payments-team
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
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/name: dmq-metadata
    dmq.io/controller: "true"
  type: ClusterIP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: the-metadata-quorum-of-the-payments-team-peers
  namespace: payments
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: the-metadata-quorum-of-the-payments-team
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
          app.kubernetes.io/name: dmq-metadata
    ports:
    - port: raft
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
      app.kubernetes.io/name: dmq-metadata
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: the-metadata-quorum-of-the-payments-team-clients
  namespace: payments
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: the-metadata-quorum-of-the-payments-team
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
      app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
      app.kubernetes.io/name: dmq-metadata
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: the-metadata-quorum-of-the-payments-team
  namespace: payments
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: the-metadata-quorum-of-the-payments-team
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  minReadySeconds: 5
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 5
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
      app.kubernetes.io/name: dmq-metadata
  serviceName: the-metadata-quorum-of-the-payments-team-raft
  template:
    metadata:
      annotations:
        dmq.io/config-hash: 23611ee46efb8a4f
        kubectl.kubernetes.io/default-container: dmq-metadata
      labels:
        app.kubernetes.io/component: metadata
        app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
        app.kubernetes.io/managed-by: dmq-operator
        app.kubernetes.io/name: dmq-metadata
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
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
      serviceAccountName: the-metadata-quorum-of-the-payments-team-metadata
      terminationGracePeriodSeconds: 40
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
            app.kubernetes.io/name: dmq-metadata
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: the-metadata-quorum-of-the-payments-team-config-23611ee46efb8a4f
        name: config
      - name: operator-token
        secret:
          defaultMode: 288
          secretName: the-metadata-quorum-of-the-payments-team-operator-token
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
        app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
        app.kubernetes.io/managed-by: dmq-operator
        app.kubernetes.io/name: dmq-metadata
      name: log
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: metadata
        app.kubernetes.io/instance: the-metadata-quorum-of-the-payments-team
        app.kubernetes.io/managed-by: dmq-operator
        app.kubernetes.io/name: dmq-metadata
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
