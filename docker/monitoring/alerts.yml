# SPDX-License-Identifier: Apache-2.0
#
# Prometheus' alerts for a standalone server or a cluster. Each server or cluster needs a job of its own, whose name
# begins with "millrace". docs/troubleshooting.md has a paragraph for each alert, and alerts_test.yml a test.
groups:
  - name: millrace-process
    rules:
      - alert: MillraceDown
        expr: up{job=~"millrace.*"} == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot read the metrics of {{ $labels.instance }}."
          runbook: docs/troubleshooting.md#millracedown

      - alert: MillraceNotScraped
        expr: absent(up{job=~"millrace.*"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus has no target in a job whose name begins with millrace."
          runbook: docs/troubleshooting.md#millracenotscraped

      # A process exports the metrics of its segment store and its controller only after it has started them.
      - alert: MillraceStuckStarting
        expr: >-
          up{job=~"millrace.*"} == 1
          unless on (job, instance) millrace_segmentstore_connections_count
          unless on (job, instance) millrace_controller_transactions_open_count
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} runs, but has not finished its start."
          runbook: docs/troubleshooting.md#millracestuckstarting

      - alert: MillraceRestarting
        expr: changes(process_start_time_seconds{job=~"millrace.*"}[30m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes."
          runbook: docs/troubleshooting.md#millracerestarting

      - alert: MillraceLogsErrors
        expr: increase(millrace_telemetry_log_lines_total{level="error"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has logged an error."
          runbook: docs/troubleshooting.md#millracelogserrors

      - alert: MillraceFewDescriptorsLeft
        expr: process_open_fds{job=~"millrace.*"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          runbook: docs/troubleshooting.md#millracefewdescriptorsleft

      - alert: MillraceRefusesConnections
        expr: rate(millrace_segmentstore_connections_refused_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has too many connections on its data port."
          runbook: docs/troubleshooting.md#millracerefusesconnections

  - name: millrace-data
    rules:
      - alert: MillraceDataDamaged
        expr: millrace_segmentstore_containers_halted_count > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has halted {{ $value }} containers because their data is damaged."
          runbook: docs/troubleshooting.md#millracedatadamaged

      - alert: MillraceDiskFull
        expr: >-
          max by (job, instance) (millrace_segmentstore_container_full_state) > 0
          or millrace_segmentstore_log_full_state > 0
          or millrace_bookie_free_bytes == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The journal of {{ $labels.instance }} has no room for new events."
          runbook: docs/troubleshooting.md#millracediskfull

      - alert: MillraceSpaceLow
        expr: millrace_disk_free_bytes / millrace_disk_size_bytes < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk for {{ $labels.use }} of {{ $labels.instance }} has only {{ $value | humanizePercentage }} free."
          runbook: docs/troubleshooting.md#millracespacelow

      - alert: MillraceTieringFails
        expr: sum by (job, instance) (rate(millrace_segmentstore_tiering_failures_total[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot move events to long-term storage."
          runbook: docs/troubleshooting.md#millracetieringfails

      - alert: MillraceStorageDamaged
        expr: sum by (job, instance) (millrace_segmentstore_damaged_objects_count) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found damage in long-term storage."
          runbook: docs/troubleshooting.md#millracestoragedamaged

      - alert: MillraceStorageUnreadable
        expr: millrace_segmentstore_unreadable_objects_state == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Long-term storage refuses to give {{ $labels.instance }} some of its objects."
          runbook: docs/troubleshooting.md#millracestorageunreadable

      - alert: MillraceStorageBehind
        expr: max by (job, instance) (millrace_segmentstore_untiered_age_seconds) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Long-term storage lacks changes of {{ $labels.instance }} that are over 30 minutes old."
          runbook: docs/troubleshooting.md#millracestoragebehind

      # Every controller reports the age, from the first backup on.
      - alert: MillraceBackupOld
        expr: min by (job) (millrace_controller_backup_age_seconds) > 36 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last good backup of {{ $labels.job }} is over 36 hours old."
          runbook: docs/troubleshooting.md#millracebackupold

      - alert: MillraceDiskSlow
        expr: histogram_quantile(0.99, rate(millrace_log_journal_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of the journal commits of {{ $labels.instance }} take over 250 ms."
          runbook: docs/troubleshooting.md#millracediskslow

      - alert: MillraceAppendsSlow
        expr: histogram_quantile(0.99, rate(millrace_segmentstore_append_seconds_bucket[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of the appends on {{ $labels.instance }} take over a second."
          runbook: docs/troubleshooting.md#millraceappendsslow

      - alert: MillraceWritersThrottled
        expr: rate(millrace_segmentstore_appends_braked_total[2m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps throttling its writers."
          runbook: docs/troubleshooting.md#millracewritersthrottled

  - name: millrace-streams
    rules:
      # Every controller reports each group.
      - alert: MillraceGroupLags
        expr: min by (job, kind, group) (millrace_groups_lag_seconds) > 900
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The group {{ $labels.group }} of {{ $labels.job }} is {{ $value | humanizeDuration }} behind."
          runbook: docs/troubleshooting.md#millracegrouplags

      - alert: MillraceLagUnknown
        expr: min by (job) (millrace_groups_unmeasured_count) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot measure the lag of {{ $value }} groups."
          runbook: docs/troubleshooting.md#millracelagunknown

      - alert: MillraceQueueLags
        expr: min by (job, group) (millrace_groups_oldest_record_seconds) > 900
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The queue {{ $labels.group }} of {{ $labels.job }} is {{ $value | humanizeDuration }} behind."
          runbook: docs/troubleshooting.md#millracequeuelags

      - alert: MillraceQueueRecordsDead
        expr: increase(millrace_queues_dead_records_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A queue on {{ $labels.instance }} has given up records."
          runbook: docs/troubleshooting.md#millracequeuerecordsdead

      - alert: MillraceQueueRecordsDeleted
        expr: increase(millrace_queues_deleted_records_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has deleted records that a queue had not finished."
          runbook: docs/troubleshooting.md#millracequeuerecordsdeleted

      - alert: MillraceRetentionFails
        expr: rate(millrace_controller_retention_failures_total[15m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot apply the retention policy of a stream."
          runbook: docs/troubleshooting.md#millraceretentionfails

      - alert: MillraceScalingFails
        expr: rate(millrace_controller_scaling_failures_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot scale a stream."
          runbook: docs/troubleshooting.md#millracescalingfails

      - alert: MillraceTransactionsStuck
        expr: rate(millrace_controller_transactions_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot finish the commit or abort of a transaction."
          runbook: docs/troubleshooting.md#millracetransactionsstuck

  - name: millrace-security
    rules:
      # A server renews the certificate that it has issued itself 45 days before its end.
      - alert: MillraceCertificateExpires
        expr: millrace_tls_certificate_expiry_seconds - time() < 21 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 21 days, or has expired."
          runbook: docs/troubleshooting.md#millracecertificateexpires

      - alert: MillraceAuditLogFull
        expr: millrace_audit_unwritten_count > 0 or millrace_audit_room_bytes < 64 * 1024 * 1024
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The audit log of {{ $labels.instance }} is running out of room, after which the server refuses changes."
          runbook: docs/troubleshooting.md#millraceauditlogfull

      - alert: MillraceLoginsFail
        expr: sum by (job, instance) (rate(millrace_auth_attempts_total{outcome=~"refused|deferred"}[5m])) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing logins."
          runbook: docs/troubleshooting.md#millraceloginsfail

  # A standalone server has none of these metrics, so it raises none of these alerts.
  - name: millrace-cluster
    rules:
      - alert: MillraceNoLeader
        expr: sum by (job) (millrace_cluster_leader_count) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} has no leader. ZooKeeper may be unreachable."
          runbook: docs/troubleshooting.md#millracenoleader

      - alert: MillraceZooKeeperLost
        expr: millrace_cluster_zookeeper_connected_state == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no connection to ZooKeeper."
          runbook: docs/troubleshooting.md#millracezookeeperlost

      # Every node reports the count for the whole cluster.
      - alert: MillraceContainersUnserved
        expr: max by (job) (millrace_cluster_unserved_containers_count) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} serves {{ $value }} of its containers."
          runbook: docs/troubleshooting.md#millracecontainersunserved

      - alert: MillraceUnderReplicated
        expr: sum by (job) (millrace_cluster_under_replicated_containers_count) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The newest events of {{ $value }} containers of {{ $labels.job }} have too few replicas."
          runbook: docs/troubleshooting.md#millraceunderreplicated

      - alert: MillraceMetadataCopyOld
        expr: max by (job) (millrace_cluster_metadata_copy_age_seconds) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The copy of the metadata of {{ $labels.job }} is over 30 minutes old."
          runbook: docs/troubleshooting.md#millracemetadatacopyold

      - alert: MillraceVersionsDiffer
        expr: count by (job) (count by (job, version) (millrace_build_info)) > 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} run {{ $value }} versions."
          runbook: docs/troubleshooting.md#millraceversionsdiffer

      # A bookie counts as nearly full below a fifth of its space, or below 512 MiB.
      - alert: MillraceBookieSpaceLow
        expr: >-
          millrace_bookie_free_bytes / (millrace_bookie_free_bytes + millrace_bookie_used_bytes) < 0.3
          or millrace_bookie_free_bytes < 768 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The bookie of {{ $labels.instance }} is running out of space."
          runbook: docs/troubleshooting.md#millracebookiespacelow

      - alert: MillraceBookieDamaged
        expr: millrace_bookie_damaged_ledgers_count > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The bookie of {{ $labels.instance }} may have lost entries of {{ $value }} ledgers."
          runbook: docs/troubleshooting.md#millracebookiedamaged
