//! A sorted run maps hashes to stripes. A lookup reads one bucket of about a kilobyte.
//!
//! A *posting* is a hash with a stripe number. The leading bits of the hash select its bucket. The buckets are stored in order, followed
//! by a directory with the offset and checksum of each. Filler postings pad the buckets to *slots* of equal size, so a lookup can
//! compute a bucket's position. It needs the directory only for the rare bucket that is not in its slot.

use std::ops::{Range, RangeInclusive};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

const PART: &str = "sorted run";
/// Maximum average number of postings in a bucket.
const BUCKET_POSTINGS: u64 = 256;
const MAX_BUCKET_BITS: u32 = 28;
/// Size of an offset in the bucket directory. Each entry has an offset and a CRC-32, and one more offset ends the directory.
const OFFSET_BYTES: u64 = 8;
const ENTRY_BYTES: u64 = OFFSET_BYTES + 4;
/// The lowest stripe number that marks a posting as filler (padding).
const FILLER_STRIPE: u32 = 1 << 21;
/// Size of the last filler posting of a slot, which contains the slot's checksum.
const TRAILER_BYTES: usize = 6;
/// Minimum free bytes in a slot that can always be padded exactly, using filler postings of five or six bytes and the trailer.
const MIN_FILLER_BYTES: u64 = 25 + TRAILER_BYTES as u64;

/// An index entry which records that a stripe contains a trace ID or value with this hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Posting {
    pub hash: u64,
    pub stripe: u32,
}

/// The location and layout of a sorted run, which is a stored hash index from trace IDs or values to stripes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SortedPostingRun {
    /// Offset of the bucket directory in the partition object.
    directory: u64,
    bucket_bits: u32,
    /// Number of leading bits of each hash that are stored.
    hash_bits: u32,
    pub postings: u64,
    /// The layout of the fixed-size slots that contain the buckets. The writer chooses it with the first slice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    slots: Option<Slots>,
}

/// The offset of a sorted run's first slot, and the size of each slot in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Slots {
    start: u64,
    bytes: u64,
}

impl Slots {
    fn offset(self, bucket: u64) -> u64 {
        self.start.saturating_add(bucket.saturating_mul(self.bytes))
    }
}

impl SortedPostingRun {
    /// Number of hash bits stored per trace ID. With ten billion traces, one lookup in 450,000 is a false positive.
    pub const TRACE_BITS: u32 = 52;
    /// Number of hash bits stored per value. With ten billion values, one lookup in 1,800 is a false positive.
    pub const VALUE_BITS: u32 = 44;

    /// Clears the bits of a hash that a run with `hash_bits` does not store.
    #[must_use]
    pub fn truncate_hash(hash: u64, hash_bits: u32) -> u64 {
        hash & !u64::MAX.checked_shr(hash_bits).unwrap_or(0)
    }

    /// Returns the numbers of the buckets that cover a range of hashes.
    #[must_use]
    pub fn bucket_range(&self, hashes: &RangeInclusive<u64>) -> Range<u64> {
        self.bucket_for_hash(*hashes.start())..self.bucket_for_hash(*hashes.end()) + 1
    }

    /// Returns the byte range of the directory entries for `buckets`.
    #[must_use]
    pub fn directory_range(&self, buckets: &Range<u64>) -> Range<u64> {
        let entry = |bucket: u64| self.directory.saturating_add(bucket * ENTRY_BYTES);
        entry(buckets.start)..entry(buckets.end).saturating_add(OFFSET_BYTES)
    }

    /// Returns the byte range of the buckets that the given directory entries describe.
    ///
    /// # Errors
    /// When the directory is damaged.
    pub fn data_range(&self, directory: &[u8]) -> Result<Range<u64>, Error> {
        let offsets = directory.first_chunk().zip(directory.last_chunk());
        offsets
            .map(|(start, end)| u64::from_le_bytes(*start)..u64::from_le_bytes(*end))
            .filter(|range| range.start <= range.end && range.end <= self.directory)
            .ok_or_else(|| Error::corrupt_index(PART, "its directory has an invalid offset"))
    }

    /// Returns the byte range of a bucket's slot, if the run has slots. The bucket may be elsewhere if it or an earlier one is oversized.
    #[must_use]
    pub fn slot_range(&self, bucket: u64) -> Option<Range<u64>> {
        let range = self
            .slots
            .map(|it| it.offset(bucket)..it.offset(bucket + 1));
        range.filter(|range| range.end <= self.directory)
    }

