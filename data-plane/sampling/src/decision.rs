//! What was decided about a trace, and what its spans say of that.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use takt_model::{TraceId, UnixNano, named};
use takt_policy::sampling::{PolicyId, Threshold};
use takt_policy::trace_state::{self, Back, Told};
use takt_trace::pick::Choice;

use crate::hash::{fnv, mix};

/// Bytes of a trace and its decision in a log.
const BYTES: usize = 44;
/// Flags beside the 57 bits of a threshold.
const KEPT: u64 = 1 << 63;
const UNTOUCHED: u64 = 1 << 62;
const UNKNOWN: u64 = 1 << 61;
/// Version and offset follow; earlier builds wrote none.
const LONG: u64 = 1 << 60;
const TIMING_SHIFT: u32 = 58;
const ASKED_FOR: u64 = 1 << 57;
const THRESHOLD: u64 = (1 << 57) - 1;
/// A flag beside the version: another offset follows.
const HELD: u64 = 1 << 63;

named! {
    /// What a policy did with a trace, or would have done if it were no shadow.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub enum Effect {
        Kept => "kept",
        Dropped => "dropped",
        WouldKeep => "would_keep",
        WouldDrop => "would_drop",
    }
}

/// What became of a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Decision {
    pub is_kept: bool,
    /// Of all traces like this one, those are kept whose randomness reaches it.
    pub threshold: Threshold,
    /// The policy that decided; of a trace that nobody keeps there is none.
    pub by: Option<PolicyId>,
    pub weight: Weight,
    /// Of the set of policies.
    pub version: u64,
    pub timing: Timing,
    /// It is revived because somebody asked, and not for a span.
    pub is_asked_for: bool,
    /// The offset in the log of arrivals from which on spans find it made: they are late, or go ahead.
    pub from: u64,
    /// Its spans in the records before this offset were passed over while it was held, and are copied in a pass of their own.
    pub held_until: u64,
}

/// One past the last record that is copied as it was due, and one past the last of which that is so for held traces too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Copied {
    pub due: u64,
    pub held: u64,
}

/// When a trace was decided. The numbers are those of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timing {
    Due = 0,
    /// As soon as it was sure to be kept, whatever else came.
    Early = 1,
    /// It was dropped, and then a span came for which a policy keeps it. Its earlier spans are still to be brought back.
    Reviving = 2,
    Revived = 3,
}

/// A span that is being copied: its trace state, the offset of its record, and the time.
#[derive(Debug, Clone, Copy)]
pub struct Stamp<'a> {
    pub trace: TraceId,
    pub state: &'a str,
    pub offset: u64,
    pub at: UnixNano,
}

/// What the spans of a kept trace tell of how many they stand for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Weight {
    /// No policy had a say, so they say what they came with.
    Untouched,
    /// The threshold, or their own if that is higher: whoever sampled them before has dropped more.
    Known,
    /// A hash with a salt had a say, and nobody can tell how many traces like this there are.
    Unknown,
}

impl Decision {
    /// Of a trace about which no policy has anything to say.
    pub const UNTOUCHED: Self = Self {
        is_kept: true,
        threshold: Threshold::ALWAYS,
        by: None,
        weight: Weight::Untouched,
        version: 0,
        timing: Timing::Due,
        is_asked_for: false,
        from: u64::MAX,
        held_until: 0,
    };

    /// The policy that decided, and how.
    pub(crate) fn effect(&self) -> Option<(PolicyId, Effect)> {
        let effect = match (self.is_kept, self.threshold) {
            (true, _) => Effect::Kept,
            (false, Threshold::NEVER) => Effect::Dropped,
            // It would have kept others like it.
            (false, _) => return None,
        };
        Some((self.by?, effect))
    }

    /// Whether a policy dropped it, rather than none kept it.
    #[must_use]
    pub fn is_vetoed(&self) -> bool {
        self.timing == Timing::Due && matches!(self.effect(), Some((_, Effect::Dropped)))
    }

    /// Whether the records that it was made on are all copied.
    #[must_use]
    pub fn is_copied(&self, copied: Copied) -> bool {
        self.from <= copied.due && self.held_until <= copied.held
    }

