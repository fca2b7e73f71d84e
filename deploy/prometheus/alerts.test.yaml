# promtool test rules deploy/prometheus/alerts.test.yaml
# Each test checks that the alert is silent one minute before it fires, and includes series that must not trigger it.
rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="takt", instance="a"}', values: 1x9 0x20 }
      - { series: 'up{job="takt", instance="b"}', values: 0x30 }
      - { series: 'up{job="node", instance="a"}', values: 1x30 }
    alert_rule_test:
      - { alertname: TaktUnreachable, eval_time: 14m, exp_alerts: [] }
      - alertname: TaktUnreachable
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "Prometheus cannot scrape any Takt process."
              runbook: docs/runbooks.md#taktunreachable

  - interval: 1m
    input_series:
      - { series: 'up{job="tracing/takt", instance="a"}', values: 1x9 0x20 }
      - { series: 'up{job="takt", instance="restarted"}', values: 1x9 0x3 1x16 }
      - { series: 'up{job="kontakt", instance="a"}', values: 0x30 }
    alert_rule_test:
      - { alertname: TaktProcessDown, eval_time: 14m, exp_alerts: [] }
      - alertname: TaktProcessDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, job: tracing/takt }
            exp_annotations:
              summary: "Prometheus cannot scrape a."
              runbook: docs/runbooks.md#taktprocessdown

  - interval: 1m
    input_series:
      - { series: 'takt_problems{job="takt", instance="a", kind="disk_full"}', values: 0x9 1x20 }
      - { series: 'takt_problems{job="takt", instance="a", kind="no_view"}', values: 0x9 1x3 0x16 }
      - { series: 'takt_problems{job="takt", instance="a", kind="clock"}', values: 0x30 }
    alert_rule_test:
      - { alertname: TaktProblemReported, eval_time: 14m, exp_alerts: [] }
      - alertname: TaktProblemReported
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, job: takt, kind: disk_full }
            exp_annotations:
              summary: "a reports a problem of the kind `disk_full`."
              runbook: docs/runbooks.md#taktproblemreported

  # The failure continues while another process takes over the ruler.
  - interval: 1m
    input_series:
      - { series: 'takt_problems{job="takt", instance="a", kind="rule_delivery"}', values: 0x9 1x2 0x17 }
      - { series: 'takt_problems{job="takt", instance="b", kind="rule_delivery"}', values: 0x12 1x7 0x9 }
    alert_rule_test:
      - { alertname: TaktRuleDeliveryFailing, eval_time: 14m, exp_alerts: [] }
      - alertname: TaktRuleDeliveryFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, job: takt }
            exp_annotations:
              summary: "A receiver does not accept the alerts or recorded samples of Takt's rules."
              runbook: docs/runbooks.md#taktruledeliveryfailing
      - { alertname: TaktProblemReported, eval_time: 19m, exp_alerts: [] }
      - { alertname: TaktRuleDeliveryFailing, eval_time: 22m, exp_alerts: [] }

  - interval: 1m
    input_series:
      - { series: 'takt_canary_failures_total{job="takt", instance="a", kind="kept", check="search"}', values: 0x9 1+1x20 }
      - { series: 'takt_canary_failures_total{job="takt", instance="a", kind="kept", check="by_id"}', values: 0x9 1x20 }
    alert_rule_test:
      - { alertname: TaktCanaryFailing, eval_time: 19m, exp_alerts: [] }
      - alertname: TaktCanaryFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: takt, check: search }
            exp_annotations:
              summary: "The canary check `search` keeps failing."
              runbook: docs/runbooks.md#taktcanaryfailing

  - interval: 1m
    input_series:
      - { series: 'takt_receive_refused_requests_total{job="takt", instance="a", reason="JOURNAL_FULL"}', values: 0x9 9+9x20 }
      - { series: 'takt_receive_refused_requests_total{job="takt", instance="a", reason="RECEIVER_BUSY"}', values: 0x9 500x20 }
      - { series: 'takt_receive_refused_requests_total{job="takt", instance="a", reason="REQUEST_MALFORMED"}', values: 0+9x30 }
    alert_rule_test:
      - { alertname: TaktSpansRefused, eval_time: 19m, exp_alerts: [] }
      - alertname: TaktSpansRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, job: takt, reason: JOURNAL_FULL }
            exp_annotations:
              summary: "a is rejecting spans because of a server-side problem: JOURNAL_FULL."
              runbook: docs/runbooks.md#taktspansrefused

  - interval: 1m
    input_series:
      - { series: 'tempo_discarded_spans_total{job="takt", instance="a", tenant="shop", reason="rate_limited"}', values: 0x9 9+9x20 }
      - { series: 'tempo_discarded_spans_total{job="takt", instance="a", tenant="books", reason="credential_rate_limited"}', values: 0x9 9+9x20 }
      - { series: 'tempo_discarded_spans_total{job="takt", instance="a", tenant="shop", reason="journal_full"}', values: 0+9x30 }
    alert_rule_test:
      - { alertname: TaktTenantLimited, eval_time: 24m, exp_alerts: [] }
      - alertname: TaktTenantLimited
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, job: takt, tenant: shop, reason: rate_limited }
            exp_annotations:
              summary: "Spans of tenant shop are being rejected by a limit: rate_limited."
              runbook: docs/runbooks.md#takttenantlimited
          - exp_labels: { severity: warning, job: takt, tenant: books, reason: credential_rate_limited }
            exp_annotations:
              summary: "Spans of tenant books are being rejected by a limit: credential_rate_limited."
              runbook: docs/runbooks.md#takttenantlimited

  - interval: 1m
    input_series:
      - { series: 'tempo_distributor_push_duration_seconds_bucket{job="takt", instance="a", le="1.024"}', values: 0+90x30 }
      - { series: 'tempo_distributor_push_duration_seconds_bucket{job="takt", instance="a", le="4.096"}', values: 0+100x30 }
      - { series: 'tempo_distributor_push_duration_seconds_bucket{job="takt", instance="a", le="+Inf"}', values: 0+100x30 }
      - { series: 'tempo_distributor_push_duration_seconds_bucket{job="takt", instance="b", le="1.024"}', values: 0+995x30 }
      - { series: 'tempo_distributor_push_duration_seconds_bucket{job="takt", instance="b", le="4.096"}', values: 0+1000x30 }
      - { series: 'tempo_distributor_push_duration_seconds_bucket{job="takt", instance="b", le="+Inf"}', values: 0+1000x30 }
    alert_rule_test:
      - { alertname: TaktWritesSlow, eval_time: 15m, exp_alerts: [] }
      - alertname: TaktWritesSlow
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, job: takt }
            exp_annotations:
              summary: "The 99th percentile write latency of a is above 2 s."
              runbook: docs/runbooks.md#taktwritesslow

  - interval: 1m
    input_series:
      - { series: 'takt_journal_damaged_parts_total{job="takt", instance="a"}', values: _x10 1x20 }
      - { series: 'takt_journal_damaged_parts_total{job="takt", instance="b"}', values: 0x30 }
    alert_rule_test:
      - { alertname: TaktJournalDamaged, eval_time: 9m, exp_alerts: [] }
      - alertname: TaktJournalDamaged
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, job: takt }
            exp_annotations:
              summary: "a skipped a damaged part of a journal; acknowledged spans are lost."
              runbook: docs/runbooks.md#taktjournaldamaged

  - interval: 1m
    input_series:
      - { series: 'takt_ingest_store_failures_total{job="takt", instance="a"}', values: 0x9 1+1x20 }
      - { series: 'takt_ingest_store_failures_total{job="takt", instance="b"}', values: 0x9 3x20 }
    alert_rule_test:
      - { alertname: TaktBlocksNotStored, eval_time: 24m, exp_alerts: [] }
      - alertname: TaktBlocksNotStored
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, job: takt }
            exp_annotations:
              summary: "a cannot store blocks, so its journal is growing."
              runbook: docs/runbooks.md#taktblocksnotstored

  - interval: 1m
    input_series:
      - { series: 'takt_ingest_blocks_set_aside_total{job="takt", instance="a"}', values: 0x9 1x20 }
      - { series: 'takt_ingest_blocks_set_aside_total{job="takt", instance="b"}', values: 4x30 }
    alert_rule_test:
      - { alertname: TaktSpansSetAside, eval_time: 9m, exp_alerts: [] }
      - alertname: TaktSpansSetAside
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, job: takt }
            exp_annotations:
              summary: "a could not encode a block; its spans are quarantined and missing from query results."
              runbook: docs/runbooks.md#taktspanssetaside

  - interval: 1m
    input_series:
      - { series: 'takt_compact_blocks_damaged_total{job="takt", instance="a"}', values: 0x9 1x20 }
      - { series: 'takt_store_blocks_unreadable{job="takt", instance="a"}', values: 0x30 }
      - { series: 'takt_store_blocks_unreadable{job="takt-eu", instance="a"}', values: 0x9 2x20 }
    alert_rule_test:
      - { alertname: TaktBlocksDamaged, eval_time: 9m, exp_alerts: [] }
      - alertname: TaktBlocksDamaged
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: takt }
            exp_annotations:
              summary: "Some blocks of takt cannot be read; their spans are missing from query results."
              runbook: docs/runbooks.md#taktblocksdamaged
          - exp_labels: { severity: warning, job: takt-eu }
            exp_annotations:
              summary: "Some blocks of takt-eu cannot be read; their spans are missing from query results."
              runbook: docs/runbooks.md#taktblocksdamaged

  - interval: 1m
    input_series:
      - { series: 'takt_store_poll_failures_total{job="takt", instance="a"}', values: 0x9 1x4 2x4 3x4 4x4 5x4 }
      - { series: 'takt_store_poll_failures_total{job="takt", instance="b"}', values: 0x9 1x24 }
    alert_rule_test:
      - { alertname: TaktBlocklistStale, eval_time: 29m, exp_alerts: [] }
      - alertname: TaktBlocklistStale
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, job: takt }
            exp_annotations:
              summary: "a cannot poll the object store for new blocks."
              runbook: docs/runbooks.md#taktblockliststale

  - interval: 1m
    input_series:
      - { series: 'takt_compact_backlog_seconds{job="takt", instance="a"}', values: 13860+60x30 }
      - { series: 'takt_compact_backlog_seconds{job="takt-eu", instance="a"}', values: 3600x30 }
    alert_rule_test:
      - { alertname: TaktCompactionBehind, eval_time: 24m, exp_alerts: [] }
      - alertname: TaktCompactionBehind
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, job: takt }
            exp_annotations:
              summary: "Compaction in takt is more than four hours behind."
              runbook: docs/runbooks.md#taktcompactionbehind

  - interval: 1m
    input_series:
      - { series: 'tempodb_compaction_errors_total{job="takt", instance="a"}', values: 0x60 1x9 5x9 }
      - { series: 'tempodb_compaction_errors_total{job="takt-eu", instance="a"}', values: 0x60 1x19 }
    alert_rule_test:
      - { alertname: TaktJobsFailing, eval_time: 70m, exp_alerts: [] }
      - alertname: TaktJobsFailing
        eval_time: 71m
        exp_alerts:
          - exp_labels: { severity: warning, job: takt }
            exp_annotations:
              summary: "Compaction, deletion or redaction jobs in takt keep failing."
              runbook: docs/runbooks.md#taktjobsfailing

  - interval: 1m
    input_series:
      - { series: 'tempo_query_frontend_queries_total{job="takt", instance="a"}', values: 0+100x30 }
      - { series: 'tempo_query_frontend_queries_within_slo_total{job="takt", instance="a"}', values: 0+90x30 }
      - { series: 'tempo_query_frontend_queries_total{job="takt-all-fail", instance="a"}', values: 0+100x30 }
      - { series: 'tempo_query_frontend_queries_total{job="takt-well", instance="a"}', values: 0+100x30 }
      - { series: 'tempo_query_frontend_queries_within_slo_total{job="takt-well", instance="a"}', values: 0+97x30 }
      - { series: 'tempo_query_frontend_queries_total{job="takt-idle", instance="a"}', values: 7x30 }
    alert_rule_test:
      - { alertname: TaktQueriesFailing, eval_time: 10m, exp_alerts: [] }
      - alertname: TaktQueriesFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical, job: takt }
            exp_annotations:
              summary: "More than 5% of queries to takt are failing with server errors."
              runbook: docs/runbooks.md#taktqueriesfailing
          - exp_labels: { severity: critical, job: takt-all-fail }
            exp_annotations:
              summary: "More than 5% of queries to takt-all-fail are failing with server errors."
              runbook: docs/runbooks.md#taktqueriesfailing

  - interval: 1m
    input_series:
      - { series: 'takt_generator_requests_total{job="takt", instance="a", endpoint="mimir", outcome="refused"}', values: 0x9 4+4x20 }
      - { series: 'takt_generator_requests_total{job="takt", instance="a", endpoint="mimir", outcome="retried"}', values: 0+4x30 }
    alert_rule_test:
      - { alertname: TaktRemoteWriteLosing, eval_time: 19m, exp_alerts: [] }
      - alertname: TaktRemoteWriteLosing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: takt, endpoint: mimir, outcome: refused }
            exp_annotations:
              summary: "Remote write of span metrics to mimir is losing samples (outcome: refused)."
              runbook: docs/runbooks.md#taktremotewritelosing

  - interval: 1m
    input_series:
      - { series: 'takt_log_leads{job="takt", instance="a"}', values: 1x4 0x25 }
      - { series: 'takt_log_leads{job="takt", instance="b"}', values: 0x4 1x4 0x20 }
    alert_rule_test:
      - { alertname: TaktNoLeader, eval_time: 11m, exp_alerts: [] }
      - alertname: TaktNoLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, job: takt }
            exp_annotations:
              summary: "The control plane of takt has no leader."
              runbook: docs/runbooks.md#taktnoleader

  - interval: 1m
    input_series:
      - { series: 'takt_control_view_age_seconds{job="takt", instance="a"}', values: 1x9 61+60x20 }
      - { series: 'takt_control_view_age_seconds{job="takt", instance="b"}', values: 5x30 }
    alert_rule_test:
      - { alertname: TaktViewStale, eval_time: 14m, exp_alerts: [] }
      - alertname: TaktViewStale
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, job: takt }
            exp_annotations:
              summary: "a is not receiving control plane updates; its tokens and limits may be out of date."
              runbook: docs/runbooks.md#taktviewstale

  - interval: 1m
    input_series:
      - { series: 'takt_cluster_unanswered_logs{job="takt", instance="a"}', values: 0x3 1 0x4 1x20 }
    alert_rule_test:
      - { alertname: TaktJournalUnanswered, eval_time: 11m, exp_alerts: [] }
      - alertname: TaktJournalUnanswered
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, job: takt }
            exp_annotations:
              summary: "No process serves one of the journals of takt; recent spans may be missing from query results."
              runbook: docs/runbooks.md#taktjournalunanswered

  - interval: 1m
    input_series:
      - { series: 'takt_peers_silent{job="takt", instance="a"}', values: 0x9 1x20 }
      - { series: 'takt_peers_silent{job="takt", instance="b"}', values: 0x9 1x5 0x14 }
    alert_rule_test:
      - { alertname: TaktPeerSilent, eval_time: 19m, exp_alerts: [] }
      - alertname: TaktPeerSilent
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, job: takt }
            exp_annotations:
              summary: "a cannot reach some of the other processes in the cluster."
              runbook: docs/runbooks.md#taktpeersilent

  - interval: 1m
    input_series:
      - { series: 'takt_cluster_fenced_total{job="takt", instance="a"}', values: 0x9 1x20 }
      - { series: 'takt_cluster_fenced_total{job="takt", instance="b"}', values: 2x30 }
    alert_rule_test:
      - { alertname: TaktProcessFenced, eval_time: 9m, exp_alerts: [] }
      - alertname: TaktProcessFenced
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, job: takt }
            exp_annotations:
              summary: "a was presumed dead while still running, and another process took over its journal."
              runbook: docs/runbooks.md#taktprocessfenced

  - interval: 1m
    input_series:
      - { series: 'tempo_ingest_group_partition_lag_seconds{job="takt", instance="a", group="live-store", partition="0"}', values: 0x9 90x20 }
      - { series: 'tempo_ingest_group_partition_lag_seconds{job="takt", instance="a", group="live-store", partition="1"}', values: 5x30 }
      - { series: 'tempo_ingest_group_partition_lag_seconds{job="takt", instance="a", group="block-builder", partition="0"}', values: 90x30 }
      - { series: 'tempo_ingest_group_partition_lag_seconds{job="takt", instance="a", group="block-builder", partition="1"}', values: 0x9 1000x20 }
    alert_rule_test:
      - { alertname: TaktPartitionLagging, eval_time: 19m, exp_alerts: [] }
      - alertname: TaktPartitionLagging
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: takt, group: live-store, partition: "0" }
            exp_annotations:
              summary: "A live-store is lagging on Kafka partition 0."
              runbook: docs/runbooks.md#taktpartitionlagging
          - exp_labels: { severity: warning, job: takt, group: block-builder, partition: "1" }
            exp_annotations:
              summary: "A block-builder is lagging on Kafka partition 1."
              runbook: docs/runbooks.md#taktpartitionlagging

  - interval: 1m
    input_series:
      - { series: 'takt_kafka_expired_records_total{job="takt", instance="a"}', values: _x10 700x20 }
      - { series: 'takt_kafka_expired_records_total{job="takt", instance="b"}', values: 0x30 }
    alert_rule_test:
      - { alertname: TaktKafkaRecordsExpired, eval_time: 9m, exp_alerts: [] }
      - alertname: TaktKafkaRecordsExpired
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, job: takt }
            exp_annotations:
              summary: "Kafka deleted records before a read them."
              runbook: docs/runbooks.md#taktkafkarecordsexpired
