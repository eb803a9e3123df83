# Rules for Prometheus: what somebody should be told of. docs/services/cloudwatch.md says how to use them.
groups:
  - name: levada
    rules:
      - alert: LevadaNodeIsDown
        expr: up{job="levada"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "The others go on as long as they are a majority. `levada cluster status` through one of them."
      - alert: LevadaNodeIsNotReady
        expr: levada_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          action: "GET /health/ready says why."
      - alert: LevadaPartitionHasNoLeader
        expr: min by (partition) (levada_partition_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Partition {{ $labels.partition }} takes nothing"
          action: "A majority of its nodes is away: start them. `levada doctor` says which."
      - alert: LevadaCopyIsBehind
        expr: levada_partition_lag_entries > 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A copy of partition {{ $labels.partition }} is far behind"
          action: "Until it has caught up no other node may fail. Look at its disk and its network."
      - alert: LevadaMessagesWait
        expr: levada_queue_oldest_message_age_seconds > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.queue }} wait for more than a quarter of an hour"
          action: "`levada queues show {{ $labels.queue }}`: nobody receives, or not enough."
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
          summary: "The disk of {{ $labels.instance }} takes more than 50 ms for a sync"
          action: "Each send waits for it. Look at what else writes there."
      - alert: LevadaRequestsFail
        expr: sum by (instance) (rate(levada_requests_total{result="failed"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests fail at {{ $labels.instance }}"
          action: "Its log says why, with the ids that callers have."
