//! Sampling decisions: their encoding in the journal, and how they are recorded in the trace state of spans.

use std::borrow::Cow;
use std::num::NonZeroU64;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::{TraceId, UnixNano, named};
use takt_policy::sampling::{PolicyId, Threshold};
use takt_policy::trace_state::{self, RecordedDecision, RestoreTrigger};
use takt_trace::filter::SpanAction;

use crate::randomness::UpstreamSampling;

/// Encoded size of a trace ID and its decision in bytes, without the optional `held_until`.
const BYTES: usize = 44;
/// Flag that is set if the trace is kept. In an encoded decision, the flags share a `u64` with the 57-bit threshold.
const KEPT: u64 = 1 << 63;
const UNTOUCHED: u64 = 1 << 62;
const UNKNOWN: u64 = 1 << 61;
/// Flag that is set if `version` and `from` follow in the encoded entry. Entries of earlier releases have neither.
const LONG: u64 = 1 << 60;
/// The flags of an entry that is not a decision, but has the randomness of the next one in place of a threshold.
/// Release 0.3.0 reads it as a decision for the same trace, which the next entry replaces.
const RANDOMNESS: u64 = UNTOUCHED | UNKNOWN;
const TIMING_SHIFT: u32 = 58;
const USER_RESTORE: u64 = 1 << 57;
const THRESHOLD: u64 = (1 << 57) - 1;
/// Flag in the top bit of an encoded decision's `version`. Set if the entry ends with `held_until`.
const HELD: u64 = 1 << 63;

named! {
    /// What a policy did with a trace, or what a shadow policy (evaluated but not enforced) would have done.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
    #[serde(rename_all = "snake_case")]
    pub enum PolicyEffect {
        Kept => "kept",
        Dropped => "dropped",
        WouldKeep => "would_keep",
        WouldDrop => "would_drop",
    }
}

/// The sampling decision for a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SamplingDecision {
    pub is_kept: bool,
    /// The sampling threshold. A trace is kept if its 56-bit randomness value is at least this high.
    pub threshold: Threshold,
    /// The trace's randomness, if the trace is kept and a lower value would have dropped it. Decisions of release 0.3.0
    /// have none.
    pub randomness: Option<NonZeroU64>,
    /// The policy that decided. `None` if no policy voted to sample the trace and no policy dropped it explicitly.
    /// Such a trace is kept only if no active policy can keep traces.
    pub by: Option<PolicyId>,
    pub weight: SamplingWeightMode,
    /// Version of the policy set that made the decision.
    pub version: u64,
    pub timing: DecisionTiming,
    /// Whether the trace is restored at a user's request, and not because of a late span.
    pub is_user_restore: bool,
    /// The offset in the arrivals log (the spans that await sampling) from which the trace's spans are read after this
    /// decision was made. Such spans count as late, or are copied without waiting.
    pub from: u64,
    /// If the trace waited longer for its root span, the sampler skipped the trace's spans in the records before this
    /// log offset, and copies them in a separate pass. 0 if no spans were skipped.
    pub held_until: u64,
}

/// How far the sampler has copied spans out of the arrivals log. Both offsets are exclusive.
///
/// `due` is the position of the regular pass, which copies a record when its waiting time ends. `held` is the position
/// of a second pass, which copies the traces that waited longer for their root span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanCopyOffsets {
    pub due: u64,
    pub held: u64,
}

/// When a trace was decided. The discriminants are part of the journal's format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecisionTiming {
    Due = 0,
    /// Decided as soon as it was certain to be kept, whatever spans followed.
    Early = 1,
    /// Dropped, and then kept because of a late span or a user's request. Its earlier spans still have to be restored.
    Restoring = 2,
    /// Needs no restore, and its further spans are copied without waiting. This includes a trace that was kept by
    /// chance, and then got a late span that a policy always keeps.
    Restored = 3,
}

/// A span that the sampler copies out of the arrivals log. `state` is its W3C trace state, and `offset` is the position
/// of its record in the log. `at` is written into the copy's trace state as the time of the decision.
#[derive(Debug, Clone, Copy)]
pub struct SpanToCopy<'a> {
    pub trace: TraceId,
    pub state: &'a str,
    pub offset: u64,
    pub at: UnixNano,
}

