//! Stores one tenant's series by label set, and enforces the tenant's cardinality limits.
//!
//! These types are saved in checkpoints, so never change the meaning of a field tag or metric number.

use hashbrown::{HashMap, HashSet, HashTable};
use takt_trace::dict::hash;

use crate::histogram::{BucketLayout, Histogram, Observation};
use crate::labels;
use crate::metrics::TenantMetrics;

/// Estimated memory of a [`LabelSetSeries`] in the table's list and index, without its labels and points.
const ENTITY_BYTES: usize = 2 * size_of::<LabelSetSeries>();

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
pub(crate) enum Metric {
    Calls = 0,
    Latency = 1,
    Size = 2,
    TargetInfo = 3,
    Requests = 4,
    FailedRequests = 5,
    ServerSeconds = 6,
    ClientSeconds = 7,
    MessagingSeconds = 8,
    ConnectionInfo = 9,
    HostInfo = 10,
}

/// A metric type. The discriminants are those of remote write 2.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MetricType {
    Counter = 1,
    Gauge = 2,
    Histogram = 3,
}

impl Metric {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        (0..).map_while(|number| Self::try_from(number).ok())
    }

    /// Returns the metric's default name, its type and its help text.
    pub(crate) fn metadata(self) -> (&'static str, MetricType, &'static str) {
        use MetricType::{Counter, Gauge, Histogram};
        match self {
            Self::Calls => ("traces_spanmetrics_calls_total", Counter, "Number of spans"),
            Self::Latency => (
                "traces_spanmetrics_latency",
                Histogram,
                "Span duration in seconds",
            ),
            Self::Size => (
                "traces_spanmetrics_size_total",
                Counter,
                "Total size of spans in bytes, encoded as OTLP",
            ),
            Self::TargetInfo => (
                "traces_target_info",
                Gauge,
                "Resource attributes of a service that sends spans, as labels",
            ),
            Self::Requests => (
                "traces_service_graph_request_total",
                Counter,
                "Calls from one service to another",
            ),
            Self::FailedRequests => (
                "traces_service_graph_request_failed_total",
                Counter,
                "Calls between services in which the client span or the server span has an error",
            ),
            Self::ServerSeconds => (
                "traces_service_graph_request_server_seconds",
                Histogram,
                "Duration of calls between services in seconds, measured at the server",
            ),
            Self::ClientSeconds => (
                "traces_service_graph_request_client_seconds",
                Histogram,
                "Duration of calls between services in seconds, measured at the client",
            ),
            Self::MessagingSeconds => (
                "traces_service_graph_request_messaging_system_seconds",
                Histogram,
                "Time in seconds that messages wait between producer and consumer",
            ),
            Self::ConnectionInfo => (
                "traces_service_graph_connection_info",
                Gauge,
                "Has one series for each pair of services where one has called the other",
            ),
            Self::HostInfo => (
                "traces_host_info",
                Gauge,
                "Has one series for each host that has sent spans",
            ),
        }
    }

    #[inline]
    pub(crate) fn kind(self) -> MetricType {
        self.metadata().1
    }
}

/// The histogram bucket layouts and configurable names that are needed to interpret a tenant's series.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SeriesLayout {
    #[prost(message, required, tag = "1")]
    pub(crate) span_buckets: BucketLayout,
    #[prost(message, required, tag = "2")]
    pub(crate) edge_buckets: BucketLayout,
    #[prost(string, tag = "3")]
    pub(crate) host_metric: String,
    /// The name of the trace ID label in exemplars.
    #[prost(string, tag = "4")]
    pub(crate) trace_label: String,
}

impl SeriesLayout {
    /// Returns the bucket layout of a histogram metric, or `None` for other types.
    #[inline]
    pub(crate) fn bucket_layout(&self, metric: Metric) -> Option<&BucketLayout> {
        match metric {
            Metric::Latency => Some(&self.span_buckets),
            other => (other.kind() == MetricType::Histogram).then_some(&self.edge_buckets),
        }
    }

    pub(crate) fn name(&self, metric: Metric) -> &str {
        match metric == Metric::HostInfo && !self.host_metric.is_empty() {
            true => &self.host_metric,
            false => metric.metadata().0,
        }
    }

    /// Returns the cost of storing `metric` for one label set: the number of Prometheus series, and the estimated
    /// bytes.
    pub(crate) fn storage_cost(&self, metric: Metric) -> (u64, usize) {
        let shape = self.bucket_layout(metric);
        (
            shape.map_or(1, BucketLayout::series_count),
            size_of::<MetricPoint>() + shape.map_or(0, BucketLayout::memory_bytes),
        )
    }
}

