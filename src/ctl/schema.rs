//! Derives the commands of `takt ctl` from the admin API's protobuf descriptors. Services become commands ("nouns"),
//! methods become subcommands ("verbs"), and comments become help text.
//!
//! This module names no service, so a new API method becomes a command without new code.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use prost_reflect::{
    DescriptorPool, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};

const PACKAGE: &str = "takt.admin.v1";
/// Type of the first field in every request that makes a change. See `common.proto`.
pub(super) const CHANGE: &str = "takt.admin.v1.Change";
/// Type of the first field in every response to a change. See `common.proto`.
pub(super) const OUTCOME: &str = "takt.admin.v1.Outcome";

#[derive(Debug)]
pub(super) struct AdminSchema {
    pub(super) pool: DescriptorPool,
    pub(super) nouns: Vec<ServiceCommand>,
    comments: BTreeMap<String, String>,
}

/// An API service, as a command of `takt ctl`.
#[derive(Debug, Clone)]
pub(super) struct ServiceCommand {
    /// Command name, such as `access-policy` for `AccessPolicyService`.
    pub(super) name: String,
    pub(super) doc: String,
    pub(super) verbs: Vec<MethodCommand>,
}

/// An API method, as a subcommand of its [`ServiceCommand`].
#[derive(Debug, Clone)]
pub(super) struct MethodCommand {
    /// Subcommand name, such as `create` for `CreateTenant` in `TenantService`.
    pub(super) name: String,
    pub(super) doc: String,
    pub(super) method: MethodDescriptor,
    /// Names of the fields that identify a resource: the string fields of the service's `Get…` requests.
    identity: Vec<String>,
}

impl AdminSchema {
    /// Builds the schema from the admin API's protobuf descriptors, which are embedded in this binary.
    ///
    /// # Errors
    /// Fails if the embedded descriptors cannot be decoded.
    pub(super) fn built_in() -> Result<Self> {
        let pool = DescriptorPool::decode(takt_control_wire::DESCRIPTORS)
            .context("cannot decode the built-in API schema")?;
        let comments = collect_comments(&pool);
        let mut nouns: Vec<ServiceCommand> = pool
            .services()
            .filter(|service| service.package_name() == PACKAGE)
            .map(|service| {
                let stem = service.name().trim_end_matches("Service").to_owned();
                let identity = service
                    .methods()
                    .filter(|method| method.name().starts_with("Get"));
                let identity: Vec<String> = identity
                    .flat_map(|method| method.input().fields().collect::<Vec<_>>())
                    .filter(|field| !field.is_list() && !field.is_map())
                    .filter(|field| matches!(field.kind(), Kind::String))
                    .map(|field| field.name().to_owned())
                    .collect();
                let verbs = service.methods().map(|method| MethodCommand {
                    name: subcommand_name(&stem, method.name()),
                    doc: lookup_comment(&comments, method.full_name()),
                    identity: identity.clone(),
                    method,
                });
                ServiceCommand {
                    name: to_kebab_case(&stem),
                    doc: lookup_comment(&comments, service.full_name()),
                    verbs: verbs.collect(),
                }
            })
            .collect();
        nouns.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(Self {
            pool,
            nouns,
            comments,
        })
    }

    pub(super) fn find_service(&self, name: &str) -> Option<&ServiceCommand> {
        self.nouns.iter().find(|noun| noun.name == name)
    }

    /// Returns the protobuf comment of a field, message or method, or an empty string if it has none.
    pub(super) fn doc(&self, full_name: &str) -> &str {
        self.comments.get(full_name).map_or("", String::as_str)
    }

