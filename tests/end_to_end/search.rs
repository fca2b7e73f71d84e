//! Searches stored bytes for a text, through every encoding in which Takt stores data.
//!
//! Protobuf, redb and Takt's own formats keep a text's bytes together, so they need no decoder. A
//! plain search also covers the pages that redb has freed.

use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};
use bytes::Bytes;
use memchr::memmem;
use parquet::file::reader::{FileReader as _, SerializedFileReader};

const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b, 0x08];
const PARQUET_MAGIC: &[u8] = b"PAR1";
/// The start of a JSON escape for a character below 256. Two hexadecimal digits follow.
const JSON_ESCAPE: &[u8] = br"\u00";

/// Some bytes, and everything that can be decoded from them.
pub(super) struct Decoded(Vec<Bytes>);

impl Decoded {
    pub(super) fn new(bytes: impl Into<Bytes>) -> Self {
        let mut layers = Vec::new();
        let mut pending = vec![bytes.into()];
        while let Some(layer) = pending.pop() {
            pending.extend(zstd_frames(&layer));
            pending.extend(gzip_members(&layer));
            pending.extend(parquet_pages(&layer));
            layers.extend(without_json_escapes(&layer));
            layers.push(layer);
        }
        Self(layers)
    }

    pub(super) fn contains(&self, text: impl AsRef<[u8]>) -> bool {
        spellings(text.as_ref()).iter().any(|spelling| {
            let finder = memmem::Finder::new(spelling);
            self.0.iter().any(|layer| finder.find(layer).is_some())
        })
    }
}

/// Reads all files below `dir`. Skips those that a running server deletes meanwhile.
pub(super) fn read_files(dir: &Path) -> Vec<(PathBuf, Decoded)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            files.extend(read_files(&path));
        } else if let Ok(bytes) = fs::read(&path) {
            files.push((path, Decoded::new(bytes)));
        }
    }
    files
}

/// Returns `text`, and its forms inside Base64. The form depends on the number of bytes before the
/// text, and omits the characters that also encode a neighbouring byte.
fn spellings(text: &[u8]) -> Vec<Vec<u8>> {
    let mut spellings = vec![text.to_vec()];
    for offset in 0..3_usize {
        let shifted = [&[0; 2][..offset], text].concat();
        let own_characters = (8 * offset).div_ceil(6)..8 * shifted.len() / 6;
        for alphabet in [&BASE64_STANDARD_NO_PAD, &BASE64_URL_SAFE_NO_PAD] {
            let encoded = alphabet.encode(&shifted).into_bytes();
            spellings.push(encoded[own_characters.clone()].to_vec());
        }
    }
    spellings.dedup();
    spellings
}

/// Decompresses the Zstandard frames at any position. A truncated frame yields its readable part.
fn zstd_frames(bytes: &[u8]) -> Vec<Bytes> {
    let decompress = |start: usize| {
        let mut content = Vec::new();
        let decoder = zstd::Decoder::with_buffer(&bytes[start..]).unwrap();
        let _not_always_a_frame = decoder.single_frame().read_to_end(&mut content);
        Bytes::from(content)
    };
    let starts = memmem::find_iter(bytes, ZSTD_MAGIC);
    starts.map(decompress).collect()
}

fn gzip_members(bytes: &[u8]) -> Vec<Bytes> {
    let decompress = |start: usize| {
        let mut content = Vec::new();
        let mut decoder = flate2::bufread::GzDecoder::new(&bytes[start..]);
        let _not_always_a_member = decoder.read_to_end(&mut content);
        Bytes::from(content)
    };
    let starts = memmem::find_iter(bytes, GZIP_MAGIC);
    starts.map(decompress).collect()
}

