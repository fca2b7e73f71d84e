//! A block's `meta.json`: the metadata needed to list and prune blocks. It extends Tempo's format, and uses the same keys.

use std::ops::Range;

use chrono::{DateTime, SecondsFormat, Utc};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use takt_model::{BlockFormat, BlockId, TenantId, TimeRange, TraceId, UnixNano};
use uuid::Uuid;

use crate::partition::StripeId;
use crate::stripe::OnlyStripe;
use crate::vparquet::DedicatedColumnSpec;
use crate::{
    Error, SamplingDecisionIndex, SplitHints, StoredSamplingDecision, StripeLocation, TraceFilter,
};

/// The `format` of native blocks in `meta.json`.
pub const FORMAT: &str = "takt1";
/// The version of the native format that this crate writes. It reads all versions up to this one.
pub const VERSION: u32 = STRIPED_VERSION;
/// The first version whose blocks consist of [stripes](StripeLocation).
pub(crate) const STRIPED_VERSION: u32 = 3;
/// The version that Takt records for the blocks that it writes in Tempo's formats, which have no stripes.
pub(crate) const UNSTRIPED_VERSION: u32 = 2;

/// Target size in bytes of a group of traces read from a vParquet block. `GROUP_SPANS` also limits it if the span count is known.
const GROUP_BYTES: u64 = 16 << 20;
const GROUP_SPANS: u64 = 128 << 10;

/// Returns the value of the `format` key in `meta.json` for a block format.
pub(crate) const fn format_name(format: BlockFormat) -> &'static str {
    match format {
        BlockFormat::Native => FORMAT,
        BlockFormat::Vparquet4 => "vParquet4",
        BlockFormat::Vparquet5 => "vParquet5",
    }
}

fn parse_format(name: &str) -> Option<BlockFormat> {
    BlockFormat::ALL
        .into_iter()
        .find(|format| format_name(*format) == name)
}

/// Returns the smallest time range that covers all of `ranges`, unless there are none.
pub fn covering_range(ranges: impl IntoIterator<Item = TimeRange>) -> Option<TimeRange> {
    ranges.into_iter().reduce(|all, next| TimeRange {
        start: all.start.min(next.start),
        end: all.end.max(next.end),
    })
}

/// The metadata that the caller supplies for a new block.
#[derive(Debug, Clone)]
pub struct BlockSpec {
    pub block: BlockId,
    pub tenant: TenantId,
    pub format: BlockFormat,
    /// The journal records whose spans the block contains, if it was built from a journal.
    pub journal: Option<JournalRange>,
    /// The arrival times of the block's first and last spans, if known.
    pub arrived: Option<TimeRange>,
    /// How many times the block's spans have been rewritten; 0 for a block built directly from the journal.
    pub compaction_level: u32,
    /// The blocks that this block replaces, because it was built from their spans.
    pub replaces: Vec<BlockId>,
    /// When retention must check the block again. Set only if the block is kept longer than the tenant's other blocks.
    pub expires: Option<UnixNano>,
    /// See [`NativeMeta::origins`].
    pub origins: Vec<BlockId>,
}

impl BlockSpec {
    /// Creates the spec of a native block with all optional metadata unset.
    #[must_use]
    pub fn new(block: BlockId, tenant: TenantId) -> Self {
        Self {
            block,
            tenant,
            format: BlockFormat::Native,
            journal: None,
            arrived: None,
            compaction_level: 0,
            replaces: Vec::new(),
            expires: None,
            origins: Vec::new(),
        }
    }
}

/// A range of journal offsets, from `from` (inclusive) to `to` (exclusive).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalRange {
    /// The ID of the journal. Absent in blocks from early releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Uuid>,
    pub from: u64,
    pub to: u64,
}

/// Identifies a block across all tenants. See [`BlockMeta::key`].
pub type BlockKey = (TenantId, BlockId);
/// Identifies a stripe across all tenants. See [`BlockMeta::stripe_key`].
pub type StripeKey = (TenantId, StripeId);

