#!/bin/sh
# Usage: kafka.sh LIBS
#
# Builds `layer.tar` in the current directory, from the host's JDK and BusyBox and the Kafka jars
# in the directory LIBS.
set -eu
export LC_ALL=C
umask 022
libs=$1
java=$(java -XshowSettings:properties -version 2>&1 | sed -n 's/^ *java\.home = //p')
mkdir -p root/bin root/etc root/opt/java root/opt/kafka/bin root/opt/kafka/libs root/tmp

# Follow links, because Debian keeps part of the JDK in /etc. The compiler stays, for tests that run
# a source file.
(cd "$java" && find -L bin/java conf lib -type f -readable ! -name src.zip ! -name ct.sym \
    ! -name classes_nocoops.jsa -exec cp --dereference --parents -t "$OLDPWD/root/opt/java" {} +)
cp "$libs"/*.jar root/opt/kafka/libs
# Kafka's image is based on Alpine, and has these commands from BusyBox too.
cp "$(command -v busybox)" root/bin
for command in sh cat sleep sha256sum timeout wget; do ln -s busybox "root/bin/$command"; done
# A test serves this directory in place of Maven Central.
mvn --batch-mode --quiet dependency:copy -DoutputDirectory="$PWD/root/srv" \
    -Dartifact=io.prometheus.jmx:jmx_prometheus_javaagent:1.0.1
# Each line is like `libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f)`.
ldd root/bin/busybox "$java/bin/java" "$java/lib/server/libjvm.so" "$java/lib/libzip.so" |
    grep -v "$java" | grep -o '[[:space:]]/[^ ]*' | sort -u |
    xargs cp --dereference --parents -t root
echo 'appuser:x:1000:1000::/home/appuser:/bin/sh' >root/etc/passwd
echo 'hosts: files dns' >root/etc/nsswitch.conf

# launcher NAME CLASS: stands in for one of Kafka's scripts, which are not on Maven Central. The
# first JIT tier and the serial collector need the least CPU.
launcher() {
    cat >"root/opt/kafka/bin/$1" <<END
#!/bin/sh
exec java \$KAFKA_HEAP_OPTS \$KAFKA_OPTS -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \\
    -Dorg.slf4j.simpleLogger.showDateTime=true -cp '/opt/kafka/libs/*' $2 "\$@"
END
    chmod 755 "root/opt/kafka/bin/$1"
}
launcher kafka-server-start.sh kafka.Kafka
launcher kafka-storage.sh kafka.tools.StorageTool
launcher kafka-features.sh org.apache.kafka.tools.FeatureCommand
launcher kafka-console-producer.sh org.apache.kafka.tools.ConsoleProducer
launcher kafka-console-consumer.sh org.apache.kafka.tools.consumer.ConsoleConsumer
launcher kafka-delegation-tokens.sh org.apache.kafka.tools.DelegationTokenCommand
launcher kafka-topics.sh org.apache.kafka.tools.TopicCommand
if grep -q org/apache/kafka/tools/ConfigCommand.class "$libs"/kafka-tools-[0-9]*.jar; then
    launcher kafka-configs.sh org.apache.kafka.tools.ConfigCommand
else
    launcher kafka-configs.sh kafka.admin.ConfigCommand
fi

cd root
chmod -R a+rX .
chmod 1777 tmp
tar --create --file ../layer.tar --format gnu --sort name --mtime @0 --numeric-owner --owner 0 \
    --group 0 -- *
