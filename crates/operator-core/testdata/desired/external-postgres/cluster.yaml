# An external PostgreSQL server with one database per node and CA verification.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta
  namespace: queue
  uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  store:
    postgres:
      external:
        host: db.example.com
        sslMode: verify-full
        databaseTemplate: dmq_{namespace}_{name}_{id}
        credentialsSecretRef:
          name: meta-database
        caSecretRef:
          name: database-ca
