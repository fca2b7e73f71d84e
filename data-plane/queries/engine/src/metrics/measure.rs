//! Reads the value that a metrics function measures in each row.

use takt_traceql::{Field, FieldKind, Intrinsic, Scope};

use super::accumulate::MetricsScan;
use super::batch::MatchedRowBatch;
use crate::EvalAborted;
use crate::value::FieldValue;

/// Nanoseconds per second. Durations are stored in nanoseconds and reported in seconds.
pub(super) const SECOND: f64 = 1e9;

pub(super) enum MeasuredColumn<'a> {
    /// Span durations in nanoseconds.
    Duration(&'a [u64]),
    /// The value of each row, or `NaN` if the row has no number.
    Numbers(Vec<f64>),
}

impl<'a> MeasuredColumn<'a> {
    /// Reads the numeric value of `field` for all matching rows.
    pub(super) fn for_numbers(field: &Field, run: &MetricsScan<'a>) -> Result<Self, EvalAborted> {
        let (search, columns) = (run.evaluator, run.evaluator.columns);
        if *field == Field::intrinsic(Intrinsic::Duration) {
            return Ok(Self::Duration(&columns.duration));
        }
        search
            .guard
            .reserve_scratch(columns.len() * size_of::<f64>())?;
        let mut numbers = vec![f64::NAN; columns.len()];
        if let Some(key) = span_attribute_key(field) {
            if let Some(column) = columns.attrs.column(key) {
                for (row, value) in column.int.iter() {
                    numbers[row as usize] = to_sample_value(FieldValue::Int(value));
                }
                for (row, value) in column.float.iter() {
                    numbers[row as usize] = value;
                }
            }
        } else {
            search.guard.for_each(run.rows.iter(), |row| {
                if let Some(value) = run.field_reader.read_number(search, field, row) {
                    numbers[row as usize] = to_sample_value(value);
                }
            })?;
        }
        Ok(Self::Numbers(numbers))
    }

    pub(super) fn read_numbers(&self, batch: &mut MatchedRowBatch) {
        let MatchedRowBatch { rows, numbers, .. } = batch;
        numbers.clear();
        let rows = rows.iter().map(|row| *row as usize);
        match self {
            Self::Duration(nanos) => {
                numbers.extend(
                    rows.map(|row| to_sample_value(FieldValue::Duration(nanos[row].cast_signed()))),
                );
            }
            Self::Numbers(values) => numbers.extend(rows.map(|row| values[row])),
        }
    }

    pub(super) fn memory(&self) -> usize {
        match self {
            Self::Duration(_) => 0,
            Self::Numbers(numbers) => numbers.capacity() * size_of::<f64>(),
        }
    }
}

/// Whether the field's numbers are durations.
pub(super) fn is_duration(field: &Field) -> bool {
    matches!(
        field.kind,
        FieldKind::Intrinsic(
            Intrinsic::Duration | Intrinsic::TraceDuration | Intrinsic::EventTimeSinceStart
        )
    )
}

/// Returns the key if `field` is a span-scoped attribute without `parent.`.
pub(super) fn span_attribute_key(field: &Field) -> Option<&str> {
    match &field.kind {
        FieldKind::Attribute(Scope::Span, key) if !field.parent => Some(key),
        FieldKind::Attribute(..) | FieldKind::Intrinsic(_) => None,
    }
}

/// Converts a value to a float, with durations in seconds. Returns `NaN` for non-numeric values.
#[expect(clippy::cast_precision_loss, reason = "samples are floats")]
pub(super) fn to_sample_value(value: FieldValue<'_>) -> f64 {
    match value {
        FieldValue::Int(number) => number as f64,
        FieldValue::Float(number) => number,
        FieldValue::Duration(nanos) => nanos as f64 / SECOND,
        FieldValue::Str(_)
        | FieldValue::Bool(_)
        | FieldValue::Status(_)
        | FieldValue::Kind(_)
        | FieldValue::Other(_) => f64::NAN,
    }
}
