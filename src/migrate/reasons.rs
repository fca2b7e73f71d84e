//! Explanations for the Tempo settings that have no equivalent in Takt.

use super::remarks::RemarkKind::{self, Differs, NotNeeded, ToDo, Unsafe, Unsupported};

/// A category, the keys to which it applies, and the explanation. Keys are separated by spaces, and `*` is a wildcard.
pub(super) type SettingExplanation = (RemarkKind, &'static str, &'static str);

/// Explanations by key pattern. The first matching entry applies, also to nested keys that have no entry of their own.
#[rustfmt::skip]
const REASONS: &[SettingExplanation] = &[
    // The process.
    (NotNeeded, "stream_over_http_enabled", "the HTTP port always serves gRPC too"),
    (NotNeeded, "search_enabled metrics_generator_enabled autocomplete_filtering_enabled", "this feature is always available in Takt"),
    (NotNeeded, "usage_report", "Takt sends no usage reports"),
    (NotNeeded, "enable_go_runtime_metrics span_profiling", "this setting applies only to the Go runtime"),
    (Differs, "memory", "Takt uses half the memory of its machine or container, unless `server.max_memory` is set"),
    (Differs, "use_otel_tracer", "Takt traces itself when `telemetry.self_tracing.endpoint` is set"),
    (Unsupported, "internal_server", "`/ready` and `/metrics` are served on the main HTTP port, with its TLS settings"),
    (Unsupported, "server.http_path_prefix", "only the query API can have a prefix; set `query.http_api_prefix`"),
    (Unsupported, "server.*_conn_limit", "Takt has no connection limit; limit connections in a proxy, or limit requests with `requests_per_second`"),
    (Unsupported, "server.tls_min_version server.tls_cipher_suites distributor.receivers.*.tls.m*_version distributor.receivers.*.tls.cipher_suites", "Takt accepts TLS 1.2 and 1.3 with the rustls cipher suites; this is not configurable"),
    (NotNeeded, "distributor.receivers.*.tls.reload_interval distributor.receivers.*.tls.client_ca_file_reload", "Takt reloads certificates when their files change"),
    (NotNeeded, "distributor.receivers.*.tls.ca_file", "Takt verifies client certificates with `client_ca_file`"),
    (Differs, "server.http_server_*_timeout", "Takt's timeouts are `query.api_timeout` (30s) for queries and `receivers.otlp.read_timeout` (30s) for incoming spans"),
    (NotNeeded, "server.grpc_server_max_*_msg_size", "Takt streams responses in small messages, and `receivers.otlp.max_request_bytes` limits the size of incoming requests"),
    (Unsupported, "server.grpc_server_* distributor.receivers.*.keepalive distributor.receivers.*.max_concurrent_streams distributor.receivers.*_buffer_size distributor.receivers.jaeger.*.queue_size distributor.receivers.jaeger.*.workers distributor.receivers.jaeger.*.max_packet_size", "Takt has no connection tuning settings except `receivers.otlp.max_connection_age` (1m)"),
    (Unsupported, "server.log_* distributor.log_* distributor.metric_received_spans query_frontend.log_query_request_headers", "only `telemetry.log.level` controls what Takt logs"),
    (Unsupported, "server.proxy_protocol_enabled", "Takt does not support the PROXY protocol; disable it on the load balancer"),
    (NotNeeded, "server.cluster_validation", "cluster processes authenticate each other with `control.tls`"),
    (NotNeeded, "server.grpc_collect_* server.report_grpc_* server.http_log_* server.trace_request_* server.create_new_traces ingest.kafka.disable_kafka_telemetry", "this setting tunes Tempo's own telemetry"),
    (NotNeeded, "server.*_listen_network server.register_instrumentation", "Takt listens on TCP, and always serves `/metrics`"),

    // Rings, and communication between components.
    (NotNeeded, "memberlist", "processes discover each other through the bucket and communicate on `control.listen_address`"),
    (NotNeeded, "ingester.lifecycler.ring.replication_factor", "Takt does not replicate spans between processes; it writes them to the journal (in a cluster, the bucket or Kafka) before acknowledging them"),
    (NotNeeded, "*.ring *.lifecycler *.partition_ring *.override_ring_key metrics_generator.ring_mode distributor.extend_writes block_builder.assigned_partitions block_builder.partitions_per_instance querier.shuffle_sharding_* querier.query_relevant_ingesters", "there are no rings to configure: the control plane assigns the work"),
    (NotNeeded, "*_client querier.frontend_worker backend_worker.backend_scheduler_addr", "processes discover each other through the control plane, and `control.tls` encrypts their traffic"),
    (NotNeeded, "partition_ring_live_store distributor.*_write_path_enabled querier.query_live_store query_frontend.rf1_after", "this setting only selects between the Tempo 2 and Tempo 3 architectures"),

    // Ingestion.
    (Unsupported, "distributor.receivers.opencensus", "Takt has no OpenCensus receiver; send OTLP, or convert with an OpenTelemetry Collector"),
    (NotNeeded, "distributor.receivers.*.include_metadata", "Takt always reads request headers"),
    (Unsupported, "distributor.receivers.jaeger.remote_sampling", "use head sampling policies instead; see docs/sampling.md"),
    (Differs, "distributor.receivers.kafka.group_id ingest.kafka.consumer_group*", "Takt uses its own consumer groups, so that Tempo still receives every message"),
    (NotNeeded, "distributor.receivers.kafka.protocol_version", "Takt negotiates the protocol version with the brokers"),
    (Unsupported, "distributor.receivers.kafka.header_extraction", "Takt does not copy message headers to attributes"),
    (Unsupported, "distributor.receivers.kafka.auth.kerberos", "Takt does not support Kerberos; see docs/kafka.md for its SASL mechanisms"),
    (Unsupported, "distributor.receivers.kafka.session_timeout distributor.receivers.kafka.heartbeat_interval distributor.receivers.kafka.autocommit distributor.receivers.kafka.metadata distributor.receivers.kafka.message_marking distributor.receivers.kafka.error_backoff distributor.receivers.kafka.*_fetch_* distributor.receivers.kafka.group_* distributor.receivers.kafka.rack_id distributor.receivers.kafka.resolve_*", "Takt has no settings to tune the Kafka receiver's consumer"),
    (Unsupported, "distributor.receivers.*.tls.insecure* distributor.receivers.*.tls.server_name_override", "Takt uses TLS wherever certificates are configured, and always verifies them"),
    (Differs, "distributor.receivers.*.read_timeout distributor.receivers.*.read_header_timeout distributor.receivers.*.write_timeout distributor.receivers.*.idle_timeout", "the only configurable timeout of the receivers is `receivers.otlp.read_timeout`"),
    (Unsupported, "distributor.receivers.*.transport distributor.receivers.*.compression_algorithms distributor.receivers.*.response_headers", "the transport, encodings and response headers of a receiver are not configurable"),
    (Unsupported, "distributor.receivers.zipkin.cors distributor.receivers.jaeger.*.cors", "of the receivers, only OTLP over HTTP supports CORS"),
    (NotNeeded, "distributor.receivers.*.metrics_url_path distributor.receivers.*.logs_url_path", "Takt receives only traces"),
    (NotNeeded, "distributor.retry_after_on_resource_exhausted", "rejected requests include a retry hint unless the `ingestion.retry_info_enabled` override is off"),
    (NotNeeded, "distributor.kafka_config", "`ingest.kafka` configures Kafka for all roles"),
    (Unsupported, "distributor.artificial_delay", "Takt cannot add an artificial delay to responses"),
    (NotNeeded, "distributor.usage distributor.cost_attribution", "`/usage_metrics` is served for tenants with the override `cost_attribution.dimensions`"),
    (Unsafe, "distributor.forwarders.*.filter.traces.spanevent", "Takt cannot filter span events, so the destination would get all of them; filter them in a Collector in between, and remove this setting"),
    (NotNeeded, "distributor.forwarders.*.backend", "forwarders use OTLP over gRPC unless `protocol` is `http`"),
    (Unsupported, "ingest.kafka.sasl_oauth* ingest.kafka.sasl_msk*", "Takt gets OAuth tokens only from a token endpoint, and AWS credentials only from its environment; see docs/kafka.md"),
    (NotNeeded, "ingest.kafka.sasl_username ingest.kafka.sasl_password distributor.receivers.kafka.auth.sasl.username distributor.receivers.kafka.auth.sasl.password distributor.receivers.kafka.auth.sasl.aws_msk", "the selected SASL mechanism does not use this setting in Takt"),
    (Unsupported, "ingest.kafka.tls_server_name ingest.kafka.tls_insecure_skip_verify ingest.kafka.tls_min_version ingest.kafka.tls_cipher_suites", "Takt always verifies broker host names, and uses the default TLS versions and ciphers"),
    (Unsupported, "ingest.kafka.client_rack", "Takt has no separate rack setting; it sends `control.zone` as the rack"),
    (NotNeeded, "ingest.kafka.dial_timeout ingest.kafka.*_offset_* ingest.kafka.*consumer_lag_at_startup", "a live store is ready when it has read its partitions"),
    (Differs, "ingest.kafka.auto_create_topic_default_partitions", "Takt adds partitions to the topic when you increase their number with `takt ctl ring update`; see docs/kafka.md"),
    (Differs, "*.max_block_bytes", "Takt limits blocks by the memory that their spans use: see `ingest.max_block_bytes`, and `compaction.memory_bytes` for compaction"),
    (NotNeeded, "ingester live_store block_builder", "Takt keeps recent spans until they are stored in a block; the `ingest` section controls when blocks are flushed"),

    // Blocks.
    (NotNeeded, "storage.trace.wal", "Takt's write-ahead journal is in `data_dir`"),
    (Unsupported, "*parquet_dedicated_columns", "Takt's native format gives every frequent attribute its own column automatically. In Tempo's block formats, Takt can read all dedicated columns, but it writes only Tempo's default dedicated columns"),
    (NotNeeded, "storage.trace.block", "Takt has no block tuning settings; the `block_format` override selects each tenant's format"),
    (NotNeeded, "storage.trace.pool storage.trace.search", "`query.concurrent_blocks` and `query.max_memory` limit reads"),
    (NotNeeded, "storage.trace.blocklist_poll_* storage.trace.empty_tenant_deletion_*", "this setting tunes Tempo's blocklist polling"),
    (NotNeeded, "storage.trace.s3.sse.kms_key_id", "only `type: SSE-KMS` uses this key"),
    (Unsafe, "storage.trace.s3.sse", "Takt supports `type: SSE-S3`, and `type: SSE-KMS` with `kms_key_id`, but no encryption context or customer-provided key (SSE-C); use one of these two types, and remove this setting"),
    (Unsupported, "storage.trace.s3.tls_* storage.trace.s3.insecure_skip_verify storage.trace.gcs.insecure", "Takt always verifies the store's certificate with the system's CA certificates and `storage.tls_ca_path`, and sends no client certificate"),
    (Differs, "storage.trace.s3.storage_class", "new blocks use the bucket's default storage class, and compacted blocks use `storage.merged_class`"),
    (Unsupported, "storage.trace.s3.tags storage.trace.s3.metadata storage.trace.gcs.object_*", "Takt does not set tags or metadata on objects"),
    (Unsupported, "storage.trace.s3.signature_v2", "Takt supports only AWS Signature Version 4"),
    (NotNeeded, "storage.trace.s3.native_aws_auth_enabled storage.trace.azure.use_managed_identity storage.trace.azure.use_federated_token", "without an access key, Takt uses the identity in its environment, or else the machine's identity"),
    (NotNeeded, "storage.trace.azure.user_assigned_id", "Tempo uses this ID only for a managed identity"),
    (Differs, "storage.trace.s3.enable_dual_stack", "set `storage.s3.endpoint` to a dual-stack endpoint"),
    (NotNeeded, "storage.trace.*.hedge_* storage.trace.*buffer* storage.trace.*.part_size storage.trace.*.list_blocks_concurrency storage.trace.*.retry_* storage.trace.*.max_retries storage.trace.azure.use_v2_sdk", "this setting tunes Tempo's object store client"),
    (Differs, "*.compaction.compaction_cycle", "Takt checks for compaction work every `compaction.cycle` (5m)"),
    (NotNeeded, "compactor backend_scheduler backend_worker", "this setting tunes Tempo's compactor; configure Takt's in the `compaction` section (docs/maintenance.md)"),

    // Caches.
    (NotNeeded, "cache.background storage.trace.background_cache storage.trace.cache_m* storage.trace.bloom", "this setting tunes how Tempo writes to its caches"),
    (NotNeeded, "*.memcached.consistent_hash *.memcached.max_idle_conns *.memcached.update_interval *.memcached.circuit_breaker_* *.redis.pool_size *.redis.idle_timeout *.redis.max_connection_age *.redis.conn_max_* *.redis.min_idle_conns *.memcached.min_idle_conns_*", "Takt has no settings for cache connection pools or hashing"),
    (Differs, "*.memcached.connect_timeout", "Takt has a single `timeout` for each cache"),
    (Unsupported, "*.redis.route_* *.redis.read_only *.redis.max_redirects", "the routing of commands in a Redis Cluster is not configurable"),
    (Unsupported, "*.redis.tls_* *.memcached.tls_*", "Takt supports only `tls_enabled` and `tls_ca_path` for Redis, and no TLS for memcached"),

    // Queries.
    (Unsafe, "query_frontend.url_deny_list", "Takt has no URL deny list and would serve these requests; block them in a proxy or with the `routing.off` override, and remove this setting"),
    (Unsupported, "query_frontend.*_slo query_frontend.*_slo.*", "Takt has no settings for query SLOs"),
    (Unsupported, "query_frontend.trace_by_id.external_enabled querier.trace_by_id.external querier.search.external_*", "to query another Tempo or Takt, configure it as a cell; see docs/tenants.md"),
    (NotNeeded, "query_frontend.query_end_cutoff query_frontend.*.query_backend_after query_frontend.*.query_ingesters_until", "queries see all acknowledged spans, whether recent or stored in blocks"),
    (Differs, "querier.*query_timeout query_frontend.search.timeout metrics_generator.query_timeout", "`query.api_timeout` (30s) applies to the whole query"),
    (Differs, "query_frontend.metrics.exemplars", "`query.metrics.max_exemplars` limits the exemplars of a query"),
    (NotNeeded, "query_frontend.allowed_headers query_frontend.querier_forget_delay metrics_generator.disable_grpc", "this setting concerns only the traffic between Tempo's components"),
    (Differs, "querier.max_concurrent_queries", "`query.workers` limits concurrent query jobs, by default to one per processor"),
    (NotNeeded, "querier query_frontend.*_shards query_frontend.*concurrent_jobs query_frontend.*.blocks_per_shard query_frontend.*target_bytes_per_job query_frontend.*.hedge_* query_frontend.metrics.interval query_frontend.max_batch_size query_frontend.response_consumers query_frontend.weights query_frontend.skip_ast_transformations", "this setting tunes how Tempo splits queries into jobs"),

    // Metrics from spans.
    (NotNeeded, "*local_blocks* metrics_generator.traces_*storage", "TraceQL metrics queries read the same spans as searches"),
    (NotNeeded, "metrics_generator.storage.path metrics_generator.storage.wal metrics_generator.storage.remote_write_flush_deadline", "Takt queues samples in `data_dir`, where they survive a restart"),
    (Unsupported, "metrics_generator.storage.remote_write_add_org_id_header", "Takt always sends the `X-Scope-OrgID` header"),
    (NotNeeded, "metrics_generator.*.send_exemplars metrics_generator.*.send_native_histograms", "Takt always sends exemplars and native histograms when it has any"),
    (NotNeeded, "metrics_generator.*.queue_config metrics_generator.*.metadata_config metrics_generator.processor.*.workers metrics_generator.processor.*.max_items metrics_generator.ingest_concurrency *metrics_generator_send_*", "`metrics_generator.max_memory` and `metrics_generator.storage.max_bytes` limit the generator's queues"),
    (Unsafe, "metrics_generator.*.write_relabel_configs", "Takt does not apply relabeling rules, so it would also send what Tempo drops with them; apply the rules in a proxy or at the destination, and remove this setting"),
    (ToDo, "metrics_generator.*.remote_write.*.headers", "Takt sends the tenant as `X-Scope-OrgID`; set other headers in the `metrics_generator.remote_write_headers` override with `takt ctl overrides change`"),
    (Unsupported, "metrics_generator.*.tls_config metrics_generator.*.sigv4 metrics_generator.*.oauth2 metrics_generator.*.azuread metrics_generator.*.google_iam metrics_generator.*.proxy_* metrics_generator.*.no_proxy metrics_generator.*.http_headers metrics_generator.*.enable_http2 metrics_generator.*.follow_redirects metrics_generator.*.round_robin_dns", "remote write supports only `authorization` and `ca_file`; use a proxy for other options"),
    (Unsupported, "metrics_generator.registry.max_label_*", "Takt always truncates label values at 2,048 bytes"),
    (Unsupported, "metrics_generator.processor.service_graphs.database_name_attributes", "the attributes that identify a database are not configurable"),
    (Differs, "metrics_generator.processor.*.subprocessors", "select single metrics with the `metrics_generator.processors` override, such as `span-metrics-count`"),
    (NotNeeded, "metrics_generator.codec metrics_generator.leave_consumer_group_on_shutdown metrics_generator.skip_stale_backlog_on_startup", "the generator reads Takt's own journal and always processes the whole backlog"),
    (NotNeeded, "metrics_generator.limiter_type", "Takt enforces both `max_active_series` and `max_active_entities`"),

    // Overrides.
    (ToDo, "overrides.per_tenant_override_config", "Takt stores overrides in the control plane; convert this file with `takt migrate overrides`"),
    (ToDo, "overrides.user_configurable_overrides", "if tenants have user-configurable overrides, copy the `overrides/` directory from their bucket and pass its files to `takt migrate overrides`; tenants then change them through the admin API"),
    (NotNeeded, "overrides.per_tenant_override_period overrides.enable_legacy_overrides", "Takt does not read an overrides file"),
    (Differs, "read.max_condition_groups_per_tag_query", "`query.max_condition_groups_per_tag_query` in Takt's configuration file applies to all tenants"),
    (Differs, "read.span_pruning_enabled", "`query.trace_by_id.span_pruning_enabled_by_default` in Takt's configuration file applies to all tenants"),
    (Unsupported, "*read.query_budget *read.max_*_scanned_bytes *read.min_*_duration *read.metrics_extrapolate", "Takt has no such override; see docs/tenants.md for its limits on queries"),
    (NotNeeded, "*max_search_bytes_per_trace", "this setting has no effect in Tempo 2 either"),
];

