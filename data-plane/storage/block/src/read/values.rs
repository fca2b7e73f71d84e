//! Collects the values of a leaf column from its pages, and converts them to the types of span
//! columns. A conversion returns `None` if the type is wrong or a dictionary code is out of range.

use std::ops::Range;

use bytes::Bytes;
use takt_trace::{Dict, NO_ROW};

use super::encodings::{decode_byte_streams, decode_deltas};
use super::page::{Encoding, Page};
use super::rle;
use crate::layout::LeafType;

/// The non-null values of one leaf column.
#[derive(Debug)]
pub(super) enum ColumnValues {
    /// Dictionary codes, and the body of the dictionary page.
    Codes(Vec<u32>, Bytes),
    /// Booleans, as 0 and 1.
    Booleans(Vec<u32>),
    /// Integers, or the bit patterns of floating-point numbers.
    Numbers(Vec<u64>),
    /// Concatenated IDs.
    Ids(Vec<u8>),
    /// The bodies of pages, and for each string its page and its position there.
    Texts(Vec<Bytes>, Vec<(usize, Range<usize>)>),
}

/// The encoded values of a data page, and those of them that a read needs.
pub(super) struct PageValues<'a> {
    pub(super) page: &'a Page,
    /// The part of the page's body after the levels.
    pub(super) content: &'a [u8],
    pub(super) count: usize,
    /// The ascending positions of the values to keep, or `None` to keep all.
    pub(super) picks: Option<&'a [u32]>,
}

impl ColumnValues {
    /// Creates an empty list with capacity for `values` values.
    pub(super) fn new(leaf_type: LeafType, dictionary: Option<Bytes>, values: usize) -> Self {
        // Decoding writes codes in whole chunks, which can extend beyond the last value.
        let codes = || Vec::with_capacity(values + 32);

        match (leaf_type, dictionary) {
            (_, Some(dictionary)) => Self::Codes(codes(), dictionary),
            (LeafType::Bool, None) => Self::Booleans(codes()),
            (LeafType::Text, None) => Self::Texts(Vec::new(), Vec::with_capacity(values)),
            (LeafType::Id(size), None) => {
                Self::Ids(Vec::with_capacity(values * size.unsigned_abs() as usize))
            }
            (LeafType::U8 | LeafType::U32 | LeafType::U64 | LeafType::I64 | LeafType::F64, _) => {
                Self::Numbers(Vec::with_capacity(values))
            }
        }
    }

    /// Appends the values of a page. Returns `None` if the page is malformed.
    pub(super) fn append(&mut self, leaf_type: LeafType, from: &PageValues<'_>) -> Option<()> {
        match (self, from.page.encoding) {
            (Self::Codes(codes, _), Encoding::Dictionary) => {
                let (width, content) = from.content.split_first()?;
                from.pick(codes, |out| rle::decode(content, *width, from.count, out))
            }
            (Self::Booleans(bits), Encoding::Rle) => {
                let content = from.content.get(size_of::<u32>()..)?;
                from.pick(bits, |out| rle::decode(content, 1, from.count, out))
            }
            (Self::Numbers(numbers), Encoding::ByteStreamSplit) => {
                decode_byte_streams(from.content, from.count, from.picks, numbers)
            }
            (Self::Numbers(numbers), Encoding::Deltas) => from.pick(numbers, |out| {
                decode_deltas(from.content, from.count, out).map(drop)
            }),
            (Self::Numbers(numbers), Encoding::Plain) => {
                let size = leaf_type.plain_size()?;
                (from.content.len() == from.count * size).then_some(())?;
                from.pick(numbers, |out| {
                    let values = from.content.chunks_exact(size);
                    out.extend(values.map(|bytes| u64::from_le_bytes(rle::zero_pad(bytes))));
                    Some(())
                })
            }
            (Self::Ids(ids), Encoding::Plain) => append_ids(from, leaf_type.plain_size()?, ids),
            (Self::Texts(pages, texts), Encoding::DeltaLengths) => {
                let page = pages.len();
                pages.push(from.page.body.clone());
                from.pick(texts, |out| locate_texts(from, page, out))
            }
            _ => None,
        }
    }

    /// Returns the values as numbers. `convert` gets the bits of each, which has `SIZE` bytes in a
    /// dictionary.
    pub(super) fn into_numbers<const SIZE: usize, T>(
        self,
        convert: impl Fn(u64) -> T,
    ) -> Option<Vec<T>> {
        match self {
            Self::Numbers(numbers) => Some(shrink(numbers.into_iter().map(convert).collect())),
            Self::Codes(codes, dictionary) => {
                let entries = dictionary.as_chunks::<SIZE>().0;
                let number = |code: usize| u64::from_le_bytes(rle::zero_pad(&entries[code]));
                look_up_codes(codes, entries.len(), |code| convert(number(code)))
            }
            Self::Booleans(_) | Self::Ids(_) | Self::Texts(..) => None,
        }
    }

    pub(super) fn into_bools(self) -> Option<Vec<bool>> {
        let Self::Booleans(bits) = self else {
            return None;
        };
        Some(bits.iter().map(|bit| *bit != 0).collect())
    }

