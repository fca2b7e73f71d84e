//! Translates Tempo's overrides, in the scoped or the flat format. Takt's have the same names, and `takt_model`
//! validates their values.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use serde_json::json;
use takt_model::{Override, OverridesPatch, TenantId};

use super::remarks::{Remarks, Why};
use super::source::Node;
use crate::input::scalar::override_value;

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

/// The overrides of one scope.
#[derive(Debug)]
pub(super) struct Layer {
    scope: Scope,
    fields: BTreeMap<&'static str, String>,
}

#[derive(Debug)]
enum Scope {
    Defaults,
    Tenant(TenantId),
    UserConfigurable(TenantId),
}

/// An override in Tempo's file that Takt supports.
pub(super) struct Found<'a> {
    pub(super) name: &'static str,
    pub(super) value: String,
    pub(super) node: &'a Node,
}

/// Reads the override layers of a file. A file with an `overrides` section is the operator's. Any other file has one
/// tenant's user-configurable overrides, and must be at `TENANT/overrides.json`.
///
/// # Errors
/// Fails if the file is of neither kind, or if a tenant name is invalid.
pub(super) fn layers(root: &Node, file: &Path, remarks: &mut Remarks) -> Result<Vec<Layer>> {
    let layers = match root.get("overrides") {
        Some(all) if all.get("defaults").is_some() || root.get("storage").is_some() => {
            bail!(
                "`{}` is a Tempo configuration file, not an overrides file; use `takt migrate config`",
                file.display()
            )
        }
        Some(all) => of_the_operator(all, remarks)?,
        None => vec![of_a_tenant(root, file, remarks)?],
    };
    remarks.on_the_rest(root);
    Ok(layers)
}

fn of_the_operator(all: &Node, remarks: &mut Remarks) -> Result<Vec<Layer>> {
    remarks.on(all, Why::Differs, "if a tenant's entry omits a field, Takt uses the value from the `*` entry or the configured defaults; Tempo uses 0 instead, which usually means no limit");
    let mut layers = Vec::new();
    for entry in &all.children {
        let scope = match entry.key.as_str() {
            "*" => Scope::Defaults,
            name => Scope::Tenant(
                name.parse()
                    .with_context(|| format!("line {}", entry.line))?,
            ),
        };
        let found = find(entry, "", remarks);
        layers.push(Layer::of(scope, found, remarks));
    }
    let defaults = layers.iter().find(|it| matches!(it.scope, Scope::Defaults));
    for (entry, layer) in all.children.iter().zip(&layers) {
        let names = defaults.iter().flat_map(|it| it.fields.keys().copied());
        let names: Vec<_> = names.filter(|it| !layer.fields.contains_key(it)).collect();
        if !names.is_empty() {
            let names = names.join("`, `");
            let text = format!(
                "this tenant now inherits `{names}` from `*`, unlike in Tempo; set explicit values if you do not want that"
            );
            remarks.on(entry, Why::ToDo, text);
        }
    }
    Ok(layers)
}

fn of_a_tenant(root: &Node, file: &Path, remarks: &mut Remarks) -> Result<Layer> {
    let directory = file.parent().and_then(Path::file_name);
    let Some(tenant) = directory.filter(|_| file.ends_with("overrides.json")) else {
        bail!(
            "`{}` has no `overrides` section; pass user-configurable overrides with the path that they have in the bucket, `TENANT/overrides.json`",
            file.display()
        );
    };
    let mut found = find(root, "", remarks);
    found.retain(|it| {
        let is_theirs = takt_model::is_user_configurable(it.name);
        if !is_theirs {
            remarks.on(
                it.node,
                Why::ToDo,
                "omitted because only an operator can set this override",
            );
        }
        is_theirs
    });
    found.retain(|it| {
        let is_processors = it.name == PROCESSORS;
        if is_processors && !it.value.is_empty() {
            let text = "these processors replace those set by the operator; some Tempo versions run both lists, so add the operator's processors here to keep them";
            remarks.on(it.node, Why::ToDo, text);
        }
        // Omit an empty list, which would disable the operator's processors.
        !is_processors || !it.value.is_empty()
    });
    let scope = Scope::UserConfigurable(tenant.to_string_lossy().parse()?);
    Ok(Layer::of(scope, found, remarks))
}

