//! Reads and writes a block's `index` object: a header, a section table and the sections. A CRC covers every byte.
//!
//! `docs/developers/block-format.md` specifies the layout that this module and its submodules implement.

pub(crate) mod column_directory;
pub(crate) mod extra_fields;
pub(crate) mod groups;
pub(crate) mod tables;
pub(crate) mod traces;
pub(crate) mod values;

use bytes::Bytes;
use takt_model::{BlockId, named};
use zstd::bulk::Compressor;

use crate::codec::{ByteReader, ByteWriter};
use crate::meta::VERSION;
use crate::zstd_pool::with_decompressor;
use crate::{Error, Extent};

const MAGIC: [u8; 8] = *b"TAKTIDX\n";
/// Size of an entry in the section table: kind, compressed size, uncompressed size and CRC of the compressed bytes.
const SECTION_ENTRY_BYTES: usize = 4 + 8 + 8 + 4;
/// The zstd level for index sections. Level 6 takes three times as long, and saves about 5 %.
const LEVEL: i32 = 3;
/// The zstd level for the trace table, whose mostly random IDs and times do not shrink at higher levels.
const TRACES_LEVEL: i32 = 1;
/// Decompressed size in bytes that any section may have. A larger section may be up to [`MAX_RATIO`] times its compressed size.
const MIN_DECOMPRESSED_LIMIT: usize = 1 << 20;
const MAX_RATIO: usize = 64;
/// Number of sections that the writer always writes. They come first, and are numbered from 1.
const REQUIRED_SECTIONS: usize = 7;

named! {
    /// The sections of an index. The discriminant identifies the section in the file.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    #[repr(u32)]
    pub(crate) enum IndexSection {
        Groups = 1 => "groups",
        Traces = 2 => "traces",
        Resources = 3 => "resources",
        Scopes = 4 => "scopes",
        Catalogue = 5 => "catalogue",
        Values = 6 => "values",
        /// Corrections for spans that do not end at `start + duration`. Absent in the oldest blocks. Readers ignore the obsolete section 8.
        Ends = 7 => "ends",
        /// Span types and entity references. Absent if there are none.
        ExtraFields = 9 => "extra fields",
    }
}

/// The header of an index: the format version, and the values that tie the index to its block and `data.parquet`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IndexHeader {
    pub(crate) version: u32,
    pub(crate) block: BlockId,
    pub(crate) data_size: u64,
    pub(crate) tail_size: u64,
    pub(crate) tail_crc: u32,
}

/// The parts of an index that can be read without the rest, with their offsets from the start of the index.
#[derive(Debug)]
pub(crate) struct SectionExtents {
    pub(crate) traces: Extent,
    pub(crate) trace_ids: Vec<Extent>,
    pub(crate) services: Extent,
    pub(crate) resource_keys: Vec<Extent>,
    pub(crate) resource_details: Extent,
    pub(crate) scopes: Extent,
    pub(crate) ends: Extent,
    pub(crate) extra_fields: Option<Extent>,
}

/// The offsets in two sections at which a new zstd frame begins.
#[derive(Debug)]
pub(crate) struct FrameStarts {
    /// As [`traces::encode`] returns them.
    pub(crate) traces: Vec<usize>,
    /// As [`tables::encode_resources`] returns them.
    pub(crate) resources: Vec<usize>,
}

