//! Renders the result of TraceQL's `compare()`: how frequent each attribute value is among the selected spans, and
//! among the other spans (the baseline).

use std::collections::BTreeMap;

use console::Alignment;

use super::metrics::ChartSeries;
use crate::terminal::screen::TerminalScreen;
use crate::terminal::table::TerminalTable;

#[derive(Debug, Clone, Copy, Default)]
struct ComparedSpanCounts {
    selection: f64,
    baseline: f64,
}

impl ComparedSpanCounts {
    fn add(&mut self, kind: &str, count: f64) {
        if kind.starts_with("selection") {
            self.selection += count;
        } else {
            self.baseline += count;
        }
    }

    /// Converts the counts to percentages of `total`.
    fn percent_of(self, total: Self) -> Self {
        let percent = |part: f64, whole: f64| {
            if whole > 0.0 {
                100.0 * part / whole
            } else {
                0.0
            }
        };
        Self {
            selection: percent(self.selection, total.selection),
            baseline: percent(self.baseline, total.baseline),
        }
    }

    fn difference(self) -> f64 {
        (self.selection - self.baseline).abs()
    }
}

pub(super) fn draw_comparison(series: &[ChartSeries], screen: &TerminalScreen) -> String {
    let mut totals = BTreeMap::<&str, ComparedSpanCounts>::new();
    let mut values = BTreeMap::<(&str, &str), ComparedSpanCounts>::new();
    for series in series {
        let attribute = series.labels.iter().find(|(key, _)| !key.starts_with("__"));
        let (Some(kind), Some((key, value))) = (series.label("__meta_type"), attribute) else {
            continue;
        };
        let count = series.points.iter().map(|(_, count)| count).sum();
        if kind.ends_with("_total") {
            totals.entry(key).or_default().add(kind, count);
        } else {
            values.entry((key, value)).or_default().add(kind, count);
        }
    }
    let mut rows: Vec<(&str, &str, ComparedSpanCounts)> = values
        .into_iter()
        .map(|((key, value), counts)| {
            let total = totals.get(key).copied().unwrap_or_default();
            (key, value, counts.percent_of(total))
        })
        .collect();
    rows.sort_by(|(_, _, a), (_, _, b)| b.difference().total_cmp(&a.difference()));
    let mut table = TerminalTable::new([
        ("SELECTION", Alignment::Right),
        ("BASELINE", Alignment::Right),
        ("ATTRIBUTE", Alignment::Left),
        ("VALUE", Alignment::Left),
    ]);
    for (key, value, counts) in rows {
        let shares = [counts.selection, counts.baseline].map(|share| format!("{share:.1}%"));
        let mut row = shares.to_vec();
        row.extend([key.to_owned(), value.to_owned()]);
        table.push(row, None);
    }
    table.draw(screen)
}
