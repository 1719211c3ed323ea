# A small Apache Kafka cluster: a quorum in place of KRaft controllers, and three stock brokers. It
# shows how to bring your own StatefulSet; see docs/guides/kafka-kubernetes.md. Otherwise, use the
# chart in charts/dmq-kafka. This file is not generated from the chart, whose names, listeners and
# selectors would break existing installations.
#
#   kubectl apply --filename manifests/examples/kafka.yaml
#
# Clients connect to kafka:9092 with TLS, and log in with the Secret of a DmqUser.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta
  annotations:
    # The operator generates the passwords of `admin` and `broker` in this Secret.
    dmq.io/kafka-passwords: kafka-passwords
    # It creates this CA, and keeps a certificate for these hosts in the Secret meta-broker-tls.
    dmq.io/kafka-certificate: meta-broker-authority
    dmq.io/kafka-certificate-hosts: kafka,kafka.{namespace}.svc,*.kafka-brokers.{namespace}.svc
    # For the Secrets of DmqUsers.
    dmq.io/kafka-bootstrap: SASL_SSL://kafka:9092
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
  kafka:
    superUsers: ["User:broker", "User:admin"]
  config:
    # The controller's connection to the brokers.
    kafka.brokers.listener: BROKER
    kafka.brokers.ca-file: meta-broker-tls/ca.crt
    kafka.brokers.sasl-mechanism: PLAIN
    kafka.brokers.sasl-user: broker
    kafka.brokers.sasl-password-file: kafka-passwords/broker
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
  name: kafka-config
data:
  # The pod puts the properties that the operator publishes before these, and appends its own ID,
  # address and rack, and the passwords.
  server.properties: |
    process.roles=broker
    listeners=BROKER://:9092
    inter.broker.listener.name=BROKER
    listener.security.protocol.map=CONTROLLER:SSL,BROKER:SASL_SSL
    listener.name.broker.ssl.keystore.type=PEM
    listener.name.broker.ssl.keystore.location=/tmp/keystore.pem
    listener.name.broker.ssl.truststore.type=PEM
    listener.name.broker.ssl.truststore.location=/etc/kafka/tls/ca.crt
    # PLAIN is for `broker` and `admin`, which must log in before any SCRAM user exists.
    listener.name.broker.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
    listener.name.broker.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
    sasl.mechanism.inter.broker.protocol=PLAIN
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    super.users=User:broker;User:admin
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
  # For Kafka's tools. The pod adds the login of `admin`, and writes /tmp/client.properties.
  client.properties: |
    security.protocol=SASL_SSL
    sasl.mechanism=PLAIN
    ssl.truststore.type=PEM
    ssl.truststore.location=/etc/kafka/tls/ca.crt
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
              cat /etc/kafka/tls/tls.key /etc/kafka/tls/tls.crt > /tmp/keystore.pem
              admin=$(cat /etc/kafka/passwords/admin) broker=$(cat /etc/kafka/passwords/broker)
              login="org.apache.kafka.common.security.plain.PlainLoginModule required"
              cat /etc/kafka/broker/client.properties - > /tmp/client.properties <<END
              sasl.jaas.config=$login username="admin" password="$admin";
              END
              cat /etc/kafka/dmq/broker.properties /etc/kafka/broker/server.properties - \
                > /tmp/server.properties <<END
              node.id=${POD_NAME##*-}
              advertised.listeners=BROKER://$POD_NAME.kafka-brokers.$POD_NAMESPACE.svc:9092
              ${RACK:+broker.rack=$RACK}
              listener.name.broker.plain.sasl.jaas.config=$login username="broker" \
                password="$broker" user_broker="$broker" user_admin="$admin";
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
            - name: tls
              mountPath: /etc/kafka/tls
            - name: passwords
              mountPath: /etc/kafka/passwords
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: config
          configMap:
            name: kafka-config
        - name: quorum
          configMap:
            name: meta-kafka
        - name: quorum-tls
          secret:
            secretName: meta-kafka
            defaultMode: 288 # 0440
        - name: tls
          secret:
            secretName: meta-broker-tls
            defaultMode: 288
        - name: passwords
          secret:
            secretName: kafka-passwords
            defaultMode: 288
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
        # This template is immutable, so Kubernetes rejects applying the file over a plaintext
        # cluster from an earlier version of it, whose clients it would lock out.
        annotations:
          dmq.io/encrypted-replication: "true"
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