    /// Extracts a bucket from the bytes of its [slot](Self::slot_range). Returns `None` if the caller must locate it through the directory.
    #[must_use]
    pub fn bucket_from_slot(&self, bucket: u64, data: Bytes) -> Option<FetchedPostingBuckets> {
        let (postings, stored) = data.split_last_chunk::<TRAILER_BYTES>()?;
        let is_in_slot = trailer(bucket, postings) == stored;
        let (crc, end) = (checksum(bucket, &data), data.len() as u64);
        is_in_slot.then(|| FetchedPostingBuckets {
            run: *self,
            numbers: bucket..bucket + 1,
            directory: [
                &0_u64.to_le_bytes()[..],
                &crc.to_le_bytes(),
                &end.to_le_bytes(),
            ]
            .concat()
            .into(),
            data,
        })
    }

    /// Returns the number of the bucket to which `hash` belongs.
    #[must_use]
    pub fn bucket_for_hash(&self, hash: u64) -> u64 {
        let bits = self.bucket_bits.min(MAX_BUCKET_BITS);
        hash.checked_shr(u64::BITS - bits).unwrap_or(0)
    }

    fn first_hash(&self, bucket: u64) -> u64 {
        let bits = self.bucket_bits.min(MAX_BUCKET_BITS);
        bucket.checked_shl(u64::BITS - bits).unwrap_or(0)
    }

    fn truncated_hash_bits(&self) -> u32 {
        u64::BITS - self.hash_bits.clamp(MAX_BUCKET_BITS, u64::BITS)
    }
}

/// Returns the CRC-32 of a bucket. It covers the bucket's number, so that a zeroed directory does not pass as empty buckets.
fn checksum(bucket: u64, bytes: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&bucket.to_le_bytes());
    crc.update(bytes);
    crc.finalize()
}

/// Returns the filler posting that ends a slot. Its stripe number field stores 31 bits of the checksum of the preceding bytes.
fn trailer(bucket: u64, bytes: &[u8]) -> Vec<u8> {
    let mut out = ByteWriter::default();
    out.put_varint(0);
    out.put_varint((checksum(bucket, bytes) | 1 << 31).into());
    out.0
}

/// Appends exactly `length` bytes of filler postings to a bucket. Does nothing if `length` is less than `MIN_FILLER_BYTES`.
fn fill_slot(bucket: u64, out: &mut ByteWriter, mut length: u64) {
    if length < MIN_FILLER_BYTES {
        return;
    }
    while length > TRAILER_BYTES as u64 {
        let (stripe, bytes) = match length.is_multiple_of(6) {
            true => (u32::MAX, 6),
            false => (FILLER_STRIPE, 5),
        };
        out.put_varint(0);
        out.put_varint(stripe.into());
        length -= bytes;
    }
    out.put_raw(&trailer(bucket, &out.0));
}

/// The raw bytes of consecutive buckets of a sorted run, with their directory entries.
#[derive(Debug, Clone)]
pub struct FetchedPostingBuckets {
    pub run: SortedPostingRun,
    pub numbers: Range<u64>,
    /// The directory entries of the buckets, fetched from [`SortedPostingRun::directory_range`].
    pub directory: Bytes,
    /// The encoded buckets, fetched from [`SortedPostingRun::data_range`].
    pub data: Bytes,
}

impl FetchedPostingBuckets {
    /// Visits all postings in ascending order.
    ///
    /// # Errors
    /// When a bucket is damaged.
    pub fn for_each(&self, mut visit: impl FnMut(Posting)) -> Result<(), Error> {
        let (mut directory, mut data) = (
            ByteReader::new(PART, &self.directory),
            ByteReader::new(PART, &self.data),
        );
        let mut start = u64::from_le_bytes(directory.read_array()?);
        let shift = self.run.truncated_hash_bits();
        for bucket in self.numbers.clone() {
            let crc = u32::from_le_bytes(directory.read_array()?);
            let end = u64::from_le_bytes(directory.read_array()?);
            let bytes =
                data.read_raw(usize::try_from(end.wrapping_sub(start)).unwrap_or(usize::MAX))?;
            if checksum(bucket, bytes) != crc {
                return Err(data.corruption_error("a bucket does not match its checksum"));
            }
            let (mut input, mut hash) = (ByteReader::new(PART, bytes), self.run.first_hash(bucket));
            while input.remaining() > 0 {
                hash = hash.wrapping_add(input.read_varint()? << shift);
                let stripe = input.read_varint32()?;
                if stripe < FILLER_STRIPE {
                    visit(Posting { hash, stripe });
                }
            }
            start = end;
        }
        Ok(())
    }

