# The keys of `properties` that need more than a line in the brokers' files. In addition,
# allow.everyone.if.no.acl.found becomes quorum.kafka.allowEveryoneIfNoAclFound.

# The chart sets these.
owned:
  - advertised.listeners
  - broker.id
  - broker.rack
  - controller.listener.names
  - controller.quorum.bootstrap.servers
  - controller.quorum.voters
  - inter.broker.listener.name
  - listener.security.protocol.map
  - listeners
  - log.dir
  - log.dirs
  - node.id
  - process.roles
  - sasl.mechanism.inter.broker.protocol
  - super.users

# Only a KRaft controller would act on these. Each has the advice that its error gives.
rejected:
  alter.config.policy.class.name: &policy enforce the policy with `kubectl dmq acls add`, or in your tooling
  create.topic.policy.class.name: *policy
  authorizer.class.name: use the standard authorizer, which the chart sets up together with SCRAM
  delegation.token.secret.key: put the key in a Secret, and name that in scram.tokenSecretName
  controller.quota.window.num: &quota use `--set 'quorum.config.kafka\.quota-burst-seconds=SECONDS'`
  controller.quota.window.size.seconds: *quota
  controller.quorum.election.timeout.ms: &raft tune elections with the values in quorum.raft
  controller.quorum.election.backoff.max.ms: *raft
  controller.quorum.append.linger.ms: &none remove it, because the quorum has no such setting
  controller.quorum.auto.join.enable: *none
  controller.performance.always.log.threshold.ms: *none
  controller.performance.sample.period.ms: *none
  unclean.leader.election.interval.ms: *none

# Brokers ignore these topic configs. Each has the broker property that sets its default.
topicConfigs:
  cleanup.policy: log.cleanup.policy
  delete.retention.ms: log.cleaner.delete.retention.ms
  file.delete.delay.ms: log.segment.delete.delay.ms
  flush.messages: log.flush.interval.messages
  flush.ms: log.flush.interval.ms
  index.interval.bytes: log.index.interval.bytes
  local.retention.bytes: log.local.retention.bytes
  local.retention.ms: log.local.retention.ms
  max.compaction.lag.ms: log.cleaner.max.compaction.lag.ms
  max.message.bytes: message.max.bytes
  message.timestamp.after.max.ms: log.message.timestamp.after.max.ms
  message.timestamp.before.max.ms: log.message.timestamp.before.max.ms
  message.timestamp.type: log.message.timestamp.type
  min.cleanable.dirty.ratio: log.cleaner.min.cleanable.ratio
  min.compaction.lag.ms: log.cleaner.min.compaction.lag.ms
  preallocate: log.preallocate
  remote.copy.lag.bytes: log.remote.copy.lag.bytes
  remote.copy.lag.ms: log.remote.copy.lag.ms
  retention.bytes: log.retention.bytes
  retention.ms: log.retention.ms
  segment.bytes: log.segment.bytes
  segment.index.bytes: log.index.size.max.bytes
  segment.jitter.ms: log.roll.jitter.ms
  segment.ms: log.roll.ms

# These also become keys of quorum.config, unless that has them.
nodeSettings:
  broker.session.timeout.ms: broker.session-timeout-ms
  delegation.token.expiry.check.interval.ms: kafka.tokens.expiry-check-interval-ms
  delegation.token.expiry.time.ms: kafka.tokens.expiry-time-ms
  delegation.token.max.lifetime.ms: kafka.tokens.max-lifetime-ms
  metadata.max.idle.interval.ms: dmq.kraft.raft.max-idle-interval-ms

# The operator also sets these on brokers/default.
clusterConfigs:
  - additional.group.config.names
  - additional.topic.config.names
  - auto.leader.rebalance.enable
  - default.replication.factor
  - delete.topic.enable
  - leader.imbalance.check.interval.seconds
  - min.insync.replicas
  - num.partitions
  - remote.log.storage.system.enable
  - unclean.leader.election.enable
  - group.consumer.heartbeat.interval.ms
  - group.consumer.max.assignment.interval.ms
  - group.consumer.max.heartbeat.interval.ms
  - group.consumer.max.session.timeout.ms
  - group.consumer.min.assignment.interval.ms
  - group.consumer.min.heartbeat.interval.ms
  - group.consumer.min.session.timeout.ms
  - group.consumer.session.timeout.ms
  - group.share.heartbeat.interval.ms
  - group.share.max.assignment.interval.ms
  - group.share.max.delivery.count.limit
  - group.share.max.heartbeat.interval.ms
  - group.share.max.partition.max.record.locks
  - group.share.max.record.lock.duration.ms
  - group.share.max.session.timeout.ms
  - group.share.min.assignment.interval.ms
  - group.share.min.delivery.count.limit
  - group.share.min.heartbeat.interval.ms
  - group.share.min.partition.max.record.locks
  - group.share.min.record.lock.duration.ms
  - group.share.min.session.timeout.ms
  - group.share.session.timeout.ms
  - group.streams.heartbeat.interval.ms
  - group.streams.max.assignment.interval.ms
  - group.streams.max.heartbeat.interval.ms
  - group.streams.max.session.timeout.ms
  - group.streams.max.standby.replicas
  - group.streams.max.warmup.replicas
  - group.streams.min.assignment.interval.ms
  - group.streams.min.heartbeat.interval.ms
  - group.streams.min.session.timeout.ms
  - group.streams.min.task.offset.interval.ms
  - group.streams.session.timeout.ms
