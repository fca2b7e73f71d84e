//! The canary's test traces, and the checks of what is read back.

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value::Value};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use takt_model::{UnixNano, named};
use takt_policy::trace_state;

const SERVICE: &str = "takt-canary";
/// Key of the span attribute that repeats the trace ID. A search selects the test trace by this attribute.
const ATTRIBUTE: &str = "canary.trace";
/// The largest random value that a trace state can give to samplers.
const HIGHEST: u64 = (1 << 56) - 1;

named! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum ProbeKind {
        /// A trace with the highest random value, so any sample rate above 0 keeps the trace. The kinds
        /// `Split`, `Late` and `Huge` use the same value.
        Likely => "likely",
        /// A trace with the lowest random value, so any sample rate below 1 drops the trace.
        Unlikely => "unlikely",
        /// A trace whose second half is sent over another connection.
        Split => "split",
        /// A trace whose second half is sent only after the first half is readable.
        Late => "late",
        /// A trace of 5,000 spans.
        Huge => "huge",
    }
}

#[derive(Debug)]
pub(crate) struct ProbeTrace {
    pub(crate) kind: ProbeKind,
    pub(crate) id: u128,
    pub(crate) sent: UnixNano,
    /// The trace's spans, sorted by span ID.
    pub(crate) spans: Vec<Span>,
}

/// The sampling decision that the server reports for a trace.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReportedSamplingDecision {
    pub(crate) is_kept: bool,
    /// The sample rate, or `None` if the trace was not subject to sampling.
    pub(crate) sample_rate: Option<f64>,
}

impl ProbeTrace {
    pub(crate) fn new(kind: ProbeKind, seed: u64, now: UnixNano) -> Self {
        let randomness = if kind == ProbeKind::Unlikely {
            0
        } else {
            HIGHEST
        };
        let id = u128::from(seed) << 64 | (kind as u128 + 1);
        let count: u64 = if kind == ProbeKind::Huge { 5000 } else { 6 };
        let spans = (1..=count).map(|number| Span {
            trace_id: id.to_be_bytes().into(),
            span_id: number.to_be_bytes().into(),
            parent_span_id: if number > 1 {
                (number / 2).to_be_bytes().into()
            } else {
                Vec::new()
            },
            trace_state: trace_state::with_randomness("", randomness),
            name: kind.name().to_owned(),
            start_time_unix_nano: now.0 - 2_000_000 + number,
            end_time_unix_nano: now.0 - number,
            attributes: vec![string_attribute(ATTRIBUTE, format!("{id:032x}"))],
            ..Span::default()
        });
        Self {
            kind,
            id,
            sent: now,
            spans: spans.collect(),
        }
    }

    pub(crate) fn hex_id(&self) -> String {
        format!("{:032x}", self.id)
    }

    /// Returns a TraceQL query that matches only this trace's spans.
    pub(crate) fn traceql_filter(&self) -> String {
        format!("{{ span.{ATTRIBUTE} = \"{}\" }}", self.hex_id())
    }

    /// Returns the spans to send in the first request, and the spans to send in the second. The second slice is empty
    /// unless the trace's kind is `Split` or `Late`.
    pub(crate) fn split_into_two_requests(&self) -> (&[Span], &[Span]) {
        match self.kind {
            ProbeKind::Split | ProbeKind::Late => self.spans.split_at(self.spans.len() / 2),
            ProbeKind::Likely | ProbeKind::Unlikely | ProbeKind::Huge => (&self.spans, &[]),
        }
    }
}

pub(crate) fn export_request(spans: &[Span]) -> ExportTraceServiceRequest {
    let resource = Resource {
        attributes: vec![string_attribute("service.name", SERVICE.to_owned())],
        ..Resource::default()
    };
    ExportTraceServiceRequest {
        resource_spans: vec![ResourceSpans {
            resource: Some(resource),
            scope_spans: vec![ScopeSpans {
                spans: spans.to_vec(),
                ..ScopeSpans::default()
            }],
            ..ResourceSpans::default()
        }],
    }
}

fn string_attribute(key: &str, value: String) -> KeyValue {
    KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue {
            value: Some(Value::StringValue(value)),
        }),
        ..KeyValue::default()
    }
}

