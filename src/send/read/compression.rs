//! Decompresses gzip and zstd files, and stops decompression bombs.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read, Take};

use flate2::bufread::MultiGzDecoder;

use super::FileReader;

pub(super) const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b, 0x08];

/// A file may always expand to this many bytes. Beyond that, `MAX_RATIO` applies.
const FREE_BYTES: u64 = 256 << 20;
const MAX_RATIO: u64 = 200;

/// A compressed file. The limit starts at `u64::MAX`, and only serves to count the bytes that were read.
type CountedFile = Take<BufReader<File>>;

/// A decoder that fails if its output is far larger than its input.
struct LimitedDecoder<D> {
    decoder: D,
    file_of: fn(&D) -> &CountedFile,
    output_bytes: u64,
}

/// Decompresses gzip or zstd, which it detects from the first bytes rather than the file name.
pub(super) fn decompress(mut file: BufReader<File>) -> io::Result<FileReader> {
    let start = file.fill_buf()?;
    if start.starts_with(GZIP_MAGIC) {
        let decoder = MultiGzDecoder::new(file.take(u64::MAX));
        Ok(limit_output(decoder, MultiGzDecoder::get_ref))
    } else if start.starts_with(ZSTD_MAGIC) {
        let decoder = zstd::Decoder::with_buffer(file.take(u64::MAX))?;
        Ok(limit_output(decoder, zstd::Decoder::get_ref))
    } else {
        Ok(Box::new(file))
    }
}

fn limit_output<D: Read + Send + 'static>(
    decoder: D,
    file_of: fn(&D) -> &CountedFile,
) -> FileReader {
    Box::new(BufReader::new(LimitedDecoder {
        decoder,
        file_of,
        output_bytes: 0,
    }))
}

impl<D: Read> Read for LimitedDecoder<D> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = match self.decoder.read(buffer) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                return Err(io::Error::other(
                    "the compressed file is truncated, or is still being written",
                ));
            }
            result => result?,
        };

        self.output_bytes += count as u64;
        let input_bytes = u64::MAX - (self.file_of)(&self.decoder).limit();
        if self.output_bytes > FREE_BYTES.max(input_bytes.saturating_mul(MAX_RATIO)) {
            return Err(io::Error::other(format!(
                "the file expands to more than {MAX_RATIO} times its size; if you trust it, decompress it first"
            )));
        }
        Ok(count)
    }
}
