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
