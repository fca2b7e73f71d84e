//! Checks that a block's metadata, index and Parquet footer are consistent, before the reader relies on them.

use bytes::Bytes;
use parquet::arrow::ArrowSchemaConverter;
use parquet::file::metadata::ParquetMetaData;

use crate::index::IndexFile;
use crate::index::groups::RowGroupMeta;
use crate::index::traces::BlockTraceTable;
use crate::layout::ColumnLayout;
use crate::meta::BlockMeta;
use crate::{Error, pages};

/// Minimum size of a row in the file: its span ID, which is stored uncompressed.
const ROW_BYTES: u64 = 8;

pub(super) fn check_index_and_footer(
    meta: &BlockMeta,
    index_file: &IndexFile,
    footer: &Bytes,
) -> Result<(), Error> {
    let header = &index_file.header;
    if header.block != meta.block {
        return Err(Error::corrupt_index(
            "header",
            "it belongs to another block",
        ));
    }
    if header.data_size != meta.size || header.tail_size != footer.len() as u64 {
        return Err(Error::Footer("its size does not match the index"));
    }
    if header.tail_crc != crc32fast::hash(footer) {
        return Err(Error::Footer("its checksum does not match"));
    }
    Ok(())
}

/// Checks that the row groups in the index match the footer and the trace table, and that the row count is plausible.
pub(super) fn check_row_groups(
    groups: &[RowGroupMeta],
    traces: &BlockTraceTable,
    parquet: &ParquetMetaData,
    layout: &ColumnLayout,
    meta: &BlockMeta,
) -> Result<(), Error> {
    let damaged = |reason| Err(Error::corrupt_index("groups", reason));
    if groups.len() != parquet.num_row_groups() {
        return damaged("the number of row groups does not match the footer");
    }
    let (mut trace, mut row) = (0_u64, 0_u64);
    for (group, parquet) in groups.iter().zip(parquet.row_groups()) {
        if i64::from(group.rows) != parquet.num_rows() {
            return damaged("the row count of a row group does not match the footer");
        }
        if group.pages.len() != layout.leaves.len() {
            return damaged("the columns of a row group do not match the column catalogue");
        }
        trace += u64::from(group.traces);
        row += u64::from(group.rows);
        let at = usize::try_from(trace).unwrap_or(usize::MAX);
        if traces.first.get(at).copied().map(u64::from) != Some(row) {
            return damaged("a row group does not end at a trace boundary");
        }
    }
    if row > meta.size / ROW_BYTES {
        return damaged("the row count is too large for the size of the data");
    }
    match trace == traces.len() as u64 && row == u64::from(traces.row_count()) {
        true => Ok(()),
        false => damaged("the row groups do not cover all traces"),
    }
}

/// Checks that the footer's schema matches `layout`, and that all pages lie within the file's data.
pub(super) fn check_footer(
    parquet: &ParquetMetaData,
    layout: &ColumnLayout,
    meta: &BlockMeta,
) -> Result<(), Error> {
    let schema = parquet.file_metadata().schema_descr();
    let expected = ArrowSchemaConverter::new()
        .convert(&layout.write_schema())
        .map_err(Error::FooterDecode)?;
    if schema.root_schema() != expected.root_schema() {
        return Err(Error::Footer("its columns do not match the index"));
    }
    for (at, group) in parquet.row_groups().iter().enumerate() {
        if group.num_columns() != layout.leaves.len() {
            return Err(Error::Footer("a row group is missing columns"));
        }
        for leaf in 0..layout.leaves.len() {
            pages::locate_pages(parquet, meta.parquet_metadata_range().start, at, leaf)?;
        }
    }
    Ok(())
}
