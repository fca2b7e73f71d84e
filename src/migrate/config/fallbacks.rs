//! Checks that Takt's single default of an override can replace the two that Tempo has.
//!
//! In Tempo, `overrides.defaults` applies only to tenants without an entry in the overrides file. If an entry omits a
//! field, a component's own setting applies instead: the *fallback*.

use super::{ConfigDraft, NUMBER, TIME};
use crate::migrate::overrides::{FORWARDERS, MAX_ATTRIBUTE_BYTES, RETENTION, check_retention_unit};
use crate::migrate::remarks::RemarkKind;
use crate::migrate::source::TempoConfigNode;

/// The settings with which Tempo 3 and Tempo 2 delete blocks.
const APPLIED_RETENTIONS: [&str; 2] = [
    "backend_worker.compaction.block_retention",
    "compactor.compaction.block_retention",
];
/// A setting that looks like a retention, but belongs to a component that deletes no blocks.
const SCHEDULER_RETENTION: &str =
    "backend_scheduler.provider.compaction.compaction.block_retention";
const ATTRIBUTE_LIMITS: [&str; 2] = [
    "distributor.max_attribute_bytes",
    "distributor.max_span_attr_byte",
];

/// Adds a remark for each difference. `draft` must have the values of Tempo's `overrides` section, and no others yet.
pub(super) fn check(tempo: &TempoConfigNode, draft: &mut ConfigDraft<'_>) {
    let given = |path: &&str| tempo.get(path).filter(|it| !it.is_blank());
    let applied = APPLIED_RETENTIONS.iter().find_map(given);
    if let Some(node) = applied {
        check_retention_unit(node, &mut draft.remarks);
    }
    let retention = applied.map_or_else(|| "336h".to_owned(), TIME);
    if let Some(node) = given(&SCHEDULER_RETENTION)
        && applied.is_none()
        && TIME(node) != retention
    {
        let text = "Tempo ignores this value, and deletes blocks after 336h; set `backend_worker.compaction.block_retention` to the retention that you want";
        draft.remarks.add_for_key(node, RemarkKind::Unsafe, text);
    }

    if tempo
        .text_at("overrides.per_tenant_override_config")
        .is_empty()
    {
        return;
    }
    let attribute_limit = ATTRIBUTE_LIMITS.iter().find_map(given);
    let attribute_limit = attribute_limit.map_or_else(|| "2048".to_owned(), NUMBER);
    for (name, fallback) in [
        (RETENTION, retention),
        (MAX_ATTRIBUTE_BYTES, attribute_limit),
        (FORWARDERS, "[]".to_owned()),
    ] {
        let default = draft.fields.get(&format!("overrides.defaults.{name}"));
        if let Some((value, Some(node))) = default
            && value.as_str() != Some(fallback.as_str())
        {
            let text = format!(
                "if an entry in the overrides file omits `{name}`, Tempo uses `{fallback}`, and Takt would use this value; set it in every entry, and then remove `per_tenant_override_config` here"
            );
            draft.remarks.add_for_key(node, RemarkKind::Unsafe, text);
        }
    }
}