/// Compresses `sections`, given in the order of [`IndexSection::ALL`], and assembles the `index`
/// object. `extra_fields` is the only optional section.
pub(crate) fn encode_index(
    header: &IndexHeader,
    sections: [Vec<u8>; REQUIRED_SECTIONS],
    extra_fields: Option<Vec<u8>>,
    starts: &FrameStarts,
) -> Result<(Bytes, SectionExtents), Error> {
    let sections = Vec::from_iter(sections.into_iter().chain(extra_fields));
    let count = u32::try_from(sections.len()).expect("there are few sections");
    let too_large = |_| Error::TooLarge("an index section cannot be compressed");
    let mut zstd = Compressor::default();
    let compress = |(section, raw): (&IndexSection, &Vec<u8>)| match section {
        IndexSection::Traces => compress_section(&mut zstd, TRACES_LEVEL, raw, &starts.traces),
        IndexSection::Resources => compress_section(&mut zstd, LEVEL, raw, &starts.resources),
        _ => compress_section(&mut zstd, LEVEL, raw, &[]),
    };
    let frames = IndexSection::ALL.iter().zip(&sections).map(compress);
    let frames = frames.collect::<Result<Vec<_>, _>>().map_err(too_large)?;
    let stored = Vec::from_iter(frames.iter().map(|frames| frames.concat()));
    let mut out = ByteWriter::default();
    out.put_raw(&MAGIC);
    out.put_raw(&header.version.to_le_bytes());
    out.put_raw(header.block.0.as_bytes());
    out.put_raw(&header.data_size.to_le_bytes());
    out.put_raw(&header.tail_size.to_le_bytes());
    out.put_raw(&header.tail_crc.to_le_bytes());
    out.put_raw(&count.to_le_bytes());
    for ((section, raw), stored) in IndexSection::ALL.iter().zip(&sections).zip(&stored) {
        out.put_raw(&(*section as u32).to_le_bytes());
        out.put_raw(&(stored.len() as u64).to_le_bytes());
        out.put_raw(&(raw.len() as u64).to_le_bytes());
        out.put_raw(&crc32fast::hash(stored).to_le_bytes());
    }
    let crc = crc32fast::hash(&out.0);
    out.put_raw(&crc.to_le_bytes());
    let mut append = |frame: &Vec<u8>| {
        let extent = Extent::from_bytes(out.0.len() as u64, frame);
        out.put_raw(frame);
        extent
    };
    let extents = Vec::from_iter(
        frames
            .iter()
            .map(|frames| Vec::from_iter(frames.iter().map(&mut append))),
    );
    let frames_of = |section: IndexSection| &extents[section as usize - 1];
    let traces = frames_of(IndexSection::Traces);
    let resources = frames_of(IndexSection::Resources);
    let last_resource_frame = starts.resources.len();

    let extents = SectionExtents {
        traces: Extent::from_bytes(traces[0].offset, &stored[IndexSection::Traces as usize - 1]),
        trace_ids: traces[1..starts.traces.len()].to_vec(),
        services: resources[0],
        resource_keys: resources[2..last_resource_frame].to_vec(),
        resource_details: resources[last_resource_frame],
        scopes: frames_of(IndexSection::Scopes)[0],
        ends: frames_of(IndexSection::Ends)[0],
        extra_fields: extents.get(REQUIRED_SECTIONS).map(|frames| frames[0]),
    };
    Ok((out.0.into(), extents))
}

/// Compresses a section into zstd frames, with a new one at each of the offsets `cuts`. Appends a skippable frame as padding if the
/// compression ratio exceeds the readers' limit.
fn compress_section(
    zstd: &mut Compressor<'_>,
    level: i32,
    raw: &[u8],
    cuts: &[usize],
) -> std::io::Result<Vec<Vec<u8>>> {
    const SKIPPABLE: u32 = 0x184d_2a50;
    zstd.set_compression_level(level)?;
    let (mut frames, mut start) = (Vec::new(), 0);
    for end in cuts.iter().copied().chain([raw.len()]) {
        frames.push(zstd.compress(&raw[start..end])?);
        start = end;
    }
    let size = frames.iter().map(Vec::len).sum();
    if raw.len() > max_decompressed_size(size) {
        let padding = raw.len().div_ceil(MAX_RATIO) - size;
        let length = u32::try_from(padding).map_err(std::io::Error::other)?;
        frames.push(
            [
                &SKIPPABLE.to_le_bytes()[..],
                &length.to_le_bytes(),
                &vec![0; padding],
            ]
            .concat(),
        );
    }
    Ok(frames)
}

/// Returns the largest decompressed size that readers accept for a section of `stored` compressed bytes.
fn max_decompressed_size(stored: usize) -> usize {
    MIN_DECOMPRESSED_LIMIT.max(stored.saturating_mul(MAX_RATIO))
}

/// An `index` object whose header and checksums are verified. Sections are decompressed on demand.
#[derive(Debug)]
pub(crate) struct IndexFile {
    pub(crate) header: IndexHeader,
    sections: Vec<CompressedSection>,
}

#[derive(Debug)]
struct CompressedSection {
    kind: u32,
    bytes: Bytes,
    raw: u64,
}

impl IndexFile {
    pub(crate) fn parse(index: &Bytes) -> Result<Self, Error> {
        let mut input = ByteReader::new("header", index);
        if input.read_array::<8>()? != MAGIC {
            return Err(input
                .corruption_error("the file does not start with the signature of a Takt index"));
        }
        let version = u32::from_le_bytes(input.read_array()?);
        let header = IndexHeader {
            version,
            block: BlockId(uuid::Uuid::from_bytes(input.read_array()?)),
            data_size: u64::from_le_bytes(input.read_array()?),
            tail_size: u64::from_le_bytes(input.read_array()?),
            tail_crc: u32::from_le_bytes(input.read_array()?),
        };
        let sections = u32::from_le_bytes(input.read_array()?) as usize;
        let table = sections
            .checked_mul(SECTION_ENTRY_BYTES)
            .ok_or_else(|| input.corruption_error("the index file has too many sections"))?;
        let mut entries = ByteReader::new("header", input.read_raw(table)?);
        let head = index.len() - input.remaining();
        if u32::from_le_bytes(input.read_array()?) != crc32fast::hash(&index[..head]) {
            return Err(input.corruption_error("its checksum does not match"));
        }
        if version == 0 || version > VERSION {
            return Err(Error::Version(version));
        }
        let sections =
            (0..sections).map(|_| CompressedSection::parse(&mut entries, &mut input, index));
        let sections = sections.collect::<Result<_, _>>()?;
        match input.remaining() {
            0 => Ok(Self { header, sections }),
            _ => Err(input.corruption_error(
                "the sizes of the index sections do not add up to the file size",
            )),
        }
    }

