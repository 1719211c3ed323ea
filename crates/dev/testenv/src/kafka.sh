#!/usr/bin/env bash
# Installs one version of Apache Kafka from Maven Central into the current directory.
# Usage: kafka.sh VERSION PORT, where PORT is a free port on loopback.
set -euo pipefail
version=$1 port=$2 home=$PWD

dependency() {
    echo "<dependency><groupId>$1</groupId><artifactId>$2</artifactId>"
    echo "<version>$3</version></dependency>"
}

mkdir work
cd work
cat > pom.xml <<END
<project>
<modelVersion>4.0.0</modelVersion>
<groupId>io.dmq</groupId><artifactId>kafka</artifactId><version>1</version>
<dependencies>
$(dependency org.apache.kafka kafka_2.13 "$version")
$(dependency org.apache.kafka kafka-tools "$version")
$(dependency org.slf4j slf4j-simple 1.7.36)
</dependencies>
</project>
END
mvn --batch-mode --quiet dependency:copy-dependencies -DoutputDirectory="$home/libs"

# Start a server once. That verifies the installation, and records a class data archive that
# shortens every later start.
cat > server.properties <<END
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:$port
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:$port
log.dirs=logs
log.cleaner.dedupe.buffer.size=2097152
END
java=(java -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$home/libs/*")
"${java[@]}" kafka.tools.StorageTool format -t dmq -c server.properties > server.log 2>&1 ||
    { cat server.log; exit 1; }
"${java[@]}" -XX:ArchiveClassesAtExit="$home/classes.jsa" -Xlog:disable \
    kafka.Kafka server.properties >> server.log 2>&1 &
server=$!
until grep -q 'Kafka Server started' server.log; do
    kill -0 "$server" 2> /dev/null || { tail -20 server.log; exit 1; }
    sleep 0.5
done
kill "$server"
wait "$server" || true
cd "$home"
rm -r work
