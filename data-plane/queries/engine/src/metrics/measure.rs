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
    /// The log2 bucket of each row, or 0 if the row has no number that fits a bucket.
    Buckets(Vec<u8>),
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

    /// Reads the log2 bucket of `field` for all matching rows.
    pub(super) fn for_buckets(field: &Field, run: &MetricsScan<'a>) -> Result<Self, EvalAborted> {
        let (search, columns) = (run.evaluator, run.evaluator.columns);
        if *field == Field::intrinsic(Intrinsic::Duration) {
            return Ok(Self::Duration(&columns.duration));
        }
        search.guard.reserve_scratch(columns.len())?;
        let mut buckets = vec![0; columns.len()];
        if let Some(key) = span_attribute_key(field) {
            if let Some(column) = columns.attrs.column(key) {
                for (row, value) in column.int.iter() {
                    buckets[row as usize] = log2_bucket(value);
                }
            }
        } else {
            search.guard.for_each(run.rows.iter(), |row| {
                if let Some(FieldValue::Int(number) | FieldValue::Duration(number)) =
                    run.field_reader.read_number(search, field, row)
                {
                    buckets[row as usize] = log2_bucket(number);
                }
            })?;
        }
        Ok(Self::Buckets(buckets))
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
            Self::Buckets(_) => {}
        }
    }

    pub(super) fn read_buckets(&self, batch: &mut MatchedRowBatch) {
        let MatchedRowBatch { rows, buckets, .. } = batch;
        buckets.clear();
        let rows = rows.iter().map(|row| *row as usize);
        match self {
            Self::Duration(nanos) => {
                buckets.extend(rows.map(|row| log2_bucket(nanos[row].cast_signed())));
            }
            Self::Buckets(values) => buckets.extend(rows.map(|row| values[row])),
            Self::Numbers(_) => {}
        }
    }

    pub(super) fn memory(&self) -> usize {
        match self {
            Self::Duration(_) => 0,
            Self::Numbers(numbers) => numbers.capacity() * size_of::<f64>(),
            Self::Buckets(buckets) => buckets.capacity(),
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
fn span_attribute_key(field: &Field) -> Option<&str> {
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

/// Returns the base-2 logarithm of `number`, rounded up (1 to 63), or 0 for numbers below two.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    reason = "only the exponent is taken, which is at most 63"
)]
fn log2_bucket(number: i64) -> u8 {
    // Use the exponent of a float, because counting leading zeros is slow if the build target lacks
    // an instruction for it. Clearing the bit below the highest set bit prevents the conversion
    // from rounding up to the next power of two.
    let below = number.max(1) - 1;
    let exponent = ((below & !(below >> 1)) as f64).to_bits() >> 52;
    exponent.saturating_sub(1022) as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_ends_with_its_power_of_two() {
        let buckets = [i64::MIN, 0, 1, 2, 3, 4, 5, 1024, 1025, i64::MAX].map(log2_bucket);
        assert_eq!(buckets, [0, 0, 0, 1, 2, 2, 3, 10, 11, 63]);
        for exponent in 1..63 {
            let power = 1 << exponent;
            assert_eq!(
                [power, power + 1].map(log2_bucket),
                [exponent, exponent + 1]
            );
        }
    }
}
