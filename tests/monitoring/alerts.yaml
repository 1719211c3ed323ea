# Test cases for `promtool test rules`. In each case the job `dmq-metadata` triggers an alert, and
# the job `dmq-metadata-well`, if present, stays just short of triggering it.
rule_files: [../../manifests/monitoring/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: missing controller fires, a short election does not
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x10 0x20'}
      - {series: 'up{job="dmq-metadata-well"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata-well",state="LEADER"}', values: '1x19 0 1x9'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqNoController",job="dmq-metadata"}', value: 1}]
  - name: all nodes down fires
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '0x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqNoController",job="dmq-metadata"}', value: 1}]
  - name: no scrape targets fires
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqNoController"}', value: 1}]
  - name: two of three voters fires, four of five and a single node do not
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_raft_number_of_voters{job="dmq-metadata"}', values: '3x30'}
      - {series: 'dmq_raft_number_of_voters{job="dmq-metadata-well"}', values: '5x30'}
      - {series: 'dmq_raft_healthy_voters{job="dmq-metadata"}', values: '2x30'}
      - {series: 'dmq_raft_healthy_voters{job="dmq-metadata-well"}', values: '4x30'}
      - {series: 'dmq_raft_number_of_voters{job="dmq-metadata-well",instance="single"}', values: '1x30'}
      - {series: 'dmq_raft_healthy_voters{job="dmq-metadata-well",instance="single"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqOneFailureLeft",job="dmq-metadata"}', value: 1}]
  - name: 14% free disk space fires, 16% does not
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_log_disk_size_bytes{job="dmq-metadata"}', values: '100x30'}
      - {series: 'dmq_log_disk_size_bytes{job="dmq-metadata-well"}', values: '100x30'}
      - {series: 'dmq_log_disk_available_bytes{job="dmq-metadata"}', values: '14x30'}
      - {series: 'dmq_log_disk_available_bytes{job="dmq-metadata-well"}', values: '16x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqDiskAlmostFull",job="dmq-metadata"}', value: 1}]
  - name: 2% slow fsyncs fires, 0.5% does not
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_log_fsync_seconds_bucket{job="dmq-metadata-well",le="0.0512"}', values: '0x30'}
      - {series: 'dmq_log_fsync_seconds_bucket{job="dmq-metadata",le="0.1024"}', values: '0+980x30'}
      - {series: 'dmq_log_fsync_seconds_bucket{job="dmq-metadata-well",le="0.1024"}', values: '0+995x30'}
      - {series: 'dmq_log_fsync_seconds_bucket{job="dmq-metadata",le="0.2048"}', values: '0+1000x30'}
      - {series: 'dmq_log_fsync_seconds_bucket{job="dmq-metadata-well",le="0.2048"}', values: '0+1000x30'}
      - {series: 'dmq_log_fsync_seconds_bucket{job="dmq-metadata",le="+Inf"}', values: '0+1000x30'}
      - {series: 'dmq_log_fsync_seconds_bucket{job="dmq-metadata-well",le="+Inf"}', values: '0+1000x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqSlowFsync",job="dmq-metadata"}', value: 1}]
  - name: certificate with 13 days left fires, 15 days or half of a short lifetime does not
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_tls_certificate_start_timestamp_seconds{job="dmq-metadata"}', values: '-30000000x30'}
      - {series: 'dmq_tls_certificate_start_timestamp_seconds{job="dmq-metadata-well"}', values: '-30000000x30'}
      - {series: 'dmq_tls_certificate_expiry_timestamp_seconds{job="dmq-metadata"}', values: '1123200x30'}
      - {series: 'dmq_tls_certificate_expiry_timestamp_seconds{job="dmq-metadata-well"}', values: '1296000x30'}
      - {series: 'dmq_tls_certificate_start_timestamp_seconds{job="dmq-metadata-well",port="short"}', values: '-86400x30'}
      - {series: 'dmq_tls_certificate_expiry_timestamp_seconds{job="dmq-metadata-well",port="short"}', values: '86400x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqCertificateExpires",job="dmq-metadata"}', value: 1}]
  - name: failed backup fires
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_backup_healthy{job="dmq-metadata"}', values: '0x30'}
      - {series: 'dmq_backup_healthy{job="dmq-metadata-well"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqBackupFailed",job="dmq-metadata"}', value: 1}]
  - name: backup age of 27 hours fires, 24 hours does not
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_backup_success_timestamp_seconds{job="dmq-metadata"}', values: '-97200x30'}
      - {series: 'dmq_backup_success_timestamp_seconds{job="dmq-metadata-well"}', values: '-86400x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqBackupFailed",job="dmq-metadata"}', value: 1}]
  - name: database outage of 20 minutes fires, 5 minutes does not
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_projection_healthy{job="dmq-metadata"}', values: '0x30'}
      - {series: 'dmq_projection_healthy{job="dmq-metadata-well"}', values: '1x15 0x15'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqProjectionUnhealthy",job="dmq-metadata"}', value: 1}]
  - name: node alarm fires
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_alarm{job="dmq-metadata",alarm="NO_SPACE"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqNodeAlarm",job="dmq-metadata"}', value: 1}]
  - name: offline partitions fire only when reported by the controller
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_controller_offline_partitions{job="dmq-metadata"}', values: '2x30'}
      - {series: 'dmq_controller_offline_partitions{job="dmq-metadata-well"}', values: '2x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqOfflinePartitions",job="dmq-metadata"}', value: 1}]
  - name: partitions below their minimum ISR fire before a fenced broker, and only on the controller
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_controller_under_min_isr_partitions{job="dmq-metadata"}', values: '2x8 0x22'}
      - {series: 'dmq_controller_fenced_brokers{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_controller_under_min_isr_partitions{job="dmq-metadata-well"}', values: '2x30'}
      - {series: 'dmq_controller_fenced_brokers{job="dmq-metadata-well"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="DmqUnderMinIsr",job="dmq-metadata"}', value: 1}]
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DmqBrokerFenced",job="dmq-metadata"}', value: 1}]
  - name: offline and almost full log directories fire by directory
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_kafka_log_directory_offline{job="dmq-metadata",broker="2",directory="/a"}', values: '1x30'}
      - {series: 'dmq_kafka_log_directory_used_ratio{job="dmq-metadata",broker="2",directory="/b"}', values: '0.93x30'}
      - {series: 'dmq_kafka_log_directory_offline{job="dmq-metadata-well",broker="2",directory="/c"}', values: '_x19 1 1 stale'}
      - {series: 'dmq_kafka_log_directory_used_ratio{job="dmq-metadata-well",broker="2",directory="/d"}', values: '0.85x30'}
    promql_expr_test:
      - expr: count by (alertname, broker, directory) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="DmqLogDirectoryOffline",broker="2",directory="/a"}', value: 1}
          - {labels: '{alertname="DmqLogDirectoryAlmostFull",broker="2",directory="/b"}', value: 1}
  - name: client certificate of a broker fires with its deadline, across a failover, until a restart
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x70'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x70'}
      # Valid for an hour. The controller changes after 55 minutes.
      - {series: 'dmq_kafka_broker_certificate_start_timestamp_seconds{job="dmq-metadata",instance="a",broker="1"}', values: '0x54 stale'}
      - {series: 'dmq_kafka_broker_certificate_expiry_timestamp_seconds{job="dmq-metadata",instance="a",broker="1"}', values: '3600x54 stale'}
      - {series: 'dmq_kafka_broker_certificate_start_timestamp_seconds{job="dmq-metadata",instance="b",broker="1"}', values: '_x55 0x15'}
      - {series: 'dmq_kafka_broker_certificate_expiry_timestamp_seconds{job="dmq-metadata",instance="b",broker="1"}', values: '_x55 3600x15'}
      # The same, but restarted with a new certificate when a third is left.
      - {series: 'dmq_kafka_broker_certificate_start_timestamp_seconds{job="dmq-metadata",instance="a",broker="2"}', values: '0x39 2400x30'}
      - {series: 'dmq_kafka_broker_certificate_expiry_timestamp_seconds{job="dmq-metadata",instance="a",broker="2"}', values: '3600x39 6000x30'}
      # In the last fifth of a year, but with 15 days left.
      - {series: 'dmq_kafka_broker_certificate_start_timestamp_seconds{job="dmq-metadata",instance="a",broker="3"}', values: '-30240000x70'}
      - {series: 'dmq_kafka_broker_certificate_expiry_timestamp_seconds{job="dmq-metadata",instance="a",broker="3"}', values: '1296000x70'}
    promql_expr_test:
      - expr: count by (alertname, broker) (ALERTS)
        eval_time: 47m
        exp_samples: []
      - expr: count by (alertname, broker) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples: [{labels: '{alertname="DmqBrokerClientCertificateExpires",broker="1"}', value: 1}]
    alert_rule_test:
      - alertname: DmqBrokerClientCertificateExpires
        eval_time: 65m
        exp_alerts:
          - exp_labels: {job: dmq-metadata, broker: "1", severity: warning}
            exp_annotations:
              summary: >-
                Broker 1 cannot reconnect to the controller after 1970-01-01 01:00:00 +0000 UTC,
                when its certificate expires. Renew it and restart the broker.
              runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbrokerclientcertificateexpires
  - name: awaited replica fires with its broker and the command that gives up on it
    interval: 1m
    input_series:
      - {series: 'dmq_kafka_broker_awaited_partitions{job="dmq-metadata",broker="2"}', values: '3x5'}
    promql_expr_test:
      - expr: ALERTS{alertname="DmqReplicaAwaited",alertstate="firing"}
        eval_time: 1m
        exp_samples: []
    alert_rule_test:
      - alertname: DmqReplicaAwaited
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: dmq-metadata, broker: "2", severity: critical}
            exp_annotations:
              summary: >-
                Offline partitions wait for broker 2. Bring it back, or stop it and give up the
                records that only it has with dmqctl partitions elect --unclean --all.
              runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqreplicaawaited
  - name: quarantine fires at once and through probation, and a sick broker unless it is only slow
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x30'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x30'}
      - {series: 'dmq_kafka_broker_quarantine{job="dmq-metadata",broker="1",stage="QUARANTINED",reason="stalled"}', values: '_x19 1 stale'}
      - {series: 'dmq_kafka_broker_quarantine{job="dmq-metadata",broker="1",stage="PROBATION",reason="stalled"}', values: '_x20 1 stale'}
      - {series: 'dmq_kafka_broker_sick{job="dmq-metadata",broker="2",evidence="stuck_links",obstacle="frozen"}', values: '_x19 1 stale'}
      - {series: 'dmq_kafka_broker_sick{job="dmq-metadata",broker="2",evidence="stuck_fetch",obstacle="cannot_spare"}', values: '_x20 1 stale'}
      - {series: 'dmq_kafka_broker_sick{job="dmq-metadata-well",broker="3",evidence="slow",obstacle="only_slow"}', values: '1x30'}
      - {series: 'dmq_kafka_broker_sick{job="dmq-metadata-well",broker="4",evidence="stuck_fetch",obstacle="still_replicating"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, broker) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="DmqBrokerQuarantined",broker="1"}', value: 1}]
      - expr: count by (alertname, broker, reason) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="DmqBrokerQuarantined",broker="1",reason="stalled"}', value: 1}
          - {labels: '{alertname="DmqBrokerSick",broker="2"}', value: 1}
    alert_rule_test:
      - alertname: DmqBrokerSick
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: dmq-metadata, broker: "2", severity: critical}
            exp_annotations:
              summary: Broker 2 looks sick (stuck_fetch), but is not quarantined. Run dmqctl check.
              runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbrokersick
  - name: blocked evictions fire after 15 minutes
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x70'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x70'}
      - {series: 'dmq_broker_pods_condition{name="meta",condition="BrokersSafeToStop"}', values: '0x70'}
      - {series: 'dmq_broker_pods_condition{name="well",condition="BrokersSafeToStop"}', values: '1x2 0x70'}
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples: [{labels: '{alertname="DmqBrokerEvictionsBlocked",name="meta"}', value: 1}]
  - name: resource that stays stalled fires, one that is corrected does not
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x20'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x20'}
      - {series: 'dmq_stalled_resources{name="meta",kind="DmqTopic"}', values: '2x20'}
      - {series: 'dmq_stalled_resources{name="meta",kind="DmqUser"}', values: '1x5 0x15'}
    promql_expr_test:
      - expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples: [{labels: '{alertname="DmqResourcesStalled",kind="DmqTopic"}', value: 1}]
  - name: certificate problem fires after an hour, a renewal does not
    interval: 1m
    input_series:
      - {series: 'up{job="dmq-metadata"}', values: '1x70'}
      - {series: 'dmq_raft_current_state{job="dmq-metadata",state="LEADER"}', values: '1x70'}
      - {series: 'dmq_broker_pods_condition{name="meta",condition="BrokerCertificateValid"}', values: '0x70'}
      - {series: 'dmq_broker_pods_condition{name="well",condition="BrokerCertificateValid"}', values: '1x11 0x70'}
      - {series: 'dmq_broker_certificate_deadline_timestamp_seconds{name="meta"}', values: '86400x70'}
    alert_rule_test:
      - alertname: DmqBrokerCertificate
        eval_time: 61m
        exp_alerts:
          - exp_labels: {name: meta, severity: warning}
            exp_annotations:
              summary: >-
                A certificate of the brokers is expiring or invalid, or its renewal has not reached
                them. The deadline is 1970-01-02 00:00:00 +0000 UTC.
              runbook_url: https://github.com/dmq-io/dmq-metadata/blob/main/docs/guides/monitor.md#dmqbrokercertificate
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples: [{labels: '{alertname="DmqBrokerCertificate",name="meta"}', value: 1}]
