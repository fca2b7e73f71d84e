//! Reads the written pages with the `parquet` crate.

use parquet::column::reader::get_typed_column_reader;
use parquet::data_type::{BoolType, ByteArray, ByteArrayType, DataType, Int32Type, Int64Type};
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaDataReader};
use parquet::file::page_index::column_index::ColumnIndexMetaData;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;

use super::super::levels::ListElements;
use super::*;

const ROWS: u32 = 9_001;

fn random(seed: u32) -> u32 {
    let mixed = (seed ^ 0x5bd1_e995).wrapping_mul(0x9e37_79b9);
    (mixed ^ mixed >> 15).wrapping_mul(0x85eb_ca6b)
}

/// Returns a file with one column, and which of its pages have values.
fn write(field: &str, levels: Levels<'_>, values: &Values<'_>) -> (Bytes, Vec<bool>) {
    let schema = parse_message_type(&format!("message m {{ {field} }}")).unwrap();
    let mut file =
        SerializedFileWriter::new(Vec::new(), schema.into(), Default::default()).unwrap();
    let column = file.schema_descr().column(0);
    let chunk = ColumnChunk {
        rows: ROWS as usize,
        levels,
        values,
        zstd_level: Some(1),
    };
    let mut group = file.next_row_group().unwrap();
    let has_values = ColumnChunkWriter::default().append(&mut group, &column, &chunk);
    group.close().unwrap();
    (file.into_inner().unwrap().into(), has_values.unwrap())
}

/// Returns the values of the only column, and the repetition and definition level of each slot of a list.
fn read<T: DataType>(file: Bytes) -> (Vec<T::T>, Vec<(i16, i16)>) {
    let file = SerializedFileReader::new(file).unwrap();
    let column = file.get_row_group(0).unwrap().get_column_reader(0).unwrap();
    let (mut values, mut repetition, mut definition) = (Vec::new(), Vec::new(), Vec::new());
    let (def, rep) = (Some(&mut definition), Some(&mut repetition));
    let read = get_typed_column_reader::<T>(column).read_records(1 << 20, def, rep, &mut values);
    assert_eq!(read.unwrap().0, ROWS as usize);
    (values, repetition.into_iter().zip(definition).collect())
}

fn top_level(present: Option<&[u32]>) -> Levels<'_> {
    Levels {
        list: None,
        present,
        is_nullable: present.is_some(),
    }
}

#[test]
fn numbers_of_every_width_are_read_back() {
    // The second page has one value, and the third has none.
    let present = Vec::from_iter((0..4_000).filter(|row| row % 3 != 1).chain([5_000]));
    let levels = || top_level(Some(&present));
    for shift in 0..=32 {
        // Runs of different lengths alternate with single values.
        let number = |row: &u32| random(row / (1 + row / 50 % 3 * 10)).unbounded_shr(shift);
        let numbers = Vec::from_iter(present.iter().map(number));
        let values = Values::Dictionary(DictionaryValues::from_u32(numbers.clone().into()));
        let (file, has_values) = write("optional int32 a;", levels(), &values);
        assert_eq!(has_values, [false, true, true, false]);
        let expected = Vec::from_iter(numbers.iter().map(|it| it.cast_signed()));
        assert_eq!(read::<Int32Type>(file).0, expected);

        for scale in [1, 0x1_0000_0001] {
            let wide = numbers.iter().map(|it| i64::from(*it).wrapping_mul(scale));
            let wide = Vec::from_iter(wide);
            let (file, _) = write("optional int64 a;", levels(), &Values::Integers(&wide));
            assert_eq!(read::<Int64Type>(file).0, wide);
        }

        let bits = Values::Booleans(numbers.iter().map(|it| it % 2).collect());
        let (file, _) = write("optional boolean a;", levels(), &bits);
        let expected = Vec::from_iter(numbers.iter().map(|it| it % 2 == 1));
        assert_eq!(read::<BoolType>(file).0, expected);
    }
}

#[test]
fn lists_keep_their_levels_and_long_strings_end_a_page_early() {
    let mut dict = Dict::default();
    for length in [0, 1, 70, 300_000] {
        dict.push(&vec![b'x'; length]);
    }
    for (repetition, is_nullable) in [("required", false), ("optional", true)] {
        let (mut rows, mut present, mut expected) = (Vec::new(), Vec::new(), Vec::new());
        for row in 0..ROWS {
            let length = if row < 4_500 { random(row) >> 30 } else { 0 };
            expected.extend((length == 0).then_some((0, 0)));
            for at in 0..length {
                let item = u32::try_from(rows.len()).unwrap();
                let has_value = !is_nullable || item % 5 > 1;
                present.extend(has_value.then_some(item));
                expected.push((i16::from(at > 0), 1 + i16::from(is_nullable && has_value)));
                rows.push(row);
            }
        }
        let code = |at: u32| if (100..105).contains(&at) { 3 } else { at % 3 };
        let codes = Vec::from_iter((0..).take(present.len()).map(code));
        let list = ListElements::new(&rows);
        let levels = Levels {
            list: Some(&list),
            present: is_nullable.then_some(&present[..]),
            is_nullable,
        };
        let field = format!("repeated group list {{ {repetition} binary a; }}");
        let (file, has_values) = write(&field, levels, &Values::Texts(&codes, &dict));
        assert_eq!(has_values, [true, true, true, false]);
        let (texts, levels) = read::<ByteArrayType>(file);
        assert_eq!(levels, expected);
        let expected = codes.iter().map(|code| dict.get(*code));
        assert!(texts.iter().map(ByteArray::data).eq(expected));
    }
}

#[test]
fn times_have_unsigned_statistics_for_the_chunk_and_each_page() {
    let mut times = Vec::from_iter(7..7 + u64::from(ROWS));
    times[5_000] = u64::MAX;
    let values = Values::Words(times.clone().into());
    let (file, _) = write("required int64 a (UINT_64);", top_level(None), &values);
    let footer = ParquetMetaDataReader::new().with_page_index_policy(PageIndexPolicy::Required);
    let footer = footer.parse_and_finish(&file).unwrap();
    let expected = Statistics::int64(Some(7), Some(-1), None, Some(0), false);
    assert_eq!(footer.row_group(0).column(0).statistics(), Some(&expected));
    let index = footer.page_index_for_row_group(0);
    let Some(ColumnIndexMetaData::INT64(pages)) = index.column_index(0) else {
        panic!("the column has no index");
    };
    assert_eq!(pages.min_values(), [7, 4_103, 8_199]);
    assert_eq!(pages.max_values(), [4_102, -1, 9_007]);
    let read = read::<Int64Type>(file).0;
    assert!(read.into_iter().map(i64::cast_unsigned).eq(times));
}