    /// Returns the values as IDs of `SIZE` bytes.
    pub(super) fn into_ids<const SIZE: usize, T>(
        self,
        convert: impl Fn([u8; SIZE]) -> T,
    ) -> Option<Vec<T>> {
        match self {
            Self::Ids(bytes) => Some(bytes.as_chunks().0.iter().copied().map(convert).collect()),
            Self::Codes(codes, dictionary) => {
                let entries = dictionary.as_chunks::<SIZE>().0;
                look_up_codes(codes, entries.len(), |code| convert(entries[code]))
            }
            Self::Booleans(_) | Self::Numbers(_) | Self::Texts(..) => None,
        }
    }

    /// Returns a code for each value, and the distinct strings in order of first use.
    pub(super) fn into_strings(self) -> Option<(Vec<u32>, Dict)> {
        let (codes, dict) = match self {
            Self::Codes(codes, dictionary) => used_strings(codes, &dictionary)?,
            // The writer uses no dictionary only if most values are distinct.
            Self::Texts(pages, texts) => {
                let texts = texts.into_iter().map(|(page, bytes)| &pages[page][bytes]);
                Dict::from_mostly_distinct(&Vec::from_iter(texts))
            }
            Self::Booleans(_) | Self::Numbers(_) | Self::Ids(_) => return None,
        };

        let is_text =
            dict.concatenated().is_ascii() || dict.iter().all(|text| str::from_utf8(text).is_ok());
        is_text.then_some((codes, dict))
    }
}

impl PageValues<'_> {
    /// Appends the wanted values to `out`. `decode` appends all values of the page to a list.
    fn pick<T: Clone>(
        &self,
        out: &mut Vec<T>,
        decode: impl FnOnce(&mut Vec<T>) -> Option<()>,
    ) -> Option<()> {
        let Some(picks) = self.picks else {
            return decode(out);
        };

        let mut all = Vec::new();
        decode(&mut all)?;
        out.extend(picks.iter().map(|at| all[*at as usize].clone()));
        Some(())
    }
}

fn append_ids(from: &PageValues<'_>, size: usize, out: &mut Vec<u8>) -> Option<()> {
    (from.content.len() == from.count * size).then_some(())?;

    match from.picks {
        None => out.extend_from_slice(from.content),
        Some(picks) => {
            for at in picks {
                out.extend_from_slice(&from.content[*at as usize * size..][..size]);
            }
        }
    }
    Some(())
}

/// Finds the strings of a page in the `DELTA_LENGTH_BYTE_ARRAY` encoding within its body.
fn locate_texts(
    from: &PageValues<'_>,
    page: usize,
    out: &mut Vec<(usize, Range<usize>)>,
) -> Option<()> {
    let mut lengths = Vec::new();
    let texts = decode_deltas(from.content, from.count, &mut lengths)?;

    let mut start = from.page.body.len() - texts.len();
    for length in lengths {
        let end = start.checked_add(usize::try_from(length).ok()?)?;
        out.push((page, start..end));
        start = end;
    }
    (start <= from.page.body.len()).then_some(())
}

/// Builds a dictionary of the strings that `codes` refer to, and renames the codes to match.
fn used_strings(codes: Vec<u32>, dictionary: &[u8]) -> Option<(Vec<u32>, Dict)> {
    let mut dict = Dict::default();
    let texts = dictionary_strings(dictionary);

    // Codes that count up from zero need no renaming. A filter reads a whole dictionary that way.
    if codes.iter().zip(0..).all(|(code, at)| *code == at) {
        let bytes = dictionary_strings(dictionary).take(codes.len());
        dict.reserve(codes.len(), bytes.map(<[u8]>::len).sum());
        for text in texts.take(codes.len()) {
            dict.push(text);
        }
        return (dict.len() == codes.len()).then_some((codes, dict));
    }

    let needed = codes.iter().max().map_or(0, |max| *max as usize + 1);
    let texts = Vec::from_iter(texts.take(needed));
    let mut renamed = vec![NO_ROW; texts.len()];
    let codes = look_up_codes(codes, texts.len(), |code| {
        if renamed[code] == NO_ROW {
            renamed[code] = dict.push(texts[code]);
        }
        renamed[code]
    })?;
    Some((codes, dict))
}

/// Returns the strings of a dictionary page, up to the first incomplete one.
pub(super) fn dictionary_strings(mut page: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = page.split_first_chunk()?;
        let text;
        (text, page) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        Some(text)
    })
}

/// Maps each code with `value`. Returns `None` if a code is `limit` or more. A 32-bit `T` reuses
/// the allocation of `codes`.
fn look_up_codes<T>(
    codes: Vec<u32>,
    limit: usize,
    mut value: impl FnMut(usize) -> T,
) -> Option<Vec<T>> {
    let max = codes.iter().copied().max();
    if max.is_some_and(|max| max as usize >= limit) {
        return None;
    }

    let values = codes.into_iter().map(|code| value(code as usize));
    Some(shrink(values.collect()))
}

/// Releases unused capacity, which would count toward a query's memory.
pub(super) fn shrink<T>(mut values: Vec<T>) -> Vec<T> {
    values.shrink_to_fit();
    values
}
