//! Applies rules to stored spans, by encoding each trace as a request and decoding the result.
//!
//! Samplers record their decisions in the trace state after the rules of ingestion have run. Those
//! fields are hidden from the rules here too, so that each span keeps its decision and its weight.
//! A sender can add any text to the same entries, and the rules do apply to that.

use takt_model::{TimeRange, TraceId, UnixNano};
use takt_trace::decode::{DecodeLimits, Decoder, ProtobufError};
use takt_trace::encode::{encode_trace_proto, group_by_resource_and_scope};
use takt_trace::{Dict, SpanColumns, SparseColumn, reorder};

use crate::request::RequestWriter;
use crate::{ResultTooLarge, Rewriter};

/// Maximum size of the part of a trace that is rewritten at once.
const MAX_TRACE_BYTES: usize = 1 << 30;

/// The entries of a trace state that have the sampling decision and the sample rate.
const SAMPLING_ENTRIES: [&str; 2] = ["takt=", "ot="];
/// The fields of those entries whose values are numbers.
const NUMERIC_FIELDS: [&str; 6] = ["at", "p", "r", "rv", "th", "v"];
/// The longest number is a threshold or a random value of 56 bits.
const MAX_DIGITS: usize = 14;
const FLAG_FIELDS: [&str; 3] = ["late:1", "back:1", "back:late"];

