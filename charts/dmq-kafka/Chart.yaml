# Deploys Apache Kafka brokers and their quorum. The dmq-operator chart must be installed first.
apiVersion: v2
name: dmq-kafka
description: An Apache Kafka cluster on a DMQ Metadata quorum
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.29.0-0"
keywords: [dmq, kafka]
sources: ["https://github.com/dmq-io/dmq-metadata"]