    pub(crate) fn has_section(&self, section: IndexSection) -> bool {
        self.find(section).is_some()
    }

    fn find(&self, section: IndexSection) -> Option<&CompressedSection> {
        self.sections.iter().find(|it| it.kind == section as u32)
    }

    /// Returns the size of a section after decompression.
    pub(crate) fn decompressed_size(&self, section: IndexSection) -> usize {
        let found = self.find(section);
        found.map_or(0, |stored| usize::try_from(stored.raw).unwrap_or(0))
    }

    pub(crate) fn decompress_section(&self, section: IndexSection) -> Result<Vec<u8>, Error> {
        let damaged = |reason| Error::corrupt_index(section.name(), reason);
        let stored = self.find(section).ok_or_else(|| damaged("it is missing"))?;
        let size = usize::try_from(stored.raw)
            .ok()
            .filter(|size| *size <= max_decompressed_size(stored.bytes.len()))
            .ok_or_else(|| damaged("the section declares an uncompressed size that is too large for its compressed size"))?;
        let raw = with_decompressor(|zstd| zstd.decompress(&stored.bytes, size));
        let raw = raw.map_err(|_| damaged("the section cannot be decompressed"))?;
        match raw.len() as u64 == stored.raw {
            true => Ok(raw),
            false => Err(damaged(
                "the section's size does not match the index header",
            )),
        }
    }
}

impl CompressedSection {
    /// Reads an entry of the section table from `entries`, and the section's bytes from `input`, which reads `index`.
    fn parse(
        entries: &mut ByteReader<'_>,
        input: &mut ByteReader<'_>,
        index: &Bytes,
    ) -> Result<Self, Error> {
        let kind = u32::from_le_bytes(entries.read_array()?);
        let length = u64::from_le_bytes(entries.read_array()?);
        let raw = u64::from_le_bytes(entries.read_array()?);
        let crc = u32::from_le_bytes(entries.read_array()?);
        let part = IndexSection::ALL
            .iter()
            .find(|section| **section as u32 == kind)
            .map_or("unknown section", |section| section.name());
        let bytes = input.read_raw(usize::try_from(length).unwrap_or(usize::MAX));
        let bytes = bytes.map_err(|_| Error::corrupt_index(part, "it ends too early"))?;
        let bytes = index.slice_ref(bytes);
        match crc32fast::hash(&bytes) == crc {
            true => Ok(Self { kind, bytes, raw }),
            false => Err(Error::corrupt_index(part, "its checksum does not match")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed(section: Vec<u8>) -> Bytes {
        let header = IndexHeader {
            version: VERSION,
            block: BlockId(uuid::Uuid::nil()),
            data_size: 0,
            tail_size: 0,
            tail_crc: 0,
        };
        let mut sections: [Vec<u8>; 7] = Default::default();
        sections[IndexSection::Values as usize - 1] = section;
        let starts = FrameStarts {
            traces: vec![0],
            resources: vec![0, 0],
        };
        encode_index(&header, sections, None, &starts).unwrap().0
    }

    #[test]
    fn a_section_that_packs_too_well_is_padded_and_comes_back() {
        for size in [
            0,
            MIN_DECOMPRESSED_LIMIT,
            MIN_DECOMPRESSED_LIMIT + 1,
            40 << 20,
        ] {
            let index = sealed(vec![7; size]);
            let back = IndexFile::parse(&index)
                .unwrap()
                .decompress_section(IndexSection::Values);
            assert_eq!(back.unwrap(), vec![7; size]);
        }
    }

    #[test]
    fn a_section_that_would_fill_the_memory_is_refused() {
        let mut sealed = IndexFile::parse(&sealed(vec![7; 64])).unwrap();
        let values = &mut sealed.sections[IndexSection::Values as usize - 1];
        values.bytes = zstd::bulk::compress(&vec![7; 40 << 20], 1).unwrap().into();
        values.raw = 40 << 20;
        assert_eq!(
            sealed
                .decompress_section(IndexSection::Values)
                .unwrap_err()
                .to_string(),
            "the index is damaged in `values`: the section declares an uncompressed size that is too large for its compressed size"
        );
    }
}
