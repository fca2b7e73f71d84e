//! Converts spans, trace summaries, label policies and the progress of lanes to and from `takt.query.v1` messages.

use std::time::Duration;

use takt_model::{BlockId, TraceId};
use takt_policy::access_filter::VisibilityRule;
use takt_policy::selector::Selector;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{SpanColumns, TraceSummary, encode};
use takt_wire::takt::query::v1 as proto;
use uuid::Uuid;

use super::LaneProgress;
use crate::base::error::{InvalidRequest, QueryError};
use crate::plan::access_filter::SpanMask;

/// Encodes the spans of the traces with the given ordinals.
pub(crate) fn encode_spans(columns: &SpanColumns, traces: &[u32]) -> proto::Spans {
    let mut rows: Vec<u32> = traces
        .iter()
        .flat_map(|it| columns.trace_rows(*it))
        .collect();
    rows.sort_unstable();
    let table = &columns.traces;
    let trace = |at: &u32| proto::Trace {
        trace_id: table.id[*at as usize].0.to_vec(),
        start: table.start[*at as usize],
        end: table.end[*at as usize],
        sets: Vec::new(),
    };
    proto::Spans {
        otlp: encode::encode_trace_proto(columns, &rows),
        traces: traces.iter().map(trace).collect(),
    }
}

pub(super) fn decode_spans(spans: &proto::Spans) -> Result<SpanColumns, QueryError> {
    let mut columns = SpanColumns::default();
    let decoded = Decoder::default().append(&mut columns, &spans.otlp, &DecodeLimits::UNLIMITED);
    decoded.map_err(|error| {
        QueryError::Querier(format!(
            "cannot decode the spans in the peer's response: {error}"
        ))
    })?;
    for trace in &spans.traces {
        if let Some(at) = columns.traces.find(decode_trace_id(&trace.trace_id)) {
            columns.traces.start[at as usize] = trace.start;
            columns.traces.end[at as usize] = trace.end;
        }
    }
    Ok(columns)
}

pub(crate) fn encode_mask(mask: &SpanMask) -> Vec<proto::VisibilityRule> {
    let texts = |selectors: &[Selector]| selectors.iter().map(Selector::to_string).collect();
    let rules = mask.source.iter().map(|rule| proto::VisibilityRule {
        allow: texts(&rule.allow),
        deny: texts(&rule.deny),
    });
    rules.collect()
}

/// Compiles the label policy of a job. Fails if any selector is invalid.
pub(crate) fn decode_mask(messages: &[proto::VisibilityRule]) -> Result<SpanMask, QueryError> {
    let parse = |texts: &[String]| {
        let selectors = texts.iter().map(|text| Selector::parse(text));
        selectors.collect::<Result<Vec<_>, _>>().map_err(|reason| {
            InvalidRequest::message(format!("cannot read the label policy of a job: {reason}"))
        })
    };

    let mut rules = Vec::new();
    for message in messages {
        rules.push(VisibilityRule {
            allow: parse(&message.allow)?,
            deny: parse(&message.deny)?,
        });
    }
    Ok(SpanMask::new(&rules))
}

pub(crate) fn encode_summary(head: TraceSummary) -> proto::Summary {
    let service = |(name, spans, errors)| proto::summary::Service {
        name,
        spans,
        errors,
    };
    proto::Summary {
        trace_id: head.id.0.to_vec(),
        start: head.start,
        end: head.end,
        root_service: head.root_service,
        root_name: head.root_name,
        root_start: head.root_start,
        services: head.services.into_iter().map(service).collect(),
    }
}

pub(super) fn decode_summary(summary: proto::Summary) -> TraceSummary {
    let services = summary.services.into_iter();
    TraceSummary {
        id: decode_trace_id(&summary.trace_id),
        start: summary.start,
        end: summary.end,
        root_service: summary.root_service,
        root_name: summary.root_name,
        root_start: summary.root_start,
        services: services.map(|it| (it.name, it.spans, it.errors)).collect(),
    }
}

pub(crate) fn encode_lane(lane: &LaneProgress) -> proto::Lane {
    let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    proto::Lane {
        term: lane.epoch.as_ref().map_or(0, |it| it.term),
        log: lane
            .journal_name()
            .map(ToString::to_string)
            .unwrap_or_default(),
        behind: !lane.is_caught_up,
        lag_nanoseconds: nanos(lane.lag),
        sampling_delay_nanoseconds: nanos(lane.sampling_delay),
    }
}

/// Decodes a trace ID. Bytes of the wrong length become the all-zero ID, which no trace has.
pub(crate) fn decode_trace_id(bytes: &[u8]) -> TraceId {
    TraceId(bytes.try_into().unwrap_or_default())
}

pub(super) fn decode_block_id(bytes: &[u8]) -> Option<BlockId> {
    Uuid::from_slice(bytes).ok().map(BlockId)
}
