# Test cases for every DmqMetadataCluster validation rule. crates/crd/tests/all/rules.rs evaluates them
# in-process, and tests/kube/crd.rs runs them against a real API server.
#
# - `at` is the field that the error is reported on.
# - `says` is the expected message, or a suffix of it.
# - `old` is the stored spec, for transition rules.
# - `bad` and `good` list invalid and valid specs. A `name` key sets metadata.name.

# --- metadata and top-level fields
- at: ""
  says: "metadata.name must not be longer than 40 characters, because Service and pod names are derived from it"
  bad: [{name: a234567890123456789012345678901234567890x}]
  good: [{name: a23456789012345678901234567890123456789x}]
- at: ""
  says: "metadata.name must start with a letter and contain only lowercase letters, digits and hyphens, because it is used as a Service name"
  bad: [{name: a.b}, {name: 1a}]
  good: [{name: a-1}, {name: m}]
- at: spec.replicas
  says: "replicas must be 1, 3, 5 or 7; an even number of voters adds no fault tolerance"
  bad: [{replicas: 2}]
  good: [{replicas: 1}, {replicas: 3}, {replicas: 5}, {replicas: 7}]
- at: spec.clusterId
  says: "but must be 1 to 64 letters, digits, underscores or hyphens, and may end in =="
  bad: [{clusterId: "a=b"}, {clusterId: "a==="}, {clusterId: "a b"}, {clusterId: "ä"}, {clusterId: a/b}]
  good: [{clusterId: MkU3OEVBNTcwNTJENDM2Qg}, {clusterId: a_B-1}, {clusterId: "Qg=="}]
- at: spec
  says: "clusterId cannot be changed, added or removed, because it is stored on brokers and volumes"
  old: {clusterId: one}
  bad: [{clusterId: two}, {}]
  good: [{clusterId: one, replicas: 5}]
- at: spec
  says: "clusterId cannot be changed, added or removed, because it is stored on brokers and volumes"
  old: {}
  bad: [{clusterId: one}]
  good: [{suspend: true}]
- at: spec
  says: "bootstrap cannot be changed, added or removed after creation; create a new DmqMetadataCluster instead"
  old: {bootstrap: {restoreFrom: {backup: {name: one}}}}
  bad: [{bootstrap: {restoreFrom: {backup: {name: two}}}}, {}]
  good: [{bootstrap: {restoreFrom: {backup: {name: one}}}, replicas: 5}]
- at: spec
  says: "bootstrap cannot be changed, added or removed after creation; create a new DmqMetadataCluster instead"
  old: {}
  bad: [{bootstrap: {restoreFrom: {backup: {name: one}}}}]
  good: [{replicas: 5}]
- at: spec.bootstrap.restoreFrom
  says: "restoreFrom must set exactly one of backup or file"
  bad:
    - {bootstrap: {restoreFrom: {}}}
    - bootstrap:
        restoreFrom:
          backup: {name: one}
          file: {location: "s3://dmq/a", destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}}
  good: [{bootstrap: {}}, {bootstrap: {restoreFrom: {backup: {name: one}}}}]
- at: spec.bootstrap.restoreFrom.lastIncarnation
  says: "but must be an incarnation as reported by GET /quorum, such as 2-00c0ffee00c0ffee"
  bad: [{bootstrap: {restoreFrom: {backup: {name: one}, lastIncarnation: two}}}, {bootstrap: {restoreFrom: {backup: {name: one}, lastIncarnation: "0"}}}]
  good: [{bootstrap: {restoreFrom: {backup: {name: one}, lastIncarnation: 2-00c0ffee00c0ffee}}}, {bootstrap: {restoreFrom: {backup: {name: one}, lastIncarnation: "3"}}}]
- at: spec.bootstrap.restoreFrom.file.location
  says: "but must be a full URL, such as s3://my-backups/dmq/meta-1.backup"
  bad:
    - {bootstrap: {restoreFrom: {file: {location: meta-1.backup, destination: {gcs: {bucket: dmq, credentialsSecretRef: {name: login}}}}}}}
    - {bootstrap: {restoreFrom: {file: {location: "s3://dmq", destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}}}}}
  good:
    - {bootstrap: {restoreFrom: {file: {location: "s3://dmq/a/meta-1.backup", destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}}}}}
    - {bootstrap: {restoreFrom: {file: {location: "https://shop.blob.core.windows.net/dmq/meta-1.backup", destination: {azure: {account: shop, container: dmq, credentialsSecretRef: {name: login}}}}}}}
- at: spec.bootstrap.restoreFrom.file.checksum
  says: "but must be 64 hexadecimal digits"
  bad:
    - bootstrap:
        restoreFrom:
          file:
            location: "s3://dmq/a"
            checksum: sha256:2f9d1c0b5a4e3d2c1b0a99887766554433221100ffeeddccbbaa9988776655
            destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}
  good:
    - bootstrap:
        restoreFrom:
          file:
            location: "s3://dmq/a"
            checksum: 2f9d1c0b5a4e3d2c1b0a99887766554433221100ffeeddccbbaa998877665544
            destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}
