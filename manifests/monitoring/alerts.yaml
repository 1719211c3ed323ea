# Prometheus alerts for DMQ Metadata. Scrape each quorum as a separate job whose name starts with
# `dmq-metadata`. On Kubernetes, `spec.monitoring` creates a PrometheusRule from this file.
groups:
  - name: dmq-metadata
    rules:
      - alert: DmqNoController
        expr: |
          (count by (namespace, job) (up{job=~"dmq-metadata.*"})
          unless on (namespace, job) dmq_raft_current_state{job=~"dmq-metadata.*",state="LEADER"} == 1)
          or absent(up{job=~"dmq-metadata.*"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The quorum has no controller and cannot accept writes.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqnocontroller
      - alert: DmqOneFailureLeft
        expr: |
          dmq_raft_healthy_voters{job=~"dmq-metadata.*"} < dmq_raft_number_of_voters{job=~"dmq-metadata.*"}
          and dmq_raft_healthy_voters{job=~"dmq-metadata.*"} <= floor(dmq_raft_number_of_voters{job=~"dmq-metadata.*"} / 2) + 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Voters are down or lagging. One more failure will make the quorum unavailable.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqonefailureleft
      - alert: DmqDiskAlmostFull
        expr: |
          dmq_log_disk_available_bytes{job=~"dmq-metadata.*"} / dmq_log_disk_size_bytes{job=~"dmq-metadata.*"} < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The Raft log volume has less than 15% free space.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqdiskalmostfull
      - alert: DmqSlowFsync
        expr: |
          histogram_quantile(0.99, rate(dmq_log_fsync_seconds_bucket{job=~"dmq-metadata.*"}[5m])) > 0.1024
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 fsync latency of the Raft log is above 100 ms.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqslowfsync
      - alert: DmqCertificateExpires
        expr: |
          dmq_tls_certificate_expiry_timestamp_seconds{job=~"dmq-metadata.*"} - time() < clamp_max(
            (dmq_tls_certificate_expiry_timestamp_seconds{job=~"dmq-metadata.*"} - dmq_tls_certificate_start_timestamp_seconds{job=~"dmq-metadata.*"}) / 5,
            14 * 86400)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One of the node's TLS certificates expires soon.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqcertificateexpires
      - alert: DmqBackupFailed
        expr: |
          dmq_backup_healthy{name=~".*"} == 0
          or time() - dmq_backup_success_timestamp_seconds{name=~".*"} > 26 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The last backup failed or is overdue.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbackupfailed
      - alert: DmqProjectionUnhealthy
        expr: |
          dmq_projection_healthy{job=~"dmq-metadata.*"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node's SQL database is unreachable or lagging. SQL readers see stale data.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqprojectionunhealthy
      - alert: DmqNodeAlarm
        expr: |
          dmq_alarm{job=~"dmq-metadata.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node has raised an alarm.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqnodealarm
      - alert: DmqOfflinePartitions
        expr: |
          dmq_controller_offline_partitions{job=~"dmq-metadata.*"} > 0
          and ignoring (state) dmq_raft_current_state{job=~"dmq-metadata.*",state="LEADER"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: One or more partitions have no leader.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqofflinepartitions
      - alert: DmqReplicaAwaited
        expr: |
          dmq_kafka_broker_awaited_partitions{job=~"dmq-metadata.*"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            Offline partitions wait for broker {{ $labels.broker }}. Bring it back, or stop it and give
            up the records that only it has with dmqctl partitions elect --unclean --all.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqreplicaawaited
      - alert: DmqUnderMinIsr
        expr: |
          dmq_controller_under_min_isr_partitions{job=~"dmq-metadata.*"} > 0
          and ignoring (state) dmq_raft_current_state{job=~"dmq-metadata.*",state="LEADER"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: One or more partitions reject writes with acks=all.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqunderminisr
      - alert: DmqBrokerFenced
        expr: |
          dmq_controller_fenced_brokers{job=~"dmq-metadata.*"} > 0
          and ignoring (state) dmq_raft_current_state{job=~"dmq-metadata.*",state="LEADER"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One or more brokers are fenced.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbrokerfenced
      - alert: DmqBrokerQuarantined
        expr: |
          max without (stage) (dmq_kafka_broker_quarantine{job=~"dmq-metadata.*"}) == 1
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.broker }} is quarantined or on probation ({{ $labels.reason }}). Check its disks and network.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbrokerquarantined
      - alert: DmqBrokerSick
        expr: |
          max without (evidence, obstacle) (dmq_kafka_broker_sick{job=~"dmq-metadata.*",obstacle!~"only_slow|still_replicating"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          # The evidence is not a label, because a change would restart the wait.
          summary: >-
            Broker {{ $labels.broker }} looks sick
            ({{ range printf "dmq_kafka_broker_sick{job=%q,broker=%q}" $labels.job $labels.broker | query }}{{ .Labels.evidence }}{{ end }}),
            but is not quarantined. Run dmqctl check.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbrokersick
      - alert: DmqLogDirectoryOffline
        expr: |
          dmq_kafka_log_directory_offline{job=~"dmq-metadata.*"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Log directory {{ $labels.directory }} of broker {{ $labels.broker }} is offline.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqlogdirectoryoffline
      - alert: DmqLogDirectoryAlmostFull
        expr: |
          dmq_kafka_log_directory_used_ratio{job=~"dmq-metadata.*"} > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Log directory {{ $labels.directory }} of broker {{ $labels.broker }} is more than 85% full.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqlogdirectoryalmostfull
      - alert: DmqBrokerClientCertificateExpires
        expr: |
          min by (namespace, job, broker) (
            dmq_kafka_broker_certificate_expiry_timestamp_seconds{job=~"dmq-metadata.*"} < time() + clamp_max(
              (dmq_kafka_broker_certificate_expiry_timestamp_seconds{job=~"dmq-metadata.*"} - dmq_kafka_broker_certificate_start_timestamp_seconds{job=~"dmq-metadata.*"}) / 5,
              14 * 86400))
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            Broker {{ $labels.broker }} cannot reconnect to the controller after
            {{ $value | humanizeTimestamp }}, when its certificate expires. Renew it and restart the broker.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbrokerclientcertificateexpires
      - alert: DmqBrokerEvictionsBlocked
        expr: |
          max by (namespace, name) (dmq_broker_pods_condition{name=~".*",condition="BrokersSafeToStop"}) == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: No broker may be evicted. A node upgrade will fail, or evict one by force.
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbrokerevictionsblocked
      - alert: DmqBrokerCertificate
        expr: |
          max by (namespace, name) (dmq_broker_pods_condition{name=~".*",condition="BrokerCertificateValid"}) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            A certificate of the brokers is expiring or invalid, or its renewal has not reached them.
            {{- range printf "max(dmq_broker_certificate_deadline_timestamp_seconds{namespace=%q,name=%q})" $labels.namespace $labels.name | query }}
            The deadline is {{ .Value | humanizeTimestamp }}.{{ end }}
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbrokercertificate
      - alert: DmqResourcesStalled
        expr: |
          max by (namespace, name, kind) (dmq_stalled_resources{name=~".*"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Stalled {{ $labels.kind }} resources: {{ $value }}. Their specs are not in effect."
          runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqresourcesstalled
