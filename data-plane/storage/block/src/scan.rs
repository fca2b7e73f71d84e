//! A stripe's *scan index* lets a query read any column without the stripe's trace table, its
//! Parquet footer, or the columns that the query does not name (ADR 113).
//!
//! It locates the pages of the built-in columns, and refers to these further parts:
//!
//! - The [key directory](keys), which locates the values of each attribute.
//! - The [key sets](key_sets), which list the attributes of each span.
//! - The [coarse columns](coarse): rounded start times and durations, and a bit for root spans.
//!
//! `docs/developers/block-format.md` specifies the bytes.

pub(crate) mod coarse;
pub(crate) mod column;
pub(crate) mod key_sets;
pub(crate) mod keys;
pub(crate) mod rare_values;
pub(crate) mod services;
pub(crate) mod write;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use zstd::bulk::Compressor;

use self::column::StoredColumn;
use self::key_sets::{KeyNames, KeySets};
use self::keys::KeyDirectory;
use self::services::ServiceSet;
use crate::codec::{ByteReader, ByteWriter};
use crate::extent::decompress;
use crate::index::column_directory::AttributeScope;
use crate::layout::fixed_columns;
use crate::read::plan::{RowGroupSource, Tables};
use crate::write::PAGE_ROWS;
use crate::{
    BlockMeta, Error, Extent, FetchedRanges, ScanRead, ScanRequest, ScanRows, TraceBounds,
};

const PART: &str = "scan index";

/// The version that this build writes. A stripe with an unsupported version is opened instead.
const VERSION: u64 = 4;
/// The oldest supported version, which lacks only the fine durations and the extra fields.
const MIN_VERSION: u64 = 3;

/// Number of trace IDs that are compressed, and fetched, together.
pub(crate) const IDS_PER_CHUNK: usize = 256;

/// Minimum size of a row in the Parquet file: its span ID, which is stored uncompressed.
const ROW_BYTES: u64 = 8;

/// The parsed scan index of one stripe.
#[derive(Debug)]
pub struct ScanIndex {
    rows: u32,
    /// The number of spans of each trace, as runs of that number and a count of consecutive traces.
    trace_sizes: Vec<(u32, u32)>,
    bounds: OnceLock<Arc<TraceBounds>>,
    pub(crate) page_services: Vec<ServiceSet>,
    pub(crate) parts: IndexParts,
    part_reader: PartReader,
    keys: KeyDirectory,
    key_sets: KeySets,
    /// The encoded [`StoredColumn`]s of the [built-in columns](fixed_columns), and their positions.
    fixed_bytes: Vec<u8>,
    fixed: Vec<Range<usize>>,
}

/// The locations of the parts of the block's `index` object that are not attributes.
#[derive(Debug)]
pub(crate) struct IndexParts {
    pub(crate) trace_ids: Vec<Extent>,
    /// The service of each resource.
    pub(crate) services: Extent,
    /// The fields of the resources that follow their attributes.
    pub(crate) resource_details: Extent,
    pub(crate) scopes: Extent,
    pub(crate) ends: Extent,
    pub(crate) coarse_starts: Extent,
    pub(crate) coarse_durations: Extent,
    pub(crate) roots: Extent,
    pub(crate) fine_durations: Option<Extent>,
    pub(crate) extra_fields: Option<Extent>,
}

impl ScanIndex {
    /// Number of rows in a page. Selecting fewer consecutive rows saves no bytes.
    pub const PAGE_ROWS: usize = PAGE_ROWS;

    /// Parses the bytes at [`StripeLocation::scan`](crate::StripeLocation::scan). Returns `None`
    /// for an unsupported version.
    ///
    /// # Errors
    /// When the bytes are damaged, or do not match `stripe`.
    pub fn parse(stripe: &BlockMeta, stored: &[u8]) -> Result<Option<Self>, Error> {
        let bytes = decompress(PART, stored)?;
        let mut input = ByteReader::new(PART, &bytes);
        let version = input.read_varint()?;
        if !(MIN_VERSION..=VERSION).contains(&version) {
            return Ok(None);
        }

        let location = stripe.takt.stripe.as_ref();
        let part_reader = PartReader {
            base: location.map_or(0, |it| it.index.offset),
        };

        let count = input.read_list_length(2)?;
        let trace_sizes =
            input.read_list(count, |it| Ok((it.read_varint32()?, it.read_varint32()?)))?;
        let count = input.read_list_length(size_of::<ServiceSet>())?;
        let page_services = input.read_list(count, |it| it.read_array().map(ServiceSet))?;
        let parts = IndexParts::read(&mut input, part_reader, version)?;

        let mut fixed_bytes = Vec::new();
        let fixed = input.read_list(fixed_columns().count(), |input| {
            let start = fixed_bytes.len();
            fixed_bytes.extend_from_slice(input.read_length_prefixed()?);
            Ok(start..fixed_bytes.len())
        })?;
        let keys = KeyDirectory::read(&mut input, part_reader)?;
        let key_sets = KeySets::read(&mut input, part_reader)?;
        input.expect_end()?;

        let index = Self {
            rows: u32::try_from(stripe.takt.spans).unwrap_or(0),
            trace_sizes,
            bounds: OnceLock::new(),
            page_services,
            parts,
            part_reader,
            keys,
            key_sets,
            fixed_bytes,
            fixed,
        };
        if !index.matches(stripe) {
            return Err(Error::corrupt_index(PART, "it does not match the metadata"));
        }
        Ok(Some(index))
    }

    fn matches(&self, stripe: &BlockMeta) -> bool {
        let mut rows = 0_u64;
        let mut traces = 0_u64;
        for (spans, count) in &self.trace_sizes {
            rows = rows.saturating_add(u64::from(*spans) * u64::from(*count));
            traces = traces.saturating_add((*count).into());
        }

        rows == stripe.takt.spans
            && rows == u64::from(self.rows)
            && rows <= stripe.size / ROW_BYTES
            && traces == stripe.traces
            && self.trace_sizes.iter().all(|(spans, _)| *spans > 0)
            && self.page_services.len() as u64 == rows.div_ceil(PAGE_ROWS as u64)
            && self.page_services.iter().all(|it| it.overlaps(it))
            && self.parts.trace_ids.len() as u64 == traces.div_ceil(IDS_PER_CHUNK as u64)
    }

    /// Estimates the memory in bytes that the scan index uses.
    #[must_use]
    pub fn memory(&self) -> usize {
        let traces = self.parts.trace_ids.len() * IDS_PER_CHUNK;

        size_of_val(&self.trace_sizes[..])
            + traces * size_of::<u32>()
            + size_of_val(&self.page_services[..])
            + size_of_val(&self.parts.trace_ids[..])
            + self.keys.memory()
            + self.key_sets.memory()
            + self.fixed_bytes.len()
            + size_of_val(&self.fixed[..])
            + size_of::<Self>()
    }

    /// Returns the rows of each trace.
    #[must_use]
    pub fn trace_bounds(&self) -> &Arc<TraceBounds> {
        self.bounds.get_or_init(|| {
            let mut first_rows = vec![0];
            let mut end = 0;
            for (spans, traces) in &self.trace_sizes {
                first_rows.extend((1..=*traces).map(|count| end + count * spans));
                end += traces * spans;
            }
            Arc::new(TraceBounds::new(0, first_rows))
        })
    }

    #[must_use]
    pub fn key_sets(&self) -> &KeySets {
        &self.key_sets
    }

    /// Whether the stripe has so many keys that a read of all attributes of some spans should first
    /// look up their [key sets](Self::key_sets).
    #[must_use]
    pub fn has_many_keys(&self) -> bool {
        matches!(self.keys, KeyDirectory::Buckets(_))
    }

    /// Returns the parts of `index` that [`key_names`](Self::key_names) needs.
    #[must_use]
    pub fn key_name_extents(&self) -> Vec<Extent> {
        self.keys.extents(None)
    }

    /// Returns all attribute keys of the stripe.
    ///
    /// # Errors
    /// When a part is missing or damaged.
    pub fn key_names(&self, fetched: &FetchedRanges) -> Result<KeyNames, Error> {
        let mut names = KeyNames::default();
        self.keys.for_each_entry(None, fetched, |entry| {
            names.insert(entry.scope, entry.name);
            Ok(())
        })?;
        Ok(names)
    }

    /// Returns the parts of `index` that [`plan`](Self::plan) needs.
    #[must_use]
    pub fn plan_extents(&self, request: &ScanRequest, present: Option<&KeyNames>) -> Vec<Extent> {
        self.keys.extents(wanted_names(request, present).as_ref())
    }

    /// Plans a read. If the request has all attributes of a scope, `present` can limit them to the
    /// keys that its rows have. `fetched` must have the [`plan_extents`](Self::plan_extents).
    ///
    /// # Errors
    /// When a part is missing or damaged.
    pub fn plan(
        self: &Arc<Self>,
        request: &ScanRequest,
        rows: ScanRows,
        present: Option<&KeyNames>,
        fetched: &FetchedRanges,
    ) -> Result<ScanRead, Error> {
        let mut keys = Vec::new();
        let names = wanted_names(request, present);
        if names.as_ref().is_none_or(|names| !names.is_empty()) {
            self.keys.for_each_entry(names.as_ref(), fetched, |entry| {
                let is_present =
                    || present.is_none_or(|it| it.of_scope(entry.scope).contains(entry.name));
                if request.names(entry.scope, entry.name)
                    || request.has_all_keys(entry.scope) && is_present()
                {
                    keys.push(entry.decode(self.rows, self.part_reader)?);
                }
                Ok(())
            })?;
        }

        let source = RowGroupSource {
            group: 0,
            rows: self.rows,
            omits_parent_ids: true,
            tables: Tables::Stored(Arc::clone(self)),
        };
        let fixed =
            |at: usize| StoredColumn::decode(&self.fixed_bytes[self.fixed[at].clone()], self.rows);
        ScanRead::new(source, request, rows, keys, fixed)
    }
}

