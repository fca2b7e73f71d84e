//! `takt query differences`: the attribute values that set a selection of spans apart.

use console::Alignment;
use takt_analysis::AttributeDifferences;
use takt_endpoints::parameters::{Q, SAMPLE_SPANS, SELECTION, SELECTION_END, SELECTION_START};
use takt_endpoints::table::DIFFERENCES;

use super::client::ApiRequest;
use crate::terminal::screen::TerminalScreen;
use crate::terminal::table::TerminalTable;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Spanset filter that selects the spans, such as `{ status = error }`.
    selection: String,
    /// TraceQL search that matches all spans to compare. By default, every span is compared.
    #[arg(long, value_name = "QUERY")]
    among: Option<String>,
    /// Select only spans that start after this time (Unix seconds or RFC 3339).
    #[arg(long, requires = "selection_end", value_name = "TIME")]
    selection_start: Option<String>,
    /// Select only spans that start at or before this time (Unix seconds or RFC 3339).
    #[arg(long, requires = "selection_start", value_name = "TIME")]
    selection_end: Option<String>,
    /// Approximate number of stored spans to read; 0 reads all. By default, the server reads one million.
    #[arg(long, value_name = "N")]
    sample_spans: Option<u32>,
}

impl Args {
    pub(super) fn request(&self) -> ApiRequest {
        ApiRequest::new(&DIFFERENCES)
            .with(SELECTION, &self.selection)
            .with_optional(Q, self.among.as_ref())
            .with_optional(SELECTION_START, self.selection_start.as_ref())
            .with_optional(SELECTION_END, self.selection_end.as_ref())
            .with_optional(SAMPLE_SPANS, self.sample_spans)
    }
}

pub(super) fn draw(result: &AttributeDifferences, screen: &TerminalScreen) -> String {
    let (selection, baseline) = (result.selection_spans, result.baseline_spans);
    let mut summary = format!("{selection} selected spans, {baseline} other spans");
    if let Some(sample) = result.sample {
        let percent = 100.0 * sample.spans as f64 / sample.total_spans as f64;
        summary += &format!(", estimated from {percent:.1}% of the stored spans");
    }
    if selection == 0.0 || baseline == 0.0 {
        return format!(
            "{summary}\nA comparison needs spans on both sides. Change the selection or the time range."
        );
    }
    if result.differences.is_empty() {
        return format!("{summary}\nNo attribute value is clearly more frequent in the selection.");
    }
    let mut table = TerminalTable::new([
        ("SELECTION", Alignment::Right),
        ("95% CI", Alignment::Right),
        ("BASELINE", Alignment::Right),
        ("95% CI", Alignment::Right),
        ("CONDITION", Alignment::Left),
    ]);
    for difference in &result.differences {
        let mut row = Vec::new();
        for side in [difference.selection, difference.baseline] {
            row.push(format!("{:.1}%", 100.0 * side.fraction));
            row.push(format!("{:.1}-{:.1}", 100.0 * side.low, 100.0 * side.high));
        }
        let property = &difference.property;
        row.push(
            property
                .query
                .as_ref()
                .unwrap_or(&property.condition)
                .clone(),
        );
        table.push(row, None);
    }
    format!("{}{summary}", table.draw(screen))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::query::json::decode;

    #[test]
    fn a_difference_is_printed_with_its_intervals_and_the_sample_size() {
        let body = json!({
            "selectionSpans": 200,
            "baselineSpans": 1800,
            "sample": {"spans": 1000, "totalSpans": 8000},
            "differences": [{
                "attribute": "span.shard", "match": "value", "condition": "span.shard = 7",
                "selection": {"fraction": 0.6, "low": 0.5, "high": 0.7},
                "baseline": {"fraction": 0.05, "low": 0.04, "high": 0.06},
            }],
        });
        let printed = draw(&decode(&body).unwrap(), &TerminalScreen::plain());
        assert_eq!(
            printed.lines().collect::<Vec<_>>(),
            [
                "SELECTION     95% CI  BASELINE   95% CI  CONDITION",
                "    60.0%  50.0-70.0      5.0%  4.0-6.0  span.shard = 7",
                "200 selected spans, 1800 other spans, estimated from 12.5% of the stored spans",
            ]
        );
    }

    #[test]
    fn a_result_without_differences_says_so() {
        let body = json!({"selectionSpans": 3, "baselineSpans": 40, "differences": []});
        assert_eq!(
            draw(&decode(&body).unwrap(), &TerminalScreen::plain()),
            "3 selected spans, 40 other spans\nNo attribute value is clearly more frequent in the selection."
        );
    }
}
