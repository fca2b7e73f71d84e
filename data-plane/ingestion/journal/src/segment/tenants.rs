//! Finds out whose spans a damaged segment has (ADR 43).

use std::collections::BTreeSet;

use bytes::Bytes;
use takt_model::TenantId;

use super::PREFIX;
use crate::Offset;
use crate::record::{self, DecodedEntry, HEADER};

/// Returns the tenants of all records in the content of a segment file, or `None` if the damage hides a tenant.
///
/// The entries must follow each other without a gap, up to the end of the file. The tenant of a record with a wrong
/// checksum counts only if an intact record has it too.
#[must_use]
pub fn tenants_of_damaged_segment(content: &Bytes) -> Option<BTreeSet<TenantId>> {
    let (mut intact, mut damaged) = (BTreeSet::new(), BTreeSet::new());
    let mut rest = content.slice(PREFIX.min(content.len())..);
    while !rest.is_empty() {
        let (length, crc) = record::decode_header(*rest.first_chunk()?);
        let end = Some(HEADER + length).filter(|end| *end <= rest.len())?;
        let payload = rest.split_to(end).slice(HEADER..);

        let is_intact = crc32fast::hash(&payload) == crc;
        match (record::parse(Offset(0), &payload)?, is_intact) {
            (DecodedEntry::Record(record), true) => _ = intact.insert(record.tenant),
            (DecodedEntry::Record(record), false) => _ = damaged.insert(record.tenant),
            (_, true) => {}
            (_, false) => return None,
        }
    }
    (!intact.is_empty() && damaged.is_subset(&intact)).then_some(intact)
}

#[cfg(test)]
mod tests {
    use takt_model::UnixNano;

    use super::*;
    use crate::NewRecord;

    #[test]
    fn damage_hides_the_tenants_unless_it_is_in_the_file_header_or_in_a_body() {
        let mut content = vec![0xff; PREFIX];
        for name in ["bank", "shop", "shop"] {
            let tenant = TenantId::new(name).unwrap();
            let record = NewRecord::new(&tenant, UnixNano(1), "spans".into());
            record::encode_record_header(&mut content, &record);
            content.extend_from_slice(&record.body);
        }
        let count_after_flipping = |at: usize| {
            let mut content = content.clone();
            content[at] ^= 1;
            tenants_of_damaged_segment(&content.into()).map(|it| it.len())
        };

        let last = content.len() - 1;
        assert_eq!(count_after_flipping(0), Some(2));
        assert_eq!(count_after_flipping(last), Some(2));
        // The length of the first record, and the tenant of the last one.
        assert_eq!(count_after_flipping(PREFIX + 2), None);
        assert_eq!(count_after_flipping(last - "spans".len()), None);
        assert_eq!(tenants_of_damaged_segment(&"spans".into()), None);
    }
}
