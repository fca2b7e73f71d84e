//! How each column is encoded: decided by counting, so that a dictionary never overflows into plain pages.
//!
//! The figures behind the choices stand in ADR 0004.

use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterVersion};
use parquet::schema::types::ColumnPath;
use takt_trace::{Column, Dict, SpanColumns, SparseColumn};

use super::arrays::attr_table;
use super::overflow::JsonColumn;
use crate::Error;
use crate::index::column_directory::{AttributeScope, AttributeType, ColumnEncoding};
use crate::layout::{ColumnLayout, ColumnSource, LeafColumn, LeafContent, LeafType};

/// Rows of a data page: what a point read must unpack of every column.
pub(crate) const PAGE_ROWS: usize = 4_096;
/// No dictionary of a row group comes near this, so none falls back to plain pages.
const DICTIONARY_LIMIT: usize = 1 << 30;
const DICTIONARY_ZSTD: i32 = 3;
/// Columns without a dictionary are mostly random IDs and times, in which a higher level searches for matches in vain.
const PLAIN_ZSTD: i32 = 1;
/// A number with more distinct values than this gets no dictionary.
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
            let column = &attr_table(columns, scope).columns[key];
            match kind {
                // Repeated for every span of its resource or scope, whatever their number.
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
    // Version 1 pages compress their null bits along with the values; version 2 pages keep them
    // uncompressed, which costs an eighth of a byte for each span and sparse column.
    let mut builder = WriterProperties::builder()
        .set_writer_version(WriterVersion::PARQUET_1_0)
        .set_created_by(format!(
            "takt block version {}",
            crate::meta::UNSTRIPED_VERSION
        ))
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

/// The encoding of a column without a dictionary.
fn non_dictionary_encoding(leaf: &LeafColumn) -> Encoding {
    match leaf.leaf_type {
        LeafType::U64 | LeafType::F64 => Encoding::BYTE_STREAM_SPLIT,
        LeafType::I64 => Encoding::DELTA_BINARY_PACKED,
        LeafType::Text => Encoding::DELTA_LENGTH_BYTE_ARRAY,
        LeafType::Id(_) | LeafType::U8 | LeafType::U32 => Encoding::PLAIN,
        LeafType::Bool => Encoding::RLE,
    }
}
