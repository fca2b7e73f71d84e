//! A block of every released version, read for ever. `tests/corpus/<version>` never changes.

#![expect(clippy::unwrap_used, reason = "tests stop at the first surprise")]

mod spans;

use bytes::Bytes;
use parquet::file::metadata::ParquetMetaDataReader;
use spans::{flat, opened, read, shop, spec};
use takt_block::{Encoded, Meta, Spec, write};
use takt_trace::Projection;

/// What stands in the corpus of each version.
const TRACES: u8 = 30;

macro_rules! stored {
    ($version:literal) => {
        Encoded {
            meta: Meta::from_json(include_bytes!(concat!("corpus/", $version, "/meta.json")))
                .unwrap(),
            data: Bytes::from_static(include_bytes!(concat!(
                "corpus/",
                $version,
                "/data.parquet"
            ))),
            index: Bytes::from_static(include_bytes!(concat!("corpus/", $version, "/index"))),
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
        assert_eq!(opened.traces(), usize::from(TRACES));
        assert_eq!(opened.summary(0).unwrap().root_service, "web");
    }
}

/// Fresh blocks are of version 1, merged ones of version 2: the stored block and one written now hold the same.
#[test]
fn the_writer_still_makes_what_the_corpus_holds() {
    for (compaction_level, stored) in [(0, stored!("1")), (1, stored!("2"))] {
        let spec = Spec {
            compaction_level,
            ..spec()
        };
        let block = write(&shop(TRACES), &spec).unwrap();
        assert_eq!(columns(&block), columns(&stored));
        assert_eq!(
            flat(&read(&opened(&block), &block, &Projection::All)),
            flat(&read(&opened(&stored), &stored, &Projection::All))
        );
    }
}

/// How each column is stored.
fn columns(block: &Encoded) -> Vec<String> {
    let footer = ParquetMetaDataReader::new().parse_and_finish(&block.data);
    let footer = footer.unwrap();
    let columns = footer.row_groups().iter().flat_map(|group| group.columns());
    let columns = columns.map(|column| {
        let encodings: Vec<_> = column.encodings().collect();
        let packed = column.compression();
        format!("{:?} {packed} {encodings:?}", column.column_descr())
    });
    columns.collect()
}
