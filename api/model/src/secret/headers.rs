//! Hides the values of the override for remote write headers, which can contain credentials.

use std::collections::BTreeMap;

use super::MASK;

const HEADERS_FIELD: &str = "metrics_generator.remote_write_headers";

type Headers = BTreeMap<String, String>;

/// Whether the value of the override `name` can contain credentials.
#[must_use]
pub fn is_secret_override(name: &str) -> bool {
    name == HEADERS_FIELD
}

/// Returns the value of the override `name` as readers see it. Headers show only their names.
#[must_use]
pub fn mask_override(name: &str, value: &str) -> String {
    if !is_secret_override(name) {
        return value.to_owned();
    }
    let Ok(mut headers) = serde_json::from_str::<Headers>(value) else {
        return MASK.to_owned();
    };
    for value in headers.values_mut() {
        MASK.clone_into(value);
    }
    to_json(headers)
}

/// Reverses [`mask_override`]: each masked header in `value` gets its value from `current`.
///
/// # Errors
/// Fails if `current` lacks such a header.
pub fn unmask_override(name: &str, value: &str, current: Option<&str>) -> Result<String, String> {
    let parse = |text: &str| serde_json::from_str::<Headers>(text).ok();
    let headers = is_secret_override(name).then(|| parse(value)).flatten();
    let Some(mut headers) = headers else {
        return Ok(value.to_owned());
    };

    let mut current = current.and_then(parse).unwrap_or_default();
    for (header, value) in headers
        .iter_mut()
        .filter(|(_, value)| value.as_str() == MASK)
    {
        *value = current.remove(header).ok_or_else(|| {
            format!("`{MASK}` keeps the current value of the header `{header}`, but these overrides have none; write the value itself")
        })?;
    }
    Ok(to_json(headers))
}

fn to_json(headers: Headers) -> String {
    headers
        .into_iter()
        .collect::<serde_json::Value>()
        .to_string()
}