    /// Whether its spans in the record at an offset are copied without waiting.
    pub(crate) fn goes_ahead(&self, offset: u64) -> bool {
        self.timing != Timing::Due && offset >= self.from
    }

    pub(crate) fn may_revive(&self, offset: u64) -> bool {
        !self.is_kept && self.timing == Timing::Due && offset >= self.from
    }

    /// What becomes of a span among those that are kept, when its record is first read.
    #[must_use]
    pub fn ahead(&self, span: Stamp<'_>) -> Choice {
        match (self.goes_ahead(span.offset), self.is_kept) {
            (false, _) => Choice::LeaveOut,
            (true, true) => self.kept(span),
            (true, false) => Choice::With(self.told(span, Some(self.back())).within(span.state)),
        }
    }

    /// Why it is here, if it was dropped.
    #[must_use]
    pub fn back(&self) -> Back {
        if self.is_asked_for {
            Back::Asked
        } else {
            Back::Revived
        }
    }

    /// What becomes of a span among those that are kept, when its record is due.
    #[must_use]
    pub fn due(&self, span: Stamp<'_>) -> Choice {
        match self.is_kept && !self.goes_ahead(span.offset) {
            true => self.kept(span),
            false => Choice::LeaveOut,
        }
    }

    fn kept(&self, span: Stamp<'_>) -> Choice {
        let Stamp { trace, state, .. } = span;
        let before = trace_state::threshold(state);
        let brought = trace_state::randomness(state);
        let after = match (self.weight, before) {
            (Weight::Untouched, _) => return Choice::AsItIs,
            (Weight::Known, before) => {
                // A threshold by which the span should not have come says nothing; that of the policies holds all the same.
                let before =
                    before.filter(|it| it.keeps(brought.unwrap_or_else(|| last_bits(trace))));
                Some(before.map_or(self.threshold, |before| before.max(self.threshold)))
            }
            (Weight::Unknown, _) => None,
        };
        let mut state = Cow::Borrowed(state);
        if let (Some(_), None, Some(derived)) = (after, brought, derived(trace)) {
            state = trace_state::with_randomness(&state, derived).into();
        }
        if after != before {
            state = trace_state::with_threshold(&state, after).into();
        }
        Choice::With(self.told(span, None).within(&state))
    }

    /// What becomes of it among those that are dropped, which stay for a while.
    #[must_use]
    pub fn dropped(&self, span: Stamp<'_>) -> Choice {
        match self.is_kept {
            true => Choice::LeaveOut,
            false => Choice::With(self.told(span, None).within(span.state)),
        }
    }

    fn told(&self, span: Stamp<'_>, back: Option<Back>) -> Told {
        Told {
            at: span.at.as_secs(),
            by: self.by,
            threshold: self.threshold,
            version: self.version,
            is_late: self.timing != Timing::Early && span.offset >= self.from,
            back,
        }
    }
}

/// The 56 bits by which a trace is judged whose spans say no others.
pub(crate) fn randomness(trace: TraceId) -> u64 {
    derived(trace).unwrap_or_else(|| last_bits(trace))
}

/// A hash of an id that ends like a counter, with 24 zeros where one random id in 17 million has them. No share would keep it (ADR 69).
fn derived(trace: TraceId) -> Option<u64> {
    let [.., a, b, c, d] = trace.0;
    let low = u64::from(u32::from_be_bytes([a, b, c, d]));
    (last_bits(trace) == low).then(|| mix(fnv(&trace.0), low) >> 8)
}

pub(crate) fn last_bits(trace: TraceId) -> u64 {
    let [.., a, b, c, d, e, f, g] = trace.0;
    u64::from_be_bytes([0, a, b, c, d, e, f, g])
}

