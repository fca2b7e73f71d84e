//! `query`: limits and resources for queries. Limits use Tempo's names and most of its defaults.

use takt_model::{ByteSize, Secret};
use takt_query::{MetricsSettings, SearchSettings, Settings, TraceByIdSettings};
use takt_server::auth::TokenSecret;

use super::{MultitenancyConfig, ServerConfig};
use crate::config::fields::SectionReader;
use crate::config::secrets::PublicAddresses;

pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
    multitenancy: &MultitenancyConfig,
) -> Settings {
    let defaults = Settings::default();
    fields.section("query", "Limits and resources for queries.", |fields| {
        let max_query_expression_size_bytes = fields.size("max_query_expression_size_bytes", defaults.max_query_expression_size_bytes, "Maximum length of a TraceQL query. A longer query is rejected before parsing. URLs are limited to 65,534 bytes, so POST longer queries as a form (`application/x-www-form-urlencoded`) with the same parameters.");
        let memory = fields.value_or(
            "max_memory",
            server.memory_divided_by(4),
            "a quarter of `server.max_memory`",
            "Memory limit for all queries together. A query that would exceed it waits up to five seconds, and then fails with an error. Each tenant gets a share of this memory. A tenant can use more than its share only if a quarter of the total stays free.",
        );
        let one = fields.value_or(
            "max_memory_per_query",
            ByteSize(memory.0 / 2),
            "half of `max_memory`",
            "Memory limit for one query. A query that would exceed it fails with an error.",
        );
        let kept = fields.value_or(
            "job_cache_bytes",
            server.memory_divided_by(16),
            "a 16th of `server.max_memory`",
            "Memory for caching the results of query jobs, so that repeated queries skip that work. 0 disables this in-process cache.",
        );
        let index = fields.value_or(
            "trace_index_bytes",
            server.memory_divided_by(32),
            "a 32nd of `server.max_memory`",
            "Limit for one query on finding the traces whose spans are in several places and that the index does not list yet. It applies to memory, 15 bytes for each unindexed trace, and to the bytes that the query reads for this. Beyond it, results are marked as partial.",
        );
        let _: Option<ByteSize> = fields.optional_value("seen_cache_bytes", "none", "Has no effect. Takt accepts it so that existing configurations stay valid.");
        let job: ByteSize = fields.value("target_bytes_per_job", ByteSize(defaults.target_bytes_per_job), "Target size of one query job, in stored bytes. Takt splits a query into jobs, and each job reads a part of one block.");
        let max_grpc_streaming_packet_size = fields.size("max_grpc_streaming_packet_size", defaults.max_grpc_streaming_packet_size, "Maximum size of a message in a streamed response. A single larger item is still sent, and the result of an instant query is never split.");
        let querier_token = read_querier_token(fields);
        Settings {
            multitenancy_enabled: multitenancy.enabled,
            multi_tenant_queries_enabled: fields.value("multi_tenant_queries_enabled", defaults.multi_tenant_queries_enabled, "Whether one query can read several tenants, using `X-Scope-OrgID: a|b`."),
            http_api_prefix: fields
                .optional_value("http_api_prefix", "none", "Prefix for every `/api` path, such as `/tempo`.")
                .unwrap_or_default(),
            api_timeout: fields.value("api_timeout", defaults.api_timeout, "Query timeout. 0 means no limit."),
            max_query_expression_size_bytes,
            max_outstanding_per_tenant: fields.value("max_outstanding_per_tenant", defaults.max_outstanding_per_tenant, "Maximum number of queries in progress per tenant. Further queries are rejected with HTTP 429."),
            max_condition_groups_per_tag_query: fields.value("max_condition_groups_per_tag_query", defaults.max_condition_groups_per_tag_query, "Limits the complexity of the `q` filter in a query for tag names or values. Takt rewrites the filter as a list of alternatives joined by OR, and rejects the query if there are more than this number."),
            concurrent_blocks: fields.value("concurrent_blocks", defaults.concurrent_blocks, "Number of parts of blocks (row groups) that one query reads concurrently. Higher values hide object store latency; lower values save memory."),
            workers: fields.value_or(
                "workers",
                fields.context().processors,
                "number of processors",
                "Maximum number of query jobs that use a CPU at the same time. It keeps queries from starving ingestion.",
            ),
            journal_wait: fields.value("journal_wait", defaults.journal_wait, "Maximum time that a query waits for previously acknowledged spans to become searchable."),
            memory_bytes: memory.as_usize(),
            query_memory_bytes: one.as_usize(),
            job_cache_bytes: kept.as_usize(),
            trace_index_bytes: index.as_usize(),
            target_bytes_per_job: job.0.max(1),
            max_retries: fields.value("max_retries", defaults.max_retries, "Maximum number of attempts, including the first, for a query job that fails with a temporary error."),
            hedge_jobs_at: fields.value("hedge_jobs_at", defaults.hedge_jobs_at, "A job that takes longer than this on another process is also sent to a second process (hedging). At most one job in ten is hedged. 0 disables hedging."),
            max_grpc_streaming_packet_size,
            stream_every: fields.value("stream_every", defaults.stream_every, "Interval between the messages of a streamed response."),
            queriers: read_queriers(fields),
            querier_token,
            querier_timeout: fields.value("querier_timeout", defaults.querier_timeout, "Timeout for one query job on another process."),
            serve_jobs: fields.value("serve_jobs", defaults.serve_jobs, "Whether this process runs query jobs for other processes, on its HTTP and gRPC ports. Unless `auth` is `required`, anyone who can reach those ports can then read every tenant's traces."),
            metrics: read_metrics(fields),
            search: read_search(fields),
            trace_by_id: read_trace_by_id(fields),
            mcp_server_enabled: fields.section(
                "mcp_server",
                "The Model Context Protocol (MCP) server at `/api/mcp`.",
                |fields| fields.value("enabled", defaults.mcp_server_enabled, "Whether to enable the MCP server, which gives language models tools to search traces, fetch traces and list tags."),
            ),
        }
    })
}

