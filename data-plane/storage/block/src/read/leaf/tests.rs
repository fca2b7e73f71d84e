//! Decodes pages that the `parquet` crate writes, as earlier releases did, and malformed pages.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DataType, DoubleType, FixedLenByteArray,
    FixedLenByteArrayType, Int32Type, Int64Type,
};
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaDataReader};
use parquet::file::properties::{WriterProperties, WriterVersion};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::LeafReader;
use crate::FetchedRanges;
use crate::index::column_directory::{AttributeScope, AttributeType};
use crate::index::groups::PageInfo;
use crate::layout::LeafType;
use crate::pages::locate_pages;
use crate::read::encodings::{decode_byte_streams, decode_deltas};
use crate::read::passing_codes::PassingCodes;
use crate::read::plan::{PlannedContent, PlannedLeaf};
use crate::read::rle;
use crate::read::rows::RowSelection;
use crate::read::values::ColumnValues;
use crate::scan::column::StoredColumn;

fn random(seed: u32) -> u32 {
    let mixed = (seed ^ 0x5bd1_e995).wrapping_mul(0x9e37_79b9);
    (mixed ^ mixed >> 15).wrapping_mul(0x85eb_ca6b)
}

/// The form of a column with about three pages.
#[derive(Debug, Clone, Copy)]
struct Shape {
    rows: u32,
    leaf_type: LeafType,
    /// `None` stands for a dictionary.
    encoding: Option<Encoding>,
    is_nullable: bool,
    is_list: bool,
    is_compressed: bool,
}

struct WrittenColumn {
    leaf: PlannedLeaf,
    file: Bytes,
    /// The row of each value, and the number of its element there.
    places: Vec<(u32, u32)>,
}

impl Shape {
    fn all(rows: u32, leaf_type: LeafType, encoding: Option<Encoding>) -> [Self; 4] {
        [(false, false), (true, false), (false, true), (true, true)].map(
            |(is_nullable, is_list)| Self {
                rows,
                leaf_type,
                encoding,
                is_nullable,
                is_list,
                is_compressed: is_nullable != is_list,
            },
        )
    }

    fn schema(self) -> String {
        let repetition = if self.is_nullable {
            "optional"
        } else {
            "required"
        };
        let physical = match self.leaf_type {
            LeafType::Id(_) => "fixed_len_byte_array(8)",
            LeafType::U8 | LeafType::U32 => "int32",
            LeafType::U64 | LeafType::I64 => "int64",
            LeafType::F64 => "double",
            LeafType::Bool => "boolean",
            LeafType::Text => "binary",
        };

        if self.is_list {
            format!("message m {{ repeated group list {{ {repetition} {physical} a; }} }}")
        } else {
            format!("message m {{ {repetition} {physical} a; }}")
        }
    }

    fn properties(self) -> WriterProperties {
        let mut builder = WriterProperties::builder()
            .set_writer_version(WriterVersion::PARQUET_1_0)
            .set_data_page_row_count_limit(self.rows as usize / 3)
            .set_write_batch_size(10)
            .set_dictionary_enabled(self.encoding.is_none());
        if let Some(encoding) = self.encoding {
            builder = builder.set_encoding(encoding);
        }
        if self.is_compressed {
            builder = builder.set_compression(Compression::ZSTD(ZstdLevel::default()));
        }
        builder.build()
    }

    /// Writes a file with one column. `value` returns the value with a number.
    fn write<T: DataType>(self, value: impl Fn(u32) -> T::T) -> WrittenColumn {
        let mut places = Vec::new();
        let mut definitions = Vec::new();
        let mut repetitions = Vec::new();
        for row in 0..self.rows {
            let length = if self.is_list { random(row) >> 30 } else { 1 };
            if length == 0 {
                definitions.push(0);
                repetitions.push(0);
            }

            for element in 0..length {
                // Runs of nulls alternate with scattered ones.
                let is_null =
                    self.is_nullable && (row / 20 % 4 == 1 || random(row + element) >> 30 == 1);
                places.extend((!is_null).then_some((row, element)));
                definitions.push(i16::from(self.is_list) + i16::from(self.is_nullable && !is_null));
                repetitions.push(i16::from(element > 0));
            }
        }

        let schema = Arc::new(parse_message_type(&self.schema()).unwrap());
        let properties = Arc::new(self.properties());
        let mut file = SerializedFileWriter::new(Vec::new(), schema, properties).unwrap();
        let mut group = file.next_row_group().unwrap();
        let mut column = group.next_column().unwrap().unwrap();
        let values = Vec::from_iter((0..).take(places.len()).map(value));
        let written = column.typed::<T>().write_batch(
            &values,
            (self.is_list || self.is_nullable).then_some(&definitions[..]),
            self.is_list.then_some(&repetitions[..]),
        );
        written.unwrap();
        column.close().unwrap();
        group.close().unwrap();

        let file = Bytes::from(file.into_inner().unwrap());
        WrittenColumn {
            leaf: self.plan(&file, places.len()),
            file,
            places,
        }
    }

