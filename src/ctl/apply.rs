//! `takt ctl apply`: makes the server's resources match the YAML documents in a file.
//!
//! A document has a `kind` (a noun of `takt ctl`) and the fields of that resource. The client does not compute the
//! changes. It first sends each request with `dry_run`, and shows the events in the response as the difference.

mod documents;
mod prune;

use std::collections::HashMap;
use std::io::{BufRead as _, Write as _};

use anyhow::{Context as _, Result, bail};
use clap::{Arg, ArgAction, ArgMatches, Command};
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor};
use serde_json::{Map, Value};

use documents::Document;

use super::call::{Client, reason};
use super::schema::{CHANGE, Noun, Schema, Verb};
use super::{flags, show, update, warnings};

/// A prepared request that creates, changes or deletes one resource.
struct Step<'a> {
    verb: &'a Verb,
    /// Kind and name of the resource, for display.
    title: String,
    /// The document that the step comes from. A deletion has none.
    place: Option<&'a str>,
    json: Value,
    events: Vec<String>,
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
             \x20   spec: { name: slow, rule: { latency: { above_ns: 500ms } } }",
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

/// # Errors
/// Fails if a document is invalid, the user does not confirm, or a request fails.
pub(super) async fn run(
    schema: &Schema,
    client: &Client,
    matches: &ArgMatches,
    tell: &mut dyn FnMut(&str) -> Result<()>,
) -> Result<()> {
    let file = matches
        .get_one::<String>("file")
        .context("`--file` is required")?;
    let documents = documents::read(schema, file)?;
    let mut steps = plan(schema, client, &documents, tell).await?;
    if matches.get_flag("prune") {
        steps.extend(prune::surplus(schema, client, &documents).await?);
    }
    let mut made = Vec::new();
    for step in &mut steps {
        step.events = match try_out(client, step).await {
            Ok(events) => events,
            Err(error) => vec![waits_for(&made, &error).ok_or_else(|| step.locate(error))?],
        };
        made.extend((step.verb.name == "create").then(|| step.title.clone()));
    }
    steps.retain(|step| !step.events.is_empty());
    if steps.is_empty() {
        return tell("nothing to do\n");
    }
    for step in &steps {
        tell(&format!("{} {}\n", step.title, step.verb.name))?;
        for event in &step.events {
            tell(&format!("  {event}\n"))?;
        }
    }
    if matches.get_flag("dry-run") {
        return Ok(());
    }
    if !matches.get_flag("yes") && !agreed()? {
        bail!("nothing was changed");
    }
    for step in steps {
        let request = flags::message(step.verb.method.input(), step.json.clone())?;
        let response = client.unary(step.verb, request).await;
        response.map_err(|error| step.locate(error))?;
        tell(&format!("{} done\n", step.title))?;
    }
    Ok(())
}

/// Returns one step for each document. Fails if two documents describe the same resource.
async fn plan<'a>(
    schema: &'a Schema,
    client: &Client,
    documents: &'a [Document],
    tell: &mut dyn FnMut(&str) -> Result<()>,
) -> Result<Vec<Step<'a>>> {
    let (mut steps, mut first_lines) = (Vec::new(), HashMap::new());
    for document in documents {
        let in_document = |error| located(error, &document.place);
        let noun = schema
            .noun(&document.noun)
            .context("the kind was checked")?;
        let found = look_up(client, noun, &document.fields).await;
        let Resource { key, current } = found.map_err(in_document)?;
        let (step, left_out) = step(noun, document, current.as_ref()).map_err(in_document)?;
        if let Some(line) = first_lines.insert((&noun.name, key), document.line) {
            bail!(
                "{}: the document at line {line} describes the same resource; merge the two documents",
                document.place
            );
        }
        for note in left_out {
            tell(&format!("{note}\n"))?;
        }
        steps.push(step);
    }
    Ok(steps)
}

impl Step<'_> {
    /// Adds the step's document to an error, or its title if it has no document.
    fn locate(&self, error: anyhow::Error) -> anyhow::Error {
        located(error, self.place.unwrap_or(&self.title))
    }
}

