//! Translates Tempo's overrides (tenant limits), which may be in nested sections or in Tempo's older flat format.
//! Takt's overrides have the same names as the nested ones, and `takt_model` validates their values.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use serde_json::json;
use takt_model::{OverrideInfo, OverridesPatch, TenantId};

use super::remarks::{MigrationRemarks, RemarkKind};
use super::source::TempoConfigNode;
use crate::input::scalar::normalize_override;

/// Overrides for which Tempo treats 0 as unset. Takt would treat it as unlimited or reject it.
const ZERO_IS_UNSET: [&str; 9] = [
    "ingestion.max_attribute_bytes",
    "read.max_search_duration",
    "read.max_metrics_duration",
    "compaction.block_retention",
    "compaction.compaction_window",
    "metrics_generator.collection_interval",
    "metrics_generator.ingestion_time_range_slack",
    "metrics_generator.native_histogram_bucket_factor",
    "metrics_generator.native_histogram_max_bucket_number",
];

const PROCESSORS: &str = "metrics_generator.processors";
pub(super) const RETENTION: &str = "compaction.block_retention";
pub(super) const MAX_ATTRIBUTE_BYTES: &str = "ingestion.max_attribute_bytes";
pub(super) const FORWARDERS: &str = "forwarders";
const MAX_TRACE_BYTES: &str = "global.max_bytes_per_trace";
const COMPACTION_DISABLED: &str = "compaction.compaction_disabled";

/// The overrides that decide which spans are kept or who can read them. They must be neither omitted nor inherited.
const PROTECTED: [&str; 4] = [RETENTION, MAX_ATTRIBUTE_BYTES, FORWARDERS, MAX_TRACE_BYTES];

/// The values of overrides, by name.
type OverrideValues = BTreeMap<&'static str, String>;

/// The translated overrides of one scope: the defaults, a tenant, or a tenant's user-configurable overrides.
#[derive(Debug)]
pub(super) struct MigratedOverrides {
    scope: OverridesScope,
    fields: OverrideValues,
}

#[derive(Debug)]
enum OverridesScope {
    Defaults,
    Tenant(TenantId),
    UserConfigurable(TenantId),
}

/// An override in Tempo's file that Takt supports.
pub(super) struct SupportedOverride<'a> {
    pub(super) name: &'static str,
    pub(super) value: String,
    pub(super) node: &'a TempoConfigNode,
}

/// Reads the overrides in a file, grouped by scope. A file with an `overrides` section contains the operator's
/// overrides. Any other file has one tenant's user-configurable overrides, and must be at `TENANT/overrides.json`.
///
/// # Errors
/// Fails if the file is of neither kind, or if a tenant name is invalid.
pub(super) fn read_overrides_by_scope(
    root: &TempoConfigNode,
    file: &Path,
    remarks: &mut MigrationRemarks,
) -> Result<Vec<MigratedOverrides>> {
    let layers = match root.get("overrides") {
        Some(all) if all.get("defaults").is_some() || root.get("storage").is_some() => {
            bail!(
                "`{}` is a Tempo configuration file, not an overrides file; use `takt migrate config`",
                file.display()
            )
        }
        Some(all) => read_operator_overrides(all, root.children_at("profiles"), remarks)?,
        None => vec![read_user_configurable_overrides(root, file, remarks)?],
    };
    // Tempo rejects unknown keys, so such a key is a feature of another version, and can stand for any override.
    remarks.add_for_unhandled_settings(root, |_| true);
    Ok(layers)
}