/// How the spans of a kept trace record their sampling weight: the number of original spans that each one represents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SamplingWeightMode {
    /// No policy applied, so the spans keep their original trace state.
    Untouched,
    /// The spans get the decision's threshold, or keep their own if an upstream sampler has set a higher one.
    Known,
    /// The decision depended on a salted hash of the trace ID, which a threshold cannot express. The weight is unknown,
    /// and the spans get no threshold.
    Unknown,
}

impl SamplingDecision {
    /// The decision for a trace to which no policy applies: keep it unchanged.
    pub const UNTOUCHED: Self = Self {
        is_kept: true,
        threshold: Threshold::ALWAYS,
        randomness: None,
        by: None,
        weight: SamplingWeightMode::Untouched,
        version: 0,
        timing: DecisionTiming::Due,
        is_user_restore: false,
        from: u64::MAX,
        held_until: 0,
    };

    /// Returns the deciding policy and its effect, `Kept` or `Dropped`. Returns `None` if no policy decided, or if the
    /// trace was dropped only by chance.
    pub(crate) fn policy_effect(&self) -> Option<(PolicyId, PolicyEffect)> {
        let effect = match (self.is_kept, self.threshold) {
            (true, _) => PolicyEffect::Kept,
            (false, Threshold::NEVER) => PolicyEffect::Dropped,
            // The trace was dropped by chance, which does not count as an effect of the policy.
            (false, _) => return None,
        };
        Some((self.by?, effect))
    }

    /// Returns the policy that dropped the trace explicitly, if any, even if a user has restored the trace since.
    pub(crate) fn vetoed_by(&self) -> Option<PolicyId> {
        let (policy, effect) = self.policy_effect()?;
        (effect == PolicyEffect::Dropped && !self.is_kept_for_late_span()).then_some(policy)
    }

    fn is_kept_for_late_span(&self) -> bool {
        matches!(
            self.timing,
            DecisionTiming::Restoring | DecisionTiming::Restored
        ) && !self.is_user_restore
    }

    /// Returns whether the sampler has copied all of the trace's spans that arrived before this decision.
    #[must_use]
    pub fn are_earlier_spans_copied(&self, copied: SpanCopyOffsets) -> bool {
        self.from <= copied.due && self.held_until <= copied.held
    }

    /// Returns whether the trace's spans in the record at `offset` are copied without waiting.
    pub(crate) fn copies_spans_on_arrival(&self, offset: u64) -> bool {
        self.timing != DecisionTiming::Due && offset >= self.from
    }

    /// Returns whether spans at `offset` are late, and would change the decision if a policy always kept them. They
    /// would not if the trace's spans are already certain to be kept and counted.
    pub(crate) fn may_change_at(&self, offset: u64) -> bool {
        let is_certain = self.is_kept && self.threshold == Threshold::ALWAYS;
        offset >= self.from && !is_certain && !self.is_kept_for_late_span()
    }

    /// Returns what to do with a span when the sampler first reads it. The span is copied to the kept spans at once if
    /// its trace was already kept early or restored. Otherwise it is skipped for now.
    #[must_use]
    pub fn span_action_on_arrival(&self, span: SpanToCopy<'_>) -> SpanAction {
        match (self.copies_spans_on_arrival(span.offset), self.is_kept) {
            (false, _) => SpanAction::Drop,
            (true, true) => self.kept_span_action(span),
            (true, false) => self.restored_span_action(span),
        }
    }

    /// Returns the action for a span that arrives when its dropped trace is already to be restored.
    fn restored_span_action(&self, span: SpanToCopy<'_>) -> SpanAction {
        let mut recorded = self.to_recorded_decision(span, Some(self.restore_reason()));
        if self.is_kept_for_late_span() {
            // Random sampling did not apply to this span, so no other span represents it.
            recorded.threshold = Threshold::NEVER;
        }
        SpanAction::KeepWithTraceState(recorded.write_to_trace_state(span.state))
    }

