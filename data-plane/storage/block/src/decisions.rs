//! The decision index: the sampling decision of each trace of a block, in one or two bytes. It is looked up through the [`TraceFilter`].

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use takt_model::TraceId;
use takt_policy::trace_state::{RecordedDecision, RestoreTrigger};
use takt_trace::SpanColumns;

use crate::TraceFilter;

/// A trace's sampling decision, as recorded in the trace state of all its spans, and whether the trace is complete.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct StoredSamplingDecision {
    #[serde(flatten)]
    pub verdict: SamplingVerdict,
    pub completeness: TraceCompleteness,
}

/// How a trace was sampled. All fields are unset for a trace that did not pass through a sampler.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SamplingVerdict {
    #[serde(skip_serializing_if = "Option::is_none")]
    // The API replaces this field with the ID and the name of the policy.
    #[schemars(skip)]
    pub policy: Option<u32>,
    /// The version of the policy set that made the decision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// The probability of keeping the trace. Rounded to three significant digits, because sampling budgets adjust it every second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub share: Option<f64>,
    /// Whether the trace was dropped at first and restored later.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
    /// Whether `policy` restored the trace because of a span that arrived late.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub revived: bool,
}

/// Whether a trace lacks its root or other parent spans. Missing leaf spans cannot be detected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TraceCompleteness {
    Complete,
    /// The root span is present, but the parent of another span is missing.
    LacksParents,
    LacksRoot,
}

impl SamplingVerdict {
    #[must_use]
    pub fn from_recorded(recorded: &RecordedDecision) -> Self {
        Self {
            policy: recorded.policy.map(|by| by.0),
            version: Some(recorded.version).filter(|version| *version > 0),
            share: format!("{:.2e}", recorded.threshold.probability())
                .parse()
                .ok(),
            restored: recorded.restored.is_some(),
            revived: recorded.restored == Some(RestoreTrigger::LateSpan),
        }
    }
}

impl TraceCompleteness {
    /// Determines the completeness of the trace at index `trace` in `columns`.
    #[must_use]
    pub fn for_trace(columns: &SpanColumns, trace: u32) -> Self {
        let rows = || columns.trace_rows(trace).map(|row| row as usize);
        let mut parents = rows().map(|row| columns.parent_id[row]);
        if !rows().any(|row| columns.parent_id[row].is_zero()) {
            return Self::LacksRoot;
        }
        let mut ids: Vec<_> = rows().map(|row| columns.span_id[row]).collect();
        ids.sort_unstable();
        match parents.all(|parent| parent.is_zero() || ids.binary_search(&parent).is_ok()) {
            true => Self::Complete,
            false => Self::LacksParents,
        }
    }
}

impl StoredSamplingDecision {
    /// Returns the decision for the trace at index `trace`, or `None` if its spans disagree, as when it was sampled in two parts.
    #[must_use]
    pub fn for_trace(columns: &SpanColumns, trace: u32) -> Option<Self> {
        let states = columns.trace_rows(trace);
        let mut states: Vec<_> = states.map(|row| columns.trace_state.get(row)).collect();
        states.sort_unstable();
        states.dedup();
        let mut verdicts = states.into_iter().map(|code| {
            let recorded = code.and_then(|code| {
                RecordedDecision::from_trace_state(columns.trace_states.text(code))
            });
            recorded
                .as_ref()
                .map(SamplingVerdict::from_recorded)
                .unwrap_or_default()
        });
        let verdict = verdicts.next()?;
        verdicts.all(|other| other == verdict).then(|| Self {
            verdict,
            completeness: TraceCompleteness::for_trace(columns, trace),
        })
    }
}

/// Maps each entry of a block's [`TraceFilter`] to the sampling decision of that trace, using dictionary encoding.
#[derive(Clone, PartialEq, Serialize, Deserialize, derive_more::Debug)]
#[debug("SamplingDecisionIndex({})", distinct.len())]
pub struct SamplingDecisionIndex {
    distinct: Arc<[StoredSamplingDecision]>,
    /// One little-endian code of [`code_width`] bytes per filter entry: a 1-based index into `distinct`, or 0 if unknown.
    #[serde(with = "base64_text")]
    codes: Arc<[u8]>,
}

