//! A common interface to the values of a column, whichever decoder produced them.

use arrow_array::cast::AsArray as _;
use arrow_array::types::{ArrowPrimitiveType, Int32Type};
use arrow_array::{Array, ArrayRef, FixedSizeBinaryArray};
use takt_trace::{Dict, NO_ROW};

use super::dictionary::DictionaryDecoder;

/// The decoded values of one column. Conversions return `None` if the type is wrong or a dictionary code is out of range.
pub(super) enum ColumnValues<'a> {
    Array(&'a ArrayRef),
    Dictionary(DictionaryDecoder),
}

impl<'a> ColumnValues<'a> {
    /// Returns the positions of the non-null rows. Call this method only once, because it may move them out.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "a row group has fewer than 2^32 rows"
    )]
    pub(super) fn take_rows(&mut self) -> Vec<u32> {
        match self {
            Self::Dictionary(coded) => coded.take_rows(),
            Self::Array(array) => match array.nulls() {
                Some(nulls) => nulls.valid_indices().map(|row| row as u32).collect(),
                None => (0..array.len() as u32).collect(),
            },
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        match self {
            Self::Dictionary(coded) => coded.len() == 0,
            Self::Array(array) => array.null_count() == array.len(),
        }
    }

    /// Returns the non-null values as numbers. `of` converts the bytes of a dictionary entry to a number.
    pub(super) fn into_numbers<T: ArrowPrimitiveType, const N: usize>(
        self,
        of: impl Fn([u8; N]) -> T::Native,
    ) -> Option<Vec<T::Native>> {
        match self {
            Self::Dictionary(coded) => coded.into_numbers(of),
            Self::Array(array) => {
                let numbers = array.as_primitive_opt::<T>()?.values();
                Some(map_non_null(array, |row| numbers[row]))
            }
        }
    }

    pub(super) fn into_bools(self) -> Option<Vec<bool>> {
        let flags = self.into_array()?.as_boolean_opt()?;
        Some(map_non_null(flags, |row| flags.value(row)))
    }

    /// Returns one ID of `N` bytes per row, converted with `of`. Null rows get an all-zero ID.
    pub(super) fn into_ids<const N: usize, T>(self, of: impl Fn([u8; N]) -> T) -> Option<Vec<T>> {
        let array: &FixedSizeBinaryArray = self.into_array()?.as_fixed_size_binary_opt()?;
        let ids = array.value_data().as_chunks().0.get(..array.len())?.iter();
        Some(match array.nulls() {
            None => ids.copied().map(of).collect(),
            Some(nulls) => {
                let id = |(id, is_there): (&[u8; N], bool)| if is_there { *id } else { [0; N] };
                ids.zip(nulls).map(id).map(of).collect()
            }
        })
    }

    /// Returns a dictionary code for each non-null row, and a dictionary with only the strings that those rows use.
    pub(super) fn into_strings(self) -> Option<(Vec<u32>, Dict)> {
        let array = match self {
            Self::Dictionary(coded) => return coded.into_strings(),
            Self::Array(array) => array,
        };
        if let Some(texts) = array.as_string_view_opt() {
            // The writer uses no dictionary only if most values are distinct.
            let values = map_non_null(texts, |row| texts.value(row).as_bytes());
            return Some(Dict::from_mostly_distinct(&values));
        }
        let array = array.as_dictionary_opt::<Int32Type>()?;
        let (keys, texts) = (array.keys().values(), array.values().as_string::<i32>());
        let (mut dict, mut renamed) = (Dict::default(), vec![NO_ROW; texts.len()]);
        let codes = map_non_null(array, |row| {
            let at = usize::try_from(keys[row]).unwrap_or(usize::MAX);
            if renamed[at] == NO_ROW {
                renamed[at] = dict.push(texts.value(at).as_bytes());
            }
            renamed[at]
        });
        Some((codes, dict))
    }

    fn into_array(self) -> Option<&'a ArrayRef> {
        match self {
            Self::Array(array) => Some(array),
            Self::Dictionary(_) => None,
        }
    }
}

/// Calls `of` with the index of each non-null row, and collects the results.
fn map_non_null<T>(array: &dyn Array, of: impl FnMut(usize) -> T) -> Vec<T> {
    let mut all = Vec::with_capacity(array.len() - array.null_count());
    match array.nulls() {
        Some(nulls) => all.extend(nulls.valid_indices().map(of)),
        None => all.extend((0..array.len()).map(of)),
    }
    all
}
