//! Which spans of a request stay out, and the sentence that tells the sender.

use std::fmt;
use std::fmt::Write as _;

use takt_model::TraceId;
use takt_recent::MAX_TRACES_PER_REQUEST;
use takt_trace::decode::Malformed;
use takt_trace::scan::ScannedSpan;

/// The verdict over every span of one request: per kind of fault the first one met, and how many spans
/// and bytes have it. Beside a bounded list of traces nothing else is kept of a refused span, which may be two bytes long.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    faults: Vec<(Fault, Amount)>,
    /// The first traces of the request, each with the reason if its span is refused.
    pub(crate) traces: Vec<(TraceId, Option<&'static str>)>,
}

/// So many spans, and their bytes.
pub(crate) type Amount = (u64, u64);

/// What is wrong with one span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    TraceId {
        bytes: u32,
    },
    SpanId {
        bytes: u32,
    },
    /// It could not be decoded, so it could not be found.
    Malformed(Malformed),
    TraceTooLarge(TraceId),
}

impl Verdict {
    /// Whether a span may stay.
    pub(crate) fn keeps(
        &mut self,
        span: &ScannedSpan,
        is_oversized: impl Fn(TraceId) -> bool,
    ) -> bool {
        let fault = judge(span, is_oversized);
        if let Some(fault) = fault {
            self.refuse(fault, span.bytes as u64);
        }
        if let Some(trace) = span.trace_id.map(|id| (id, fault.map(Fault::reason)))
            && self.traces.len() < MAX_TRACES_PER_REQUEST
            && self.traces.last() != Some(&trace)
        {
            self.traces.push(trace);
        }
        fault.is_none()
    }

    fn refuse(&mut self, fault: Fault, bytes: u64) {
        let reason = fault.reason();
        match self
            .faults
            .iter_mut()
            .find(|(known, _)| known.reason() == reason)
        {
            Some((_, (spans, all))) => (*spans, *all) = (*spans + 1, *all + bytes),
            None => self.faults.push((fault, (1, bytes))),
        }
    }

    /// What was refused of a request, by reason. That is so many bytes: what was around spans goes with the first of them.
    pub(crate) fn refused(&self, bytes: u64) -> impl Iterator<Item = (&'static str, Amount)> {
        let of_spans: u64 = self.faults.iter().map(|(_, (_, bytes))| bytes).sum();
        let mut around = bytes.saturating_sub(of_spans);
        self.faults.iter().map(move |(fault, (spans, bytes))| {
            (
                fault.reason(),
                (*spans, bytes + std::mem::take(&mut around)),
            )
        })
    }

    /// `3 spans refused: 2 because …; 1 because …`.
    pub(crate) fn reason(&self) -> Option<String> {
        let refused: u64 = self.faults.iter().map(|(_, (spans, _))| spans).sum();
        let spans = match refused {
            0 => return None,
            1 => "span",
            _ => "spans",
        };
        let mut text = format!("{refused} {spans} rejected: ");
        for (at, (fault, (count, _))) in self.faults.iter().enumerate() {
            let separator = if at == 0 { "" } else { "; " };
            // Writing to a string cannot fail.
            let _ = write!(text, "{separator}{count} because {fault}");
        }
        Some(text)
    }
}

fn judge(span: &ScannedSpan, is_oversized: impl Fn(TraceId) -> bool) -> Option<Fault> {
    if let Some(malformed) = span.malformed {
        return Some(Fault::Malformed(malformed));
    }
    match (span.trace_id, span.span_id) {
        (None, _) => Some(Fault::TraceId {
            bytes: span.trace_id_bytes,
        }),
        (Some(_), None) => Some(Fault::SpanId {
            bytes: span.span_id_bytes,
        }),
        (Some(trace), Some(_)) => is_oversized(trace).then_some(Fault::TraceTooLarge(trace)),
    }
}

impl Fault {
    /// As Tempo spells it; `malformed_span` is ours, for Tempo refuses such requests whole.
    fn reason(self) -> &'static str {
        match self {
            Self::TraceId { .. } => "invalid_trace_id",
            Self::SpanId { .. } => "invalid_span_id",
            Self::Malformed(_) => "malformed_span",
            Self::TraceTooLarge(_) => "trace_too_large",
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bits = |bytes: u32| u64::from(bytes) * 8;
        match *self {
            Self::TraceId { bytes } => write!(
                f,
                "trace ids must be 128 bit and not all zero, received {} bits",
                bits(bytes)
            ),
            Self::SpanId { bytes } => write!(
                f,
                "span ids must be 64 bit and not all zero, received {} bits",
                bits(bytes)
            ),
            Self::Malformed(malformed) => write!(f, "the span is malformed: {malformed}"),
            Self::TraceTooLarge(trace) => {
                write!(f, "trace {trace} has reached `global.max_bytes_per_trace`")
            }
        }
    }
}
