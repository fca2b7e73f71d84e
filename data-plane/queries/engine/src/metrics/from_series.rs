//! Rebuilds partial results from finished series, for remote sources that return only series.
//!
//! Averages, quantiles and ratios from two sources cannot be merged. The caller therefore sends
//! such a source the queries from [`to_mergeable_queries`], whose samples can be merged.
//! [`MetricsPlan::partial_from_series`] converts their series to the partial that
//! [`crate::compute_partial_metrics`] would have computed from the spans.

use takt_model::TraceId;
use takt_trace::Value;
use takt_trace::span_groups::exemplar_trace_rank;
use takt_traceql::{
    Expr, Field, FieldKind, Filter, MetricsFunction, MetricsQuery, SpansetExpr, Stage,
};

use super::MetricsPlan;
use super::compare::{SIDES_AS_TYPES, TYPE};
use super::evaluate::{BUCKET, unit_divisor};
use super::exemplar::keep_lowest_ranks;
use super::measure::is_duration;
use super::partial::{
    ExemplarCandidate, GroupStepValues, MetricsGroup, PartialMetrics, WeightedSum, cmp_keys,
};
use super::series::{Exemplar, Series};
use super::sum::CompensatedSum;

/// Exemplar label that has the trace ID.
pub(super) const TRACE_ID: &str = "trace:id";

/// Returns the queries whose series [`MetricsPlan::partial_from_series`] needs, in the order in
/// which it reads them. If the plan [has fine buckets](MetricsPlan::has_fine_buckets), they need the
/// hint `precise=true`.
#[must_use]
pub fn to_mergeable_queries(query: &MetricsQuery) -> Vec<MetricsQuery> {
    let ask = |function| MetricsQuery {
        function,
        ..query.clone()
    };
    match &query.function {
        MetricsFunction::Rate => vec![ask(MetricsFunction::CountOverTime)],
        MetricsFunction::QuantileOverTime(field, _) => {
            vec![ask(MetricsFunction::HistogramOverTime(field.clone()))]
        }
        MetricsFunction::AvgOverTime(field) => {
            let mut having = ask(MetricsFunction::CountOverTime);
            having.pipeline.stages.extend(attribute_exists_stage(field));
            vec![
                ask(MetricsFunction::SumOverTime(field.clone())),
                query.clone(),
                having,
            ]
        }
        MetricsFunction::CountOverTime
        | MetricsFunction::MinOverTime(_)
        | MetricsFunction::MaxOverTime(_)
        | MetricsFunction::SumOverTime(_)
        | MetricsFunction::HistogramOverTime(_)
        | MetricsFunction::Compare(_) => vec![query.clone()],
    }
}

/// Returns a stage that keeps the spans that have the attribute `field`. Returns `None` for an
/// intrinsic, which is assumed to exist on every span.
fn attribute_exists_stage(field: &Field) -> Option<Stage> {
    let FieldKind::Attribute(..) = field.kind else {
        return None;
    };
    let exists = Expr::Exists {
        negated: false,
        operand: Box::new(Expr::Field(field.clone())),
    };
    let filter = Filter { expr: Some(exists) };
    Some(Stage::Spansets(SpansetExpr::Filter(filter)))
}

impl MetricsPlan {
    /// Rebuilds a partial from series. Takes one item from `parts` for each query that
    /// [`to_mergeable_queries`] returns for this plan, evaluated over the same interval. Also
    /// returns whether the source omitted values, as `compare()` can.
    pub fn partial_from_series(
        &self,
        parts: &mut impl Iterator<Item = Vec<Series>>,
    ) -> (PartialMetrics, bool) {
        let series = &parts.next().unwrap_or_default();
        let mut partial = self.empty_partial();
        partial.groups = match &self.query.function {
            MetricsFunction::AvgOverTime(_) => {
                let mut groups = self.groups_from_series(series, GroupStepValues::Counts);
                let mut next = || {
                    self.groups_from_series(
                        &parts.next().unwrap_or_default(),
                        GroupStepValues::Counts,
                    )
                };
                let (averages, having) = (next(), next());
                for group in &mut groups {
                    let of = [&averages, &having].map(|groups| group_values(groups, &group.key));
                    group.cells =
                        reconstruct_means(float_step_values(&group.cells), of, self.scale_factor());
                }
                groups
            }
            MetricsFunction::MinOverTime(_) => {
                self.groups_from_series(series, GroupStepValues::Min)
            }
            MetricsFunction::MaxOverTime(_) => {
                self.groups_from_series(series, GroupStepValues::Max)
            }
            MetricsFunction::SumOverTime(_) => self.groups_from_series(series, |sums| {
                GroupStepValues::Means(
                    sums.into_iter()
                        .map(|(at, sum)| (at, weighted_sum(sum, 1.0)))
                        .collect(),
                )
            }),
            MetricsFunction::Rate
            | MetricsFunction::CountOverTime
            | MetricsFunction::QuantileOverTime(..)
            | MetricsFunction::HistogramOverTime(_)
            | MetricsFunction::Compare(_) => {
                self.groups_from_series(series, GroupStepValues::Counts)
            }
        };
        partial.enforce_limits();
        partial.exemplars = self.exemplars_from_series(series);
        (
            partial.into_in_memory_form(),
            series.iter().any(Series::is_overflow_marker),
        )
    }