impl Layer {
    fn of(scope: Scope, found: Vec<Found<'_>>, remarks: &mut Remarks) -> Self {
        for it in found.iter().filter(|it| it.value.contains("${")) {
            let text = "`takt ctl apply` does not expand variables; pipe the documents through `envsubst` first";
            remarks.on(it.node, Why::ToDo, text);
        }
        let fields = found.into_iter().map(|it| (it.name, it.value)).collect();
        Self { scope, fields }
    }
}

/// Returns the documents for `takt ctl apply`: first the tenants, then the layers of overrides.
pub(super) fn documents(layers: &[Layer]) -> String {
    let (mut tenants, mut documents) = (BTreeSet::new(), Vec::new());
    for layer in layers {
        let (scope, tenant) = match &layer.scope {
            Scope::Defaults => (json!({"defaults": true}), None),
            Scope::Tenant(of) => (json!({"tenant": of.to_string()}), Some(of)),
            Scope::UserConfigurable(of) => (json!({"user_configurable": of.to_string()}), Some(of)),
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

/// Finds the overrides in `section` and marks them as handled. `prefix` is prepended to each key to form its name.
pub(super) fn find<'a>(section: &'a Node, prefix: &str, remarks: &mut Remarks) -> Vec<Found<'a>> {
    let mut found = Vec::new();
    for node in section.children.iter().filter(|node| !node.is_taken()) {
        let name = format!("{prefix}{}", node.key);
        let Some(known) = takt_model::overrides().find(|it| is_called(it.field.name, &name)) else {
            found.extend(find(node, &format!("{name}."), remarks));
            continue;
        };
        node.mark();
        let name = known.field.name;
        found.extend(value(node, known, remarks).map(|value| Found { name, value, node }));
    }
    found
}

/// Whether the key `written` names the override `scoped`. Tempo's flat format uses underscores instead of dots, and
/// omits the first word of some names.
fn is_called(scoped: &str, written: &str) -> bool {
    let short = ["ingestion.", "global.", "read.", "compaction.", "storage."];
    let mut short = short.iter().filter_map(|first| scoped.strip_prefix(*first));
    scoped == written || scoped.replace('.', "_") == written || short.any(|it| it == written)
}

fn value(node: &Node, known: Override, remarks: &mut Remarks) -> Option<String> {
    let name = known.field.name;
    if node.is_blank() && (!node.is_list || name.ends_with("histogram_buckets")) {
        return None;
    }
    if !known.acted_on {
        match super::reasons::of(name) {
            Some((why, _, text)) => remarks.on_all_of(node, *why, *text),
            None => remarks.on_all_of(node, Why::NotBuilt, "this override has no effect in Takt"),
        }
        return None;
    }
    if name.ends_with("_headers") {
        let text = "omitted because headers can contain secrets, which overrides do not store; put credentials in the `tenants` section of the `remote_write` destination, and set other headers with `takt ctl overrides change`";
        remarks.on_all_of(node, Why::ToDo, text);
        return None;
    }
    let value = match known.field.unit {
        "bytes" | "count" | "true or false" => override_value(name, &node.text),
        "duration" => node.duration(),
        "list with commas" => list(node, name, remarks),
        _ if node.text.is_empty() => node.json().to_string(),
        _ => node.text.clone(),
    };
    if ZERO_IS_UNSET.contains(&name) && matches!(value.as_str(), "0" | "0s") {
        remarks.on(
            node,
            Why::NotNeeded,
            "omitted because 0 means unset in Tempo",
        );
        return None;
    }
    if let Err(error) = OverridesPatch::default().set(name, &value)
        && !value.contains("${")
    {
        remarks.on_all_of(node, Why::ToDo, format!("omitted: {error}"));
        return None;
    }
    if name == "ingestion.max_traces_per_user" && value != "0" {
        let text = "above this limit Takt rejects requests with a retry hint, whereas Tempo drops spans; by default Takt has no such limit";
        remarks.on(node, Why::Differs, text);
    }
    Some(value)
}

fn list(node: &Node, name: &str, remarks: &mut Remarks) -> String {
    let mut items = node.texts();
    if name == PROCESSORS && items.contains(&"local-blocks") {
        items.retain(|item| *item != "local-blocks");
        let text = "`local-blocks` was removed, because TraceQL metrics queries read the same spans as searches";
        remarks.on(node, Why::NotNeeded, text);
    }
    items.join(",")
}
