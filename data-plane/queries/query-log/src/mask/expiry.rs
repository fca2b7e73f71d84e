//! Masks the values in an entry that has outlived its tenant's retention.

use takt_attribute_rules::ValueSubject;

use super::rules::UnknownRules;
use super::{SERVICE_NAME, ValueMask, mask_entry};
use crate::QueryLogEntry;

/// Masks all values of a request. Its fields, operators, times, trace IDs and service names stay.
pub fn mask_expired_values(entry: &mut QueryLogEntry) {
    mask_entry(entry, &ExpiredValues);
}

struct ExpiredValues;

impl ValueMask for ExpiredValues {
    fn mask_value(&self, subject: ValueSubject<'_>, value: &str) -> Option<String> {
        let masked = UnknownRules.mask_value(subject, value);
        masked.filter(|_| subject != SERVICE_NAME)
    }

    fn covers(&self, _: ValueSubject<'_>) -> bool {
        true
    }
}
