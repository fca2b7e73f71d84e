//! Decides which messages both planes share, and which only the control plane has.
//!
//! Shared messages go to `takt-wire` and `takt-stored`. All others go to `takt-control-wire` and `takt-control-stored`,
//! which the data plane does not import, so a change to them does not recompile it.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail};
use prost_types::FileDescriptorSet;
use prost_types::field_descriptor_proto::Type;
use protox::prost_reflect::{DescriptorPool, Kind, MessageDescriptor};

/// Packages whose services the data plane calls or serves. Every type that they refer to is shared.
const SHARED_PACKAGES: [&str; 5] = [
    "jaeger.api_v2",
    "takt.control.v1",
    "takt.ingest.v1",
    "takt.query.v1",
    "tempopb",
];

/// Messages of the admin API whose contents the data plane computes.
const SHARED_MESSAGES: [&str; 5] = [
    "takt.admin.v1.GetDecisionCountsResponse",
    "takt.admin.v1.GetVolumeResponse",
    "takt.admin.v1.ListRecommendationsResponse",
    "takt.admin.v1.TraceCounts",
    "takt.admin.v1.TraceDecision",
];

/// Fields of shared messages that can contain billing data. In Rust they hold the encoded message, which is the same
/// on the wire, so that the type of that message need not be shared.
const ENCODED_FIELDS: [&str; 8] = [
    "takt.admin.v1.Row.account",
    "takt.admin.v1.Row.commitment",
    "takt.admin.v1.Row.credit",
    "takt.admin.v1.Row.invoice",
    "takt.admin.v1.Row.rate_card",
    "takt.control.v1.ForgetSegmentsResponse.outcome",
    "takt.control.v1.RegisterSegmentsResponse.outcome",
    "takt.control.v1.SupersedeSegmentsResponse.outcome",
];

/// Files of which no type may be shared.
const BILLING_FILES: [&str; 2] = ["/costs.proto", "/ledger.proto"];

pub(crate) fn is_shared_package(package: &str) -> bool {
    SHARED_PACKAGES.contains(&package)
}

/// Returns the full names of the shared messages and enums.
pub(crate) fn shared_types(pool: &DescriptorPool) -> Result<BTreeSet<String>> {
    let mut pending: Vec<MessageDescriptor> = pool
        .all_messages()
        .filter(|message| is_shared_package(message.package_name()))
        .collect();
    for name in SHARED_MESSAGES {
        let message = pool.get_message_by_name(name);
        pending.push(message.with_context(|| format!("`{name}` is not defined"))?);
    }
    let mut shared: BTreeSet<String> = pool
        .all_enums()
        .filter(|enumeration| is_shared_package(enumeration.package_name()))
        .map(|enumeration| enumeration.full_name().to_owned())
        .collect();

    while let Some(message) = pending.pop() {
        if !shared.insert(message.full_name().to_owned()) {
            continue;
        }
        // A message is generated together with the types that are declared in it.
        pending.extend(message.parent_message());
        pending.extend(message.child_messages());

        for field in message.fields() {
            let name = field.full_name();
            if ENCODED_FIELDS.contains(&name) {
                continue;
            }
            let file = match field.kind() {
                Kind::Message(inner) => {
                    pending.push(inner.clone());
                    inner.parent_file()
                }
                Kind::Enum(inner) => {
                    shared.insert(inner.full_name().to_owned());
                    pending.extend(inner.parent_message());
                    inner.parent_file()
                }
                _ => continue,
            };
            if BILLING_FILES.iter().any(|end| file.name().ends_with(end)) {
                bail!(
                    "`{name}` makes the data plane depend on `{}`; add it, or the field that leads to it, to `ENCODED_FIELDS`",
                    file.name()
                );
            }
        }
    }
    Ok(shared)
}

/// Changes the type of each of [`ENCODED_FIELDS`] to `bytes`.
pub(crate) fn with_encoded_fields(mut files: FileDescriptorSet) -> FileDescriptorSet {
    for file in &mut files.file {
        let package = file.package().to_owned();
        for message in &mut file.message_type {
            let prefix = format!("{package}.{}", message.name());
            for field in &mut message.field {
                if ENCODED_FIELDS.contains(&format!("{prefix}.{}", field.name()).as_str()) {
                    field.set_type(Type::Bytes);
                    field.type_name = None;
                    // An absent message differs from an empty one.
                    field.proto3_optional = Some(field.oneof_index.is_none());
                }
            }
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the shared types after `field` has been added to a new message of a shared package.
    fn shared_types_with(field: &str) -> Result<BTreeSet<String>> {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("example.proto");
        let text = format!(
            r#"syntax = "proto3";
            package takt.ingest.v1;
            import "takt/admin/v1/costs.proto";
            import "takt/admin/v1/tenants.proto";
            message Example {{ {field} }}"#
        );
        std::fs::write(&file, text).unwrap();

        let root = crate::workspace_root().join("api/proto");
        let mut protos = vec![file];
        crate::list_protos(&root, &mut protos).unwrap();
        let compiler = crate::compile(&protos, &[directory.path(), &root]).unwrap();
        shared_types(&compiler.descriptor_pool())
    }

    #[test]
    fn a_type_is_shared_once_a_shared_message_refers_to_it() {
        let name = "takt.admin.v1.GetTenantRequest";

        let before = shared_types_with("").unwrap();
        let after = shared_types_with(&format!("{name} request = 1;")).unwrap();

        assert_eq!(Vec::from_iter(after.difference(&before)), [name]);
    }

    #[test]
    fn a_shared_message_cannot_refer_to_a_billing_type() {
        let error = shared_types_with("takt.admin.v1.Cost cost = 1;").unwrap_err();

        let expected = "`takt.ingest.v1.Example.cost` makes the data plane depend on `takt/admin/v1/costs.proto`";
        assert!(error.to_string().starts_with(expected), "{error}");
    }
}