    /// Returns whether a user's request or a late span caused the restore. Meaningful only for a dropped trace that is
    /// being restored, or has been.
    #[must_use]
    pub fn restore_reason(&self) -> RestoreTrigger {
        if self.is_user_restore {
            RestoreTrigger::Manual
        } else {
            RestoreTrigger::LateSpan
        }
    }

    /// Returns what to do with a span when its waiting time ends. The span is copied to the kept spans if its trace is
    /// kept, unless it was already copied on arrival.
    #[must_use]
    pub fn span_action_after_wait(&self, span: SpanToCopy<'_>) -> SpanAction {
        match self.is_kept && !self.copies_spans_on_arrival(span.offset) {
            true => self.kept_span_action(span),
            false => SpanAction::Drop,
        }
    }

    fn kept_span_action(&self, span: SpanToCopy<'_>) -> SpanAction {
        let state = match self.weight {
            SamplingWeightMode::Untouched => return SpanAction::Keep,
            SamplingWeightMode::Known => self.weighted_trace_state(span),
            SamplingWeightMode::Unknown => trace_state::with_threshold(span.state, None),
        };
        SpanAction::KeepWithTraceState(
            self.to_recorded_decision(span, None)
                .write_to_trace_state(&state),
        )
    }

    /// Returns the trace state of a kept span, with the threshold that gives its weight, and with the randomness.
    fn weighted_trace_state(&self, span: SpanToCopy<'_>) -> String {
        let own = match self.copies_spans_on_arrival(span.offset) {
            true => Threshold::ALWAYS,
            false => self.threshold,
        };
        let upstream = UpstreamSampling::from_trace_state(span.trace, span.state);
        let randomness = self.randomness.map(NonZeroU64::get);
        let is_independent = upstream
            .zip(randomness)
            .is_some_and(|(upstream, value)| upstream.randomness != value);

        let threshold = match upstream {
            None => own,
            // The span has passed two independent samplers, so their probabilities multiply.
            Some(upstream) if is_independent && own != Threshold::ALWAYS => {
                own.scale_probability(upstream.threshold.probability())
            }
            Some(upstream) => own.max(upstream.threshold),
        };

        let mut state = Cow::Borrowed(span.state);
        if let Some(value) = randomness
            && !is_independent
            && trace_state::randomness(span.state).is_none()
        {
            state = trace_state::with_randomness(span.state, value).into();
        }
        trace_state::with_threshold(&state, Some(threshold))
    }

    /// Returns what to do with a span when writing the store of dropped traces, which retains them for a limited time.
    /// The span is copied, with the decision in its trace state, unless its trace is kept.
    #[must_use]
    pub fn dropped_dataset_action(&self, span: SpanToCopy<'_>) -> SpanAction {
        match self.is_kept {
            true => SpanAction::Drop,
            false => SpanAction::KeepWithTraceState(
                self.to_recorded_decision(span, None)
                    .write_to_trace_state(span.state),
            ),
        }
    }

    fn to_recorded_decision(
        self,
        span: SpanToCopy<'_>,
        restored: Option<RestoreTrigger>,
    ) -> RecordedDecision {
        RecordedDecision {
            at: span.at.as_secs(),
            policy: self.by,
            threshold: self.threshold,
            version: self.version,
            is_late: self.timing != DecisionTiming::Early && span.offset >= self.from,
            restored,
        }
    }
}

