# Written by dmq-operator from the DmqMetadataCluster that owns this: a change here is overwritten.
auth:
  admin-token-file: /etc/dmq-token/token
broker:
  session-timeout-ms: 15000
dmq:
  kraft:
    cluster:
      id: orders_prod
      nodes:
      - host: meta-0.meta-raft.queue.svc.k8s.example.com
        id: 1
        port: 19093
      - host: meta-1.meta-raft.queue.svc.k8s.example.com
        id: 2
        port: 19093
      - host: meta-2.meta-raft.queue.svc.k8s.example.com
        id: 3
        port: 19093
    raft:
      election-timeout-ms: 2000
      heartbeat-interval-ms: 200
      kept-entries: 20000
      log-dir: /var/lib/dmq/log
      snapshot-bytes: 67108864
      snapshot-interval-ms: 600000
log:
  format: human
  level: info,dmq_raft=debug
management:
  port: 8090
server:
  port: 18080
store:
  url: postgres:///dmq?host=/run/dmq-postgres&user=dmq
