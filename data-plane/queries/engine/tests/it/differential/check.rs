//! Checks that the engine and the reference evaluator return the same result for a query,
//! regardless of how the traces are stored or split.

use std::panic::{AssertUnwindSafe, catch_unwind};

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::AnyValue;
use prost::Message as _;
use takt_engine::{Bitmap, SteppedTimeRange};
use takt_reference::{Corpus, Value};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::reorder::{cluster_by_trace, select_traces};
use takt_trace::{AttrTable, Column, Projection, SpanColumns};
use takt_traceql::{QueryBody, parse};

use super::{metrics, search};

/// Outcome of a query that caused no mismatch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The query is not valid TraceQL, or the engine rejects it.
    Refused,
    Nothing,
    Something,
}

/// One set of traces in every layout that the engine reads.
pub(crate) struct Sources<'a> {
    pub(crate) corpus: Corpus<'a>,
    /// The spans in arrival order.
    pub(crate) live: SpanColumns,
    /// The spans clustered by trace, as in a block.
    pub(crate) clustered: SpanColumns,
    /// The even-numbered traces clustered as in a block, and the odd-numbered in arrival order.
    pub(crate) halves: [SpanColumns; 2],
    /// The traces of `halves[1]`, by their ordinals in `live`.
    pub(crate) second_half: Bitmap,
}

impl<'a> Sources<'a> {
    pub(crate) fn new(requests: &'a [ExportTraceServiceRequest]) -> Self {
        let live = columns(requests);
        let count = u32::try_from(live.traces.len()).expect("few traces");
        let (even, odd): (Vec<u32>, Vec<u32>) = (0..count).partition(|trace| trace % 2 == 0);
        let mut second_half = Bitmap::zeros(live.traces.len());
        odd.iter().for_each(|trace| second_half.insert(*trace));
        Self {
            corpus: Corpus::new(requests),
            clustered: cluster_by_trace(&live),
            halves: [
                cluster_by_trace(&select_traces(&live, &even)),
                select_traces(&live, &odd),
            ],
            second_half,
            live,
        }
    }

    /// Runs a query on the engine and on the reference evaluator, and compares the results.
    ///
    /// # Errors
    /// Returns a description of the mismatch if the results differ or the evaluation panics.
    pub(crate) fn ask(&self, text: &str, interval: SteppedTimeRange) -> Result<Outcome, String> {
        let Ok(query) = parse(text) else {
            return Ok(Outcome::Refused);
        };
        let ordered = !depends_on_order(text);
        let asked = catch_unwind(AssertUnwindSafe(|| match &query.body {
            QueryBody::Search(pipeline) => search::ask(self, &query, pipeline, ordered),
            QueryBody::Metrics(expr) => metrics::ask(self, expr, interval, ordered),
        }));
        asked.unwrap_or_else(|_| Err("panics".to_owned()))
    }
}

/// Whether the result of a query depends on row order. Nested set numbers follow the order of
/// siblings, which clustering changes. Checks for a root span are not affected.
fn depends_on_order(query: &str) -> bool {
    let roots = [
        "nestedSetParent < 0",
        "-1 = nestedSetParent",
        "nestedSetParent <= -1",
    ];
    let rest = roots
        .iter()
        .fold(query.to_owned(), |rest, root| rest.replace(root, ""));
    rest.contains("nestedSet")
}

pub(crate) fn columns(requests: &[ExportTraceServiceRequest]) -> SpanColumns {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::default();
    let limits = DecodeLimits::UNLIMITED;
    for request in requests {
        decoder
            .append(&mut columns, &request.encode_to_vec(), &limits)
            .expect("encoded just now");
    }
    columns
}

/// Returns a copy of the columns without those that the projection omits.
pub(crate) fn restrict(columns: &SpanColumns, asked: &Projection) -> SpanColumns {
    let mut left = columns.clone();
    let keep = |column: Column| asked.has(&column);
    macro_rules! drop_unless {
        ($($column:ident => $($field:ident).+),+ $(,)?) => {
            $(if !keep(Column::$column) { left.$($field).+ = Default::default(); })+
        };
    }
    drop_unless! {
        SpanId => span_id, Parent => parent, Start => start,
        Duration => duration, Name => name, Kind => kind, Status => status,
        StatusMessage => status_message, Resource => resource, Scope => scope,
        Events => events.span, Events => events.time, Events => events.name,
        Links => links.span, Links => links.trace_id, Links => links.span_id,
        Rest => trace_state,
    }
    if !keep(Column::ParentId) {
        let stand_in = |id: &takt_model::SpanId| takt_model::SpanId([u8::from(!id.is_zero()); 8]);
        let ids = columns.parent_id.iter().filter(|_| keep(Column::IsRoot));
        left.parent_id = ids.map(stand_in).collect();
    }
    left.attrs = table(&left.attrs, |key| keep(Column::Attr(key)));
    left.events.attrs = table(&left.events.attrs, |key| keep(Column::EventAttr(key)));
    left.links.attrs = table(&left.links.attrs, |key| keep(Column::LinkAttr(key)));
    left
}

fn table(table: &AttrTable, keep: impl Fn(String) -> bool) -> AttrTable {
    let mut left = AttrTable::default();
    for (key, column) in table.iter().filter(|(key, _)| keep((*key).to_owned())) {
        *left.column_mut(key) = column.clone();
    }
    left
}

/// Converts an engine value to the reference evaluator's value type.
pub(crate) fn said(value: &takt_engine::Value) -> Value {
    match value {
        takt_engine::Value::String(text) => Value::Text(text.clone()),
        takt_engine::Value::Int(number) => Value::Int(*number),
        takt_engine::Value::Float(number) => Value::Float(*number),
        takt_engine::Value::Bool(flag) => Value::Bool(*flag),
        takt_engine::Value::Other(encoded) => {
            Value::Other(AnyValue::decode(encoded.as_slice()).expect("the engine encodes well"))
        }
    }
}
