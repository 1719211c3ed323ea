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
  name: meta-config-23611ee46efb8a4f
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
  - appProtocol: tcp
    name: kafka
    port: 9094
    protocol: TCP
    targetPort: kafka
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
  name: meta-kafka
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
  - appProtocol: tcp
    name: kafka
    port: 9094
    protocol: TCP
    targetPort: kafka
  publishNotReadyAddresses: false
  selector:
    app.kubernetes.io/instance: meta
    app.kubernetes.io/name: dmq-metadata
  type: ClusterIP
---
apiVersion: v1
data:
  broker.properties: |
    controller.listener.names=CONTROLLER
    controller.quorum.bootstrap.servers=meta-kafka.queue.svc.cluster.local:9094,meta-0.meta-raft.queue.svc.cluster.local:9094,meta-1.meta-raft.queue.svc.cluster.local:9094,meta-2.meta-raft.queue.svc.cluster.local:9094
    # Applies if the broker rejects the cluster-wide configs. A lower value than the
    # cluster's can lose records, so if you raise that, set this again further down.
    min.insync.replicas=2
    listener.name.controller.ssl.keystore.type=PEM
    listener.name.controller.ssl.keystore.location=/etc/kafka/dmq-tls/keystore.pem
    listener.name.controller.ssl.truststore.type=PEM
    listener.name.controller.ssl.truststore.location=/etc/kafka/dmq-tls/ca.crt
  cluster.id: bxwrNJ8OSleNIQxL5af5EA
  controller.quorum.bootstrap.servers: >-
    meta-kafka.queue.svc.cluster.local:9094,meta-0.meta-raft.queue.svc.cluster.local:9094,meta-1.meta-raft.queue.svc.cluster.local:9094,meta-2.meta-raft.queue.svc.cluster.local:9094
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-kafka
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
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
  - from:
    - podSelector:
        matchLabels:
          app: kafka
    ports:
    - port: kafka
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
        dmq.io/config-hash: 23611ee46efb8a4f
        dmq.io/protection: "{\"accounts\":false,\"clients\":\"disabled\",\"kafka\":\"required\",\"peers\":\"disabled\"}"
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
        - name: DMQ_KAFKA_PORT
          value: "9094"
        - name: DMQ_KAFKA_NODE_ID_BASE
          value: "9000"
        - name: DMQ_KAFKA_SUPER_USERS
          value: User:admin;User:CN=meta-broker
        - name: DMQ_KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND
          value: "false"
        - name: DMQ_KAFKA_SASL_MECHANISMS
          value: SCRAM-SHA-512
        - name: DMQ_TLS_KAFKA_MODE
          value: required
        - name: DMQ_TLS_KAFKA_CERTIFICATE_FILE
          value: /etc/dmq-tls-kafka/tls.crt
        - name: DMQ_TLS_KAFKA_KEY_FILE
          value: /etc/dmq-tls-kafka/tls.key
        - name: DMQ_TLS_KAFKA_CA_FILE
          value: /etc/dmq-tls-kafka/ca.crt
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
        - containerPort: 9094
          name: kafka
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
        - mountPath: /etc/dmq-tls-kafka
          name: tls-kafka
          readOnly: true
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
          name: meta-config-23611ee46efb8a4f
        name: config
      - name: operator-token
        secret:
          defaultMode: 288
          secretName: meta-operator-token
      - emptyDir: {}
        name: tmp
      - name: tls-kafka
        secret:
          defaultMode: 288
          secretName: meta-mounted-kafka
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
          storage: 10Gi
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
          storage: 10Gi
