//! Removes the series and waiting spans whose labels have erased or expired data.

use std::collections::BTreeSet;

use takt_lifecycle::{Erasure, ValueSubject};
use takt_model::UnixNano;
use takt_trace::truncation::reaches_limit;

use super::TenantGenerator;
use super::plan::CompiledGeneratorOverrides;
use crate::labels;
use crate::series::{LabelSetSeries, Metric, MetricPoint};

impl TenantGenerator {
    /// Removes the series whose last span `has_expired`. Returns whether there were any.
    pub(crate) fn expire(&mut self, has_expired: impl Fn(UnixNano) -> bool) -> bool {
        // The latest change of a series must still be sent.
        let stays = |point: &MetricPoint| {
            point.has_changed || !has_expired(UnixNano(point.updated.saturating_mul(1_000_000)))
        };
        let mut points = self.table.label_sets().iter().flat_map(|it| &it.points);
        !points.all(stays) && self.table.retain(|point| stays(point))
    }

    /// Removes the series and waiting spans that have erased data. Returns whether there were any.
    pub(crate) fn erase(&mut self, erasure: &Erasure) -> bool {
        let plan = &self.plan;
        let mut distinct = BTreeSet::new();
        for series in self.table.label_sets() {
            let pairs = labels::pairs(&series.labels);
            distinct.extend(pairs.map(|(name, value)| (processor_of(series), name, value)));
        }
        distinct
            .retain(|&(processor, name, value)| plan.is_erased(processor, name, value, erasure));

        let has_erased_label = |series: &LabelSetSeries| {
            let mut pairs = labels::pairs(&series.labels);
            pairs.any(|(name, value)| distinct.contains(&(processor_of(series), name, value)))
        };
        let is_erased = Vec::from_iter(self.table.label_sets().iter().map(has_erased_label));
        let has_erased_series = is_erased.contains(&true);
        if has_erased_series {
            self.table.remove_label_sets(&is_erased);
        }

        let is_erased_service =
            |name: &str| plan.is_erased(Processor::Graph, "client", name, erasure);
        let is_erased_attribute =
            |key: &str, value: &str| erasure.affects_name(ValueSubject::Attribute(key), value);
        let halves = &mut self.pending_halves;
        halves.remove_matching(is_erased_service, is_erased_attribute) || has_erased_series
    }
}

/// The part of the generator that has chosen the labels of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Processor {
    Spans,
    Graph,
    /// Its labels can be any attributes of a resource.
    Info,
}

fn processor_of(series: &LabelSetSeries) -> Processor {
    match series.points.first().map(MetricPoint::metric) {
        Some(Metric::Calls | Metric::Latency | Metric::Size) => Processor::Spans,
        Some(Metric::TargetInfo | Metric::HostInfo) | None => Processor::Info,
        Some(_) => Processor::Graph,
    }
}

impl CompiledGeneratorOverrides {
    /// Whether a label has erased data. If earlier overrides have defined the label, its value can
    /// come from any part of a span.
    fn is_erased(&self, processor: Processor, name: &str, value: &str, erasure: &Erasure) -> bool {
        if value.is_empty() || labels::pairs(labels::OVERFLOW).any(|it| it.0 == name) {
            return false;
        }
        // Truncation can have split the erased value, which a rule then no longer matches.
        if reaches_limit(value, labels::MAX_VALUE_BYTES) {
            return true;
        }
        let subjects = match processor {
            Processor::Spans => self
                .spans
                .as_ref()
                .and_then(|it| it.subjects_of(name, &self.keys)),
            Processor::Graph => self
                .graph
                .as_ref()
                .and_then(|it| it.subjects_of(name, &self.keys)),
            Processor::Info => None,
        };
        match subjects {
            Some(subjects) => subjects
                .into_iter()
                .any(|it| erasure.affects_name(it, value)),
            None => erasure.may_affect(value) || erasure.affects_name(ValueSubject::Text, name),
        }
    }
}
