//! Converts attribute tokens and the API's tag names to fields, and quotes attribute names for printing.

use crate::expression::parse_single_field;
use crate::names::{find_named, unscoped_intrinsic};
use crate::tree::{Field, FieldKind, Scope};

/// Parses a tag name of the API, such as `span.foo`, `.foo`, `name` or `event:name`.
///
/// `anyAttribute` is not a tag, because its values cannot be listed.
#[must_use]
pub fn parse_tag(name: &str) -> Option<Field> {
    parse_single_field(name).filter(|field| !field.is_any_attribute())
}

/// Parses an attribute token, including its scope.
pub(crate) fn parse_field(text: &str) -> Field {
    let Some(rest) = text.strip_prefix("parent.") else {
        let (scope, key) = split_scope(text).unwrap_or((Scope::Any, text));
        return Field::attribute(scope, unquote(key));
    };
    // `parent.kind` is the parent's `kind` intrinsic. An attribute of that name is written `parent."kind"`.
    let kind = match (unscoped_intrinsic(rest), split_scope(rest)) {
        (Some(intrinsic), _) if !intrinsic.is_trace_level() => FieldKind::Intrinsic(intrinsic),
        (_, Some((scope @ (Scope::Span | Scope::Resource), key))) if !key.is_empty() => {
            FieldKind::Attribute(scope, unquote(key))
        }
        _ => FieldKind::Attribute(Scope::Any, unquote(rest)),
    };
    Field { parent: true, kind }
}

/// Splits `text` into its scope prefix and the key.
fn split_scope(text: &str) -> Option<(Scope, &str)> {
    let (prefix, key) = text.split_once('.')?;
    Some((find_named(Scope::ALL, Scope::name, prefix)?, key))
}

/// Removes the quotes from a name, so that `a."b c".d` becomes `a.b c.d`.
fn unquote(key: &str) -> String {
    let mut plain = String::with_capacity(key.len());
    let (mut quoted, mut escaped) = (false, false);
    for c in key.chars() {
        match c {
            _ if escaped => {
                // Only `\\` and `\"` are escapes.
                if !matches!(c, '\\' | '"') {
                    plain.push('\\');
                }
                plain.push(c);
                escaped = false;
            }
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            _ => plain.push(c),
        }
    }
    plain
}

/// Quotes `key` if that is necessary for [`parse_field`] to parse it back.
pub(crate) fn quote(field: &Field, key: &str) -> String {
    let ends_name = |c: char| " \t\r\n\u{c}{}()=~!<>&|^,\"".contains(c);
    let starts_like_a_number = key.starts_with(|c: char| c.is_ascii_digit())
        && matches!(field.kind, FieldKind::Attribute(Scope::Any, _));
    let starts_like_a_scope =
        field.parent && (unscoped_intrinsic(key).is_some() || split_scope(key).is_some());
    if key.is_empty() || key.contains(ends_name) || starts_like_a_number || starts_like_a_scope {
        format!("\"{}\"", key.replace('\\', "\\\\").replace('"', "\\\""))
    } else {
        key.to_owned()
    }
}
