# The CRDs have their own chart, so that they can be installed and upgraded separately from the
# operator.
apiVersion: v2
name: dmq-operator-crds
description: CRDs for the DMQ operator (DmqMetadataCluster, DmqMetadataBackup, DmqTopic and DmqUser)
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.29.0-0"
keywords: [dmq, metadata, crd]
sources: ["https://github.com/dmq-io/dmq-metadata"]