- at: spec.version
  says: "but must be major.minor.patch without a leading v, such as 0.7.0"
  bad: [{version: v1.2.3}, {version: "1.2"}, {version: latest}, {version: 01.2.3}, {version: 1.2.3+build}, {version: 1.2.3-}]
  good: [{version: 0.1.0}, {version: 10.20.30}, {version: 0.1.2-broken}, {version: 1.0.0-rc.1}]
- at: spec.clusterDomain
  says: "but must be a DNS domain without a leading or trailing dot, such as cluster.local"
  bad: [{clusterDomain: cluster.local.}, {clusterDomain: .local}, {clusterDomain: a_b}, {clusterDomain: Cluster.local}]
  good: [{clusterDomain: cluster.local}, {clusterDomain: k8s}]
- at: spec
  says: "clusterDomain cannot be changed, added or removed, because it is part of the peer addresses"
  old: {clusterDomain: cluster.local}
  bad: [{clusterDomain: other.local}, {}]
  good: [{clusterDomain: cluster.local, suspend: true}]
- at: spec
  says: "clusterDomain cannot be changed, added or removed, because it is part of the peer addresses"
  old: {}
  bad: [{clusterDomain: cluster.local}]
  good: [{}]

# --- image
- at: spec.image.repository
  says: "but must be an image name such as ghcr.io/dmq-io/dmq-metadata; set the tag or digest in its own field"
  bad: [{image: {repository: "ghcr.io/dmq-io/dmq-metadata:1.0"}}, {image: {repository: "a@sha256:1"}}, {image: {repository: "https://ghcr.io/x"}}, {image: {repository: "a b"}}]
  good: [{image: {repository: ghcr.io/dmq-io/dmq-metadata}}, {image: {repository: "registry:5000/a/b_c"}}, {image: {repository: postgres}}]
- at: spec.image.tag
  says: "but must be 1 to 128 letters, digits, '_', '.' or '-', and must not start with '.' or '-'"
  bad: [{image: {tag: ":1"}}, {image: {tag: -x}}, {image: {tag: a/b}}]
  good: [{image: {tag: 0.1.0}}, {image: {tag: nightly_2026-11-23}}]
