# Alerts for Prometheus. docs/monitoring.md says what to do for each. The links lead to the manual that the package installs.
#
# The members are targets of a job whose name contains "kvd" or "etcd", one job for each cluster.
groups:
  - name: kvd
    rules:
      # A member that is cut off takes the cluster for down, so the best view counts.
      - alert: KvdClusterDown
        expr: min by (job) (kvd_cluster_state{job=~".*(kvd|etcd).*"}) == 2
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} does not serve all requests."
          description: kvctl status names the cause and the next step.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      - alert: KvdProblem
        expr: max by (job, code, member) (kvd_problems{job=~".*(kvd|etcd).*", state!="healthy"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.code }}{{ with $labels.member }} at {{ . }}{{ end }}."
          description: kvctl status has the details and the next step.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      - alert: KvdSettingsDiffer
        expr: max by (job, code) (kvd_problems{job=~".*(kvd|etcd).*", code=~"settingsDiffer|archiveUnwritable"}) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The members of {{ $labels.job }} differ in their settings, or in their access to the archive.
          description: kvctl status names the members.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      - alert: KvdMemberDown
        expr: up{job=~".*(kvd|etcd).*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A member of {{ $labels.job }} does not respond.
          description: Prometheus has not reached {{ $labels.instance }} for five minutes. The others go on as long as they are a majority.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      # Without targets there are no series, so no other alert can fire.
      - alert: KvdNoMembers
        expr: absent(up{job=~".*(kvd|etcd).*"})
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: Prometheus knows no member of the cluster.
          description: No pod has an address, or no job scrapes the members. No other alert of kvd can fire.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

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
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      - alert: KvdNoLeader
        expr: etcd_server_has_leader{job=~".*(kvd|etcd).*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A member of {{ $labels.job }} knows no leader.
          description: "{{ $labels.instance }} serves neither writes nor linearizable reads."
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      # A member that restarts hands the leadership over, and may take it back for its priority.
      - alert: KvdLeaderChanges
        expr: |
          max by (job) (increase(etcd_server_leader_changes_seen_total{job=~".*(kvd|etcd).*"}[15m])) > 3
            unless max by (job) (increase(etcd_server_leader_changes_seen_total{job=~".*(kvd|etcd).*"}[15m]))
              <= 3 + 2 * sum by (job) (time() - process_start_time_seconds{job=~".*(kvd|etcd).*"} < bool 20 * 60)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} changes its leader again and again."
          description: "{{ $value | humanize }} changes in a quarter of an hour. Writes wait during each."
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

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
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#requests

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
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#requests

      - alert: KvdWritesTimeOut
        expr: rate(etcd_server_proposals_failed_total{job=~".*(kvd|etcd).*"}[5m]) > 0.1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Writes to {{ $labels.job }} time out.
          description: "{{ $labels.instance }} gives up {{ $value | humanize }} requests a second that no majority has confirmed."
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#requests

      - alert: KvdLogDiskSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(kvd|etcd).*"}[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The disk of the log of {{ $labels.instance }} is slow.
          description: One in a hundred syncs takes longer than {{ $value | humanizeDuration }}. Each write waits for a sync.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#requests

      - alert: KvdDatabaseDiskSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*(kvd|etcd).*"}[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The database of {{ $labels.instance }} takes writes slowly.
          description: One in a hundred writes to it takes longer than {{ $value | humanizeDuration }}.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#requests

      - alert: KvdNetworkSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*(kvd|etcd).*"}[10m])) > 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The network between members of {{ $labels.job }} is slow.
          description: A response of member {{ $labels.To }} to {{ $labels.instance }} takes {{ $value | humanizeDuration }}.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      - alert: KvdFollowerBehind
        expr: kvd_follower_stalled_seconds{job=~".*(kvd|etcd).*"} > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A member of {{ $labels.job }} gets no more data.
          description: Member {{ $labels.To }} has lacked log entries for {{ $value | humanizeDuration }}, as the leader {{ $labels.instance }} reports.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      - alert: KvdLimitNearlyReached
        expr: |
          max by (job, prefix, user) (kvd_limit_fill_ratio{job=~".*(kvd|etcd).*"}) > 0.8
            or max by (job, prefix, user) (
              rate(kvd_limit_puts_total{job=~".*(kvd|etcd).*"}[5m]) / kvd_limit_max_writes_per_second{job=~".*(kvd|etcd).*"}
            ) > 0.8
            or max by (job, prefix, user) (
              rate(kvd_limit_put_bytes_total{job=~".*(kvd|etcd).*"}[5m]) / kvd_limit_max_bytes_per_second{job=~".*(kvd|etcd).*"}
            ) > 0.8
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.user }}The user {{ . }}{{ else }}The prefix {{ $labels.prefix }}{{ end }} of {{ $labels.job }} is near its limit."
          description: "It uses {{ $value | humanizePercentage }} of the space, or of the rate of writes or bytes, that it may take."
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#tenants

      - alert: KvdLimitRefuses
        expr: sum by (job, prefix, user) (increase(kvd_limit_refusals_total{job=~".*(kvd|etcd).*"}[5m])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.user }}The user {{ . }}{{ else }}The prefix {{ $labels.prefix }}{{ end }} of {{ $labels.job }} gets writes refused."
          description: kvctl status names the limit.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#tenants

      - alert: KvdWatchesBehind
        expr: sum by (job, prefix, user) (kvd_limit_watches_behind{job=~".*(kvd|etcd).*"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.user }}The user {{ . }}{{ else }}The prefix {{ $labels.prefix }}{{ end }} of {{ $labels.job }} has watches that are behind."
          description: kvctl top names the clients.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#tenants

      - alert: KvdQuotaNearlyUsed
        expr: |
          etcd_mvcc_db_total_size_in_bytes{job=~".*(kvd|etcd).*"} / etcd_server_quota_backend_bytes{job=~".*(kvd|etcd).*"} > 0.9
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The database of {{ $labels.job }} is nearly full.
          description: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its quota. At 100 % the cluster takes no more writes."
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#disk-space-memory-and-files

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
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#disk-space-memory-and-files

      - alert: KvdDiskNearlyFull
        expr: max by (job, instance) (kvd_problems{job=~".*(kvd|etcd).*", code=~"diskNearlyFull|diskFull"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full.
          description: The member refuses writes, or will do so soon.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#disk-space-memory-and-files

      - alert: KvdDiskFills
        expr: predict_linear(kvd_disk_free_bytes{job=~".*(kvd|etcd).*"}[4h], 4 * 3600) < 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} will be full within four hours.
          description: Its free space falls as fast as in the last four hours.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#disk-space-memory-and-files

      - alert: KvdAlarmRaised
        expr: max by (job, alarm_type) (etcd_debugging_server_alarms{job=~".*(kvd|etcd).*"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has raised the alarm {{ $labels.alarm_type }}."
          description: With NOSPACE, the cluster refuses writes. With CORRUPT, it refuses other requests too. kvctl status names the next step.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#disk-space-memory-and-files

      - alert: KvdSplitBrain
        expr: kvd_cluster_rival_side{job=~".*(kvd|etcd).*"} > 0
        labels:
          severity: critical
        annotations:
          summary: "Split brain: {{ $labels.instance }} and another side of its cluster both take writes."
          description: >-
            `kvctl status` names the other side. Save a backup of each side. Then end one of them with
            `systemctl disable --now kvd` on each of its machines.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      - alert: KvdMemberOfOtherHistory
        expr: kvd_server_members_of_other_history{job=~".*(kvd|etcd).*"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} refuses a member of another cluster epoch."
          description: The first start of the cluster, a restore or --force-new-cluster has not reached all members. kvctl status names the next step.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      - alert: KvdMemberRepairedItself
        expr: time() - kvd_self_repair_last_timestamp_seconds{job=~".*(kvd|etcd).*"} < 6 * 3600
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has replaced its database by a snapshot of the leader."
          description: The database was damaged or differed from that of the majority. Check the disk and the memory.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#damaged-or-different-data

      - alert: KvdMemberRepairsItselfOften
        expr: |
          max_over_time(kvd_self_repairs_total{job=~".*(kvd|etcd).*"}[1d])
            - min_over_time(kvd_self_repairs_total{job=~".*(kvd|etcd).*"}[1d]) >= 3
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has replaced its database {{ $value }} times within a day."
          description: Its disk or its memory is probably failing. Replace the member.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#damaged-or-different-data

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
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#damaged-or-different-data

      - alert: KvdMembersNotCompared
        expr: max by (job) (kvd_digest_missed_peers{job=~".*(kvd|etcd).*"}) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The members of {{ $labels.job }} cannot compare their data.
          description: A member has been unreachable or far behind for 30 minutes.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#damaged-or-different-data

      - alert: KvdMemberOutOfService
        expr: kvd_server_out_of_service{job=~".*(kvd|etcd).*"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The member {{ $labels.instance }} is out of service.
          description: It votes, but serves no clients. kvctl status has the cause.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#members-and-the-quorum

      - alert: KvdDatabaseDamaged
        expr: kvd_database_damaged{job=~".*(kvd|etcd).*"} > 0
        labels:
          severity: critical
        annotations:
          summary: The database of {{ $labels.instance }} is damaged, and waits for a repair.
          description: The member serves the intact data. A request that reads the damaged part fails.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#damaged-or-different-data

      - alert: KvdLogDamaged
        expr: |
          kvd_scrub_log_damaged{job=~".*(kvd|etcd).*"} > 0
            or increase(kvd_scrub_damaged_log_segments_total{job=~".*(kvd|etcd).*"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: The scrub has found damage in the log of {{ $labels.instance }}.
          description: Check the disk. Do not restart the member until it has removed the damaged segment.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#damaged-or-different-data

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
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#damaged-or-different-data

      - alert: KvdMemoryShort
        expr: rate(kvd_memory_refusals_total{job=~".*(kvd|etcd).*"}[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses requests because its memory is short."
          description: "{{ $value | humanize }} refusals a second of kind {{ $labels.refused }}."
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#disk-space-memory-and-files

      - alert: KvdFilesNearlyUsed
        expr: |
          process_open_fds{job=~".*(kvd|etcd).*"} / process_max_fds{job=~".*(kvd|etcd).*"} > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} can soon accept no more connections."
          description: "{{ $value | humanizePercentage }} of its file descriptors are open."
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#disk-space-memory-and-files

      - alert: KvdCertificateExpiresSoon
        expr: kvd_tls_certificate_expiry_timestamp_seconds{job=~".*(kvd|etcd).*"} - time() < 30 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A certificate of {{ $labels.instance }} expires within 30 days, or has expired.
          description: Replace "{{ $labels.subject }}" in {{ $labels.file }}.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#certificates

      - alert: KvdCertificateExpires
        expr: kvd_tls_certificate_expiry_timestamp_seconds{job=~".*(kvd|etcd).*", use="own"} - time() < 3 * 86400
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: A certificate that {{ $labels.instance }} presents expires within 3 days, or has expired.
          description: Replace "{{ $labels.subject }}" in {{ $labels.file }}.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#certificates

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
          description: The target cannot be read, or lacks a file, and the leader has not been able to write a new base backup.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#the-archive

      - alert: KvdBackupOld
        expr: min by (job) (kvd_backup_newest_restorable_age_seconds{job=~".*(kvd|etcd).*"}) > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The archive of {{ $labels.job }} is not up to date.
          description: The newest state that can be restored is {{ $value | humanizeDuration }} old.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#the-archive

      - alert: KvdBackupNearlyFull
        expr: max by (job) (kvd_problems{job=~".*(kvd|etcd).*", code="archiveNearlyFull"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The volume of the archive of {{ $labels.job }} is nearly full.
          description: The archive's volume has too little free space for the next base backup and four more hours of writes. kvctl status names who writes most.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#the-archive

      - alert: KvdBackupLostFiles
        expr: max by (job) (increase(kvd_backup_breaks_total{job=~".*(kvd|etcd).*"}[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: The archive of {{ $labels.job }} had a break within the last hour.
          description: Files were missing or damaged. Points in time between the break and the next base backup may be lost.
          runbook_url: file:///usr/share/doc/kvd/docs/monitoring.md#the-archive
