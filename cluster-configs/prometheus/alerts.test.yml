# Run with `promtool test rules alerts.test.yml`. Each check lists all alerts that are firing at that time.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a lone survivor reports a lost majority, even beside a healthy cluster
    interval: 1m
    input_series:
      - {series: 'levada_member_up{job="levada", instance="a", node="1"}', values: '1+0x5'}
      - {series: 'levada_member_up{job="levada", instance="a", node="2"}', values: '1 0+0x4'}
      - {series: 'levada_member_up{job="levada", instance="a", node="3"}', values: '1 0+0x4'}
      - {series: 'levada_member_up{job="levada-test", instance="b", node="1"}', values: '1+0x5'}
    promql_expr_test:
      - expr: &firing count without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="LevadaMajorityLost", job="levada"}', value: 1}

  - name: a cluster that accepts unsigned requests is reported once, until it enforces
    interval: 1m
    input_series:
      - {series: 'levada_auth_mode{job="levada", instance="a", mode="report"}', values: '1+0x6 0+0x6'}
      - {series: 'levada_auth_mode{job="levada", instance="b", mode="report"}', values: '1+0x6 0+0x6'}
      - {series: 'levada_auth_mode{job="levada", instance="a", mode="enforce"}', values: '0+0x6 1+0x6'}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="LevadaAuthNotEnforced", job="levada", mode="report"}', value: 1}
      - expr: *firing
        eval_time: 13m
        exp_samples: []

  - name: one isolated node is not a lost majority
    interval: 1m
    input_series:
      - {series: 'levada_member_up{job="levada", instance="a", node="1"}', values: '1+0x5'}
      - {series: 'levada_member_up{job="levada", instance="a", node="2"}', values: '0+0x5'}
      - {series: 'levada_member_up{job="levada", instance="a", node="3"}', values: '0+0x5'}
      - {series: 'levada_member_up{job="levada", instance="b", node="1"}', values: '0+0x5'}
      - {series: 'levada_member_up{job="levada", instance="b", node="2"}', values: '1+0x5'}
      - {series: 'levada_member_up{job="levada", instance="b", node="3"}', values: '1+0x5'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []

  - name: half of the members is not a majority
    interval: 1m
    input_series:
      - {series: 'levada_member_up{job="levada", instance="a", node="1"}', values: '1+0x5'}
      - {series: 'levada_member_up{job="levada", instance="a", node="2"}', values: '1+0x5'}
      - {series: 'levada_member_up{job="levada", instance="a", node="3"}', values: '0+0x5'}
      - {series: 'levada_member_up{job="levada", instance="a", node="4"}', values: '0+0x5'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LevadaMajorityLost", job="levada"}', value: 1}

  - name: all nodes are down, with the Helm chart's job name
    interval: 1m
    input_series:
      - {series: 'up{job="levada-peers", instance="a"}', values: '0+0x5'}
      - {series: 'up{job="levada-peers", instance="b"}', values: '1+0x2 0+0x2'}
      - {series: 'up{job="other"}', values: '0+0x5'}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="LevadaNodeIsDown", job="levada-peers", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LevadaNodeIsDown", job="levada-peers", instance="a"}', value: 1}
          - {labels: '{alertname="LevadaNodeIsDown", job="levada-peers", instance="b"}', value: 1}
          - {labels: '{alertname="LevadaMajorityLost", job="levada-peers"}', value: 1}

  - name: a dead member raises one alert
    interval: 1m
    input_series:
      - {series: 'levada_member_dead{instance="a", address="c:7100"}', values: '0+0x2 1+0x2'}
      - {series: 'levada_member_dead{instance="b", address="c:7100"}', values: '0+0x2 1+0x2'}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: []
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LevadaMemberDead", address="c:7100"}', value: 1}

  - name: only a repair that does not finish raises an alert
    interval: 1m
    input_series:
      - {series: 'levada_partitions_under_replicated{namespace="repaired"}', values: '9+0x20 0+0x20'}
      - {series: 'levada_partitions_under_replicated{namespace="blocked"}', values: '9+0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="LevadaPartitionsUnderReplicated", namespace="blocked"}', value: 1}

  - name: a failed task and a gap in a backup fire and resolve
    interval: 1m
    input_series:
      - {series: 'levada_task_failures_total{instance="a"}', values: '0 1x15'}
      - {series: 'levada_backup_gaps{instance="a", kind="full"}', values: '0 2 0x14'}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="LevadaTaskFailed", instance="a"}', value: 1}
          - {labels: '{alertname="LevadaBackupHasGaps"}', value: 1}
      - expr: *firing
        eval_time: 12m
        exp_samples: []

  - name: disk alerts fire and resolve
    interval: 1m
    input_series:
      - {series: 'levada_member_disk_full{instance="a", address="c:7100"}', values: '0 1 1 0'}
      - {series: 'levada_disk_stalled{instance="a"}', values: '0 1 1 0'}
      - {series: 'levada_checkpoints_failing{instance="a"}', values: '0 2 2 0'}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="LevadaDiskFull", address="c:7100"}', value: 1}
          - {labels: '{alertname="LevadaDiskStalled", instance="a"}', value: 1}
          - {labels: '{alertname="LevadaCheckpointsFailing", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 3m
        exp_samples: []

  - name: memory alerts follow the level
    interval: 1m
    input_series:
      - {series: 'levada_memory_level{instance="a"}', values: '0 1 1 2 3 0'}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="LevadaMemoryNearlyFull", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="LevadaMemoryFull", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 5m
        exp_samples: []

  - name: what a member reports about itself is one alert, whichever nodes export it
    interval: 1m
    input_series:
      - {series: 'levada_member_diverged_directories{instance="a", address="c:7100"}', values: '0 1+0x15 0'}
      - {series: 'levada_member_diverged_directories{instance="b", address="c:7100"}', values: '0 1+0x15 0'}
      - {series: 'levada_member_stuck_replicas{instance="a", address="b:7100"}', values: '0 3+0x15 0'}
      - {series: 'levada_member_relayed_peers{instance="a", address="a:7100"}', values: '0 1+0x15 0'}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="LevadaAcknowledgedWritesLost", address="c:7100"}', value: 1}
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="LevadaAcknowledgedWritesLost", address="c:7100"}', value: 1}
          - {labels: '{alertname="LevadaReplicasStuck", address="b:7100"}', value: 1}
          - {labels: '{alertname="LevadaLinkIsRelayed", address="a:7100"}', value: 1}
      - expr: *firing
        eval_time: 17m
        exp_samples: []

  - name: the continuous backup stops
    interval: 1m
    input_series:
      - {series: 'levada_backup_age_seconds{kind="continuous"}', values: '20+0x4 80+60x5'}
      - {series: 'levada_backup_age_seconds{kind="full"}', values: '0+5x10'}
      - {series: 'levada_backup_interval_seconds', values: '15+0x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="LevadaContinuousBackupStale"}', value: 1}

  - name: a long interval or a lagging node does not make the backup stale
    interval: 1m
    input_series:
      - {series: 'levada_backup_age_seconds{kind="continuous", instance="a"}', values: '500+0x10'}
      - {series: 'levada_backup_age_seconds{kind="continuous", instance="b"}', values: '9000+0x10'}
      - {series: 'levada_backup_interval_seconds{instance="a"}', values: '300+0x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []

  - name: the nightly backup stops while the continuous backup works
    interval: 1m
    input_series:
      - {series: 'levada_backup_age_seconds{kind="full"}', values: '900000+60x20'}
      - {series: 'levada_backup_age_seconds{kind="incremental"}', values: '93000+60x20'}
      - {series: 'levada_backup_age_seconds{kind="continuous"}', values: '20+0x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="LevadaScheduledBackupStale"}', value: 1}

  - name: one of two clusters has never been backed up
    interval: 1m
    input_series:
      - {series: 'levada_ready{namespace="a"}', values: '1+0x1560'}
      - {series: 'levada_ready{namespace="b"}', values: '1+0x1560'}
      - {series: 'levada_backup_age_seconds{kind="continuous", namespace="b"}', values: '20+0x1560'}
    promql_expr_test:
      - expr: *firing
        eval_time: 25h
        exp_samples: []
      - expr: *firing
        eval_time: 26h
        exp_samples:
          - {labels: '{alertname="LevadaBackupMissing", namespace="a"}', value: 1}

  - name: storage usage passes 90% of the quota
    interval: 1m
    input_series:
      - {series: 'levada_quota_usage{account="1", quota="stored_bytes"}', values: '90+0x9 95+0x10'}
      - {series: 'levada_quota_limit{account="1", quota="stored_bytes"}', values: '100+0x20'}
      - {series: 'levada_quota_usage{account="2", quota="metadata_bytes"}', values: '90+0x9 95+0x10'}
      - {series: 'levada_quota_limit{account="2", quota="metadata_bytes"}', values: '100+0x20'}
      - {series: 'levada_quota_usage{account="1", quota="connections"}', values: '10+0x20'}
      - {series: 'levada_quota_limit{account="1", quota="connections"}', values: '10+0x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="LevadaStorageQuotaNearlyFull", account="1"}', value: 1}
          - {labels: '{alertname="LevadaMetadataQuotaNearlyFull", account="2"}', value: 1}

  - name: sustained throttling raises an alert, but a burst does not
    interval: 1m
    input_series:
      - {series: 'levada_quota_throttled_total{account="1", quota="connections"}', values: '0+10x20'}
      - {series: 'levada_quota_throttled_total{account="2", quota="connections"}', values: '0 500+0x19'}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="LevadaAccountThrottled", account="1", quota="connections"}', value: 1}

  - name: the object store has an outage
    interval: 1m
    input_series:
      - {series: 'levada_tiering_healthy{instance="a"}', values: '0+0x15 1+0x15'}
      - {series: 'levada_tiering_errors_total{instance="a", operation="read"}', values: '0+1x15 15+0x15'}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="LevadaTieringUnhealthy", instance="a"}', value: 1}
          - {labels: '{alertname="LevadaTieredReadsFailing", instance="a", operation="read"}', value: 1}
      - expr: *firing
        eval_time: 30m
        exp_samples: []

  - name: a single read finds a damaged object
    interval: 1m
    input_series:
      - {series: 'levada_tiering_damaged_reads_total{instance="a"}', values: '0+0x4 1+0x70'}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LevadaTieredObjectDamaged", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 70m
        exp_samples: []

  - name: the scrubber finds lost data, cannot repair a block, and falls behind
    interval: 1m
    input_series:
      - {series: 'levada_scrub_lost{instance="a", target="disk", resource="queue q"}', values: '1+0x70'}
      - {series: 'levada_scrub_findings{instance="a", target="disk", condition="lost"}', values: '1+0x70'}
      - {series: 'levada_scrub_findings{instance="b", target="disk", condition="damaged"}', values: '1+0x70'}
      - {series: 'levada_scrub_findings{instance="c", target="disk", condition="unverified"}', values: '1+0x5 0+0x64'}
      - {series: 'levada_scrub_age_seconds{instance="a", target="disk"}', values: '7300+60x70'}
      - {series: 'levada_scrub_interval_seconds{instance="a", target="disk"}', values: '3600+0x70'}
      - {series: 'levada_scrub_age_seconds{instance="a", target="tiered"}', values: '7300+60x70'}
      - {series: 'levada_scrub_interval_seconds{instance="a", target="tiered"}', values: '7200+0x70'}
      - {series: 'levada_scrub_age_seconds{instance="b", target="disk"}', values: '7300+60x70'}
      - {series: 'levada_scrub_interval_seconds{instance="b", target="disk"}', values: '0+0x70'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LevadaDataLost", instance="a", target="disk", resource="queue q"}', value: 1}
      - expr: *firing
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="LevadaDataLost", instance="a", target="disk", resource="queue q"}', value: 1}
          - {labels: '{alertname="LevadaScrubUnresolved", instance="b", target="disk", condition="damaged"}', value: 1}
          - {labels: '{alertname="LevadaScrubOverdue", instance="a", target="disk"}', value: 1}

  - name: a stopped consumer approaches the retention period, while another node takes over its series
    interval: 1m
    input_series:
      - {series: 'levada_consumer_lag_seconds{instance="a", consumer="stopped"}', values: '43140+60x2 stale'}
      - {series: 'levada_consumer_retention_seconds{instance="a", consumer="stopped"}', values: '86400+0x2 stale'}
      - {series: 'levada_consumer_lag_seconds{instance="b", consumer="stopped"}', values: '_x2 43260+60x500'}
      - {series: 'levada_consumer_retention_seconds{instance="b", consumer="stopped"}', values: '_x2 86400+0x500'}
      - {series: 'levada_consumer_lag_seconds{instance="b", consumer="long-retention"}', values: '86400+60x500'}
      - {series: 'levada_consumer_retention_seconds{instance="b", consumer="long-retention"}', values: '604800+0x500'}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="LevadaConsumerIsBehind", consumer="stopped"}', value: 1}
      - expr: *firing
        eval_time: 434m
        exp_samples:
          - {labels: '{alertname="LevadaConsumerIsBehind", consumer="stopped"}', value: 1}
          - {labels: '{alertname="LevadaConsumerWillLoseRecords", consumer="stopped"}', value: 1}

  - name: a consumer has lost records, and the lag of another stays unknown
    interval: 1m
    input_series:
      - {series: 'levada_consumer_expired_records{instance="a", consumer="abandoned"}', values: '0 7+0x30'}
      - {series: 'levada_consumer_lag_unknown{instance="a", consumer="stuck"}', values: '1+0x31'}
      - {series: 'levada_consumer_lag_unknown{instance="a", consumer="starting"}', values: '1+0x5 0+0x25'}
    promql_expr_test:
      - expr: *firing
        eval_time: 0m
        exp_samples: []
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="LevadaConsumerLostRecords", consumer="abandoned"}', value: 1}
          - {labels: '{alertname="LevadaConsumerLagUnknown", consumer="stuck"}', value: 1}

  - name: a certificate is not renewed
    interval: 1m
    input_series:
      - {series: 'levada_certificate_expiring{instance="a", setting="peers.tls.ca"}', values: '1+0x6'}
      - {series: 'levada_certificate_expiring{instance="b", setting="peers.tls.ca"}', values: '1 0+0x5'}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="LevadaCertificateExpiring", instance="a", setting="peers.tls.ca"}', value: 1}