/// Reads the token with which this process authenticates to queriers.
fn read_querier_token(fields: &mut SectionReader<'_>) -> Option<TokenSecret> {
    let token: Option<Secret> = fields.optional_value(
        "querier_token",
        "none",
        "Token sent to `queriers` that require authentication. Its access policy needs the `control:node` scope.",
    );
    let querier_token = token
        .as_ref()
        .and_then(|token| TokenSecret::parse(token.reveal()));
    if token.is_some() && querier_token.is_none() {
        fields.reject_field("querier_token", "is not a valid token; a token starts with `takt_` and has about 55 characters. Create one with `takt ctl token create`");
    }
    querier_token
}

fn read_queriers(fields: &mut SectionReader<'_>) -> Vec<String> {
    let given: Option<PublicAddresses> = fields.optional_value("queriers", "none", "Other processes that run query jobs on stored blocks, such as `http://querier-1:9095,http://querier-2:9095`. If the list is empty, this process runs the jobs.");
    let given = given.map(|addresses| addresses.0).unwrap_or_default();
    let is_url = |address: &&String| {
        ["http://", "https://"]
            .iter()
            .any(|scheme| address.starts_with(scheme))
    };
    if let Some(bare) = given.iter().find(|address| !is_url(address)) {
        fields.reject_field(
            "queriers",
            format!("`{bare}` has no scheme; write `http://{bare}`"),
        );
    }
    given
}

fn read_metrics(fields: &mut SectionReader<'_>) -> MetricsSettings {
    let defaults = MetricsSettings::default();
    fields.section("metrics", "Limits on the results of metrics queries.", |fields| {
        MetricsSettings {
            max_exemplars: fields.value(
                "max_exemplars",
                defaults.max_exemplars,
                "Maximum number of exemplars in a response. A request can set a lower number. 0 disables exemplars.",
            ),
            max_response_series: fields.value(
                "max_response_series",
                defaults.max_response_series,
                "Maximum number of series in a response. A larger result is truncated, and the response says so. 0 means no limit.",
            ),
            max_intervals: fields.value(
                "max_intervals",
                defaults.max_intervals,
                "Maximum number of steps between start and end. A query whose step is too small is rejected. 0 means no limit.",
            ),
            max_groups: fields.value(
                "max_groups",
                defaults.max_groups,
                "Maximum number of groups that the `by()` clause of one metrics function can produce. Further groups are omitted, and the response says so.",
            ),
        }
    })
}

fn read_search(fields: &mut SectionReader<'_>) -> SearchSettings {
    let defaults = SearchSettings::default();
    fields.section("search", "Limits on search results.", |fields| {
        let search = SearchSettings {
            default_result_limit: fields.value(
                "default_result_limit",
                defaults.default_result_limit,
                "Number of traces returned when the request does not set `limit`.",
            ),
            max_result_limit: fields.value(
                "max_result_limit",
                defaults.max_result_limit,
                "Maximum value of `limit`. A request with a larger value is rejected. 0 means no limit.",
            ),
            default_spans_per_span_set: fields.value(
                "default_spans_per_span_set",
                defaults.default_spans_per_span_set,
                "Number of matching spans returned per trace when the request does not set `spss`.",
            ),
            max_spans_per_span_set: fields.value(
                "max_spans_per_span_set",
                defaults.max_spans_per_span_set,
                "Maximum value of `spss`. A request with a larger value is rejected. With 0, only the query's memory limit applies. Tempo's default is 100.",
            ),
        };
        for (name, value, max) in [
            (
                "default_result_limit",
                search.default_result_limit,
                search.max_result_limit,
            ),
            (
                "default_spans_per_span_set",
                search.default_spans_per_span_set,
                search.max_spans_per_span_set,
            ),
        ] {
            if max != 0 && value > max {
                fields.reject_field(
                    name,
                    format!("`{value}` exceeds the configured maximum of {max}"),
                );
            }
        }
        search
    })
}

fn read_trace_by_id(fields: &mut SectionReader<'_>) -> TraceByIdSettings {
    let defaults = TraceByIdSettings::default();
    fields.section(
        "trace_by_id",
        "Settings for fetching a trace by ID.",
        |fields| TraceByIdSettings {
            span_pruning_enabled: fields.value(
                "span_pruning_enabled",
                defaults.span_pruning_enabled,
                "Whether requests can set `span_pruning=true`, which replaces groups of similar spans with summary spans.",
            ),
            span_pruning_enabled_by_default: fields.value(
                "span_pruning_enabled_by_default",
                defaults.span_pruning_enabled_by_default,
                "Whether spans are pruned when a request does not set `span_pruning`.",
            ),
            not_found_after: fields.value(
                "not_found_after",
                defaults.not_found_after,
                "Stops callers with restricted access from using response time to learn whether a hidden trace exists. Takt delays their not-found responses, and their queries that use the index, until this duration, or a multiple of it, has passed. Set it higher than the store's response time. 0 disables the delay.",
            ),
        },
    )
}

/// Checks that there is a token for the queriers if `auth` is `required`. `fields` must be the top level of the file.
pub(super) fn check_querier_token(
    fields: &mut SectionReader<'_>,
    query: &Settings,
    auth: takt_gateway::AuthMode,
) {
    if auth == takt_gateway::AuthMode::Required
        && !query.queriers.is_empty()
        && query.querier_token.is_none()
    {
        fields.reject_field(
            "query.queriers",
            "queriers need a token when `auth` is `required`; set `query.querier_token`",
        );
    }
}
