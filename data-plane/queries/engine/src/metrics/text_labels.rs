//! Merges the groups that Prometheus cannot tell apart, because its labels have no types.

use takt_model::format_float;
use takt_trace::Value;
use takt_trace::label::readable_label;
use takt_traceql::MetricsFunction;

use super::MetricsPlan;
use super::partial::{GroupStepValues, PartialMetrics, cmp_keys};

impl MetricsPlan {
    /// Converts the keys of a fully merged partial to text, and merges the groups that then have
    /// the same labels, such as those of `503` and `"503"`. The partial must have no exemplars.
    pub fn merge_groups_by_text(&self, partial: &mut PartialMetrics) {
        let has_own_label = matches!(
            self.query.function,
            MetricsFunction::QuantileOverTime(..) | MetricsFunction::HistogramOverTime(_)
        );
        for group in &mut partial.groups {
            let has_no_values = group.key.iter().all(Option::is_none);
            for value in &mut group.key {
                *value = value.take().and_then(label_text).map(Value::String);
            }
            // A response shows a series without values as `nil`, which an attribute can also
            // contain. A series whose values are empty stays apart from it.
            if !has_own_label
                && group.key.iter().all(Option::is_none)
                && let Some(first) = group.key.first_mut()
            {
                let text = if has_no_values { "nil" } else { "" };
                *first = Some(Value::String(text.to_owned()));
            }
        }

        partial.groups.sort_by(|a, b| cmp_keys(&a.key, &b.key));
        partial.groups.dedup_by(|next, first| {
            let is_same = next.key == first.key;
            if is_same {
                let nothing = GroupStepValues::Counts(Vec::new());
                first
                    .cells
                    .merge(std::mem::replace(&mut next.cells, nothing));
            }
            is_same
        });
    }
}

/// Returns `None` for an empty text, which Prometheus treats as a missing label.
fn label_text(value: Value) -> Option<String> {
    let text = match value {
        Value::String(text) => text,
        Value::Int(number) => number.to_string(),
        Value::Float(number) => format_float(number),
        Value::Bool(flag) => flag.to_string(),
        Value::Other(encoded) => readable_label(&encoded)?,
    };
    (!text.is_empty()).then_some(text)
}
