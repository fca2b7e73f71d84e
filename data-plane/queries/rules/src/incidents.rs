//! The rule queries `incidents()` and `missing_telemetry()`, which return one series for each
//! ongoing incident (ADR 17).

use std::collections::BTreeMap;

/// The annotation with the ID of an incident's record, if it has one.
pub const INCIDENT_ID: &str = "incident_id";
/// The annotation with the Unix time at which an incident began.
pub const INCIDENT_START: &str = "incident_start";
/// The annotation with the services that have symptoms, separated by [`SERVICE_SEPARATOR`].
pub const INCIDENT_SERVICES: &str = "incident_services";
pub const SERVICE_SEPARATOR: &str = ", ";
/// Later evaluations can move the start of an incident by this many seconds. An incident that
/// begins even later is another fault, and must page again.
const MAX_START_SHIFT: u64 = 3 * 60;

/// Whether two alerts with these annotations describe one incident, even if their causes differ.
pub(crate) fn is_same_incident(
    one: &BTreeMap<String, String>,
    other: &BTreeMap<String, String>,
) -> bool {
    let both = |name: &str| one.get(name).zip(other.get(name));
    if let Some((own, theirs)) = both(INCIDENT_ID) {
        return own == theirs;
    }

    let starts = both(INCIDENT_START).and_then(|(a, b)| a.parse::<u64>().ok().zip(b.parse().ok()));
    let share_service = |(own, theirs): (&String, &String)| {
        let mut own = own.split(SERVICE_SEPARATOR);
        own.any(|service| theirs.split(SERVICE_SEPARATOR).any(|it| it == service))
    };

    starts.is_some_and(|(own, theirs)| own.abs_diff(theirs) <= MAX_START_SHIFT)
        && both(INCIDENT_SERVICES).is_some_and(share_service)
}

/// A rule's query of the form `incidents()` or `{ filter } | incidents()`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IncidentQuery<'a> {
    /// The TraceQL filter that selects the spans. It is not validated.
    pub filter: Option<&'a str>,
    /// Whether the function is `missing_telemetry()`. It returns the incidents whose cause is
    /// missing spans, and `incidents()` returns all others.
    pub is_for_telemetry: bool,
}

impl<'a> IncidentQuery<'a> {
    /// Returns `None` if `expr` is another kind of query.
    #[must_use]
    pub fn parse(expr: &'a str) -> Option<Self> {
        let mut rest = expr.trim();
        for token in [")", "("] {
            rest = rest.strip_suffix(token)?.trim_end();
        }
        let for_telemetry = rest.strip_suffix("missing_telemetry");
        let rest = for_telemetry.or_else(|| rest.strip_suffix("incidents"))?;
        let rest = rest.trim_end();

        let filter = match rest {
            "" => None,
            _ => Some(rest.strip_suffix('|')?.trim_end()),
        };
        Some(Self {
            filter,
            is_for_telemetry: for_telemetry.is_some(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_final_call_of_incidents_is_an_incident_query() {
        for (expr, expected) in [
            (" incidents ( )\n", Some(None)),
            ("{ .a = 1 } | incidents()", Some(Some("{ .a = 1 }"))),
            ("{ } | missing_telemetry()", Some(Some("{ }"))),
            ("{ } incidents()", None),
            ("{ } | my_incidents()", None),
            (r#"{ name = "incidents()" } | rate()"#, None),
        ] {
            let filter = IncidentQuery::parse(expr).map(|query| query.filter);
            assert_eq!(filter, expected, "{expr}");
        }
    }
}
