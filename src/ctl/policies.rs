//! A file of sampling policies: what `get-policy-set` prints is taken wherever a set is.

use anyhow::{Context as _, Result, ensure};
use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use serde_json::{Value, json};

use super::schema::Schema;
use super::{flags, show, text};

/// The `PolicySet` in a file, encoded.
///
/// # Errors
/// When the file cannot be read, or is something else.
pub(crate) fn policy_set(file: &str) -> Result<Vec<u8>> {
    let mut document = text::read_document(file)?;
    if let Some(set) = document.get_mut("set") {
        document = set.take();
    }
    Ok(flags::message(descriptor()?, document)?.encode_to_vec())
}

/// The other way round.
pub(crate) fn policy_set_as_yaml(set: &[u8]) -> Result<String> {
    show::show(
        &DynamicMessage::decode(descriptor()?, set)?,
        show::Output::Yaml,
    )
}

fn descriptor() -> Result<MessageDescriptor> {
    let set = Schema::built_in()?
        .pool
        .get_message_by_name("takt.admin.v1.PolicySet");
    set.context("the built-in API schema has no `PolicySet` message")
}

/// Makes such a file part of a request that is about a whole set. Policies are known by their names there, so it serves any tenant.
///
/// # Errors
/// When a set would be replaced by nothing because nothing was said.
pub(super) fn fit(method: &str, request: &mut Value) -> Result<()> {
    let is_replaced = method == "ReplacePolicySet";
    let Some(request) = request
        .as_object_mut()
        .filter(|_| is_replaced || method == "LintPolicySet")
    else {
        return Ok(());
    };
    if let Some(set) = request.remove("set") {
        let policies = set["policies"].as_array().into_iter().flatten();
        request.entry("policies").or_insert_with(|| {
            policies
                .map(|policy| json!({ "spec": policy["spec"] }))
                .collect()
        });
    }
    let policies = request.get_mut("policies").and_then(Value::as_array_mut);
    if is_replaced {
        ensure!(
            policies.is_some(),
            "pass the policies with `--file`; to delete all policies, use a file with `policies: []`; to convert Collector or Refinery policies, run `takt sampling import`"
        );
        return Ok(());
    }
    for policy in policies.into_iter().flatten() {
        if let Some(spec) = policy.get_mut("spec") {
            *policy = spec.take();
        }
    }
    Ok(())
}