    /// If the plan has fine buckets, but all of those in `partial` end at powers of two as Tempo's do,
    /// spreads their counts over the fine buckets and returns true.
    pub fn spread_tempo_buckets(&self, partial: &mut PartialMetrics) -> bool {
        let is_power_of_two = |(index, _): &(u32, f64)| {
            let layout = self.bucket_layout();
            let bucket = index % layout.width();
            let nearest = layout.upper_bound(bucket).log2().round().exp2();
            layout.bucket_ending_at(nearest) == Some(bucket)
        };
        let is_coarse =
            |it: &MetricsGroup| float_step_values(&it.cells).iter().all(is_power_of_two);
        let groups = &mut partial.groups;
        if !self.has_fine_buckets() || groups.is_empty() || !groups.iter().all(is_coarse) {
            return false;
        }

        for group in groups {
            group.cells = self.spread_over_fine_buckets(float_step_values(&group.cells));
        }
        true
    }

    /// Divides each count evenly among the fine buckets of the power of two that ends with its own.
    fn spread_over_fine_buckets(&self, counts: &[(u32, f64)]) -> GroupStepValues {
        let layout = self.bucket_layout();
        let mut spread = Vec::new();
        for (index, count) in counts {
            let last = index % layout.width();
            let half = layout.bucket_ending_at(layout.upper_bound(last) / 2.0);
            let buckets = half.filter(|it| *it < last).map_or(1, |it| last - it);
            spread.extend(
                (0..buckets)
                    .rev()
                    .map(|at| (index - at, count / f64::from(buckets))),
            );
        }

        let mut cells = GroupStepValues::Counts(Vec::new());
        cells.merge(GroupStepValues::Counts(spread));
        cells
    }

    /// Converts series to groups sorted by key, with the samples as cells.
    fn groups_from_series(
        &self,
        series: &[Series],
        cells: impl Fn(Vec<(u32, f64)>) -> GroupStepValues,
    ) -> Vec<MetricsGroup> {
        let groups = series.iter().filter_map(|series| {
            let (key, width, place) = self.group_key_and_bucket(series)?;
            let samples = (0..).zip(&series.samples);
            let samples = samples.filter(|(_, sample)| !sample.is_nan());
            let placed = samples.map(|(step, sample)| (step * width + place, *sample));
            Some(MetricsGroup {
                key,
                cells: cells(self.unscale_samples(placed.collect())),
            })
        });
        let mut groups: Vec<MetricsGroup> = groups.collect();
        groups.retain(|group| !group.cells.is_empty());
        groups.sort_by(|a, b| cmp_keys(&a.key, &b.key));
        let mut joined: Vec<MetricsGroup> = Vec::with_capacity(groups.len());
        for group in groups {
            match joined.last_mut() {
                Some(last) if cmp_keys(&last.key, &group.key).is_eq() => {
                    last.cells.merge(group.cells);
                }
                _ => joined.push(group),
            }
        }
        joined
    }

    /// Reverses the scaling that the `sample` option applies to counts and sums. Removes zero
    /// counts.
    fn unscale_samples(&self, mut samples: Vec<(u32, f64)>) -> Vec<(u32, f64)> {
        match self.query.function {
            MetricsFunction::MinOverTime(_)
            | MetricsFunction::MaxOverTime(_)
            | MetricsFunction::AvgOverTime(_) => {
                return samples;
            }
            MetricsFunction::SumOverTime(_) => {}
            MetricsFunction::Rate
            | MetricsFunction::CountOverTime
            | MetricsFunction::QuantileOverTime(..)
            | MetricsFunction::HistogramOverTime(_)
            | MetricsFunction::Compare(_) => samples.retain(|(_, count)| *count != 0.0),
        }
        let scale = self.scale_factor();
        samples.iter_mut().for_each(|(_, sample)| *sample /= scale);
        samples
    }

    /// Returns the key of a series' group, the number of cells per step, and the series' cell
    /// within a step.
    fn group_key_and_bucket(&self, series: &Series) -> Option<(Vec<Option<Value>>, u32, u32)> {
        if let MetricsFunction::Compare(_) = self.query.function {
            let kind = series.label_value(TYPE)?;
            let (name, value) = series.labels.iter().find(|(name, _)| name != TYPE)?;
            let is_side = |(values, total): &(&str, &str)| matches!(kind, Value::String(kind) if kind == values || kind == total);
            let side = SIDES_AS_TYPES.iter().position(is_side)?;
            let key = vec![Some(Value::String(name.clone())), value.clone()];
            return Some((key, 2, u32::try_from(side).ok()?));
        }
        let by = self.query.by.iter();
        let key = by.map(|field| series.label_value(&field.to_string()).cloned());
        let (width, place) = match self.bucket_upper_bound(series) {
            Some(upper) => {
                let layout = self.bucket_layout();
                (layout.width(), layout.bucket_ending_at(upper)?)
            }
            None => (1, 0),
        };
        Some((key.collect(), width, place))
    }

