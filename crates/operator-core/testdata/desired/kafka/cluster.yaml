# A quorum for Apache Kafka brokers, with the authorizer on and the port open only to the brokers.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta
  namespace: queue
  uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  store:
    sqlite: {}
  kafka:
    superUsers: ["User:admin"]
    saslMechanisms: [SCRAM-SHA-512]
    clients:
      - podSelector:
          matchLabels: {app: kafka}