/// Encodes decisions for the journal.
///
/// Each entry has the trace ID (16 bytes), the threshold and flags (8), the policy ID or 0 (4), the version (8) and the
/// offset `from` (8). If `held_until` is not 0, it follows (8). Numbers are little-endian.
///
/// A decision's randomness precedes it, as an entry that ends after the policy ID.
#[must_use]
pub fn encode(decisions: &[(TraceId, SamplingDecision)]) -> Vec<u8> {
    let mut out = Vec::with_capacity(decisions.len() * BYTES);
    for (trace, decision) in decisions {
        if let Some(randomness) = decision.randomness {
            out.extend_from_slice(&trace.0);
            out.extend_from_slice(&(randomness.get() | RANDOMNESS).to_le_bytes());
            out.extend_from_slice(&0_u32.to_le_bytes());
        }

        let weight = match decision.weight {
            SamplingWeightMode::Untouched => UNTOUCHED,
            SamplingWeightMode::Known => 0,
            SamplingWeightMode::Unknown => UNKNOWN,
        };
        let kept = if decision.is_kept { KEPT } else { 0 };
        let asked_for = if decision.is_user_restore {
            USER_RESTORE
        } else {
            0
        };
        let flags = weight | asked_for | kept | LONG | (decision.timing as u64) << TIMING_SHIFT;
        out.extend_from_slice(&trace.0);
        out.extend_from_slice(&(decision.threshold.get() | flags).to_le_bytes());
        let by = decision.by.map_or(0, |policy| policy.0);
        out.extend_from_slice(&by.to_le_bytes());
        let held = if decision.held_until > 0 { HELD } else { 0 };
        out.extend_from_slice(&(decision.version & !HELD | held).to_le_bytes());
        out.extend_from_slice(&decision.from.to_le_bytes());
        if held > 0 {
            out.extend_from_slice(&decision.held_until.to_le_bytes());
        }
    }
    out
}

/// Marks the end of the decisions in a journal record that also has other data. The marker is not a valid decision, so
/// the two cannot be confused.
pub const END_OF_DECISIONS: [u8; BYTES] = [0xff; BYTES];

