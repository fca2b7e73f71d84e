//! The kinds of resource that `takt ctl apply` supports.
//!
//! Most kinds are services with the methods `get` and `update` or `replace`. Rate cards, billing
//! terms and exemptions have no service of their own, so this module gives their methods those names.

use anyhow::{Context as _, Result};

use super::find_write_method;
use crate::ctl::rule_definitions::{ATTRIBUTE_RULE, EXEMPTION, RULE_GROUP};
use crate::ctl::schema::{AdminSchema, ServiceCommand};

pub(super) const RATE_CARD: &str = "rate-card";
pub(super) const TERMS: &str = "terms";

/// A method of a kind: its name for `apply`, and its command and subcommand in `takt ctl`.
type Method = (&'static str, &'static str, &'static str);

const RATE_CARD_METHODS: [Method; 4] = [
    ("get", "billing", "get-rate-card"),
    ("update", "billing", "update-rate-card"),
    ("list", "billing", "list-rate-cards"),
    ("delete", "billing", "delete-rate-card"),
];
const TERMS_METHODS: [Method; 2] = [
    ("get", "ledger", "get-account"),
    ("update", "billing", "set-terms"),
];
/// There is no method that reads one exemption, but creating it again changes nothing.
const EXEMPTION_METHODS: [Method; 3] = [
    ("create", ATTRIBUTE_RULE, "create-exemption"),
    ("list", ATTRIBUTE_RULE, "list"),
    ("delete", ATTRIBUTE_RULE, "delete-exemption"),
];

/// Returns the supported kinds, sorted by name.
///
/// # Errors
/// Fails if the API schema lacks one of their methods.
pub(super) fn supported_kinds(schema: &AdminSchema) -> Result<Vec<ServiceCommand>> {
    let services = schema.nouns.iter();
    let mut kinds: Vec<ServiceCommand> = services
        .filter(|noun| find_write_method(noun, true).is_some())
        .cloned()
        .collect();
    // A document describes one rule, whereas `replace` would delete the other rules of its scope.
    for kind in kinds.iter_mut().filter(|kind| is_about_rules(kind)) {
        kind.verbs.retain(|verb| verb.name != "replace");
    }
    kinds.push(assemble_kind(schema, EXEMPTION, &EXEMPTION_METHODS)?);
    kinds.push(assemble_kind(schema, RATE_CARD, &RATE_CARD_METHODS)?);
    kinds.push(assemble_kind(schema, TERMS, &TERMS_METHODS)?);

    kinds.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(kinds)
}

fn assemble_kind(schema: &AdminSchema, name: &str, methods: &[Method]) -> Result<ServiceCommand> {
    let mut verbs = Vec::new();
    for &(name, service, method) in methods {
        let found = schema
            .find_service(service)
            .and_then(|it| it.find_method(method));
        let mut verb = found
            .with_context(|| format!("the API has no `{service} {method}`"))?
            .clone();
        name.clone_into(&mut verb.name);
        verbs.push(verb);
    }
    Ok(ServiceCommand {
        name: name.to_owned(),
        doc: String::new(),
        verbs,
    })
}

/// Returns whether a document of this kind describes only the part of a resource that starts on the
/// date in its field `from`. A file may then have several documents for one resource.
pub(super) fn is_dated(kind: &ServiceCommand) -> bool {
    [RATE_CARD, TERMS].contains(&kind.name.as_str())
}

/// Returns whether the resources of this kind are rules or exemptions, which belong to a `scope`.
pub(super) fn is_about_rules(kind: &ServiceCommand) -> bool {
    [RULE_GROUP, ATTRIBUTE_RULE, EXEMPTION].contains(&kind.name.as_str())
}

/// Returns the phase in which a kind is applied. Within a phase, the order of the file applies.
pub(super) fn phase(kind: &ServiceCommand) -> u8 {
    match kind.name.as_str() {
        // The first rule that hashes changes the version of its scope's overrides.
        ATTRIBUTE_RULE => 1,
        // A default rule must stay on until the tenant's own version of it exists.
        EXEMPTION => 2,
        _ => 0,
    }
}