/// The metadata of one block, or of one [stripe](StripeLocation) of a block. Unknown keys are ignored when read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockMeta {
    pub format: String,
    #[serde(rename = "blockID")]
    pub block: BlockId,
    #[serde(rename = "tenantID")]
    pub tenant: TenantId,
    /// The earliest start of the block's traces; `end` is the latest end. Both exclude [stray traces](NativeMeta::strays).
    #[serde(rename = "startTime", with = "time")]
    pub start: UnixNano,
    #[serde(rename = "endTime", with = "time")]
    pub end: UnixNano,
    /// Number of traces in the block.
    #[serde(rename = "totalObjects")]
    pub traces: u64,
    /// Size of `data.parquet` in bytes.
    pub size: u64,
    #[serde(rename = "compactionLevel")]
    pub compaction_level: u32,
    /// Unused by Takt and present only for compatibility with Tempo. It is 0 in vParquet blocks.
    #[serde(
        rename = "indexPageSize",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub index_page_size: Option<u32>,
    /// Number of row groups in `data.parquet`.
    #[serde(rename = "totalRecords")]
    pub groups: u32,
    /// Number of bloom filter objects (`bloom-N`) of a vParquet block.
    #[serde(
        rename = "bloomShards",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub bloom_shards: Option<u32>,
    /// Size of the Parquet footer in bytes, excluding the page index.
    #[serde(rename = "footerSize")]
    pub footer_size: u32,
    #[serde(
        rename = "dedicatedColumns",
        default,
        skip_serializing_if = "Vec::is_empty"
    )]
    pub dedicated_columns: Vec<DedicatedColumnSpec>,
    /// 1 if each span was written once. 0 in blocks from Tempo 2 ingesters, which wrote each span three times.
    #[serde(rename = "replicationFactor", default)]
    pub replication_factor: u32,
    /// Takt's additional metadata. For a block that Tempo wrote, it has default values and version 0.
    #[serde(default)]
    pub takt: NativeMeta,
}

/// The text that precedes the checksum at the end of `meta.json`.
const CHECKSUM_PREFIX: &[u8] = b",\"crc\":\"";

/// Returns the last bytes of a `meta.json`: a field with the checksum of the preceding `text`, and the closing brace.
fn checksum_suffix(text: &[u8]) -> Vec<u8> {
    let crc = format!("{:08x}\"}}", crc32fast::hash(text));
    [CHECKSUM_PREFIX, crc.as_bytes()].concat()
}

