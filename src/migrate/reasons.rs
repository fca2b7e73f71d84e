//! Why a setting of Tempo has no counterpart.

use super::remarks::Why::{self, Differs, NotBuilt, NotNeeded, ToDo};

/// Which kind of reason, for which keys, and the reason. Keys have spaces between, and `*` stands for anything.
pub(super) type Reason = (Why, &'static str, &'static str);

/// The first that fits counts, also for all within the key that has no reason of its own.
#[rustfmt::skip]
const REASONS: &[Reason] = &[
    // The process.
    (NotNeeded, "stream_over_http_enabled", "the HTTP port always serves gRPC too"),
    (NotNeeded, "search_enabled metrics_generator_enabled autocomplete_filtering_enabled", "that is always there"),
    (NotNeeded, "usage_report", "Takt reports to nobody"),
    (NotNeeded, "enable_go_runtime_metrics span_profiling", "it is about Go's runtime"),
    (Differs, "memory", "Takt takes half of the memory of its machine or container, or `server.max_memory`"),
    (Differs, "use_otel_tracer", "Takt traces itself where `telemetry.self_tracing.endpoint` is set"),
    (NotBuilt, "shutdown_delay", "a stop begins at once; to leave a balancer first, use a `preStop` hook"),
    (NotBuilt, "internal_server", "`/ready` and `/metrics` are on the HTTP port, with its TLS"),
    (NotBuilt, "server.http_path_prefix", "only the API can have a prefix, `query.http_api_prefix`"),
    (NotBuilt, "server.*_conn_limit", "limit connections in a proxy, or requests by `requests_per_second`"),
    (NotBuilt, "server.tls_min_version server.tls_cipher_suites distributor.receivers.*.tls.m*_version distributor.receivers.*.tls.cipher_suites", "Takt takes TLS 1.2 and 1.3 with the ciphers of rustls, and cannot be told to take fewer"),
    (NotBuilt, "distributor.receivers.*.tls.reload_interval distributor.receivers.*.tls.client_ca_file_reload", "certificates are read at the start"),
    (NotNeeded, "distributor.receivers.*.tls.ca_file", "a server checks its clients by `client_ca_file`"),
    (Differs, "server.http_server_*_timeout", "a query may take `query.api_timeout` (30s), a request with spans `receivers.otlp.read_timeout` (30s)"),
    (NotNeeded, "server.grpc_server_max_*_msg_size", "answers are streamed in pieces, and spans are bounded by `receivers.otlp.max_request_bytes`"),
    (NotBuilt, "server.grpc_server_* distributor.receivers.*.keepalive distributor.receivers.*.max_concurrent_streams distributor.receivers.*_buffer_size distributor.receivers.jaeger.*.queue_size distributor.receivers.jaeger.*.workers distributor.receivers.jaeger.*.max_packet_size", "connections cannot be tuned"),
    (NotBuilt, "server.log_* distributor.log_* distributor.metric_received_spans query_frontend.log_query_request_headers", "what is logged is chosen by `telemetry.log.level` alone"),
    (NotBuilt, "server.proxy_protocol_enabled", "a balancer has to pass connections on without the PROXY protocol"),
    (NotNeeded, "server.cluster_validation", "the processes of a cluster know each other by `control.tls`"),
    (NotNeeded, "server.grpc_collect_* server.report_grpc_* server.http_log_* server.trace_request_* server.create_new_traces ingest.kafka.disable_kafka_telemetry", "it tunes what Tempo says about itself"),
    (NotNeeded, "server.*_listen_network server.register_instrumentation", "Takt listens on TCP, and always serves `/metrics`"),

    // Rings, and the ways between components.
    (NotNeeded, "memberlist", "processes find each other in the bucket, and talk on `control.listen_address`"),
    (NotNeeded, "ingester.lifecycler.ring.replication_factor", "spans are not copied: the journal has them before they are acknowledged, in a cluster in the bucket or in Kafka"),
    (NotNeeded, "*.ring *.lifecycler *.partition_ring *.override_ring_key metrics_generator.ring_mode distributor.extend_writes block_builder.assigned_partitions block_builder.partitions_per_instance querier.shuffle_sharding_* querier.query_relevant_ingesters", "there are no rings to configure: the control plane assigns the work"),
    (NotNeeded, "*_client querier.frontend_worker backend_worker.backend_scheduler_addr", "processes learn of each other from the control plane, and `control.tls` encrypts what they say"),
    (NotNeeded, "partition_ring_live_store distributor.*_write_path_enabled querier.query_live_store query_frontend.rf1_after", "it chooses between the architectures of Tempo 2 and 3"),

    // Spans on their way in.
    (NotBuilt, "distributor.receivers.opencensus", "send OTLP, or put a Collector between"),
    (NotNeeded, "distributor.receivers.*.include_metadata", "headers are always read"),
    (NotBuilt, "distributor.receivers.jaeger.remote_sampling", "head policies take its place, see docs/sampling.md"),
    (Differs, "distributor.receivers.kafka.group_id ingest.kafka.consumer_group*", "Takt reads in groups of its own, so that it takes no messages from Tempo"),
    (NotNeeded, "distributor.receivers.kafka.protocol_version", "it is agreed with the brokers"),
    (NotNeeded, "distributor.retry_after_on_resource_exhausted", "refusals carry a retry hint unless the override `ingestion.retry_info_enabled` is off"),
    (NotNeeded, "distributor.kafka_config", "`ingest.kafka` says that for all roles"),
    (NotBuilt, "distributor.artificial_delay", "answers are not held back"),
    (NotNeeded, "distributor.usage distributor.cost_attribution", "`/usage_metrics` is served for tenants with the override `cost_attribution.dimensions`"),
    (NotBuilt, "distributor.forwarders.*.filter.traces.spanevent", "events are not filtered: the copies have all of them"),
    (NotNeeded, "distributor.forwarders.*.backend", "forwarders speak OTLP over gRPC unless `protocol` is `http`"),
    (NotBuilt, "ingest.kafka.sasl_oauth* ingest.kafka.sasl_msk* ingest.kafka.tls_server_name ingest.kafka.tls_insecure_skip_verify ingest.kafka.tls_min_version ingest.kafka.tls_cipher_suites", "Takt shows a name and password or a certificate, and always checks the names of brokers"),
    (NotNeeded, "ingest.kafka.dial_timeout ingest.kafka.*_offset_* ingest.kafka.*consumer_lag_at_startup", "a live store is ready when it has read its partitions"),
    (Differs, "ingest.kafka.auto_create_topic_default_partitions", "the topic grows with the partitions that the control plane has, see docs/kafka.md"),
    (Differs, "*.max_block_bytes", "Takt bounds blocks by the memory that their spans take: `ingest.max_block_bytes`, and `compaction.memory_bytes` for merges"),
    (NotNeeded, "ingester live_store block_builder", "recent spans stay until they are in a block of the store; `ingest` says when that is"),

    // Blocks.
    (NotNeeded, "storage.trace.wal", "the journal is in `data_dir`"),
    (NotBuilt, "*parquet_dedicated_columns", "in Takt's own format every frequent attribute has a column; Tempo's formats are read with any dedicated columns, and written with the default ones"),
    (NotNeeded, "storage.trace.block", "blocks are not tuned; their format is chosen for each tenant, by `block_format`"),
    (NotNeeded, "storage.trace.pool storage.trace.search", "reads are bounded by `query.concurrent_blocks` and `query.max_memory`"),
    (NotNeeded, "storage.trace.blocklist_poll_* storage.trace.empty_tenant_deletion_*", "it tunes Tempo's list of blocks"),
    (ToDo, "storage.trace.s3.sse", "Takt does not ask for encryption: make it the default of the bucket before the first span is written; keys of your own (SSE-C) are not built"),
    (NotBuilt, "storage.trace.s3.tls_* storage.trace.s3.insecure_skip_verify storage.trace.gcs.insecure", "the store's certificate is always checked, by the authorities of the system, and Takt shows none"),
    (Differs, "storage.trace.s3.storage_class", "blocks have the bucket's class, and merged ones `storage.merged_class`"),
    (NotBuilt, "storage.trace.s3.tags storage.trace.s3.metadata storage.trace.gcs.object_*", "objects get no tags or metadata"),
    (NotBuilt, "storage.trace.s3.signature_v2", "requests are signed by version 4"),
    (NotNeeded, "storage.trace.s3.native_aws_auth_enabled storage.trace.azure.use_managed_identity", "without a key, Takt uses the identity of its machine"),
    (NotBuilt, "storage.trace.azure.user_assigned_id storage.trace.azure.use_federated_token", "Takt uses `storage_account_key`, or else the identity of its machine"),
    (Differs, "storage.trace.s3.enable_dual_stack", "name a dual-stack host as `storage.s3.endpoint`"),
    (NotNeeded, "storage.trace.*.hedge_* storage.trace.*buffer* storage.trace.*.part_size storage.trace.*.list_blocks_concurrency storage.trace.*.retry_* storage.trace.*.max_retries", "it tunes Tempo's client of the store"),
    (Differs, "*.compaction.compaction_cycle", "Takt looks for work every `compaction.cycle` (5m)"),
    (NotNeeded, "compactor backend_scheduler backend_worker", "it tunes Tempo's compaction; Takt's has `compaction`, see docs/maintenance.md"),

    // Caches.
    (NotNeeded, "cache.background storage.trace.background_cache storage.trace.cache_m* storage.trace.bloom", "it tunes what Tempo writes into caches"),
    (NotNeeded, "*.memcached.consistent_hash *.memcached.max_idle_conns *.memcached.update_interval *.memcached.circuit_breaker_* *.redis.pool_size *.redis.idle_timeout *.redis.max_connection_age", "pools and hashing are not tuned"),
    (NotBuilt, "*.redis.tls_* *.memcached.tls_*", "Redis is reached by `tls_enabled` and `tls_ca_path` alone, memcached without TLS"),

    // Questions.
    (ToDo, "query_frontend.url_deny_list", "these requests are answered again: refuse them in a proxy, or by the override `routing.off`"),
    (NotBuilt, "query_frontend.*_slo query_frontend.*_slo.*", "objectives cannot be set"),
    (NotBuilt, "query_frontend.trace_by_id.external_enabled querier.trace_by_id.external querier.search.external_*", "another Tempo or Takt is asked as a cell, see docs/routing.md"),
    (NotNeeded, "query_frontend.query_end_cutoff query_frontend.*.query_backend_after query_frontend.*.query_ingesters_until", "a query sees all that was acknowledged, wherever it is"),
    (Differs, "querier.*query_timeout", "the whole query may take `query.api_timeout` (30s)"),
    (Differs, "querier.max_concurrent_queries", "`query.workers` pieces run at once, by default one for each processor"),
    (NotNeeded, "querier query_frontend.*_shards query_frontend.*concurrent_jobs query_frontend.*.blocks_per_shard query_frontend.*target_bytes_per_job query_frontend.*.hedge_* query_frontend.metrics.interval query_frontend.max_batch_size query_frontend.response_consumers query_frontend.weights query_frontend.skip_ast_transformations", "it tunes how Tempo cuts queries into jobs"),

    // Metrics from spans.
    (NotNeeded, "*local_blocks* metrics_generator.traces_*storage", "TraceQL metrics read the same spans as searches"),
    (NotNeeded, "metrics_generator.storage.path metrics_generator.storage.wal metrics_generator.storage.remote_write_flush_deadline", "samples wait in `data_dir`, and outlast a restart"),
    (NotBuilt, "metrics_generator.storage.remote_write_add_org_id_header", "the header cannot be turned off"),
    (NotNeeded, "metrics_generator.*.send_exemplars metrics_generator.*.send_native_histograms", "they are sent when there are any"),
    (NotNeeded, "metrics_generator.*.queue_config metrics_generator.*.metadata_config metrics_generator.processor.*.workers metrics_generator.processor.*.max_items metrics_generator.ingest_concurrency *metrics_generator_send_*", "queues are bounded by `metrics_generator.max_memory` and `metrics_generator.storage.max_bytes`"),
    (ToDo, "metrics_generator.*.write_relabel_configs", "Takt does not relabel, so it sends what these rules drop: do that at the receiver"),
    (ToDo, "metrics_generator.*.remote_write.*.headers", "Takt sends the tenant as `X-Scope-OrgID`; set other headers as the override `metrics_generator.remote_write_headers`, by `takt ctl overrides change`"),
    (NotBuilt, "metrics_generator.*.tls_config metrics_generator.*.sigv4 metrics_generator.*.oauth2 metrics_generator.*.azuread metrics_generator.*.proxy_url", "remote write knows `authorization` and `ca_file`; for more, put a proxy between"),
    (NotBuilt, "metrics_generator.registry.max_label_*", "values of labels are cut at 2,048 bytes"),
    (NotBuilt, "metrics_generator.processor.service_graphs.database_name_attributes", "which attributes name a database cannot be set"),
    (NotNeeded, "metrics_generator.codec metrics_generator.leave_consumer_group_on_shutdown metrics_generator.skip_stale_backlog_on_startup", "the generator reads Takt's own journal, and counts all of a backlog"),
    (NotNeeded, "metrics_generator.limiter_type", "both `max_active_series` and `max_active_entities` hold"),

    // Overrides.
    (ToDo, "overrides.per_tenant_override_config", "overrides are kept in the control plane: `takt migrate overrides` translates that file"),
    (ToDo, "overrides.user_configurable_overrides", "if there are any, copy `overrides/` out of that store and give `takt migrate overrides` its files; tenants change them by the admin API"),
    (NotNeeded, "overrides.per_tenant_override_period overrides.enable_legacy_overrides", "no file of overrides is read"),
    (NotNeeded, "*max_search_bytes_per_trace", "Tempo 2 has no use for it either"),
];

/// Sections that say nothing by being there.
const SECTIONS: &str = "server distributor ingester compactor querier query_frontend query_frontend.* metrics_generator \
    metrics_generator.* storage storage.* overrides overrides.* memberlist cache cache.* ingest ingest.* live_store \
    block_builder backend_scheduler backend_worker distributor.receivers distributor.forwarders *.protocols *.tls *.cors";

pub(super) fn of(path: &str) -> Option<&'static Reason> {
    REASONS.iter().find(|(_, keys, _)| any_fits(keys, path))
}

/// Whether it is the same as if it were not there, when it has no value.
pub(super) fn may_be_blank(path: &str) -> bool {
    any_fits(SECTIONS, path)
}

fn any_fits(patterns: &str, path: &str) -> bool {
    patterns.split(' ').any(|pattern| fits(pattern, path))
}

fn fits(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == text;
    };
    text.strip_prefix(first).is_some_and(|text| {
        (0..=text.len()).any(|from| text.get(from..).is_some_and(|end| fits(rest, end)))
    })
}
