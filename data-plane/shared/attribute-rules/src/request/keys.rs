//! Keeps the keys of a message distinct when rules rewrite them.
//!
//! Readers see only one value for each key, so the second key that becomes `[email]` is `[email]#2`.

use std::collections::BTreeMap;

use takt_trace::wire::{Field, ProtobufReader};

use super::attribute::KEY;
use super::layout::{FieldKind, Layout};

/// The memory for a key in the map, besides its text.
const ENTRY_BYTES: usize = 80;

/// The keys of the attributes of one message.
pub(super) struct SiblingKeys<'a> {
    message: &'a [u8],
    layout: &'a Layout,
    /// Each key in use, with the last number that was appended to it. Filled on first use.
    used: Option<BTreeMap<Vec<u8>, usize>>,
}

impl<'a> SiblingKeys<'a> {
    pub(super) fn new(message: &'a [u8], layout: &'a Layout) -> Self {
        Self {
            message,
            layout,
            used: None,
        }
    }

    /// Returns the memory that [`make_unique`](Self::make_unique) allocates for `key`.
    pub(super) fn bytes_to_add(&self, key: &[u8]) -> usize {
        let entry_bytes = |key: &[u8]| ENTRY_BYTES + key.len();
        let original_bytes = match self.used {
            Some(_) => 0,
            None => original_keys(self.message, self.layout)
                .map(entry_bytes)
                .sum(),
        };
        original_bytes + 2 * entry_bytes(key)
    }

    /// Reserves and returns `key`, with a number appended if another attribute has that key.
    pub(super) fn make_unique(&mut self, key: &[u8]) -> Vec<u8> {
        let used = self.used.get_or_insert_with(|| {
            let keys = original_keys(self.message, self.layout);
            keys.map(|key| (key.to_vec(), 1)).collect()
        });

        let mut number = used.get(key).copied().unwrap_or(1);
        let mut unique = key.to_vec();
        while used.contains_key(&unique) {
            number += 1;
            unique = [key, format!("#{number}").as_bytes()].concat();
        }
        used.insert(unique.clone(), 1);
        used.insert(key.to_vec(), number);
        unique
    }
}

fn original_keys<'a>(message: &'a [u8], layout: &'a Layout) -> impl Iterator<Item = &'a [u8]> {
    let is_attribute = |number| matches!(layout.fields.get(number), Some(FieldKind::Attribute));
    length_delimited_fields(message)
        .filter(move |(number, _)| is_attribute(*number as usize))
        .flat_map(|(_, attribute)| length_delimited_fields(attribute))
        .filter(|(number, _)| *number == KEY)
        .map(|(_, key)| key)
}

/// Returns the number and content of each length-delimited field, up to the first malformed one.
fn length_delimited_fields(message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    let mut reader = ProtobufReader::new(message);
    std::iter::from_fn(move || reader.next().ok()?).filter_map(|(number, field)| match field {
        Field::Bytes(content) => Some((number, content)),
        _ => None,
    })
}
