//! Finds the rows of a page whose dictionary codes pass a filter.

use fearless_simd::{Level, dispatch};

use crate::write::PAGE_ROWS;

/// The code that stands for a null row.
pub(super) const NULL_CODE: u32 = u32::MAX;

/// The codes of one column that pass a filter.
#[derive(Debug)]
pub(super) struct PassingCodes {
    /// Whether each code passes. In a nullable column, the last verdict is that of a null row.
    verdicts: Vec<bool>,
    /// The number of entries in the dictionary.
    entries: u32,
    /// The first passing code, and how far the last one is from it.
    first: u32,
    extent: u32,
}

impl PassingCodes {
    /// Returns `None` if no code passes.
    pub(super) fn new(verdicts: Vec<bool>, has_null: bool) -> Option<Self> {
        let first = u32::try_from(verdicts.iter().position(|it| *it)?).ok()?;
        let last = u32::try_from(verdicts.iter().rposition(|it| *it)?).ok()?;
        let last = if has_null && verdicts.last() == Some(&true) {
            NULL_CODE
        } else {
            last
        };
        Some(Self {
            entries: u32::try_from(verdicts.len() - usize::from(has_null)).ok()?,
            verdicts,
            first,
            extent: last - first,
        })
    }

    /// Estimates how many of `rows` rows pass, if `values` of them are not null and all codes are equally frequent.
    pub(super) fn estimate_rows(&self, values: u64, rows: u32) -> u64 {
        let passing = self.verdicts.iter().filter(|it| **it).count() as u64;
        let nulls = u64::from(rows).saturating_sub(values) * u64::from(self.passes_null());
        values.saturating_mul(passing) / self.verdicts.len() as u64 + nulls
    }

    pub(super) fn passes_null(&self) -> bool {
        self.first + self.extent == NULL_CODE
    }

    pub(super) fn passes_all(&self) -> bool {
        !self.verdicts.contains(&false)
    }

    /// Returns the positions of those `codes` of one page that pass, or `None` if a code is not in the dictionary.
    pub(super) fn positions<'a>(
        &self,
        codes: &[u32],
        buffer: &'a mut [u32; PAGE_ROWS],
    ) -> Option<&'a [u32]> {
        dispatch!(Level::new(), _simd => self.find(codes, buffer))
    }

    /// Is inlined into `dispatch!`, which compiles it for each instruction set.
    #[inline(always)]
    fn find<'a>(&self, codes: &[u32], buffer: &'a mut [u32; PAGE_ROWS]) -> Option<&'a [u32]> {
        const CHUNK: usize = 16;
        // Adding 1 turns the null code into 0.
        if codes
            .iter()
            .fold(0, |max, code| code.wrapping_add(1).max(max))
            > self.entries
        {
            return None;
        }
        let (last, mut count) = (self.verdicts.len() - 1, 0);
        // Write every position and advance only past those that pass, because a branch would be unpredictable.
        let mut test = |codes: &[u32], first: usize| {
            for (at, code) in (first..).zip(codes) {
                buffer[count % PAGE_ROWS] = u32::try_from(at % PAGE_ROWS).unwrap_or(0);
                count += usize::from(self.verdicts[(*code as usize).min(last)]);
            }
        };
        let (chunks, rest) = codes.as_chunks::<CHUNK>();
        for (at, chunk) in chunks.iter().enumerate() {
            // A few vector instructions rule out most chunks.
            if chunk.iter().fold(false, |any, code| {
                any | (code.wrapping_sub(self.first) <= self.extent)
            }) {
                test(chunk, at * CHUNK);
            }
        }
        test(rest, codes.len() - rest.len());
        Some(&buffer[..count])
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn exactly_the_passing_codes_are_found(verdicts: [bool; 6], codes in prop::collection::vec(0_u32..6, 0..100), has_null: bool) {
            let expected = Vec::from_iter((0..).zip(&codes).filter(|(_, code)| verdicts[**code as usize]).map(|(at, _)| at));
            let stored = Vec::from_iter(codes.iter().map(|code| if has_null && *code == 5 { NULL_CODE } else { *code }));
            let passing = PassingCodes::new(verdicts.to_vec(), has_null);
            prop_assert!(passing.iter().all(|it| it.positions(&[0, 6 - u32::from(has_null)], &mut [0; PAGE_ROWS]).is_none()));
            let found = passing.map(|it| it.positions(&stored, &mut [0; PAGE_ROWS]).unwrap().to_vec());
            prop_assert_eq!(found.unwrap_or_default(), expected);
        }
    }
}
