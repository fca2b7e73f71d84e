//! Chooses each column's Parquet encoding by counting distinct values, so that no dictionary falls back to plain pages.
//!
//! ADR 0004 has the measurements behind these choices.

use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterVersion};
use parquet::schema::types::ColumnPath;
use takt_trace::{Column, Dict, SpanColumns, SparseColumn};

use super::overflow::JsonColumn;
use crate::Error;
use crate::index::column_directory::{AttributeScope, AttributeType, ColumnEncoding};
use crate::layout::{ColumnLayout, ColumnSource, LeafColumn, LeafContent, LeafType};

/// Number of rows per data page. Reading a single trace decompresses at least this many rows of each column.
pub(crate) const PAGE_ROWS: usize = 4_096;
/// The size limit for dictionary pages, set so high that the writer never falls back to plain encoding.
const DICTIONARY_LIMIT: usize = 1 << 30;
const DICTIONARY_ZSTD: i32 = 3;
/// The zstd level for columns without a dictionary. These columns are mostly random IDs and times, which higher levels do not shrink.
const PLAIN_ZSTD: i32 = 1;
/// Maximum number of distinct values for which a numeric attribute column is dictionary-encoded.
const MAX_DISTINCT_NUMBERS: usize = 4_096;

pub(crate) fn choose_encodings(
    columns: &SpanColumns,
    layout: &ColumnLayout,
    texts: &[Option<JsonColumn>],
) -> Vec<ColumnEncoding> {
    let leaves = layout.leaves.iter().zip(texts);
    let pays = leaves.map(|(leaf, texts)| match texts {
        Some(texts) => has_repetitive_strings(&texts.dict, &texts.codes.values),
        None => should_use_dictionary(columns, leaf),
    });
    pays.map(|pays| match pays {
        true => ColumnEncoding::Dictionary,
        false => ColumnEncoding::Plain,
    })
    .collect()
}

fn should_use_dictionary(columns: &SpanColumns, leaf: &LeafColumn) -> bool {
    match leaf.content {
        LeafContent::Fixed(_, fixed) => match &fixed.source {
            ColumnSource::TraceIds(_)
            | ColumnSource::SpanIds(_)
            | ColumnSource::ParentIds
            | ColumnSource::U64(_) => false,
            ColumnSource::OfTrace => columns.traces.len() * 4 <= columns.len(),
            ColumnSource::Names(codes, dict) => {
                has_repetitive_strings((dict.of)(columns), (codes.of)(columns))
            }
            ColumnSource::Texts(codes, dict) => {
                has_repetitive_strings((dict.of)(columns), &(codes.of)(columns).values)
            }
            ColumnSource::ParentRows
            | ColumnSource::U8(_)
            | ColumnSource::Rows(..)
            | ColumnSource::Numbers(_)
            | ColumnSource::OfScope(..) => true,
        },
        LeafContent::Overflow(_) => false,
        LeafContent::Attr(scope, key, kind) => {
            let column = &scope.attr_table(columns).columns[key];
            match kind {
                // Resource and scope values are repeated for every span, so they always get a dictionary.
                _ if matches!(
                    scope,
                    AttributeScope::Resource | AttributeScope::Instrumentation
                ) =>
                {
                    true
                }
                AttributeType::String => {
                    has_repetitive_strings(&column.strings, &column.string.values)
                }
                AttributeType::Int => has_repetitive_numbers(&column.int, i64::to_le_bytes),
                AttributeType::Float => has_repetitive_numbers(&column.float, f64::to_le_bytes),
                AttributeType::Bool | AttributeType::Other => false,
            }
        }
    }
}

fn has_repetitive_strings(dict: &Dict, codes: &[u32]) -> bool {
    let mut used = vec![false; dict.len()];
    let mut distinct = 0;
    for code in codes {
        let seen = &mut used[*code as usize];
        distinct += usize::from(!*seen);
        *seen = true;
    }
    distinct * 2 <= codes.len().max(16)
}

fn has_repetitive_numbers<T: Copy>(sparse: &SparseColumn<T>, bytes: impl Fn(T) -> [u8; 8]) -> bool {
    let max = MAX_DISTINCT_NUMBERS.min(sparse.len() / 4 + 4);
    let mut seen = Dict::default();
    sparse
        .values
        .iter()
        .all(|value| (seen.intern(&bytes(*value)) as usize) < max)
}

pub(crate) fn writer_properties(
    layout: &ColumnLayout,
    codings: &[ColumnEncoding],
) -> Result<WriterProperties, Error> {
    let zstd = |level| {
        let level = ZstdLevel::try_new(level).map_err(Error::Encode);
        level.map(Compression::ZSTD)
    };
    // Version 1 pages compress their definition levels along with the values. Version 2 pages leave
    // the levels uncompressed, which costs one bit per span in each sparse column.
    let mut builder = WriterProperties::builder()
        .set_writer_version(WriterVersion::PARQUET_1_0)
        .set_max_row_group_row_count(None)
        .set_data_page_row_count_limit(PAGE_ROWS)
        .set_dictionary_page_size_limit(DICTIONARY_LIMIT)
        .set_statistics_enabled(EnabledStatistics::None)
        .set_compression(zstd(DICTIONARY_ZSTD)?);
    for (leaf, coding) in layout.leaves.iter().zip(codings) {
        let path = ColumnPath::new(leaf.path());
        let dictionary = *coding == ColumnEncoding::Dictionary;
        builder = builder.set_column_dictionary_enabled(path.clone(), dictionary);
        if !dictionary {
            builder = builder
                .set_column_encoding(path.clone(), non_dictionary_encoding(leaf))
                .set_column_compression(path.clone(), zstd(PLAIN_ZSTD)?);
        }
        let part_of = match leaf.content {
            LeafContent::Fixed(_, fixed) => fixed.part_of,
            LeafContent::Attr(..) | LeafContent::Overflow(_) => &[],
        };
        builder = match part_of {
            [Column::SpanId] => builder.set_column_compression(path, Compression::UNCOMPRESSED),
            [Column::Start | Column::Duration] => {
                builder.set_column_statistics_enabled(path, EnabledStatistics::Page)
            }
            _ => builder,
        };
    }
    Ok(builder.build())
}

fn non_dictionary_encoding(leaf: &LeafColumn) -> Encoding {
    match leaf.leaf_type {
        LeafType::U64 | LeafType::F64 => Encoding::BYTE_STREAM_SPLIT,
        LeafType::I64 => Encoding::DELTA_BINARY_PACKED,
        LeafType::Text => Encoding::DELTA_LENGTH_BYTE_ARRAY,
        LeafType::Id(_) | LeafType::U8 | LeafType::U32 => Encoding::PLAIN,
        LeafType::Bool => Encoding::RLE,
    }
}
