//! Renders tag names and values, one per line.

use takt_wire::tempopb::{SearchTagValuesV2Response, SearchTagsV2Response};

/// Lists the tag names, each prefixed with its scope unless it is an intrinsic.
pub(super) fn render_names(response: &SearchTagsV2Response) -> String {
    let mut names: Vec<String> = Vec::new();
    for scope in &response.scopes {
        let prefix = match scope.name.as_str() {
            "intrinsic" => String::new(),
            name => format!("{name}."),
        };
        names.extend(scope.tags.iter().map(|tag| format!("{prefix}{tag}")));
    }
    names.sort();
    names.join("\n")
}

/// Lists the tag values with their types.
pub(super) fn render_values(response: &SearchTagValuesV2Response) -> String {
    let values = response.tag_values.iter();
    let mut lines = Vec::from_iter(values.map(|it| format!("{:<8}  {}", it.r#type, it.value)));
    lines.sort();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::query::json::decode_tempo;

    #[test]
    fn tags_stand_as_a_query_writes_them() {
        let body = json!({"scopes": [{"name": "span", "tags": ["b", "a"]}, {"name": "intrinsic", "tags": ["name"]}]});
        let names = render_names(&decode_tempo(&body).unwrap());
        assert_eq!(names, "name\nspan.a\nspan.b");
    }

    #[test]
    fn values_are_sorted_and_follow_their_types() {
        let body =
            json!({"tagValues": [{"type": "string", "value": "a"}, {"type": "int", "value": "7"}]});
        let values = render_values(&decode_tempo(&body).unwrap());
        assert_eq!(values, "int       7\nstring    a");
    }
}