/// Space-separated patterns of the Tempo sections that have no effect if they are empty, and so need no remark.
const SECTIONS: &str = "server distributor ingester compactor querier query_frontend query_frontend.* metrics_generator \
    metrics_generator.* storage storage.* overrides overrides.* profiles profiles.* memberlist cache cache.* ingest ingest.* live_store \
    block_builder backend_scheduler backend_worker distributor.receivers distributor.forwarders *.protocols *.tls *.cors";

/// Patterns of the settings in Tempo's configuration that may decide which spans are kept or who can read them.
const SENSITIVE: &str =
    "*retention* *auth* *tenan* *tls* *deny* *allow* *encrypt* *filter* overrides.*";

/// Whether it is unsafe to omit an unknown setting at `path` in Tempo's configuration.
pub(super) fn may_affect_retention_or_access(path: &str) -> bool {
    matches_any_pattern(SENSITIVE, path)
}

pub(super) fn explanation_for(path: &str) -> Option<&'static SettingExplanation> {
    REASONS
        .iter()
        .find(|(_, keys, _)| matches_any_pattern(keys, path))
}

/// Whether an empty section at `path` is equivalent to omitting it.
pub(super) fn is_ignorable_when_empty(path: &str) -> bool {
    matches_any_pattern(SECTIONS, path)
}

fn matches_any_pattern(patterns: &str, path: &str) -> bool {
    patterns
        .split(' ')
        .any(|pattern| matches_pattern(pattern, path))
}

fn matches_pattern(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == text;
    };
    text.strip_prefix(first).is_some_and(|text| {
        (0..=text.len()).any(|from| {
            text.get(from..)
                .is_some_and(|end| matches_pattern(rest, end))
        })
    })
}