- at: spec.image.digest
  says: "but must be sha256: followed by 64 hexadecimal digits"
  bad: [{image: {digest: "sha256:123"}}, {image: {digest: "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}}]
  good: [{image: {digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}}]

# --- storage (the same rules apply to all three volumes)
- at: spec.storage.size
  says: "size is '10 Gigabytes', but must be a quantity, such as 10Gi or 500Mi"
  bad: [{storage: {size: 10 Gigabytes}}]
  good: [{storage: {size: 10Gi}}, {storage: {size: "1000000000"}}, {storage: {size: 1.5Ti}}, {storage: {size: 300M}}]
- at: spec.storage.size
  says: "but must be at least 256Mi"
  bad: [{storage: {size: 10Mi}}, {storage: {size: "0"}}, {storage: {size: -1Gi}}, {storage: {size: "10"}}]
  good: [{storage: {size: 256Mi}}]
- at: spec.storage
  says: "storageClassName cannot be changed, added or removed, because existing volumes cannot move to another class"
  old: {storage: {storageClassName: fast}}
  bad: [{storage: {storageClassName: slow}}, {}]
  good: [{storage: {storageClassName: fast, size: 20Gi}}]
- at: spec.storage
  says: "storageClassName cannot be changed, added or removed, because existing volumes cannot move to another class"
  old: {}
  bad: [{storage: {storageClassName: fast}}]
  good: [{storage: {size: 20Gi}}]
- at: spec.store.postgres.sidecar.storage.size
  says: "but must be a quantity, such as 10Gi or 500Mi"
  bad: [{store: {postgres: {sidecar: {storage: {size: much}}}}}]
  good: [{store: {postgres: {sidecar: {storage: {size: 1Gi}}}}}]
- at: spec.store.postgres.sidecar.storage
  says: "storageClassName cannot be changed, added or removed, because existing volumes cannot move to another class"
  old: {}
  bad: [{store: {postgres: {sidecar: {storage: {storageClassName: fast}}}}}]
  good: [{store: {postgres: {sidecar: {}}}}]
- at: spec.store.sqlite.storage.size
  says: "but must be at least 256Mi"
  bad: [{store: {sqlite: {storage: {size: 1Mi}}}}]
  good: [{store: {sqlite: {storage: {size: 1Gi}}}}]

# --- store
- at: spec.store
  says: "store must set exactly one of postgres or sqlite: use `sqlite: {}` or `postgres: {sidecar: {}}`, or omit store to get a PostgreSQL sidecar"
  bad: [{store: {}}, {store: {sqlite: {}, postgres: {sidecar: {}}}}]
  good: [{store: {sqlite: {}}}, {store: {postgres: {sidecar: {}}}}, {}]
- at: spec.store
  says: "the store type cannot be changed, because the pods' volumes depend on it"
  old: {}
  bad: [{store: {sqlite: {}}}]
  good: [{store: {postgres: {sidecar: {}}}}]
- at: spec.store.postgres
  says: "postgres must set exactly one of sidecar or external: use `sidecar: {}` to run PostgreSQL in each pod"
  bad: [{store: {postgres: {}}}, {store: {postgres: {sidecar: {}, external: {host: db, credentialsSecretRef: {name: db}}}}}]
  good: [{store: {postgres: {external: {host: db, credentialsSecretRef: {name: db}}}}}]
- at: spec.store.postgres
  says: "the store type cannot be changed, because the pods' volumes depend on it"
  old: {}
  bad: [{store: {postgres: {external: {host: db, credentialsSecretRef: {name: db}}}}}]
  good: [{}]
- at: spec.store.postgres.sidecar.image
  says: "but must be an image name with a tag or digest, such as postgres:17, so that the version does not change unexpectedly"
  bad: [{store: {postgres: {sidecar: {image: postgres}}}}, {store: {postgres: {sidecar: {image: "registry:5000/postgres"}}}}, {store: {postgres: {sidecar: {image: "a b:1"}}}}]
  good:
    - {store: {postgres: {sidecar: {image: "postgres:17"}}}}
    - {store: {postgres: {sidecar: {image: "registry:5000/postgres:17.2-bookworm"}}}}
    - {store: {postgres: {sidecar: {image: "postgres@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}}}}
- at: spec.store.postgres.external.host
  says: "but must be a hostname or IP address only; the user, port and database have their own fields"
  bad:
    - {store: {postgres: {external: {host: "db:5432", credentialsSecretRef: {name: db}}}}}
    - {store: {postgres: {external: {host: "postgres://db", credentialsSecretRef: {name: db}}}}}
    - {store: {postgres: {external: {host: "user@db", credentialsSecretRef: {name: db}}}}}
  good:
    - {store: {postgres: {external: {host: db.example.com, credentialsSecretRef: {name: db}}}}}
    - {store: {postgres: {external: {host: 10.0.0.1, credentialsSecretRef: {name: db}}}}}
    - {store: {postgres: {external: {host: "fd00::1", credentialsSecretRef: {name: db}}}}}
- at: spec.store.postgres.external.databaseTemplate
  says: "databaseTemplate is 'dmq', but must contain {id}, because each node needs its own database"
  bad: [{store: {postgres: {external: {host: db, databaseTemplate: dmq, credentialsSecretRef: {name: db}}}}}]
  good: [{store: {postgres: {external: {host: db, databaseTemplate: "dmq_{id}", credentialsSecretRef: {name: db}}}}}]
- at: spec.store.postgres.external.databaseTemplate
  says: "but must contain only letters, digits, '_', '-' and the placeholders {id}, {name} and {namespace}"
  bad:
    - {store: {postgres: {external: {host: db, databaseTemplate: "dmq {id}", credentialsSecretRef: {name: db}}}}}
    - {store: {postgres: {external: {host: db, databaseTemplate: "{node}_{id}", credentialsSecretRef: {name: db}}}}}
  good: [{store: {postgres: {external: {host: db, databaseTemplate: "{namespace}-{name}_{id}", credentialsSecretRef: {name: db}}}}}]
- at: spec.store.postgres.external.caSecretRef
  says: "caSecretRef is required when sslMode is verify-ca or verify-full"
  bad:
    - {store: {postgres: {external: {host: db, sslMode: verify-ca, credentialsSecretRef: {name: db}}}}}
    - {store: {postgres: {external: {host: db, sslMode: verify-full, credentialsSecretRef: {name: db}}}}}
  good: [{store: {postgres: {external: {host: db, sslMode: verify-full, caSecretRef: {name: ca}, credentialsSecretRef: {name: db}}}}}]
- at: spec.store.postgres.external.caSecretRef
  says: "caSecretRef is only allowed when sslMode is verify-ca or verify-full; change sslMode or remove caSecretRef"
  bad: [{store: {postgres: {external: {host: db, caSecretRef: {name: ca}, credentialsSecretRef: {name: db}}}}}]
  good: [{store: {postgres: {external: {host: db, sslMode: disable, credentialsSecretRef: {name: db}}}}}]

# --- raft, service, updateStrategy
- at: spec.raft.electionTimeoutMs
  says: "electionTimeoutMs must be at least 3 times heartbeatIntervalMs; a shorter timeout causes spurious elections"
  bad: [{raft: {electionTimeoutMs: 449}}]
  good: [{raft: {electionTimeoutMs: 450}}, {raft: {electionTimeoutMs: 5000, heartbeatIntervalMs: 1000}}]
- at: spec.raft.heartbeatIntervalMs
  says: "heartbeatIntervalMs must be at most 1000, because a member is considered down after 2 s without contact"
  bad: [{raft: {electionTimeoutMs: 15000, heartbeatIntervalMs: 1001}}]
  good: [{raft: {electionTimeoutMs: 15000, heartbeatIntervalMs: 1000}}]
- at: spec.raft.transferTimeoutSeconds
  says: "transferTimeoutSeconds must be at most 10, because a longer leadership transfer request would time out"
  bad: [{raft: {transferTimeoutSeconds: 11}}]
  good: [{raft: {transferTimeoutSeconds: 10}}]
- at: spec.service.raftPort
  says: "restPort and raftPort must differ"
  bad: [{service: {raftPort: 8080}}]
  good: [{service: {raftPort: 8081}}]
- at: spec.service.restPort
  says: "restPort must not be 8090, which is reserved for health checks and metrics"
  bad: [{service: {restPort: 8090}}]
  good: [{service: {restPort: 80}}]
- at: spec.service.raftPort
  says: "raftPort must not be 8090, which is reserved for health checks and metrics"
  bad: [{service: {raftPort: 8090}}]
  good: [{service: {raftPort: 65535}}]
- at: spec.service.restPort
  says: "restPort cannot be changed, because clients and members depend on it"
  old: {}
  bad: [{service: {restPort: 8081}}]
  good: [{service: {type: NodePort}}]
- at: spec.service.raftPort
  says: "raftPort cannot be changed, because it is part of the peer addresses"
  old: {service: {raftPort: 9000}}
  bad: [{}]
  good: [{service: {raftPort: 9000, annotations: {example.com/a: b}}}]
- at: spec.service.annotations
  says: "keys must be an optional DNS prefix and '/', followed by at most 63 letters, digits, '-', '_' or '.' that start and end with a letter or digit"
  bad: [{service: {annotations: {"a b": c}}}]
  good: [{service: {annotations: {service.beta.kubernetes.io/aws-load-balancer-type: nlb}}}]
- at: spec.updateStrategy.maintenanceWindow.schedule
  says: "but must be a five-field cron expression (minute, hour, day of month, month, day of week), such as 0 3 * * SUN"
  bad: [{updateStrategy: {maintenanceWindow: {schedule: "on Sundays"}}}, {updateStrategy: {maintenanceWindow: {schedule: "0 3 * * SUN 2027"}}}]
  good: [{updateStrategy: {maintenanceWindow: {schedule: "0 3 * * SUN"}}}, {updateStrategy: {maintenanceWindow: {schedule: "30 22 * * SAT,SUN", durationMinutes: 240}}}]
- at: spec.updateStrategy.progressDeadlineSeconds
  says: "progressDeadlineSeconds must be greater than minReadySeconds"
  bad: [{updateStrategy: {minReadySeconds: 300}}]
  good: [{updateStrategy: {minReadySeconds: 0}}, {updateStrategy: {minReadySeconds: 600, progressDeadlineSeconds: 1200}}]

# --- config
- at: spec.config
  says: "config supports only log.level, log.format, broker.session-timeout-ms, dmq.kraft.raft.snapshot-interval-ms, dmq.kraft.raft.kept-entries, dmq.kraft.raft.max-idle-interval-ms, dmq.kraft.state-budget-bytes, server.page, kafka.initial-replication-factor, kafka.broker-thread-pools, kafka.acknowledge-authorizer-off, kafka.quarantine, server.idle-timeout-ms, server.kept-changes, auth.wrong-tokens-per-second, kafka.listener-name, kafka.kept-records, kafka.quota-burst-seconds, kafka.fence-crashed-brokers, kafka.sasl-plain-users-file, kafka.ssl-principal-mapping-rules, kafka.tokens.secret-key-file, kafka.tokens.expiry-time-ms, kafka.tokens.max-lifetime-ms, kafka.tokens.expiry-check-interval-ms and kafka.brokers.*; the operator manages all other keys"
  bad: [{config: {server.port: "80"}}, {config: {log-level: info}}]
  good: [{config: {log.level: info, log.format: json}}, {config: {}}, {kafka: {}, config: {kafka.sizes.listener: BROKER, kafka.brokers.connect: "true", kafka.fence-crashed-brokers: "false"}}]
- at: spec.config
  says: "broker.session-timeout-ms must be a number from 100 to 3600000"
  bad: [{config: {broker.session-timeout-ms: "99"}}, {config: {broker.session-timeout-ms: 9s}}, {config: {broker.session-timeout-ms: "3600001"}}, {config: {broker.session-timeout-ms: ""}}]
  good: [{config: {broker.session-timeout-ms: "100"}}, {config: {broker.session-timeout-ms: "3600000"}}]
- at: spec.config
  says: "dmq.kraft.raft.snapshot-interval-ms must be a number from 100 to 31536000000"
  bad: [{config: {dmq.kraft.raft.snapshot-interval-ms: "1"}}, {config: {dmq.kraft.raft.snapshot-interval-ms: "99999999999999999999"}}]
  good: [{config: {dmq.kraft.raft.snapshot-interval-ms: "3600000"}}]
- at: spec.config
  says: "dmq.kraft.raft.kept-entries must be a number from 0 to 1099511627776"
  bad: [{config: {dmq.kraft.raft.kept-entries: "-1"}}]
  good: [{config: {dmq.kraft.raft.kept-entries: "0"}}]
- at: spec.config
  says: "dmq.kraft.raft.max-idle-interval-ms must be a number from 0 to 86400000"
  bad: [{config: {dmq.kraft.raft.max-idle-interval-ms: "86400001"}}]
  good: [{config: {dmq.kraft.raft.max-idle-interval-ms: "500"}}]
- at: spec.config
  says: "dmq.kraft.state-budget-bytes must be a number from 1048576 to 1099511627776"
  bad: [{config: {dmq.kraft.state-budget-bytes: "1048575"}}, {config: {dmq.kraft.state-budget-bytes: 1Gi}}]
  good: [{config: {dmq.kraft.state-budget-bytes: "1073741824"}}]
- at: spec.config
  says: "kafka.initial-replication-factor must be a number from 1 to 32767"
  bad: [{config: {kafka.initial-replication-factor: "0"}}]
  good: [{config: {kafka.initial-replication-factor: "3"}}]
- at: spec.config
  says: "log.format must be human or json"
  bad: [{config: {log.format: xml}}]
  good: [{config: {log.format: human}}]
- at: spec.config
  says: "server.page must be true or false"
  bad: [{config: {server.page: "off"}}]
  good: [{config: {server.page: "false"}}]
- at: spec.config
  says: "kafka.acknowledge-authorizer-off must be true or false"
  bad: [{config: {kafka.acknowledge-authorizer-off: "yes"}}]
  good: [{config: {kafka.acknowledge-authorizer-off: "true"}}]
- at: spec.config
  says: "kafka.quarantine must be off or report or safe or act"
  bad: [{config: {kafka.quarantine: "true"}}]
  good: [{config: {kafka.quarantine: "off"}}, {config: {kafka.quarantine: report}}, {config: {kafka.quarantine: safe}}]
- at: spec.config
  says: "log.level must be off, error, warn, info, debug or trace, or a list such as info,dmq_raft=debug"
  bad: [{config: {log.level: loud}}, {config: {log.level: "info,"}}, {config: {log.level: INFO}}]
  good: [{config: {log.level: "info,dmq_raft=debug,dmq_node::rest=trace"}}]
- at: spec.config
  says: "kafka.broker-thread-pools must be a list such as num.io.threads=32,num.replica.fetchers=4"
  bad: [{config: {kafka.broker-thread-pools: num.io.threads}}, {config: {kafka.broker-thread-pools: num.io.threads=0}}]
  good: [{config: {kafka.broker-thread-pools: "num.io.threads=32, background.threads=40"}}]

# --- pod
- at: spec.pod.labels
  says: "keys must be an optional DNS prefix and '/', followed by at most 63 letters, digits, '-', '_' or '.' that start and end with a letter or digit"
  bad: [{pod: {labels: {"-team": core}}}, {pod: {labels: {"a/b/c": d}}}]
  good: [{pod: {labels: {team: core, example.com/cost-centre: "42"}}}]
- at: spec.pod.labels
  says: "values must be at most 63 letters, digits, '-', '_' or '.', and start and end with a letter or digit"
  bad: [{pod: {labels: {team: "core team"}}}, {pod: {labels: {team: core-}}}]
  good: [{pod: {labels: {team: ""}}}, {pod: {labels: {team: c}}}]
- at: spec.pod.labels
  says: "labels must not use keys reserved by the operator or Kubernetes: dmq.io/*, apps.kubernetes.io/*, statefulset.kubernetes.io/*, controller-revision-hash and app.kubernetes.io/{name,instance,managed-by,component}"
  bad:
    - {pod: {labels: {dmq.io/controller: "true"}}}
    - {pod: {labels: {app.kubernetes.io/name: x}}}
    - {pod: {labels: {app.kubernetes.io/instance: x}}}
    - {pod: {labels: {apps.kubernetes.io/pod-index: "0"}}}
    - {pod: {labels: {statefulset.kubernetes.io/pod-name: x}}}
    - {pod: {labels: {controller-revision-hash: x}}}
  good: [{pod: {labels: {app.kubernetes.io/part-of: shop, app.kubernetes.io/version: "1"}}}]
- at: spec.pod.annotations
  says: "keys must be an optional DNS prefix and '/', followed by at most 63 letters, digits, '-', '_' or '.' that start and end with a letter or digit"
  bad: [{pod: {annotations: {"": x}}}]
  good: [{pod: {annotations: {prometheus.io/scrape: "true", note: "any text: of any kind"}}}]
- at: spec.pod.annotations
  says: "annotations must not use keys reserved by the operator or kubectl: dmq.io/* and kubectl.kubernetes.io/*"
  bad: [{pod: {annotations: {dmq.io/config-hash: x}}}, {pod: {annotations: {kubectl.kubernetes.io/restartedAt: now}}}]
  good: [{pod: {annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "false"}}}]
- at: spec.pod.nodeSelector
  says: "keys must be an optional DNS prefix and '/', followed by at most 63 letters, digits, '-', '_' or '.' that start and end with a letter or digit"
  bad: [{pod: {nodeSelector: {"a b": c}}}]
  good: [{pod: {nodeSelector: {kubernetes.io/os: linux}}}]
- at: spec.pod.nodeSelector
  says: "values must be at most 63 letters, digits, '-', '_' or '.', and start and end with a letter or digit"
  bad: [{pod: {nodeSelector: {disk: "s s d"}}}]
  good: [{pod: {nodeSelector: {disk: ssd}}}]
- at: spec.pod.env
  says: "env must not set DMQ_*, SERVER_*, MANAGEMENT_*, TLS_PEERS_*, TLS_SERVER_*, TLS_MANAGEMENT_*, STORE_*, BROKER_*, COMPAT_DMQ_*, COMPAT_SERVICES_*, COMPAT_USERS_*, AUTH_*, LOG_* and POD_*, because these configure the node; use spec.config or the corresponding spec field"
  bad: [{pod: {env: [{name: DMQ_KRAFT_NODE_ID, value: "1"}]}}, {pod: {env: [{name: A, value: b}, {name: LOG_LEVEL, value: debug}]}}]
  good: [{pod: {env: [{name: RUST_BACKTRACE, value: "1"}, {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]}}]

# --- backup (destinations are covered in backup_rules.yaml)
- at: spec.backup.schedule
  says: "but must be a five-field cron expression (minute, hour, day of month, month, day of week), such as 0 3 * * *"
  bad:
    - {backup: {schedule: "every night", destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}}}
    - {backup: {schedule: "0 25 * * *", destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}}}
    - {backup: {schedule: "0 0 3 * * *", destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}}}
    - {backup: {schedule: "5/10 3 * * *", destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}}}
  good:
    - {backup: {schedule: "0 3 * * *", destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}}}
    - {backup: {schedule: "*/15 8-18/2,23 1,15 JAN-JUN MON-FRI", destination: {s3: {bucket: dmq, credentialsSecretRef: {name: login}}}}}
- at: spec.backup.destination
  says: "destination is required when schedule is set"
  bad: [{backup: {schedule: "0 3 * * *"}}]
  good: [{backup: {destination: {gcs: {bucket: dmq, credentialsSecretRef: {name: login}}}}}, {backup: {}}]

# --- TLS
- at: spec.tls.peers
  says: "issuerRef is required in mode CertManager and is not allowed in other TLS-enabled modes"
  bad: [{tls: {peers: {mode: CertManager}}}, {tls: {peers: {issuerRef: {name: ca}}}}]
  good: [{tls: {peers: {mode: CertManager, issuerRef: {name: ca}}}}, {tls: {peers: {mode: Disabled, issuerRef: {name: ca}}}}]
- at: spec.tls.peers
  says: "secretRef is required in mode Secrets and is not allowed in other TLS-enabled modes"
  bad: [{tls: {peers: {mode: Secrets}}}, {tls: {peers: {secretRef: {name: mine}}}}]
  good: [{tls: {peers: {mode: Secrets, secretRef: {name: mine}}}}, {tls: {peers: {}}}]
- at: spec.tls.peers
  says: "commonName and keyType apply only in mode CertManager"
  bad: [{tls: {peers: {commonName: a}}}, {tls: {peers: {mode: Secrets, secretRef: {name: mine}, keyType: RSA2048}}}]
  good: [{tls: {peers: {mode: CertManager, issuerRef: {name: ca}, commonName: a, keyType: RSA4096}}}, {tls: {peers: {mode: Disabled, keyType: ECDSA}}}]
- at: spec.tls.peers.authorityDays
  says: "authorityDays must be at least three times certificateDays, so that no certificate outlives its CA"
  bad: [{tls: {peers: {authorityDays: 269}}}]
  good: [{tls: {peers: {authorityDays: 270}}}]
- at: spec.tls.clients
  says: "issuerRef is required in mode CertManager and is not allowed in other TLS-enabled modes"
  bad: [{tls: {clients: {mode: CertManager}}}, {tls: {clients: {issuerRef: {name: ca}}}}]
  good: [{tls: {clients: {mode: CertManager, issuerRef: {name: ca}}}}, {tls: {clients: {mode: Disabled, issuerRef: {name: ca}}}}]
- at: spec.tls.clients
  says: "secretRef is required in mode Secrets and is not allowed in other TLS-enabled modes"
  bad: [{tls: {clients: {mode: Secrets}}}, {tls: {clients: {secretRef: {name: mine}}}}]
  good: [{tls: {clients: {mode: Secrets, secretRef: {name: mine}}}}, {tls: {clients: {}}}]
- at: spec.tls.clients
  says: "commonName and keyType apply only in mode CertManager"
  bad: [{tls: {clients: {commonName: a}}}, {tls: {clients: {mode: Secrets, secretRef: {name: mine}, keyType: RSA2048}}}]
  good: [{tls: {clients: {mode: CertManager, issuerRef: {name: ca}, commonName: a, keyType: RSA4096}}}, {tls: {clients: {mode: Disabled, keyType: ECDSA}}}]
- at: spec.tls.clients.authorityDays
  says: "authorityDays must be at least three times certificateDays, so that no certificate outlives its CA"
  bad: [{tls: {clients: {authorityDays: 269}}}]
  good: [{tls: {clients: {authorityDays: 270}}}]

# --- kafka
- at: spec
  says: "kafka cannot be removed, because brokers depend on it; if you are applying an older manifest, add the current spec.kafka to it"
  old: {kafka: {}}
  bad: [{}]
  good: [{kafka: {}, replicas: 5}]
- at: spec
  says: "kafka.port must differ from restPort, raftPort and the reserved ports 8090 to 8093"
  old: {}
  bad: [{kafka: {port: 9093}}, {kafka: {port: 8080}}, {kafka: {port: 8090}}, {kafka: {port: 8091}}]
  good: [{kafka: {}}, {kafka: {port: 19093, nodeIdBase: 0}}, {kafka: {nodeIdBase: -1}}]
- at: spec
  says: "kafka.tls.mode must not be Disabled while auth is required, because the listener would bypass authentication"
  bad: [{auth: {}, kafka: {tls: {mode: Disabled}}}]
  good: [{auth: {}, kafka: {}}, {auth: {required: false}, kafka: {tls: {mode: Disabled}}}, {kafka: {tls: {mode: Disabled}}}]
- at: spec
  says: "the SASL mechanism PLAIN requires auth with required: true, or kafka.sasl-plain-users-file"
  bad:
    - {insecure: true, kafka: {saslMechanisms: [PLAIN], superUsers: ["User:a"]}}
    - {auth: {required: false}, kafka: {saslMechanisms: [PLAIN], superUsers: ["User:a"]}}
  good:
    - {kafka: {saslMechanisms: [PLAIN], superUsers: ["User:a"]}}
    - {auth: {}, kafka: {saslMechanisms: [PLAIN], superUsers: ["User:a"]}}
    - {insecure: true, config: {kafka.sasl-plain-users-file: users/all}, kafka: {saslMechanisms: [PLAIN], superUsers: ["User:a"]}}
- at: spec
  says: "kafka.listener-name cannot be changed, because brokers depend on it"
  old: {kafka: {}}
  bad: [{kafka: {}, config: {kafka.listener-name: QUORUM}}]
  good: [{kafka: {}, config: {kafka.listener-name: CONTROLLER}}]
- at: spec
  says: "kafka.clients requires networkPolicy.enabled"
  bad: [{networkPolicy: {enabled: false}, kafka: {clients: [{podSelector: {}}]}}]
  good: [{kafka: {clients: [{podSelector: {}}]}}, {networkPolicy: {enabled: false}, kafka: {clients: []}}]
- at: spec.config
  says: "the operator manages all other keys"
  bad: [{kafka: {}, config: {kafka.port: "9095"}}, {kafka: {}, config: {kafka.super-users: "User:a"}}]
  good: [{kafka: {}, config: {log.level: debug}}]
- at: spec.kafka
  says: "brokerSecretRef is required in TLS mode Secrets and is not allowed in other TLS-enabled modes"
  bad: [{kafka: {tls: {mode: Secrets, secretRef: {name: nodes}}}}, {kafka: {brokerSecretRef: {name: brokers}}}]
  good:
    - {kafka: {tls: {mode: Secrets, secretRef: {name: nodes}}, brokerSecretRef: {name: brokers}}}
    - {kafka: {tls: {mode: CertManager, issuerRef: {name: ca}}}}
- at: spec.kafka.tls
  says: "issuerRef is required in mode CertManager and is not allowed in other TLS-enabled modes"
  bad: [{kafka: {tls: {mode: CertManager}}}]
  good: [{kafka: {tls: {certificateDays: 1, authorityDays: 3}}}]
- at: spec.kafka
  says: "each of superUsers must be one User:name, without semicolons, control characters or spaces around the name"
  bad:
    - {kafka: {superUsers: [admin]}}
    - {kafka: {superUsers: ["user:admin"]}}
    - {kafka: {superUsers: ["User:"]}}
    - {kafka: {superUsers: ["User:a "]}}
    - {kafka: {superUsers: ["User: a"]}}
    - {kafka: {superUsers: ["User:a,User:b"]}}
    - {kafka: {superUsers: ["User:a, User:b"]}}
    - {kafka: {superUsers: ["User:a", "User:b;User:ANONYMOUS"]}}
    - {kafka: {superUsers: ["User:a\nUser:b"]}}
    - {kafka: {superUsers: ["User:a\n"]}}
  good: [{kafka: {superUsers: []}}, {kafka: {superUsers: ["User:a", "User:CN=Jörg B,O=Shop", "User:$(HOME)"]}}]
- at: spec.kafka
  says: "saslMechanisms requires superUsers, or any user could read all metadata"
  bad: [{kafka: {saslMechanisms: [SCRAM-SHA-256]}}, {kafka: {saslMechanisms: [SCRAM-SHA-256], superUsers: []}}]
  good: [{kafka: {saslMechanisms: []}}, {kafka: {saslMechanisms: [SCRAM-SHA-256, SCRAM-SHA-512], superUsers: ["User:a"]}}]
- at: spec.kafka
  says: "without TLS, the authorizer would reject the brokers; set saslMechanisms or add User:ANONYMOUS to superUsers"
  bad:
    - {kafka: {tls: {mode: Disabled}, superUsers: ["User:a"]}}
    - {kafka: {tls: {mode: Disabled}, allowEveryoneIfNoAclFound: true}}
  good:
    - {kafka: {tls: {mode: Disabled}, superUsers: ["User:ANONYMOUS"]}}
    - {kafka: {tls: {mode: Disabled}, superUsers: ["User:a"], saslMechanisms: [SCRAM-SHA-512]}}
- at: spec.kafka
  says: "port and nodeIdBase cannot be changed, because brokers depend on them"
  old: {kafka: {nodeIdBase: 100}}
  bad: [{kafka: {}}, {kafka: {nodeIdBase: 100, port: 9095}}]
  good: [{kafka: {nodeIdBase: 100, superUsers: ["User:a"]}}]
- at: spec.kafka
  says: "tls.mode cannot be changed to or from Disabled, because that would disconnect every broker"
  old: {kafka: {}}
  bad: [{kafka: {tls: {mode: Disabled}}}]
  good: [{kafka: {tls: {mode: CertManager, issuerRef: {name: ca}}}}]
- at: spec.kafka
  says: "keep superUsers or allowEveryoneIfNoAclFound, because existing ACLs would otherwise lock out the brokers"
  old: {kafka: {superUsers: ["User:a"]}}
  bad: [{kafka: {}}, {kafka: {superUsers: []}}]
  good: [{kafka: {superUsers: ["User:b"]}}, {kafka: {allowEveryoneIfNoAclFound: true}}]

# --- topic policies
- at: spec.topicPolicies[0].pattern
  says: "pattern must be a topic's name, or a prefix followed by one *"
  bad:
    - {topicPolicies: [{pattern: "*-prod", protected: true}]}
    - {topicPolicies: [{pattern: "prod-**", protected: true}]}
    - {topicPolicies: [{pattern: "a b", protected: true}]}
    - {topicPolicies: [{pattern: ".*", protected: true}]}
    - {topicPolicies: [{pattern: "..", protected: true}]}
    - {topicPolicies: [{pattern: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa, protected: true}]}
  good:
    - {topicPolicies: [{pattern: "*", minReplicas: 3}, {pattern: "prod.*", protected: true}, {pattern: __consumer_offsets, protected: false}]}
    - {topicPolicies: [{pattern: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa*", protected: true}]}
- at: spec.topicPolicies[0]
  says: "a policy must set at least one field besides pattern"
  bad: [{topicPolicies: [{pattern: orders}]}]
  good:
    - {topicPolicies: [{pattern: a, minInsyncReplicas: 2}, {pattern: b, minRetentionMs: 31536000000}, {pattern: c, maxPartitions: 1}]}
- at: spec.topicPolicies
  says: "topicPolicies must not list a pattern more than once"
  bad: [{topicPolicies: [{pattern: a, minReplicas: 3}, {pattern: a, protected: true}]}]
  good: [{topicPolicies: []}, {topicPolicies: [{pattern: a, minReplicas: 3}, {pattern: "a*", protected: true}]}]
