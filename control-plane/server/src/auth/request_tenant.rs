//! Finds the tenant that a request concerns, using protobuf reflection.

use bytes::Bytes;
use prost_reflect::DynamicMessage;
use takt_control_wire::methods::AdminMethod;
use takt_log::method_descriptor;
use takt_model::TenantId;

use super::rules::rule_for;
use crate::request::single_grpc_message;

/// Returns the tenant for which the caller needs permission, from the request body `frame`. Returns `None` if the
/// request concerns the whole installation, names no valid tenant or cannot be decoded.
pub(super) fn tenant_for_authorisation(method: AdminMethod, frame: &Bytes) -> Option<TenantId> {
    let rule = rule_for(method);
    let paths = [Some(rule.tenant?), rule.fallback_tenant];
    let message = decode_request(method, frame)?;
    let non_empty = |path| string_field(&message, path).filter(|text| !text.is_empty());
    if rule.global_field.and_then(non_empty).is_some() {
        return None;
    }
    let tenant = paths.into_iter().flatten().find_map(non_empty)?;
    TenantId::new(&tenant).ok()
}

/// Returns the tenant under which to record a rejected request: the one in its `tenant` or `scope.tenant` field,
/// even if the request needs permission for the whole installation.
pub(super) fn tenant_for_audit(method: AdminMethod, frame: &Bytes) -> Option<TenantId> {
    let message = decode_request(method, frame)?;
    let tenant = ["tenant", "scope.tenant"]
        .into_iter()
        .find_map(|path| string_field(&message, path));
    TenantId::new(&tenant?).ok()
}

/// Decodes a request from its gRPC frame.
pub(super) fn decode_request(method: AdminMethod, frame: &Bytes) -> Option<DynamicMessage> {
    let request = method_descriptor(method).input();
    DynamicMessage::decode(request, single_grpc_message(frame)?).ok()
}

fn string_field(message: &DynamicMessage, path: &str) -> Option<String> {
    match path.split_once('.') {
        Some((name, rest)) => string_field(message.get_field_by_name(name)?.as_message()?, rest),
        None => Some(message.get_field_by_name(path)?.as_str()?.to_owned()),
    }
}
