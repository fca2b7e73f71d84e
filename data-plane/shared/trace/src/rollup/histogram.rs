//! Sparse histograms of span durations, with plain and sample-weighted counts.

use std::hash::Hash;

use hashbrown::HashMap;

use super::WeightedCount;
use crate::span_groups::ceil_log2;

/// Number of buckets into which a fine histogram divides the durations between two consecutive powers of two.
pub const FINE_PER_POWER: u16 = 16;
/// Number of fine buckets that a [coarse bucket](coarse_bucket_index) covers.
pub const FINE_PER_COARSE: u16 = 4;
/// Highest bucket index of a histogram by powers of two. Durations are below 2^63 nanoseconds.
pub const MAX_POWER: u16 = 63;
/// Highest bucket index of a fine histogram.
pub const MAX_FINE: u16 = MAX_POWER * FINE_PER_POWER;

/// The boundaries of the fine buckets between 2^62 and 2^63: 2^(62 + k/16), rounded down, for k from 1 to 15. They are
/// integers, so that every machine assigns a duration to the same bucket.
const BOUNDARIES: [u64; 15] = [
    0x42d5_61b3_e624_3d8a,
    0x45ca_e0f1_f545_eb73,
    0x48e1_e9b9_d588_e19b,
    0x4c1b_f828_c6dc_54b7,
    0x4f7a_9930_48d0_88d6,
    0x52ff_6b54_d8a8_9c75,
    0x56ac_1f75_2150_a563,
    0x5a82_7999_fcef_3242,
    0x5e84_51cf_ac06_1b5f,
    0x62b3_9508_aa83_6d6e,
    0x6712_460a_8fc2_4071,
    0x6ba2_7e65_6b4e_b57a,
    0x7066_6f76_154a_7088,
    0x7560_6373_ee92_1c97,
    0x7a92_be8a_9243_6616,
];

/// Number of bits in the fraction of an `f64`.
const FRACTION_BITS: u32 = f64::MANTISSA_DIGITS - 1;
/// The exponent bits of the `f64` 1.0.
const EXPONENT_BIAS: u64 = 1023;

/// For each 32nd of the fractions of an `f64`, a number to add to such a fraction. The bits of the sum above the fraction
/// then count the [`BOUNDARIES`] that it has reached. This works because no 32nd contains two boundaries.
const FRACTION_OFFSETS: [u64; 32] = {
    let mut offsets = [0; 32];
    let (mut part, mut below) = (0, 0);
    while part < offsets.len() {
        if below < BOUNDARIES.len() && BOUNDARIES[below] < (32 + part as u64) << 57 {
            below += 1;
        }
        let next = if below < BOUNDARIES.len() {
            BOUNDARIES[below]
        } else {
            1 << 63
        };
        let next_fraction = (next - (1 << 62)) >> (62 - FRACTION_BITS);
        offsets[part] = ((below as u64 + 1) << FRACTION_BITS) - next_fraction;
        part += 1;
    }
    offsets
};

/// How precisely a reader needs the durations of spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DurationPrecision {
    PowerOfTwo,
    /// Only the [fine bucket](fine_bucket_index) matters.
    FineBucket,
    Exact,
}

/// One bucket of a [`DurationHistogram`]: the count of the spans whose durations are in one range.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DurationBucket {
    pub index: u16,
    /// Number of stored spans. It saturates instead of overflowing.
    pub count: u32,
    /// Sum of the spans' sample weights.
    pub weight: f64,
}

impl DurationBucket {
    #[inline]
    fn add(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.weight += other.weight;
    }
}

/// A histogram of span durations. It has 16 *fine* buckets for each power of two.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DurationHistogram {
    /// The buckets that have spans, by ascending index.
    pub buckets: Vec<DurationBucket>,
}

