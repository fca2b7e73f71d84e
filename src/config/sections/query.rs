//! `query`: what one question may ask for and cost. Limits have Tempo's names and defaults.

use takt_model::ByteSize;
use takt_query::{MetricsSettings, SearchSettings, Settings, TraceByIdSettings};
use takt_server::auth::Secret;

use super::{Multitenancy, Server};
use crate::config::{self, fields::Fields};

pub(super) fn read(
    fields: &mut Fields<'_, '_, '_>,
    server: &Server,
    multitenancy: &Multitenancy,
) -> Settings {
    fields.section("query", "What one question may ask for and cost.", |fields| {
        let expression: ByteSize = fields.value("max_query_expression_size_bytes", "128KiB", "Longest TraceQL text; a longer one is refused before it is parsed. A URL has room for 65,534 bytes: post longer queries as a form (`application/x-www-form-urlencoded`) with the same parameters.");
        let memory = fields.value_or(
            "max_memory",
            server.share(4),
            "a quarter of `server.max_memory`",
            "What all queries together may hold; one that needs more fails and says so. Of several tenants each has a share of it, and takes more only while a quarter stays free.",
        );
        let one = fields.value_or(
            "max_memory_per_query",
            ByteSize(memory.0 / 2),
            "half of `max_memory`",
            "What one query may hold; one that needs more fails and says so.",
        );
        let kept = fields.value_or(
            "job_cache_bytes",
            server.share(64),
            "a 64th of `server.max_memory`",
            "What is kept of the answers of pieces of queries, so that the same question is not asked again. 0 keeps nothing in this process.",
        );
        let index = fields.value_or(
            "trace_index_bytes",
            server.share(32),
            "a 32nd of `server.max_memory`",
            "For knowing which blocks hold which trace, about 25 bytes a stored trace. When it is full, the parts of a trace that lie furthest from the time asked for do not find the others, and answers say so.",
        );
        let seen = fields.value_or(
            "seen_cache_bytes",
            server.share(16),
            "a 16th of `server.max_memory`",
            "What is kept of blocks for callers who see a part of the spans, so that their next question need not find that out again. 0 keeps nothing.",
        );
        let job: ByteSize = fields.value("target_bytes_per_job", "100MiB", "Row groups of a block that are asked as one piece, in stored bytes.");
        let packet: ByteSize = fields.value("max_grpc_streaming_packet_size", "1MiB", "Largest message of a streamed answer, unless one item alone is larger.");
        let querier_token = querier_token(fields);
        Settings {
            multitenancy_enabled: multitenancy.enabled,
            multi_tenant_queries_enabled: fields.value("multi_tenant_queries_enabled", "true", "Whether `X-Scope-OrgID: a|b` reads several tenants at once."),
            http_api_prefix: fields
                .optional("http_api_prefix", "none", "Stands before every `/api` path, such as `/tempo`.")
                .unwrap_or_default(),
            api_timeout: fields.value("api_timeout", "30s", "How long a query may take; then it fails and says so. 0 is no bound."),
            max_query_expression_size_bytes: expression.as_usize(),
            max_outstanding_per_tenant: fields.value("max_outstanding_per_tenant", "2000", "Queries of one tenant that may be under way; further ones are refused with 429."),
            max_condition_groups_per_tag_query: fields.value("max_condition_groups_per_tag_query", "20", "Alternatives the `q` of a tags query may expand to; a larger one matches everything."),
            concurrent_blocks: fields.value("concurrent_blocks", "8", "Blocks one query reads at once, a row group of each and up to three further ones; more hide the latency of an object store, fewer save memory."),
            workers: fields.value_or(
                "workers",
                fields.surroundings().processors,
                "number of processors",
                "Pieces of queries that may use a processor at once, so that taking spans in is not starved.",
            ),
            journal_wait: fields.value("journal_wait", "250ms", "How long a query waits at most until everything acknowledged before it can be found."),
            memory_bytes: memory.as_usize(),
            query_memory_bytes: one.as_usize(),
            job_cache_bytes: kept.as_usize(),
            trace_index_bytes: index.as_usize(),
            seen_bytes: seen.as_usize(),
            target_bytes_per_job: job.0.max(1),
            max_retries: fields.value("max_retries", "2", "How often a piece of a query is tried when it failed for a reason that may pass."),
            hedge_jobs_at: fields.value("hedge_jobs_at", "5s", "A piece of a query that another process takes longer for is given to a second one as well, of ten pieces one at most. 0 is never."),
            max_grpc_streaming_packet_size: packet.as_usize(),
            stream_every: fields.value("stream_every", "500ms", "Time between two messages of a streamed answer."),
            queriers: queriers(fields),
            querier_token,
            querier_timeout: fields.value("querier_timeout", "30s", "How long another process may take for one piece."),
            serve_jobs: fields.value("serve_jobs", "false", "Whether this process runs pieces of queries for others, on its HTTP and gRPC ports. Unless `auth` is `required`, whoever reaches those can then read every tenant."),
            metrics: metrics(fields),
            search: search(fields),
            trace_by_id: trace_by_id(fields),
            mcp_server_enabled: fields.section(
                "mcp_server",
                "The server of the Model Context Protocol at `/api/mcp`.",
                |fields| fields.value("enabled", "false", "Whether language models may use searches, traces and tags as tools."),
            ),
        }
    })
}