/// The block metadata that Takt adds to Tempo's format, under the key `takt`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NativeMeta {
    pub version: u32,
    pub spans: u64,
    /// Size in bytes of the block's span columns in memory. Absent in blocks from early releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<u64>,
    /// Size of the `index` object in bytes.
    pub index_size: u64,
    /// Size in bytes of the page index and footer at the end of `data.parquet`. A striped block reuses this key for the size of its
    /// [stripe list](BlockMeta::stripe_list_range).
    /// In a vParquet block, it is 0 unless the block has Takt's page checksums (ADR 72).
    pub tail_size: u64,
    /// CRC-32 of the whole `data.parquet`. Absent in blocks from early releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crc: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub journal: Option<JournalRange>,
    /// The arrival times of the block's first and last spans.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "range")]
    pub arrived: Option<TimeRange>,
    /// The earliest and latest span start times, including those from senders with wrong clocks.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "range")]
    pub starts: Option<TimeRange>,
    /// The range of start times of the spans that start after the block's end, because their sender's clock was ahead.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "range")]
    pub future_starts: Option<TimeRange>,
    /// The duration of the longest span, in nanoseconds. Absent in blocks from earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_duration: Option<u64>,
    /// Whether every span is known to have the sample weight 1, so that a count needs no trace
    /// states. Unset in blocks from earlier releases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unweighted: bool,
    /// The time range of *stray* traces, whose timestamps are more than a day before their arrival.
    /// It is stored separately so that one wrong clock does not stretch the block's time range over years.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "range")]
    pub strays: Option<TimeRange>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<BlockId>,
    /// Whether this block has only some of the spans of the blocks in `replaces`, and a later block has the rest.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_part: bool,
    /// The blocks from which retention copied this block's traces, across any rewrites. Restoring them makes this block redundant.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub origins: Vec<BlockId>,
    /// When retention must check the block again. Set only if the block is kept longer than the tenant's other blocks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<UnixNano>,
    /// The modification time of `meta.json`, if another program wrote the block. Used to detect a rewrite under the same block ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored: Option<UnixNano>,
    /// The filter of the block's trace IDs. Absent in blocks from early releases or from Tempo, so lookups cannot use it to skip them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<TraceFilter>,
    /// The sampling decision of each trace. Absent if no span records a decision, and in blocks from early releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decisions: Option<SamplingDecisionIndex>,
    /// Hints for finding traces that also have spans in other blocks. Absent in streamed blocks and those of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_hints: Option<SplitHints>,
    /// Whether `filter`, `decisions` and `split_hints` were left out to save memory, and can be read from the store.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_filter_omitted: bool,
    /// Set if this is the metadata of one stripe. All sizes, counts and times are then those of the stripe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stripe: Option<Box<StripeLocation>>,
    /// Set if the block has one stripe and was written in memory. Absent in blocks from earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_stripe: Option<Box<OnlyStripe>>,
}

impl BlockMeta {
    /// Returns the tenant and block ID. The ID alone is not unique, because a block copied to another tenant keeps its ID.
    #[must_use]
    pub fn key(&self) -> BlockKey {
        (self.tenant.clone(), self.block)
    }

    /// Returns the ID of this stripe within its tenant. A block without stripes counts as stripe 0.
    #[must_use]
    pub fn stripe_id(&self) -> StripeId {
        StripeId {
            block: self.block,
            number: self.takt.stripe.as_ref().map_or(0, |stripe| stripe.number),
        }
    }

    /// Returns a key that identifies this stripe across all tenants.
    #[must_use]
    pub fn stripe_key(&self) -> StripeKey {
        (self.tenant.clone(), self.stripe_id())
    }

    /// Whether this is the metadata of a whole striped block, which can only be opened one stripe at a time.
    #[must_use]
    pub fn is_striped(&self) -> bool {
        self.takt.version >= STRIPED_VERSION && self.takt.stripe.is_none()
    }

    /// Returns the byte range at the end of `index` that lists the stripes of a striped block.
    #[must_use]
    pub fn stripe_list_range(&self) -> Range<u64> {
        self.takt.index_size.saturating_sub(self.takt.tail_size)..self.takt.index_size
    }

    /// Whether compaction uploaded this block stripe by stripe. Only the stripes of such a block have trace filters.
    #[must_use]
    pub fn is_streamed(&self) -> bool {
        self.is_striped() && !self.has_trace_filter()
    }

    /// Whether the block has a trace filter, in memory or in the store. Early blocks, Tempo's blocks and
    /// [streamed](Self::is_streamed) blocks have none.
    #[must_use]
    pub fn has_trace_filter(&self) -> bool {
        self.takt.filter.is_some() || self.takt.is_filter_omitted
    }

    /// Returns the block's [origins](NativeMeta::origins), or its own ID if it has none.
    #[must_use]
    pub fn origins_or_self(&self) -> &[BlockId] {
        match &self.takt.origins[..] {
            [] => std::slice::from_ref(&self.block),
            origins => origins,
        }
    }

    /// Returns a key that sorts blocks by the arrival time of their first span.
    #[must_use]
    pub fn arrival_sort_key(&self) -> (Option<UnixNano>, BlockId) {
        let first = self.takt.arrived.map(|arrived| arrived.start);
        (first, self.block)
    }

