//! `takt ctl apply`: makes the server's resources match the YAML documents in a file.
//!
//! A document has a `kind` (a `takt ctl` command such as `tenant`) and the fields of that resource. The client does
//! not compute the changes. It first sends each request with `dry_run`, and describes the result.

mod documents;
mod kinds;
pub(super) mod plan;
mod prune;

use std::collections::HashMap;
use std::io::{BufRead as _, Write as _};

use anyhow::{Context as _, Result, bail};
use clap::{Arg, ArgAction, ArgMatches, Command};
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor};
use serde_json::{Map, Value};

use documents::ResourceDocument;

use super::call::{AdminClient, reason_code};
use super::rule_definitions::ATTRIBUTE_RULE;
use super::schema::{AdminSchema, CHANGE, MethodCommand, ServiceCommand};
use super::{flags, money, show, warnings};

/// A prepared request that creates, changes or deletes one resource.
struct ApplyStep<'a> {
    verb: &'a MethodCommand,
    /// The word for the step in the plan, such as `create`.
    action: &'a str,
    /// Kind and name of the resource, for display.
    title: String,
    /// Location of the document that the step comes from, for messages. `None` for a deletion.
    location: Option<&'a str>,
    json: Value,
    /// The resource on the server. `None` if the step creates or deletes it.
    current: Option<DynamicMessage>,
    /// The lines that describe the step's effect. Empty if it has none.
    plan: Vec<String>,
}

pub(super) fn command() -> Command {
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    Command::new("apply")
        .about("Apply the resources in a file: show the changes, ask for confirmation, then make them")
        .long_about(
            "Apply the resources in a file: show the changes, ask for confirmation, then make them.\n\n\
             The file has one YAML document per resource, with its `kind` (such as `tenant`) and its fields. \
             `takt ctl explain KIND` lists the fields.\n\n\
             \x20   kind: tenant\n    tenant: shop\n    display_name: The shop\n    ---\n\
             \x20   kind: overrides\n    scope: { tenant: shop }\n\
             \x20   fields: { ingestion.rate_limit_bytes: 5MB }\n    ---\n\
             \x20   kind: policy\n    tenant: shop\n\
             \x20   spec: { name: slow, rule: { latency: { above_ns: 500ms } } }\n    ---\n\
             \x20   kind: rule-group\n    scope: { tenant: shop }\n\
             \x20   definition: { name: errors, rules: [{ alert: Errors, expr: '{ status = error } | rate() > 1' }] }\n    ---\n\
             \x20   kind: attribute-rule\n    scope: { defaults: true }\n\
             \x20   definition: { name: email, action: mask, detect: email }\n    ---\n\
             \x20   kind: exemption\n    scope: { tenant: shop }\n    name: email\n    ---\n\
             \x20   kind: rate-card\n    card: standard\n    currency: EUR\n    from: 2027-01\n\
             \x20   list: { minimum: 4.50 }\n    ---\n\
             \x20   kind: terms\n    tenant: shop\n    from: 2027-01\n\
             \x20   terms: { card: standard, tax_ppm: 19% }",
        )
        .arg(
            Arg::new("file")
                .long("file")
                .short('f')
                .value_name("FILE")
                .required(true)
                .help("File of YAML documents, or `-` for standard input"),
        )
        .arg(flag("yes").short('y').help("Do not ask for confirmation"))
        .arg(flag("dry-run").help("Show the changes without applying them"))
        .arg(flag("prune").help("Delete resources that are not in the file, but only of the kinds that appear in the file"))
}

/// Runs `takt ctl apply`. Previews the changes with dry runs and prints them. Unless `--dry-run` is set, it then
/// applies the changes, after the user confirms or passes `--yes`.
///
/// # Errors
/// Fails if a document is invalid, the user does not confirm, or a request fails.
pub(super) async fn run(
    schema: &AdminSchema,
    client: &AdminClient,
    matches: &ArgMatches,
    emit: &mut dyn FnMut(&str) -> Result<()>,
) -> Result<()> {
    let file = matches
        .get_one::<String>("file")
        .context("`--file` is required")?;
    let kinds = kinds::supported_kinds(schema)?;
    let mut documents = documents::read_documents(&kinds, file)?;
    documents.sort_by_key(|document| kinds::phase(document.noun));
    let mut steps = plan_steps(client, &documents, emit).await?;
    if matches.get_flag("prune") {
        steps.extend(prune::plan_deletions(client, &documents).await?);
    }
    for index in 0..steps.len() {
        let step = &steps[index];
        let plan = preview_step(client, step, &steps[..index]).await;
        steps[index].plan = plan.map_err(|error| step.annotate_error(error))?;
    }
    steps.retain(|step| !step.plan.is_empty());
    if steps.is_empty() {
        return emit("nothing to do\n");
    }
    for step in &steps {
        emit(&format!("{} {}\n", step.title, step.action))?;
        for line in &step.plan {
            emit(&format!("  {line}\n"))?;
        }
    }
    if matches.get_flag("dry-run") {
        return Ok(());
    }
    if !matches.get_flag("yes") && !prompt_confirmation()? {
        bail!("nothing was changed");
    }
    for step in steps {
        let request = flags::message_from_json(step.verb.method.input(), step.json.clone())?;
        let response = client.unary(step.verb, request).await;
        response.map_err(|error| step.annotate_error(error))?;
        emit(&format!("{} done\n", step.title))?;
    }
    Ok(())
}

