//! `takt ctl apply --prune`: finds the resources that exist on the server but are in no document.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail};
use prost_reflect::FieldDescriptor;
use serde_json::{Map, Value, json};

use super::documents::{ResourceDocument, identifying_field_values};
use super::{ApplyStep, build_request, identity_fields, kinds, resource_title};
use crate::ctl::call::{AdminClient, reason_code};
use crate::ctl::rule_definitions::EXEMPTION;
use crate::ctl::schema::{MethodCommand, ServiceCommand};
use crate::ctl::{fetch_all_pages, flags, show};

/// Returns a deletion step for each resource on the server that has no document. Only the resource kinds that occur
/// in `documents` are pruned. If a kind belongs to tenants, a tenant's resources are pruned only if a document of
/// that kind names the tenant.
///
/// # Errors
/// Fails if a kind cannot be listed and deleted, or if a list request fails.
pub(super) async fn plan_deletions<'a>(
    client: &AdminClient,
    documents: &[ResourceDocument<'a>],
) -> Result<Vec<ApplyStep<'a>>> {
    // Deletions go through the phases backwards.
    let mut by_noun: BTreeMap<(Reverse<u8>, &str), Vec<&ResourceDocument<'a>>> = BTreeMap::new();
    // A document of overrides already deletes those of its scope that it omits.
    for document in documents.iter().filter(|it| it.noun.name != "overrides") {
        let noun = document.noun;
        let key = (Reverse(kinds::phase(noun)), noun.name.as_str());
        by_noun.entry(key).or_default().push(document);
    }
    let mut steps = Vec::new();
    for ((_, name), documents) in by_noun {
        let noun = documents[0].noun;
        let (Some(list), Some(delete)) = (noun.find_method("list"), noun.find_method("delete"))
        else {
            bail!("`{name}` cannot be pruned: this kind does not support both `list` and `delete`");
        };
        let wanted: Vec<_> = documents
            .iter()
            .map(|document| identifying_field_values(noun, &document.fields))
            .collect();
        for part in build_list_requests(noun, list, &wanted) {
            for resource in list_existing_resources(client, noun, list, part).await? {
                if wanted
                    .iter()
                    .any(|wanted| identity_matches_resource(wanted, &resource))
                {
                    continue;
                }
                let named = identifying_field_values(noun, &resource);
                if named.len() < identity_fields(noun).len() {
                    bail!("`{name}` cannot be pruned: the listed items do not include their names");
                }
                steps.push(ApplyStep {
                    verb: delete,
                    action: &delete.name,
                    title: resource_title(noun, &named),
                    location: None,
                    json: Value::Object(build_request(delete, &named, Some(&resource))),
                    current: None,
                    plan: Vec::new(),
                });
            }
        }
    }
    Ok(steps)
}

/// Whether `resource`, from the server, is the one that a document describes. `wanted` has the document's identifying
/// fields. A field that `resource` lacks is compared with the resource's `spec.name` and `id` instead.
fn identity_matches_resource(wanted: &Map<String, Value>, resource: &Map<String, Value>) -> bool {
    wanted.iter().all(|(name, value)| match resource.get(name) {
        Some(actual) => actual == value,
        None => {
            let name = resource.get("spec").and_then(|spec| spec.get("name"));
            let actual = [name, resource.get("id")];
            actual
                .into_iter()
                .flatten()
                .any(|actual| format_unquoted(actual) == format_unquoted(value))
        }
    })
}

/// Formats a JSON value for display, without quotes around a string.
pub(super) fn format_unquoted(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Builds the requests that list the existing resources of one kind. `wanted` has the identifying fields of each
/// document. There is one request for each parent resource, such as a tenant, that those fields name.
fn build_list_requests(
    noun: &ServiceCommand,
    list: &MethodCommand,
    wanted: &[Map<String, Value>],
) -> Vec<Value> {
    let input = list.method.input();
    let of: BTreeSet<String> = identity_fields(noun)
        .into_iter()
        .filter(|name| input.get_field_by_name(name).is_some())
        .collect();
    let mut parts: Vec<Value> = Vec::new();
    for named in wanted {
        let part = named.iter().filter(|(name, _)| of.contains(*name));
        let part = part.map(|(name, value)| (name.clone(), value.clone()));
        let part = Value::Object(part.collect());
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    parts
}

/// Lists the resources of one parent, such as a tenant. Each gets the fields of `part`, the request
/// that names the parent.
async fn list_existing_resources(
    client: &AdminClient,
    noun: &ServiceCommand,
    list: &MethodCommand,
    part: Value,
) -> Result<Vec<Map<String, Value>>> {
    let request = flags::message_from_json(list.method.input(), part.clone())?;
    let response = match fetch_all_pages(client, list, request).await {
        Ok(response) => show::message_to_json(&response)?,
        // The same file may create the tenant.
        Err(error) if reason_code(&error).as_deref() == Some("TENANT_UNKNOWN") => {
            return Ok(Vec::new());
        }
        Err(error) => return Err(error),
    };

    let items: Vec<Value> = if noun.name == EXEMPTION {
        let names = response["inheritance"]["exemptions"].as_array();
        let names = names.into_iter().flatten();
        names.map(|name| json!({ "name": name })).collect()
    } else {
        // A later list in the response has other things, such as inherited rules.
        let output = list.method.output();
        let first_list = output.fields().find(FieldDescriptor::is_list);
        let items = first_list.and_then(|field| response[field.name()].as_array().cloned());
        items.unwrap_or_default()
    };

    let parent = part.as_object().cloned().unwrap_or_default();
    let resources = items.iter().filter_map(Value::as_object).map(|item| {
        let mut resource = parent.clone();
        resource.extend(item.clone());
        resource
    });
    Ok(resources.collect())
}
