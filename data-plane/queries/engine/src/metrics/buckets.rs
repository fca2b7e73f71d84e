//! The buckets in which quantiles and histograms count values (ADR 150).

use takt_trace::rollup::{
    FINE_PER_POWER, fine_bucket_duration, fine_bucket_index, power_of_fine_bucket,
};
use takt_traceql::{Field, Intrinsic, MetricsFunction};

use crate::value::FieldValue;

/// Assigns each value to a bucket. Buckets are numbered in the order of their values, and include
/// their upper bound. Durations are in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BucketLayout {
    /// Tempo's powers of two, which leave out floats and all values below 2.
    Tempo,
    /// Powers of two for span durations.
    DurationPowers,
    /// The fine buckets of rollups, for span durations.
    FineDurations,
    /// Powers of two for any number, and their negatives.
    NumberPowers,
    /// Any number, rounded to six significant bits. Integers up to 64 stay exact.
    FineNumbers,
}

/// Stands for the bucket of a row that has no value to count.
pub(super) const NO_BUCKET: u32 = u32::MAX;

const MANTISSA_BITS: u32 = f64::MANTISSA_DIGITS - 1;
/// Number of bits of a float's mantissa that [`BucketLayout::FineNumbers`] rounds away.
const ROUNDED_BITS: u32 = MANTISSA_BITS - 5;
/// The distance from a rounded number to the upper bound of its bucket, [as an integer](to_ordered).
const HALF_BUCKET: i64 = 1 << (ROUNDED_BITS - 1);
const INFINITY: i64 = f64::INFINITY.to_bits().cast_signed();

impl BucketLayout {
    /// Returns the layout for `function` and the `precise` hint, or `None` if it has no buckets.
    pub(super) fn new(function: &MetricsFunction, precise: Option<bool>) -> Option<Self> {
        let (field, is_fine) = match function {
            MetricsFunction::QuantileOverTime(field, _) => (field, true),
            MetricsFunction::HistogramOverTime(field) => (field, precise == Some(true)),
            _ => return None,
        };
        if precise == Some(false) {
            return Some(Self::Tempo);
        }

        let is_span_duration = *field == Field::intrinsic(Intrinsic::Duration);
        Some(match (is_span_duration, is_fine) {
            (true, true) => Self::FineDurations,
            (true, false) => Self::DurationPowers,
            (false, true) => Self::FineNumbers,
            (false, false) => Self::NumberPowers,
        })
    }

    pub(super) fn is_fine(self) -> bool {
        matches!(self, Self::FineDurations | Self::FineNumbers)
    }

    /// Returns the number of buckets, which is a power of two.
    pub(super) fn width(self) -> u32 {
        match self {
            Self::Tempo | Self::DurationPowers => 64,
            Self::FineDurations => 64 * u32::from(FINE_PER_POWER),
            Self::NumberPowers => 1 << (64 - MANTISSA_BITS),
            Self::FineNumbers => 1 << (64 - ROUNDED_BITS),
        }
    }

    /// Returns the bucket of a value, or `None` if the value is not counted.
    #[inline]
    pub(super) fn bucket_of(self, value: FieldValue<'_>) -> Option<u32> {
        match value {
            FieldValue::Int(number) | FieldValue::Duration(number) => {
                self.bucket_of_integer(number)
            }
            FieldValue::Float(number) => self.bucket_of_float(number),
            _ => None,
        }
    }

    /// Appends the bucket of each span duration, or [`NO_BUCKET`]. Each common layout has its own
    /// loop, because a choice for each row costs as much as finding its bucket.
    pub(super) fn push_duration_buckets(
        self,
        durations: impl Iterator<Item = u64>,
        buckets: &mut Vec<u32>,
    ) {
        match self {
            Self::FineDurations => buckets.extend(durations.map(fine_bucket_index).map(u32::from)),
            Self::DurationPowers => {
                buckets.extend(durations.map(|nanos| log2_bucket(nanos.cast_signed())));
            }
            _ => buckets.extend(durations.map(|nanos| {
                let bucket = self.bucket_of_integer(nanos.cast_signed());
                bucket.unwrap_or(NO_BUCKET)
            })),
        }
    }