/// Returns one step for each document. Fails if two documents describe the same resource.
async fn plan_steps<'a>(
    client: &AdminClient,
    documents: &'a [ResourceDocument<'a>],
    emit: &mut dyn FnMut(&str) -> Result<()>,
) -> Result<Vec<ApplyStep<'a>>> {
    let (mut steps, mut first_lines) = (Vec::new(), HashMap::new());
    for document in documents {
        let in_document = |error| with_location(error, &document.location);
        let noun = document.noun;
        let found = fetch_resource(client, noun, &document.fields).await;
        let FetchedResource { key, current } = found.map_err(in_document)?;
        let (step, left_out) = build_step(document, current).map_err(in_document)?;
        if !document.is_json {
            let checked = money::reject_ambiguous_numbers(&step.verb.method.input(), &step.json);
            checked.map_err(in_document)?;
        }
        if let Some(line) = first_lines.insert((&noun.name, key), document.line) {
            bail!(
                "{}: the document at line {line} describes the same resource; merge the two documents",
                document.location
            );
        }
        for note in left_out {
            emit(&format!("{note}\n"))?;
        }
        steps.push(step);
    }
    Ok(steps)
}

impl ApplyStep<'_> {
    /// Adds the location of the step's document to an error, or the step's title if the step has no document.
    fn annotate_error(&self, error: anyhow::Error) -> anyhow::Error {
        with_location(error, self.location.unwrap_or(&self.title))
    }
}

/// Adds `location`, the place in the input file, to an error. For a gRPC status other than `Unavailable`, it prefixes
/// the status message, because `takt ctl` does not print the `anyhow` context of such a status.
fn with_location(error: anyhow::Error, location: &str) -> anyhow::Error {
    match error.downcast_ref::<tonic::Status>() {
        Some(status) if status.code() != tonic::Code::Unavailable => {
            let message = format!("{location}: {}", status.message());
            let details = status.details().to_vec().into();
            tonic::Status::with_details(status.code(), message, details).into()
        }
        _ => error.context(location.to_owned()),
    }
}

pub(super) fn prompt_confirmation() -> Result<bool> {
    let mut out = std::io::stdout().lock();
    out.write_all(b"apply these changes? [y/N] ")?;
    out.flush()?;
    let mut response = String::new();
    std::io::stdin().lock().read_line(&mut response)?;
    Ok(matches!(response.trim(), "y" | "yes"))
}

/// Returns the method that writes a resource: `replace` if the service has it, and otherwise `update` or `create`.
fn find_write_method(noun: &ServiceCommand, exists: bool) -> Option<&MethodCommand> {
    noun.find_method("replace")
        .or_else(|| noun.find_method(if exists { "update" } else { "create" }))
}

fn build_step<'a>(
    document: &'a ResourceDocument<'a>,
    resource: Option<DynamicMessage>,
) -> Result<(ApplyStep<'a>, Vec<String>)> {
    let noun = document.noun;
    let current = resource.as_ref().and_then(resource_to_json);
    let current = current.as_ref();
    let is_dated = kinds::is_dated(noun);
    let Some(verb) = find_write_method(noun, current.is_some() || is_dated) else {
        bail!("a `{}` cannot be changed after it is created", noun.name);
    };
    // Dated documents get no version precondition, because each step would invalidate that of the next.
    let mut json = build_request(verb, &document.fields, current.filter(|_| !is_dated));
    // Overrides that were never set have version 0, which responses omit. Guard against concurrent changes here too.
    if noun.name == "overrides" && current.is_some() && !json.contains_key("change") {
        json.insert("change".to_owned(), serde_json::json!({ "if_match": 0 }));
    }
    let title = resource_title(noun, &document.fields);
    let left_out = document.unsettable_fields(noun, verb, &json, current);
    let left_out = left_out.map(|field| format!("{title}: `{field}` differs from the server's value, but `apply` cannot set it; it stays unchanged"));
    let left_out = left_out.collect();
    // One method both creates and updates a dated resource.
    let is_new = is_dated && !resource.as_ref().is_some_and(plan::has_dated_settings);
    let step = ApplyStep {
        verb,
        action: if is_new { "create" } else { verb.name.as_str() },
        title,
        location: Some(&document.location),
        json: Value::Object(json),
        current: resource,
        plan: Vec::new(),
    };
    // Validate the request before any dry run is sent.
    flags::message_from_json(verb.method.input(), step.json.clone())?;
    warnings::print_unit_warnings(&verb.method.input(), &step.json);
    Ok((step, left_out))
}

