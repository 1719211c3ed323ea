# Sets the SCRAM credential of `admin`, over the brokers' own listener.

# Setting even the same password would end admin's delegation tokens.
if [ -n "${HAS_TOKENS:-}" ]; then
  . /etc/kafka/chart/client.sh
  for _ in 1 2 3; do
    if output=$(/opt/kafka/bin/kafka-topics.sh --bootstrap-server "$BOOTSTRAP" \
      --command-config /tmp/client.properties --list 2>&1); then
      exit 0
    fi
    case $output in *SaslAuthenticationException*) break ;; esac
  done
fi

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