impl DurationHistogram {
    /// Returns the number of stored spans.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|it| u64::from(it.count)).sum()
    }

    /// Returns the estimated number of spans before sampling.
    #[must_use]
    pub fn weight(&self) -> f64 {
        self.buckets.iter().fold(0.0, |sum, it| sum + it.weight)
    }

    #[must_use]
    pub fn total(&self) -> WeightedCount {
        WeightedCount {
            count: self.count(),
            weight: self.weight(),
        }
    }

    /// Adds the spans of another histogram.
    pub fn merge(&mut self, other: &Self) {
        if self.buckets.is_empty() {
            return self.buckets.clone_from(&other.buckets);
        }
        let (mut at, mut missing) = (0, 0);
        for bucket in &other.buckets {
            let rest = self.buckets[at..].iter();
            at += rest.take_while(|it| it.index < bucket.index).count();
            match self.buckets.get_mut(at) {
                Some(same) if same.index == bucket.index => same.add(*bucket),
                _ => missing += 1,
            }
        }
        // Grow the list, and insert the missing buckets from its end, so that each bucket moves at most once.
        let mut end = self.buckets.len();
        self.buckets.reserve_exact(missing);
        self.buckets.extend_from_slice(&other.buckets[..missing]);
        let buckets = &mut self.buckets[..];
        for bucket in other.buckets.iter().rev() {
            if missing == 0 {
                break;
            }
            while end > 0 && buckets[end - 1].index > bucket.index {
                end -= 1;
                buckets[end + missing] = buckets[end];
            }
            if end == 0 || buckets[end - 1].index != bucket.index {
                missing -= 1;
                buckets[end + missing] = *bucket;
            }
        }
    }

    /// Adds one span.
    #[inline]
    pub fn record(&mut self, duration: u64, weight: f64) {
        self.add(DurationBucket {
            index: fine_bucket_index(duration),
            count: 1,
            weight,
        });
    }

    #[inline]
    fn add(&mut self, bucket: DurationBucket) {
        let buckets = &mut self.buckets;
        match buckets.binary_search_by_key(&bucket.index, |it| it.index) {
            Ok(at) => buckets[at].add(bucket),
            Err(at) => buckets.insert(at, bucket),
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.buckets.capacity() * size_of::<DurationBucket>()
    }
}

/// Number of 64-bit words that have a bit for each fine bucket.
const WORDS: usize = MAX_FINE as usize / 64 + 1;
const EMPTY_BUCKET: DurationBucket = DurationBucket {
    index: 0,
    count: 0,
    weight: 0.0,
};

/// A reusable buffer that adds up fine buckets in any order, without searching or moving them.
#[derive(Debug)]
pub struct HistogramSum {
    /// Every fine bucket, by its index.
    sums: Vec<DurationBucket>,
    /// A bit for each bucket of `sums` that has spans.
    used: [u64; WORDS],
}

impl Default for HistogramSum {
    fn default() -> Self {
        Self {
            sums: vec![EMPTY_BUCKET; WORDS * 64],
            used: [0; WORDS],
        }
    }
}

impl HistogramSum {
    #[inline]
    pub(super) fn add(&mut self, bucket: DurationBucket) {
        let at = usize::from(bucket.index);
        self.used[at / 64] |= 1_u64 << (at % 64);
        let sum = &mut self.sums[at];
        sum.index = bucket.index;
        sum.add(bucket);
    }

    /// Returns the sum, and empties the buffer.
    pub(super) fn take(&mut self) -> DurationHistogram {
        let used = std::mem::take(&mut self.used);
        let length = used.iter().map(|word| word.count_ones() as usize).sum();
        let mut buckets = Vec::with_capacity(length);
        for (number, mut word) in used.into_iter().enumerate() {
            while word != 0 {
                let at = number * 64 + word.trailing_zeros() as usize;
                buckets.push(std::mem::replace(&mut self.sums[at], EMPTY_BUCKET));
                word &= word - 1;
            }
        }
        DurationHistogram { buckets }
    }
}

/// Builds one fine histogram for each key. Unlike [`DurationHistogram::record`], it never searches or moves buckets, and it
/// allocates each histogram once.
pub(super) struct HistogramsBuilder<K> {
    keys: Vec<K>,
    /// The position of each key in `keys`.
    positions: HashMap<K, u32>,
    samples: Vec<BucketSample>,
}

struct BucketSample {
    /// A position in [`HistogramsBuilder::keys`].
    key: u32,
    index: u16,
    weight: f64,
}

impl<K: Copy + Eq + Hash> HistogramsBuilder<K> {
    pub(super) fn with_capacity(samples: usize) -> Self {
        Self {
            keys: Vec::new(),
            positions: HashMap::new(),
            samples: Vec::with_capacity(samples),
        }
    }