    /// Returns the upper bound of a histogram series' bucket, with durations in nanoseconds.
    /// Returns `None` if the function has no buckets.
    fn bucket_upper_bound(&self, series: &Series) -> Option<f64> {
        let (MetricsFunction::QuantileOverTime(field, _)
        | MetricsFunction::HistogramOverTime(field)) = &self.query.function
        else {
            return None;
        };
        match series.label_value(BUCKET) {
            Some(Value::Float(upper)) => Some(upper * unit_divisor(is_duration(field))),
            _ => Some(f64::NAN),
        }
    }

    fn exemplars_from_series(&self, series: &[Series]) -> Vec<ExemplarCandidate> {
        let mut examples = Vec::new();
        if self.max_exemplars() == 0 {
            return examples;
        }
        for series in series {
            let Some((key, ..)) = self.group_key_and_bucket(series) else {
                continue;
            };
            let told = series.exemplars.iter();
            examples.extend(
                told.filter_map(|example| self.exemplar_to_candidate(series, &key, example)),
            );
        }
        keep_lowest_ranks(
            &mut examples,
            self.partial_result_limits().exemplars_per_slot,
        );
        examples
    }

    fn exemplar_to_candidate(
        &self,
        series: &Series,
        key: &[Option<Value>],
        example: &Exemplar,
    ) -> Option<ExemplarCandidate> {
        let trace = example.labels.iter().find(|(name, _)| name == TRACE_ID);
        let (_, Value::String(trace)) = trace? else {
            return None;
        };
        let trace = TraceId::parse(trace).ok()?;
        let clock = self.interval.step_mapper();
        let (slots, _) = self.exemplar_slots();
        let step = clock.step_index(example.time);
        let slot = step as usize * slots / clock.steps() as usize;
        Some(ExemplarCandidate {
            slot: u32::try_from(slot).ok().filter(|_| step < clock.steps())?,
            rank: exemplar_trace_rank(trace),
            trace,
            span: takt_model::SpanId::default(),
            time: example.time,
            value: match &self.query.function {
                MetricsFunction::Rate
                | MetricsFunction::CountOverTime
                | MetricsFunction::Compare(_) => f64::NAN,
                // The exact value is unknown, so use the upper bound of its bucket.
                MetricsFunction::QuantileOverTime(field, _)
                | MetricsFunction::HistogramOverTime(field) => {
                    self.bucket_upper_bound(series)? / unit_divisor(is_duration(field))
                }
                MetricsFunction::MinOverTime(_)
                | MetricsFunction::MaxOverTime(_)
                | MetricsFunction::AvgOverTime(_)
                | MetricsFunction::SumOverTime(_) => example.value,
            },
            key: key.to_vec(),
            labels: example.labels.clone(),
        })
    }
}

fn weighted_sum(compensated_sum: f64, weight: f64) -> WeightedSum {
    let compensated_sum = CompensatedSum {
        high: compensated_sum,
        low: 0.0,
    };
    WeightedSum {
        sum: compensated_sum,
        weight,
    }
}

/// Rebuilds the sums and weights of averages. A weight is the sum divided by the average. If the
/// average is zero, the weight comes from `having`, the count of spans that have the attribute.
/// That count also includes spans whose value is not a number.
fn reconstruct_means(
    sums: &[(u32, f64)],
    [averages, having]: [&[(u32, f64)]; 2],
    scale: f64,
) -> GroupStepValues {
    let at = |cells: &[(u32, f64)], step: u32| {
        let found = cells.binary_search_by_key(&step, |(at, _)| *at).ok()?;
        Some(cells[found].1)
    };
    let means = sums.iter().filter_map(|(step, sum)| {
        let weight = match at(averages, *step)? {
            0.0 => at(having, *step)?,
            average => sum / average,
        };
        Some((*step, weighted_sum(sum / scale, weight / scale)))
    });
    GroupStepValues::Means(means.collect())
}

fn group_values<'a>(groups: &'a [MetricsGroup], key: &[Option<Value>]) -> &'a [(u32, f64)] {
    let found = groups.binary_search_by(|group| cmp_keys(&group.key, key));
    found.map_or(&[], |at| float_step_values(&groups[at].cells))
}

fn float_step_values(cells: &GroupStepValues) -> &[(u32, f64)] {
    match cells {
        GroupStepValues::Counts(cells)
        | GroupStepValues::Min(cells)
        | GroupStepValues::Max(cells) => cells,
        GroupStepValues::Means(_) => &[],
    }
}
