# Three nodes on one host, sharing this file. Run each command in its own terminal:
#
#   dmq-metadata serve --config manifests/standalone/three-nodes.yaml --bootstrap
#   dmq-metadata serve --config manifests/standalone/three-nodes.yaml --bootstrap --dmq.kraft.node-id=2 --server.port=8081
#   dmq-metadata serve --config manifests/standalone/three-nodes.yaml --bootstrap --dmq.kraft.node-id=3 --server.port=8082
#
# Every key can also be set as a flag (--server.port=8081) or an environment variable
# (SERVER_PORT=8081). Flags override environment variables, which override this file.
dmq:
  kraft:
    node-id: 1
    cluster:
      id: dmq                        # 1-64 characters from [A-Za-z0-9_-]
      nodes:
        - { id: 1, host: localhost, port: 9093 }
        - { id: 2, host: localhost, port: 9094 }
        - { id: 3, host: localhost, port: 9095 }
    raft:
      election-timeout-ms: 1000      # randomised in [t, 2t); at least three heartbeats
      heartbeat-interval-ms: 150
      log-dir: ./data/raft-log       # node 1 stores its data in ./data/raft-log/node-1
server:
  port: 8080
store:
  url: "sqlite:"                     # in the data directory, or postgres://user:password@host/database
broker:
  session-timeout-ms: 9000           # fence brokers after this long without a heartbeat
