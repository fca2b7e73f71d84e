//! The series that a metrics query returns.

use std::borrow::Cow;
use std::cmp::Ordering;

use takt_trace::Value;

use super::partial::{cmp_values, label_bytes, value_heap_bytes};
use crate::EvalAborted;
use crate::guard::ResourceGuard;

/// A labelled time series.
#[derive(Debug, Clone, PartialEq)]
pub struct Series {
    /// The labels in query order. A label without a value means that the spans did not have the
    /// field.
    pub labels: Vec<(String, Option<Value>)>,
    /// One sample for each step of the interval, or `NaN` if the step has none.
    pub samples: Vec<f64>,
    /// The exemplars, sorted by time.
    pub exemplars: Vec<Exemplar>,
}

/// A span that serves as an example for a sample.
#[derive(Debug, Clone, PartialEq)]
pub struct Exemplar {
    /// `trace:id`, and the fields that the query refers to.
    pub labels: Vec<(String, Value)>,
    pub value: f64,
    /// The span's start (or its end, with `by_end_time`), in nanoseconds since the Unix epoch.
    pub time: u64,
}

/// Label that has the name of a series. Only series without other labels get a name.
pub(super) const NAME: &str = "__name__";

impl Series {
    /// Returns the approximate memory used, in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        let labels = self.labels.iter().map(|(key, value)| {
            size_of::<(String, Option<Value>)>()
                + key.len()
                + value.as_ref().map_or(0, value_heap_bytes)
        });
        let exemplars = self.exemplars.iter();
        let exemplars =
            exemplars.map(|example| size_of::<Exemplar>() + label_bytes(&example.labels));
        size_of::<Self>()
            + self.samples.capacity() * size_of::<f64>()
            + labels.sum::<usize>()
            + exemplars.sum::<usize>()
    }

    /// Checks for cancellation, reserves memory for the series, and returns it.
    pub(super) fn reserve_memory(self, guard: &ResourceGuard<'_>) -> Result<Self, EvalAborted> {
        guard.check_cancelled()?;
        guard.reserve_bytes(self.memory())?;
        Ok(self)
    }

    /// Whether the series only signals that `compare()` omitted some values of an attribute.
    pub(super) fn is_overflow_marker(&self) -> bool {
        let first = self.labels.first();
        first.is_some_and(|(key, _)| key == super::compare::ERROR)
    }

    /// Returns the value of a label, or `None` if the label or its value is missing.
    pub(super) fn label_value(&self, label: &str) -> Option<&Value> {
        let (_, value) = self.labels.iter().find(|(key, _)| key == label)?;
        value.as_ref()
    }

    pub(super) fn has_samples(&self) -> bool {
        self.samples.iter().any(|sample| !sample.is_nan())
    }

    pub(super) fn name(&self) -> Option<&str> {
        self.labels.iter().find_map(|label| match label {
            (key, Some(Value::String(name))) if key == NAME => Some(name.as_str()),
            _ => None,
        })
    }

    /// Returns the labels that distinguish series, which are all except the name.
    pub(super) fn identifying_labels(&self) -> impl Iterator<Item = &(String, Option<Value>)> {
        self.labels.iter().filter(|(key, _)| key != NAME)
    }
}

/// Sorts series into result order: by number of labels, then by label keys and value text.
pub(super) fn sort(series: &mut [Series]) {
    series.sort_by(|a, b| {
        let by_count = a.labels.len().cmp(&b.labels.len());
        by_count.then_with(|| cmp_labels(&a.labels, &b.labels))
    });
}

/// Compares labels pairwise by key, then by the text of the value, then by its type.
pub(super) fn cmp_labels(a: &[(String, Option<Value>)], b: &[(String, Option<Value>)]) -> Ordering {
    a.iter()
        .zip(b)
        .map(|(a, b)| {
            let by_key = a.0.cmp(&b.0);
            by_key
                .then_with(|| label_sort_key(a.1.as_ref()).cmp(&label_sort_key(b.1.as_ref())))
                .then_with(|| cmp_values(a.1.as_ref(), b.1.as_ref()))
        })
        .find(|order| order.is_ne())
        .unwrap_or(Ordering::Equal)
}

/// Formats a value as Tempo does for sorting.
pub(super) fn label_sort_key(value: Option<&Value>) -> Cow<'_, str> {
    match value {
        None => "nil".into(),
        Some(Value::String(text)) => text.into(),
        Some(Value::Int(number)) => number.to_string().into(),
        Some(Value::Float(number)) => number.to_string().into(),
        Some(Value::Bool(true)) => "true".into(),
        Some(Value::Bool(false)) => "false".into(),
        Some(Value::Other(bytes)) => format!("other {bytes:?}").into(),
    }
}