/// Equality is total because the only float, the sampling probability, is never NaN: JSON cannot represent NaN.
impl Eq for SamplingDecisionIndex {}

/// Returns the size in bytes of one code in an index with `distinct` different decisions.
fn code_width(distinct: usize) -> usize {
    1 + usize::from(distinct > usize::from(u8::MAX))
}

impl SamplingDecisionIndex {
    /// Builds the index for `columns`, whose trace filter is `filter`. Returns `None` if no span records a sampling decision.
    pub(crate) fn from_spans(columns: &SpanColumns, filter: &TraceFilter) -> Option<Self> {
        let states = &columns.trace_states;
        let mut codes = (0..).take(states.len());
        codes.find_map(|code| RecordedDecision::from_trace_state(states.text(code)))?;

        let (mut distinct, mut known) = (Vec::new(), HashMap::new());
        let mut code_of = |decision: StoredSamplingDecision| {
            let it = decision.verdict;
            let key = (it.policy, it.version, it.share.map(f64::to_bits));
            let key = (key, it.restored, it.revived, decision.completeness);
            *known.entry(key).or_insert_with(|| {
                let code = u16::try_from(distinct.len() + 1);
                code.inspect(|_| distinct.push(decision)).unwrap_or(0)
            })
        };
        let mut codes = vec![None; filter.fingerprints().len()];
        for (trace, id) in (0..).zip(&columns.traces.id) {
            let code = StoredSamplingDecision::for_trace(columns, trace).map_or(0, &mut code_of);
            let entry = &mut codes[filter.position(*id)?];
            // Two traces can have the same fingerprint. If their decisions differ, the shared entry gets code 0 (unknown).
            let is_alone = entry.is_none_or(|other| other == code);
            *entry = Some(if is_alone { code } else { 0 });
        }
        let width = code_width(distinct.len());
        let bytes = |code: Option<u16>| code.unwrap_or(0).to_le_bytes().into_iter().take(width);
        Some(Self {
            distinct: distinct.into(),
            codes: codes.into_iter().flat_map(bytes).collect(),
        })
    }

    /// Looks up a trace's decision. Returns `None` if the trace is not in `filter`, or if the index does not know its decision.
    pub(crate) fn get(&self, filter: &TraceFilter, id: TraceId) -> Option<StoredSamplingDecision> {
        let (width, mut code) = (code_width(self.distinct.len()), [0; 2]);
        let bytes = self.codes.chunks_exact(width).nth(filter.position(id)?)?;
        code[..width].copy_from_slice(bytes);
        let at = u16::from_le_bytes(code).checked_sub(1)?;
        self.distinct.get(usize::from(at)).copied()
    }

    pub(crate) fn memory(&self) -> usize {
        self.codes.len() + size_of_val(&*self.distinct)
    }
}