    /// Adds one span to the fine bucket `index` of the histogram for `key`.
    #[inline]
    pub(super) fn record(&mut self, key: K, index: u16, weight: f64) {
        let key = *self.positions.entry(key).or_insert_with(|| {
            self.keys.push(key);
            u32::try_from(self.keys.len() - 1).expect("there are fewer than 2^32 histograms")
        });
        self.samples.push(BucketSample { key, index, weight });
    }

    /// Returns each key with its histogram.
    pub(super) fn finish(self) -> impl Iterator<Item = (K, DurationHistogram)> {
        let (order, ends) = self.sort_samples_by_key();
        let Self { keys, samples, .. } = self;
        let mut sum = HistogramSum::default();
        let mut start = 0;
        keys.into_iter().zip(ends).map(move |(key, end)| {
            for position in &order[start..end] {
                let sample = &samples[*position as usize];
                sum.add(DurationBucket {
                    index: sample.index,
                    count: 1,
                    weight: sample.weight,
                });
            }
            start = end;
            (key, sum.take())
        })
    }

    /// Sorts the positions of the samples with a counting sort. Also returns where each key's samples end in that order.
    fn sort_samples_by_key(&self) -> (Vec<u32>, Vec<usize>) {
        let mut offsets = vec![0_usize; self.keys.len()];
        for sample in &self.samples {
            offsets[sample.key as usize] += 1;
        }
        let mut total = 0_usize;
        for offset in &mut offsets {
            (*offset, total) = (total, total + *offset);
        }
        let mut order = vec![0_u32; total];
        for (position, sample) in (0..).zip(&self.samples) {
            let offset = &mut offsets[sample.key as usize];
            order[*offset] = position;
            *offset += 1;
        }
        (order, offsets)
    }
}

/// Returns the index of the bucket for a duration in nanoseconds, in a histogram with 16 buckets for each power of two.
///
/// Bucket i has the durations above 2^((i − 1)/16) and up to 2^(i/16). The durations 0 and 1 have the buckets 0 and 1.
#[must_use]
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "at most `MAX_FINE`")]
pub fn fine_bucket_index(duration: u64) -> u16 {
    if !(2..1 << f64::MANTISSA_DIGITS).contains(&duration) {
        return search_fine_bucket(duration);
    }

    // The conversion is exact, and faster than counting leading zeros. A bucket includes its upper boundary, so take the
    // next lower float.
    let bits = (duration.cast_signed() as f64).to_bits() - 1;
    let power = (bits >> FRACTION_BITS) - EXPONENT_BIAS;
    let fraction = bits % (1 << FRACTION_BITS);

    let offset = FRACTION_OFFSETS[(fraction >> (FRACTION_BITS - 5)) as usize];
    let reached = (fraction + offset) >> FRACTION_BITS;
    (power * u64::from(FINE_PER_POWER) + 1 + reached) as u16
}

/// Like [`fine_bucket_index`], but slower and for any duration.
#[cold]
fn search_fine_bucket(duration: u64) -> u16 {
    if duration < 2 {
        return u16::from(duration == 1);
    }
    let duration = duration.min(1 << MAX_POWER);
    let power = u16::from(ceil_log2(duration));
    // At least 2^62, and below 2^63.
    let scaled = (duration << (MAX_POWER - power)) - 1;

    let reached = BOUNDARIES.iter().map(|it| u16::from(*it <= scaled));
    (power - 1) * FINE_PER_POWER + 1 + reached.sum::<u16>()
}

/// Returns the smallest n for which the durations of a fine bucket are at most 2^n nanoseconds.
#[must_use]
#[inline]
pub fn power_of_fine_bucket(index: u16) -> u16 {
    match index {
        0 | 1 => 0,
        _ => index.div_ceil(FINE_PER_POWER),
    }
}

/// Returns the longest duration in nanoseconds that a fine bucket can have. `index` must not exceed [`MAX_FINE`].
#[must_use]
pub fn longest_fine_duration(index: u16) -> u64 {
    let Some(before) = index.checked_sub(1) else {
        return 0;
    };
    let boundary = BOUNDARIES.get(usize::from(before % FINE_PER_POWER));
    let longest =
        boundary.unwrap_or(&(1 << MAX_POWER)) >> (MAX_POWER - 1 - before / FINE_PER_POWER);
    longest.min(i64::MAX.cast_unsigned())
}

