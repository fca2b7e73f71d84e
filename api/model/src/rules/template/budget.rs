//! Limits on the time and memory of one expansion.
//!
//! The limits grow with the template and the labels. A rule expands its templates for thousands of
//! series, so fixed limits would either reject long labels or let a short loop fill the memory.

use std::collections::BTreeMap;

use super::error::ExpandError;

const BASE_OUTPUT_BYTES: usize = 1 << 10;
const OUTPUT_BYTES_PER_INPUT_BYTE: usize = 8;
const BASE_WORK: usize = 20_000;
const WORK_PER_INPUT_BYTE: usize = 64;
/// The work of one expression or iteration, apart from the text that it handles.
pub(super) const STEP: usize = 16;

#[derive(Debug)]
pub(super) struct Budget {
    max_output_bytes: usize,
    /// One unit is about the work of reading or writing one byte.
    remaining_work: usize,
}

impl Budget {
    pub(super) fn new(template: &str, labels: &BTreeMap<String, String>) -> Self {
        let input_bytes = template.len() + label_bytes(labels);
        Self {
            max_output_bytes: BASE_OUTPUT_BYTES + OUTPUT_BYTES_PER_INPUT_BYTE * input_bytes,
            remaining_work: BASE_WORK + WORK_PER_INPUT_BYTE * input_bytes,
        }
    }

    pub(super) fn spend(&mut self, work: usize) -> Result<(), ExpandError> {
        let remaining = self.remaining_work.checked_sub(work);
        self.remaining_work = remaining.ok_or(ExpandError::TooManySteps)?;
        Ok(())
    }

    pub(super) fn check_output(&self, bytes: usize) -> Result<(), ExpandError> {
        match bytes > self.max_output_bytes {
            true => Err(ExpandError::TooLong(self.max_output_bytes)),
            false => Ok(()),
        }
    }
}

/// Returns the total length of the names and values.
pub(super) fn label_bytes(labels: &BTreeMap<String, String>) -> usize {
    let lengths = labels.iter().map(|(name, value)| name.len() + value.len());
    lengths.sum()
}
