---
# Source: dmq-kafka/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: kafka
  namespace: default
data:
  admin-user.sh: |
    # Sets the SCRAM credential of `admin`, over the brokers' own listener.
    cat > /tmp/broker.properties <<END
    security.protocol=SASL_PLAINTEXT
    sasl.mechanism=PLAIN
    sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
      username="broker" password="$(cat /etc/kafka/passwords/broker)";
    END
    if [ -d /etc/kafka/replication-tls ]; then
      cat >> /tmp/broker.properties <<END
    security.protocol=SASL_SSL
    ssl.truststore.type=PEM
    ssl.truststore.location=/etc/kafka/replication-tls/ca.crt
    END
    fi
    until /opt/kafka/bin/kafka-configs.sh --bootstrap-server "$BROKER_DOMAIN:9091" \
      --command-config /tmp/broker.properties --alter --entity-type users --entity-name admin \
      --add-config "SCRAM-SHA-512=[password=$(cat /etc/kafka/passwords/admin)]"; do
      sleep 5
    done
  broker.sh: |
    # Starts a broker. Kafka's image has no way to derive these properties from the pod.
    #
    # A pod of an older chart runs this script too, if its container restarts during an upgrade.
    . /etc/kafka/chart/client.sh
    id=${POD_NAME##*-}
    host=$POD_NAME.$BROKER_DOMAIN
    advertised=INTERNAL://$host:9091,CLIENT://$host:9092
    if [ -n "${EXTERNAL_PORT:-}" ]; then
      case $HOST_IP in *:*) HOST_IP="[$HOST_IP]" ;; esac
      external=${EXTERNAL_HOST:-$HOST_IP}
      case $external in *"{id}"*) external=${external%%"{id}"*}$id${external#*"{id}"} ;; esac
      advertised=$advertised,EXTERNAL://$external:$((EXTERNAL_PORT + id * EXTERNAL_PORT_STEP))
    fi
  
    # The operator annotates the pod with its node's zone. A restart must not depend on that, so the
    # volume remembers the last one.
    saved=/var/lib/kafka/data/zone
    waited=0
    until zone=$(cat /etc/kafka/pod/zone) && [ -n "$zone" ]; do
      if [ $waited -ge 10 ] && [ -s $saved ]; then
        zone=$(cat $saved)
        break
      fi
      [ $waited -gt 0 ] || echo "Waiting for the operator to set the annotation dmq.io/zone"
      waited=$((waited + 1))
      sleep 1
    done
    # A full disk must not keep the broker from starting.
    [ -s $saved ] && [ "$(cat $saved)" = "$zone" ] || echo "$zone" > $saved || true
    [ "$zone" != - ] || zone=
  
    if [ -e /etc/kafka/tls/tls.key ]; then
      { cat /etc/kafka/tls/tls.key && echo && cat /etc/kafka/tls/tls.crt; } > /tmp/keystore.pem
    fi
  
    password=$(cat /etc/kafka/passwords/broker)
    cat /etc/kafka/dmq/broker.properties /etc/kafka/pod/server.properties - > /tmp/server.properties <<END
    node.id=$id
    advertised.listeners=$advertised
    ${zone:+broker.rack=$zone}
    listener.name.internal.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
      required username="broker" password="$password" user_broker="$password";
    END
    if [ -e /etc/kafka/tokens/secret-key ]; then
      # A backslash is an escape character in the properties, but not in the key.
      rest=$(cat /etc/kafka/tokens/secret-key) key=
      while [ "$rest" != "${rest#*\\}" ]; do
        key=$key${rest%%\\*}\\\\
        rest=${rest#*\\}
      done
      printf 'delegation.token.secret.key=%s\n' "$key$rest" >> /tmp/server.properties
    fi
    /opt/kafka/bin/kafka-storage.sh format --ignore-formatted \
      --cluster-id="$(cat /etc/kafka/dmq/cluster.id)" --config /tmp/server.properties
    # Not in the pod's environment, or the tools that you run there would log at this level too.
    export KAFKA_LOG4J_OPTS="${KAFKA_LOG4J_OPTS:--Dlog4j2.configurationFile=/etc/kafka/chart/log4j2.properties}"
    # `extraEnv` may have replaced this option.
    export KAFKA_OPTS="-Djava.security.properties=/etc/kafka/chart/java.security ${KAFKA_OPTS:-}"
    [ -z "${EXPORTER_JAR:-}" ] || . /etc/kafka/chart/exporter.sh
    exec /opt/kafka/bin/kafka-server-start.sh /tmp/server.properties
  client.sh: |
    # Writes /tmp/client.properties, with which Kafka's tools connect to the clients' listener.
    {
      echo "security.protocol=$CLIENT_PROTOCOL"
      if [ -s /etc/kafka/tls/ca.crt ]; then
        echo ssl.truststore.type=PEM
        echo ssl.truststore.location=/etc/kafka/tls/ca.crt
      fi
      case $CLIENT_PROTOCOL in SASL_*)
        echo sasl.mechanism=SCRAM-SHA-512
        echo "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required" \
          "username=\"admin\" password=\"$(cat /etc/kafka/passwords/admin)\";"
      esac
    } > /tmp/client.properties
  exporter.sh: |
    # Adds the Prometheus JMX exporter to KAFKA_OPTS. Kafka's image lacks it, so it is downloaded once,
    # and kept on the broker's volume.
    is_intact() { echo "$EXPORTER_SHA256  $jar" | sha256sum -c > /dev/null 2>&1; }
  
    case $EXPORTER_JAR in
    /*) jar=$EXPORTER_JAR ;;
    *)
      jar=/var/lib/kafka/data/jmx-exporter.jar
      is_intact || timeout 60 wget -q -O $jar "$EXPORTER_JAR" || true
      ;;
    esac
  
    # A broker without metrics is better than no broker.
    if is_intact; then
      KAFKA_OPTS="$KAFKA_OPTS -javaagent:$jar=9404:/etc/kafka/chart/exporter.yaml"
    else
      echo "Starting without metrics, because metrics.jar is unavailable or does not match metrics.sha256"
    fi
  exporter.yaml: |
    # The JMX exporter's rules. It adds the JVM's metrics by itself. There are no series per partition,
    # which would make a scrape slow on a large broker.
    lowercaseOutputName: true
    includeObjectNames:
      - kafka.server:type=BrokerTopicMetrics,*
      - kafka.server:type=ReplicaManager,*
      - kafka.server:type=KafkaRequestHandlerPool,name=RequestHandlerAvgIdlePercent
      - kafka.network:type=SocketServer,name=NetworkProcessorAvgIdlePercent
      - kafka.network:type=RequestChannel,name=RequestQueueSize
      - kafka.network:type=RequestMetrics,name=TotalTimeMs,*
      - kafka.network:type=RequestMetrics,name=ErrorsPerSec,*
    rules:
      - pattern: 'kafka.server<type=(\w+), name=(\w+)PerSec><>Count'
        name: kafka_server_$1_$2_total
        type: COUNTER
      - pattern: 'kafka.server<type=BrokerTopicMetrics, name=(\w+)PerSec, topic=(.+)><>Count'
        name: kafka_server_topic_$1_total
        labels: {topic: $2}
        type: COUNTER
      - pattern: 'kafka.(\w+)<type=(\w+), name=(\w+)><>Value'
        name: kafka_$1_$2_$3
        type: GAUGE
      - pattern: 'name=RequestHandlerAvgIdlePercent><>OneMinuteRate'
        name: kafka_server_request_handler_idle_ratio
        type: GAUGE
      - pattern: 'name=TotalTimeMs, request=(\w+)><>(50|99)thPercentile'
        name: kafka_network_request_seconds
        labels: {request: $1, quantile: 0.$2}
        valueFactor: 0.001
        type: GAUGE
      - pattern: 'name=ErrorsPerSec, request=(\w+), error=(\w+)><>Count'
        name: kafka_network_responses_total
        labels: {request: $1, error: $2}
        type: COUNTER
  java.security: |
    # A recreated pod has a new IP address. By default, Java caches the old one for 30 seconds, and a
    # failed lookup for 10.
    networkaddress.cache.ttl=1
    networkaddress.cache.negative.ttl=1
  log4j2.properties: |
    # Kafka's default also writes log files, and never deletes them.
    appender.console.type=Console
    appender.console.name=console
    appender.console.layout.type=PatternLayout
    appender.console.layout.pattern=%d{ISO8601} %level %logger: %message%n
    rootLogger.level=INFO
    rootLogger.appenderRef.console.ref=console
  test.sh: |
    # Writes a record to a new topic, and reads it back.
    . /etc/kafka/chart/client.sh
    bin=/opt/kafka/bin
    set -- --bootstrap-server "$BOOTSTRAP" --topic "helm-test-$POD_UID"
    # The brokers may still be starting, because only Helm 4 with --wait waits for them.
    tries=1
    until $bin/kafka-topics.sh "$@" --command-config /tmp/client.properties --create --if-not-exists \
      --partitions 1; do
      [ $((tries += 1)) -le 5 ] || exit 1
      sleep 10
    done
    # The topic remains if delete.topic.enable is false.
    trap '$bin/kafka-topics.sh "$@" --command-config /tmp/client.properties --delete || true' EXIT
    # Kafka 4.2 added --command-config to these two tools, and deprecated their own options.
    producer_config=--producer.config consumer_config=--consumer.config
    if $bin/kafka-console-producer.sh --help 2>&1 | grep -q -e --command-config; then
      producer_config=--command-config consumer_config=--command-config
    fi
    echo hello | $bin/kafka-console-producer.sh "$@" $producer_config /tmp/client.properties
    found=$($bin/kafka-console-consumer.sh "$@" $consumer_config /tmp/client.properties \
      --from-beginning --max-messages 1 --timeout-ms 60000)
    echo "$found"
    case $found in *hello*) ;; *) exit 1 ;; esac

---
# Source: dmq-kafka/templates/services.yaml
# All Services include pods that are not Ready. A broker can lead partitions before it is Ready, and
# only the operator can make it so.
apiVersion: v1
kind: Service
metadata:
  name: kafka
  namespace: default
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
  ports:
    - {name: client, port: 9092}
---
# Source: dmq-kafka/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-brokers
  namespace: default
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
  ports:
    - {name: internal, port: 9091}
    - {name: client, port: 9092}
---
# Source: dmq-kafka/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-0-external
  namespace: default
spec:
  type: NodePort
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: kafka-0
  ports:
    - name: external
      port: 9094
      nodePort: 31090
---
# Source: dmq-kafka/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-1-external
  namespace: default
spec:
  type: NodePort
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: kafka-1
  ports:
    - name: external
      port: 9094
      nodePort: 31091
---
# Source: dmq-kafka/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-2-external
  namespace: default
spec:
  type: NodePort
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: kafka-2
  ports:
    - name: external
      port: 9094
      nodePort: 31092

---
# Source: dmq-kafka/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka
  namespace: default
  annotations:
    # Tells apart several aliases of this chart in one release.
    dmq.io/chart: dmq-kafka
    dmq.io/broker-revision: "95e23f7a43247687"
spec:
  replicas: 3
  serviceName: kafka-brokers
  podManagementPolicy: Parallel
  # The operator replaces the pods, whenever the controller says that one may stop.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kafka
        app.kubernetes.io/instance: kafka
        dmq.io/broker-of: kafka-meta
        dmq.io/safe-stop: "true"        
      annotations:        
        kubectl.kubernetes.io/default-container: kafka
        # Naming another Secret is an update that `kubectl dmq wait` must see at once.
        dmq.io/kafka-certificate: "tls"
        checksum/config: 00e43622bf527dcb7caf12a1cea00023e44416cb37987e110555381df046983d
        # Not in the ConfigMap, or a bad update would reach the old pods whose containers restart.
        dmq.io/server-properties: |
          process.roles=broker
          listeners=INTERNAL://:9091,CLIENT://:9092,EXTERNAL://:9094
          listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:SASL_PLAINTEXT,CLIENT:SASL_SSL,EXTERNAL:SASL_SSL
          # No upgrade changes this listener, so old and new brokers always reach each other.
          inter.broker.listener.name=INTERNAL
          sasl.mechanism.inter.broker.protocol=PLAIN
          listener.name.internal.sasl.enabled.mechanisms=PLAIN
          listener.name.client.ssl.keystore.type=PEM
          listener.name.client.ssl.keystore.location=/tmp/keystore.pem
          listener.name.client.sasl.enabled.mechanisms=SCRAM-SHA-512
          listener.name.client.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
          listener.name.external.ssl.keystore.type=PEM
          listener.name.external.ssl.keystore.location=/tmp/keystore.pem
          listener.name.external.sasl.enabled.mechanisms=SCRAM-SHA-512
          listener.name.external.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
          authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
          super.users=User:broker;User:admin
          # Kafka can lose all SCRAM credentials if it replays a deletion on a snapshot that has none.
          metadata.log.max.snapshot.interval.ms=60000
          # A subdirectory, because Kafka rejects the lost+found directory at the root of a volume.
          log.dirs=/var/lib/kafka/data/log
          # For topics that are created automatically, which do not get the controller's default.
          default.replication.factor=3
          # The quorum may start later than the brokers, which by default exit after a minute without it.
          initial.broker.registration.timeout.ms=600000
          # The IP address of a deleted pod may drop packets. Give up on it before the session expires.
          socket.connection.setup.timeout.ms=2000
          socket.connection.setup.timeout.max.ms=4000
    spec:
      readinessGates:
        - conditionType: dmq.io/in-sync
      # Time for a controlled shutdown, which moves leadership to the other brokers.
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
              app.kubernetes.io/instance: kafka
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
              app.kubernetes.io/instance: kafka
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {"fsGroup":1000,"fsGroupChangePolicy":"OnRootMismatch","runAsGroup":1000,"runAsNonRoot":true,"runAsUser":1000,"seccompProfile":{"type":"RuntimeDefault"}}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: chart, configMap: {name: kafka}}
        - {name: passwords, secret: {secretName: kafka-passwords, defaultMode: 288}}
        # The operator's copy of the last valid certificate.
        - {name: tls, secret: {secretName: kafka-meta-broker-tls, defaultMode: 288}}
        - {name: quorum, configMap: {name: kafka-meta-kafka}}
        - {name: quorum-tls, secret: {secretName: kafka-meta-kafka, defaultMode: 288}}
        - name: pod
          downwardAPI:
            items:
              - {path: zone, fieldRef: {fieldPath: "metadata.annotations['dmq.io/zone']"}}
              - {path: server.properties, fieldRef: {fieldPath: "metadata.annotations['dmq.io/server-properties']"}}
      containers:
        - name: kafka
          command: [/bin/sh, -eu, /etc/kafka/chart/broker.sh]
          env:
            - {"name":"BOOTSTRAP","value":"kafka.default.svc:9092"}
            - {"name":"BROKER_DOMAIN","value":"kafka-brokers.default.svc"}
            - {"name":"CLIENT_PROTOCOL","value":"SASL_SSL"}
            - {"name":"KAFKA_OPTS","value":"-Djava.security.properties=/etc/kafka/chart/java.security"}
            - {"name":"LOG_DIR","value":"/tmp"}
            - {"name":"KAFKA_HEAP_OPTS","value":"-XX:MaxRAMPercentage=50"}
            - {"name":"POD_NAME","valueFrom":{"fieldRef":{"fieldPath":"metadata.name"}}}
            - {"name":"HOST_IP","valueFrom":{"fieldRef":{"fieldPath":"status.hostIP"}}}
            - {"name":"EXTERNAL_HOST","value":""}
            - {"name":"EXTERNAL_PORT","value":"31090"}
            - {"name":"EXTERNAL_PORT_STEP","value":"1"}
          ports:
            - {name: internal, containerPort: 9091}
            - {name: client, containerPort: 9092}
          # A broker opens its ports once the controller has unfenced it. Recovering large logs after
          # a crash is slow, so allow 30 minutes.
          startupProbe: {tcpSocket: {port: internal}, periodSeconds: 2, failureThreshold: 900}
          readinessProbe: {tcpSocket: {port: internal}, timeoutSeconds: 5}
          livenessProbe: {tcpSocket: {port: internal}, timeoutSeconds: 5, failureThreshold: 6}
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"500m","memory":"2Gi"}}
          image: "apache/kafka:4.4.0"
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          # The operator quotes a broker's error from this message.
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: chart, mountPath: /etc/kafka/chart}
            - {name: passwords, mountPath: /etc/kafka/passwords}
            - {name: tls, mountPath: /etc/kafka/tls}
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: quorum, mountPath: /etc/kafka/dmq}
            - {name: quorum-tls, mountPath: /etc/kafka/dmq-tls}
            - {name: pod, mountPath: /etc/kafka/pod}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi

---
# Source: dmq-kafka/templates/quorum.yaml
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: kafka-meta
  namespace: default
  annotations:
    # The operator generates these, because a template would do so on every render.
    dmq.io/kafka-passwords: kafka-passwords
    dmq.io/kafka-bootstrap: SASL_SSL://kafka.default.svc:9092
    dmq.io/kafka-certificate: "tls"
    dmq.io/kafka-certificate-hosts: "kafka.default.svc,kafka-0.kafka-brokers.default.svc,kafka-1.kafka-brokers.default.svc,kafka-2.kafka-brokers.default.svc"
    # Present even if empty, or the operator would not reset a config that has been removed.
    dmq.io/cluster-configs: ""
    # Helm, Flux and Argo CD cannot wait for the StatefulSet, so this resource's status covers it.
    dmq.io/broker-revision: "95e23f7a43247687"    
spec:
  auth: {}
  brokerRevision: 95e23f7a43247687
  config:
    kafka.initial-replication-factor: "3"
    kafka.sizes.listener: INTERNAL
    kafka.sizes.sasl-mechanism: PLAIN
    kafka.sizes.sasl-password-file: kafka-passwords/broker
    kafka.sizes.sasl-user: broker
    kafka.sizes.security-protocol: SASL_PLAINTEXT
  kafka:
    superUsers:
    - User:broker
    - User:admin
  pod:
    resources:
      limits:
        memory: 512Mi
      requests:
        cpu: 250m
        memory: 512Mi
  replicas: 3
  storage:
    size: 1Gi
  store:
    sqlite:
      storage:
        size: 1Gi
