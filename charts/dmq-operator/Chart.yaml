# Deploys the operator, which runs a metadata quorum for each DmqMetadataCluster.
apiVersion: v2
name: dmq-operator
description: Kubernetes operator that runs a DMQ Metadata quorum for each DmqMetadataCluster
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.29.0-0"
keywords: [dmq, metadata, operator, raft]
sources: ["https://github.com/dmq-io/dmq-metadata"]
dependencies:
  # Vendored in charts/, so that the chart installs from a fresh clone. Refresh the copy with
  # `cargo xtask charts --write`.
  - name: dmq-operator-crds
    version: 0.7.0
    repository: file://../dmq-operator-crds
    condition: crds.install
