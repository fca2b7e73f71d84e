//! Rejects a request that has a token's secret in a field, because Takt would store or repeat it.

use bytes::Bytes;
use prost_reflect::{DynamicMessage, Value};
use takt_control_wire::methods::AdminMethod;
use takt_domain::State;
use takt_kit::{ApiError, ErrorCode};
use takt_model::{MASK, TenantId, is_secret_override};
use takt_policy::secret::{SECRET_PREFIX, TokenSecret};
use tonic::Status;

use crate::auth::request_tenant::decode_request;

/// The fields with which a redaction or a preview searches for a leaked token.
const SEARCH_FIELDS: [&str; 2] = ["query", "rules"];

/// Fails if the request in `frame` contains a token. A tenant that already has such an ID stays usable.
pub(super) fn check_request(
    method: AdminMethod,
    frame: &Bytes,
    state: &State,
) -> Result<(), (Status, &'static str)> {
    // The reports of nodes can quote spans, and must not get stuck on what those contain.
    let is_from_user = method.path().starts_with("/takt.admin.");
    let prefix = SECRET_PREFIX.as_bytes();
    if !is_from_user || !frame.windows(prefix.len()).any(|window| window == prefix) {
        return Ok(());
    }
    let request = decode_request(method, frame);
    let Some(field) = request.and_then(|request| find_field(&request, state)) else {
        return Ok(());
    };

    let text = format!(
        "`{field}` contains the token `{MASK}`, which Takt would store or show; use the token's name instead"
    );
    let error = ApiError::new(ErrorCode::Invalid, "NAME_INVALID", text);
    Err((error.to_grpc_status(), error.reason))
}

/// Returns the name of the first field that contains a token.
fn find_field(message: &DynamicMessage, state: &State) -> Option<String> {
    let (field, _) = message.fields().find(|(field, value)| {
        !SEARCH_FIELDS.contains(&field.name()) && value_has_token(value, state)
    })?;
    Some(field.name().to_owned())
}

fn value_has_token(value: &Value, state: &State) -> bool {
    match value {
        Value::String(text) => text_has_token(&without_pattern(text), state),
        Value::Message(message) => find_field(message, state).is_some(),
        Value::List(items) => items.iter().any(|item| value_has_token(item, state)),
        Value::Map(entries) => entries.iter().any(|(key, value)| {
            let key = key.as_str().unwrap_or_default();
            text_has_token(key, state)
                || (!is_secret_override(key) && value_has_token(value, state))
        }),
        _ => false,
    }
}

fn text_has_token(text: &str, state: &State) -> bool {
    let is_tenant = |id: &str| TenantId::new(id).is_ok_and(|id| state.tenants.contains_key(&id));
    TokenSecret::find_all(text).any(|secret| !is_tenant(secret.reveal()))
}

/// Removes the pattern from the definition of an attribute rule, because it can search for a leaked token.
fn without_pattern(text: &str) -> String {
    let Ok(serde_json::Value::Object(mut rule)) = serde_json::from_str(text) else {
        return text.to_owned();
    };
    rule.remove("pattern");
    serde_json::Value::Object(rule).to_string()
}