    #[inline]
    pub(super) fn bucket_of_integer(self, number: i64) -> Option<u32> {
        match self {
            Self::Tempo => Some(log2_bucket(number)).filter(|bucket| *bucket > 0),
            Self::DurationPowers => Some(log2_bucket(number)),
            Self::FineDurations => Some(fine_bucket_index(number.cast_unsigned()).into()),
            Self::NumberPowers | Self::FineNumbers => self.bucket_of_float(number as f64),
        }
    }

    #[inline]
    pub(super) fn bucket_of_float(self, number: f64) -> Option<u32> {
        let ordered = to_ordered(number);
        let from_zero = match self {
            _ if number.is_nan() => return None,
            Self::Tempo | Self::DurationPowers | Self::FineDurations => return None,
            Self::NumberPowers => (ordered + ((1 << MANTISSA_BITS) - 1)) >> MANTISSA_BITS,
            Self::FineNumbers => {
                // The largest numbers must not be rounded to infinity.
                let max = (INFINITY >> ROUNDED_BITS) - i64::from(number.is_finite());
                ((ordered + (HALF_BUCKET - 1)) >> ROUNDED_BITS).clamp(-max, max)
            }
        };
        u32::try_from(from_zero + self.bucket_of_zero()).ok()
    }

    /// Returns the bucket of the span durations that a rollup counts in the fine bucket `index`.
    #[inline]
    pub(super) fn bucket_of_fine(self, index: u16) -> Option<u32> {
        let power = u32::from(power_of_fine_bucket(index));
        match self {
            Self::FineDurations => Some(index.into()),
            Self::DurationPowers => Some(power),
            Self::Tempo => (power > 0).then_some(power),
            Self::NumberPowers | Self::FineNumbers => None,
        }
    }

    /// Returns the value that stands for all values in a bucket.
    pub(super) fn value(self, bucket: u32) -> f64 {
        match self {
            Self::FineDurations => u16::try_from(bucket).map_or(f64::NAN, fine_bucket_duration),
            Self::FineNumbers => from_ordered(self.distance_from_zero(bucket) << ROUNDED_BITS),
            Self::Tempo | Self::DurationPowers | Self::NumberPowers => self.upper_bound(bucket),
        }
    }

    pub(super) fn upper_bound(self, bucket: u32) -> f64 {
        match self {
            Self::Tempo | Self::DurationPowers => f64::from(bucket).exp2(),
            Self::FineDurations => (f64::from(bucket) / f64::from(FINE_PER_POWER)).exp2(),
            Self::NumberPowers => from_ordered(self.distance_from_zero(bucket) << MANTISSA_BITS),
            Self::FineNumbers => match self.distance_from_zero(bucket) {
                0 => 0.0,
                distance => from_ordered((distance << ROUNDED_BITS) + HALF_BUCKET),
            },
        }
    }

    /// Returns the value that all values in a bucket exceed.
    pub(super) fn lower_bound(self, bucket: u32) -> f64 {
        let previous = bucket.checked_sub(1);
        previous.map_or(f64::NEG_INFINITY, |it| self.upper_bound(it))
    }

    /// Returns the bucket that ends at `upper`, which may have a rounding error.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the result is checked against the width"
    )]
    pub(super) fn bucket_ending_at(self, upper: f64) -> Option<u32> {
        let bucket = match self {
            _ if upper.is_nan() => return None,
            Self::Tempo | Self::DurationPowers => upper.log2().round() as i64,
            Self::FineDurations => (upper.log2() * f64::from(FINE_PER_POWER)).round() as i64,
            Self::NumberPowers => {
                let nearest = (to_ordered(upper) + (1 << (MANTISSA_BITS - 1))) >> MANTISSA_BITS;
                nearest + self.bucket_of_zero()
            }
            Self::FineNumbers => (to_ordered(upper) >> ROUNDED_BITS) + self.bucket_of_zero(),
        };
        u32::try_from(bucket).ok().filter(|it| *it < self.width())
    }

    /// Returns the bucket of zero in a layout for numbers.
    fn bucket_of_zero(self) -> i64 {
        i64::from(self.width() / 2)
    }

    fn distance_from_zero(self, bucket: u32) -> i64 {
        i64::from(bucket) - self.bucket_of_zero()
    }
}