/// The reason why rules cannot be applied to stored spans. It does not quote them.
#[derive(Debug, thiserror::Error)]
pub enum StoredSpansError {
    #[error(transparent)]
    TooLarge(#[from] ResultTooLarge),
    #[error("a stored span is not valid OTLP: {0}")]
    Malformed(#[from] ProtobufError),
}

/// Stored spans after the rules.
#[derive(Debug)]
pub struct RewrittenSpans {
    /// All spans, possibly in another order. Their dictionaries have none of the replaced values.
    pub spans: SpanColumns,
    pub changed_traces: Vec<TraceId>,
}

/// The trace state of each span that has one.
#[derive(Default)]
struct TraceStates {
    codes: SparseColumn<u32>,
    texts: Dict,
}

impl TraceStates {
    fn get(&self, row: u32) -> &str {
        self.codes.get(row).map_or("", |code| self.texts.text(code))
    }

    fn push(&mut self, row: u32, state: &str) {
        if !state.is_empty() {
            self.codes.push(row, self.texts.intern(state.as_bytes()));
        }
    }

    /// Exchanges these states with those of `spans`.
    fn swap_with(&mut self, spans: &mut SpanColumns) {
        std::mem::swap(&mut self.codes, &mut spans.trace_state);
        std::mem::swap(&mut self.texts, &mut spans.trace_states);
    }
}

impl Rewriter {
    /// Applies the rules to the traces in `spans` for which `is_selected` returns true. It gets the ID
    /// of a trace and the time range of its spans. All columns must be loaded.
    ///
    /// # Errors
    /// Fails if a trace becomes too large, or has a malformed value.
    pub fn rewrite_stored(
        &self,
        mut spans: SpanColumns,
        is_selected: impl Fn(TraceId, TimeRange) -> bool,
    ) -> Result<RewrittenSpans, StoredSpansError> {
        let mut original_states = hide_sampling_entries(&mut spans);
        let mut decoder = Decoder::default();
        let mut changed = SpanColumns::default();
        let mut original_rows = Vec::new();
        let mut unchanged_traces = Vec::new();

        for (trace, id) in (0_u32..).zip(&spans.traces.id) {
            let times = TimeRange {
                start: UnixNano(spans.traces.start[trace as usize]),
                end: UnixNano(spans.traces.end[trace as usize]),
            };
            let mut rows = Vec::from_iter(spans.trace_rows(trace));
            rows.reverse();
            let request = match is_selected(*id, times) {
                true => self.rewrite_rows(&spans, &rows)?,
                false => None,
            };
            let Some(request) = request else {
                unchanged_traces.push(trace);
                continue;
            };
            decoder.append(&mut changed, &request, &DecodeLimits::UNLIMITED)?;
            original_rows.extend(in_encoded_order(&spans, &rows));
        }

        restore_sampling_entries(&mut changed, &original_rows, &original_states);
        original_states.swap_with(&mut spans);
        let changed_traces = changed.traces.id.clone();
        if !changed.is_empty() {
            let unchanged = reorder::select_traces(&spans, &unchanged_traces);
            spans = reorder::join(&[unchanged, changed]);
        }
        Ok(RewrittenSpans {
            spans,
            changed_traces,
        })
    }

    /// Returns the spans in `rows` as a request after the rules, or `None` if they are unchanged.
    fn rewrite_rows(
        &self,
        spans: &SpanColumns,
        rows: &[u32],
    ) -> Result<Option<Vec<u8>>, ResultTooLarge> {
        let request = encode_trace_proto(spans, rows);
        let rewritten = RequestWriter::new(self, MAX_TRACE_BYTES, &|_| true, None)
            .rewrite_stored(&request)?
            .request;
        // A value that is already masked or hashed is replaced with itself.
        Ok(rewritten.filter(|rewritten| *rewritten != request))
    }
}

fn in_encoded_order(spans: &SpanColumns, rows: &[u32]) -> impl Iterator<Item = u32> {
    let resources = group_by_resource_and_scope(spans, rows).into_iter();
    let scopes = resources.flat_map(|(_, scopes)| scopes);
    scopes.flat_map(|(_, rows)| rows)
}

/// Removes the sampling fields from each span's trace state. Returns the original states.
fn hide_sampling_entries(spans: &mut SpanColumns) -> TraceStates {
    let mut states = TraceStates::default();
    for (row, code) in spans.trace_state.rows.iter().zip(&spans.trace_state.values) {
        let (_, others) = split_sampling_entries(spans.trace_states.text(*code));
        states.push(*row, &others.join(","));
    }
    states.swap_with(spans);
    states
}

/// Adds the sampling fields back. `original_rows` has each span's row in `original_states`.
fn restore_sampling_entries(
    spans: &mut SpanColumns,
    original_rows: &[u32],
    original_states: &TraceStates,
) {
    let mut rewritten_states = TraceStates::default();
    rewritten_states.swap_with(spans);

    let mut states = TraceStates::default();
    for (row, original_row) in (0..).zip(original_rows) {
        let original = original_states.get(*original_row);
        let rewritten = rewritten_states.get(row);
        let (entries, others) = split_sampling_entries(original);
        if others.join(",") == rewritten {
            states.push(row, original);
        } else {
            states.push(row, &join_entries(entries, rewritten));
        }
    }
    states.swap_with(spans);
}

/// Returns the sampling entries of a trace state with only their sampling fields, and all the rest.
fn split_sampling_entries(state: &str) -> (Vec<String>, Vec<String>) {
    let (mut sampling, mut others) = (Vec::new(), Vec::new());
    for entry in state.split(',') {
        let Some((key, fields)) = parse_sampling_entry(entry) else {
            others.push(entry.to_owned());
            continue;
        };

        let (known, unknown): (Vec<&str>, Vec<&str>) = fields
            .split(';')
            .partition(|field| is_sampling_field(field));
        let to_entry =
            |fields: &[&str]| (!fields.is_empty()).then(|| format!("{key}{}", fields.join(";")));
        sampling.extend(to_entry(&known));
        others.extend(to_entry(&unknown));
    }
    (sampling, others)
}

/// Reverses [`split_sampling_entries`], with the sampling entries first.
fn join_entries(mut sampling: Vec<String>, rest: &str) -> String {
    let mut others = Vec::new();
    for entry in rest.split(',').filter(|entry| !entry.is_empty()) {
        if let Some((key, fields)) = parse_sampling_entry(entry)
            && let Some(own) = sampling.iter_mut().find(|it| it.starts_with(key))
        {
            own.extend([";", fields]);
        } else {
            others.push(entry.to_owned());
        }
    }
    [sampling, others].concat().join(",")
}

/// Returns the key of a sampling entry with its equals sign, and its fields.
fn parse_sampling_entry(entry: &str) -> Option<(&'static str, &str)> {
    let mut keys = SAMPLING_ENTRIES.into_iter();
    keys.find_map(|key| Some((key, entry.trim().strip_prefix(key)?)))
}

fn is_sampling_field(field: &str) -> bool {
    let (name, digits) = field.split_once(':').unwrap_or_default();
    let is_number = digits.len() <= MAX_DIGITS && digits.bytes().all(|it| it.is_ascii_hexdigit());
    FLAG_FIELDS.contains(&field) || (NUMERIC_FIELDS.contains(&name) && is_number)
}
