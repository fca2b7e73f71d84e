//! Draws histograms over time as heat maps, with a row per bucket. A denser shade means a higher count.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::chart::TimeAxis;
use super::metrics::ChartSeries;
use crate::terminal::screen::{TerminalScreen, TextStyle};
use crate::terminal::units::DisplayUnit;

const SHADES: [char; 5] = [' ', '░', '▒', '▓', '█'];

pub(super) fn draw(
    series: &[ChartSeries],
    axis: TimeAxis,
    unit: DisplayUnit,
    screen: &TerminalScreen,
) -> String {
    let mut groups = BTreeMap::<String, Vec<&ChartSeries>>::new();
    for one in series {
        groups
            .entry(one.name_without_label("__bucket"))
            .or_default()
            .push(one);
    }
    let mut out = String::new();
    for (at, (name, series)) in groups.iter().enumerate() {
        let ink = TextStyle::Series(at);
        if !name.is_empty() {
            let _ = writeln!(out, "{}", screen.apply_style(name, ink));
        }
        out.push_str(&draw_heatmap(series, axis, unit, screen, ink));
        out.push('\n');
    }
    out
}

fn draw_heatmap(
    series: &[&ChartSeries],
    axis: TimeAxis,
    unit: DisplayUnit,
    screen: &TerminalScreen,
    ink: TextStyle,
) -> String {
    let mut buckets: Vec<(f64, &ChartSeries)> = series
        .iter()
        .filter_map(|series| Some((series.label("__bucket")?.parse().ok()?, *series)))
        .collect();
    buckets.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    let labels: Vec<String> = buckets
        .iter()
        .map(|(bound, _)| format!("≤ {}", unit.format(*bound)))
        .collect();
    let margin = labels
        .iter()
        .map(|label| label.chars().count())
        .max()
        .unwrap_or(0);
    let width = heatmap_width(
        axis,
        screen
            .chart_width()
            .saturating_sub(margin + " ┤ UTC".len())
            .max(2),
    );
    // A sample covers the step before it.
    let axis = TimeAxis {
        from: axis.from - axis.step,
        ..axis
    };
    let rows: Vec<Vec<f64>> = buckets
        .iter()
        .map(|(_, series)| column_counts(series, axis, width))
        .collect();
    let max = rows.iter().flatten().copied().fold(0.0, f64::max);

    let mut out = String::new();
    for (label, row) in labels.iter().zip(&rows) {
        let label = screen.apply_style(&format!("{label:>margin$} ┤"), TextStyle::Faint);
        let cells: String = row.iter().map(|count| shade_char(*count, max)).collect();
        let _ = writeln!(out, "{label}{}", screen.apply_style(cells.trim_end(), ink));
    }
    out.push_str(&axis.draw(margin, width, screen));
    let legend = format!(
        "{:margin$}  ░▒▓█ up to {}\n",
        "",
        DisplayUnit::Number.format(max)
    );
    out + screen.apply_style(&legend, TextStyle::Faint).as_str()
}

/// Returns the width of the heat map in characters, at most `max_width`. If there is room for all samples on `axis`,
/// the width is a multiple of their number, so that all samples are equally wide.
fn heatmap_width(axis: TimeAxis, max_width: usize) -> usize {
    let samples = (axis.to - axis.from)
        .checked_div(axis.step)
        .and_then(|samples| usize::try_from(samples + 1).ok())
        .unwrap_or(1);
    match max_width / samples {
        0 => max_width,
        each => samples * each,
    }
}

/// Returns the count for each column. A sample that spans several columns counts in each of them.
fn column_counts(series: &ChartSeries, axis: TimeAxis, width: usize) -> Vec<f64> {
    let mut row = vec![0.0; width];
    for (at, count) in &series.points {
        let [first, end] = [at - axis.step, *at].map(|at| axis.cell_index(at, width + 1));
        let first = first.min(width - 1);
        for cell in &mut row[first..end.max(first + 1)] {
            *cell += count;
        }
    }
    row
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "one of four shades"
)]
fn shade_char(count: f64, max: f64) -> char {
    // Use the square root, so that small counts stay visible next to large ones.
    let darkness = (count / max.max(f64::MIN_POSITIVE)).sqrt() * 4.0;
    SHADES[darkness.ceil().clamp(0.0, 4.0) as usize]
}