/// Returns the names of the keys that a read needs, or `None` if it may need any key.
fn wanted_names<'a>(
    request: &'a ScanRequest,
    present: Option<&'a KeyNames>,
) -> Option<BTreeSet<&'a str>> {
    let mut names = request.named_keys();
    for scope in AttributeScope::ALL {
        if request.has_all_keys(scope) {
            names.extend(present?.of_scope(scope).iter().map(String::as_str));
        }
    }
    Some(names)
}

impl IndexParts {
    fn put(&self, out: &mut ByteWriter) {
        put_extents(out, &self.trace_ids);
        let extents = [
            self.services,
            self.resource_details,
            self.scopes,
            self.ends,
            self.coarse_starts,
            self.coarse_durations,
            self.roots,
        ];
        for extent in extents.into_iter().chain(self.fine_durations) {
            put_extent(out, extent);
        }
        put_extents(out, self.extra_fields.as_slice());
    }

    fn read(input: &mut ByteReader<'_>, parts: PartReader, version: u64) -> Result<Self, Error> {
        let mut index = Self {
            trace_ids: parts.read_extents(input)?,
            services: parts.read_extent(input)?,
            resource_details: parts.read_extent(input)?,
            scopes: parts.read_extent(input)?,
            ends: parts.read_extent(input)?,
            coarse_starts: parts.read_extent(input)?,
            coarse_durations: parts.read_extent(input)?,
            roots: parts.read_extent(input)?,
            fine_durations: None,
            extra_fields: None,
        };
        if version > MIN_VERSION {
            index.fine_durations = Some(parts.read_extent(input)?);
            index.extra_fields = parts.read_extents(input)?.pop();
        }
        Ok(index)
    }
}

/// Collects the parts that directly follow a stripe's index. Their offsets count from the start of
/// that index.
struct PartWriter {
    index_size: u64,
    bytes: Vec<u8>,
    zstd: Compressor<'static>,
}

impl PartWriter {
    fn append(&mut self, stored: &[u8]) -> Extent {
        let extent = Extent::from_bytes(self.index_size + self.bytes.len() as u64, stored);
        self.bytes.extend_from_slice(stored);
        extent
    }

    fn compress(&mut self, raw: &[u8]) -> Extent {
        let stored = self.frame(raw);
        self.append(&stored)
    }

    fn frame(&mut self, raw: &[u8]) -> Vec<u8> {
        let frame = self.zstd.compress(raw);
        frame.expect("compressing into memory does not fail")
    }
}

fn put_extent(out: &mut ByteWriter, extent: Extent) {
    out.put_varint(extent.offset);
    out.put_varint(extent.length);
    out.put_raw(&extent.crc.to_le_bytes());
}

/// Writes a list of contiguous extents.
fn put_extents(out: &mut ByteWriter, extents: &[Extent]) {
    out.put_usize(extents.len());
    if let Some(first) = extents.first() {
        out.put_varint(first.offset);
    }

    for extent in extents {
        out.put_varint(extent.length);
        out.put_raw(&extent.crc.to_le_bytes());
    }
}

/// Reads the locations of parts, and converts them to extents of the block's `index` object.
#[derive(Debug, Clone, Copy)]
struct PartReader {
    /// The offset of the stripe's index.
    base: u64,
}

impl PartReader {
    fn read_extent(self, input: &mut ByteReader<'_>) -> Result<Extent, Error> {
        let offset = self.base.saturating_add(input.read_varint()?);
        read_extent_at(offset, input)
    }

    fn read_extents(self, input: &mut ByteReader<'_>) -> Result<Vec<Extent>, Error> {
        let count = input.read_list_length(5)?;
        if count == 0 {
            return Ok(Vec::new());
        }

        let mut offset = self.base.saturating_add(input.read_varint()?);
        input.read_list(count, |input| {
            let extent = read_extent_at(offset, input)?;
            offset = extent.range().end;
            Ok(extent)
        })
    }
}

fn read_extent_at(offset: u64, input: &mut ByteReader<'_>) -> Result<Extent, Error> {
    Ok(Extent {
        offset,
        length: input.read_varint32()?.into(),
        crc: u32::from_le_bytes(input.read_array()?),
    })
}
