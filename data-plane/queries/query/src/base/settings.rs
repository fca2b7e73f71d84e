//! Startup settings of the read path. They use Tempo's names (`query_frontend.*`) where Tempo has an equivalent.

use std::time::Duration;

use takt_policy::secret::TokenSecret;

/// Settings of the read path. Every value is valid; a field's comment says if zero is special.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Whether requests must name their tenant. If false, all data belongs to `single-tenant`.
    pub multitenancy_enabled: bool,
    /// Whether `X-Scope-OrgID: a|b` may read several tenants at once.
    pub multi_tenant_queries_enabled: bool,
    /// Prepended to all `/api/*` paths; empty or like `/tempo`.
    pub http_api_prefix: String,
    /// Timeout of a request; zero means no limit.
    pub api_timeout: Duration,
    /// Maximum length of a query expression, in bytes.
    pub max_query_expression_size_bytes: usize,
    /// Maximum number of concurrent queries per tenant. Further queries are rejected with status 429.
    pub max_outstanding_per_tenant: usize,
    pub search: Search,
    pub trace_by_id: TraceById,
    /// Whether the `/api/mcp` endpoint is enabled.
    pub mcp_server_enabled: bool,
    /// Maximum number of condition groups (`||` alternatives) that the filter `q` of a tag query may expand to.
    pub max_condition_groups_per_tag_query: usize,
    /// Maximum size of a message in a streamed response, in bytes. A single item may exceed it.
    pub max_grpc_streaming_packet_size: usize,
    /// Interval between the messages of a streamed response.
    pub stream_every: Duration,
    /// Maximum number of blocks that a query reads concurrently.
    pub concurrent_blocks: usize,
    /// Target size of the row groups that one job reads, in stored bytes.
    pub target_bytes_per_job: u64,
    /// Maximum number of attempts, including the first, for a job that fails with a transient error.
    pub max_retries: usize,
    /// Time after which a slow job is also sent to a second querier; zero disables hedging.
    pub hedge_jobs_at: Duration,
    /// Size of the cache of job results, in bytes.
    pub job_cache_bytes: usize,
    /// Maximum bytes that one query may hold or read to find the split traces that are not indexed yet.
    pub trace_index_bytes: usize,
    /// Number of worker threads for CPU-intensive work, shared by all queries.
    pub workers: usize,
    /// Maximum time that a query waits for the live store to read the spans that were acknowledged before the query.
    pub journal_wait: Duration,
    /// Memory limit of all queries together, in bytes. With multitenancy, a quarter is reserved for newly active tenants.
    pub memory_bytes: usize,
    /// Memory limit of one query, in bytes.
    pub query_memory_bytes: usize,
    /// Addresses of the remote queriers that run jobs on stored spans. If empty, this process or its cluster peers run the jobs.
    pub queriers: Vec<String>,
    /// The bearer token that is sent to remote queriers.
    pub querier_token: Option<TokenSecret>,
    /// Timeout of one job on another process.
    pub querier_timeout: Duration,
    /// Whether this process runs jobs for other processes.
    pub serve_jobs: bool,
    pub metrics: Metrics,
}

/// Settings of `/api/v2/traces/{id}`.
#[derive(Debug, Clone, Copy)]
pub struct TraceById {
    /// Whether requests may use span pruning.
    pub span_pruning_enabled: bool,
    /// Whether spans are pruned if the request does not specify it.
    pub span_pruning_enabled_by_default: bool,
    /// Under a label policy, "not found" responses are delayed to a multiple of this time, so that timing does not reveal hidden traces.
    pub not_found_after: Duration,
}

/// Settings of `/api/search`.
#[derive(Debug, Clone)]
pub struct Search {
    pub default_result_limit: u32,
    /// Maximum `limit` of a search; zero means no limit.
    pub max_result_limit: u32,
    pub default_spans_per_span_set: u32,
    /// Maximum number of spans per spanset that a search may request; zero means no limit.
    pub max_spans_per_span_set: u32,
}

/// Settings of `/api/metrics/*`.
#[derive(Debug, Clone)]
pub struct Metrics {
    /// Maximum number of exemplars in a response; zero disables exemplars.
    pub max_exemplars: u32,
    /// Maximum number of series in a response; zero means no limit. A truncated response is marked as partial.
    pub max_response_series: u32,
    /// Maximum number of steps in a range query; zero means no limit.
    pub max_intervals: u64,
    /// Maximum number of groups per metrics function. Further groups are omitted, and the response is marked as partial.
    pub max_groups: usize,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            max_exemplars: 100,
            max_response_series: 0,
            max_intervals: 10_000,
            max_groups: 100_000,
        }
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            multitenancy_enabled: false,
            multi_tenant_queries_enabled: true,
            http_api_prefix: String::new(),
            api_timeout: Duration::from_secs(30),
            max_query_expression_size_bytes: 128 << 10,
            max_outstanding_per_tenant: 2000,
            search: Search::default(),
            trace_by_id: TraceById::default(),
            mcp_server_enabled: false,
            max_condition_groups_per_tag_query: 20,
            max_grpc_streaming_packet_size: 1 << 20,
            stream_every: Duration::from_millis(500),
            concurrent_blocks: 8,
            target_bytes_per_job: 100 << 20,
            max_retries: 2,
            hedge_jobs_at: Duration::from_secs(5),
            job_cache_bytes: 32 << 20,
            trace_index_bytes: 64 << 20,
            workers: 4,
            journal_wait: Duration::from_millis(250),
            memory_bytes: 512 << 20,
            query_memory_bytes: 256 << 20,
            queriers: Vec::new(),
            querier_token: None,
            querier_timeout: Duration::from_secs(30),
            serve_jobs: false,
            metrics: Metrics::default(),
        }
    }
}

impl Default for TraceById {
    fn default() -> Self {
        Self {
            span_pruning_enabled: true,
            span_pruning_enabled_by_default: false,
            not_found_after: Duration::from_millis(250),
        }
    }
}

impl Default for Search {
    fn default() -> Self {
        Self {
            default_result_limit: 20,
            max_result_limit: 262_144,
            default_spans_per_span_set: 3,
            max_spans_per_span_set: 0,
        }
    }
}
