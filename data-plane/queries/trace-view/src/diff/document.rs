//! The JSON documents of a trace comparison. The types mirror their fields.

use std::collections::BTreeSet;
use takt_model::named;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;

named! {
    /// The output format of a comparison.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum DiffFormat {
        /// The summary, and the patch if it is small.
        Composed => "trace-summary-v0-composed",
        /// A list of all changes.
        Patch => "trace-patch-v0",
        /// A summary of the changes.
        Summary => "trace-summary-v0-native",
    }
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct TracePatch {
    pub(super) version: &'static str,
    pub(super) base: TraceMeta,
    pub(super) compare: TraceMeta,
    pub(super) stats: PatchStats,
    pub(super) modified: Vec<ModifiedSpan>,
    pub(super) added: Vec<UnmatchedSpan>,
    pub(super) removed: Vec<UnmatchedSpan>,
    pub(super) warnings: Vec<DiffWarning>,
}

#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct TraceMeta {
    pub(super) trace_id: String,
    pub(super) span_count: usize,
}

#[derive(Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct PatchStats {
    #[serde(rename = "spanCountA")]
    pub(super) base_spans: usize,
    #[serde(rename = "spanCountB")]
    pub(super) compare_spans: usize,
    pub(super) matched_spans: usize,
    pub(super) modified_spans: usize,
    pub(super) added_spans: usize,
    pub(super) removed_spans: usize,
    pub(super) field_changes: usize,
    pub(super) attribute_changes: usize,
    /// Events are not compared; the field is part of the format.
    pub(super) event_changes: usize,
    /// Always false, because a truncated list would be misleading.
    pub(super) truncated: bool,
}

/// The changes inside one matched span.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ModifiedSpan {
    pub(super) span: SpanRef,
    pub(super) changes: Vec<SpanChange>,
}

#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(super) struct SpanRef {
    /// The zero-based child index at each level, from the root down to the span.
    pub(super) path: Vec<u32>,
    pub(super) service: String,
    pub(super) name: String,
    pub(super) kind: &'static str,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct SpanChange {
    pub(super) op: ChangeOp,
    pub(super) target: ChangeTarget,
    pub(super) before: Json,
    pub(super) after: Json,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum ChangeOp {
    Add,
    Remove,
    Modify,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "type", rename_all = "lowercase")]
pub(super) enum ChangeTarget {
    Field { name: &'static str },
    Attribute { scope: &'static str, key: String },
}

impl ChangeTarget {
    pub(super) const DURATION: Self = Self::Field {
        name: "duration_nanos",
    };
    pub(super) const NAME: Self = Self::Field { name: "name" };
    pub(super) const STATUS: Self = Self::Field { name: "status" };

    pub(super) fn attribute(key: &str) -> Self {
        Self::Attribute {
            scope: "span",
            key: key.to_owned(),
        }
    }

    pub(super) fn is_status(&self) -> bool {
        matches!(self, Self::Field { name: "status" })
    }
}

/// A span that only one of the traces has.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct UnmatchedSpan {
    pub(super) target: SpanLocation,
    pub(super) span: SpanSnapshot,
}

/// Where a span was removed (`path`) or added (`parentPath` and `index`).
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct SpanLocation {
    #[serde(rename = "type")]
    pub(super) what: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) path: Vec<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) parent_path: Vec<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) index: Option<u32>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct SpanSnapshot {
    #[serde(flatten)]
    pub(super) span: SpanRef,
    pub(super) duration_nanos: i64,
    pub(super) status: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub(super) struct DiffWarning {
    pub(super) code: &'static str,
    pub(super) message: String,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiffSummary {
    pub(super) version: &'static str,
    pub(super) base: TraceSummary,
    pub(super) compare: TraceSummary,
    pub(super) signals: ChangeDirections,
    pub(super) trust: SpanMatchQuality,
    pub(super) stats: SummaryDeltas,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) warnings: Vec<DiffWarning>,
    /// All services in which anything changed.
    pub(super) changed_services: BTreeSet<String>,
    /// The services with changed spans, or with a significant change in their total span duration.
    pub(super) services: Vec<ServiceChanges>,
}

#[derive(Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct TraceSummary {
    pub(super) trace_id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) root_service: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) root_name: String,
    pub(super) span_count: usize,
    pub(super) error_span_count: usize,
    /// The time from the earliest start to the latest end of the trace's spans.
    pub(super) duration_ms: i64,
    pub(super) sum_span_duration_ms: i64,
}

/// For each measure, how it changed from the base trace to the other trace. Does not say whether that is good or bad.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ChangeDirections {
    pub(super) trace_latency: &'static str,
    pub(super) sum_span_duration: &'static str,
    pub(super) errors: &'static str,
    pub(super) span_count: &'static str,
    pub(super) structure: &'static str,
}

/// How many spans of the two traces could be matched, which shows how meaningful the diff is.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct SpanMatchQuality {
    /// The number of matched spans divided by the span count of the larger trace.
    pub(super) matched_span_ratio: f64,
    /// The number of matched spans divided by the span count of the smaller trace.
    pub(super) structure_overlap: f64,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct SummaryDeltas {
    pub(super) trace_latency_delta_ms: i64,
    pub(super) sum_span_duration_delta_ms: i64,
    pub(super) span_count_delta: i64,
    pub(super) error_span_delta: i64,
    pub(super) matched_spans: usize,
    pub(super) modified_spans: usize,
    pub(super) added_spans: usize,
    pub(super) removed_spans: usize,
    pub(super) field_changes: usize,
    pub(super) attribute_changes: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServiceChanges {
    pub(super) name: String,
    pub(super) sum_span_duration_delta_ms: i64,
    pub(super) modified: u32,
    pub(super) added: u32,
    pub(super) removed: u32,
    pub(super) new_errors: u32,
    pub(super) resolved_errors: u32,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SummaryWithPatch {
    pub(super) version: &'static str,
    pub(super) summary: DiffSummary,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<TracePatch>")]
    pub(super) patch: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) patch_omitted: Option<OmittedPatch>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct OmittedPatch {
    pub(super) bytes: usize,
    pub(super) reason: &'static str,
}
