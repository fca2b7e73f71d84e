//! Encodes and decodes the primitives of the index: LEB128 varints, zigzag integers and length-prefixed bytes.
//!
//! The reader checks every stored count against the remaining input before it allocates memory.

use crate::Error;

#[derive(Debug, Default)]
pub(crate) struct ByteWriter(pub(crate) Vec<u8>);

impl ByteWriter {
    pub(crate) fn put_byte(&mut self, byte: u8) {
        self.0.push(byte);
    }

    pub(crate) fn put_varint(&mut self, number: u64) {
        takt_trace::wire::put_varint(&mut self.0, number);
    }

    pub(crate) fn put_usize(&mut self, size: usize) {
        self.put_varint(size as u64);
    }

    pub(crate) fn put_zigzag(&mut self, number: i64) {
        self.put_varint(((number << 1) ^ (number >> 63)).cast_unsigned());
    }

    pub(crate) fn put_raw(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    pub(crate) fn put_length_prefixed(&mut self, bytes: &[u8]) {
        self.put_usize(bytes.len());
        self.put_raw(bytes);
    }
}

#[derive(Debug)]
pub(crate) struct ByteReader<'a> {
    rest: &'a [u8],
    part: &'static str,
}

impl<'a> ByteReader<'a> {
    pub(crate) fn new(part: &'static str, bytes: &'a [u8]) -> Self {
        Self { rest: bytes, part }
    }

    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub(crate) fn corruption_error(&self, reason: &'static str) -> Error {
        Error::corrupt_index(self.part, reason)
    }