/// A label set, with the current value (point) of each metric that has these labels.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct LabelSetSeries {
    #[prost(string, tag = "1")]
    pub(crate) labels: String,
    #[prost(message, repeated, tag = "2")]
    pub(crate) points: Vec<MetricPoint>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct MetricPoint {
    #[prost(enumeration = "Metric", tag = "1")]
    pub(crate) metric: i32,
    /// The value of a counter or gauge, or the sum of a histogram.
    #[prost(double, tag = "2")]
    pub(crate) value: f64,
    #[prost(message, optional, boxed, tag = "3")]
    pub(crate) histogram: Option<Box<Histogram>>,
    /// Time of the last update, in milliseconds since the Unix epoch.
    #[prost(uint64, tag = "4")]
    pub(crate) updated: u64,
    /// Whether the point was created after the last periodic collection of samples.
    #[prost(bool, tag = "5")]
    pub(crate) is_new: bool,
    /// Whether the point has changed since the last collection. A changed point is never removed as stale, even if the
    /// spans that changed it are old.
    #[prost(bool, tag = "6")]
    pub(crate) has_changed: bool,
}

/// The cardinality limits of a table. 0 means unlimited.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct CardinalityLimits {
    pub(crate) series: u64,
    pub(crate) entities: u64,
    pub(crate) values_per_label: u64,
}

#[derive(Debug, Default)]
pub(crate) struct SeriesTable {
    pub(crate) layout: SeriesLayout,
    pub(crate) limits: CardinalityLimits,
    /// Memory limit in bytes. Once the table reaches it, new label sets are counted in the shared overflow series.
    pub(crate) max_bytes: usize,
    pub(crate) counters: TenantMetrics,
    groups: Vec<LabelSetSeries>,
    index: HashTable<usize>,
    /// The hashes of each label's values, if the number of values per label is limited.
    values: HashMap<String, HashSet<u64>>,
    series: u64,
    bytes: usize,
}

impl SeriesTable {
    /// Creates a table from saved series. Call [`retain`](Self::retain) before using it, to build the lookup index.
    pub(crate) fn new(
        layout: SeriesLayout,
        groups: Vec<LabelSetSeries>,
        counters: TenantMetrics,
    ) -> Self {
        Self {
            layout,
            groups,
            counters,
            ..Self::default()
        }
    }

    pub(crate) fn label_sets(&self) -> &[LabelSetSeries] {
        &self.groups
    }

    /// Returns the number of series as Prometheus counts them.
    pub(crate) fn series_count(&self) -> u64 {
        self.series
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Applies `updates` to the metrics of one label set: adds to counters, sets gauges, and records seconds in
    /// histograms.
    pub(crate) fn record(&mut self, labels: &str, updates: &[(Metric, f64)], of: Observation) {
        let (mut found, mut bounded) = (self.find(labels), None);
        let is_info = updates
            .iter()
            .all(|(metric, _)| metric.kind() == MetricType::Gauge);
        if found.is_none() && self.limits.values_per_label > 0 && !is_info {
            bounded = self.limit_label_values(labels);
            found = bounded.as_deref().and_then(|labels| self.find(labels));
        }
        let labels = bounded.as_deref().unwrap_or(labels);
        for (metric, value) in updates.iter().copied() {
            let (entity, point) =
                match found.and_then(|at| Some((at, self.find_point(at, metric)?))) {
                    Some(place) => place,
                    None if self.is_within_limits(labels, found.is_none(), metric) => {
                        let at = *found.get_or_insert_with(|| self.add_label_set(labels));
                        (at, self.add_point(at, metric))
                    }
                    None => self.ensure_overflow_point(metric),
                };
            let point = &mut self.groups[entity].points[point];
            (point.updated, point.has_changed) = (of.at, true);
            match (&mut point.histogram, self.layout.bucket_layout(metric)) {
                (Some(histogram), Some(shape)) => {
                    histogram.observe(shape, value, of);
                    point.value += value * of.weight;
                }
                _ if metric.kind() == MetricType::Gauge => point.value = value,
                _ => point.value += value,
            }
        }
    }

    /// Keeps the metric values for which `keep` returns true, and rebuilds the lookup index. Returns whether the number
    /// of series changed.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&mut MetricPoint) -> bool) -> bool {
        let (entities, before) = (std::mem::take(&mut self.groups), self.series);
        (self.index, self.values) = Default::default();
        (self.series, self.bytes) = (0, 0);
        for mut entity in entities {
            entity.points.retain_mut(&mut keep);
            if entity.points.is_empty() {
                continue;
            }
            self.groups.push(entity);
            let at = self.index_last_label_set();
            for point in 0..self.groups[at].points.len() {
                self.add_point_to_totals(at, point);
            }
        }
        self.counters
            .series_removed
            .inc_by(before.saturating_sub(self.series));
        self.series != before
    }

    /// Removes each of the [label sets](Self::label_sets) whose entry in `is_removed` is true.
    pub(crate) fn remove_label_sets(&mut self, is_removed: &[bool]) {
        let mut is_removed = is_removed.iter();
        self.groups.retain(|_| is_removed.next() != Some(&true));
        self.retain(|_| true);
    }