    /// Returns the postings whose first `bits` bits match one of `hashes`, in ascending order. `hashes` must be sorted and
    /// [truncated](SortedPostingRun::truncate_hash) to `bits`. The hashes in the result are truncated too.
    ///
    /// # Errors
    /// When a bucket is damaged.
    pub fn find(&self, hashes: &[u64], bits: u32) -> Result<Vec<Posting>, Error> {
        let first = self.run.first_hash(self.numbers.start);
        let (mut rest, mut found) = (
            &hashes[hashes.partition_point(|it| *it < first)..],
            Vec::new(),
        );
        self.for_each(|Posting { hash, stripe }| {
            let hash = SortedPostingRun::truncate_hash(hash, bits);
            while rest.first().is_some_and(|it| *it < hash) {
                rest = &rest[1..];
            }
            found.extend((rest.first() == Some(&hash)).then_some(Posting { hash, stripe }));
        })?;
        Ok(found)
    }
}

/// Writes a sorted run one range of hashes (a *slice*) at a time, so that only some of its postings are in memory.
#[derive(Debug)]
pub struct PostingRunWriter {
    run: SortedPostingRun,
    /// Offset of the next bucket in the object.
    offset: u64,
    directory: Vec<u8>,
}

impl PostingRunWriter {
    /// Begins a run at `offset` for about `postings` postings.
    #[must_use]
    pub fn new(offset: u64, hash_bits: u32, postings: u64) -> Self {
        let buckets = postings.div_ceil(BUCKET_POSTINGS).next_power_of_two();
        let run = SortedPostingRun {
            directory: 0,
            bucket_bits: buckets.ilog2().min(MAX_BUCKET_BITS),
            hash_bits,
            postings: 0,
            slots: None,
        };
        let directory = Vec::new();
        Self {
            run,
            offset,
            directory,
        }
    }

    /// Divides the hash space into ranges of up to about `postings` postings each. Pass the ranges to [`write`](Self::write) in order.
    #[must_use]
    pub fn hash_ranges(&self, postings: u64) -> Vec<RangeInclusive<u64>> {
        let buckets = 1 << self.run.bucket_bits;
        let step = (1 << (postings / BUCKET_POSTINGS).max(1).ilog2()).min(buckets);
        let slice = |at: u64| {
            let next = self.run.first_hash((at + 1) * step % buckets);
            self.run.first_hash(at * step)..=next.wrapping_sub(1)
        };
        (0..buckets / step).map(slice).collect()
    }

    /// Encodes the postings of one range of hashes. They must be sorted, and their hashes [truncated](SortedPostingRun::truncate_hash).
    pub fn write(&mut self, slice: &RangeInclusive<u64>, mut postings: &[Posting]) -> Vec<u8> {
        self.run.postings += postings.len() as u64;
        let (numbers, mut buckets) = (self.run.bucket_range(slice), Vec::new());
        for bucket in numbers.clone() {
            let count = postings.partition_point(|it| self.run.bucket_for_hash(it.hash) <= bucket);
            let (mut out, mut previous) = (ByteWriter::default(), self.run.first_hash(bucket));
            for posting in &postings[..count] {
                out.put_varint((posting.hash - previous) >> self.run.truncated_hash_bits());
                out.put_varint(posting.stripe.into());
                previous = posting.hash;
            }
            postings = &postings[count..];
            buckets.push(out);
        }
        // Hashes are spread evenly, so the buckets of the first slice are a fair sample for choosing the slot size.
        let slots = *self.run.slots.get_or_insert_with(|| Slots {
            start: self.offset,
            bytes: slot_size(&buckets),
        });
        let mut all = Vec::new();
        for (bucket, mut out) in numbers.zip(buckets) {
            let end = self.offset + out.0.len() as u64;
            fill_slot(
                bucket,
                &mut out,
                slots.offset(bucket + 1).saturating_sub(end),
            );
            self.directory.extend(self.offset.to_le_bytes());
            self.directory
                .extend(checksum(bucket, &out.0).to_le_bytes());
            self.offset += out.0.len() as u64;
            all.extend(out.0);
        }
        all
    }

    /// Returns the bucket directory, which the caller must store after the last slice, and the run's location and layout.
    #[must_use]
    pub fn finish(mut self) -> (Vec<u8>, SortedPostingRun) {
        self.directory.extend(self.offset.to_le_bytes());
        self.run.directory = self.offset;
        (self.directory, self.run)
    }
}

/// Returns a slot size that fits all of `buckets`, except those that a very common value makes much larger than the others.
fn slot_size(buckets: &[ByteWriter]) -> u64 {
    let sizes = || buckets.iter().map(|it| it.0.len() as u64);
    let mean = sizes().sum::<u64>() / buckets.len().max(1) as u64;
    sizes().max().unwrap_or(0).min(mean + mean / 3 + 64) + MIN_FILLER_BYTES
}

#[cfg(test)]
mod tests {
    use takt_trace::span_groups::mix_bits;

