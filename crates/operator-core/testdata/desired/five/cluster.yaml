# Five nodes, with the longest allowed name.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: the-metadata-quorum-of-the-payments-team
  namespace: payments
  uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  replicas: 5
  store:
    sqlite: {}
  podDisruptionBudget:
    enabled: false
