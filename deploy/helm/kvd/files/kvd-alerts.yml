# Alerts for Prometheus. docs/alerts.md says what to do for each.
#
# The members are targets of a job whose name contains "kvd" or "etcd", one job for each cluster.
groups:
  - name: kvd
    rules:
      - alert: KvdMemberDown
        expr: up{job=~".*(kvd|etcd).*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A member of {{ $labels.job }} does not respond.
          description: Prometheus has not reached {{ $labels.instance }} for five minutes. The others go on as long as they are a majority.

      - alert: KvdMajorityLost
        expr: |
          avg by (job) (
            up{job=~".*(kvd|etcd).*"} unless on (job, instance) last_over_time(kvd_server_is_read_replica[1d]) == 1
          ) <= 0.5
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has no majority: it takes no writes."
          description: Only {{ $value | humanizePercentage }} of the voters respond.

      - alert: KvdNoLeader
        expr: etcd_server_has_leader{job=~".*(kvd|etcd).*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A member of {{ $labels.job }} knows no leader.
          description: "{{ $labels.instance }} serves neither writes nor linearizable reads."

      - alert: KvdLeaderChanges
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total{job=~".*(kvd|etcd).*"}[15m])) > 3
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} changes its leader again and again."
          description: "{{ $value | humanize }} changes in a quarter of an hour. Writes wait during each."

      - alert: KvdRequestsFail
        expr: |
          sum by (job, instance, grpc_service, grpc_method) (
            rate(grpc_server_handled_total{job=~".*(kvd|etcd).*", grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m])
          )
            / sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(kvd|etcd).*"}[5m]))
            > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Requests to {{ $labels.job }} fail.
          description: "{{ $value | humanizePercentage }} of the calls of {{ $labels.grpc_method }} fail on {{ $labels.instance }}."

      - alert: KvdRequestsSlow
        expr: |
          histogram_quantile(0.99,
            sum by (job, instance, type, le) (rate(etcd_server_request_duration_seconds_bucket{job=~".*(kvd|etcd).*", type=~"Put|DeleteRange|Txn|Range"}[5m]))
          ) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Requests to {{ $labels.job }} are slow.
          description: One in a hundred requests of type {{ $labels.type }} takes longer than {{ $value | humanizeDuration }} on {{ $labels.instance }}.

      - alert: KvdWritesTimeOut
        expr: rate(etcd_server_proposals_failed_total{job=~".*(kvd|etcd).*"}[5m]) > 0.1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Writes to {{ $labels.job }} time out.
          description: "{{ $labels.instance }} gives up {{ $value | humanize }} requests a second that no majority has confirmed."

      - alert: KvdLogDiskSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(kvd|etcd).*"}[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The disk of the log of {{ $labels.instance }} is slow.
          description: One in a hundred syncs takes longer than {{ $value | humanizeDuration }}. Each write waits for a sync.

      - alert: KvdDatabaseDiskSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*(kvd|etcd).*"}[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The database of {{ $labels.instance }} takes writes slowly.
          description: One in a hundred writes to it takes longer than {{ $value | humanizeDuration }}.

      - alert: KvdNetworkSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*(kvd|etcd).*"}[10m])) > 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The network between members of {{ $labels.job }} is slow.
          description: A response of member {{ $labels.To }} to {{ $labels.instance }} takes {{ $value | humanizeDuration }}.

      - alert: KvdFollowerBehind
        expr: kvd_follower_stalled_seconds{job=~".*(kvd|etcd).*"} > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A member of {{ $labels.job }} gets no more data.
          description: Member {{ $labels.To }} has lacked entries for {{ $value | humanizeDuration }}, says the leader {{ $labels.instance }}.

      - alert: KvdQuotaNearlyUsed
        expr: |
          etcd_mvcc_db_total_size_in_bytes{job=~".*(kvd|etcd).*"} / etcd_server_quota_backend_bytes{job=~".*(kvd|etcd).*"} > 0.9
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The database of {{ $labels.job }} is nearly full.
          description: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its quota. At 100 % the cluster takes no more writes."

      - alert: KvdDatabaseGrows
        expr: |
          predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~".*(kvd|etcd).*"}[4h], 4 * 3600)
            > etcd_server_quota_backend_bytes{job=~".*(kvd|etcd).*"}
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The database of {{ $labels.job }} will be full within four hours.
          description: "{{ $labels.instance }} grows as fast as in the last four hours."

      - alert: KvdAlarmRaised
        expr: max by (job, alarm_type) (etcd_debugging_server_alarms{job=~".*(kvd|etcd).*"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has raised the alarm {{ $labels.alarm_type }}."
          description: NOSPACE refuses writes, CORRUPT also other requests.

      - alert: KvdMemberOfOtherHistory
        expr: kvd_server_members_of_other_history{job=~".*(kvd|etcd).*"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} refuses a member that has another history."
          description: A restore, a founding or --force-new-cluster has not reached all members.

      - alert: KvdMemberRepairedItself
        expr: time() - kvd_self_repair_last_timestamp_seconds{job=~".*(kvd|etcd).*"} < 6 * 3600
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has replaced its database by a snapshot of the leader."
          description: The database was damaged or differed from that of the majority. Check the disk and the memory.

      - alert: KvdMemberRepairsItselfOften
        expr: |
          max_over_time(kvd_self_repairs_total{job=~".*(kvd|etcd).*"}[1d])
            - min_over_time(kvd_self_repairs_total{job=~".*(kvd|etcd).*"}[1d]) >= 3
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has replaced its database {{ $value }} times within a day."
          description: Its disk or its memory is probably failing. Replace the member.

      # A member in the minority stops within seconds. A difference that lasts has no majority to decide it.
      - alert: KvdMembersDiffer
        expr: |
          max by (job) (kvd_digest_differing_peers{job=~".*(kvd|etcd).*"}) > 0
            or max by (job) (kvd_digest_disputed{job=~".*(kvd|etcd).*"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The members of {{ $labels.job }} have different data.
          description: No member has been singled out, so clients get different results from different members.

      - alert: KvdMembersNotCompared
        expr: max by (job) (kvd_digest_missed_peers{job=~".*(kvd|etcd).*"}) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The members of {{ $labels.job }} cannot compare their data.
          description: A member has been unreachable or far behind for 30 minutes.

      - alert: KvdMemberOutOfService
        expr: kvd_server_out_of_service{job=~".*(kvd|etcd).*"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The member {{ $labels.instance }} is out of service.
          description: It votes, but serves no clients. kvctl status has the cause.

      - alert: KvdDatabaseDamaged
        expr: kvd_database_damaged{job=~".*(kvd|etcd).*"} > 0
        labels:
          severity: critical
        annotations:
          summary: The database of {{ $labels.instance }} is damaged, and waits for a repair.
          description: The member serves the intact data. A request that reads the damaged part fails.

      - alert: KvdLogDamaged
        expr: |
          kvd_scrub_log_damaged{job=~".*(kvd|etcd).*"} > 0
            or increase(kvd_scrub_damaged_log_segments_total{job=~".*(kvd|etcd).*"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: The scrub has found damage in the log of {{ $labels.instance }}.
          description: Check the disk. Do not restart the member until it has removed the damaged segment.

      - alert: KvdScrubOverdue
        expr: |
          time() - kvd_scrub_last_complete_timestamp_seconds{job=~".*(kvd|etcd).*"}
            > 2 * kvd_scrub_interval_seconds{job=~".*(kvd|etcd).*"}
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: The files of {{ $labels.instance }} have not been checked for more than two scrub intervals.
          description: The scrub cannot open a file, or its rate is too low for the size of the database.

      - alert: KvdMemoryShort
        expr: rate(kvd_memory_refusals_total{job=~".*(kvd|etcd).*"}[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses requests because its memory is short."
          description: "{{ $value | humanize }} refusals a second of kind {{ $labels.refused }}."

      - alert: KvdFilesNearlyUsed
        expr: |
          process_open_fds{job=~".*(kvd|etcd).*"} / process_max_fds{job=~".*(kvd|etcd).*"} > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} can soon accept no more connections."
          description: "{{ $value | humanizePercentage }} of its file descriptors are open."

      - alert: KvdCertificateExpiresSoon
        expr: kvd_tls_certificate_expiry_timestamp_seconds{job=~".*(kvd|etcd).*"} - time() < 30 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A certificate of {{ $labels.instance }} expires within 30 days, or has expired.
          description: Replace "{{ $labels.subject }}" in {{ $labels.file }}.

      - alert: KvdCertificateExpires
        expr: kvd_tls_certificate_expiry_timestamp_seconds{job=~".*(kvd|etcd).*", use="own"} - time() < 3 * 86400
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: A certificate that {{ $labels.instance }} presents expires within 3 days, or has expired.
          description: Replace "{{ $labels.subject }}" in {{ $labels.file }}.

      # The leader decides: where each member has a directory of its own, those of the followers are out of date.
      - alert: KvdBackupNotRestorable
        expr: |
          min by (job) (kvd_backup_restorable{job=~".*(kvd|etcd).*"} and on (job, instance) etcd_server_is_leader == 1) == 0
            or max by (job) (kvd_backup_restorable{job=~".*(kvd|etcd).*"}) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The newest state of {{ $labels.job }} cannot be restored from its archive.
          description: The target cannot be read, or lacks a file, and the leader has not been able to write a new base.

      - alert: KvdBackupOld
        expr: min by (job) (kvd_backup_newest_restorable_age_seconds{job=~".*(kvd|etcd).*"}) > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The archive of {{ $labels.job }} is not up to date.
          description: The newest state that can be restored is {{ $value | humanizeDuration }} old.

      - alert: KvdBackupLostFiles
        expr: max by (job) (increase(kvd_backup_breaks_total{job=~".*(kvd|etcd).*"}[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: The archive of {{ $labels.job }} had a break within the last hour.
          description: Files were missing or damaged. Points in time between the break and the next base may be lost.