    pub(crate) fn read_raw(&mut self, length: usize) -> Result<&'a [u8], Error> {
        let (head, rest) = self
            .rest
            .split_at_checked(length)
            .ok_or_else(|| self.corruption_error("the data ends too early"))?;
        self.rest = rest;
        Ok(head)
    }

    pub(crate) fn read_array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        let (head, rest) = self
            .rest
            .split_first_chunk::<N>()
            .ok_or_else(|| self.corruption_error("the data ends too early"))?;
        self.rest = rest;
        Ok(*head)
    }

    pub(crate) fn read_byte(&mut self) -> Result<u8, Error> {
        Ok(self.read_array::<1>()?[0])
    }

    #[inline]
    pub(crate) fn read_varint(&mut self) -> Result<u64, Error> {
        // Fast path: most numbers fit in one byte.
        match self.rest {
            [byte, rest @ ..] if *byte < 0x80 => {
                self.rest = rest;
                Ok(u64::from(*byte))
            }
            _ => self
                .read_varint_fast()
                .map_or_else(|| self.read_varint_slow(), Ok),
        }
    }

    /// Reads a varint without branching on each byte. Returns `None` if it exceeds eight bytes, or fewer than eight bytes remain.
    #[inline]
    fn read_varint_fast(&mut self) -> Option<u64> {
        let word = u64::from_le_bytes(*self.rest.first_chunk()?);
        let last_bytes = !word & 0x8080_8080_8080_8080;
        if last_bytes == 0 {
            return None;
        }
        let bits = last_bytes.trailing_zeros() + 1;
        self.rest = &self.rest[bits as usize / 8..];
        // Remove the continuation bits by joining adjacent groups of 7 bits, then of 14 bits, then of 28 bits.
        let word = word & u64::MAX >> (64 - bits);
        let word = word & 0x007f_007f_007f_007f | (word & 0x7f00_7f00_7f00_7f00) >> 1;
        let word = word & 0x0000_3fff_0000_3fff | (word & 0x3fff_0000_3fff_0000) >> 2;
        Some(word & 0x0fff_ffff | (word & 0x0fff_ffff_0000_0000) >> 4)
    }

    fn read_varint_slow(&mut self) -> Result<u64, Error> {
        let mut number = 0;
        for (at, byte) in self.rest.iter().take(10).enumerate() {
            number |= u64::from(byte & 0x7f) << (7 * at);
            if *byte < 0x80 {
                if at == 9 && *byte > 1 {
                    return Err(self.corruption_error("a stored number is too large for its field"));
                }
                self.rest = &self.rest[at + 1..];
                return Ok(number);
            }
        }
        Err(self.corruption_error("a stored variable-length integer is incomplete"))
    }

    #[inline]
    pub(crate) fn read_varint32(&mut self) -> Result<u32, Error> {
        let number = self.read_varint()?;
        u32::try_from(number)
            .map_err(|_| self.corruption_error("a stored number is too large for its field"))
    }

    /// Skips `count` varints, eight bytes at a time.
    pub(crate) fn skip_varints(&mut self, mut count: usize) -> Result<(), Error> {
        while count >= 8
            && let Some((word, rest)) = self.rest.split_first_chunk()
        {
            // Each varint has one byte without the continuation bit. The multiplication adds up their flags.
            let last_bytes = !u64::from_le_bytes(*word) >> 7 & 0x0101_0101_0101_0101;
            count -= (last_bytes.wrapping_mul(0x0101_0101_0101_0101) >> 56) as usize;
            self.rest = rest;
        }
        while count > 0 {
            count -= usize::from(self.read_byte()? < 0x80);
        }
        Ok(())
    }

    #[inline]
    pub(crate) fn read_zigzag(&mut self) -> Result<i64, Error> {
        let number = self.read_varint()?;
        Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    /// Reads the length of a list whose items take at least `each` bytes. Fails if the remaining input is too short for it.
    pub(crate) fn read_list_length(&mut self, each: usize) -> Result<usize, Error> {
        let count = self.read_varint()?;
        let max = self.rest.len() / each.max(1);
        match usize::try_from(count) {
            Ok(count) if count <= max => Ok(count),
            _ => Err(self
                .corruption_error("a stored list declares more items than its data can contain")),
        }
    }

    pub(crate) fn read_length_prefixed(&mut self) -> Result<&'a [u8], Error> {
        let length = self.read_list_length(1)?;
        self.read_raw(length)
    }

    pub(crate) fn read_str(&mut self) -> Result<&'a str, Error> {
        let bytes = self.read_length_prefixed()?;
        std::str::from_utf8(bytes).map_err(|_| self.corruption_error("a string is not valid UTF-8"))
    }

    /// Reads `count` items by calling `take` for each. Unlike `collect`, it allocates the vector only once.
    pub(crate) fn read_list<T>(
        &mut self,
        count: usize,
        mut take: impl FnMut(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let mut all = Vec::with_capacity(count.min(self.remaining()));
        for _ in 0..count {
            all.push(take(self)?);
        }
        Ok(all)
    }

    /// Reads `count` varints. Those of one or two bytes take no unpredictable branch.
    pub(crate) fn read_varints32(&mut self, count: usize) -> Result<Vec<u32>, Error> {
        let mut numbers = Vec::with_capacity(count.min(self.remaining()));
        while numbers.len() < count {
            match *self.rest {
                [low, high, ..] if low & high < 0x80 => {
                    let has_two = u32::from(low >> 7);
                    numbers.push(u32::from(low & 0x7f) | (u32::from(high) * has_two) << 7);
                    self.rest = &self.rest[1 + has_two as usize..];
                }
                _ => numbers.push(self.read_varint32()?),
            }
        }
        Ok(numbers)
    }

    /// Reads `count` dictionary codes, and fails unless all are less than `limit`.
    pub(crate) fn read_codes(&mut self, count: usize, limit: usize) -> Result<Vec<u32>, Error> {
        let codes = self.read_varints32(count)?;
        self.check_codes(&codes, limit)?;
        Ok(codes)
    }

    /// Fails unless all dictionary codes are less than `limit`.
    pub(crate) fn check_codes(&self, codes: &[u32], limit: usize) -> Result<(), Error> {
        if codes.iter().all(|code| (*code as usize) < limit) {
            return Ok(());
        }
        Err(self.corruption_error("a value refers to a dictionary entry that does not exist"))
    }

    pub(crate) fn expect_end(self) -> Result<(), Error> {
        match self.rest {
            [] => Ok(()),
            _ => Err(self.corruption_error("there are unexpected bytes after the end of the data")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_every_length_come_back_before_other_data() {
        for bits in 0..64 {
            for number in [u64::MAX >> bits, 1 << bits, 0x9e37_79b9_7f4a_7c15 >> bits] {
                let mut out = ByteWriter::default();
                out.put_varint(number);
                out.put_raw(&[0xff; 9]);
                let mut input = ByteReader::new("test", &out.0);
                assert_eq!(
                    (input.read_varint().unwrap(), input.remaining()),
                    (number, 9)
                );
            }
        }
    }

    #[test]
    fn any_number_of_varints_can_be_skipped() {
        let numbers =
            Vec::from_iter((0..100_u32).map(|at| u64::MAX >> (at * at % 64) >> (at / 50 * 60)));
        let mut out = ByteWriter::default();
        numbers.iter().for_each(|it| out.put_varint(*it));
        for count in 0..=numbers.len() {
            let mut input = ByteReader::new("test", &out.0);
            input.skip_varints(count).unwrap();
            assert_eq!(input.read_varint().ok(), numbers.get(count).copied());
        }
        assert!(ByteReader::new("test", &out.0).skip_varints(101).is_err());
    }

    #[test]
    fn numbers_come_back_and_nothing_is_left() {
        let mut out = ByteWriter::default();
        for number in [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX] {
            out.put_varint(number);
            out.put_zigzag(number.cast_signed());
        }
        let mut input = ByteReader::new("test", &out.0);
        for number in [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX] {
            assert_eq!(input.read_varint().unwrap(), number);
            assert_eq!(input.read_zigzag().unwrap(), number.cast_signed());
        }
        input.expect_end().unwrap();
    }

    #[test]
    fn a_count_larger_than_what_is_left_is_refused_before_anything_is_allocated() {
        let mut out = ByteWriter::default();
        out.put_varint(u64::MAX);
        let error = ByteReader::new("test", &out.0)
            .read_list_length(1)
            .unwrap_err();
        assert_eq!(
            error.to_string(),
            "the index is damaged in `test`: a stored list declares more items than its data can contain"
        );
    }
}
