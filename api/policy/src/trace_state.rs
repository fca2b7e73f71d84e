//! Reads and writes sampling information in the W3C trace state of a span.
//!
//! A trace state is a comma-separated list of `key=value` members. The member `ot` has OpenTelemetry's sampling
//! threshold `th` and random value `rv` (OTEP 235). In the member `takt`, Takt's sampler records its decision.

use crate::sampling::{PolicyId, Threshold};

const OTEL_KEY: &str = "ot";
const TAKT_KEY: &str = "takt";
/// Maximum number of members in a trace state, according to the W3C.
const MAX_MEMBERS: usize = 32;
/// Maximum length of the value of the `ot` member, according to OpenTelemetry.
const MAX_BYTES: usize = 256;

/// A sampling decision as recorded in a span's trace state, such as `takt=at:1766480000;th:8;p:3;v:17`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordedDecision {
    /// Time of the decision, in seconds since the Unix epoch.
    pub at: u64,
    /// The policy that decided, or `None` if no policy matched.
    pub policy: Option<PolicyId>,
    pub threshold: Threshold,
    /// Version of the policy set, or 0 if it is unknown.
    pub version: u64,
    /// Whether the span arrived after the decision on its trace.
    pub is_late: bool,
    /// Set if the span was dropped and later restored.
    pub restored: Option<RestoreTrigger>,
}

/// The reason why a dropped trace was restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreTrigger {
    Manual,
    /// A late span matched a policy that keeps the trace.
    LateSpan,
}

impl RecordedDecision {
    #[must_use]
    pub fn from_trace_state(state: &str) -> Option<Self> {
        let own = member_value(state, TAKT_KEY)?;
        let field = |name| {
            let mut fields = own.split(';');
            fields.find_map(|field| field.strip_prefix(name)?.strip_prefix(':'))
        };
        Some(Self {
            at: field("at")?.parse().ok()?,
            policy: field("p").and_then(|id| id.parse().ok()).map(PolicyId),
            threshold: field("th").map_or(Some(Threshold::NEVER), Threshold::parse)?,
            version: field("v")
                .and_then(|version| version.parse().ok())
                .unwrap_or(0),
            is_late: field("late").is_some(),
            restored: field("back").map(|reason| {
                if reason == "late" {
                    RestoreTrigger::LateSpan
                } else {
                    RestoreTrigger::Manual
                }
            }),
        })
    }

    /// Whether metrics must ignore the span, which can be the case only if it was dropped and later restored.
    ///
    /// Metrics ignore a span that a user restored. They also ignore a restored span that random sampling had dropped,
    /// because the kept spans are weighted to stand for it, so it would count twice. Random sampling does not apply to
    /// a late span that a policy always keeps, so its recorded threshold is [`Threshold::NEVER`].
    #[must_use]
    pub fn is_excluded_from_metrics(&self) -> bool {
        self.restored.is_some_and(|back| {
            back == RestoreTrigger::Manual || self.threshold != Threshold::NEVER
        })
    }

    /// Returns `state` with this decision as its `takt` member, replacing any earlier one.
    #[must_use]
    pub fn write_to_trace_state(&self, state: &str) -> String {
        let mut own = format!("{TAKT_KEY}=at:{}", self.at);
        if let Some(digits) = self.threshold.to_hex() {
            own += &format!(";th:{digits}");
        }
        if let Some(PolicyId(by)) = self.policy {
            own += &format!(";p:{by}");
        }
        if self.version > 0 {
            own += &format!(";v:{}", self.version);
        }
        own += if self.is_late { ";late:1" } else { "" };
        own += match self.restored {
            None => "",
            Some(RestoreTrigger::Manual) => ";back:1",
            Some(RestoreTrigger::LateSpan) => ";back:late",
        };
        with_leading_member(Some(own), TAKT_KEY, state)
    }
}

/// Returns the rejection threshold (`th`) with which a sampler kept the span, if the trace state has one.
#[must_use]
pub fn threshold(state: &str) -> Option<Threshold> {
    Threshold::parse(otel_field(state, "th")?)
}

/// Returns the 56-bit random value in the trace state's `rv` field, if there is one. Samplers compare this value with
/// their threshold, instead of taking a random value from the trace ID.
#[must_use]
pub fn randomness(state: &str) -> Option<u64> {
    let digits = otel_field(state, "rv").filter(|digits| digits.len() == 14)?;
    Some(Threshold::parse(digits)?.get())
}

/// Returns the value of the trace state member `key`.
#[must_use]
pub fn member_value<'a>(state: &'a str, key: &str) -> Option<&'a str> {
    members(state).find_map(|member| Some(member.strip_prefix(key)?.strip_prefix('=')?.trim()))
}

/// Returns the trace state `state` with its sampling threshold (`th`) replaced. `None` removes the threshold, which
/// marks the sample rate as unknown.
#[must_use]
pub fn with_threshold(state: &str, threshold: Option<Threshold>) -> String {
    with_otel_field(state, "th:", threshold.and_then(Threshold::to_hex))
}

/// Returns `state` with its `rv` field set to the 56-bit `randomness`.
#[must_use]
pub fn with_randomness(state: &str, randomness: u64) -> String {
    with_otel_field(state, "rv:", Some(format!("{randomness:014x}")))
}

fn with_otel_field(state: &str, prefix: &str, value: Option<String>) -> String {
    let mut own = value.map(|it| format!("{prefix}{it}")).unwrap_or_default();
    for other in otel_fields(state).filter(|field| !field.starts_with(prefix)) {
        if own.len() + 1 + other.len() <= MAX_BYTES {
            own += if own.is_empty() { "" } else { ";" };
            own += other;
        }
    }
    let own = (!own.is_empty()).then(|| format!("{OTEL_KEY}={own}"));
    with_leading_member(own, OTEL_KEY, state)
}

