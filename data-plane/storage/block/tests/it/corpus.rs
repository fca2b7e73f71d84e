//! A block of every released version, read for ever. `tests/corpus/<version>` never changes.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use parquet::file::metadata::ParquetMetaDataReader;
use takt_block::{BlockMeta, EncodedBlock};
use takt_trace::{Projection, SpanColumns};

use crate::round_trip::scan::assert_partial_reads;
use crate::spans::{flat, opened, read, read_stripes, shop, shop_stripes, write_striped};

/// What stands in the corpus of each version.
const TRACES: u8 = 30;

macro_rules! stored {
    ($version:literal) => {
        EncodedBlock {
            meta: BlockMeta::from_json(include_bytes!(concat!(
                "../corpus/",
                $version,
                "/meta.json"
            )))
            .unwrap(),
            data: Bytes::from_static(include_bytes!(concat!(
                "../corpus/",
                $version,
                "/data.parquet"
            ))),
            index: Bytes::from_static(include_bytes!(concat!("../corpus/", $version, "/index"))),
            blooms: Vec::new(),
        }
    };
}

#[test]
fn every_version_is_read() {
    for block in [stored!("1"), stored!("2")] {
        let opened = opened(&block);
        let spans = read(&opened, &block, &Projection::All);
        assert_eq!(flat(&spans), flat(&shop(TRACES)));
        assert_eq!(opened.trace_ids().len(), usize::from(TRACES));
        assert_eq!(
            opened.trace_table().summaries(&[0]).unwrap()[0].root_service,
            "web"
        );
    }
}

#[test]
fn any_column_of_every_version_is_read_at_any_rows() {
    for block in [stored!("1"), stored!("2"), with_row_groups()] {
        assert_partial_reads(&opened(&block), &block.data);
    }

    let striped = stored!("3");
    for stripe in read_stripes(&striped).unwrap() {
        let base = stripe.meta.takt.stripe.as_ref().unwrap().base;
        let data = striped.data.slice(usize::try_from(base).unwrap()..);
        assert_partial_reads(&stripe.opened, &data);
    }
}

/// Returns a block of version 2 with seven row groups, which has the spans of [`shop_with_reversed_spans`].
pub(crate) fn with_row_groups() -> EncodedBlock {
    stored!("2-row-groups")
}

/// Returns 25 traces, with two spans that end before they start.
pub(crate) fn shop_with_reversed_spans() -> SpanColumns {
    let mut spans = shop(25);
    for row in [3, 40] {
        spans.duration[row as usize] = 0;
        spans.ends_before.push(row, 5);
    }
    spans
}

/// Returns the striped block of the corpus. If `TAKT_RECORD_CORPUS` is set and the block is missing, `written` is stored first.
fn stored_striped(written: &EncodedBlock) -> EncodedBlock {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/corpus/3");
    if std::env::var_os("TAKT_RECORD_CORPUS").is_some() && !directory.exists() {
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("data.parquet"), &written.data).unwrap();
        fs::write(directory.join("index"), &written.index).unwrap();
        fs::write(directory.join("meta.json"), written.meta.to_json()).unwrap();
    }
    let file = |name: &str| fs::read(directory.join(name)).expect("the corpus has version 3");
    EncodedBlock {
        meta: BlockMeta::from_json(&file("meta.json")).unwrap(),
        data: file("data.parquet").into(),
        index: file("index").into(),
        blooms: Vec::new(),
    }
}

#[test]
fn version_3_is_read_and_the_writer_still_makes_it() {
    let (stripes, keys) = shop_stripes(TRACES);
    let written = write_striped(&stripes, &keys);
    let stored = stored_striped(&written);
    assert_eq!(stored.meta.takt.version, 3);
    assert_eq!(columns(&written), columns(&stored));
    let (then, now) = (
        read_stripes(&stored).unwrap(),
        read_stripes(&written).unwrap(),
    );
    assert_eq!(then.len(), stripes.len());
    for ((then, now), spans) in then.iter().zip(&now).zip(&stripes) {
        assert_eq!(flat(&then.spans), flat(spans));
        assert_eq!(
            then.opened.trace_table().summaries(&[0]).unwrap()[0].root_service,
            "web"
        );
        assert_eq!(then.meta.takt.filter, now.meta.takt.filter);
        // The stored block has rollups of version 1, which readers ignore.
        assert!(then.rollup.is_none());
        let cells = &now.rollup.as_ref().unwrap().cells;
        let counted: u64 = cells.iter().map(|(_, cell)| cell.total().count).sum();
        assert_eq!(counted, spans.len() as u64);
    }
}

/// Returns how each column is stored, sorted, because the order of attribute columns is free.
fn columns(block: &EncodedBlock) -> Vec<String> {
    let footer = ParquetMetaDataReader::new().parse_and_finish(&block.data);
    let footer = footer.unwrap();
    let columns = footer.row_groups().iter().flat_map(|group| group.columns());
    let columns = columns.map(|column| {
        let encodings: Vec<_> = column.encodings().collect();
        let packed = column.compression();
        format!("{:?} {packed} {encodings:?}", column.column_descr())
    });
    let mut columns = Vec::from_iter(columns);
    columns.sort();
    columns
}
