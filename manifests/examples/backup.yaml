# A quorum that is backed up each night into a bucket of S3, and one backup at once. The bucket exists, and the login may write, read
# and delete below the prefix.
#
#   kubectl apply --filename manifests/examples/backup.yaml
#   kubectl get dmqmetadatabackups
apiVersion: v1
kind: Secret
metadata:
  name: meta-backup-login
stringData:
  accessKeyId: change-me
  secretAccessKey: change-me
---
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta-backup
spec:
  backup:
    # Minute, hour, day of month, month, day of week, in UTC.
    schedule: "0 3 * * *"
    # Completed backups of the schedule that are kept. Others are never deleted.
    retention: 7
    destination:
      s3:
        bucket: my-backups
        prefix: dmq/meta
        region: eu-central-1
        # For a server that is not Amazon's:
        # endpoint: https://minio.storage:9000
        credentialsSecretRef:
          name: meta-backup-login
      # gcs: { bucket: my-backups, credentialsSecretRef: { name: ... } }                        key key.json
      # azure: { account: shop, container: my-backups, credentialsSecretRef: { name: ... } }    key accountKey
---
# Without a destination of its own, the file goes where those of the schedule go.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataBackup
metadata:
  name: meta-backup-first
spec:
  clusterName: meta-backup
