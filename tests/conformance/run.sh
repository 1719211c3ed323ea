#!/usr/bin/env bash
# Compiles the harness and runs Apache Kafka's integration tests against real nodes.
# Usage: run.sh DIRECTORY [--resume | --report] (all | short | CLASS | CLASS.METHOD)...
#
# DIRECTORY gets the results and logs. DMQ_METADATA_BIN names the server, and DMQ_TEST_KAFKA_TESTS
# the installation of Kafka's tests.
set -euo pipefail
source=$(realpath "$(dirname "$0")")
mkdir -p "$1"
output=$(realpath "$1")
jars=$DMQ_TEST_KAFKA_TESTS/libs/*:$DMQ_TEST_KAFKA_TESTS/older/*
export LOG4J_CONFIGURATION_FILE=$source/log4j2.properties
fast=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)

digest=$(cat "$source"/*/*.java "$source/classes.txt" "$DMQ_TEST_KAFKA_TESTS/pom.xml" | sha256sum)
build=$output/build-${digest:0:12}
if [ ! -e "$build/complete" ]; then
    javac "${fast[@]/#/-J}" --release 25 -proc:none -cp "$jars" \
        -d "$build" "$source"/*/*.java
    java "${fast[@]}" -cp "$build:$jars" swap.Patches "$source/classes.txt" "$build"
    touch "$build/complete"
fi
exec java "${fast[@]}" -cp "$build:$jars" runner.Main "$source" "$output" "${@:2}"
