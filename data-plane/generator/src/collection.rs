//! Series at one moment, and the samples that Prometheus makes of them.
//!
//! The queue for remote write has them in this form, which has a set of labels once and not for each of its twenty series.

use takt_model::format_float;

use crate::histogram::{Exemplar, Histogram};
use crate::labels;
use crate::series::{Entity, Layout, Metric, Point};

/// Some of the series of one tenant and generator.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Collection {
    /// Milliseconds since the Unix epoch.
    #[prost(uint64, tag = "1")]
    pub(crate) at: u64,
    /// When counters that are new were still 0. Without that sample, `rate` would miss their first spans.
    #[prost(uint64, tag = "2")]
    pub(crate) zero_at: u64,
    #[prost(message, required, tag = "3")]
    pub(crate) layout: Layout,
    /// The labels that all have besides their own.
    #[prost(string, tag = "4")]
    pub(crate) common: String,
    #[prost(message, repeated, tag = "5")]
    pub(crate) entities: Vec<Entity>,
}

/// One series of a point.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample<'a> {
    /// What follows the name of the metric.
    pub(crate) suffix: &'static str,
    /// Empty unless it is a classic bucket.
    pub(crate) upper_bound: &'a str,
    /// Of a native histogram, the sum.
    pub(crate) value: f64,
    pub(crate) native: Option<&'a Histogram>,
    pub(crate) exemplars: &'a [Exemplar],
}

/// Makes samples of the points of one collection.
#[derive(Debug)]
pub(crate) struct Expander<'a> {
    layout: &'a Layout,
    /// As texts, of spans and of edges.
    bounds: [Vec<String>; 2],
    takes_native: bool,
}

impl Collection {
    /// Its own and the common ones, not in order.
    pub(crate) fn labels<'a>(
        &'a self,
        entity: &'a Entity,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        labels::pairs(&entity.labels).chain(labels::pairs(&self.common))
    }

    /// For a reader that does not take them, native histograms are classic ones.
    pub(crate) fn expander(&self, takes_native: bool) -> Expander<'_> {
        let layout = &self.layout;
        let bounds = [&layout.of_spans, &layout.of_edges].map(|shape| {
            let bounds = shape.bounds.iter().copied().chain([f64::INFINITY]);
            bounds.map(format_float).collect()
        });
        Expander {
            layout,
            bounds,
            takes_native,
        }
    }
}

impl Expander<'_> {
    pub(crate) fn samples(&self, point: &Point, mut each: impl FnMut(Sample<'_>)) {
        let plain = Sample {
            suffix: "",
            upper_bound: "",
            value: point.value,
            native: None,
            exemplars: &[],
        };
        let (Some(histogram), Some(shape)) = (&point.histogram, self.layout.shape(point.metric()))
        else {
            return each(plain);
        };
        let exemplars = &histogram.exemplars[..];
        if shape.schema.is_some() && self.takes_native {
            each(Sample {
                native: Some(histogram),
                exemplars,
                ..plain
            });
            if !shape.is_classic {
                return;
            }
        }
        let bounds = &self.bounds[usize::from(point.metric() != Metric::Latency)];
        let (mut value, mut rest) = (0.0, exemplars);
        for (bucket, (upper_bound, count)) in (0..).zip(bounds.iter().zip(&histogram.counts)) {
            let exemplars;
            (exemplars, rest) =
                rest.split_at(rest.first().is_some_and(|it| it.bucket == bucket).into());
            value += count;
            each(Sample {
                suffix: "_bucket",
                upper_bound,
                value,
                exemplars,
                ..plain
            });
        }
        each(Sample {
            suffix: "_sum",
            ..plain
        });
        each(Sample {
            suffix: "_count",
            value,
            ..plain
        });
    }
}