    /// Parses a `meta.json` that Takt or Tempo wrote.
    ///
    /// # Errors
    /// When the text is invalid, does not match its checksum, or names an unsupported format or version.
    pub fn from_json(text: &[u8]) -> Result<Self, Error> {
        /// Only the `format` key. It is parsed first so that an unsupported format gets its own error.
        #[derive(Deserialize)]
        struct FormatFieldOnly {
            format: String,
        }
        let head: FormatFieldOnly = serde_json::from_slice(text).map_err(Error::Meta)?;
        let format = parse_format(&head.format).ok_or(Error::Format(head.format))?;
        // Blocks from early releases and from Tempo have no checksum.
        let check = text
            .windows(CHECKSUM_PREFIX.len())
            .rposition(|part| part == CHECKSUM_PREFIX);
        if let Some(at) = check
            && text[at..] != *checksum_suffix(&text[..at])
        {
            return Err(Error::Checksum("meta.json"));
        }
        let mut meta: Self = serde_json::from_slice(text).map_err(Error::Meta)?;
        match meta.takt.version {
            1..=VERSION => Ok(meta),
            0 if format != BlockFormat::Native => {
                // Tempo truncates times to whole seconds, so extend the end to the last nanosecond of its second.
                meta.end = UnixNano(
                    UnixNano::from_secs(meta.end.as_secs())
                        .0
                        .saturating_add(999_999_999),
                );
                Ok(meta)
            }
            other => Err(Error::Version(other)),
        }
    }

    /// Serializes the metadata as `meta.json`. The last field is a checksum of the preceding text.
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        let mut text = serde_json::to_vec(self).expect("text and numbers serialise");
        text.pop();
        let check = checksum_suffix(&text);
        text.extend(check);
        text
    }

    #[must_use]
    pub fn block_format(&self) -> BlockFormat {
        parse_format(&self.format).unwrap_or_default()
    }

    /// Whether the block was written by Tempo rather than by Takt.
    #[must_use]
    pub fn is_written_by_tempo(&self) -> bool {
        self.takt.version == 0 || self.block.is_from_other_program()
    }

    /// Returns an upper bound on the number of row groups that a reader divides the block into.
    #[must_use]
    pub fn max_row_group_count(&self) -> u32 {
        if self.block_format() == BlockFormat::Native {
            return self.groups;
        }
        let groups = self
            .size
            .div_ceil(GROUP_BYTES)
            .max(self.takt.spans.div_ceil(GROUP_SPANS));
        u32::try_from(groups.clamp(1, self.traces.clamp(1, 1 << 16))).expect("of 17 bits at most")
    }

    /// Returns the time range of the block's traces, followed by that of its [stray traces](NativeMeta::strays), if any.
    pub fn time_ranges(&self) -> impl Iterator<Item = TimeRange> + use<> {
        let (start, end) = (self.start, self.end);
        std::iter::once(TimeRange { start, end }).chain(self.takt.strays)
    }

    /// Whether the block may contain a trace that overlaps `time`.
    #[must_use]
    pub fn overlaps(&self, time: TimeRange) -> bool {
        self.time_ranges().any(|it| time.overlaps(it.start, it.end))
    }

    /// Returns the range of start times of the spans that start after the block's end.
    ///
    /// Takt stores a trace that is far in the future under its arrival time, but the trace's spans keep their timestamps.
    #[must_use]
    pub fn future_starts(&self) -> Option<TimeRange> {
        // Blocks from earlier releases have no `future_starts`, so estimate the range from the latest span start.
        let latest = self
            .takt
            .starts
            .map(|it| it.end)
            .filter(|it| *it > self.end);
        let estimate = latest.map(|end| TimeRange {
            start: self.end,
            end,
        });
        self.takt.future_starts.or(estimate)
    }

    /// Whether the block may have a trace that overlaps `time`, or a span that starts within it.
    #[must_use]
    pub fn may_have_spans_in(&self, time: TimeRange) -> bool {
        let future = self.future_starts();
        self.overlaps(time) || future.is_some_and(|it| time.overlaps(it.start, it.end))
    }

    /// Whether all traces of the block lie within `time`.
    #[must_use]
    pub fn is_within(&self, time: TimeRange) -> bool {
        self.time_ranges()
            .all(|it| time.contains(it.start) && time.contains(it.end))
    }

    /// Whether the block may contain the trace. There are false positives, but no false negatives.
    #[must_use]
    pub fn may_contain(&self, trace: TraceId) -> bool {
        let filter = self.takt.filter.as_ref();
        filter.is_none_or(|filter| filter.may_contain(trace))
    }

    /// Returns the indexed sampling decision for a trace, or `None` if the caller must read the trace's spans to find it.
    #[must_use]
    pub fn sampling_decision(&self, trace: TraceId) -> Option<StoredSamplingDecision> {
        let decisions = self.takt.decisions.as_ref()?;
        decisions.get(self.takt.filter.as_ref()?, trace)
    }

    /// Returns the memory in bytes used by the trace filter, the split hints and the sampling decisions.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.takt.filter.as_ref().map_or(0, TraceFilter::memory)
            + self.takt.split_hints.as_ref().map_or(0, SplitHints::memory)
            + self
                .takt
                .decisions
                .as_ref()
                .map_or(0, SamplingDecisionIndex::memory)
    }

    /// Returns a copy without the trace filter, sampling decisions and split hints, which grow with the number of traces.
    #[must_use]
    pub fn without_trace_filter(&self) -> Self {
        let mut meta = self.clone();
        (meta.takt.filter, meta.takt.decisions, meta.takt.split_hints) = (None, None, None);
        meta.takt.is_filter_omitted = self.has_trace_filter();
        meta
    }

    /// Returns the byte range of the page index and footer in `data.parquet`, which [`crate::NativeBlock::parse`] needs.
    #[must_use]
    pub fn parquet_metadata_range(&self) -> Range<u64> {
        self.size.saturating_sub(self.takt.tail_size)..self.size
    }
}

