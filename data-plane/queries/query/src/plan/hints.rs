//! Normalizes the hints of a query (`with (…)`), so that the frontend, the queriers and other cells interpret them identically.

use std::collections::BTreeMap;

use takt_traceql::{Hint, HintName, Query, Static};

/// Weights each span by the inverse of its sample rate.
pub(crate) const EXTRAPOLATE: &str = HintName::Extrapolate.name();
/// Reads the traces that sampling dropped instead of the kept ones.
pub(crate) const DROPPED: &str = HintName::Dropped.name();
/// Includes the scope in the attribute keys of a search result. Tempo's format omits it.
pub(crate) const SCOPED_KEYS: &str = HintName::ScopedKeys.name();
/// Makes `compare()` collect the counts that are needed to rank attributes by how much they differ.
pub(crate) const RANKING: &str = "takt_ranking";
/// Marks the query of a service report. The value is the start of the current period, in minutes since the Unix epoch.
pub(crate) const REPORT_START: &str = "takt_report_start";
/// `REPORT_SERVICE`, `REPORT_NAMESPACE` and `REPORT_ENVIRONMENT` carry a report's [`ServiceSelection`](crate::scan::ServiceSelection).
pub(crate) const REPORT_SERVICE: &str = "takt_report_service";
pub(crate) const REPORT_NAMESPACE: &str = "takt_report_namespace";
pub(crate) const REPORT_ENVIRONMENT: &str = "takt_report_environment";
/// Makes a service report count a [timeline](crate::scan::ReportContent::Timeline), or only its
/// failures.
pub(crate) const REPORT_TIMELINE: &str = "takt_report_timeline";
/// Carries a timeline's [crowded services](crate::scan::ServiceReportQuery::crowded_services), one
/// on each line.
pub(crate) const REPORT_CROWDED: &str = "takt_report_crowded";
/// Limits the number of pages of each stripe from which a scan takes exemplars.
pub(crate) const EXEMPLAR_PAGES: &str = "takt_exemplar_pages";
/// The hints that only the frontend may set. It removes them from the queries of clients.
const INTERNAL: [&str; 8] = [
    EXEMPLAR_PAGES,
    RANKING,
    REPORT_START,
    REPORT_SERVICE,
    REPORT_NAMESPACE,
    REPORT_ENVIRONMENT,
    REPORT_TIMELINE,
    REPORT_CROWDED,
];
/// Evaluates a fraction of the traces and scales the counts up.
const SAMPLE: &str = HintName::Sample.name();
/// Selects the buckets of quantiles and histograms.
pub(crate) const PRECISE: &str = HintName::Precise.name();
/// Maximum number of warnings about hints. They must fit into a response header.
const MAX_WARNINGS: usize = 3;

/// Removes internal, repeated and invalid hints. Returns a warning for each invalid hint, and for each repeat with a different value.
///
/// `sample=true`, which Grafana's Traces Drilldown adds by itself, is removed silently. Sampling does not help here: it reads
/// the same columns as a full scan, cannot use rollups, and misses rare spans.
pub(crate) fn normalize(query: &mut Query) -> Vec<String> {
    let (mut first, mut warnings) = (BTreeMap::<String, Static>::new(), Vec::new());
    query.hints.retain(|hint| {
        let Hint { name, value } = hint;
        if INTERNAL.contains(&name.as_str()) {
            return false;
        }
        if let Some(used) = first.get(name) {
            if used != value {
                warnings.push(format!(
                    "the hint `{name:.40}` is set more than once, and the first value was used"
                ));
            }
            return false;
        }
        first.insert(name.clone(), value.clone());
        if let Some(expected) = invalid_hint_help(hint) {
            warnings.push(format!(
                "the hint `{name}` was ignored because its value must be {expected}"
            ));
            return false;
        }
        !(name == SAMPLE && matches!(value, Static::Bool(_)))
    });
    warnings.truncate(MAX_WARNINGS);
    warnings
}

/// Returns a description of the valid values if `hint` has an invalid one. Checks only the hints that change the result.
fn invalid_hint_help(hint: &Hint) -> Option<&'static str> {
    match (hint.name.as_str(), &hint.value) {
        (DROPPED | EXTRAPOLATE | PRECISE | SAMPLE | SCOPED_KEYS, Static::Bool(_))
        | (SAMPLE, Static::Int(1)) => None,
        (SAMPLE, Static::Float(fraction)) if *fraction > 0.0 && *fraction <= 1.0 => None,
        (DROPPED | EXTRAPOLATE | PRECISE | SCOPED_KEYS, _) => Some("true or false"),
        (SAMPLE, _) => Some("true, false or a fraction between 0 and 1"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_without_an_effect_are_removed_and_surprises_are_reported() {
        for (written, left, warnings) in [
            ("sample=true", "", 0),
            ("sample=true, most_recent=true", "most_recent=true", 0),
            ("takt_ranking=true, takt_report_start=5", "", 0),
            ("sample=0.5, sample=0.5", "sample=0.5", 0),
            ("sample=0.5, sample=true", "sample=0.5", 1),
            ("extrapolate=true, extrapolate=false", "extrapolate=true", 1),
            ("sample=10, dropped=\"true\", extrapolate=0", "", 3),
        ] {
            let mut query = takt_traceql::parse(&format!("{{}} with ({written})")).unwrap();
            assert_eq!(normalize(&mut query).len(), warnings, "{written}");
            let hint = |hint: &Hint| format!("{}={}", hint.name, hint.value);
            let hints: Vec<String> = query.hints.iter().map(hint).collect();
            assert_eq!(hints.join(", "), left);
        }
    }
}
