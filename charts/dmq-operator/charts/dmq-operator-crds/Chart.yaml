# The definition of DmqMetadataCluster. A chart of its own, so that it can be installed and upgraded apart from the operator.
apiVersion: v2
name: dmq-operator-crds
description: The kind DmqMetadataCluster, which the DMQ operator runs
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.29.0-0"
keywords: [dmq, metadata, crd]
sources: ["https://github.com/dmq-io/dmq-metadata"]
