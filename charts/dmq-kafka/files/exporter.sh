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