fn read_operator_overrides(
    all: &TempoConfigNode,
    profiles: &[TempoConfigNode],
    remarks: &mut MigrationRemarks,
) -> Result<Vec<MigratedOverrides>> {
    remarks.add_for_key(all, RemarkKind::Differs, "if a tenant's entry omits a limit on rates, queries or generated metrics, Takt uses the value from the `*` entry or the configured defaults; Tempo uses 0 instead, which usually means no limit");
    let profiles: BTreeMap<&str, OverrideValues> = profiles
        .iter()
        .map(|profile| (profile.key.as_str(), read_entry(profile, remarks)))
        .collect();

    let mut layers = Vec::new();
    for entry in &all.children {
        let scope = match entry.key.as_str() {
            "*" => OverridesScope::Defaults,
            name => OverridesScope::Tenant(
                name.parse()
                    .with_context(|| format!("line {}", entry.line))?,
            ),
        };
        let fields = match entry.get("profile") {
            None => read_entry(entry, remarks),
            Some(name) => {
                entry.mark_handled();
                let profile = profiles.get(name.text.as_str());
                let profile = profile.filter(|_| entry.children.len() == 1);
                let profile = profile.with_context(|| {
                    format!("line {}: `profile` must name an entry of `profiles`, and be the tenant's only field", name.line)
                })?;
                profile.clone()
            }
        };
        layers.push(MigratedOverrides { scope, fields });
    }

    let is_defaults = |it: &&MigratedOverrides| matches!(it.scope, OverridesScope::Defaults);
    if let Some(defaults) = layers.iter().find(is_defaults) {
        for (entry, layer) in all.children.iter().zip(&layers) {
            report_inherited_fields(entry, &layer.fields, &defaults.fields, remarks);
        }
    }
    Ok(layers)
}

/// Reads the overrides of a tenant or a profile.
fn read_entry(entry: &TempoConfigNode, remarks: &mut MigrationRemarks) -> OverrideValues {
    let found = find_overrides(entry, "", remarks);
    let mut fields = to_values(found, remarks);
    // In Tempo, an entry without this limit keeps traces of any size.
    fields
        .entry(MAX_TRACE_BYTES)
        .or_insert_with(|| "0".to_owned());
    fields
}

/// Reports the overrides that a tenant would get from the `*` entry, which Tempo applies only to tenants without an entry.
fn report_inherited_fields(
    entry: &TempoConfigNode,
    own: &OverrideValues,
    defaults: &OverrideValues,
    remarks: &mut MigrationRemarks,
) {
    let inherited = defaults.iter();
    let inherited = inherited.filter(|(name, value)| !own.contains_key(*name) && !value.is_empty());
    let (protected, others): (Vec<&str>, Vec<&str>) = inherited
        .map(|(name, _)| *name)
        .partition(|name| PROTECTED.contains(name));
    for name in protected {
        let in_tempo = match name {
            RETENTION => "the compactor's `block_retention` (336h by default)",
            MAX_ATTRIBUTE_BYTES => "the distributor's `max_attribute_bytes` (2048 by default)",
            _ => "an empty list",
        };
        let text = format!(
            "this tenant would inherit `{name}` from `*`, whereas Tempo uses {in_tempo}; add the value to this entry"
        );
        remarks.add_for_key(entry, RemarkKind::Unsafe, text);
    }
    if !others.is_empty() {
        let names = others.join("`, `");
        let text = format!(
            "this tenant now inherits `{names}` from `*`, unlike in Tempo; set explicit values if you do not want that"
        );
        remarks.add_for_key(entry, RemarkKind::ToDo, text);
    }
}

fn read_user_configurable_overrides(
    root: &TempoConfigNode,
    file: &Path,
    remarks: &mut MigrationRemarks,
) -> Result<MigratedOverrides> {
    let directory = file.parent().and_then(Path::file_name);
    let Some(tenant) = directory.filter(|_| file.ends_with("overrides.json")) else {
        bail!(
            "`{}` has no `overrides` section; pass user-configurable overrides with the path that they have in the bucket, `TENANT/overrides.json`",
            file.display()
        );
    };
    let mut found = find_overrides(root, "", remarks);
    found.retain(|it| {
        let is_theirs = takt_model::is_user_configurable(it.name);
        if !is_theirs {
            remarks.add_for_key(
                it.node,
                RemarkKind::ToDo,
                "omitted because only an operator can set this override",
            );
        }
        is_theirs
    });
    found.retain(|it| {
        let is_processors = it.name == PROCESSORS;
        if is_processors && !it.value.is_empty() {
            let text = "these processors replace those set by the operator; some Tempo versions run both lists, so add the operator's processors here to keep them";
            remarks.add_for_key(it.node, RemarkKind::ToDo, text);
        }
        // Omit an empty list, which would disable the operator's processors.
        !is_processors || !it.value.is_empty()
    });
    let scope = OverridesScope::UserConfigurable(tenant.to_string_lossy().parse()?);
    let fields = to_values(found, remarks);
    Ok(MigratedOverrides { scope, fields })
}

