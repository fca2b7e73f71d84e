//! `takt query differences`: the attribute values that set a selection of spans apart.

use console::Alignment;
use serde_json::Value;

use super::json::{array_field, f64_field, str_field};
use super::screen::TerminalScreen;
use super::table::TerminalTable;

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
    pub(super) fn params(&self) -> Vec<(&'static str, Option<String>)> {
        vec![
            ("selection", Some(self.selection.clone())),
            ("q", self.among.clone()),
            ("selectionStart", self.selection_start.clone()),
            ("selectionEnd", self.selection_end.clone()),
            ("sampleSpans", self.sample_spans.map(|it| it.to_string())),
        ]
    }
}

pub(super) fn draw(body: &Value, screen: &TerminalScreen) -> String {
    let (selection, baseline) = (
        f64_field(body, "selectionSpans"),
        f64_field(body, "baselineSpans"),
    );
    let mut summary = format!("{selection} selected spans, {baseline} other spans");
    if let Some(sample) = body.get("sample") {
        let percent = 100.0 * f64_field(sample, "spans") / f64_field(sample, "totalSpans");
        summary += &format!(", estimated from {percent:.1}% of the stored spans");
    }
    if selection == 0.0 || baseline == 0.0 {
        return format!(
            "{summary}\nA comparison needs spans on both sides. Change the selection or the time range."
        );
    }
    let differences = array_field(body, "differences");
    if differences.is_empty() {
        return format!("{summary}\nNo attribute value is clearly more frequent in the selection.");
    }
    let mut table = TerminalTable::new([
        ("SELECTION", Alignment::Right),
        ("95% CI", Alignment::Right),
        ("BASELINE", Alignment::Right),
        ("95% CI", Alignment::Right),
        ("CONDITION", Alignment::Left),
    ]);
    for difference in differences {
        let mut row = Vec::new();
        for side in ["selection", "baseline"] {
            let percent = |key| 100.0 * f64_field(&difference[side], key);
            row.push(format!("{:.1}%", percent("fraction")));
            row.push(format!("{:.1}-{:.1}", percent("low"), percent("high")));
        }
        let query = difference["query"].as_str();
        row.push(
            query
                .unwrap_or_else(|| str_field(difference, "condition"))
                .to_owned(),
        );
        table.push(row, None);
    }
    format!("{}{summary}", table.draw(screen))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_difference_is_printed_with_its_intervals_and_the_sample_size() {
        let body = json!({
            "selectionSpans": 200,
            "baselineSpans": 1800,
            "sample": {"spans": 1000, "totalSpans": 8000},
            "differences": [{
                "condition": "span.shard = 7",
                "selection": {"fraction": 0.6, "low": 0.5, "high": 0.7},
                "baseline": {"fraction": 0.05, "low": 0.04, "high": 0.06},
            }],
        });
        let printed = draw(&body, &TerminalScreen::plain());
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
            draw(&body, &TerminalScreen::plain()),
            "3 selected spans, 40 other spans\nNo attribute value is clearly more frequent in the selection."
        );
    }
}
