//! Lower-level reads for the crates above this one, `takt-analysis` and `takt-sampling-ops`.

mod comparison;
mod split_traces;
mod traces;

pub use self::comparison::{SpanComparisonQuery, SpanComparisonRun};
pub use self::split_traces::SplitTraceReader;
pub use self::traces::{TraceReader, TraceTimes};
pub use super::dropped::{
    NOT_RESTORABLE_NOTICE, PARTLY_DROPPED_NOTICE, TraceSpans, dropped_spans_warning, read_trace,
};
pub use super::search::respond::to_any_value;
pub use super::services::{ServiceReportCounts, count_spans_by_service};
pub use super::trace_by_id::BUFFERED_SPANS_NOTICE;
pub use crate::merge::RowGroup;
pub use crate::plan::services::report_key::{
    CELLS_PER_SLOT, FIRST_TALLY, STORED_COUNT, ServiceMapNodeId, ServiceReportKey,
};
pub use crate::plan::services::{
    ANY_ENDPOINT, ReportContent, ServiceReportQuery, ServiceSelection,
};
pub use crate::sources::dropped::overlap::{PartlyKeptTrace, is_recent, partly_kept_stripe_traces};
pub use crate::sources::dropped::recorded_sampling_decisions;
pub use crate::sources::dropped::restore_reason::RestoreReason;
pub use crate::sources::recent::{
    IngestReport, LiveTraceState, SamplerTraceStatus, collect_ingest_report,
};
pub use crate::sources::stripes::{StripeListing, list_stripes, load_trace_filters};
pub use crate::sources::{QuerySources, list_sources};