fn to_values(found: Vec<SupportedOverride<'_>>, remarks: &mut MigrationRemarks) -> OverrideValues {
    for it in found.iter().filter(|it| it.value.contains("${")) {
        let text = "`takt ctl apply` does not expand variables; pipe the documents through `envsubst` first";
        remarks.add_for_key(it.node, RemarkKind::ToDo, text);
    }
    found.into_iter().map(|it| (it.name, it.value)).collect()
}

/// Returns YAML documents for `takt ctl apply`: one for each tenant that `layers` names, and then one with the
/// overrides of each item of `layers`.
pub(super) fn to_apply_documents(layers: &[MigratedOverrides]) -> String {
    let (mut tenants, mut documents) = (BTreeSet::new(), Vec::new());
    for layer in layers {
        let (scope, tenant) = match &layer.scope {
            OverridesScope::Defaults => (json!({"defaults": true}), None),
            OverridesScope::Tenant(of) => (json!({"tenant": of.to_string()}), Some(of)),
            OverridesScope::UserConfigurable(of) => {
                (json!({"user_configurable": of.to_string()}), Some(of))
            }
        };
        tenants.extend(tenant.map(ToString::to_string));
        // Quote each value, so that it stays a string if a variable expands to a number.
        let field = |(name, value): (&&str, &String)| format!("\n  {name}: {}", json!(value));
        let fields = match layer.fields.iter().map(field).collect::<String>() {
            none if none.is_empty() => " {}".to_owned(),
            lines => lines,
        };
        documents.push(format!(
            "kind: overrides\nscope: {scope}\nfields:{fields}\n"
        ));
    }
    let tenant = |name: &String| format!("kind: tenant\ntenant: {}\n", json!(name));
    let all: Vec<_> = tenants.iter().map(tenant).chain(documents).collect();
    all.join("---\n")
}

/// Returns the overrides under `section` that Takt supports, and marks their keys as handled by the migration. `prefix`
/// is the dotted path that precedes each key in an override's name.
pub(super) fn find_overrides<'a>(
    section: &'a TempoConfigNode,
    prefix: &str,
    remarks: &mut MigrationRemarks,
) -> Vec<SupportedOverride<'a>> {
    let mut found = collect_overrides(section, prefix, remarks);
    report_conflicts(&found, remarks);
    let is_disabled =
        |it: &&SupportedOverride<'_>| it.name == COMPACTION_DISABLED && it.value != "false";
    let Some(disabled) = found.iter().find(is_disabled) else {
        return found;
    };

    // In Tempo, disabling compaction also disables retention.
    let node = disabled.node;
    if disabled.value == "true" {
        let text = "Tempo deletes no blocks while compaction is disabled, so `block_retention` was set to `0s` (forever)";
        remarks.add_for_key(node, RemarkKind::Differs, text);
        found.retain(|it| it.name != RETENTION);
        found.push(SupportedOverride {
            name: RETENTION,
            value: "0s".to_owned(),
            node,
        });
    } else {
        let text = "in Tempo this setting also disables retention; replace the variable with `true` or `false`";
        remarks.add_for_key(node, RemarkKind::Unsafe, text);
    }
    found
}