/// Shown to queriers.
fn querier_token(fields: &mut Fields<'_, '_, '_>) -> Option<Secret> {
    let token: Option<config::Secret> = fields.optional(
        "querier_token",
        "none",
        "Shown to them, where they ask who calls: of a policy with the scope `control:node`.",
    );
    let querier_token = token
        .as_ref()
        .and_then(|token| Secret::read(token.reveal()));
    if token.is_some() && querier_token.is_none() {
        fields.refuse("querier_token", "is no token: `takt ctl token create` shows one, of about 55 letters, that begins with `takt_`");
    }
    querier_token
}

fn queriers(fields: &mut Fields<'_, '_, '_>) -> Vec<String> {
    let given: Option<Vec<String>> = fields.optional("queriers", "none", "Other processes that run pieces of queries on stored spans, such as `http://querier-1:9095,http://querier-2:9095`; without any, this one does.");
    let given = given.unwrap_or_default();
    let is_url = |address: &&String| {
        ["http://", "https://"]
            .iter()
            .any(|scheme| address.starts_with(scheme))
    };
    if let Some(bare) = given.iter().find(|address| !is_url(address)) {
        fields.refuse(
            "queriers",
            format!("`{bare}` lacks its scheme: write `http://{bare}`"),
        );
    }
    given
}

fn metrics(fields: &mut Fields<'_, '_, '_>) -> MetricsSettings {
    fields.section("metrics", "Sizes of the answer of a metrics query.", |fields| {
        MetricsSettings {
            max_exemplars: fields.value(
                "max_exemplars",
                "100",
                "Exemplars in an answer; a request may ask for fewer. 0 is none.",
            ),
            max_response_series: fields.value(
                "max_response_series",
                "0",
                "Series in an answer; more are cut, and the answer says so. 0 is no bound.",
            ),
            max_intervals: fields.value(
                "max_intervals",
                "10000",
                "Intervals between start and end; a smaller step is refused. 0 is no bound.",
            ),
            max_groups: fields.value(
                "max_groups",
                "100000",
                "Groups that one metrics function counts; further ones are left out, and the answer says so.",
            ),
        }
    })
}

fn search(fields: &mut Fields<'_, '_, '_>) -> SearchSettings {
    fields.section("search", "Sizes of a search's answer.", |fields| {
        let search = SearchSettings {
            default_result_limit: fields.value(
                "default_result_limit",
                "20",
                "Traces in an answer when the request does not say `limit`.",
            ),
            max_result_limit: fields.value(
                "max_result_limit",
                "262144",
                "Largest `limit`; a larger one is refused. 0 is no bound.",
            ),
            default_spans_per_span_set: fields.value(
                "default_spans_per_span_set",
                "3",
                "Matching spans shown of each trace when the request does not say `spss`.",
            ),
            max_spans_per_span_set: fields.value(
                "max_spans_per_span_set",
                "0",
                "Largest `spss`; a larger one is refused. 0 is no bound but the memory of a query (Tempo's default is 100).",
            ),
        };
        for (name, value, most) in [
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
            if most != 0 && value > most {
                fields.refuse(
                    name,
                    format!("`{value}` is more than the largest that may be asked for, {most}"),
                );
            }
        }
        search
    })
}

fn trace_by_id(fields: &mut Fields<'_, '_, '_>) -> TraceByIdSettings {
    fields.section(
        "trace_by_id",
        "What a trace looks like when asked for by its id.",
        |fields| TraceByIdSettings {
            span_pruning_enabled: fields.value(
                "span_pruning_enabled",
                "false",
                "Whether requests may have like spans put together into summaries (`span_pruning=true`).",
            ),
            span_pruning_enabled_by_default: fields.value(
                "span_pruning_enabled_by_default",
                "false",
                "Whether that is done where a request does not say `span_pruning`.",
            ),
            not_found_after: fields.value(
                "not_found_after",
                "250ms",
                "When somebody who sees a part of the spans is told that there is no such trace, or after a multiple of it: how long the answer takes then does not tell whether there is one, if the store answers within less. 0 is at once.",
            ),
        },
    )
}

/// `fields` are those of the whole file.
pub(super) fn check(fields: &mut Fields<'_, '_, '_>, query: &Settings, auth: takt_gateway::Auth) {
    if auth == takt_gateway::Auth::Required
        && !query.queriers.is_empty()
        && query.querier_token.is_none()
    {
        fields.refuse(
            "query.queriers",
            "ask who calls them where `auth` is `required`: set `query.querier_token`",
        );
    }
}
