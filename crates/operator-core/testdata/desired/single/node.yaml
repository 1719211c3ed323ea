# Written by dmq-operator from the DmqMetadataCluster that owns this: a change here is overwritten.
auth:
  admin-token-file: /etc/dmq-token/token
dmq:
  kraft:
    cluster:
      id: bxwrNJ8OSleNIQxL5af5EA
      nodes:
      - host: meta-0.meta-raft.queue.svc.cluster.local
        id: 1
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
  url: postgres:///dmq?host=/run/dmq-postgres&user=dmq