/// The identity and the current server-side state of the resource that a document describes.
struct FetchedResource {
    /// Identifies the resource within its kind. Documents that refer to the same resource get the same key.
    key: Value,
    /// The resource on the server, or `None` if it does not exist or its kind cannot be read.
    current: Option<DynamicMessage>,
}

async fn fetch_resource(
    client: &AdminClient,
    noun: &ServiceCommand,
    fields: &Map<String, Value>,
) -> Result<FetchedResource> {
    let Some(get) = noun.find_method("get") else {
        let key = Value::Object(documents::identifying_field_values(noun, fields));
        return Ok(FetchedResource { key, current: None });
    };
    let asked = build_request(get, fields, None);
    let message = flags::message_from_json(get.method.input(), Value::Object(asked))?;
    let mut key = show::message_to_json(&message)?;
    let current = match client.unary(get, message).await {
        Ok(response) => extract_resource(&response),
        Err(error) => match error.downcast_ref::<tonic::Status>() {
            Some(status) if status.code() == tonic::Code::NotFound => None,
            _ => return Err(error),
        },
    };
    // A policy can be named by its name or by its ID.
    let current_fields = current.as_ref().and_then(resource_to_json);
    if let Some(id) = current_fields
        .as_ref()
        .and_then(|current| current.get("id"))
        && let Some(name) = key.get_mut(&noun.name)
    {
        name.clone_from(id);
    }
    if kinds::is_dated(noun) {
        key["from"] = fields.get("from").cloned().unwrap_or_default();
    }
    Ok(FetchedResource { key, current })
}

/// Returns the resource in a response, which is its first message field other than the outcome.
fn extract_resource(response: &DynamicMessage) -> Option<DynamicMessage> {
    let mut fields = response
        .fields()
        .filter(|(field, _)| field.name() != "outcome");
    fields.find_map(|(_, value)| value.as_message().cloned())
}

fn resource_to_json(resource: &DynamicMessage) -> Option<Map<String, Value>> {
    match show::message_to_json(resource).ok()? {
        Value::Object(map) => Some(map),
        _ => None,
    }
}

/// Builds the JSON request for the API method `verb`. Each request field gets the document's field of the same name
/// from `fields`.
///
/// A request field without a document field of the same name is filled as follows:
/// - `set_x` receives the document's `x`.
/// - `clear_x` receives the keys that are in `x` on the server (`current`) but not in the document's `x`.
/// - A `Change` message receives the precondition that the resource is still at its `current` version.
/// - Another message receives the whole document, if the message type has all of the document's fields.
fn build_request(
    verb: &MethodCommand,
    fields: &Map<String, Value>,
    current: Option<&Map<String, Value>>,
) -> Map<String, Value> {
    let mut json = Map::new();
    for field in verb.method.input().fields() {
        let name = field.name();
        let given = fields.get(name);
        if let Some(value) = given {
            json.insert(name.to_owned(), value.clone());
        } else if let Some(of) = name.strip_prefix("set_") {
            json.extend(fields.get(of).map(|value| (name.to_owned(), value.clone())));
        } else if let Some(of) = name.strip_prefix("clear_") {
            json.insert(
                name.to_owned(),
                removed_keys(fields.get(of), current.and_then(|map| map.get(of))),
            );
        } else if let Kind::Message(inner) = field.kind() {
            if inner.full_name() == CHANGE {
                json.extend(version_precondition(current).map(|change| (name.to_owned(), change)));
            } else if has_all_fields(&inner, fields) {
                json.insert(name.to_owned(), Value::Object(fields.clone()));
            }
        }
    }
    json
}

fn has_all_fields(message: &MessageDescriptor, fields: &Map<String, Value>) -> bool {
    fields
        .keys()
        .all(|name| message.get_field_by_name(name).is_some())
}

/// Returns the keys that exist on the server (`current`) but not in the document's map (`wanted`).
fn removed_keys(wanted: Option<&Value>, current: Option<&Value>) -> Value {
    let Some(Value::Object(wanted)) = wanted else {
        return Value::Array(Vec::new());
    };
    let current = current.and_then(Value::as_object);
    let keys = current.into_iter().flat_map(Map::keys);
    let keys = keys.filter(|key| !wanted.contains_key(*key));
    Value::Array(keys.cloned().map(Value::String).collect())
}

