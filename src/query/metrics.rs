//! Renders the results of metrics queries: charts for a range query, and a table for an instant query.

use console::Alignment;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use takt_traceql::{BinaryOp, Field, FieldKind, Intrinsic, MetricsExpr, MetricsFunction};
use takt_wire::tempopb::{InstantSeries, QueryInstantResponse, QueryRangeResponse, TimeSeries};

use super::chart::{self, TimeAxis};
use super::json::format_attributes;
use super::{compare, heatmap};
use crate::terminal::screen::{TerminalScreen, TextStyle};
use crate::terminal::table::TerminalTable;
use crate::terminal::units::DisplayUnit;

/// Maximum number of series that get a chart. The rest are listed in a table.
const MAX_CHARTS: usize = 8;

pub(super) struct ChartSeries {
    pub(super) labels: Vec<(String, String)>,
    /// Pairs of Unix milliseconds and value, sorted by time. Range queries keep only finite values.
    pub(super) points: Vec<(i64, f64)>,
}

pub(super) fn render_range(
    response: &QueryRangeResponse,
    query: &MetricsExpr,
    screen: &TerminalScreen,
) -> String {
    let series: Vec<ChartSeries> = response.series.iter().map(range_series).collect();
    let Some(axis) = TimeAxis::for_series(&series) else {
        return "no series".to_owned();
    };
    if series
        .iter()
        .all(|series| series.label("__bucket").is_some())
    {
        return heatmap::draw(&series, axis, histogram_unit(query), screen);
    }
    if series
        .iter()
        .any(|series| series.label("__meta_type").is_some())
    {
        return compare::draw_comparison(&series, screen);
    }
    draw_charts(series, axis, infer_unit(query), screen)
}

pub(super) fn render_instant(
    response: &QueryInstantResponse,
    query: &MetricsExpr,
    screen: &TerminalScreen,
) -> String {
    let mut series: Vec<ChartSeries> = response.series.iter().map(instant_series).collect();
    if series.is_empty() {
        return "no series".to_owned();
    }
    if series
        .iter()
        .any(|series| series.label("__meta_type").is_some())
    {
        return compare::draw_comparison(&series, screen);
    }
    let unit = infer_unit(query);
    series.sort_by(|a, b| b.peak().total_cmp(&a.peak()));
    let mut table = TerminalTable::new([("VALUE", Alignment::Right), ("SERIES", Alignment::Left)]);
    for series in &series {
        let values = series.points.iter().map(|(_, value)| unit.format(*value));
        table.push(vec![values.collect(), series.name()], None);
    }
    table.draw(screen)
}

impl ChartSeries {
    pub(super) fn label(&self, key: &str) -> Option<&str> {
        let found = self.labels.iter().find(|(name, _)| name == key);
        found.map(|(_, value)| value.as_str())
    }

    /// Formats the labels other than `except`. The label `__name__`, which names the function, is shown
    /// as its bare value.
    pub(super) fn name_without_label(&self, except: &str) -> String {
        let shown: Vec<String> = self
            .labels
            .iter()
            .filter(|(key, _)| key != except)
            .map(|(key, value)| match key.as_str() {
                "__name__" => value.clone(),
                key => format!("{key}={value}"),
            })
            .collect();
        shown.join(", ")
    }

    fn name(&self) -> String {
        self.name_without_label("")
    }

    fn peak(&self) -> f64 {
        let values = self.points.iter().map(|(_, value)| *value);
        values.fold(f64::NEG_INFINITY, f64::max)
    }
}

fn range_series(series: &TimeSeries) -> ChartSeries {
    let mut points: Vec<(i64, f64)> = series
        .samples
        .iter()
        .map(|sample| (sample.timestamp_ms, sample.value))
        .filter(|(_, value)| value.is_finite())
        .collect();
    points.sort_by_key(|(at, _)| *at);
    ChartSeries {
        labels: format_labels(&series.labels),
        points,
    }
}

fn instant_series(series: &InstantSeries) -> ChartSeries {
    ChartSeries {
        labels: format_labels(&series.labels),
        points: vec![(0, series.value)],
    }
}

fn format_labels(labels: &[KeyValue]) -> Vec<(String, String)> {
    format_attributes(labels)
        .map(|(key, value)| (key.to_owned(), value))
        .collect()
}

