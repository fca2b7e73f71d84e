//! `incidents`: background detection of incidents.

use takt_incidents::Settings;

use crate::config::fields::SectionReader;

pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    storage: &takt_store::Settings,
) -> Settings {
    let about = "Background detection, which keeps a record of each incident. Set the same values in all processes.";
    let defaults = Settings::default();
    fields.section("incidents", about, |fields| Settings {
        is_enabled: fields.value::<bool>(
            "enabled",
            defaults.is_enabled,
            "Whether to detect incidents in the background. Otherwise, and with `storage.read_only`, they are computed for each request, and have no IDs.",
        ) && !storage.read_only,
        interval: fields.positive_value(
            "interval",
            defaults.interval,
            "How often a tenant that receives spans is examined. An `incidents()` rule examines its tenant at its own interval.",
        ),
    })
}
