//! Sample rates, and how the votes of a tenant's sampling policies combine into one verdict.
//!
//! Rates are stored in billionths, so that a value such as `12.5 %` reads back as written and compares exactly.
//! Samplers use the 56-bit thresholds of OpenTelemetry's consistent probability sampling (OTEP 235). The conversion
//! uses integer arithmetic, so that every node gets the same threshold.
//!
//! The order of policies does not matter. A policy that keeps traces votes with a threshold, and a drop policy votes
//! with a veto. The verdict is the lowest threshold, unless there is a veto. All policies compare their thresholds with
//! the same random value of a trace. So the lowest threshold keeps exactly the traces that at least one policy would
//! keep. The correct weight of a kept trace is 1 divided by the probability of that threshold.

use std::fmt;

use derive_more::Display;

/// Maximum compiled size of a regular expression in a sampling policy.
pub const MAX_PATTERN_BYTES: usize = 1 << 18;

/// A fraction from 0 to 1, in billionths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fraction(u32);

impl Fraction {
    pub const ZERO: Self = Self(0);
    pub const ONE: Self = Self(1_000_000_000);

    /// Creates a fraction from billionths. Returns `None` if it exceeds 1.
    #[must_use]
    pub fn from_billionths(parts: u32) -> Option<Self> {
        (parts <= Self::ONE.0).then_some(Self(parts))
    }

    #[must_use]
    pub const fn billionths(self) -> u32 {
        self.0
    }

    /// Returns the fraction as a float from 0 to 1.
    #[must_use]
    pub fn as_f64(self) -> f64 {
        f64::from(self.0) / f64::from(Self::ONE.0)
    }

    /// Returns the threshold that keeps this fraction of traces.
    #[must_use]
    pub fn threshold(self) -> Threshold {
        let whole = u128::from(Self::ONE.0);
        let kept = (u128::from(self.0) * u128::from(Threshold::NEVER.0) + whole / 2) / whole;
        let kept = u64::try_from(kept).unwrap_or(Threshold::NEVER.0);
        Threshold(Threshold::NEVER.0 - kept)
    }
}

impl fmt::Display for Fraction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = takt_model::format_fixed_point(self.0.into(), 7, 0);
        write!(f, "{percent} %")
    }
}

/// A sampling threshold as defined by OpenTelemetry (OTEP 235). A trace is dropped if its 56-bit random value is below
/// the threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Threshold(u64);

impl Threshold {
    pub const ALWAYS: Self = Self(0);
    /// The threshold that keeps no trace. Its value does not fit in 56 bits, so a W3C trace state cannot express it.
    pub const NEVER: Self = Self(1 << 56);

    /// Creates a threshold from its numeric value. Returns `None` if the value exceeds [`Self::NEVER`].
    #[must_use]
    pub fn new(threshold: u64) -> Option<Self> {
        (threshold <= Self::NEVER.0).then_some(Self(threshold))
    }

    /// Parses the `th` field of a trace state: 1 to 14 hexadecimal digits, padded with zeros on the right.
    #[must_use]
    pub fn parse(digits: &str) -> Option<Self> {
        let plain = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        let missing = 14_usize.checked_sub(digits.len())?;
        let number = plain.then(|| u64::from_str_radix(digits, 16).ok())??;
        Some(Self(number << (4 * missing)))
    }

    /// Returns the threshold that keeps one in every `traces` traces.
    #[must_use]
    pub fn one_in(traces: u64) -> Self {
        Self(Self::NEVER.0 - Self::NEVER.0 / traces.max(1))
    }

    /// Formats the threshold for the `th` field of a trace state. Returns `None` for [`Self::NEVER`].
    #[must_use]
    pub fn to_hex(self) -> Option<String> {
        let digits = format!("{:014x}", self.0);
        let short = digits.trim_end_matches('0');
        (self != Self::NEVER).then(|| if short.is_empty() { "0" } else { short }.to_owned())
    }

    #[must_use]
    pub fn get(self) -> u64 {
        self.0
    }

    /// Returns the fraction of traces that the threshold keeps, from 0 to 1.
    #[must_use]
    pub fn probability(self) -> f64 {
        (Self::NEVER.0 - self.0) as f64 / Self::NEVER.0 as f64
    }

    /// Returns a threshold that keeps the fraction `part` (0 to 1) of the traces that this threshold keeps.
    ///
    /// The new probability is rounded down to 12 significant bits, so that the threshold is short when it is written to
    /// the `th` field of a W3C trace state.
    #[must_use]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a part of 56 bits"
    )]
    pub fn scale_probability(self, part: f64) -> Self {
        let before = Self::NEVER.0 - self.0;
        let kept = ((before as f64 * part) as u64).min(before);
        Self(Self::NEVER.0 - (kept & !u64::MAX.unbounded_shr(kept.leading_zeros() + 12)))
    }

    /// Whether this threshold keeps a trace whose 56-bit random value is `randomness`.
    #[must_use]
    pub fn keeps_trace(self, randomness: u64) -> bool {
        randomness >= self.0
    }
}

/// The ID of a sampling policy, which is unique within its tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub struct PolicyId(pub u32);

/// One policy's decision on one trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SamplingVote {
    /// The policy abstains: it does not match the trace, or does not select it. Other votes decide.
    Pass,
    /// Keep the trace if its 56-bit random value is at least this threshold.
    Keep(Threshold),
    /// Drop the trace, regardless of other votes.
    Drop,
}

