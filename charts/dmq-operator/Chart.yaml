# The operator: a Deployment that turns each DmqMetadataCluster into a running metadata quorum.
apiVersion: v2
name: dmq-operator
description: Runs metadata quorums of DMQ, one for each DmqMetadataCluster
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.29.0-0"
keywords: [dmq, metadata, operator, raft]
sources: ["https://github.com/dmq-io/dmq-metadata"]
dependencies:
  # A copy lies in charts/, so that a clone can be installed as it is; `cargo xtask charts --write` renews it.
  - name: dmq-operator-crds
    version: 0.2.0
    repository: file://../dmq-operator-crds
    condition: crds.install
