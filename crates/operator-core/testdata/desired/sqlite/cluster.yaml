# SQLite on a separate StorageClass, exposed through NodePort Services.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta
  namespace: queue
  uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  clusterId: "0123"
  storage:
    size: 1Gi
    storageClassName: fast
    retentionPolicy:
      whenDeleted: Delete
  store:
    sqlite:
      storage:
        size: 512Mi
        storageClassName: slow
  service:
    type: NodePort
