//! Files of sampling policies. Every command that takes a policy set also accepts the output of `get-policy-set`.

use anyhow::{Context as _, Result, ensure};
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor};
use serde_json::{Value, json};

use super::schema::AdminSchema;
use super::{flags, from_yaml, money, show, warnings};
use crate::input::yaml::YamlNode;

const POLICY_SET: &str = "takt.admin.v1.PolicySet";
const LINT_REQUEST: &str = "takt.admin.v1.LintPolicySetRequest";
const REPLACE_REQUEST: &str = "takt.admin.v1.ReplacePolicySetRequest";

/// Reads a `PolicySet` from a file and returns it encoded as protobuf.
///
/// # Errors
/// Fails if the file cannot be read or is not a policy set.
pub(crate) fn read_policy_set(file: &str) -> Result<Vec<u8>> {
    let descriptor = policy_set_descriptor()?;
    let mut document = from_yaml::read_message_file(&descriptor, file)?;
    if let Some(set) = document.get_mut("set") {
        document = set.take();
    }
    money::reject_ambiguous_numbers(&descriptor, &document)?;
    warnings::print_unit_warnings(&descriptor, &document);
    Ok(flags::message_from_json(descriptor, document)?.encode_to_vec())
}

/// Converts a protobuf-encoded `PolicySet` to YAML.
pub(crate) fn policy_set_as_yaml(set: &[u8]) -> Result<String> {
    show::format_response(
        &DynamicMessage::decode(policy_set_descriptor()?, set)?,
        show::CtlOutputFormat::Yaml,
    )
}

fn policy_set_descriptor() -> Result<MessageDescriptor> {
    let set = AdminSchema::built_in()?
        .pool
        .get_message_by_name(POLICY_SET);
    set.context("the built-in API schema has no `PolicySet` message")
}

/// Returns the descriptor of `PolicySet` if `message` is a policy set, or a request to lint or replace a policy set.
///
/// The file for such a message may be the output of `get-policy-set`, which nests a `PolicySet` in the field `set`.
pub(super) fn nested_policy_set_descriptor(
    message: &MessageDescriptor,
) -> Option<MessageDescriptor> {
    let set = message.parent_pool().get_message_by_name(POLICY_SET);
    set.filter(|_| [POLICY_SET, LINT_REQUEST, REPLACE_REQUEST].contains(&message.full_name()))
}

/// Returns the `spec` entry of `value`, a policy in YAML, if `field` belongs to a `LintPolicySet` request. That request
/// takes only the policies' specs. Otherwise, or if there is no `spec`, returns `value` unchanged.
pub(super) fn select_spec_for_lint<'a>(
    field: &FieldDescriptor,
    value: &'a YamlNode,
) -> &'a YamlNode {
    let is_linted = field.parent_message().full_name() == LINT_REQUEST;
    value.get("spec").filter(|_| is_linted).unwrap_or(value)
}

/// Converts a `ReplacePolicySet` or `LintPolicySet` request from a file to the form that the method expects.
///
/// The file may be the output of `get-policy-set`, with the policies under `set`. Only the `spec` of each such policy
/// is used, so one tenant's output also works for another tenant.
///
/// # Errors
/// Fails if a replace request has no `policies` field, because it would delete all policies by accident.
pub(super) fn normalize_policy_request(method: &str, request: &mut Value) -> Result<()> {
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
