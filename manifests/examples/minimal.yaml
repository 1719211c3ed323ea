# A minimal quorum: three nodes, each with a PostgreSQL sidecar and two 10 GiB volumes.
#
#   kubectl apply --filename manifests/examples/minimal.yaml
#   kubectl wait --for=condition=Ready dmqmetadatacluster/meta-postgres --timeout=3m
#   kubectl get dmqmetadataclusters
#
# Send writes to https://meta-postgres-controller:8080, which routes every request to the controller.
# Send reads to https://meta-postgres:8080, which balances across all nodes. Clients need the CA and a
# token; see docs/guides/secure-kubernetes.md.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta-postgres
spec: {}