/// Serialises bytes as a Base64 string without padding.
mod base64_text {
    use super::*;

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&BASE64_STANDARD_NO_PAD.encode(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<[u8]>, D::Error> {
        let bytes = BASE64_STANDARD_NO_PAD.decode(String::deserialize(from)?);
        bytes.map(Arc::from).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use takt_model::{BlockId, TenantId};
    use takt_test_spans::prelude::*;
    use takt_trace::decode::{DecodeLimits, Decoder};

    use super::*;
    use crate::{BlockMeta, BlockSpec};

    fn id(trace: u128) -> TraceId {
        TraceId(trace.to_be_bytes())
    }

    /// The meta, as it is read again, of a block of (trace, span, parent, trace state).
    fn meta<S: ToString>(spans: impl IntoIterator<Item = (u128, u64, u64, S)>) -> BlockMeta {
        let spans = spans.into_iter().map(|(trace, id, parent, state)| Span {
            trace_state: state.to_string(),
            ..span(trace, id).child_of(parent)
        });
        let request = encode([resource(spans)]);
        let (mut columns, max_attribute_bytes) = (SpanColumns::default(), 0);
        let limits = DecodeLimits {
            max_attribute_bytes,
        };
        Decoder::default()
            .append(&mut columns, &request, &limits)
            .unwrap();
        let spec = BlockSpec::new(
            BlockId(uuid::Uuid::nil()),
            TenantId::for_single_tenant_mode(),
        );
        BlockMeta::from_json(&crate::write(&columns, &spec).unwrap().meta.to_json()).unwrap()
    }

    #[test]
    fn a_meta_tells_what_all_spans_of_a_trace_say() {
        let third = "takt=at:5;th:aaab;p:3;v:17";
        let meta = meta([
            (1, 1, 0, third),
            (1, 2, 1, "takt=at:9;th:aaab;p:3;v:17;late:1,ot=th:aaab"),
            (2, 1, 0, third),
            (2, 3, 2, third),
            (3, 2, 1, "takt=at:5;back:late"),
            (4, 1, 0, ""),
            (5, 1, 0, ""),
            (5, 2, 1, third),
        ]);
        let recorded = |trace| serde_json::to_string(&meta.sampling_decision(id(trace))).unwrap();
        let expected = [
            r#"{"policy":3,"version":17,"share":0.333,"completeness":"complete"}"#,
            r#"{"policy":3,"version":17,"share":0.333,"completeness":"lacksParents"}"#,
            r#"{"share":0.0,"restored":true,"revived":true,"completeness":"lacksRoot"}"#,
            r#"{"completeness":"complete"}"#,
            "null",
            "null",
        ];
        assert_eq!([1, 2, 3, 4, 5, 6].map(recorded), expected);
    }

    #[test]
    fn without_sampling_there_is_no_index() {
        assert_eq!(meta([(1, 1, 0, "ot=th:8")]).takt.decisions, None);
    }

    #[test]
    fn a_meta_tells_whether_all_spans_have_the_weight_one() {
        for (state, is_unweighted) in [
            ("", true),
            ("vendor=1,ot=th:0", true),
            ("ot=th:8", false),
            ("takt=at:1;back:1", false),
        ] {
            let meta = meta([(1, 1, 0, ""), (2, 1, 0, state)]);
            assert_eq!(meta.takt.is_unweighted, is_unweighted, "{state}");
        }
    }

    #[test]
    fn codes_grow_with_the_decisions_and_what_has_none_is_read() {
        for (traces, bytes) in [(255, 255), (256, 512), (66_000, 132_000)] {
            let state = |trace| (trace, 1, 0, format!("takt=at:1;v:{trace}"));
            let meta = meta((1..=traces).map(state));
            assert_eq!(meta.takt.decisions.as_ref().unwrap().codes.len(), bytes);
            let recorded = (1..=traces).filter_map(|trace| {
                let version = meta.sampling_decision(id(trace))?.verdict.version;
                assert_eq!(version.map(u128::from), Some(trace));
                Some(())
            });
            assert_eq!(recorded.count() as u128, traces.min(65_535));
        }
    }

    #[test]
    fn traces_that_share_an_entry_have_no_decision_unless_it_is_the_same() {
        // The halves of an id are multiplied by these and added, so the two have one hash.
        let (high, low) = (0x9e37_79b9_7f4a_7c15_u128, 0xbb67_ae85_84ca_a73b_u128);
        let twins = [low << 64, high];
        assert_eq!(
            TraceFilter::fingerprint(id(twins[0])),
            TraceFilter::fingerprint(id(twins[1]))
        );
        for (other, is_told) in [("takt=at:2;p:1", true), ("takt=at:1;p:2", false)] {
            let meta = meta([(twins[0], 1, 0, "takt=at:1;p:1"), (twins[1], 1, 0, other)]);
            let recorded = twins.map(|trace| meta.sampling_decision(id(trace)).is_some());
            assert_eq!(recorded, [is_told; 2]);
        }
    }
}