    /// Clears the flags that mark metric values and exemplars as new or changed. Returns whether any flag was set.
    pub(crate) fn mark_collected(&mut self) -> bool {
        let mut had_changes = false;
        for point in self.groups.iter_mut().flat_map(|it| &mut it.points) {
            had_changes |=
                std::mem::take(&mut point.is_new) | std::mem::take(&mut point.has_changed);
            for exemplar in point.histogram.iter_mut().flat_map(|it| &mut it.exemplars) {
                had_changes |= std::mem::take(&mut exemplar.is_new);
            }
        }
        had_changes
    }

    fn find(&self, labels: &str) -> Option<usize> {
        let is_it = |at: &usize| self.groups[*at].labels == labels;
        self.index.find(hash(labels.as_bytes()), is_it).copied()
    }

    fn find_point(&self, entity: usize, metric: Metric) -> Option<usize> {
        let mut points = self.groups[entity].points.iter();
        points.position(|point| point.metric == metric as i32)
    }

    /// Returns a copy of `labels` in which a fixed overflow value replaces each new value of a label that already has
    /// too many distinct values. Returns `None` if nothing needs replacing, or if the label set is too long.
    fn limit_label_values(&self, labels: &str) -> Option<String> {
        let is_too_many = |(name, value): (&str, &str)| {
            self.values.get(name).is_some_and(|known| {
                known.len() as u64 >= self.limits.values_per_label
                    && !known.contains(&hash(value.as_bytes()))
            })
        };
        if labels.len() > labels::MAX_BYTES || !labels::pairs(labels).any(is_too_many) {
            return None;
        }
        self.counters.values_limited.inc();
        let mut bounded = String::with_capacity(labels.len());
        for pair in labels::pairs(labels) {
            let value = if is_too_many(pair) {
                labels::OVERFLOW_VALUE
            } else {
                pair.1
            };
            labels::push(&mut bounded, pair.0, value);
        }
        Some(bounded)
    }

    fn is_within_limits(&self, labels: &str, is_new: bool, metric: Metric) -> bool {
        let within = |count: u64, max: u64| max == 0 || count <= max;
        within(
            self.series + self.layout.storage_cost(metric).0,
            self.limits.series,
        ) && (!is_new || within(self.groups.len() as u64 + 1, self.limits.entities))
            && self.bytes < self.max_bytes
            && labels.len() <= labels::MAX_BYTES
    }

    /// Finds the overflow series of `metric`, which counts what exceeds the limits, and creates it if it is missing.
    /// Returns the index of its label set in `groups`, and its index among that label set's points.
    fn ensure_overflow_point(&mut self, metric: Metric) -> (usize, usize) {
        self.counters.series_limited.inc();
        let at = self
            .find(labels::OVERFLOW)
            .unwrap_or_else(|| self.add_label_set(labels::OVERFLOW));
        (
            at,
            self.find_point(at, metric)
                .unwrap_or_else(|| self.add_point(at, metric)),
        )
    }

    fn add_label_set(&mut self, labels: &str) -> usize {
        self.groups.push(LabelSetSeries {
            labels: labels.to_owned(),
            points: Vec::new(),
        });
        self.index_last_label_set()
    }

    /// Adds the last of `groups` to the hash index, and returns its position in `groups`.
    fn index_last_label_set(&mut self) -> usize {
        let hash_of = |at: &usize| hash(self.groups[*at].labels.as_bytes());
        let at = self.groups.len() - 1;
        self.index.insert_unique(hash_of(&at), at, hash_of);
        self.bytes += ENTITY_BYTES + self.groups[at].labels.len();
        at
    }

    fn add_point(&mut self, entity: usize, metric: Metric) -> usize {
        let points = &mut self.groups[entity].points;
        points.reserve_exact(1);
        points.push(MetricPoint {
            metric: metric.into(),
            histogram: self
                .layout
                .bucket_layout(metric)
                .map(Histogram::new)
                .map(Box::new),
            is_new: true,
            ..MetricPoint::default()
        });
        let at = points.len() - 1;
        self.add_point_to_totals(entity, at);
        self.counters
            .series_added
            .inc_by(self.layout.storage_cost(metric).0);
        at
    }

    fn add_point_to_totals(&mut self, entity: usize, point: usize) {
        let entity = &self.groups[entity];
        let metric = entity.points[point].metric();
        let (series, bytes) = self.layout.storage_cost(metric);
        self.series += series;
        self.bytes += bytes;
        if self.limits.values_per_label > 0 && metric.kind() != MetricType::Gauge {
            for (name, value) in labels::pairs(&entity.labels) {
                let is_new = self
                    .values
                    .entry_ref(name)
                    .or_default()
                    .insert(hash(value.as_bytes()));
                self.bytes += usize::from(is_new) * 2 * size_of::<u64>();
            }
        }
    }
}