    /// Returns the help text of a protobuf field. It is the first of these that exists:
    /// - the field's own comment;
    /// - the first sentence of the comment on the field's type;
    /// - the comment on a field of the same name in a resource message, preferably from the same file.
    ///
    /// Common fields such as `tenant` or `version` thus need no comment in each request.
    pub(super) fn field_doc(&self, field: &FieldDescriptor) -> &str {
        let own = self.doc(field.full_name());
        let of_type = || match field.kind() {
            Kind::Message(of) if !field.is_map() => first_sentence(self.doc(of.full_name())),
            Kind::Enum(of) => first_sentence(self.doc(of.full_name())),
            _ => "",
        };
        let elsewhere = || {
            let here = field.parent_message().parent_file();
            let files = std::iter::once(here).chain(self.pool.files());
            files
                .filter(|file| file.package_name() == PACKAGE)
                .find_map(|file| self.resource_field_doc(&file, field))
                .unwrap_or_default()
        };
        let docs = [own, of_type()];
        let docs = docs.into_iter().find(|text| !text.is_empty());
        docs.unwrap_or_else(elsewhere)
    }

    /// Returns the comment of a field with the same name and type in one of the resource messages of `file`.
    fn resource_field_doc(&self, file: &FileDescriptor, field: &FieldDescriptor) -> Option<&str> {
        let resources = file.messages().filter(is_resource);
        resources
            .filter_map(|resource| resource.get_field_by_name(field.name()))
            .filter(|other| other.kind() == field.kind())
            .map(|other| self.doc(other.full_name()))
            .find(|text| !text.is_empty())
    }
}

impl ServiceCommand {
    pub(super) fn find_method(&self, name: &str) -> Option<&MethodCommand> {
        self.verbs.iter().find(|verb| verb.name == name)
    }
}

impl MethodCommand {
    pub(super) fn is_list(&self) -> bool {
        self.method
            .input()
            .get_field_by_name("page_token")
            .is_some()
    }

    /// Whether this is a non-streaming `Get…` or `List…` method.
    pub(super) fn is_read_only(&self) -> bool {
        let name = self.method.name();
        !self.method.is_server_streaming() && (name.starts_with("Get") || name.starts_with("List"))
    }

    /// Whether `field` is a positional argument rather than a flag.
    pub(super) fn is_positional(&self, field: &FieldDescriptor) -> bool {
        !self.is_list()
            && matches!(field.kind(), Kind::String)
            && !field.is_list()
            && field.containing_oneof().is_none()
            && self.identity.iter().any(|name| name == field.name())
    }

    pub(super) fn grpc_path(&self) -> String {
        let service = self.method.parent_service();
        format!("/{}/{}", service.full_name(), self.method.name())
    }
}

/// Whether a message can contain itself. Such a message cannot be flattened into flags.
pub(super) fn is_recursive(message: &MessageDescriptor) -> bool {
    fn references_message(
        from: &MessageDescriptor,
        to: &MessageDescriptor,
        seen: &mut Vec<String>,
    ) -> bool {
        from.fields().any(|field| match field.kind() {
            Kind::Message(inner) if inner == *to => true,
            Kind::Message(inner) if !seen.iter().any(|name| name == inner.full_name()) => {
                seen.push(inner.full_name().to_owned());
                references_message(&inner, to, seen)
            }
            _ => false,
        })
    }
    references_message(message, message, &mut Vec::new())
}

/// Derives a subcommand's name from a gRPC `method` name, by removing `stem`, the service's name without `Service`,
/// from its end. `CreateToken` becomes `create` in `TokenService`, but `create-token` in `AccessService`.
fn subcommand_name(stem: &str, method: &str) -> String {
    let shorter = ["ies", "s", ""].into_iter().find_map(|plural| {
        let stem = if plural == "ies" {
            stem.strip_suffix('y')?
        } else {
            stem
        };
        method.strip_suffix(&format!("{stem}{plural}"))
    });
    to_kebab_case(shorter.filter(|verb| !verb.is_empty()).unwrap_or(method))
}

/// Converts a name to kebab case, such as `AccessPolicy` to `access-policy`.
pub(super) fn to_kebab_case(camel: &str) -> String {
    let mut text = String::with_capacity(camel.len() + 4);
    for (at, letter) in camel.char_indices() {
        if letter.is_ascii_uppercase() && at > 0 {
            text.push('-');
        }
        text.push(letter.to_ascii_lowercase());
    }
    text.replace('_', "-")
}

