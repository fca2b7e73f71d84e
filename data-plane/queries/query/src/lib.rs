//! The query executor: search, metrics, trace lookup and tag lists over live segments and blocks. It never writes spans.
//!
//! - A query lists the live segments first and the blocks second, and reads every span once.
//! - A result contains every span that was acknowledged before the query, or is marked as partial.
//! - A query uses a limited share of memory and CPU, and stops when its client disconnects.
//!
//! [`Executor`] is the long-lived service, and [`RequestContext`] is the state of one request. A
//! [`TrackedRead`] logs the request, and lets an auditor cancel it. Each
//! operation is a function that takes the context. Start reading at [`plan_search`]. It compiles a
//! request into a `QueryPlan`, for which `jobs::schedule` chooses the stripes to read.
//! `takt-query-api` serves the operations over HTTP and gRPC.
//!
//! The modules are stages. Each imports only from those before it, which `tests/layers.rs` checks:
//! `base`, `plan`, `executor`, `sources`, `jobs`, `merge`, `operations`.
//!
//! `docs/adr/0011-read-path.md` explains where results differ from Tempo's.

mod base;
mod executor;
mod jobs;
mod merge;
mod operations;
mod plan;
mod sources;

pub use base::error::{InvalidRequest, QueryError, TraceDiffError};
pub use base::limits::QueryLimits;
pub use base::metrics::Metrics;
pub use base::response::{
    EncodedTrace, FINE_BUCKETS_HEADER, LIMIT_ONLY_HEADER, NEXT_PAGE_HEADER, PARTIAL_HEADER,
    QueryResponse, WARNING_HEADER,
};
pub use base::settings::{
    Metrics as MetricsSettings, Search as SearchSettings, Settings, TraceById as TraceByIdSettings,
};
pub use base::{request, work};
pub use executor::context::{CellScope, RequestContext};
pub use executor::read::TrackedRead;
pub use executor::{DroppedSpanStores, Executor, ExecutorDeps};
pub use operations::find::{FindRequest, FindResponse, MatchingTrace, find_value};
pub use operations::querier_service::QuerierService;
pub use operations::recent_service::RecentSpansService;
pub use operations::sampling_delay::sampling_delay;
pub use operations::scan;
pub use operations::search::{SearchRun, plan_search, search};
pub use operations::series::{
    MetricsRun, plan_metrics, query_instant, query_range, query_with_text_labels, to_instant,
};
pub use operations::tags::{TagNamesResult, tag_names, tag_values_v1, tag_values_v2};
pub use operations::trace_by_id::{TraceResult, find_trace, trace_diff, trace_view};
pub use takt_query_log::{ReadApi, ReadRequest, SlowQuery};
