//! Sampling decisions: their encoding in the journal, and how they are recorded in the trace state of spans.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use takt_model::{TraceId, UnixNano, named};
use takt_policy::sampling::{PolicyId, Threshold};
use takt_policy::trace_state::{self, RecordedDecision, RestoreTrigger};
use takt_trace::filter::SpanAction;

use crate::hash::{combine_hashes, fnv};

/// Encoded size of a trace ID and its decision in bytes, without the optional `held_until`.
const BYTES: usize = 44;
/// Flag that is set if the trace is kept. In an encoded decision, the flags share a `u64` with the 57-bit threshold.
const KEPT: u64 = 1 << 63;
const UNTOUCHED: u64 = 1 << 62;
const UNKNOWN: u64 = 1 << 61;
/// Flag that is set if `version` and `from` follow in the encoded entry. Entries of earlier releases have neither.
const LONG: u64 = 1 << 60;
const TIMING_SHIFT: u32 = 58;
const USER_RESTORE: u64 = 1 << 57;
const THRESHOLD: u64 = (1 << 57) - 1;
/// Flag in the top bit of an encoded decision's `version`. Set if the entry ends with `held_until`.
const HELD: u64 = 1 << 63;

named! {
    /// What a policy did with a trace, or what a shadow policy (evaluated but not enforced) would have done.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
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

    /// Returns whether a policy dropped the trace explicitly, as opposed to no policy keeping it.
    #[must_use]
    pub fn is_explicitly_dropped(&self) -> bool {
        self.timing == DecisionTiming::Due
            && matches!(self.policy_effect(), Some((_, PolicyEffect::Dropped)))
    }

    /// Returns the policy that dropped the trace explicitly, if any.
    pub(crate) fn vetoed_by(&self) -> Option<PolicyId> {
        self.by.filter(|_| self.is_explicitly_dropped())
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

    pub(crate) fn is_restorable_at(&self, offset: u64) -> bool {
        !self.is_kept && self.timing == DecisionTiming::Due && offset >= self.from
    }

    /// Returns what to do with a span when the sampler first reads it. The span is copied to the kept spans at once if
    /// its trace was already kept early or restored. Otherwise it is skipped for now.
    #[must_use]
    pub fn span_action_on_arrival(&self, span: SpanToCopy<'_>) -> SpanAction {
        match (self.copies_spans_on_arrival(span.offset), self.is_kept) {
            (false, _) => SpanAction::Drop,
            (true, true) => self.kept_span_action(span),
            (true, false) => SpanAction::KeepWithTraceState(
                self.to_recorded_decision(span, Some(self.restore_reason()))
                    .write_to_trace_state(span.state),
            ),
        }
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
        let SpanToCopy { trace, state, .. } = span;
        let before = trace_state::threshold(state);
        let brought = trace_state::randomness(state);
        let after = match (self.weight, before) {
            (SamplingWeightMode::Untouched, _) => return SpanAction::Keep,
            (SamplingWeightMode::Known, before) => {
                // Ignore an upstream threshold that should have dropped this span. The decision's threshold still
                // applies.
                let before = before
                    .filter(|it| it.keeps_trace(brought.unwrap_or_else(|| low_56_bits(trace))));
                Some(before.map_or(self.threshold, |before| before.max(self.threshold)))
            }
            (SamplingWeightMode::Unknown, _) => None,
        };
        let mut state = Cow::Borrowed(state);
        if let (Some(_), None, Some(derived)) =
            (after, brought, randomness_for_sequential_id(trace))
        {
            state = trace_state::with_randomness(&state, derived).into();
        }
        if after != before {
            state = trace_state::with_threshold(&state, after).into();
        }
        SpanAction::KeepWithTraceState(
            self.to_recorded_decision(span, None)
                .write_to_trace_state(&state),
        )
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

/// Derives from the trace ID the 56-bit value that is compared with sampling thresholds. Applies unless a span's trace
/// state has an explicit randomness value.
pub(crate) fn randomness(trace: TraceId) -> u64 {
    randomness_for_sequential_id(trace).unwrap_or_else(|| low_56_bits(trace))
}

/// Returns a hash of the trace ID as its randomness, if the ID looks like a counter instead of a random number.
///
/// An ID looks like a counter if the top 24 of its last 56 bits are zero. Only one random ID in 17 million does. Such a
/// small value is below almost every threshold, so without the hash the trace would hardly ever be kept (ADR 49).
fn randomness_for_sequential_id(trace: TraceId) -> Option<u64> {
    let [.., a, b, c, d] = trace.0;
    let low = u64::from(u32::from_be_bytes([a, b, c, d]));
    (low_56_bits(trace) == low).then(|| combine_hashes(fnv(&trace.0), low) >> 8)
}

pub(crate) fn low_56_bits(trace: TraceId) -> u64 {
    let [.., a, b, c, d, e, f, g] = trace.0;
    u64::from_be_bytes([0, a, b, c, d, e, f, g])
}

/// Encodes decisions for the journal.
///
/// Each entry has the trace ID (16 bytes), the threshold and flags (8), the policy ID or 0 (4), the version (8) and the
/// offset `from` (8). If `held_until` is not 0, it follows (8). Numbers are little-endian.
#[must_use]
pub fn encode(decisions: &[(TraceId, SamplingDecision)]) -> Vec<u8> {
    let mut out = Vec::with_capacity(decisions.len() * BYTES);
    for (trace, decision) in decisions {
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
    let decisions = std::iter::from_fn(|| {
        let trace = TraceId(take(&mut bytes)?);
        let bits = u64::from_le_bytes(take(&mut bytes)?);
        let by = u32::from_le_bytes(take(&mut bytes)?);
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

    #[test]
    fn decisions_come_back_from_their_bytes() {
        let dropped = SamplingDecision {
            is_kept: false,
            threshold: Threshold::NEVER,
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
    fn ids_that_are_counted_are_kept_as_often_as_random_ones_and_say_by_what() {
        for shift in [0, 64, 100] {
            let ids = (1..=10_000_u128).map(|n| TraceId((n << shift).to_be_bytes()));
            let kept: Vec<_> = ids
                .filter(|id| half().threshold.keeps_trace(randomness(*id)))
                .collect();
            assert!((4_800..5_200).contains(&kept.len()), "{}", kept.len());
            let span = SpanToCopy {
                trace: kept[0],
                state: "a=1",
                offset: 0,
                at: UnixNano::from_secs(7),
            };
            let state = format!(
                "takt=at:7;th:8;p:3,ot=th:8;rv:{:014x},a=1",
                randomness(kept[0])
            );
            assert_eq!(
                half().span_action_after_wait(span),
                SpanAction::KeepWithTraceState(state)
            );
        }
        assert_eq!(randomness(TraceId((1_u128 << 32).to_be_bytes())), 1 << 32);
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