/// Adds `place` to an error. For a gRPC status it goes into the message, because `takt ctl` prints no context for one.
fn located(error: anyhow::Error, place: &str) -> anyhow::Error {
    match error.downcast_ref::<tonic::Status>() {
        Some(status) if status.code() != tonic::Code::Unavailable => {
            let message = format!("{place}: {}", status.message());
            let details = status.details().to_vec().into();
            tonic::Status::with_details(status.code(), message, details).into()
        }
        _ => error.context(place.to_owned()),
    }
}

fn agreed() -> Result<bool> {
    let mut out = std::io::stdout().lock();
    out.write_all(b"apply these changes? [y/N] ")?;
    out.flush()?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "yes"))
}

/// Returns the method that writes a resource: `replace` if the noun has it, and otherwise `update` or `create`.
fn writer(noun: &Noun, exists: bool) -> Option<&Verb> {
    noun.verb("replace")
        .or_else(|| noun.verb(if exists { "update" } else { "create" }))
}

fn step<'a>(
    noun: &'a Noun,
    document: &'a Document,
    current: Option<&Map<String, Value>>,
) -> Result<(Step<'a>, Vec<String>)> {
    let Some(verb) = writer(noun, current.is_some()) else {
        bail!("a `{}` cannot be changed after it is created", noun.name);
    };
    let mut json = request(verb, &document.fields, current);
    // Overrides that were never set have version 0, which responses omit. Guard against concurrent changes here too.
    if noun.name == "overrides" && current.is_some() && !json.contains_key("change") {
        json.insert("change".to_owned(), serde_json::json!({ "if_match": 0 }));
    }
    let title = title(noun, &document.fields);
    let left_out = document.left_out(noun, verb, &json, current);
    let left_out = left_out.map(|field| format!("{title}: `{field}` differs from the server's value, but `apply` cannot set it; it stays unchanged"));
    let left_out = left_out.collect();
    let step = Step {
        verb,
        title,
        place: Some(&document.place),
        json: Value::Object(json),
        events: Vec::new(),
    };
    // Validate the request before any dry run is sent.
    flags::message(verb.method.input(), step.json.clone())?;
    warnings::print(&verb.method.input(), &step.json);
    Ok((step, left_out))
}

/// The resource that a document describes.
struct Resource {
    /// Identifies the resource within its kind, however the document names it.
    key: Value,
    /// Its fields on the server, or `None` if it does not exist.
    current: Option<Map<String, Value>>,
}

async fn look_up(client: &Client, noun: &Noun, fields: &Map<String, Value>) -> Result<Resource> {
    let Some(get) = noun.verb("get") else {
        bail!(
            "cannot read the current state of a `{}`: it has no `get` command",
            noun.name
        );
    };
    let asked = request(get, fields, None);
    let message = flags::message(get.method.input(), Value::Object(asked))?;
    let mut key = show::json(&message)?;
    let current = match client.unary(get, message).await {
        Ok(answer) => first_thing(&answer),
        Err(error) => match error.downcast_ref::<tonic::Status>() {
            Some(status) if status.code() == tonic::Code::NotFound => None,
            _ => return Err(error),
        },
    };
    // A policy can be named by its name or by its ID.
    if let Some(id) = current.as_ref().and_then(|current| current.get("id"))
        && let Some(name) = key.get_mut(&noun.name)
    {
        name.clone_from(id);
    }
    Ok(Resource { key, current })
}

/// Returns the resource in a response, which is its first message field, as JSON.
fn first_thing(answer: &DynamicMessage) -> Option<Map<String, Value>> {
    let thing = answer
        .fields()
        .find_map(|(_, value)| value.as_message().cloned())?;
    match show::json(&thing).ok()? {
        Value::Object(map) => Some(map),
        _ => None,
    }
}