    fn plan(self, file: &Bytes, value_count: usize) -> PlannedLeaf {
        let footer = ParquetMetaDataReader::new().with_page_index_policy(PageIndexPolicy::Optional);
        let footer = footer.parse_and_finish(file).unwrap();
        let pages = locate_pages(&footer, file.len() as u64, 0, 0).unwrap();
        let infos = Vec::from_iter(pages.iter().map(|_| PageInfo {
            crc: 0,
            has_values: true,
        }));

        PlannedLeaf {
            scope: if self.is_list {
                AttributeScope::Event
            } else {
                AttributeScope::Span
            },
            content: PlannedContent::Attribute("a".to_owned(), AttributeType::Int),
            leaf_type: self.leaf_type,
            is_nullable: self.is_nullable,
            is_unnamed: false,
            value_count,
            stored: StoredColumn::from_pages(&pages, &infos, self.is_compressed),
        }
    }
}

/// Checks columns of every shape. `expected` returns the value with a number, and `store` converts
/// it to its Parquet type.
fn assert_decodes<T: DataType, V: PartialEq + Debug>(
    leaf_type: LeafType,
    encoding: Option<Encoding>,
    expected: impl Fn(u32) -> V,
    store: impl Fn(V) -> T::T,
    convert: impl Fn(ColumnValues) -> Option<Vec<V>>,
) {
    const ROWS: u32 = 600;

    for shape in Shape::all(ROWS, leaf_type, encoding) {
        let column = shape.write::<T>(|at| store(expected(at)));
        let data = FetchedRanges::from_whole_file(column.file.clone());
        assert!(column.leaf.stored.pages.len() > 1);

        let selections = [
            Vec::from_iter(0..ROWS),
            Vec::from_iter(150..450),
            Vec::from_iter((0..ROWS).step_by(7)),
            vec![ROWS - 1],
            Vec::new(),
        ];
        for rows in selections {
            let mut positions = Vec::new();
            let mut elements = Vec::new();
            let mut values = Vec::new();
            for (at, (row, element)) in (0..).zip(&column.places) {
                if let Ok(position) = rows.binary_search(row) {
                    let position = u32::try_from(position).unwrap();
                    positions.extend((shape.is_nullable || shape.is_list).then_some(position));
                    elements.extend(shape.is_list.then_some(*element));
                    values.push(expected(at));
                }
            }

            let selection = RowSelection::new(ROWS, Some(rows));
            let found = LeafReader::new(&column.leaf, &data)
                .decode(&selection)
                .unwrap();
            assert_eq!(found.positions, positions, "{shape:?}");
            assert_eq!(found.elements, elements, "{shape:?}");
            assert_eq!(convert(found.values), Some(values), "{shape:?}");
        }
    }
}

/// Returns a number of at most `bits` bits. Runs alternate with single values.
fn number(at: u32, bits: u32) -> u64 {
    let seed = if at / 50 % 3 == 1 { at / 25 } else { at };
    let word = u64::from(random(seed)) << 32 | u64::from(random(!seed));
    word.unbounded_shr(64 - bits)
}

fn text(at: u32) -> String {
    "é".repeat(usize::try_from(number(at, 5)).unwrap())
}

fn to_texts(values: ColumnValues) -> Option<Vec<String>> {
    let (codes, dict) = values.into_strings()?;
    Some(codes.iter().map(|it| dict.text(*it).to_owned()).collect())
}

#[test]
fn integers_of_every_width_are_decoded() {
    let deltas =
        [0, 1, 7, 8, 31, 33, 57, 63, 64].map(|bits| (Some(Encoding::DELTA_BINARY_PACKED), bits));
    let others = [
        (None, 0),
        (None, 1),
        (None, 5),
        (None, 64),
        (Some(Encoding::BYTE_STREAM_SPLIT), 64),
    ];

    for (encoding, bits) in deltas.into_iter().chain(others) {
        assert_decodes::<Int64Type, u64>(
            LeafType::I64,
            encoding,
            |at| number(at, bits),
            u64::cast_signed,
            |values| values.into_numbers::<8, _>(|it| it),
        );
    }
}

