//! `incidents`: background detection of incidents.

use takt_incidents::Settings;

use super::StorageConfig;
use crate::config::fields::SectionReader;

pub(super) fn read_section(fields: &mut SectionReader<'_>, storage: &StorageConfig) -> Settings {
    let about = "Background detection, which keeps a record of each incident. Set the same values in all processes.";
    fields.section("incidents", about, |fields| Settings {
        is_enabled: fields.value::<bool>(
            "enabled",
            "true",
            "Whether to detect incidents in the background. Otherwise, and with `storage.read_only`, they are computed for each request, and have no IDs.",
        ) && !storage.read_only,
        interval: fields.positive_value(
            "interval",
            "1m30s",
            "How often a tenant that receives spans is examined. An `incidents()` rule examines its tenant at its own interval.",
        ),
    })
}
