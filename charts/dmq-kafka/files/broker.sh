# Starts a broker. Kafka's image has no way to derive these properties from the pod.
#
# A pod of an older chart runs this script too, if its container restarts during an upgrade.
. /etc/kafka/chart/client.sh
id=${POD_NAME##*-}
host=$POD_NAME.$BROKER_DOMAIN
advertised=INTERNAL://$host:9091,CLIENT://$host:9092${SECURE_PORT:+,SECURE://$host:$SECURE_PORT}
if [ -n "${EXTERNAL_PORT:-}" ]; then
  case $HOST_IP in *:*) HOST_IP="[$HOST_IP]" ;; esac
  external=${EXTERNAL_HOST:-$HOST_IP}
  case $external in *"{id}"*) external=${external%%"{id}"*}$id${external#*"{id}"} ;; esac
  advertised=$advertised,EXTERNAL://$external:$((EXTERNAL_PORT + id * EXTERNAL_PORT_STEP))
  if [ -n "${SECURE_EXTERNAL_PORT:-}" ]; then
    advertised=$advertised,SECURE_EXTERNAL://$external:$((SECURE_EXTERNAL_PORT + id * EXTERNAL_PORT_STEP))
  fi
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