/// Converts a float to an integer that compares in the same way, and has the same sign.
fn to_ordered(number: f64) -> i64 {
    let magnitude = number.abs().to_bits().cast_signed().min(INFINITY);
    if number < 0.0 { -magnitude } else { magnitude }
}

fn from_ordered(ordered: i64) -> f64 {
    let magnitude = f64::from_bits(ordered.clamp(-INFINITY, INFINITY).unsigned_abs());
    if ordered < 0 { -magnitude } else { magnitude }
}

/// Returns the base-2 logarithm of `number`, rounded up (1 to 63), or 0 for numbers below two.
#[inline]
fn log2_bucket(number: i64) -> u32 {
    // Use the exponent of a float, because counting leading zeros is slow if the build target lacks
    // an instruction for it. Clearing the bit below the highest set bit prevents the conversion
    // from rounding up to the next power of two.
    let below = number.max(1) - 1;
    let exponent = ((below & !(below >> 1)) as f64).to_bits() >> MANTISSA_BITS;
    exponent.saturating_sub(1022) as u32
}

#[cfg(test)]
mod tests {
    use takt_trace::span_groups::mix_bits;

    use super::BucketLayout::{DurationPowers, FineDurations, FineNumbers, NumberPowers};
    use super::*;

    /// Returns small integers, extremes and random floats of every magnitude, in ascending order.
    fn numbers() -> Vec<f64> {
        let random = (0..20_000).map(|n| f64::from_bits(mix_bits(n) >> 1));
        let mut numbers = Vec::from_iter(random.filter(|it| it.is_normal()));
        numbers.extend((0..300).map(f64::from));
        numbers.extend([0.25, f64::MIN_POSITIVE, f64::MAX, f64::INFINITY]);

        let mut numbers = Vec::from_iter(numbers.into_iter().flat_map(|it| [it, -it]));
        numbers.sort_by(f64::total_cmp);
        numbers
    }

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

    #[test]
    fn every_number_has_a_bucket_whose_bounds_enclose_it() {
        for layout in [NumberPowers, FineNumbers] {
            let bucket_of = |number: &f64| layout.bucket_of_float(*number).unwrap();
            assert!(numbers().iter().map(bucket_of).is_sorted());
            assert_eq!(layout.bucket_of_float(f64::NAN), None);

            for number in numbers().into_iter().filter(|it| it.abs() < 1e308) {
                let bucket = bucket_of(&number);
                assert!(bucket < layout.width());
                assert!(layout.lower_bound(bucket) < number, "{layout:?} {number}");
                assert!(number <= layout.upper_bound(bucket), "{layout:?} {number}");
            }
        }

        let upper =
            |number| NumberPowers.upper_bound(NumberPowers.bucket_of_float(number).unwrap());
        let bounds = [-3.0, -0.0, 0.2, 1.0, 3.0, 4.0].map(upper);
        assert_eq!(bounds, [-2.0, 0.0, 0.25, 1.0, 4.0, 4.0]);
    }

    #[test]
    fn a_fine_bucket_stands_for_its_numbers_within_the_stated_error() {
        let rounded = |number| FineNumbers.value(FineNumbers.bucket_of_float(number).unwrap());
        for number in numbers() {
            let is_exact = rounded(number) == number;
            assert!(
                is_exact || (rounded(number) / number - 1.0).abs() < 0.016,
                "{number}"
            );
            assert!(is_exact || number.fract() != 0.0 || number.abs() > 64.0);
        }
    }

    #[test]
    fn a_bucket_is_found_by_its_upper_bound_in_seconds() {
        for layout in [DurationPowers, FineDurations, NumberPowers, FineNumbers] {
            let random = (0..5000).map(|n| (mix_bits(n) >> 1 >> (n % 63)).cast_signed());
            for nanos in random.chain(0..100) {
                let bucket = layout.bucket_of_integer(nanos).unwrap();
                let upper = layout.upper_bound(bucket) / 1e9 * 1e9;
                assert_eq!(layout.bucket_ending_at(upper), Some(bucket), "{layout:?}");
            }
        }
    }
}