/// Whether a message is a resource or other data type, rather than a request or a response.
pub(super) fn is_resource(message: &MessageDescriptor) -> bool {
    !message.name().ends_with("Request") && !message.name().ends_with("Response")
}

fn first_sentence(text: &str) -> &str {
    let end = text.find(". ").or_else(|| text.find(".\n"));
    end.map_or(text, |end| &text[..=end])
}

fn lookup_comment(comments: &BTreeMap<String, String>, full_name: &str) -> String {
    comments.get(full_name).cloned().unwrap_or_default()
}

/// Collects the comments in the descriptors by full name. A leading comment takes precedence over a trailing one.
fn collect_comments(pool: &DescriptorPool) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    for file in pool.files() {
        let Some(info) = &file.file_descriptor_proto().source_code_info else {
            continue;
        };
        let by_path: BTreeMap<&[i32], String> = info
            .location
            .iter()
            .filter_map(|at| {
                let text = at
                    .leading_comments
                    .as_deref()
                    .or(at.trailing_comments.as_deref())?;
                let lines: Vec<&str> = text.lines().map(str::trim).collect();
                Some((at.path.as_slice(), lines.join("\n").trim().to_owned()))
            })
            .collect();
        let mut take = |path: &[i32], name: &str| {
            if let Some(text) = by_path.get(path) {
                found.insert(name.to_owned(), text.clone());
            }
        };
        for service in file.services() {
            take(service.path(), service.full_name());
            for method in service.methods() {
                take(method.path(), method.full_name());
            }
        }
        for message in file.messages() {
            take(message.path(), message.full_name());
            for field in message.fields() {
                take(field.path(), field.full_name());
            }
        }
        for one in file.enums() {
            take(one.path(), one.full_name());
            for value in one.values() {
                take(value.path(), value.full_name());
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Name of the control log's event message, which this test skips. Events are documented where they are created.
    const EVENT: &str = "takt.control.log.v1.Event";

    /// Enums whose values are self-explanatory and need no comments.
    const PLAIN: [&str; 8] = [
        "Resource",
        "EntryCause",
        "LicenceStanding",
        "MatchDatatype",
        "MatchOperator",
        "PolicyField",
        "SpanStatus",
        "Volume",
    ];

    /// Adds `message` and all messages that it contains to `seen`, except for map entries and `EVENT`.
    fn reach(message: MessageDescriptor, seen: &mut BTreeMap<String, MessageDescriptor>) {
        let name = message.full_name().to_owned();
        if name == EVENT || message.is_map_entry() || seen.contains_key(&name) {
            return;
        }
        seen.insert(name, message.clone());
        for field in message.fields() {
            if let Kind::Message(inner) = field.kind() {
                reach(inner, seen);
            }
        }
    }

    #[test]
    fn everything_that_calls_are_about_is_explained() {
        let schema = AdminSchema::built_in().unwrap();
        let mut messages = BTreeMap::new();
        for message in schema.pool.all_messages() {
            if message.package_name() == PACKAGE {
                reach(message, &mut messages);
            }
        }
        let mut silent = Vec::new();
        let mut look = |name: &str, text: &str| {
            if text.is_empty() {
                silent.push(name.to_owned());
            }
        };
        let services = schema.pool.services();
        for service in services.filter(|service| service.package_name() == PACKAGE) {
            look(service.full_name(), schema.doc(service.full_name()));
            for method in service.methods() {
                look(method.full_name(), schema.doc(method.full_name()));
            }
        }
        for message in messages.values() {
            if is_resource(message) {
                look(message.full_name(), schema.doc(message.full_name()));
            }
            for field in message.fields() {
                look(field.full_name(), schema.field_doc(&field));
                if let Kind::Enum(one) = field.kind() {
                    look(one.full_name(), schema.doc(one.full_name()));
                    let plain = PLAIN.contains(&one.name());
                    let values = one.values().filter(|value| value.number() != 0);
                    for value in values.filter(|_| !plain) {
                        look(value.full_name(), schema.doc(value.full_name()));
                    }
                }
            }
        }
        silent.sort_unstable();
        silent.dedup();
        assert!(silent.is_empty(), "{}", silent.join("\n"));
    }
}
