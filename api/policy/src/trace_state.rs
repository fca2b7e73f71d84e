//! What samplers say in the W3C trace state of a span: the member `ot=th:…;rv:…` of consistent probability sampling (OTEP 235),
//! and `takt=…`, in which Takt's own tell what became of the trace.

use crate::sampling::{PolicyId, Threshold};

const OTEL: &str = "ot";
const OWN: &str = "takt";
/// The W3C allows so many members of a trace state.
const MAX_MEMBERS: usize = 32;
/// And OpenTelemetry so many bytes of its own.
const MAX_BYTES: usize = 256;

/// What a sampler decided about the trace of a span: `takt=at:1766480000;th:8;p:3;v:17`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Told {
    /// In seconds since the Unix epoch.
    pub at: u64,
    /// The policy that decided; none if no policy keeps such traces.
    pub by: Option<PolicyId>,
    pub threshold: Threshold,
    /// Of the set of policies; 0 if it is not known.
    pub version: u64,
    /// The span came after its trace was decided.
    pub is_late: bool,
    /// It was dropped, and is here all the same.
    pub back: Option<Back>,
}

/// Why a dropped trace was brought back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Back {
    Asked,
    /// A late span showed that a policy keeps it.
    Revived,
}

impl Told {
    #[must_use]
    pub fn of(state: &str) -> Option<Self> {
        let own = member(state, OWN)?;
        let field = |name| {
            let mut fields = own.split(';');
            fields.find_map(|field| field.strip_prefix(name)?.strip_prefix(':'))
        };
        Some(Self {
            at: field("at")?.parse().ok()?,
            by: field("p").and_then(|id| id.parse().ok()).map(PolicyId),
            threshold: field("th").map_or(Some(Threshold::NEVER), Threshold::parse)?,
            version: field("v")
                .and_then(|version| version.parse().ok())
                .unwrap_or(0),
            is_late: field("late").is_some(),
            back: field("back").map(|why| {
                if why == "late" {
                    Back::Revived
                } else {
                    Back::Asked
                }
            }),
        })
    }

    /// Whether the span must not count: somebody picked it, or others like it were kept by chance and stand for it.
    #[must_use]
    pub fn is_weightless(&self) -> bool {
        self.back
            .is_some_and(|back| back == Back::Asked || self.threshold != Threshold::NEVER)
    }

    /// A trace state that tells it, and nothing of what was told before.
    #[must_use]
    pub fn within(&self, state: &str) -> String {
        let mut own = format!("{OWN}=at:{}", self.at);
        if let Some(digits) = self.threshold.digits() {
            own += &format!(";th:{digits}");
        }
        if let Some(PolicyId(by)) = self.by {
            own += &format!(";p:{by}");
        }
        if self.version > 0 {
            own += &format!(";v:{}", self.version);
        }
        own += if self.is_late { ";late:1" } else { "" };
        own += match self.back {
            None => "",
            Some(Back::Asked) => ";back:1",
            Some(Back::Revived) => ";back:late",
        };
        with_first(Some(own), OWN, state)
    }
}

/// The rejection threshold that a span was kept by, where a sampler said so.
#[must_use]
pub fn threshold(state: &str) -> Option<Threshold> {
    Threshold::parse(field(state, "th")?)
}

/// The 56 random bits that all samplers of the trace go by, where they are not those of its id.
#[must_use]
pub fn randomness(state: &str) -> Option<u64> {
    let digits = field(state, "rv").filter(|digits| digits.len() == 14)?;
    Some(Threshold::parse(digits)?.get())
}

/// The value of a member, if there is one of this key.
#[must_use]
pub fn member<'a>(state: &'a str, key: &str) -> Option<&'a str> {
    members(state).find_map(|member| Some(member.strip_prefix(key)?.strip_prefix('=')?.trim()))
}

/// The same trace state with another threshold, or with none where the probability is not known.
#[must_use]
pub fn with_threshold(state: &str, threshold: Option<Threshold>) -> String {
    with_field(state, "th:", threshold.and_then(Threshold::digits))
}

