//! Finds the differences between two responses, and formats the report of a round.

use std::collections::BTreeSet;
use std::fmt;

use super::normalize::{NormalizedFields, NormalizedItems, NormalizedValue};
use crate::terminal::escape_for_terminal;

/// Maximum number of differences shown per query.
const EXAMPLES: usize = 3;
const CHARACTERS_MAX: usize = 160;

/// Result of comparing two responses.
#[derive(Debug)]
pub(super) struct ResponseDiff {
    /// Number of items that are in at least one response.
    compared: usize,
    /// Each item that differs, with a description of the difference.
    differences: Vec<(String, String)>,
}

/// Results of one round of comparisons.
#[derive(Debug)]
pub(super) struct ComparisonReport {
    head: String,
    rows: Vec<(String, &'static str, anyhow::Result<ResponseDiff>)>,
}

impl ResponseDiff {
    /// Compares Tempo's response with Takt's, item by item, and returns the differences. Two metric values count as
    /// equal if they differ by at most `tolerance`, a fraction of the larger value.
    pub(super) fn compare(tempo: &NormalizedItems, takt: &NormalizedItems, tolerance: f64) -> Self {
        let items: BTreeSet<&String> = tempo.keys().chain(takt.keys()).collect();
        let differences = items.iter().filter_map(|item| {
            let how = match (tempo.get(*item), takt.get(*item)) {
                (Some(tempo), Some(takt)) => first_difference(tempo, takt, tolerance)?,
                (Some(_), None) => "only in Tempo".to_owned(),
                (None, _) => "only in Takt".to_owned(),
            };
            Some(((*item).clone(), how))
        });
        Self {
            compared: items.len(),
            differences: differences.collect(),
        }
    }

    pub(super) fn differing_items(&self) -> impl Iterator<Item = &String> {
        self.differences.iter().map(|(item, _)| item)
    }

    pub(super) fn describe_differences(&self) -> impl Iterator<Item = String> {
        let each = self.differences.iter();
        each.map(|(item, how)| format!("{item}: {how}"))
    }
}

fn first_difference(
    tempo: &NormalizedFields,
    takt: &NormalizedFields,
    tolerance: f64,
) -> Option<String> {
    let name =
        tempo
            .keys()
            .chain(takt.keys())
            .find(|name| match (tempo.get(*name), takt.get(*name)) {
                (Some(NormalizedValue::Sample(one)), Some(NormalizedValue::Sample(other)))
                    if (one - other).is_finite() =>
                {
                    (one - other).abs() > tolerance * one.abs().max(other.abs())
                }
                (one, other) => one != other,
            })?;
    let [tempo, takt] = [tempo, takt].map(|fields| match fields.get(name) {
        Some(NormalizedValue::Exact(text)) if !text.is_empty() => {
            console::truncate_str(text, CHARACTERS_MAX, "…").into_owned()
        }
        Some(NormalizedValue::Sample(value)) => value.to_string(),
        Some(NormalizedValue::Exact(_)) | None => "nothing".to_owned(),
    });
    Some(format!("{name}: {tempo} in Tempo, {takt} in Takt"))
}

impl ComparisonReport {
    /// Creates an empty report for a time range in Unix seconds.
    pub(super) fn new(start: u64, end: u64) -> Self {
        let [start, end] = [start, end].map(|seconds| {
            let time = i64::try_from(seconds).ok();
            let time = time.and_then(|it| chrono::DateTime::from_timestamp(it, 0));
            time.map_or_else(|| seconds.to_string(), |it| it.to_string())
        });
        Self {
            head: format!("from {start} to {end}"),
            rows: Vec::new(),
        }
    }

    /// Adds the result for one query. `items` names the items that were compared, such as `traces`.
    pub(super) fn add(
        &mut self,
        query: &str,
        items: &'static str,
        finding: anyhow::Result<ResponseDiff>,
    ) {
        self.rows.push((query.to_owned(), items, finding));
    }

    /// Whether no query differed or failed, and at least one query had results. Two empty results prove nothing.
    pub(super) fn servers_agree(&self) -> bool {
        self.count_with_verdict("same") > 0
            && self.count_with_verdict("DIFFERS") + self.count_with_verdict("FAILED") == 0
    }

    fn count_with_verdict(&self, wanted: &str) -> usize {
        let rows = self.rows.iter();
        rows.filter(|(.., it)| verdict_label(it) == wanted).count()
    }
}

fn verdict_label(finding: &anyhow::Result<ResponseDiff>) -> &'static str {
    match finding {
        Err(_) => "FAILED",
        Ok(finding) if finding.compared == 0 => "empty",
        Ok(finding) if finding.differences.is_empty() => "same",
        Ok(_) => "DIFFERS",
    }
}

impl fmt::Display for ComparisonReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.head)?;
        for (query, items, finding) in &self.rows {
            let (amount, details) = match finding {
                Err(error) => (String::new(), vec![format!("{error:#}")]),
                Ok(it) if it.differences.is_empty() => {
                    (format!("{} {items}", it.compared), Vec::new())
                }
                Ok(it) => (
                    format!("{} of {} {items}", it.differences.len(), it.compared),
                    it.describe_differences().take(EXAMPLES).collect(),
                ),
            };
            writeln!(f, "{:<8} {amount:<20} {query}", verdict_label(finding))?;
            for detail in details {
                writeln!(f, "           {}", escape_for_terminal(&detail, ""))?;
            }
        }
        match ["same", "DIFFERS", "FAILED", "empty"].map(|it| self.count_with_verdict(it)) {
            [0, 0, 0, _] => write!(
                f,
                "nothing was compared: neither server has spans for this tenant and time range"
            ),
            [same, differ, failed, empty] => write!(
                f,
                "{same} match, {differ} differ, {failed} failed, {empty} empty"
            ),
        }
    }
}
