# Prometheus alerting rules for Levada. See docs/services/cloudwatch.md for setup.
groups:
  - name: levada
    rules:
      - alert: LevadaNodeIsDown
        expr: up{job="levada"} == 0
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