/// Decodes the output of [`encode`]. Also returns the bytes that follow [`END_OF_DECISIONS`].
#[must_use]
pub fn decode(mut bytes: &[u8]) -> (Vec<(TraceId, SamplingDecision)>, &[u8]) {
    fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
        bytes.split_off(..N)?.try_into().ok()
    }
    fn take_head(bytes: &mut &[u8]) -> Option<(TraceId, u64, u32)> {
        let trace = TraceId(take(bytes)?);
        let bits = u64::from_le_bytes(take(bytes)?);
        Some((trace, bits, u32::from_le_bytes(take(bytes)?)))
    }
    let decisions = std::iter::from_fn(|| {
        let (mut trace, mut bits, mut by) = take_head(&mut bytes)?;
        let mut randomness = None;
        if bits & !THRESHOLD == RANDOMNESS {
            randomness = NonZeroU64::new(bits & THRESHOLD);
            (trace, bits, by) = take_head(&mut bytes)?;
        }

        let [version, from] = match bits & LONG {
            0 => [0, u64::MAX],
            _ => [take(&mut bytes)?, take(&mut bytes)?].map(u64::from_le_bytes),
        };
        let threshold = Threshold::new(bits & THRESHOLD)?;
        let held_until = match version & HELD {
            0 => 0,
            _ => u64::from_le_bytes(take(&mut bytes)?),
        };
        let timing = match bits >> TIMING_SHIFT & 3 {
            0 => DecisionTiming::Due,
            1 => DecisionTiming::Early,
            2 => DecisionTiming::Restoring,
            _ => DecisionTiming::Restored,
        };
        let weight = match bits & (UNTOUCHED | UNKNOWN) {
            0 => SamplingWeightMode::Known,
            UNKNOWN => SamplingWeightMode::Unknown,
            _ => SamplingWeightMode::Untouched,
        };
        let decision = SamplingDecision {
            is_kept: bits & KEPT != 0,
            threshold,
            randomness,
            by: (by > 0).then_some(PolicyId(by)),
            weight,
            version: version & !HELD,
            timing,
            is_user_restore: bits & USER_RESTORE != 0,
            from,
            held_until,
        };
        Some((trace, decision))
    });
    (decisions.collect(), bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn half() -> SamplingDecision {
        SamplingDecision {
            is_kept: true,
            threshold: Threshold::one_in(2),
            by: Some(PolicyId(3)),
            weight: SamplingWeightMode::Known,
            ..SamplingDecision::UNTOUCHED
        }
    }

    fn half_by(randomness: u64) -> SamplingDecision {
        SamplingDecision {
            randomness: NonZeroU64::new(randomness),
            ..half()
        }
    }

    #[test]
    fn decisions_come_back_from_their_bytes() {
        let dropped = SamplingDecision {
            is_kept: false,
            threshold: Threshold::NEVER,
            randomness: None,
            by: None,
            weight: SamplingWeightMode::Unknown,
            version: 17,
            timing: DecisionTiming::Restoring,
            from: 99,
            held_until: 42,
            is_user_restore: true,
        };
        let all = [
            (TraceId([1; 16]), half()),
            (TraceId([2; 16]), dropped),
            (TraceId([4; 16]), half_by(0x90 << 48)),
            (TraceId([3; 16]), SamplingDecision::UNTOUCHED),
        ];
        let mut bytes = encode(&all);
        bytes.push(7);
        assert_eq!(decode(&bytes).0, all);
        let followed = [&encode(&all)[..], &END_OF_DECISIONS, b"more"].concat();
        assert_eq!(decode(&followed), (all.to_vec(), &b"more"[..]));
        let short = [&[1; 16][..], &(KEPT | 1 << 55).to_le_bytes(), &[3, 0, 0, 0]].concat();
        assert_eq!(decode(&short.repeat(2)).0, [all[0]; 2]);
    }

    #[test]
    fn a_kept_span_gets_the_randomness_and_the_probability_of_all_its_samplers() {
        const LAST_BITS: u64 = (1 << 56) - 1;
        const OTHER: u64 = 0x90 << 48;
        for (randomness, state, expected) in [
            (OTHER, "a=1", "ot=th:8;rv:90000000000000,a=1"),
            (OTHER, "ot=th:0", "ot=th:8;rv:90000000000000"),
            (
                OTHER,
                "ot=th:4;rv:90000000000000",
                "ot=th:8;rv:90000000000000",
            ),
            (LAST_BITS, "ot=th:c", "ot=th:c;rv:ffffffffffffff"),
            // The upstream sampler has used another value.
            (OTHER, "ot=th:c", "ot=th:e"),
            (
                OTHER,
                "ot=th:8;rv:a0000000000000",
                "ot=th:c;rv:a0000000000000",
            ),
        ] {
            let span = SpanToCopy {
                trace: TraceId([0xff; 16]),
                state,
                offset: 0,
                at: UnixNano::from_secs(7),
            };
            assert_eq!(
                half_by(randomness).span_action_after_wait(span),
                SpanAction::KeepWithTraceState(format!("takt=at:7;th:8;p:3,{expected}"))
            );
        }
    }

    #[test]
    fn a_span_says_the_higher_threshold() {
        let trace = TraceId([0xff; 16]);
        let at = UnixNano::from_secs(7);
        let span = |state| SpanToCopy {
            trace,
            state,
            offset: 0,
            at,
        };
        for (state, after) in [
            ("", ",ot=th:8"),
            ("ot=th:4", ",ot=th:8"),
            ("ot=th:8", ",ot=th:8"),
            ("ot=th:c,a=1", ",ot=th:c,a=1"),
            // The span's own randomness is below its upstream threshold, so that threshold is ignored.
            ("ot=th:f;rv:90000000000000", ",ot=th:8;rv:90000000000000"),
        ] {
            let after = SpanAction::KeepWithTraceState(format!("takt=at:7;th:8;p:3{after}"));
            assert_eq!(half().span_action_after_wait(span(state)), after, "{state}");
            assert_eq!(half().dropped_dataset_action(span(state)), SpanAction::Drop);
        }
        let unknown = SamplingDecision {
            weight: SamplingWeightMode::Unknown,
            ..half()
        };
        assert_eq!(
            unknown.span_action_after_wait(span("ot=th:4,a=1")),
            SpanAction::KeepWithTraceState("takt=at:7;th:8;p:3,a=1".into())
        );
        let untouched = SamplingDecision::UNTOUCHED.span_action_after_wait(span("ot=th:4"));
        assert_eq!(untouched, SpanAction::Keep);
        let dropped = SamplingDecision {
            is_kept: false,
            ..half()
        };
        assert_eq!(dropped.span_action_after_wait(span("")), SpanAction::Drop);
        let told = SpanAction::KeepWithTraceState("takt=at:7;th:8;p:3,a=1".into());
        assert_eq!(dropped.dropped_dataset_action(span("a=1")), told);
    }
}
