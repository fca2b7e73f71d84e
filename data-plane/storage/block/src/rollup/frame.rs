//! The frame around each part of a rollup: a signature, the compressed payload and a checksum.

use super::VERSION;
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::extent::compress_symbols;
use crate::zstd_pool::with_decompressor;

/// The CRC-32 of any frame, because a frame ends with the CRC-32 of its other bytes.
pub(super) const FRAME_CRC: u32 = 0x2144_df1c;
const HEADER_BYTES: usize = 28;
const LEVEL: i32 = 3;
/// A payload of up to this many bytes is accepted in a frame of any size.
const SMALL_PAYLOAD: usize = 1 << 20;
/// Maximum ratio of payload size to frame size, for payloads larger than `SMALL_PAYLOAD`.
const MAX_RATIO: usize = 64;
/// Maximum size of a decompressed payload, whatever the size of its frame.
const MAX_PAYLOAD: usize = 1 << 30;

pub(super) const COUNTS: RollupFrameFormat = RollupFrameFormat {
    name: "rollup",
    magic: *b"TAKTRUP\n",
    compress,
};
pub(super) const HISTOGRAMS: RollupFrameFormat = RollupFrameFormat {
    name: "rollup histograms",
    magic: *b"TAKTRUH\n",
    compress: compress_symbols,
};
pub(super) const DETAIL: RollupFrameFormat = RollupFrameFormat {
    name: "rollup detail",
    magic: *b"TAKTRUD\n",
    compress,
};
pub(super) const SUMMARY: RollupFrameFormat = RollupFrameFormat {
    name: "service summary",
    magic: *b"TAKTRUS\n",
    compress,
};

/// The frame format of one part of a rollup, or of a service summary.
pub(super) struct RollupFrameFormat {
    /// The part's name in error messages.
    pub(super) name: &'static str,
    magic: [u8; 8],
    compress: fn(&[u8]) -> Vec<u8>,
}

impl RollupFrameFormat {
    /// Compresses a payload and returns its frame.
    pub(super) fn encode_frame(&self, payload: &[u8]) -> Vec<u8> {
        let compressed = (self.compress)(payload);
        let mut out = ByteWriter::default();
        out.put_raw(&self.magic);
        out.put_raw(&VERSION.to_le_bytes());
        out.put_raw(&(payload.len() as u64).to_le_bytes());
        out.put_raw(&(compressed.len() as u64).to_le_bytes());
        out.put_raw(&compressed);
        out.0
            .resize(padded_body_bytes(payload.len(), compressed.len()), 0);
        let crc = crc32fast::hash(&out.0);
        out.put_raw(&crc.to_le_bytes());
        out.0
    }

    /// Checks a frame and returns its decompressed payload.
    pub(super) fn decode_frame(&self, frame: &[u8]) -> Result<Vec<u8>, Error> {
        let damaged = |reason: &'static str| Error::corrupt_index(self.name, reason);
        let (body, crc) = frame
            .split_last_chunk::<4>()
            .ok_or_else(|| damaged("the data ends too early"))?;
        let mut input = ByteReader::new(self.name, body);
        if input.read_array::<8>()? != self.magic {
            return Err(damaged("the data starts with the wrong signature"));
        }
        if u32::from_le_bytes(*crc) != crc32fast::hash(body) {
            return Err(damaged("its checksum does not match"));
        }
        if u32::from_le_bytes(input.read_array()?) != VERSION {
            return Err(damaged("this build does not support its format version"));
        }
        let (size, compressed) = (read_size(&mut input)?, read_size(&mut input)?);
        if size > max_payload_bytes(body.len()) {
            return Err(damaged("the declared uncompressed size is too large"));
        }
        let compressed = input.read_raw(compressed)?;
        with_decompressor(|zstd| zstd.decompress(compressed, size))
            .ok()
            .filter(|payload| payload.len() == size)
            .ok_or_else(|| damaged("the data does not decompress to its declared size"))
    }
}

fn compress(payload: &[u8]) -> Vec<u8> {
    zstd::bulk::compress(payload, LEVEL)
        .expect("the level is valid, and zstd sizes the output buffer")
}

/// Returns the size of a frame without its checksum. Readers reject a compression ratio above `MAX_RATIO`, so it may have padding.
fn padded_body_bytes(payload: usize, compressed: usize) -> usize {
    let body = compressed.saturating_add(HEADER_BYTES);
    match payload > max_payload_bytes(body) {
        true => payload.div_ceil(MAX_RATIO).max(body),
        false => body,
    }
}

/// Returns the frame at the start of `bytes`, or all of `bytes` if they are too short for it.
pub(super) fn first_frame(bytes: &[u8]) -> &[u8] {
    let frame = || {
        let mut sizes = ByteReader::new(COUNTS.name, bytes.get(12..)?);
        let body = padded_body_bytes(read_size(&mut sizes).ok()?, read_size(&mut sizes).ok()?);
        bytes.get(..body.checked_add(4)?)
    };
    frame().unwrap_or(bytes)
}

fn read_size(input: &mut ByteReader<'_>) -> Result<usize, Error> {
    let size = u64::from_le_bytes(input.read_array()?);
    Ok(usize::try_from(size).unwrap_or(usize::MAX))
}

/// Returns the largest payload that readers accept in a frame that has `body` bytes before its checksum.
fn max_payload_bytes(body: usize) -> usize {
    body.saturating_mul(MAX_RATIO)
        .clamp(SMALL_PAYLOAD, MAX_PAYLOAD)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Changes the bytes at `at` and repairs the checksum.
    fn patched(mut frame: Vec<u8>, at: usize, bytes: &[u8]) -> Vec<u8> {
        frame[at..at + bytes.len()].copy_from_slice(bytes);
        frame.truncate(frame.len() - 4);
        let crc = crc32fast::hash(&frame);
        frame.extend(crc.to_le_bytes());
        frame
    }

    #[test]
    fn a_payload_that_compresses_very_well_is_padded_and_can_be_read() {
        for size in [0, SMALL_PAYLOAD, SMALL_PAYLOAD + 1, 4 << 20] {
            let payload = vec![7; size];
            let frames = COUNTS.encode_frame(&payload).repeat(2);
            assert_eq!(crc32fast::hash(first_frame(&frames)), FRAME_CRC);
            let read = COUNTS.decode_frame(first_frame(&frames)).unwrap();
            assert!(read == payload, "{size}");
        }
    }

    #[test]
    fn a_wrong_header_is_rejected_even_if_the_checksum_matches() {
        let frame = COUNTS.encode_frame(&[7; 100]);
        for (at, value, message) in [
            (0, 1_u32, "wrong signature"),
            (8, 2, "format version"),
            (8, 4, "format version"),
            (12, 99, "does not decompress"),
            (12, 101, "does not decompress"),
            (12, 2 << 20, "too large"),
            (16, u32::MAX, "too large"),
            (20, 1000, "ends too early"),
        ] {
            let frame = patched(frame.clone(), at, &value.to_le_bytes());
            let error = COUNTS.decode_frame(&frame).unwrap_err().to_string();
            assert!(error.contains(message), "{error}");
        }
    }
}