#[test]
fn every_other_type_is_decoded() {
    for encoding in [None, Some(Encoding::PLAIN)] {
        assert_decodes::<Int32Type, u32>(
            LeafType::U32,
            encoding,
            random,
            u32::cast_signed,
            |values| values.into_numbers::<4, _>(|it| u32::try_from(it).unwrap()),
        );
    }
    for encoding in [None, Some(Encoding::BYTE_STREAM_SPLIT)] {
        let bits = |at: u32| (f64::from(random(at)) / 3.0).to_bits();
        assert_decodes::<DoubleType, u64>(
            LeafType::F64,
            encoding,
            bits,
            f64::from_bits,
            |values| values.into_numbers::<8, _>(|it| it),
        );
    }
    for encoding in [None, Some(Encoding::DELTA_LENGTH_BYTE_ARRAY)] {
        let store = |text: String| ByteArray::from(text.into_bytes());
        assert_decodes::<ByteArrayType, String>(LeafType::Text, encoding, text, store, to_texts);
    }

    assert_decodes::<BoolType, bool>(
        LeafType::Bool,
        Some(Encoding::RLE),
        |at| number(at, 1) == 1,
        |flag| flag,
        ColumnValues::into_bools,
    );
    assert_decodes::<FixedLenByteArrayType, [u8; 8]>(
        LeafType::Id(8),
        Some(Encoding::PLAIN),
        |at| number(at, 64).to_le_bytes(),
        |id| FixedLenByteArray::from(id.to_vec()),
        |values| values.into_ids::<8, _>(|id| id),
    );
}

#[test]
fn a_changed_byte_of_a_page_never_causes_a_panic_or_a_value_without_a_row() {
    const ROWS: u32 = 30;

    let mut columns = Vec::new();
    for encoding in [None, Some(Encoding::DELTA_LENGTH_BYTE_ARRAY)] {
        for shape in Shape::all(ROWS, LeafType::Text, encoding) {
            let shape = Shape {
                is_compressed: false,
                ..shape
            };
            columns.push(
                shape.write::<ByteArrayType>(|at| ByteArray::from(vec![b'x'; at as usize % 3])),
            );
        }
    }

    let selection = RowSelection::new(ROWS, Some(Vec::from_iter(5..ROWS)));
    let passing = PassingCodes::new(vec![true, false, true], false).unwrap();
    let mut rejected = 0;
    for column in &columns {
        let end = column.leaf.stored.chunks.last().unwrap().range().end;
        for at in 0..usize::try_from(end).unwrap() {
            for bits in [0x01, 0x20, 0xff] {
                let mut file = column.file.to_vec();
                file[at] ^= bits;
                let data = FetchedRanges::from_whole_file(file.into());
                let reader = LeafReader::new(&column.leaf, &data);

                if reader.has_codes() {
                    let found = reader.filter(&selection, &passing, |_| true);
                    assert!(found.is_none_or(|it| it.positions.len() == it.codes.len()));
                }
                let Some(found) = reader.decode(&selection) else {
                    rejected += 1;
                    continue;
                };

                let is_dense = !column.leaf.is_nullable && !column.leaf.is_in_list();
                let count = if is_dense {
                    selection.len()
                } else {
                    found.positions.len()
                };
                assert!(
                    found
                        .positions
                        .iter()
                        .all(|it| (*it as usize) < selection.len())
                );
                assert!(to_texts(found.values).is_none_or(|it| it.len() == count));
            }
        }
    }
    assert!(rejected > 0);
}

#[test]
fn a_code_without_a_value_and_invalid_text_are_rejected() {
    let read = |dictionary: &'static [u8], code: u32| {
        to_texts(ColumnValues::Codes(vec![code], dictionary.into()))
    };

    assert_eq!(
        read(b"\x01\0\0\0a\x01\0\0\0b", 1),
        Some(vec!["b".to_owned()])
    );
    assert_eq!(read(b"\x01\0\0\0a", 1), None);
    assert_eq!(read(b"\x01\0\0\0\xff", 0), None);
    assert_eq!(read(b"\x02\0\0\0a", 0), None);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(512) })]

    #[test]
    fn any_bytes_are_rejected_or_give_the_requested_number_of_values(
        bytes in prop::collection::vec(prop_oneof![0_u8..12, any::<u8>()], 0..200),
        width in 0_u8..34,
        count in 0_u8..100,
    ) {
        let length = usize::from(count);

        let mut codes = Vec::new();
        let result = rle::decode(&bytes, width, length, &mut codes);
        prop_assert!(result.is_none() || codes.len() == length);

        let mut rows = Vec::new();
        rle::decode_non_null_rows(&bytes, count.into(), &mut rows);
        rle::for_each_nonzero_level(&bytes, 2, length, |row, _| rows.push(row));
        prop_assert!(rows.iter().all(|row| *row < u32::from(count)));

        // The header says that a block has 16 values in two miniblocks.
        let page = [&[16, 2, count][..], &bytes[..]].concat();
        let mut numbers = Vec::new();
        let result = decode_deltas(&page, length, &mut numbers);
        prop_assert!(result.is_none() || numbers.len() == length);

        let result = decode_byte_streams(&bytes, length, None, &mut numbers);
        prop_assert_eq!(result.is_some(), bytes.len() == 8 * length);
    }
}