/// Returns the trace state `state` with the member named `key` replaced by `own`, a whole `key=value` member, or
/// removed if `own` is `None`. The new member comes first, as the W3C requires.
///
/// Members beyond `MAX_MEMBERS` are dropped from the end, but the last position goes to a sampling member (`ot` or
/// `takt`) that would otherwise be dropped.
fn with_leading_member(own: Option<String>, key: &str, state: &str) -> String {
    let has_key = |member: &str, key| member.split_once('=').is_some_and(|(it, _)| it == key);
    let others = members(state).filter(|member| !member.is_empty() && !has_key(member, key));
    let mut rest = own.as_deref().into_iter().chain(others);
    let mut all: Vec<&str> = rest.by_ref().take(MAX_MEMBERS - 1).collect();
    let of_sampling = rest
        .clone()
        .find(|it| has_key(it, OTEL_KEY) || has_key(it, TAKT_KEY));
    all.extend(of_sampling.or_else(|| rest.next()));
    all.join(",")
}

fn members(state: &str) -> impl Iterator<Item = &str> + Clone {
    state.split(',').map(str::trim)
}

fn otel_fields(state: &str) -> impl Iterator<Item = &str> {
    let own = member_value(state, OTEL_KEY).unwrap_or_default();
    own.split(';').filter(|field| !field.is_empty())
}

fn otel_field<'a>(state: &'a str, name: &str) -> Option<&'a str> {
    otel_fields(state).find_map(|field| field.strip_prefix(name)?.strip_prefix(':'))
}

/// Returns the number of spans that a span with this trace state represents.
///
/// A sampler drops the spans whose random value is below the threshold `th`, so each kept span represents
/// `2^56 / (2^56 - th)` spans. The weight is 1 without a threshold, and 0 if
/// [`RecordedDecision::is_excluded_from_metrics`] is true.
#[must_use]
pub fn span_weight(state: &str) -> f64 {
    if RecordedDecision::from_trace_state(state).is_some_and(|told| told.is_excluded_from_metrics())
    {
        return 0.0;
    }
    let Some(threshold) = threshold(state) else {
        return 1.0;
    };
    let whole = Threshold::NEVER.get();
    #[expect(clippy::cast_precision_loss, reason = "a weight needs no 56 bits")]
    let exact = whole as f64 / (whole - threshold.get()) as f64;
    // Round to a multiple of 2^-20, so that sums below 2^33 are exact in any order.
    (exact * WEIGHT_SCALE).round() / WEIGHT_SCALE
}

const WEIGHT_SCALE: f64 = (1u32 << 20) as f64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threshold_is_replaced_and_everything_else_stays() {
        let half = Threshold::parse("8");
        for (before, after) in [
            ("", "ot=th:8"),
            ("a=1", "ot=th:8,a=1"),
            (
                "a=1, ot=rv:0123456789abcd;th:4;x:y , b=2",
                "ot=th:8;rv:0123456789abcd;x:y,a=1,b=2",
            ),
            ("ot=th:c", "ot=th:8"),
        ] {
            assert_eq!(with_threshold(before, half), after);
            assert_eq!(threshold(after), half);
        }
        assert_eq!(with_threshold("ot=th:4,a=1", None), "a=1");
        assert_eq!(with_threshold("ot=th:4;rv:1", None), "ot=rv:1");
        assert_eq!(with_threshold("", Some(Threshold::ALWAYS)), "ot=th:0");
    }

    #[test]
    fn what_became_of_a_trace_comes_back_from_its_state() {
        let kept = RecordedDecision {
            at: 1_766_480_000,
            policy: Some(PolicyId(3)),
            threshold: Threshold::one_in(2),
            version: 0,
            is_late: false,
            restored: None,
        };
        let dropped = RecordedDecision {
            policy: None,
            threshold: Threshold::NEVER,
            version: 17,
            is_late: true,
            restored: Some(RestoreTrigger::LateSpan),
            ..kept
        };
        let state = kept.write_to_trace_state("takt=1,taktik=2,ot=th:8");
        assert_eq!(state, "takt=at:1766480000;th:8;p:3,taktik=2,ot=th:8");
        assert_eq!(RecordedDecision::from_trace_state(&state), Some(kept));
        assert_eq!(
            RecordedDecision::from_trace_state(&dropped.write_to_trace_state(&state)),
            Some(dropped)
        );
        for none in ["", "takt=", "takt=p:3", "takt=at:1;th:x", "ot=th:8"] {
            assert_eq!(RecordedDecision::from_trace_state(none), None, "{none}");
        }
    }

    #[test]
    fn randomness_has_fourteen_digits() {
        assert_eq!(randomness("ot=rv:0000000000000f"), Some(15));
        for none in ["ot=rv:f", "ot=rv:0000000000000g", "rv:0000000000000f", ""] {
            assert_eq!(randomness(none), None, "{none}");
        }
    }

    #[test]
    fn a_long_trace_state_keeps_to_the_bounds() {
        let many: Vec<String> = (0..40).map(|n| format!("k{n}=v")).collect();
        let state = with_threshold(&many.join(","), Some(Threshold::ALWAYS));
        assert_eq!(state.split(',').count(), MAX_MEMBERS);
        let full = format!("{},ot=th:f", many[..MAX_MEMBERS - 1].join(","));
        let state = RecordedDecision::from_trace_state("takt=at:1")
            .unwrap()
            .write_to_trace_state(&full);
        assert!(state.ends_with(",k29=v,ot=th:f"), "{state}");
        let long = format!("ot=a:{}", "b".repeat(300));
        assert_eq!(with_threshold(&long, Some(Threshold::ALWAYS)), "ot=th:0");
    }
}
