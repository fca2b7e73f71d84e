# Alerts for Takt itself. They match Prometheus jobs named `takt…` or `NAMESPACE/takt…`. Use one job per installation.
# `critical`: spans or alerts are lost or rejected, or queries fail. `warning`: investigate within
# the day.
groups:
  - name: takt-processes
    rules:
      - alert: TaktUnreachable
        expr: absent(up{job=~"takt.*|.*/takt.*"} == 1)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot scrape any Takt process."
          runbook: docs/runbooks.md#taktunreachable

      - alert: TaktProcessDown
        expr: up{job=~"takt.*|.*/takt.*"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook: docs/runbooks.md#taktprocessdown

      - alert: TaktProblemReported
        expr: takt_problems{job=~"takt.*|.*/takt.*", kind!="rule_delivery"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports a problem of the kind `{{ $labels.kind }}`."
          runbook: docs/runbooks.md#taktproblemreported

      - alert: TaktRuleDeliveryFailing
        expr: max by (job) (takt_problems{job=~"takt.*|.*/takt.*", kind="rule_delivery"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A receiver does not accept the alerts or recorded samples of Takt's rules."
          runbook: docs/runbooks.md#taktruledeliveryfailing

      - alert: TaktCanaryFailing
        expr: sum by (job, check) (increase(takt_canary_failures_total{job=~"takt.*|.*/takt.*"}[5m])) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "The canary check `{{ $labels.check }}` keeps failing."
          runbook: docs/runbooks.md#taktcanaryfailing

  - name: takt-writes
    rules:
      - alert: TaktSpansRefused
        expr: |
          sum by (job, instance, reason) (
            rate(takt_receive_refused_requests_total{job=~"takt.*|.*/takt.*", reason=~"JOURNAL_BUSY|JOURNAL_FAILED|JOURNAL_FULL|RECEIVER_BUSY"}[5m])
          ) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is rejecting spans because of a server-side problem: {{ $labels.reason }}."
          runbook: docs/runbooks.md#taktspansrefused

      - alert: TaktTenantLimited
        expr: |
          sum by (job, tenant, reason) (
            rate(tempo_discarded_spans_total{job=~"takt.*|.*/takt.*", reason=~"rate_limited|credential_rate_limited|live_traces_exceeded|trace_too_large"}[5m])
          ) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Spans of tenant {{ $labels.tenant }} are being rejected by a limit: {{ $labels.reason }}."
          runbook: docs/runbooks.md#takttenantlimited

      - alert: TaktWritesSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (
            rate(tempo_distributor_push_duration_seconds_bucket{job=~"takt.*|.*/takt.*"}[5m])
          )) > 2
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The 99th percentile write latency of {{ $labels.instance }} is above 2 s."
          runbook: docs/runbooks.md#taktwritesslow

      # Takt finds damage at startup, before the first scrape, so `increase` could miss it.
      - alert: TaktJournalDamaged
        expr: takt_journal_damaged_parts_total{job=~"takt.*|.*/takt.*"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} skipped a damaged part of a journal; acknowledged spans are lost."
          runbook: docs/runbooks.md#taktjournaldamaged

  - name: takt-blocks
    rules:
      - alert: TaktBlocksNotStored
        expr: rate(takt_ingest_store_failures_total{job=~"takt.*|.*/takt.*"}[5m]) > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot store blocks, so its journal is growing."
          runbook: docs/runbooks.md#taktblocksnotstored

      - alert: TaktSpansSetAside
        expr: increase(takt_ingest_blocks_set_aside_total{job=~"takt.*|.*/takt.*"}[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not encode a block; its spans are quarantined and missing from query results."
          runbook: docs/runbooks.md#taktspanssetaside

      - alert: TaktBlocksDamaged
        expr: |
          sum by (job) (increase(takt_compact_blocks_damaged_total{job=~"takt.*|.*/takt.*"}[1h])) > 0
          or max by (job) (takt_store_blocks_unreadable{job=~"takt.*|.*/takt.*"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "Some blocks of {{ $labels.job }} cannot be read; their spans are missing from query results."
          runbook: docs/runbooks.md#taktblocksdamaged

      # Takt polls every five minutes. A single failed poll leaves the 15-minute window before this alert fires.
      - alert: TaktBlocklistStale
        expr: increase(takt_store_poll_failures_total{job=~"takt.*|.*/takt.*"}[15m]) > 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot poll the object store for new blocks."
          runbook: docs/runbooks.md#taktblockliststale

      - alert: TaktCompactionBehind
        expr: max by (job) (takt_compact_backlog_seconds{job=~"takt.*|.*/takt.*"}) > 4 * 3600
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Compaction in {{ $labels.job }} is more than four hours behind."
          runbook: docs/runbooks.md#taktcompactionbehind

      - alert: TaktJobsFailing
        expr: sum by (job) (increase(tempodb_compaction_errors_total{job=~"takt.*|.*/takt.*"}[1h])) > 3
        labels: { severity: warning }
        annotations:
          summary: "Compaction, deletion or redaction jobs in {{ $labels.job }} keep failing."
          runbook: docs/runbooks.md#taktjobsfailing

  - name: takt-reads
    rules:
      # Uses `unless` instead of a ratio, because the series of successful queries is absent while all queries fail.
      - alert: TaktQueriesFailing
        expr: |
          sum by (job) (rate(tempo_query_frontend_queries_total{job=~"takt.*|.*/takt.*"}[5m])) > 0
          unless
            sum by (job) (rate(tempo_query_frontend_queries_within_slo_total{job=~"takt.*|.*/takt.*"}[5m]))
            >= 0.95 * sum by (job) (rate(tempo_query_frontend_queries_total{job=~"takt.*|.*/takt.*"}[5m]))
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "More than 5% of queries to {{ $labels.job }} are failing with server errors."
          runbook: docs/runbooks.md#taktqueriesfailing

      - alert: TaktRemoteWriteLosing
        expr: |
          sum by (job, endpoint, outcome) (
            rate(takt_generator_requests_total{job=~"takt.*|.*/takt.*", outcome=~"refused|dropped"}[5m])
          ) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Remote write of span metrics to {{ $labels.endpoint }} is losing samples (outcome: {{ $labels.outcome }})."
          runbook: docs/runbooks.md#taktremotewritelosing

  - name: takt-cluster
    rules:
      - alert: TaktNoLeader
        expr: max by (job) (takt_log_leads{job=~"takt.*|.*/takt.*"}) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The control plane of {{ $labels.job }} has no leader."
          runbook: docs/runbooks.md#taktnoleader

      - alert: TaktViewStale
        expr: takt_control_view_age_seconds{job=~"takt.*|.*/takt.*"} > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not receiving control plane updates; its tokens and limits may be out of date."
          runbook: docs/runbooks.md#taktviewstale

      - alert: TaktJournalUnanswered
        expr: max by (job) (takt_cluster_unanswered_logs{job=~"takt.*|.*/takt.*"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No process serves one of the journals of {{ $labels.job }}; recent spans may be missing from query results."
          runbook: docs/runbooks.md#taktjournalunanswered

      - alert: TaktPeerSilent
        expr: takt_peers_silent{job=~"takt.*|.*/takt.*"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach some of the other processes in the cluster."
          runbook: docs/runbooks.md#taktpeersilent

      - alert: TaktProcessFenced
        expr: increase(takt_cluster_fenced_total{job=~"takt.*|.*/takt.*"}[30m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} was presumed dead while still running, and another process took over its journal."
          runbook: docs/runbooks.md#taktprocessfenced

      # Block builders have a higher threshold, because queries do not wait for them.
      - alert: TaktPartitionLagging
        expr: |
          max by (job, group, partition) (tempo_ingest_group_partition_lag_seconds{job=~"takt.*|.*/takt.*", group!="block-builder"}) > 60
          or max by (job, group, partition) (tempo_ingest_group_partition_lag_seconds{job=~"takt.*|.*/takt.*", group="block-builder"}) > 900
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A {{ $labels.group }} is lagging on Kafka partition {{ $labels.partition }}."
          runbook: docs/runbooks.md#taktpartitionlagging

      # Takt can detect this at startup, before the first scrape, so `increase` could miss it.
      - alert: TaktKafkaRecordsExpired
        expr: takt_kafka_expired_records_total{job=~"takt.*|.*/takt.*"} > 0
        labels: { severity: critical }
        annotations:
          summary: "Kafka deleted records before {{ $labels.instance }} read them."
          runbook: docs/runbooks.md#taktkafkarecordsexpired
