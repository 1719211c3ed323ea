# A small Apache Kafka cluster: a quorum in place of KRaft controllers, and three stock brokers. It
# shows how to bring your own StatefulSet; see docs/guides/kafka-kubernetes.md. Otherwise, use the
# chart in charts/dmq-kafka. This file is not generated from the chart, whose names, listeners and
# selectors would break existing installations.
#
#   kubectl apply --filename manifests/examples/kafka.yaml
#
# Clients connect to kafka:9092, in plaintext and without authentication.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta
spec:
  replicas: 3
  storage:
    size: 1Gi
  store:
    sqlite:
      storage:
        size: 1Gi
  # Enables the controller listener with mutual TLS. The operator publishes what brokers need in
  # a ConfigMap and a Secret, both called meta-kafka.
  kafka: {}
  config:
    # The controller would find this listener by itself. Naming it makes an election after an outage
    # wait for a broker whose DNS record is stale.
    # The protocol would otherwise be SSL, like that of the controller listener.
    kafka.brokers.listener: PLAINTEXT
    kafka.brokers.security-protocol: PLAINTEXT
  pod:
    # Brokers are fenced if the controller is starved of CPU or evicted. The memory limit also sets
    # the state budget; see docs/reference/limits.md.
    resources:
      requests: { cpu: 250m, memory: 512Mi }
      limits: { memory: 512Mi }
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kafka
data:
  # The pod puts the properties that the operator publishes before these, and appends its own ID,
  # address and rack.
  server.properties: |
    process.roles=broker
    listeners=PLAINTEXT://:9092
    inter.broker.listener.name=PLAINTEXT
    listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT
    # A subdirectory, because Kafka rejects the lost+found directory at the root of a volume.
    log.dirs=/var/lib/kafka/data/log
    # Keep this equal to the cluster-wide value. A broker that rejects one dynamic config ignores
    # them all, and with Kafka's default of 1 it could then lose acknowledged records.
    min.insync.replicas=2
    # For topics that are created automatically, which do not get the controller's default.
    default.replication.factor=3
    # The quorum may start later than the brokers, which by default exit after a minute without it.
    initial.broker.registration.timeout.ms=600000
    # The IP address of a deleted pod may drop packets. Give up on it before the broker's session
    # expires, which takes about 10 seconds.
    socket.connection.setup.timeout.ms=2000
    socket.connection.setup.timeout.max.ms=4000
  # A recreated pod has a new IP address. By default, Java caches the old one for 30 seconds, and a
  # failed lookup for 10.
  java.security: |
    networkaddress.cache.ttl=1
    networkaddress.cache.negative.ttl=1
  # Kafka's default also writes log files, and never deletes them.
  log4j2.properties: |
    appender.console.type=Console
    appender.console.name=console
    appender.console.layout.type=PatternLayout
    appender.console.layout.pattern=%d{ISO8601} %level %logger: %message%n
    rootLogger.level=INFO
    rootLogger.appenderRef.console.ref=console
---
# The bootstrap address for clients. It includes unready pods, because only the operator can make
# them Ready.
apiVersion: v1
kind: Service
metadata:
  name: kafka
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kafka
  ports:
    - name: kafka
      port: 9092
---
# Gives each broker a stable DNS name, which must resolve while it starts and shuts down too.
apiVersion: v1
kind: Service
metadata:
  name: kafka-brokers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kafka
  ports:
    - name: kafka
      port: 9092
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka
spec:
  replicas: 3
  serviceName: kafka-brokers
  podManagementPolicy: Parallel
  # The operator replaces the pods, whenever the controller says that one may stop.
  updateStrategy:
    type: OnDelete
    # An existing StatefulSet has a default here, which Kubernetes rejects together with OnDelete.
    rollingUpdate: null
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kafka
        dmq.io/broker-of: meta
        # The operator blocks unsafe evictions, so the pods must have no other PodDisruptionBudget.
        dmq.io/safe-stop: "true"
    spec:
      # The operator keeps a broker's pod unready until it is in all its ISRs.
      readinessGates:
        - conditionType: dmq.io/in-sync
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Time for a controlled shutdown, which moves leadership to the other brokers.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        # The image's user, appuser.
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
      containers:
        - name: kafka
          image: apache/kafka:4.4.0
          command:
            - /bin/sh
            - -ec
            - |
              cat /etc/kafka/dmq/broker.properties /etc/kafka/broker/server.properties - \
                > /tmp/server.properties <<END
              node.id=${POD_NAME##*-}
              advertised.listeners=PLAINTEXT://$POD_NAME.kafka-brokers.$POD_NAMESPACE.svc:9092
              ${RACK:+broker.rack=$RACK}
              END
              /opt/kafka/bin/kafka-storage.sh format --ignore-formatted \
                --cluster-id="$CLUSTER_ID" --config /tmp/server.properties
              # Not in `env`, or tools that you run in the pod would log at this level too.
              export KAFKA_LOG4J_OPTS=-Dlog4j2.configurationFile=/etc/kafka/broker/log4j2.properties
              exec /opt/kafka/bin/kafka-server-start.sh /tmp/server.properties
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # The broker's rack, over which each partition's replicas are spread. Kubernetes 1.35
            # and later copy this label from the pod's node. Without it, the broker has no rack;
            # docs/guides/kafka-kubernetes.md shows how to set one.
            - name: RACK
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: CLUSTER_ID
              valueFrom:
                configMapKeyRef:
                  name: meta-kafka
                  key: cluster.id
            # The rest of the memory limit is left for the page cache.
            - name: KAFKA_HEAP_OPTS
              value: -XX:MaxRAMPercentage=50
            - name: KAFKA_OPTS
              value: -Djava.security.properties=/etc/kafka/broker/java.security
            # For the garbage collector's log. The default directory is read-only.
            - name: LOG_DIR
              value: /tmp
          ports:
            - name: kafka
              containerPort: 9092
          # A broker opens its port once the controller has unfenced it. Recovering large logs after
          # a crash is slow, so allow 30 minutes.
          startupProbe:
            tcpSocket:
              port: kafka
            periodSeconds: 5
            failureThreshold: 360
          readinessProbe:
            tcpSocket:
              port: kafka
            timeoutSeconds: 5
          # Independent of the quorum, because brokers keep serving clients without a controller.
          livenessProbe:
            tcpSocket:
              port: kafka
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests:
              cpu: 500m
              memory: 2Gi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/kafka/data
            - name: config
              mountPath: /etc/kafka/broker
            - name: quorum
              mountPath: /etc/kafka/dmq
            # The published properties refer to this path.
            - name: quorum-tls
              mountPath: /etc/kafka/dmq-tls
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: config
          configMap:
            name: kafka
        - name: quorum
          configMap:
            name: meta-kafka
        - name: quorum-tls
          secret:
            secretName: meta-kafka
            defaultMode: 288 # 0440
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