    use super::*;

    fn postings(count: u32) -> Vec<Posting> {
        let posting = |n: u32| Posting {
            // Every tenth posting has the same hash.
            hash: SortedPostingRun::truncate_hash(
                mix_bits(u64::from(n * (n % 10).min(1)) + 1),
                SortedPostingRun::VALUE_BITS,
            ),
            stripe: n,
        };
        let mut postings: Vec<Posting> = (0..count).map(posting).collect();
        postings.sort_unstable();
        postings
    }

    fn written(postings: &[Posting]) -> (Bytes, SortedPostingRun) {
        let mut object = b"before".to_vec();
        let mut writer =
            PostingRunWriter::new(6, SortedPostingRun::VALUE_BITS, postings.len() as u64);
        for slice in writer.hash_ranges(1000) {
            let within = postings.iter().filter(|it| slice.contains(&it.hash));
            object.extend(writer.write(&slice, &within.copied().collect::<Vec<_>>()));
        }
        let (directory, run) = writer.finish();
        object.extend(directory);
        (object.into(), run)
    }

    fn read(
        object: &Bytes,
        run: SortedPostingRun,
        hashes: RangeInclusive<u64>,
    ) -> Result<FetchedPostingBuckets, Error> {
        let at = |offset: u64| usize::try_from(offset).unwrap();
        let slice = |range: Range<u64>| object.slice(at(range.start)..at(range.end));
        let numbers = run.bucket_range(&hashes);
        let directory = slice(run.directory_range(&numbers));
        let data = slice(run.data_range(&directory)?);
        Ok(FetchedPostingBuckets {
            run,
            numbers,
            directory,
            data,
        })
    }

    fn scan(object: &Bytes, run: SortedPostingRun) -> Result<Vec<Posting>, Error> {
        let mut all = Vec::new();
        read(object, run, 0..=u64::MAX)?.for_each(|posting| all.push(posting))?;
        Ok(all)
    }

    #[test]
    fn every_posting_is_found_in_its_bucket() {
        for count in [0, 1, 256, 257, 5000] {
            let postings = postings(count);
            let (object, run) = written(&postings);
            assert_eq!(scan(&object, run).unwrap(), postings);
            for same in postings.chunk_by(|one, next| one.hash == next.hash) {
                let (hash, bucket) = (same[0].hash, run.bucket_for_hash(same[0].hash));
                let through_directory = read(&object, run, hash..=hash).unwrap();
                for fetched in read_slot(&object, run, bucket)
                    .into_iter()
                    .chain([through_directory])
                {
                    assert_eq!(fetched.find(&[hash], run.hash_bits).unwrap(), same);
                }
            }
        }
    }

    fn read_slot(
        object: &Bytes,
        run: SortedPostingRun,
        bucket: u64,
    ) -> Option<FetchedPostingBuckets> {
        let Range { start, end } = run.slot_range(bucket)?;
        let [start, end] = [start, end].map(|offset| usize::try_from(offset).unwrap());
        run.bucket_from_slot(bucket, object.slice(start..end))
    }

    #[test]
    fn nearly_all_buckets_of_distinct_hashes_are_in_their_slots() {
        let mut postings = postings(600_000);
        postings.dedup_by_key(|posting| posting.hash);
        let mut writer =
            PostingRunWriter::new(0, SortedPostingRun::VALUE_BITS, postings.len() as u64);
        let mut object = Vec::new();
        for slice in writer.hash_ranges(512 << 10) {
            let within = postings.iter().filter(|it| slice.contains(&it.hash));
            object.extend(writer.write(&slice, &Vec::from_iter(within.copied())));
        }
        let (object, run) = (Bytes::from(object), writer.finish().1);
        let buckets = run.bucket_range(&(0..=u64::MAX));
        assert_eq!(buckets.end, 4096);
        let displaced = buckets.filter(|bucket| read_slot(&object, run, *bucket).is_none());
        assert!(displaced.count() <= 8);
    }

    #[test]
    fn no_damaged_byte_goes_unnoticed() {
        let (object, run) = written(&postings(300));
        for at in 6..object.len() {
            let mut damaged = object.to_vec();
            damaged[at] ^= 1;
            let damaged = Bytes::from(damaged);
            assert!(scan(&damaged, run).is_err(), "byte {at}");
            let has_byte = |bucket: &u64| {
                run.slot_range(*bucket)
                    .is_some_and(|it| it.contains(&(at as u64)))
            };
            assert!(
                (0..2)
                    .filter(has_byte)
                    .all(|it| read_slot(&damaged, run, it).is_none())
            );
        }
        assert!(scan(&vec![0; object.len()].into(), run).is_err());
    }
}