/// Returns the last of the [`FINE_PER_COARSE`] fine buckets that form one coarse bucket with the fine bucket `index`.
#[must_use]
#[inline]
pub fn coarse_bucket_index(index: u16) -> u16 {
    index.next_multiple_of(FINE_PER_COARSE)
}

/// Returns the duration in nanoseconds that represents a fine bucket, or 0 for bucket 0.
///
/// The value is the harmonic mean of the bucket's boundaries. It differs from each duration in the bucket by less than
/// 2.2 %.
#[must_use]
pub fn fine_bucket_duration(index: u16) -> f64 {
    if index == 0 {
        return 0.0;
    }
    let boundary = |index: u16| (f64::from(index) / f64::from(FINE_PER_POWER)).exp2();
    2.0 * boundary(index) / (1.0 + boundary(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::span_groups::mix_bits;

    /// Small durations, the neighbours of every bucket boundary, and random durations of every magnitude.
    fn durations() -> Vec<u64> {
        let mut all: Vec<u64> = (0..300).collect();
        for shift in 0..63 {
            for boundary in BOUNDARIES.into_iter().chain([1 << 62]) {
                let near = boundary >> shift;
                all.extend([near - 1, near, near + 1]);
            }
            all.extend((0..100).map(|n: u64| mix_bits(n * 64 + shift) >> 1 >> shift));
        }
        all.push(u64::MAX >> 1);
        all
    }

    #[test]
    fn boundaries_are_the_sixteenth_roots_of_two() {
        for (k, boundary) in (1_u8..).zip(BOUNDARIES) {
            let expected = (62.0 + f64::from(k) / 16.0).exp2();
            assert!((boundary as f64 / expected - 1.0).abs() < 1e-12, "{k}");
        }
        let buckets = [0, 1, 2, 3, 4, 1024, 1025, u64::MAX].map(fine_bucket_index);
        assert_eq!(buckets, [0, 1, 16, 26, 32, 160, 161, MAX_FINE]);
    }

    #[test]
    fn a_fine_bucket_ends_at_its_boundary_and_lies_within_a_power_of_two() {
        for duration in durations() {
            let index = fine_bucket_index(duration);
            assert_eq!(index, search_fine_bucket(duration), "{duration}");
            assert_eq!(power_of_fine_bucket(index), u16::from(ceil_log2(duration)));
            assert!(duration <= longest_fine_duration(index), "{duration}");
            assert!(index == 0 || duration > longest_fine_duration(index - 1));
        }
    }

    #[test]
    fn merging_gives_the_same_histogram_as_recording_both_sets_of_spans() {
        let histogram = |sets: &[(u32, f64)]| {
            let mut histogram = DurationHistogram::default();
            for &(bits, weight) in sets {
                for power in (0..6_u32).filter(|&power| (bits >> power) & 1 == 1) {
                    histogram.record(1_u64 << power, weight);
                }
            }
            histogram
        };
        for first in 0..64 {
            for second in 0..64 {
                let mut sum = histogram(&[(first, 1.0)]);
                sum.merge(&histogram(&[(second, 2.5)]));
                assert_eq!(sum, histogram(&[(first, 1.0), (second, 2.5)]));
            }
        }
    }

    #[test]
    fn the_builder_gives_the_same_histograms_as_recording_each_span() {
        let mut builder = HistogramsBuilder::with_capacity(0);
        let mut expected = vec![DurationHistogram::default(); 7];
        for (number, duration) in durations().into_iter().enumerate() {
            let (key, weight) = (number % 7, [0.0, 1.0, 0.1][number % 3]);
            builder.record(key, fine_bucket_index(duration), weight);
            expected[key].record(duration, weight);
        }
        assert!(builder.finish().eq(expected.into_iter().enumerate()));
    }

    #[test]
    fn a_fine_bucket_is_within_the_stated_error_of_its_durations() {
        for duration in durations().into_iter().filter(|duration| *duration > 0) {
            let error = fine_bucket_duration(fine_bucket_index(duration)) / duration as f64 - 1.0;
            assert!(error.abs() < 0.022, "{duration} is off by {error}");
        }
    }
}
