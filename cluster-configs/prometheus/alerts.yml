# Prometheus alerting rules for Levada. See docs/operations/monitoring.md for setup.
groups:
  - name: levada
    rules:
      - alert: LevadaNodeIsDown
        expr: up{job=~"levada.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          action: "Run `levada cluster status` on another node. The cluster stays available while a majority of its nodes are running."
      - alert: LevadaNodeIsNotReady
        expr: levada_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          action: "Request GET /health/ready on that node to see the reason."
      - alert: LevadaAuthNotEnforced
        expr: max by (job, namespace, mode) (levada_auth_mode{mode!="enforce"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The cluster accepts unsigned requests, because its auth mode is {{ $labels.mode }}"
          action: "Give every client an access key. In report mode, wait until levada_auth_reported_total stops increasing, then run `levada auth mode enforce`."
      - alert: LevadaPartitionHasNoLeader
        expr: min by (partition) (levada_partition_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Partition {{ $labels.partition }} has no leader and cannot accept writes"
          action: "Run `levada doctor` to find the unreachable nodes, and start them. A partition needs a majority of its replicas."
      - alert: LevadaCopyIsBehind
        expr: levada_partition_lag_entries > 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A replica of partition {{ $labels.partition }} is far behind its leader"
          action: "Check the lagging node's disk and network. Do not stop another node until the replica has caught up."
      - alert: LevadaMessagesWait
        expr: levada_queue_oldest_message_age_seconds > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The oldest message in {{ $labels.queue }} is more than 15 minutes old"
          action: "Run `levada queues show {{ $labels.queue }}`, and check that consumers are running and keeping up."
      - alert: LevadaClockIsSkewed
        expr: levada_clock_skewed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} disagrees with the majority"
          action: "Check NTP on that machine. The node leads no partition until its clock is correct."
      - alert: LevadaRecordsAreDropped
        # A counter appears with the first drop, which increase() alone would miss.
        expr: increase(levada_records_dropped_total[10m]) > 0 or (levada_records_dropped_total unless levada_records_dropped_total offset 10m)
        labels: {severity: warning}
        annotations:
          summary: "Records of {{ $labels.resource }} were dropped: {{ $labels.reason }}"
          action: "Run `levada doctor`, and check the consumer or destination."
      - alert: LevadaSyncsAreSlow
        expr: rate(levada_fsync_duration_seconds_sum[5m]) / rate(levada_fsync_duration_seconds_count[5m]) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Average fsync latency on {{ $labels.instance }} is above 50 ms"
          action: "Every send waits for fsync. Check for other processes that write to the same disk."
      - alert: LevadaRequestsFail
        expr: sum by (instance) (rate(levada_requests_total{result="failed"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests are failing on {{ $labels.instance }}"
          action: "Check the node's log for the errors and their request IDs."
  # Every node reports the cluster-wide values, so these rules aggregate them by job and namespace.
  - name: levada-operations
    rules:
      - alert: LevadaMajorityLost
        expr: >-
          max by (job, namespace) (avg by (job, namespace, instance) (levada_member_up)) <= 0.5
          or max by (job, namespace) (up{job=~"levada.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No majority of the nodes is reachable"
          action: "Start the stopped nodes and check the network. If their disks are lost, follow docs/operations/lost-majority.md to recover."
      - alert: LevadaMemberDead
        expr: max by (job, namespace, address) (levada_member_dead) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.address }} has been unreachable for longer than the repair delay"
          action: "Start, replace or remove the node."
      - alert: LevadaPartitionsUnderReplicated
        expr: max by (job, namespace) (levada_partitions_under_replicated) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions are under-replicated"
          action: "Do not stop another node. Run `levada doctor` to see whether repair is blocked."
      - alert: LevadaAcknowledgedWritesLost
        expr: max by (job, namespace, address) (levada_member_diverged_directories) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.address }} has set aside acknowledged writes that the cluster lacks or may lack"
          action: "Retain that node's volume. Run `levada doctor`, and follow docs/operations/disk-faults.md to recover the writes."
      - alert: LevadaReplicasStuck
        expr: max by (job, namespace, address) (levada_member_stuck_replicas) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.address }} are behind and make no progress"
          action: "Do not stop another node. Check that node's log, disk and network."
      - alert: LevadaLinkIsRelayed
        expr: max by (job, namespace, address) (levada_member_relayed_peers) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.address }} reaches a member only through another member"
          action: "Run `levada doctor` to see which, and check the network and the firewalls between them."
      - alert: LevadaDiskFull
        expr: max by (job, namespace, address) (levada_member_disk_full) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.address }} is nearly full"
          action: "Consume messages, free space or enlarge the volume. Do not stop another node."
      - alert: LevadaMemoryNearlyFull
        expr: levada_memory_level == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The memory of {{ $labels.instance }} is nearly full, and writes will be rejected if it keeps growing"
          action: "Run `levada doctor` to see what uses it. Consume or delete data, or give the nodes more memory."
      - alert: LevadaMemoryFull
        expr: levada_memory_level > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes are rejected because the memory of {{ $labels.instance }} is full"
          action: "Run `levada doctor` to see what uses it. Consume or delete data, or give the nodes more memory."
      - alert: LevadaTaskFailed
        expr: increase(levada_task_failures_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A background task on {{ $labels.instance }} panicked and was restarted"
          action: "Run `levada doctor` to see which, and report the panic in the node's log as a bug."
      - alert: LevadaDiskStalled
        expr: levada_disk_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is not completing writes"
          action: "Do not stop another node. Replace this node if its disk does not recover."
      - alert: LevadaCheckpointsFailing
        expr: levada_checkpoints_failing > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write checkpoints, so its Raft log keeps growing"
          action: "Run `levada doctor` for the cause, and check the disk and its free space."
      - alert: LevadaContinuousBackupStale
        expr: >-
          min by (job, namespace) (levada_backup_age_seconds{kind="continuous"})
          > 4 * max by (job, namespace) (levada_backup_interval_seconds)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The continuous backup is {{ $value | humanizeDuration }} old"
          action: "Check that `levada backup --continuous` is running, and read its log."
      - alert: LevadaScheduledBackupStale
        expr: min by (job, namespace) (levada_backup_age_seconds{kind=~"full|incremental"}) > 26 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The newest full or incremental backup is more than 26 hours old"
          action: "Check the backup job. If you do not schedule backups, run `levada backup --forget`."
      - alert: LevadaBackupHasGaps
        expr: max by (job, namespace) (levada_backup_gaps) > 0
        labels: {severity: warning}
        annotations:
          summary: "The last backup lacks {{ $value }} tiered objects"
          action: "The backup's output names them. Check the tiering store, and take another backup."
      - alert: LevadaBackupMissing
        expr: count by (job, namespace) (levada_ready) unless count by (job, namespace) (levada_backup_age_seconds)
        for: 26h
        labels: {severity: warning}
        annotations:
          summary: "The cluster has no complete backup"
          action: "See docs/operations/backups.md to set up backups."
      - alert: LevadaStorageQuotaNearlyFull
        expr: max by (job, namespace, account) (levada_quota_usage{quota="stored_bytes"} / levada_quota_limit) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Account {{ $labels.account }} uses {{ $value | humanizePercentage }} of its storage quota"
          action: "Reduce the account's backlog or retention, or raise the quota with `levada quotas set`."
      - alert: LevadaMetadataQuotaNearlyFull
        expr: max by (job, namespace, account) (levada_quota_usage{quota="metadata_bytes"} / levada_quota_limit) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Account {{ $labels.account }} uses {{ $value | humanizePercentage }} of its metadata quota"
          action: "Delete the account's unused resources, or raise the quota with `levada quotas set`."
      - alert: LevadaAccountThrottled
        expr: sum by (job, namespace, account, quota) (rate(levada_quota_throttled_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Account {{ $labels.account }} is throttled by its {{ $labels.quota }} quota"
          action: "Reduce the account's usage, or raise the quota with `levada quotas set`."
      - alert: LevadaTieringUnhealthy
        expr: levada_tiering_healthy == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot upload to or delete from tiered storage"
          action: "Run `levada tiering status` to see the error. Stream data accumulates on the local disk until uploads succeed."
      - alert: LevadaTieredReadsFailing
        expr: rate(levada_tiering_errors_total{operation="read"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot read from tiered storage"
          action: "Check the object store and the node's credentials."
      - alert: LevadaTieredObjectDamaged
        expr: increase(levada_tiering_damaged_reads_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found a missing, truncated or corrupt object in tiered storage"
          action: "Find the object's name in the node's log, and see docs/operations/tiered-storage.md for the next steps."
      - alert: LevadaDataLost
        expr: levada_scrub_lost > 0
        labels: {severity: critical}
        annotations:
          summary: "No good copy exists of some data of {{ $labels.resource }}"
          action: "Run `levada scrub status`, and follow docs/operations/disk-faults.md to restore or delete the data."
      - alert: LevadaScrubUnresolved
        expr: levada_scrub_findings{condition!="lost"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $labels.condition }} data ({{ $labels.target }}) that the scrubber keeps retrying"
          action: "Run `levada scrub status` to see the cause. Do not erase or replace a node that may have the only good copy."
      - alert: LevadaScrubOverdue
        expr: levada_scrub_age_seconds > 2 * (levada_scrub_interval_seconds > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not completed a scrub pass ({{ $labels.target }}) for two intervals"
          action: "Run `levada scrub status`. If the pass is only slow, raise the rate or the interval in the [scrub] settings."
      - alert: LevadaCertificateExpiring
        expr: levada_certificate_expiring == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate in {{ $labels.setting }} of {{ $labels.instance }} expires soon, or has expired"
          action: "Renew it, or find out why its automatic renewal fails. `levada doctor` shows the time that remains."
      # The node that exports a consumer's series can change, so these rules remove the node's labels.
      - alert: LevadaConsumerIsBehind
        expr: max by (job, namespace, account, region, stream, type, consumer, id) (levada_consumer_lag_seconds / levada_consumer_retention_seconds) >= 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer }} ({{ $labels.type }}) is behind by {{ $value | humanizePercentage }} of the retention period of {{ $labels.stream }}"
          action: "Run `levada doctor` in the consumer's account to see the cause. Start, repair or delete the consumer."
      - alert: LevadaConsumerWillLoseRecords
        expr: max by (job, namespace, account, region, stream, type, consumer, id) (levada_consumer_lag_seconds / levada_consumer_retention_seconds) >= 0.8
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.consumer }} ({{ $labels.type }}) is about to lose records of {{ $labels.stream }} to retention"
          action: "Increase the stream's retention period with `aws kinesis increase-stream-retention-period`, then start or repair the consumer."
      - alert: LevadaConsumerLostRecords
        expr: max by (job, namespace, account, region, stream, type, consumer, id) (levada_consumer_expired_records) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} records of {{ $labels.stream }} expired before {{ $labels.consumer }} ({{ $labels.type }}) processed them"
          action: "Start or repair the consumer, or delete it if it is no longer used. For a KCL application, delete its lease table."
      - alert: LevadaConsumerLagUnknown
        expr: max by (job, namespace, account, region, stream, type, consumer, id) (levada_consumer_lag_unknown) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The lag of {{ $labels.consumer }} ({{ $labels.type }}) cannot be measured"
          action: "Run `levada streams show`, or `levada lease show` for a KCL application, to see the reason."
