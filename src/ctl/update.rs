//! Partial updates: fields that an `update` command omits keep their current values.
//!
//! The API replaces a resource's `spec` as a whole, which suits files and forms. On the command line, adding a scope to
//! an access policy would otherwise remove its network restrictions.

use std::borrow::Cow;

use anyhow::Result;
use prost_reflect::{DynamicMessage, FieldDescriptor, ReflectMessage as _, Value};

use super::agreed;
use super::call::{Client, reason};
use super::schema::{Noun, Verb};

const SPEC: &str = "spec";
const MAX_ATTEMPTS: usize = 5;

/// Sends a command. If it is a partial update, completes it first with the fields that are not in `said`.
///
/// The resource can change between the read and the write. For example, each usage report changes a tenant's account.
/// This function then reads the resource again, unless the user has named the version to change.
///
/// # Errors
/// Fails if the resource cannot be read, or if the server rejects the command.
pub(super) async fn send(
    client: &Client,
    (noun, verb): (&Noun, &Verb),
    request: DynamicMessage,
    said: &[Vec<FieldDescriptor>],
) -> Result<DynamicMessage> {
    let names_version = part(&request, "change").is_some_and(|it| it.has_field_by_name("if_match"));
    let mut retries = if names_version { 0 } else { MAX_ATTEMPTS - 1 };
    loop {
        let mut complete = request.clone();
        if verb.name == "update" {
            fill(client, noun, &mut complete, said).await?;
        }
        agreed::fill(client, verb, &mut complete, said).await?;
        match client.unary(verb, complete).await {
            Err(error)
                if retries > 0 && reason(&error).is_some_and(|it| it == "VERSION_MISMATCH") =>
            {
                retries -= 1
            }
            response => return response,
        }
    }
}

/// Completes an update with the resource's current values for all fields that are not in `said`, and makes it
/// conditional on the version that was read.
///
/// # Errors
/// Fails if the resource cannot be read.
async fn fill(
    client: &Client,
    noun: &Noun,
    request: &mut DynamicMessage,
    said: &[Vec<FieldDescriptor>],
) -> Result<()> {
    let (Some(get), Some(wanted)) = (noun.verb("get"), part(request, SPEC)) else {
        return Ok(());
    };
    let mut question = DynamicMessage::new(get.method.input());
    for field in get.method.input().fields() {
        if let Some(value) = request.get_field_by_name(field.name()).map(Cow::into_owned) {
            question.set_field(&field, value);
        }
    }
    let answer = client.unary(get, question).await?;
    let mut things = answer.fields().filter_map(|(_, value)| value.as_message());
    let found = things.find_map(|thing| {
        let spec = part(thing, SPEC).filter(|now| now.descriptor() == wanted.descriptor());
        Some((thing, spec?))
    });
    let Some((thing, spec)) = found else {
        return Ok(());
    };
    keep(request, SPEC, spec, said);
    if let Some(version) = thing.get_field_by_name("version") {
        count_for(request, version.into_owned());
    }
    Ok(())
}

/// Sets the request's field `name` to the current value `there`, except for the nested fields in `said`.
pub(super) fn keep(
    request: &mut DynamicMessage,
    name: &str,
    mut there: DynamicMessage,
    said: &[Vec<FieldDescriptor>],
) {
    let Some(wanted) = part(request, name) else {
        return;
    };
    for path in said {
        if let [first, rest @ ..] = &path[..]
            && first.name() == name
        {
            copy(&mut there, &wanted, rest);
        }
    }
    request.set_field_by_name(name, Value::Message(there));
}

/// Makes a change conditional on `version`, unless the request already sets `if_match`.
pub(super) fn count_for(request: &mut DynamicMessage, version: Value) {
    if let Some(mut change) = part(request, "change")
        && !change.has_field_by_name("if_match")
    {
        change.set_field_by_name("if_match", version);
        request.set_field_by_name("change", Value::Message(change));
    }
}

/// Copies the nested field at `path`, even if it has its default value, such as `false`.
fn copy(to: &mut DynamicMessage, from: &DynamicMessage, path: &[FieldDescriptor]) {
    let [field, rest @ ..] = path else {
        return;
    };
    let value = from.get_field(field);
    if rest.is_empty() {
        to.set_field(field, value.into_owned());
    } else if let (Some(from), Some(to)) =
        (value.as_message(), to.get_field_mut(field).as_message_mut())
    {
        copy(to, from, rest);
    }
}

pub(super) fn part(message: &DynamicMessage, name: &str) -> Option<DynamicMessage> {
    message.get_field_by_name(name)?.as_message().cloned()
}
