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