/// The combined decision of all policies on one trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CombinedVote {
    pub threshold: Threshold,
    /// The policy that decided. Among equal votes, the lowest ID wins.
    pub policy: Option<PolicyId>,
    pub vetoed: bool,
}

impl SamplingVote {
    /// Whether this vote keeps a trace whose 56-bit random value is `randomness`.
    #[must_use]
    pub fn keeps_trace(self, randomness: u64) -> bool {
        matches!(self, Self::Keep(threshold) if threshold.keeps_trace(randomness))
    }
}

impl CombinedVote {
    /// The result before any policy has voted. It keeps no trace.
    pub const NONE: Self = Self {
        threshold: Threshold::NEVER,
        policy: None,
        vetoed: false,
    };

    /// Returns the result after adding the vote of `policy`. The order of votes does not matter. Do not add the votes
    /// of shadow policies, which are dry runs.
    #[must_use]
    pub fn with_vote(self, policy: PolicyId, vote: SamplingVote) -> Self {
        let (threshold, vetoed) = match vote {
            SamplingVote::Pass => return self,
            SamplingVote::Keep(threshold) => (threshold, false),
            SamplingVote::Drop => (Threshold::NEVER, true),
        };
        let alone = Self {
            threshold,
            policy: Some(policy),
            vetoed,
        };
        std::cmp::min_by_key(self, alone, |it| {
            (!it.vetoed, it.policy.is_none(), it.threshold, it.policy)
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_union_has_no_order(votes in votes().prop_shuffle()) {
            let mut sorted = votes.clone();
            sorted.sort_by_key(|(policy, _)| *policy);
            prop_assert_eq!(union(votes), union(sorted));
        }

        /// A trace is kept if and only if no policy drops it and at least one policy keeps it.
        #[test]
        fn a_union_keeps_what_any_keeps_and_none_drops(votes in votes(), randomness in 0_u64..1 << 56) {
            let CombinedVote { threshold, policy, vetoed } = union(votes.clone());
            let dropped = votes.iter().any(|(_, vote)| *vote == SamplingVote::Drop);
            let kept = votes.iter().any(|(_, vote)| matches!(vote, SamplingVote::Keep(threshold) if threshold.keeps_trace(randomness)));
            prop_assert_eq!(threshold.keeps_trace(randomness), kept && !dropped);
            prop_assert_eq!(vetoed, dropped);
            if let Some(policy) = policy {
                let decided = if dropped { SamplingVote::Drop } else { SamplingVote::Keep(threshold) };
                prop_assert!(votes.contains(&(policy, decided)));
            }
        }
    }

    fn union(votes: Vec<(PolicyId, SamplingVote)>) -> CombinedVote {
        votes
            .into_iter()
            .fold(CombinedVote::NONE, |verdict, (policy, vote)| {
                verdict.with_vote(policy, vote)
            })
    }

    fn votes() -> impl Strategy<Value = Vec<(PolicyId, SamplingVote)>> {
        let threshold = (0_u64..=1 << 56).prop_map(|threshold| Threshold::new(threshold).unwrap());
        let vote = prop_oneof![
            2 => Just(SamplingVote::Pass),
            4 => threshold.prop_map(SamplingVote::Keep),
            1 => Just(SamplingVote::Drop),
        ];
        prop::collection::btree_map(1_u32..20, vote, 0..8).prop_map(|votes| {
            votes
                .into_iter()
                .map(|(id, vote)| (PolicyId(id), vote))
                .collect()
        })
    }

    #[test]
    fn a_share_means_a_threshold_to_the_bit() {
        assert_eq!(Fraction::ONE.threshold(), Threshold::ALWAYS);
        assert_eq!(Fraction::ZERO.threshold(), Threshold::NEVER);
        let half = Fraction::from_billionths(500_000_000).unwrap();
        assert_eq!(half.threshold().get(), 0x80_0000_0000_0000);
        let tenth = Fraction::from_billionths(100_000_000).unwrap();
        assert_eq!(tenth.threshold().get(), 0xe6_6666_6666_6666);
        assert!(tenth.threshold().keeps_trace(0xe6_6666_6666_6666));
        assert!(!tenth.threshold().keeps_trace(0xe6_6666_6666_6665));
        assert_eq!(Fraction::from_billionths(1_000_000_001), None);
    }

    #[test]
    fn a_threshold_reads_back_as_it_was_written() {
        for threshold in [
            Threshold::ALWAYS,
            Threshold::one_in(3),
            Threshold::one_in(1 << 40),
        ] {
            let digits = threshold.to_hex().unwrap();
            assert_eq!(Threshold::parse(&digits), Some(threshold), "{digits}");
        }
        assert_eq!(Threshold::one_in(4).to_hex().unwrap(), "c");
        assert_eq!(Threshold::NEVER.to_hex(), None);
    }

    #[test]
    fn a_smaller_share_never_keeps_more() {
        let parts = [0, 1, 2, 999, 1_000_000, 999_999_999, 1_000_000_000];
        let thresholds = parts.map(|parts| Fraction::from_billionths(parts).unwrap().threshold());
        assert!(thresholds.is_sorted_by(|a, b| a > b));
    }

    #[test]
    fn a_share_is_shown_in_percent() {
        let shown = |parts| Fraction::from_billionths(parts).unwrap().to_string();
        assert_eq!(shown(125_000_000), "12.5 %");
        assert_eq!(shown(1), "0.0000001 %");
        assert_eq!(shown(1_000_000_000), "100 %");
    }
}
