//! `query_log`: the record of who has read each tenant's traces.

use takt_query_log_store::Settings;

use crate::config::fields::SectionReader;

pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    storage: &takt_store::Settings,
) -> Settings {
    let about = "The record of who has read each tenant's traces. Reading it needs the scope `queries:audit`.";
    fields.section("query_log", about, |fields| Settings {
        is_enabled: fields.value::<bool>(
            "enabled",
            "true",
            "Whether this process logs its reads. With `storage.read_only`, it never does. Running queries can be listed and cancelled in either case.",
        ) && !storage.read_only,
        retention: fields.positive_value(
            "retention",
            "30d",
            "How long entries are kept. Set the same value in all processes.",
        ),
        flush_interval: fields.positive_value(
            "flush_interval",
            "1m",
            "How often a process writes its new entries to the object store, with one request for all tenants. Until then, they are kept in `journal.dir`, so a crash loses only the last second.",
        ),
    })
}