/// The same trace state with the 56 bits that samplers are to go by.
#[must_use]
pub fn with_randomness(state: &str, randomness: u64) -> String {
    with_field(state, "rv:", Some(format!("{randomness:014x}")))
}

fn with_field(state: &str, prefix: &str, value: Option<String>) -> String {
    let mut own = value.map(|it| format!("{prefix}{it}")).unwrap_or_default();
    for other in fields(state).filter(|field| !field.starts_with(prefix)) {
        if own.len() + 1 + other.len() <= MAX_BYTES {
            own += if own.is_empty() { "" } else { ";" };
            own += other;
        }
    }
    let own = (!own.is_empty()).then(|| format!("{OTEL}={own}"));
    with_first(own, OTEL, state)
}

/// Who changes a member puts it first. Of too many, the last ones go that say nothing about sampling.
fn with_first(own: Option<String>, key: &str, state: &str) -> String {
    let has_key = |member: &str, key| member.split_once('=').is_some_and(|(it, _)| it == key);
    let others = members(state).filter(|member| !member.is_empty() && !has_key(member, key));
    let mut rest = own.as_deref().into_iter().chain(others);
    let mut all: Vec<&str> = rest.by_ref().take(MAX_MEMBERS - 1).collect();
    let of_sampling = rest
        .clone()
        .find(|it| has_key(it, OTEL) || has_key(it, OWN));
    all.extend(of_sampling.or_else(|| rest.next()));
    all.join(",")
}

fn members(state: &str) -> impl Iterator<Item = &str> + Clone {
    state.split(',').map(str::trim)
}

fn fields(state: &str) -> impl Iterator<Item = &str> {
    let own = member(state, OTEL).unwrap_or_default();
    own.split(';').filter(|field| !field.is_empty())
}

fn field<'a>(state: &'a str, name: &str) -> Option<&'a str> {
    fields(state).find_map(|field| field.strip_prefix(name)?.strip_prefix(':'))
}

/// How many spans one with this trace state stands for.
///
/// `th` is the rejection threshold: a span whose randomness is below it was dropped, so each one that is
/// left stands for `2^56 / (2^56 - th)` spans. One that was dropped and brought back is among those already. The randomness itself (`rv`) has nothing to add.
#[must_use]
pub fn weight(state: &str) -> f64 {
    if Told::of(state).is_some_and(|told| told.is_weightless()) {
        return 0.0;
    }
    let Some(threshold) = threshold(state) else {
        return 1.0;
    };
    let whole = Threshold::NEVER.get();
    #[expect(clippy::cast_precision_loss, reason = "a weight needs no 56 bits")]
    let exact = whole as f64 / (whole - threshold.get()) as f64;
    // Rounded to what adds up exactly in any order, as long as sums stay below 2^33.
    (exact * GRAIN).round() / GRAIN
}

const GRAIN: f64 = (1u32 << 20) as f64;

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
        let kept = Told {
            at: 1_766_480_000,
            by: Some(PolicyId(3)),
            threshold: Threshold::one_in(2),
            version: 0,
            is_late: false,
            back: None,
        };
        let dropped = Told {
            by: None,
            threshold: Threshold::NEVER,
            version: 17,
            is_late: true,
            back: Some(Back::Revived),
            ..kept
        };
        let state = kept.within("takt=1,taktik=2,ot=th:8");
        assert_eq!(state, "takt=at:1766480000;th:8;p:3,taktik=2,ot=th:8");
        assert_eq!(Told::of(&state), Some(kept));
        assert_eq!(Told::of(&dropped.within(&state)), Some(dropped));
        for none in ["", "takt=", "takt=p:3", "takt=at:1;th:x", "ot=th:8"] {
            assert_eq!(Told::of(none), None, "{none}");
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
        let state = Told::of("takt=at:1").unwrap().within(&full);
        assert!(state.ends_with(",k29=v,ot=th:f"), "{state}");
        let long = format!("ot=a:{}", "b".repeat(300));
        assert_eq!(with_threshold(&long, Some(Threshold::ALWAYS)), "ot=th:0");
    }
}