/// Checks that the spans read back match those sent. Both must be sorted by span ID. Ignores the trace state, which
/// samplers change, and extra attributes, which gateways may add.
pub(crate) fn check_spans_match(sent: &[Span], found: &[Span]) -> Result<(), String> {
    if sent.len() != found.len() {
        return Err(format!(
            "the trace was read back with {} spans, but {} were sent",
            found.len(),
            sent.len()
        ));
    }
    let is_changed = |(sent, found): &(&Span, &Span)| {
        let times = |span: &Span| (span.start_time_unix_nano, span.end_time_unix_nano);
        (&sent.span_id, &sent.parent_span_id, &sent.name, times(sent))
            != (
                &found.span_id,
                &found.parent_span_id,
                &found.name,
                times(found),
            )
            || !sent
                .attributes
                .iter()
                .all(|attribute| found.attributes.contains(attribute))
    };
    match sent.iter().zip(found).find(is_changed) {
        Some((sent, found)) => Err(format!(
            "a span was sent as {sent:?} but read back as {found:?}"
        )),
        None => Ok(()),
    }
}

impl ReportedSamplingDecision {
    /// Checks this decision, and returns the weight with which a metrics query must count each span: 1 divided by the
    /// sample rate, or 0 for a dropped trace. `shares` lists the distinct sample rates stored in the trace's spans.
    ///
    /// Fails if the reported sample rate should have led to the opposite decision for this trace. For a kept trace,
    /// also fails if `shares` does not match the reported rate.
    pub(crate) fn expected_weight(
        self,
        probe: &ProbeTrace,
        shares: &[Option<f64>],
    ) -> Result<f64, String> {
        let share = self.sample_rate.unwrap_or(1.0);
        let is_within = if probe.kind == ProbeKind::Unlikely {
            share >= 1.0
        } else {
            share > 0.0
        };
        match (self.is_kept, is_within, shares) {
            (true, false, _) => Err(format!(
                "the trace was kept, but a sample rate of {share} should have dropped it"
            )),
            (false, true, _) => Err(format!(
                "the trace was dropped, but a sample rate of {share} should have kept it"
            )),
            (false, false, _) => Ok(0.0),
            (true, true, [told])
                if round_to_three_digits(told.unwrap_or(1.0)) == round_to_three_digits(share) =>
            {
                Ok(1.0 / told.unwrap_or(1.0))
            }
            (true, true, _) => Err(format!(
                "the trace was kept at a sample rate of {share}, but different sample rates are stored in its spans: {shares:?}"
            )),
        }
    }
}

/// Rounds a sample rate to three significant digits, as the server does when it reports a sampling decision. This makes
/// the exact rate in a span comparable with the reported rate.
fn round_to_three_digits(share: f64) -> String {
    format!("{share:.2e}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(kind: ProbeKind) -> ProbeTrace {
        ProbeTrace::new(kind, 7, UnixNano::from_secs(1000))
    }

    #[test]
    fn a_span_that_lacks_or_is_changed_is_noticed() {
        let sent = probe(ProbeKind::Likely).spans;
        let after = |change: fn(&mut Vec<Span>)| {
            let mut found = sent.clone();
            change(&mut found);
            check_spans_match(&sent, &found).is_ok()
        };
        assert!(after(|found| found[0].trace_state = "ot=th:8".into()));
        assert!(!after(|found| found.truncate(5)));
        assert!(!after(|found| found[1] = found[0].clone()));
        assert!(!after(|found| found[2].attributes.clear()));
        assert!(!after(|found| found[3].end_time_unix_nano += 1));
    }

    #[test]
    fn a_decision_that_does_not_fit_is_noticed() {
        let quarter = Some(0.25);
        for (kind, is_kept, shares, weight) in [
            (ProbeKind::Likely, true, &[quarter][..], Some(4.0)),
            (ProbeKind::Likely, true, &[Some(0.2504)], Some(1.0 / 0.2504)),
            (ProbeKind::Likely, true, &[Some(0.2506)], None),
            (ProbeKind::Unlikely, false, &[None], Some(0.0)),
            (ProbeKind::Likely, false, &[None], None),
            (ProbeKind::Unlikely, true, &[quarter], None),
            (ProbeKind::Likely, true, &[None], None),
            (ProbeKind::Late, true, &[quarter, Some(0.5)], None),
        ] {
            let reported_decision = ReportedSamplingDecision {
                is_kept,
                sample_rate: quarter,
            };
            assert_eq!(
                reported_decision.expected_weight(&probe(kind), shares).ok(),
                weight,
                "{kind:?} {shares:?}"
            );
        }
    }
}
