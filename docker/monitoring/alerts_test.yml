# SPDX-License-Identifier: Apache-2.0
#
# promtool test rules alerts_test.yml
# Each test has series that must raise its alert and series that must not. A series has one sample per minute.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: MillraceDown
    interval: 1m
    input_series:
      - series: 'up{job="millrace", instance="bad"}'
        values: 1 0x5 1x5
      - series: 'up{job="millrace", instance="restarts"}'
        values: 1 1 1 0 0 1x6
      - series: 'up{job="other", instance="foreign"}'
        values: 0x10
    alert_rule_test:
      - {eval_time: 3m, alertname: MillraceDown, exp_alerts: []}
      - eval_time: 4m
        alertname: MillraceDown
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace, instance: bad}
            exp_annotations:
              summary: Prometheus cannot read the metrics of bad.
              runbook: docs/troubleshooting.md#millracedown
      - {eval_time: 8m, alertname: MillraceDown, exp_alerts: []}

  - name: MillraceNotScraped
    interval: 1m
    input_series:
      - series: 'up{job="millrace-test", instance="good"}'
        values: _x10 1x5
      - series: 'up{job="other", instance="foreign"}'
        values: 1x15
    alert_rule_test:
      - {eval_time: 4m, alertname: MillraceNotScraped, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceNotScraped
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Prometheus has no target in a job whose name begins with millrace.
              runbook: docs/troubleshooting.md#millracenotscraped
      - {eval_time: 11m, alertname: MillraceNotScraped, exp_alerts: []}

  - name: MillraceStuckStarting
    interval: 1m
    input_series:
      - series: 'up{job="millrace", instance="bad"}'
        values: 1x12
      - series: 'up{job="millrace", instance="store"}'
        values: 1x12
      - series: 'up{job="millrace", instance="controller"}'
        values: 1x12
      - series: 'up{job="millrace", instance="down"}'
        values: 0x12
      - series: 'millrace_segmentstore_connections_count{job="millrace", instance="store"}'
        values: _x5 0x7
      - series: 'millrace_controller_transactions_open_count{job="millrace", instance="controller"}'
        values: 0x12
    alert_rule_test:
      - {eval_time: 9m, alertname: MillraceStuckStarting, exp_alerts: []}
      - eval_time: 11m
        alertname: MillraceStuckStarting
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace, instance: bad}
            exp_annotations:
              summary: bad runs, but has not finished its start.
              runbook: docs/troubleshooting.md#millracestuckstarting

  - name: MillraceRestarting
    interval: 1m
    input_series:
      - series: 'process_start_time_seconds{job="millrace", instance="bad"}'
        values: 1 2 3 4x40
      - series: 'process_start_time_seconds{job="millrace", instance="upgraded"}'
        values: 1 2x42
      - series: 'process_start_time_seconds{job="other", instance="foreign"}'
        values: 1+1x43
    alert_rule_test:
      - {eval_time: 2m, alertname: MillraceRestarting, exp_alerts: []}
      - eval_time: 5m
        alertname: MillraceRestarting
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: bad has restarted 3 times in 30 minutes.
              runbook: docs/troubleshooting.md#millracerestarting
      - {eval_time: 40m, alertname: MillraceRestarting, exp_alerts: []}

  - name: MillraceLogsErrors
    interval: 1m
    input_series:
      - series: 'millrace_telemetry_log_lines_total{job="millrace", instance="bad", level="error"}'
        values: 0 0 1x15
      - series: 'millrace_telemetry_log_lines_total{job="millrace", instance="restarted", level="error"}'
        values: 7 0x16
      - series: 'millrace_telemetry_log_lines_total{job="millrace", instance="good", level="warn"}'
        values: 0+5x17
    alert_rule_test:
      - {eval_time: 1m, alertname: MillraceLogsErrors, exp_alerts: []}
      - eval_time: 3m
        alertname: MillraceLogsErrors
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad, level: error}
            exp_annotations:
              summary: bad has logged an error.
              runbook: docs/troubleshooting.md#millracelogserrors
      - {eval_time: 15m, alertname: MillraceLogsErrors, exp_alerts: []}

  - name: MillraceFewDescriptorsLeft
    interval: 1m
    input_series:
      - series: 'process_open_fds{job="millrace", instance="bad"}'
        values: 900x8
      - series: 'process_max_fds{job="millrace", instance="bad"}'
        values: 1000x8
      - series: 'process_open_fds{job="millrace", instance="good"}'
        values: 900x8
      - series: 'process_max_fds{job="millrace", instance="good"}'
        values: 2000x8
    alert_rule_test:
      - {eval_time: 4m, alertname: MillraceFewDescriptorsLeft, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceFewDescriptorsLeft
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: bad uses 90% of its file descriptors.
              runbook: docs/troubleshooting.md#millracefewdescriptorsleft

  - name: MillraceRefusesConnections
    interval: 1m
    input_series:
      - series: 'millrace_segmentstore_connections_refused_total{job="millrace", instance="bad"}'
        values: 0+1x7 7x20
      - series: 'millrace_segmentstore_connections_refused_total{job="millrace", instance="once"}'
        values: 0 9x27
    alert_rule_test:
      - {eval_time: 5m, alertname: MillraceRefusesConnections, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceRefusesConnections
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: bad has too many connections on its data port.
              runbook: docs/troubleshooting.md#millracerefusesconnections
      - {eval_time: 27m, alertname: MillraceRefusesConnections, exp_alerts: []}

  - name: MillraceDataDamaged
    interval: 1m
    input_series:
      - series: 'millrace_segmentstore_containers_halted_count{job="millrace", instance="bad"}'
        values: 0 2 0
      - series: 'millrace_segmentstore_containers_halted_count{job="millrace", instance="good"}'
        values: 0x2
    alert_rule_test:
      - {eval_time: 0m, alertname: MillraceDataDamaged, exp_alerts: []}
      - eval_time: 1m
        alertname: MillraceDataDamaged
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace, instance: bad}
            exp_annotations:
              summary: bad has halted 2 containers because their data is damaged.
              runbook: docs/troubleshooting.md#millracedatadamaged
      - {eval_time: 2m, alertname: MillraceDataDamaged, exp_alerts: []}

  - name: MillraceDiskFull
    interval: 1m
    input_series:
      - series: 'millrace_segmentstore_container_full_state{job="millrace", instance="server", container="0"}'
        values: 1x5 0x5
      - series: 'millrace_segmentstore_container_full_state{job="millrace", instance="server", container="1"}'
        values: 0x11
      - series: 'millrace_segmentstore_container_full_state{job="millrace", instance="briefly", container="0"}'
        values: 0 0 0 0 1 1 0x5
      - series: 'millrace_segmentstore_log_full_state{job="millrace", instance="journal"}'
        values: 1x5 0x5
      - series: 'millrace_bookie_free_bytes{job="millrace", instance="bookie"}'
        values: 0x5 1e9x5
      - series: 'millrace_bookie_free_bytes{job="millrace", instance="good"}'
        values: 1e9x11
    alert_rule_test:
      - {eval_time: 2m, alertname: MillraceDiskFull, exp_alerts: []}
      - eval_time: 5m
        alertname: MillraceDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace, instance: server}
            exp_annotations:
              summary: The journal of server has no room for new events.
              runbook: docs/troubleshooting.md#millracediskfull
          - exp_labels: {severity: critical, job: millrace, instance: journal}
            exp_annotations:
              summary: The journal of journal has no room for new events.
              runbook: docs/troubleshooting.md#millracediskfull
          - exp_labels: {severity: critical, job: millrace, instance: bookie}
            exp_annotations:
              summary: The journal of bookie has no room for new events.
              runbook: docs/troubleshooting.md#millracediskfull
      - {eval_time: 10m, alertname: MillraceDiskFull, exp_alerts: []}

  - name: MillraceSpaceLow
    interval: 1m
    input_series:
      - series: 'millrace_disk_free_bytes{job="millrace", instance="bad", use="data"}'
        values: 10x20
      - series: 'millrace_disk_size_bytes{job="millrace", instance="bad", use="data"}'
        values: 100x20
      - series: 'millrace_disk_free_bytes{job="millrace", instance="good", use="data"}'
        values: 20x20
      - series: 'millrace_disk_size_bytes{job="millrace", instance="good", use="data"}'
        values: 100x20
    alert_rule_test:
      - {eval_time: 4m, alertname: MillraceSpaceLow, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceSpaceLow
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad, use: data}
            exp_annotations:
              summary: The disk for data of bad has only 10% free.
              runbook: docs/troubleshooting.md#millracespacelow

  - name: MillraceStorageDamaged
    interval: 1m
    input_series:
      - series: 'millrace_segmentstore_damaged_objects_count{job="millrace", instance="bad", container="3"}'
        values: 0 1x4 0x3
      - series: 'millrace_segmentstore_damaged_objects_count{job="millrace", instance="mended", container="3"}'
        values: 0 0 0 1 0x5
    alert_rule_test:
      - {eval_time: 2m, alertname: MillraceStorageDamaged, exp_alerts: []}
      - eval_time: 3m
        alertname: MillraceStorageDamaged
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace, instance: bad}
            exp_annotations:
              summary: bad has found damage in long-term storage.
              runbook: docs/troubleshooting.md#millracestoragedamaged
      - {eval_time: 7m, alertname: MillraceStorageDamaged, exp_alerts: []}

  - name: MillraceStorageUnreadable
    interval: 1m
    input_series:
      - series: 'millrace_segmentstore_unreadable_objects_state{job="millrace", instance="bad"}'
        values: 0 1x4 0x3
      - series: 'millrace_segmentstore_unreadable_objects_state{job="millrace", instance="mended"}'
        values: 0 0 0 1 0x5
    alert_rule_test:
      - {eval_time: 2m, alertname: MillraceStorageUnreadable, exp_alerts: []}
      - eval_time: 3m
        alertname: MillraceStorageUnreadable
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace, instance: bad}
            exp_annotations:
              summary: Long-term storage refuses to give bad some of its objects.
              runbook: docs/troubleshooting.md#millracestorageunreadable
      - {eval_time: 7m, alertname: MillraceStorageUnreadable, exp_alerts: []}

  - name: MillraceTieringFails
    interval: 1m
    input_series:
      - series: 'millrace_segmentstore_tiering_failures_total{job="millrace", instance="bad", container="3"}'
        values: 0+1x12 12x20
      - series: 'millrace_segmentstore_tiering_failures_total{job="millrace", instance="once", container="3"}'
        values: 0 9x32
    alert_rule_test:
      - {eval_time: 10m, alertname: MillraceTieringFails, exp_alerts: []}
      - eval_time: 11m
        alertname: MillraceTieringFails
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace, instance: bad}
            exp_annotations:
              summary: bad cannot move events to long-term storage.
              runbook: docs/troubleshooting.md#millracetieringfails
      - {eval_time: 32m, alertname: MillraceTieringFails, exp_alerts: []}

  - name: MillraceStorageBehind
    interval: 1m
    input_series:
      - series: 'millrace_segmentstore_untiered_age_seconds{job="millrace", instance="bad", container="1"}'
        values: 1860+60x20
      - series: 'millrace_segmentstore_untiered_age_seconds{job="millrace", instance="good", container="2"}'
        values: 750x20
    alert_rule_test:
      - {eval_time: 4m, alertname: MillraceStorageBehind, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceStorageBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: Long-term storage lacks changes of bad that are over 30 minutes old.
              runbook: docs/troubleshooting.md#millracestoragebehind

  - name: MillraceBackupOld
    interval: 1m
    input_series:
      - series: 'millrace_controller_backup_age_seconds{job="millrace", instance="one"}'
        values: 130000+60x20
      - series: 'millrace_controller_backup_age_seconds{job="millrace-good", instance="one"}'
        values: 90000+60x20
    alert_rule_test:
      - {eval_time: 4m, alertname: MillraceBackupOld, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceBackupOld
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace}
            exp_annotations:
              summary: The last good backup of millrace is over 36 hours old.
              runbook: docs/troubleshooting.md#millracebackupold

  - name: MillraceDiskSlow
    interval: 1m
    input_series:
      - series: 'millrace_log_journal_commit_seconds_bucket{job="millrace", instance="bad", le="0.25"}'
        values: 0+950x12
      - series: 'millrace_log_journal_commit_seconds_bucket{job="millrace", instance="bad", le="0.5"}'
        values: 0+1000x12
      - series: 'millrace_log_journal_commit_seconds_bucket{job="millrace", instance="bad", le="+Inf"}'
        values: 0+1000x12
      - series: 'millrace_log_journal_commit_seconds_bucket{job="millrace", instance="good", le="0.25"}'
        values: 0+995x12
      - series: 'millrace_log_journal_commit_seconds_bucket{job="millrace", instance="good", le="0.5"}'
        values: 0+1000x12
      - series: 'millrace_log_journal_commit_seconds_bucket{job="millrace", instance="good", le="+Inf"}'
        values: 0+1000x12
      - series: 'millrace_log_journal_commit_seconds_bucket{job="millrace", instance="idle", le="0.25"}'
        values: 0+0x12
      - series: 'millrace_log_journal_commit_seconds_bucket{job="millrace", instance="idle", le="0.5"}'
        values: 0+0x12
      - series: 'millrace_log_journal_commit_seconds_bucket{job="millrace", instance="idle", le="+Inf"}'
        values: 0+0x12
    alert_rule_test:
      - {eval_time: 9m, alertname: MillraceDiskSlow, exp_alerts: []}
      - eval_time: 12m
        alertname: MillraceDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: More than 1% of the journal commits of bad take over 250 ms.
              runbook: docs/troubleshooting.md#millracediskslow

  - name: MillraceAppendsSlow
    interval: 1m
    input_series:
      - series: 'millrace_segmentstore_append_seconds_bucket{job="millrace", instance="bad", le="1"}'
        values: 0+950x12
      - series: 'millrace_segmentstore_append_seconds_bucket{job="millrace", instance="bad", le="2.5"}'
        values: 0+1000x12
      - series: 'millrace_segmentstore_append_seconds_bucket{job="millrace", instance="bad", le="+Inf"}'
        values: 0+1000x12
      - series: 'millrace_segmentstore_append_seconds_bucket{job="millrace", instance="good", le="1"}'
        values: 0+995x12
      - series: 'millrace_segmentstore_append_seconds_bucket{job="millrace", instance="good", le="2.5"}'
        values: 0+1000x12
      - series: 'millrace_segmentstore_append_seconds_bucket{job="millrace", instance="good", le="+Inf"}'
        values: 0+1000x12
      - series: 'millrace_segmentstore_append_seconds_bucket{job="millrace", instance="idle", le="1"}'
        values: 0+0x12
      - series: 'millrace_segmentstore_append_seconds_bucket{job="millrace", instance="idle", le="2.5"}'
        values: 0+0x12
      - series: 'millrace_segmentstore_append_seconds_bucket{job="millrace", instance="idle", le="+Inf"}'
        values: 0+0x12
    alert_rule_test:
      - {eval_time: 9m, alertname: MillraceAppendsSlow, exp_alerts: []}
      - eval_time: 12m
        alertname: MillraceAppendsSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: More than 1% of the appends on bad take over a second.
              runbook: docs/troubleshooting.md#millraceappendsslow

  - name: MillraceWritersThrottled
    interval: 1m
    input_series:
      - series: 'millrace_segmentstore_appends_braked_total{job="millrace", instance="bad"}'
        values: 0+1x17 17x20
      - series: 'millrace_segmentstore_appends_braked_total{job="millrace", instance="once"}'
        values: 0 9x37
    alert_rule_test:
      - {eval_time: 15m, alertname: MillraceWritersThrottled, exp_alerts: []}
      - eval_time: 16m
        alertname: MillraceWritersThrottled
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: bad keeps throttling its writers.
              runbook: docs/troubleshooting.md#millracewritersthrottled
      - {eval_time: 37m, alertname: MillraceWritersThrottled, exp_alerts: []}

  - name: MillraceGroupLags
    interval: 1m
    input_series:
      - series: 'millrace_groups_lag_seconds{job="millrace", instance="one", kind="reader", group="s/stuck"}'
        values: 1200x20
      - series: 'millrace_groups_lag_seconds{job="millrace", instance="two", kind="reader", group="s/stuck"}'
        values: 1210x20
      - series: 'millrace_groups_lag_seconds{job="millrace", instance="one", kind="reader", group="s/catches-up"}'
        values: 1200x5 10x15
    alert_rule_test:
      - {eval_time: 9m, alertname: MillraceGroupLags, exp_alerts: []}
      - eval_time: 11m
        alertname: MillraceGroupLags
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, kind: reader, group: s/stuck}
            exp_annotations:
              summary: The group s/stuck of millrace is 20m 0s behind.
              runbook: docs/troubleshooting.md#millracegrouplags

  - name: MillraceLagUnknown
    interval: 1m
    input_series:
      - series: 'millrace_groups_unmeasured_count{job="millrace", instance="one"}'
        values: 2x20
      - series: 'millrace_groups_unmeasured_count{job="millrace-failover", instance="one"}'
        values: 0 5 5 0x17
    alert_rule_test:
      - {eval_time: 14m, alertname: MillraceLagUnknown, exp_alerts: []}
      - eval_time: 16m
        alertname: MillraceLagUnknown
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace}
            exp_annotations:
              summary: millrace cannot measure the lag of 2 groups.
              runbook: docs/troubleshooting.md#millracelagunknown

  - name: MillraceQueueLags
    interval: 1m
    input_series:
      - series: 'millrace_groups_oldest_record_seconds{job="millrace", instance="one", group="s/stuck"}'
        values: 1200x15 0x5
      - series: 'millrace_groups_oldest_record_seconds{job="millrace", instance="one", group="s/catches-up"}'
        values: 1200x5 10x15
    alert_rule_test:
      - {eval_time: 9m, alertname: MillraceQueueLags, exp_alerts: []}
      - eval_time: 11m
        alertname: MillraceQueueLags
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, group: s/stuck}
            exp_annotations:
              summary: The queue s/stuck of millrace is 20m 0s behind.
              runbook: docs/troubleshooting.md#millracequeuelags
      - {eval_time: 18m, alertname: MillraceQueueLags, exp_alerts: []}

  - name: MillraceQueueRecordsDead
    interval: 1m
    input_series:
      - series: 'millrace_queues_dead_records_total{job="millrace", instance="bad"}'
        values: 0x4 1x25
      - series: 'millrace_queues_dead_records_total{job="millrace", instance="restarted"}'
        values: 7x4 0x25
    alert_rule_test:
      - {eval_time: 4m, alertname: MillraceQueueRecordsDead, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceQueueRecordsDead
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: A queue on bad has given up records.
              runbook: docs/troubleshooting.md#millracequeuerecordsdead
      - {eval_time: 25m, alertname: MillraceQueueRecordsDead, exp_alerts: []}

  - name: MillraceQueueRecordsDeleted
    interval: 1m
    input_series:
      - series: 'millrace_queues_deleted_records_total{job="millrace", instance="bad"}'
        values: 0x4 1x25
      - series: 'millrace_queues_deleted_records_total{job="millrace", instance="restarted"}'
        values: 7x4 0x25
    alert_rule_test:
      - {eval_time: 4m, alertname: MillraceQueueRecordsDeleted, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceQueueRecordsDeleted
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: bad has deleted records that a queue had not finished.
              runbook: docs/troubleshooting.md#millracequeuerecordsdeleted
      - {eval_time: 25m, alertname: MillraceQueueRecordsDeleted, exp_alerts: []}

  - name: MillraceRetentionFails
    interval: 1m
    input_series:
      - series: 'millrace_controller_retention_failures_total{job="millrace", instance="bad"}'
        values: 0+1x32 32x20
      - series: 'millrace_controller_retention_failures_total{job="millrace", instance="once"}'
        values: 0 9x52
    alert_rule_test:
      - {eval_time: 30m, alertname: MillraceRetentionFails, exp_alerts: []}
      - eval_time: 31m
        alertname: MillraceRetentionFails
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: bad cannot apply the retention policy of a stream.
              runbook: docs/troubleshooting.md#millraceretentionfails
      - {eval_time: 52m, alertname: MillraceRetentionFails, exp_alerts: []}

  - name: MillraceScalingFails
    interval: 1m
    input_series:
      - series: 'millrace_controller_scaling_failures_total{job="millrace", instance="bad"}'
        values: 0+1x17 17x20
      - series: 'millrace_controller_scaling_failures_total{job="millrace", instance="once"}'
        values: 0 9x37
    alert_rule_test:
      - {eval_time: 15m, alertname: MillraceScalingFails, exp_alerts: []}
      - eval_time: 16m
        alertname: MillraceScalingFails
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: bad cannot scale a stream.
              runbook: docs/troubleshooting.md#millracescalingfails
      - {eval_time: 37m, alertname: MillraceScalingFails, exp_alerts: []}

  - name: MillraceTransactionsStuck
    interval: 1m
    input_series:
      - series: 'millrace_controller_transactions_failures_total{job="millrace", instance="bad"}'
        values: 0+1x12 12x20
      - series: 'millrace_controller_transactions_failures_total{job="millrace", instance="once"}'
        values: 0 9x32
    alert_rule_test:
      - {eval_time: 10m, alertname: MillraceTransactionsStuck, exp_alerts: []}
      - eval_time: 11m
        alertname: MillraceTransactionsStuck
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: bad cannot finish the commit or abort of a transaction.
              runbook: docs/troubleshooting.md#millracetransactionsstuck
      - {eval_time: 32m, alertname: MillraceTransactionsStuck, exp_alerts: []}

  - name: MillraceCertificateExpires
    interval: 1m
    input_series:
      - series: 'millrace_tls_certificate_expiry_seconds{job="millrace", instance="bad", certificate="server"}'
        values: 1728000x12 31536000
      - series: 'millrace_tls_certificate_expiry_seconds{job="millrace", instance="good", certificate="server"}'
        values: 3888000x13
      - series: 'millrace_tls_certificate_expiry_seconds{job="millrace", instance="unknown", certificate="authority"}'
        values: NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN
    alert_rule_test:
      - {eval_time: 9m, alertname: MillraceCertificateExpires, exp_alerts: []}
      - eval_time: 11m
        alertname: MillraceCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad, certificate: server}
            exp_annotations:
              summary: The server certificate of bad expires within 21 days, or has expired.
              runbook: docs/troubleshooting.md#millracecertificateexpires
      - {eval_time: 13m, alertname: MillraceCertificateExpires, exp_alerts: []}

  - name: MillraceAuditLogFull
    interval: 1m
    input_series:
      - series: 'millrace_audit_unwritten_count{job="millrace", instance="bad"}'
        values: 3x20
      - series: 'millrace_audit_room_bytes{job="millrace", instance="bad"}'
        values: 1000x20
      - series: 'millrace_audit_unwritten_count{job="millrace", instance="good"}'
        values: 0x20
      - series: 'millrace_audit_room_bytes{job="millrace", instance="good"}'
        values: 1e9x20
    alert_rule_test:
      - {eval_time: 1m, alertname: MillraceAuditLogFull, exp_alerts: []}
      - eval_time: 3m
        alertname: MillraceAuditLogFull
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: The audit log of bad is running out of room, after which the server refuses changes.
              runbook: docs/troubleshooting.md#millraceauditlogfull

  - name: MillraceLoginsFail
    interval: 1m
    input_series:
      - series: 'millrace_auth_attempts_total{job="millrace", instance="bad", outcome="deferred"}'
        values: 0+60x20
      - series: 'millrace_auth_attempts_total{job="millrace", instance="typos", outcome="refused"}'
        values: 0+1x20
      - series: 'millrace_auth_attempts_total{job="millrace", instance="good", outcome="accepted"}'
        values: 0+600x20
    alert_rule_test:
      - {eval_time: 14m, alertname: MillraceLoginsFail, exp_alerts: []}
      - eval_time: 20m
        alertname: MillraceLoginsFail
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: bad keeps refusing logins.
              runbook: docs/troubleshooting.md#millraceloginsfail

  - name: MillraceNoLeader
    interval: 1m
    input_series:
      - series: 'millrace_cluster_leader_count{job="millrace", instance="one"}'
        values: 1 0x5
      - series: 'millrace_cluster_leader_count{job="millrace", instance="two"}'
        values: 0x4 1 1
      - series: 'millrace_cluster_leader_count{job="millrace-fails-over", instance="one"}'
        values: 1 1 1 0x3
      - series: 'millrace_cluster_leader_count{job="millrace-fails-over", instance="two"}'
        values: 0x3 1x2
    alert_rule_test:
      - {eval_time: 2m, alertname: MillraceNoLeader, exp_alerts: []}
      - eval_time: 3m
        alertname: MillraceNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace}
            exp_annotations:
              summary: The cluster millrace has no leader. ZooKeeper may be unreachable.
              runbook: docs/troubleshooting.md#millracenoleader
      - {eval_time: 5m, alertname: MillraceNoLeader, exp_alerts: []}

  - name: MillraceZooKeeperLost
    interval: 1m
    input_series:
      - series: 'millrace_cluster_zookeeper_connected_state{job="millrace", instance="bad"}'
        values: 0x20
      - series: 'millrace_cluster_zookeeper_connected_state{job="millrace", instance="reconnects"}'
        values: 1 1 0 1x17
    alert_rule_test:
      - {eval_time: 1m, alertname: MillraceZooKeeperLost, exp_alerts: []}
      - eval_time: 3m
        alertname: MillraceZooKeeperLost
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace, instance: bad}
            exp_annotations:
              summary: bad has no connection to ZooKeeper.
              runbook: docs/troubleshooting.md#millracezookeeperlost

  - name: MillraceContainersUnserved
    interval: 1m
    input_series:
      - series: 'millrace_cluster_unserved_containers_count{job="millrace", instance="one"}'
        values: 5x3 0
      - series: 'millrace_cluster_unserved_containers_count{job="millrace", instance="two"}'
        values: 5x3 0
      - series: 'millrace_cluster_unserved_containers_count{job="millrace-fails-over", instance="one"}'
        values: 0 0 5 5 0
    alert_rule_test:
      - {eval_time: 1m, alertname: MillraceContainersUnserved, exp_alerts: []}
      - eval_time: 3m
        alertname: MillraceContainersUnserved
        exp_alerts:
          - exp_labels: {severity: critical, job: millrace}
            exp_annotations:
              summary: No node of millrace serves 5 of its containers.
              runbook: docs/troubleshooting.md#millracecontainersunserved
      - {eval_time: 4m, alertname: MillraceContainersUnserved, exp_alerts: []}

  - name: MillraceUnderReplicated
    interval: 1m
    input_series:
      - series: 'millrace_cluster_under_replicated_containers_count{job="millrace", instance="one"}'
        values: 8x11 0
      - series: 'millrace_cluster_under_replicated_containers_count{job="millrace", instance="two"}'
        values: 8x11 0
      - series: 'millrace_cluster_under_replicated_containers_count{job="millrace-restarts", instance="one"}'
        values: 0x8 8x3
    alert_rule_test:
      - {eval_time: 9m, alertname: MillraceUnderReplicated, exp_alerts: []}
      - eval_time: 11m
        alertname: MillraceUnderReplicated
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace}
            exp_annotations:
              summary: The newest events of 16 containers of millrace have too few replicas.
              runbook: docs/troubleshooting.md#millraceunderreplicated
      - {eval_time: 12m, alertname: MillraceUnderReplicated, exp_alerts: []}

  - name: MillraceMetadataCopyOld
    interval: 1m
    input_series:
      - series: 'millrace_cluster_metadata_copy_age_seconds{job="millrace", instance="one"}'
        values: 1860+60x20
      - series: 'millrace_cluster_metadata_copy_age_seconds{job="millrace-good", instance="one"}'
        values: 300x20
    alert_rule_test:
      - {eval_time: 4m, alertname: MillraceMetadataCopyOld, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceMetadataCopyOld
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace}
            exp_annotations:
              summary: The copy of the metadata of millrace is over 30 minutes old.
              runbook: docs/troubleshooting.md#millracemetadatacopyold

  - name: MillraceVersionsDiffer
    interval: 1m
    input_series:
      - series: 'millrace_build_info{job="millrace", instance="one", version="1"}'
        values: 1x400
      - series: 'millrace_build_info{job="millrace", instance="two", version="2"}'
        values: 1x400
      - series: 'millrace_build_info{job="millrace-good", instance="one", version="2"}'
        values: 1x400
      - series: 'millrace_build_info{job="millrace-good", instance="two", version="2"}'
        values: 1x400
    alert_rule_test:
      - {eval_time: 359m, alertname: MillraceVersionsDiffer, exp_alerts: []}
      - eval_time: 361m
        alertname: MillraceVersionsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace}
            exp_annotations:
              summary: The nodes of millrace run 2 versions.
              runbook: docs/troubleshooting.md#millraceversionsdiffer

  - name: MillraceBookieSpaceLow
    interval: 1m
    input_series:
      - series: 'millrace_bookie_free_bytes{job="millrace", instance="filled"}'
        values: 2e9x7
      - series: 'millrace_bookie_used_bytes{job="millrace", instance="filled"}'
        values: 8e9x7
      - series: 'millrace_bookie_free_bytes{job="millrace", instance="small"}'
        values: 6e8x7
      - series: 'millrace_bookie_used_bytes{job="millrace", instance="small"}'
        values: 1e8x7
      - series: 'millrace_bookie_free_bytes{job="millrace", instance="good"}'
        values: 5e9x7
      - series: 'millrace_bookie_used_bytes{job="millrace", instance="good"}'
        values: 5e9x7
    alert_rule_test:
      - {eval_time: 4m, alertname: MillraceBookieSpaceLow, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceBookieSpaceLow
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: filled}
            exp_annotations:
              summary: The bookie of filled is running out of space.
              runbook: docs/troubleshooting.md#millracebookiespacelow
          - exp_labels: {severity: warning, job: millrace, instance: small}
            exp_annotations:
              summary: The bookie of small is running out of space.
              runbook: docs/troubleshooting.md#millracebookiespacelow

  - name: MillraceBookieDamaged
    interval: 1m
    input_series:
      - series: 'millrace_bookie_damaged_ledgers_count{job="millrace", instance="bad"}'
        values: 4x11 0
      - series: 'millrace_bookie_damaged_ledgers_count{job="millrace", instance="repaired"}'
        values: 0x8 4x3
    alert_rule_test:
      - {eval_time: 9m, alertname: MillraceBookieDamaged, exp_alerts: []}
      - eval_time: 11m
        alertname: MillraceBookieDamaged
        exp_alerts:
          - exp_labels: {severity: warning, job: millrace, instance: bad}
            exp_annotations:
              summary: The bookie of bad may have lost entries of 4 ledgers.
              runbook: docs/troubleshooting.md#millracebookiedamaged
      - {eval_time: 12m, alertname: MillraceBookieDamaged, exp_alerts: []}