/// Reports each protected override that has one value in the flat format, and another in the nested one.
fn report_conflicts(found: &[SupportedOverride<'_>], remarks: &mut MigrationRemarks) {
    for (position, later) in found.iter().enumerate() {
        let mut earlier = found[..position].iter();
        let other = earlier.find(|it| it.name == later.name && it.value != later.value);
        if let Some(other) = other.filter(|it| is_protected(it.name)) {
            let (path, line) = (&other.node.path, other.node.line);
            let text = format!(
                "`{path}` on line {line} sets this override to another value; remove one of them"
            );
            remarks.add_for_key(later.node, RemarkKind::Unsafe, text);
        }
    }
}

fn is_protected(name: &str) -> bool {
    PROTECTED.contains(&name) || name == COMPACTION_DISABLED
}

/// Reports a retention without a unit. It would count as nanoseconds, and delete every block.
pub(super) fn check_retention_unit(node: &TempoConfigNode, remarks: &mut MigrationRemarks) {
    if takt_model::parse_whole_number(&node.text).is_some_and(|number| number != 0) {
        let text =
            "this retention has no unit, so it would mean nanoseconds; add a unit, as in `720h`";
        remarks.add_for_key(node, RemarkKind::Unsafe, text);
    }
}

fn collect_overrides<'a>(
    section: &'a TempoConfigNode,
    prefix: &str,
    remarks: &mut MigrationRemarks,
) -> Vec<SupportedOverride<'a>> {
    let mut found = Vec::new();
    for node in section.children.iter().filter(|node| !node.is_handled()) {
        let name = format!("{prefix}{}", node.key);
        let Some(known) =
            takt_model::all_overrides().find(|it| matches_override_name(it.field.name, &name))
        else {
            found.extend(collect_overrides(node, &format!("{name}."), remarks));
            continue;
        };
        node.mark_handled();
        let name = known.field.name;
        found.extend(
            translate_value(node, known, remarks).map(|value| SupportedOverride {
                name,
                value,
                node,
            }),
        );
    }
    found
}

/// Whether `written`, a key in Tempo's file, refers to the override whose dotted name is `scoped`. Tempo's flat format
/// uses underscores instead of dots, and omits the first part of some names, such as `ingestion.`.
fn matches_override_name(scoped: &str, written: &str) -> bool {
    let short = ["ingestion.", "global.", "read.", "compaction.", "storage."];
    let mut short = short.iter().filter_map(|first| scoped.strip_prefix(*first));
    scoped == written || scoped.replace('.', "_") == written || short.any(|it| it == written)
}

fn translate_value(
    node: &TempoConfigNode,
    known: OverrideInfo,
    remarks: &mut MigrationRemarks,
) -> Option<String> {
    let name = known.field.name;
    if node.is_blank() && (!node.is_list || name.ends_with("histogram_buckets")) {
        return None;
    }
    if !known.is_implemented {
        match super::reasons::explanation_for(name) {
            Some((kind, _, text)) => remarks.add_for_subtree(node, *kind, *text),
            None => remarks.add_for_subtree(
                node,
                RemarkKind::Unsupported,
                "this override has no effect in Takt",
            ),
        }
        return None;
    }
    if name.ends_with("_headers") {
        let text = "omitted because headers can contain secrets, which overrides do not store; put credentials in the `tenants` section of the `remote_write` destination, and set other headers with `takt ctl overrides change`";
        remarks.add_for_subtree(node, RemarkKind::ToDo, text);
        return None;
    }
    if name == RETENTION {
        check_retention_unit(node, remarks);
    }
    let value = match known.field.unit {
        "bytes" | "count" | "true or false" => normalize_override(name, &node.text),
        "duration" => node.normalized_duration(),
        "list with commas" => translate_list(node, name, remarks),
        _ if node.text.is_empty() => node.to_json().to_string(),
        _ => node.text.clone(),
    };
    if ZERO_IS_UNSET.contains(&name) && matches!(value.as_str(), "0" | "0s") {
        remarks.add_for_key(
            node,
            RemarkKind::NotNeeded,
            "omitted because 0 means unset in Tempo",
        );
        return None;
    }
    if let Err(error) = OverridesPatch::default().set(name, &value)
        && !value.contains("${")
    {
        match is_protected(name) {
            true => remarks.add_for_subtree(node, RemarkKind::Unsafe, error.to_string()),
            false => remarks.add_for_subtree(node, RemarkKind::ToDo, format!("omitted: {error}")),
        }
        return None;
    }
    if name == "ingestion.max_traces_per_user" && value != "0" {
        let text = "above this limit Takt rejects requests with a retry hint, whereas Tempo drops spans; by default Takt has no such limit";
        remarks.add_for_key(node, RemarkKind::Differs, text);
    }
    Some(value)
}

fn translate_list(node: &TempoConfigNode, name: &str, remarks: &mut MigrationRemarks) -> String {
    let mut items = node.list_values();
    if name == PROCESSORS && items.contains(&"local-blocks") {
        items.retain(|item| *item != "local-blocks");
        let text = "`local-blocks` was removed, because TraceQL metrics queries read the same spans as searches";
        remarks.add_for_key(node, RemarkKind::NotNeeded, text);
    }
    items.join(",")
}