/// Decompresses the pages of a Parquet file. Tempo's formats use Snappy, which has no magic number.
fn parquet_pages(bytes: &Bytes) -> Vec<Bytes> {
    if !bytes.starts_with(PARQUET_MAGIC) {
        return Vec::new();
    }
    let Ok(file) = SerializedFileReader::new(bytes.clone()) else {
        return Vec::new();
    };

    let mut pages = Vec::new();
    for group in (0..file.num_row_groups()).flat_map(|at| file.get_row_group(at)) {
        for column in (0..group.num_columns()).flat_map(|at| group.get_column_page_reader(at)) {
            let readable = column.map_while(Result::ok);
            pages.extend(readable.map(|page| page.buffer().clone()));
        }
    }
    pages
}

/// Replaces escapes such as `\u0040`, also in JSON that is nested in a JSON string. Returns `None`
/// if there are none.
fn without_json_escapes(bytes: &[u8]) -> Option<Bytes> {
    let mut plain = Vec::new();
    let mut copied = 0;
    for start in memmem::find_iter(bytes, JSON_ESCAPE) {
        let digits = start + JSON_ESCAPE.len()..start + JSON_ESCAPE.len() + 2;
        let Some(Ok(character)) = bytes.get(digits.clone()).map(const_hex::decode) else {
            continue;
        };

        plain.extend_from_slice(&bytes[copied..start]);
        while plain.last() == Some(&b'\\') {
            plain.pop();
        }
        plain.extend(character);
        copied = digits.end;
    }
    (copied > 0).then(|| [&plain[..], &bytes[copied..]].concat().into())
}

mod tests {
    use std::io::Write as _;
    use std::sync::Arc;

    use arrow_array::{ArrayRef, RecordBatch, StringArray};
    use base64::Engine as _;
    use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE};
    use flate2::write::GzEncoder;
    use memchr::memmem;
    use parquet::arrow::ArrowWriter;
    use parquet::basic::Compression;
    use parquet::file::properties::{EnabledStatistics, WriterProperties};

    use super::Decoded;

    const TEXT: &str = "ada?byron>>@example.com";

    /// Returns a value with both halves of the text before it, so that a compressor replaces the
    /// text with references to them.
    fn compressible() -> String {
        let (first, second) = TEXT.split_at(TEXT.len() / 2);
        format!("{first}, {second}, {TEXT}, {}", "x".repeat(200))
    }

    fn zstd_frame(bytes: &[u8]) -> Vec<u8> {
        zstd::encode_all(bytes, 0).unwrap()
    }

    fn gzip_member(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    fn snappy_parquet(value: &str) -> Vec<u8> {
        let column: ArrayRef = Arc::new(StringArray::from(vec![value]));
        let batch = RecordBatch::try_from_iter([("name", column)]).unwrap();
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .set_statistics_enabled(EnabledStatistics::None)
            .build();
        let mut file = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties)).unwrap();
        file.write(&batch).unwrap();
        file.into_inner().unwrap()
    }

    fn after_header(bytes: &[u8]) -> Vec<u8> {
        [&b"header"[..], bytes, &b"trailer"[..]].concat()
    }

    #[test]
    fn the_search_finds_a_text_that_an_encoding_hides() {
        let value = compressible();
        let frame = after_header(&zstd_frame(value.as_bytes()));
        let mut cases = vec![
            ("nested zstd", after_header(&zstd_frame(&frame.repeat(9)))),
            ("zstd", frame),
            ("gzip", after_header(&gzip_member(value.as_bytes()))),
            ("Snappy in Parquet", snappy_parquet(&value)),
            ("JSON", TEXT.replace('@', r"\u0040").into_bytes()),
            ("JSON in JSON", TEXT.replace('>', r"\\u003E").into_bytes()),
        ];
        for before in ["", "a", "ab"] {
            let padded = format!("{before}{TEXT}!");
            cases.push(("Base64", BASE64_STANDARD.encode(&padded).into_bytes()));
            cases.push(("URL-safe", BASE64_URL_SAFE.encode(&padded).into_bytes()));
        }

        for (encoding, bytes) in cases {
            assert_eq!(memmem::find(&bytes, TEXT.as_bytes()), None, "{encoding}");
            let decoded = Decoded::new(bytes);
            assert!(decoded.contains(TEXT), "{encoding}");
            assert!(!decoded.contains("ada?byron>>@example.org"), "{encoding}");
        }
    }
}
