# Writes a record to a new topic, and reads it back.
. /etc/kafka/chart/client.sh
bin=/opt/kafka/bin
set -- --bootstrap-server "$BOOTSTRAP" --topic "helm-test-$POD_UID"
# Helm does not wait for a StatefulSet that the operator updates.
tries=1
until $bin/kafka-topics.sh "$@" --command-config /tmp/client.properties --create --if-not-exists \
  --partitions 1; do
  [ $((tries += 1)) -le 5 ] || exit 1
  sleep 10
done
# The topic remains if delete.topic.enable is false.
trap '$bin/kafka-topics.sh "$@" --command-config /tmp/client.properties --delete || true' EXIT
echo hello | $bin/kafka-console-producer.sh "$@" --producer.config /tmp/client.properties
found=$($bin/kafka-console-consumer.sh "$@" --consumer.config /tmp/client.properties \
  --from-beginning --max-messages 1 --timeout-ms 60000)
echo "$found"
case $found in *hello*) ;; *) exit 1 ;; esac