/// Decisions as a log keeps them: for each the trace (16 bytes), threshold and flags (8), the policy or 0 (4), version (8) and offset (8), and of one that
/// was held another offset (8); little endian.
#[must_use]
pub fn encode(decisions: &[(TraceId, Decision)]) -> Vec<u8> {
    let mut out = Vec::with_capacity(decisions.len() * BYTES);
    for (trace, decision) in decisions {
        let weight = match decision.weight {
            Weight::Untouched => UNTOUCHED,
            Weight::Known => 0,
            Weight::Unknown => UNKNOWN,
        };
        let kept = if decision.is_kept { KEPT } else { 0 };
        let asked_for = if decision.is_asked_for { ASKED_FOR } else { 0 };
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

/// Stands behind decisions where something else follows. It is no decision, so builds that know of nothing else stop here.
pub const END_OF_DECISIONS: [u8; BYTES] = [0xff; BYTES];

/// What [`encode`] wrote, and what follows [`END_OF_DECISIONS`].
#[must_use]
pub fn decode(mut bytes: &[u8]) -> (Vec<(TraceId, Decision)>, &[u8]) {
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
            0 => Timing::Due,
            1 => Timing::Early,
            2 => Timing::Reviving,
            _ => Timing::Revived,
        };
        let weight = match bits & (UNTOUCHED | UNKNOWN) {
            0 => Weight::Known,
            UNKNOWN => Weight::Unknown,
            _ => Weight::Untouched,
        };
        let decision = Decision {
            is_kept: bits & KEPT != 0,
            threshold,
            by: (by > 0).then_some(PolicyId(by)),
            weight,
            version: version & !HELD,
            timing,
            is_asked_for: bits & ASKED_FOR != 0,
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

    fn half() -> Decision {
        Decision {
            is_kept: true,
            threshold: Threshold::one_in(2),
            by: Some(PolicyId(3)),
            weight: Weight::Known,
            ..Decision::UNTOUCHED
        }
    }

    #[test]
    fn decisions_come_back_from_their_bytes() {
        let dropped = Decision {
            is_kept: false,
            threshold: Threshold::NEVER,
            by: None,
            weight: Weight::Unknown,
            version: 17,
            timing: Timing::Reviving,
            from: 99,
            held_until: 42,
            is_asked_for: true,
        };
        let all = [
            (TraceId([1; 16]), half()),
            (TraceId([2; 16]), dropped),
            (TraceId([3; 16]), Decision::UNTOUCHED),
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
                .filter(|id| half().threshold.keeps(randomness(*id)))
                .collect();
            assert!((4_800..5_200).contains(&kept.len()), "{}", kept.len());
            let span = Stamp {
                trace: kept[0],
                state: "a=1",
                offset: 0,
                at: UnixNano::from_secs(7),
            };
            let state = format!(
                "takt=at:7;th:8;p:3,ot=th:8;rv:{:014x},a=1",
                randomness(kept[0])
            );
            assert_eq!(half().due(span), Choice::With(state));
        }
        assert_eq!(randomness(TraceId((1_u128 << 32).to_be_bytes())), 1 << 32);
    }

    #[test]
    fn a_span_says_the_higher_threshold() {
        let trace = TraceId([0xff; 16]);
        let at = UnixNano::from_secs(7);
        let span = |state| Stamp {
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
            // It was dropped by its own account.
            ("ot=th:f;rv:90000000000000", ",ot=th:8;rv:90000000000000"),
        ] {
            let after = Choice::With(format!("takt=at:7;th:8;p:3{after}"));
            assert_eq!(half().due(span(state)), after, "{state}");
            assert_eq!(half().dropped(span(state)), Choice::LeaveOut);
        }
        let unknown = Decision {
            weight: Weight::Unknown,
            ..half()
        };
        assert_eq!(
            unknown.due(span("ot=th:4,a=1")),
            Choice::With("takt=at:7;th:8;p:3,a=1".into())
        );
        let untouched = Decision::UNTOUCHED.due(span("ot=th:4"));
        assert_eq!(untouched, Choice::AsItIs);
        let dropped = Decision {
            is_kept: false,
            ..half()
        };
        assert_eq!(dropped.due(span("")), Choice::LeaveOut);
        let told = Choice::With("takt=at:7;th:8;p:3,a=1".into());
        assert_eq!(dropped.dropped(span("a=1")), told);
    }
}
