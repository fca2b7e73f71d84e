//! The kinds of resource that `takt ctl apply` supports.
//!
//! Most kinds are services with the methods `get` and `update` or `replace`. Rate cards and billing
//! terms have no service of their own, so this module gives their methods those names.

use anyhow::{Context as _, Result};

use super::find_write_method;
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

/// Returns the supported kinds, sorted by name.
///
/// # Errors
/// Fails if the API schema lacks a billing method.
pub(super) fn supported_kinds(schema: &AdminSchema) -> Result<Vec<ServiceCommand>> {
    let services = schema.nouns.iter();
    let mut kinds: Vec<ServiceCommand> = services
        .filter(|noun| find_write_method(noun, true).is_some())
        .cloned()
        .collect();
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
