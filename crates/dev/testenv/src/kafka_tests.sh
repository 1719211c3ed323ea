#!/usr/bin/env bash
# Installs the integration tests of one version of Apache Kafka from Maven Central into the current
# directory. `libs` gets every jar that they need, and `older` a jar of earlier tests.
# Usage: kafka_tests.sh VERSION
set -euo pipefail
version=$1

# Arguments: group, artifact, version and any further XML.
dependency() {
    echo "<dependency><groupId>$1</groupId><artifactId>$2</artifactId>"
    echo "<version>$3</version>${4:-}</dependency>"
}

# Arguments: a classifier, which may be empty, and artifacts.
kafka() {
    for artifact in "${@:2}"; do
        dependency org.apache.kafka "$artifact" "$version" "${1:+<classifier>$1</classifier>}"
    done
}

# Kafka's test KDC is built on ApacheDS, which would bring an older Bouncy Castle.
kerberos() {
    local exclusion='<groupId>org.bouncycastle</groupId><artifactId>*</artifactId>'
    for artifact in core interceptor-kerberos jdbm-partition ldif-partition protocol-kerberos; do
        dependency org.apache.directory.server "apacheds-$artifact" 2.0.0-M24 \
            "<exclusions><exclusion>$exclusion</exclusion></exclusions>"
    done
    dependency org.apache.directory.api api-ldap-codec-standalone 1.0.0
}

shared=(kafka-{clients,server,server-common,metadata,raft,storage,storage-api})
cat > pom.xml <<END
<project>
<modelVersion>4.0.0</modelVersion>
<groupId>io.dmq</groupId><artifactId>kafka-tests</artifactId><version>1</version>
<dependencies>
$(kafka "" kafka_2.13 kafka-tools kafka-test-common-{runtime,internal-api})
$(kafka test kafka_2.13 kafka-tools kafka-group-coordinator "${shared[@]}")
$(kafka test-fixtures "${shared[@]}")
$(dependency org.mockito mockito-junit-jupiter 5.24.0)
$(dependency org.javassist javassist 3.33.0-GA)
$(dependency org.bouncycastle bcpkix-jdk18on 1.87)
$(dependency org.apache.logging.log4j log4j-slf4j-impl 2.25.5)
$(kerberos)
</dependencies>
</project>
END
mvn --batch-mode --quiet dependency:copy-dependencies -DoutputDirectory=libs

# The last release that published the tests for creating topics and partitions.
mvn --batch-mode --quiet dependency:copy -DoutputDirectory=older \
    -Dartifact=org.apache.kafka:kafka_2.13:4.1.1:jar:test
