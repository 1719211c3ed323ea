# Written by dmq-operator from the DmqMetadataCluster that owns this: a change here is overwritten.
auth:
  admin-token-file: /etc/dmq-token/token
dmq:
  kraft:
    cluster:
      id: bxwrNJ8OSleNIQxL5af5EA
      nodes:
      - host: >-
          the-metadata-quorum-of-the-payments-team-0.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
        id: 1
        port: 9093
      - host: >-
          the-metadata-quorum-of-the-payments-team-1.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
        id: 2
        port: 9093
      - host: >-
          the-metadata-quorum-of-the-payments-team-2.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
        id: 3
        port: 9093
      - host: >-
          the-metadata-quorum-of-the-payments-team-3.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
        id: 4
        port: 9093
      - host: >-
          the-metadata-quorum-of-the-payments-team-4.the-metadata-quorum-of-the-payments-team-raft.payments.svc.cluster.local
        id: 5
        port: 9093
    raft:
      election-timeout-ms: 1000
      heartbeat-interval-ms: 150
      log-dir: /var/lib/dmq/log
      snapshot-bytes: 20971520
log:
  format: json
management:
  port: 8090
server:
  port: 8080
store:
  url: sqlite:/var/lib/dmq/data/metadata.db
