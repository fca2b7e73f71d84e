//! Prints the configuration fields, as YAML with their effective values or as Markdown documentation.

use std::fmt::Write as _;

#[cfg(test)]
use super::fields::FieldDefault;
use super::fields::{ConfigEntry, ConfigFieldInfo};

/// Returns the effective settings as a YAML configuration file, with secrets masked.
pub(super) fn effective_yaml(entries: &[ConfigEntry]) -> String {
    let mut out = String::new();
    for entry in entries.iter().filter(|entry| !entry.is_example) {
        let Some((name, above)) = entry.path.split_last() else {
            continue;
        };
        let indent = above.len() * 2;
        let value = match &entry.field {
            None => String::new(),
            Some(ConfigFieldInfo { value: None, .. }) => " null".to_owned(),
            Some(ConfigFieldInfo {
                value: Some(text), ..
            }) => format!(" {}", format_scalar(text)),
        };
        let _ = writeln!(out, "{:indent$}{name}:{value}", "");
    }
    out
}

/// Formats a YAML scalar, with quotes unless the plain form is certain to parse back to the same text.
fn format_scalar(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "._/:-".contains(c);
    let starts_plain = text.starts_with(|c: char| c.is_ascii_alphanumeric() || "./".contains(c));
    let word = matches!(text, "null" | "Null" | "NULL");
    if starts_plain && !word && !text.ends_with(':') && text.chars().all(plain) {
        text.to_owned()
    } else {
        serde_json::Value::from(text).to_string()
    }
}

/// Generates the reference page in Markdown, with one table per section.
#[cfg(test)]
pub(super) fn reference_page(entries: &[ConfigEntry]) -> String {
    let mut out = String::from(
        "# Configuration\n\n\
         <!-- Generated from the definitions in src/config; `make fix` writes it, a test checks it. -->\n\n\
         Takt reads one YAML file, passed with `--config`. Without one, the defaults below apply. `takt check-config` reports\n\
         all problems in a file at once, and `takt print-config` prints the effective configuration.\n\n\
         `${VAR}` in a value expands to that environment variable. `${VAR:-default}` uses the default if the variable is\n\
         unset or empty, and `${VAR:?advice}` then fails with that advice.\n\
         Write `$${` for a literal `${`. Write durations as `500ms`, `30s`, `1h30m` or `14d`, and sizes as\n\
         `64MiB`, `1.5GB`, `2Gi` or a number of bytes. An empty value selects the default, except for `auth`. See also\n\
         [YAML syntax](automation.md#yaml-syntax).\n\n\
         Takt prints a `secret` as `<secret>`, and only the scheme, host and port of a `secret URL`.\n\
         It drops credentials from a `location`.\n",
    );
    let mut in_table = false;
    for entry in entries {
        let path = entry.path.join(".");
        match &entry.field {
            None => {
                let _ = writeln!(out, "\n## `{path}`");
                if !entry.doc.is_empty() {
                    let _ = writeln!(out, "\n{}", entry.doc);
                }
                in_table = false;
            }
            Some(field) => {
                if !in_table {
                    out.push_str("\n| field | default | type | description |\n|---|---|---|---|\n");
                    in_table = true;
                }
                let name = entry.path.last().map_or("", String::as_str);
                let default = describe_default(field);
                let _ = writeln!(
                    out,
                    "| `{name}` | {default} | {} | {} |",
                    field.unit, entry.doc
                );
            }
        }
    }
    out
}

#[cfg(test)]
fn describe_default(field: &ConfigFieldInfo) -> String {
    match &field.default {
        FieldDefault::Value(text) if text.is_empty() => "empty".to_owned(),
        FieldDefault::Value(text) => format!("`{text}`"),
        FieldDefault::Description(words) => (*words).to_owned(),
    }
}