/// Draws charts for the series with the highest peaks, in descending order, and lists the rest in a table.
fn draw_charts(
    mut series: Vec<ChartSeries>,
    axis: TimeAxis,
    unit: DisplayUnit,
    screen: &TerminalScreen,
) -> String {
    series.sort_by(|a, b| b.peak().total_cmp(&a.peak()));
    let rest = series.split_off(series.len().min(MAX_CHARTS));
    let height = if series.len() <= 2 { 10 } else { 5 };
    let mut out = String::new();
    for (at, series) in series.iter().enumerate() {
        let ink = TextStyle::Series(at);
        out.push_str(&screen.apply_style(&series.name(), ink));
        out.push_str(&screen.apply_style(&format_summary(series, unit), TextStyle::Faint));
        out.push('\n');
        out.push_str(&chart::draw(
            &series.points,
            axis,
            height,
            unit,
            screen,
            ink,
        ));
        out.push('\n');
    }
    if !rest.is_empty() {
        out.push_str(&draw_series_table(&rest, unit, screen));
    }
    out
}

fn format_summary(series: &ChartSeries, unit: DisplayUnit) -> String {
    summary_values(series).map_or_else(String::new, |[min, max, last]| {
        let [min, max, last] = [min, max, last].map(|value| unit.format(value));
        format!("  min {min}  max {max}  last {last}")
    })
}

fn draw_series_table(series: &[ChartSeries], unit: DisplayUnit, screen: &TerminalScreen) -> String {
    let more = format!("{} MORE SERIES", series.len());
    let numbers = ["MIN", "MAX", "LAST"].map(|name| (name, Alignment::Right));
    let mut table =
        TerminalTable::new([&numbers[..], &[(more.as_str(), Alignment::Left)]].concat());
    for series in series {
        let values = summary_values(series).map(|values| values.map(|value| unit.format(value)));
        let mut row = values.unwrap_or_default().to_vec();
        row.push(series.name());
        table.push(row, None);
    }
    table.draw(screen)
}

fn summary_values(series: &ChartSeries) -> Option<[f64; 3]> {
    let (_, last) = *series.points.last()?;
    let values = series.points.iter().map(|(_, value)| *value);
    Some([values.fold(f64::INFINITY, f64::min), series.peak(), last])
}

/// Infers the unit of a query's values.
fn infer_unit(query: &MetricsExpr) -> DisplayUnit {
    match query {
        MetricsExpr::Query(query) => match &query.function {
            MetricsFunction::MinOverTime(of)
            | MetricsFunction::MaxOverTime(of)
            | MetricsFunction::AvgOverTime(of)
            | MetricsFunction::SumOverTime(of)
            | MetricsFunction::QuantileOverTime(of, _) => unit_of(of),
            MetricsFunction::Rate
            | MetricsFunction::CountOverTime
            | MetricsFunction::HistogramOverTime(_)
            | MetricsFunction::Compare(_) => DisplayUnit::Number,
        },
        MetricsExpr::Number(_) => DisplayUnit::Number,
        MetricsExpr::Then { of, .. } => infer_unit(of),
        MetricsExpr::Binary { op, left, right } => {
            match (op, infer_unit(left), infer_unit(right)) {
                (BinaryOp::Div, _, DisplayUnit::Seconds)
                | (BinaryOp::Mul, DisplayUnit::Seconds, DisplayUnit::Seconds) => {
                    DisplayUnit::Number
                }
                (_, DisplayUnit::Number, DisplayUnit::Number) => DisplayUnit::Number,
                (_, DisplayUnit::Seconds, _) | (_, _, DisplayUnit::Seconds) => DisplayUnit::Seconds,
            }
        }
    }
}

/// Infers the unit of a histogram's bucket boundaries.
fn histogram_unit(query: &MetricsExpr) -> DisplayUnit {
    let mut unit = DisplayUnit::Number;
    query.for_each_query(&mut |query| {
        if let MetricsFunction::HistogramOverTime(of) = &query.function {
            unit = unit_of(of);
        }
    });
    unit
}

fn unit_of(field: &Field) -> DisplayUnit {
    match field.kind {
        FieldKind::Intrinsic(
            Intrinsic::Duration | Intrinsic::TraceDuration | Intrinsic::EventTimeSinceStart,
        ) => DisplayUnit::Seconds,
        FieldKind::Intrinsic(_) | FieldKind::Attribute(..) => DisplayUnit::Number,
    }
}

#[cfg(test)]
mod tests;