/// Builds the JSON request for `verb` from a document's `fields`, matching them by name.
///
/// `set_x` receives the document's `x`, and `clear_x` the keys of `x` that only the `current` resource has. A message
/// field that has all of the document's fields receives the whole document.
fn request(
    verb: &Verb,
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
                gone(fields.get(of), current.and_then(|map| map.get(of))),
            );
        } else if let Kind::Message(inner) = field.kind() {
            if inner.full_name() == CHANGE {
                json.extend(version(current).map(|change| (name.to_owned(), change)));
            } else if holds_all(&inner, fields) {
                json.insert(name.to_owned(), Value::Object(fields.clone()));
            }
        }
    }
    json
}

fn holds_all(message: &MessageDescriptor, fields: &Map<String, Value>) -> bool {
    fields
        .keys()
        .all(|name| message.get_field_by_name(name).is_some())
}

/// Returns the keys that exist on the server (`there`) but not in the document's map (`wanted`).
fn gone(wanted: Option<&Value>, there: Option<&Value>) -> Value {
    let Some(Value::Object(wanted)) = wanted else {
        return Value::Array(Vec::new());
    };
    let there = there.and_then(Value::as_object);
    let keys = there.into_iter().flat_map(Map::keys);
    let keys = keys.filter(|key| !wanted.contains_key(*key));
    Value::Array(keys.cloned().map(Value::String).collect())
}

/// Returns a precondition that makes a change fail if the resource has changed since it was read.
fn version(current: Option<&Map<String, Value>>) -> Option<Value> {
    let version = current?.get("version")?;
    Some(serde_json::json!({ "if_match": version }))
}

fn title(noun: &Noun, fields: &Map<String, Value>) -> String {
    let names: Vec<String> = identity(noun)
        .iter()
        .filter_map(|name| fields.get(name))
        .map(prune::plain)
        .collect();
    format!("{} {}", noun.name, names.join(" "))
}

fn identity(noun: &Noun) -> Vec<String> {
    let fields = noun
        .verb("get")
        .map(|get| get.method.input().fields().collect::<Vec<_>>());
    let fields = fields.unwrap_or_default();
    fields.iter().map(|field| field.name().to_owned()).collect()
}

/// Sends a step as a dry run and returns its changes. Deleting an already deleted resource (a tombstone in a list)
/// yields no changes.
async fn try_out(client: &Client, step: &Step<'_>) -> Result<Vec<String>> {
    let mut request = flags::message(step.verb.method.input(), step.json.clone())?;
    let change = request.get_field_by_name_mut("change");
    let change = change.and_then(prost_reflect::Value::as_message_mut);
    let change = change.context("this request does not support a dry run")?;
    change.set_field_by_name("dry_run", prost_reflect::Value::Bool(true));
    let answer = match client.unary(step.verb, request).await {
        Ok(answer) => answer,
        Err(error) if step.verb.name == "delete" && already_gone(&error) => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    changes(&answer)
}

/// Returns the lines that describe a dry run: its events, then its warnings.
pub(super) fn changes(answer: &DynamicMessage) -> Result<Vec<String>> {
    let Some(outcome) = update::part(answer, "outcome") else {
        return Ok(Vec::new());
    };
    let json = show::json(&outcome)?;
    let events = json["events"].as_array().into_iter().flatten();
    let events = events.map(Value::to_string);
    let warnings = show::warnings(&outcome.transcode_to()?);
    Ok(events.chain(warnings).collect())
}

/// Returns an explanation if a dry run failed because it needs a resource in `made`, which an earlier step will create.
/// Such failures are expected, because a dry run does not see the effects of earlier dry runs.
fn waits_for(made: &[String], error: &anyhow::Error) -> Option<String> {
    let status = error.downcast_ref::<tonic::Status>()?;
    let is_missed = |title: &&String| {
        let (noun, name) = title.split_once(' ').unwrap_or_default();
        let missed = format!("{} `{name}` is unknown", noun.replace('-', " "));
        status.message().contains(&missed)
    };
    let missed = made.iter().find(is_missed)?;
    Some(format!(
        "(not validated: it depends on {missed}, which will be created first)"
    ))
}

fn already_gone(error: &anyhow::Error) -> bool {
    let status = error.downcast_ref::<tonic::Status>();
    status.is_some_and(|it| it.code() == tonic::Code::NotFound)
        || reason(error).is_some_and(|it| it.ends_with("_DELETED"))
}
