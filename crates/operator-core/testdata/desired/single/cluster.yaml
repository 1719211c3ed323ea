# A single node. It gets no PodDisruptionBudget, which would block every drain.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta
  namespace: queue
  uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  replicas: 1
  networkPolicy:
    enabled: false
