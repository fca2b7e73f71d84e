//! The query executor: search, metrics, trace lookup and tag lists over live segments and blocks. It never writes spans.
//!
//! - A query lists the live segments first and the blocks second, and reads every span once.
//! - A result contains every span that was acknowledged before the query, or is marked as partial.
//! - A query uses a limited share of memory and CPU, and stops when its client disconnects.
//!
//! [`Executor`] is the long-lived service, and [`RequestContext`] is the state of one request. Each operation is a function that
//! takes the context. Start reading at [`plan_search`]. It compiles a request into a `QueryPlan`, for which `execution::schedule` chooses
//! the stripes to read. `takt-query-api` serves the operations over HTTP and gRPC.
//!
//! `docs/adr/0011-read-path.md` explains where results differ from Tempo's.

mod access_filter;
mod bill;
mod cells;
mod context;
mod dropped;
mod error;
mod execution;
mod executor;
mod find;
mod hints;
mod limits;
mod metrics;
mod non_random_ids;
mod plan;
mod prune;
mod recent;
mod remote;
pub mod request;
mod response;
pub mod scan;
mod search;
mod series;
mod services;
mod settings;
mod slow_queries;
mod sources;
mod stripes;
mod tags;
mod trace_by_id;
pub mod work;

pub use context::{CellScope, RequestContext};
pub use error::{InvalidRequest, QueryError};
pub use executor::{DroppedSpanStores, Executor, ExecutorDeps};
pub use find::{FindRequest, FindResponse, find_value};
pub use limits::QueryLimits;
pub use metrics::Metrics;
pub use recent::RecentSpansService;
pub use remote::QuerierService;
pub use response::{
    EncodedTrace, LIMIT_ONLY_HEADER, NEXT_PAGE_HEADER, PARTIAL_HEADER, QueryResponse,
    WARNING_HEADER,
};
pub use search::{SearchRun, plan_search, search};
pub use series::{MetricsRun, plan_metrics, query_instant, query_range, to_instant};
pub use settings::{
    Metrics as MetricsSettings, Search as SearchSettings, Settings, TraceById as TraceByIdSettings,
};
pub use slow_queries::SlowQuery;
pub use tags::{TagNamesResult, tag_names, tag_values_v1, tag_values_v2};
pub use trace_by_id::{TraceDiffError, TraceResult, find_trace, trace_diff, trace_view};