/// Serializes an optional time range as two RFC 3339 timestamps.
pub(crate) mod range {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct SerializedTimeRange {
        #[serde(with = "time")]
        from: UnixNano,
        #[serde(with = "time")]
        to: UnixNano,
    }

    pub(crate) fn serialize<S: Serializer>(
        range: &Option<TimeRange>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        let written = range.map(|range| SerializedTimeRange {
            from: range.start,
            to: range.end,
        });
        written.serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<TimeRange>, D::Error> {
        let written = Option::<SerializedTimeRange>::deserialize(from)?;
        Ok(written.map(|SerializedTimeRange { from, to }| TimeRange {
            start: from,
            end: to,
        }))
    }
}

/// Serializes a timestamp as RFC 3339, with as many fractional digits as it needs.
mod time {
    use super::*;

    pub(super) fn serialize<S: Serializer>(moment: &UnixNano, to: S) -> Result<S::Ok, S::Error> {
        let seconds = moment.0 / 1_000_000_000;
        let nanos = u32::try_from(moment.0 % 1_000_000_000).unwrap_or(0);
        let moment = DateTime::<Utc>::from_timestamp(seconds.cast_signed(), nanos)
            .expect("64 bits of nanoseconds end in the year 2554");
        to.serialize_str(&moment.to_rfc3339_opts(SecondsFormat::AutoSi, true))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<UnixNano, D::Error> {
        let text = String::deserialize(from)?;
        let moment = DateTime::parse_from_rfc3339(&text).map_err(serde::de::Error::custom)?;
        let seconds = u64::try_from(moment.timestamp()).unwrap_or(0);
        Ok(UnixNano(
            seconds
                .saturating_mul(1_000_000_000)
                .saturating_add(u64::from(moment.timestamp_subsec_nanos())),
        ))
    }
}