/// Returns a precondition that makes a change fail if the resource has changed since it was read.
fn version_precondition(current: Option<&Map<String, Value>>) -> Option<Value> {
    let version = current?.get("version")?;
    Some(serde_json::json!({ "if_match": version }))
}

fn resource_title(noun: &ServiceCommand, fields: &Map<String, Value>) -> String {
    let names: Vec<String> = identity_fields(noun)
        .iter()
        .filter_map(|name| fields.get(name))
        .map(format_identifier)
        .collect();
    let title = format!("{} {}", noun.name, names.join(" "));
    match fields.get("from").filter(|_| kinds::is_dated(noun)) {
        Some(from) => format!("{title} from {}", prune::format_unquoted(from)),
        None => title,
    }
}

/// Formats the value of an identifying field. A scope of overrides becomes `tenant=shop`, for example.
fn format_identifier(value: &Value) -> String {
    let Value::Object(fields) = value else {
        return prune::format_unquoted(value);
    };
    let pairs = fields.iter();
    let pairs = pairs.map(|(name, value)| format!("{name}={}", prune::format_unquoted(value)));
    pairs.collect::<Vec<_>>().join(" ")
}

/// Returns the names of the fields that select one resource of a kind.
fn identity_fields(noun: &ServiceCommand) -> Vec<String> {
    let Some(method) = noun
        .find_method("get")
        .or_else(|| noun.find_method("delete"))
    else {
        return Vec::new();
    };
    let input = method.method.input();
    let names = input.fields().map(|field| field.name().to_owned());
    names.filter(|name| name != "change").collect()
}

/// Sends a step as a dry run, and returns the lines that describe its effect. Returns no lines if the step deletes a
/// resource that is already deleted, which happens because lists can include deleted resources.
async fn preview_step(
    client: &AdminClient,
    step: &ApplyStep<'_>,
    earlier: &[ApplyStep<'_>],
) -> Result<Vec<String>> {
    let mut request = flags::message_from_json(step.verb.method.input(), step.json.clone())?;
    let change = request.get_field_by_name_mut("change");
    let change = change.and_then(prost_reflect::Value::as_message_mut);
    let change = change.context("this request does not support a dry run")?;
    change.set_field_by_name("dry_run", prost_reflect::Value::Bool(true));

    let (mut lines, result) = match client.unary(step.verb, request.clone()).await {
        Ok(response) => (
            plan::describe_dry_run(&response)?,
            extract_resource(&response),
        ),
        Err(error) if step.verb.name == "delete" && is_already_deleted(&error) => {
            return Ok(Vec::new());
        }
        Err(error) => {
            let Some(needed) = find_missing_dependency(earlier, &error) else {
                return Err(error);
            };
            (plan::describe_unvalidated(&request, needed), None)
        }
    };
    if let (Some(current), Some(result)) = (&step.current, &result) {
        // Sending a team lead's rule again would take it from the lead, which the document does not ask for.
        if plan::has_same_definition(current, result) {
            return Ok(Vec::new());
        }
        lines.extend(plan::describe_new_owner(current, result));
    }
    if !lines.is_empty() && step.verb.name != "delete" {
        let current = step.current.as_ref();
        lines.extend(plan::describe_changed_settings(
            &request,
            current,
            result.as_ref(),
        ));
    }
    Ok(lines)
}

/// Returns the title of the step among `earlier` that provides what a dry run has missed, if there is one.
///
/// Such a failure is expected: the earlier step was also only a dry run, so it has changed nothing yet.
fn find_missing_dependency<'a>(
    earlier: &'a [ApplyStep<'_>],
    error: &anyhow::Error,
) -> Option<&'a str> {
    let message = error.downcast_ref::<tonic::Status>()?.message();
    let provides_it = |step: &&ApplyStep<'_>| {
        let (kind, name) = step.title.split_once(' ').unwrap_or_default();
        if kind == kinds::RATE_CARD && !step.plan.is_empty() {
            let card = step.json["card"].as_str().unwrap_or_default();
            return ["is unknown", "has no prices"]
                .iter()
                .any(|cause| message.contains(&format!("rate card `{card}` {cause}")));
        }
        if kind == ATTRIBUTE_RULE && step.json["scope"]["defaults"] == true {
            let rule = name.rsplit(' ').next().unwrap_or_default();
            return message.contains(&format!("inherits no attribute rule `{rule}`"));
        }
        let missed = format!("{} `{name}` is unknown", kind.replace('-', " "));
        step.verb.name == "create" && message.contains(&missed)
    };
    earlier
        .iter()
        .find(provides_it)
        .map(|step| step.title.as_str())
}

fn is_already_deleted(error: &anyhow::Error) -> bool {
    let status = error.downcast_ref::<tonic::Status>();
    status.is_some_and(|it| it.code() == tonic::Code::NotFound)
        || reason_code(error).is_some_and(|it| it.ends_with("_DELETED"))
}
