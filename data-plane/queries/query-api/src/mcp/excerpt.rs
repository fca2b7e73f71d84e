//! Shortens a tool's result to a size limit.
//!
//! An excerpt of JSON is valid JSON with the same structure. Small values stay whole, and large ones share the
//! remaining space equally. Each list, object or string that is truncated ends with a marker, such as
//! `[860 more items: result_offset=40 result_path=/series]`. A call with these arguments returns the omitted part.

use std::collections::BTreeMap;

use serde_json::Value as Json;
use serde_json::value::RawValue;

/// Minimum space for an item of a list in the first excerpt of a result. A longer list loses its last items.
const MIN_ITEM_BYTES: usize = 2_000;
/// Minimum space for a field of an object. It is enough for a marker and the start of a value.
const MIN_FIELD_BYTES: usize = 300;
/// Space for brackets or quotes, and for the digits by which a marker can grow.
const PUNCTUATION_BYTES: usize = 16;
/// Number of bytes shown of a field name that is too long for any excerpt.
const TRUNCATED_NAME_BYTES: usize = 100;
/// The field that contains the summary of a shortened result.
const SUMMARY: &str = "summary";

/// The part of a result that a call requests.
#[derive(Debug, Default)]
pub(super) struct ResultPart {
    /// A JSON pointer (RFC 6901). It is empty for the whole result.
    pub(super) path: String,
    /// The number of items, fields or bytes to skip in the value at `path`.
    pub(super) offset: usize,
}

impl ResultPart {
    pub(super) fn is_whole(&self) -> bool {
        self.path.is_empty() && self.offset == 0
    }

    pub(super) fn includes_summary(&self) -> bool {
        self.path.split('/').nth(1).is_none_or(|key| key == SUMMARY)
    }

    /// Returns the marker that replaces `count` omitted items, fields or bytes, of which the first is at `offset`.
    fn marker(&self, count: usize, unit: &str, offset: usize) -> String {
        match self.path.as_str() {
            "" => format!("[{count} more {unit}: result_offset={offset}]"),
            path => format!("[{count} more {unit}: result_offset={offset} result_path={path}]"),
        }
    }

    fn child(&self, key: &str) -> Self {
        let key = key.replace('~', "~0").replace('/', "~1");
        Self {
            path: format!("{}/{key}", self.path),
            offset: 0,
        }
    }
}

/// The outermost level of a JSON value. The nested values are not parsed, so a large result needs little extra memory.
enum Node<'a> {
    List(Vec<&'a RawValue>),
    Object(BTreeMap<String, &'a RawValue>),
    Text(String),
    Scalar(&'a str),
}

impl<'a> Node<'a> {
    fn parse(value: &'a RawValue) -> Result<Self, String> {
        let json = value.get();
        let node = match json.as_bytes().first() {
            Some(b'[') => serde_json::from_str(json).map(Self::List),
            Some(b'{') => serde_json::from_str(json).map(Self::Object),
            Some(b'"') => serde_json::from_str(json).map(Self::Text),
            _ => Ok(Self::Scalar(json)),
        };
        node.map_err(super::invalid_json)
    }

    fn child(&self, key: &str) -> Option<&'a RawValue> {
        match self {
            Self::List(items) => items.get(key.parse::<usize>().ok()?).copied(),
            Self::Object(fields) => fields.get(key).copied(),
            Self::Text(_) | Self::Scalar(_) => None,
        }
    }
}

/// Returns at most `max_bytes` of a document, from the byte `offset`. A truncated document ends with a marker, after a
/// whole line if possible.
pub(super) fn text_excerpt(text: &str, offset: usize, max_bytes: usize) -> Result<String, String> {
    let part = ResultPart {
        path: String::new(),
        offset,
    };
    let rest = text.get(offset..).ok_or_else(|| invalid_offset(&part))?;
    if rest.len() <= max_bytes {
        return Ok(rest.to_owned());
    }
    let reserved = part.marker(rest.len(), "bytes", text.len()).len();
    let start = &rest[..rest.floor_char_boundary(max_bytes.saturating_sub(reserved))];
    let end = start.rfind('\n').map_or(start.len(), |at| at + 1);
    let marker = part.marker(rest.len() - end, "bytes", offset + end);
    Ok(format!("{}{marker}", &rest[..end]))
}

/// Returns at most `max_bytes` of `part` of a result. `summary` becomes an additional field of the result.
pub(super) fn json_excerpt<'a>(
    result: &'a RawValue,
    summary: Option<&'a RawValue>,
    part: &ResultPart,
    max_bytes: usize,
) -> Result<String, String> {
    let mut node = Node::parse(result)?;
    if let (Node::Object(fields), Some(summary)) = (&mut node, summary) {
        fields.insert(SUMMARY.to_owned(), summary);
    }
    for key in part.path.split('/').skip(1) {
        let Some(child) = node.child(&key.replace("~1", "/").replace("~0", "~")) else {
            return Err(format!(
                "the result has nothing at result_path {:?}; repeat the call without result_path and result_offset to see its structure",
                part.path
            ));
        };
        node = Node::parse(child)?;
    }
    // The first excerpt is an overview of many items. A caller that requests a part wants whole items.
    let min_item_bytes = match part.is_whole() {
        true => MIN_ITEM_BYTES,
        false => max_bytes,
    };
    let writer = ExcerptWriter {
        min_item_bytes,
        requested_path: &part.path,
    };
    let excerpt = writer.write(&node, part, max_bytes);
    excerpt.ok_or_else(|| invalid_offset(part))
}

fn invalid_offset(part: &ResultPart) -> String {
    format!(
        "cannot continue the result at result_offset {}; copy result_offset and result_path from a marker in the shortened result",
        part.offset
    )
}

/// An item of a list, or a field of an object.
struct Entry<'a> {
    /// The name of the field, or `None` in a list.
    key: Option<&'a str>,
    value: &'a RawValue,
}

impl Entry<'_> {
    /// Returns the JSON text that precedes the value.
    fn label(&self) -> String {
        let label = self.key.map(|key| format!("{}:", Json::from(key)));
        label.unwrap_or_default()
    }

    /// Returns the JSON text that replaces an entry that fits in no excerpt.
    fn placeholder(&self) -> String {
        let label = self.key.map(|key| {
            let start = &key[..key.floor_char_boundary(TRUNCATED_NAME_BYTES)];
            format!("{}:", Json::from(format!("{start}…")))
        });
        label.unwrap_or_default()
            + r#""[omitted, because its name or path is too long; use the HTTP API]""#
    }
}

struct ExcerptWriter<'a> {
    min_item_bytes: usize,
    requested_path: &'a str,
}

impl ExcerptWriter<'_> {
    /// Writes `node`, which is the value at `part`, in at most `max_bytes`. Returns `None` if not even a marker fits,
    /// or if the offset is invalid.
    fn write(&self, node: &Node<'_>, part: &ResultPart, max_bytes: usize) -> Option<String> {
        match node {
            Node::List(items) => {
                let items = items.iter().map(|&value| Entry { key: None, value });
                self.write_entries(&Vec::from_iter(items), true, part, max_bytes)
            }
            Node::Object(fields) => {
                let fields = fields.iter().map(|(key, &value)| Entry {
                    key: Some(key.as_str()),
                    value,
                });
                self.write_entries(&Vec::from_iter(fields), false, part, max_bytes)
            }
            Node::Text(text) => write_string(text, part, max_bytes),
            Node::Scalar(json) => (json.len() <= max_bytes).then(|| (*json).to_owned()),
        }
    }

    fn write_entries(
        &self,
        entries: &[Entry<'_>],
        is_list: bool,
        part: &ResultPart,
        max_bytes: usize,
    ) -> Option<String> {
        let (unit, marker_label, min_share) = match is_list {
            true => ("items", "", self.min_item_bytes),
            false => ("fields", "\"...\":", MIN_FIELD_BYTES),
        };
        let rest = entries.get(part.offset..)?;
        let marker = |offset: usize| {
            let marker = part.marker(entries.len() - offset, unit, offset);
            format!("{marker_label}{}", Json::from(marker))
        };
        let mut left = max_bytes.checked_sub(marker(part.offset).len() + PUNCTUATION_BYTES)?;
        let sizes = rest
            .iter()
            .map(|entry| entry.label().len() + entry.value.get().len() + ",".len());
        let share = equal_share(sizes.collect(), left).max(min_share);
        let mut written: Vec<String> = Vec::new();
        for (index, entry) in (part.offset..).zip(rest) {
            let (label, json) = (entry.label(), entry.value.get());
            let space = share.min(left).saturating_sub(label.len() + ",".len());
            let value = if json.len() <= space {
                Some(json.to_owned())
            } else if share <= left || written.is_empty() {
                let key = entry.key.map_or_else(|| index.to_string(), str::to_owned);
                // If parsing fails, the entry is omitted, and the call that requests it reports the error.
                let node = Node::parse(entry.value).ok();
                let write = |space| self.write(node.as_ref()?, &part.child(&key), space);
                // The first entry may exceed its share, because a marker in its place could lead to the same excerpt.
                let all = left.saturating_sub(label.len() + ",".len());
                write(space).or_else(|| written.is_empty().then_some(all).and_then(write))
            } else {
                None
            };
            let text = match value {
                Some(value) => format!("{label}{value}"),
                // A marker would lead to this same excerpt.
                None if written.is_empty() && part.path == self.requested_path => {
                    entry.placeholder()
                }
                None => {
                    written.push(marker(index));
                    break;
                }
            };
            left = left.saturating_sub(text.len() + ",".len());
            written.push(text);
        }
        let written = written.join(",");
        Some(match is_list {
            true => format!("[{written}]"),
            false => format!("{{{written}}}"),
        })
    }
}

/// Returns the largest limit at which the limited `sizes` add up to at most `total`.
fn equal_share(mut sizes: Vec<usize>, total: usize) -> usize {
    sizes.sort_unstable();
    let mut left = total;
    for (index, size) in sizes.iter().enumerate() {
        let share = left / (sizes.len() - index);
        if *size > share {
            return share;
        }
        left -= size;
    }
    total
}

fn write_string(text: &str, part: &ResultPart, max_bytes: usize) -> Option<String> {
    let rest = text.get(part.offset..)?;
    let marker = |shown: usize| part.marker(rest.len() - shown, "bytes", part.offset + shown);
    let reserved = Json::from(marker(0)).to_string().len() + PUNCTUATION_BYTES;
    let mut left = max_bytes.checked_sub(reserved)?;
    for (at, character) in rest.char_indices() {
        let escaped_bytes = match character {
            '"' | '\\' | '\n' | '\r' | '\t' => 2,
            '\0'..='\x1f' => 6,
            _ => character.len_utf8(),
        };
        if escaped_bytes > left {
            return Some(Json::from(format!("{}{}", &rest[..at], marker(at))).to_string());
        }
        left -= escaped_bytes;
    }
    Some(Json::from(rest).to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use serde_json::value::to_raw_value;

    use super::*;

    const LIMIT: usize = 5_000;

    fn excerpt(result: &RawValue, part: &ResultPart) -> Json {
        let text = json_excerpt(result, None, part, LIMIT).unwrap();
        assert!(text.len() <= LIMIT, "{} bytes of {part:?}", text.len());
        serde_json::from_str(&text).unwrap()
    }

    /// Splits text that ends with a marker into the text before the marker, and the part that the marker names.
    fn split_marker(text: &str) -> Option<(&str, ResultPart)> {
        let (before, marker) = text.strip_suffix(']')?.rsplit_once('[')?;
        let (_, arguments) = marker.split_once("result_offset=")?;
        let (offset, path) = arguments
            .split_once(" result_path=")
            .unwrap_or((arguments, ""));
        let (path, offset) = (path.to_owned(), offset.parse().unwrap());
        Some((before, ResultPart { path, offset }))
    }

    /// Replaces each marker in `value` with the part that it names, as a client does.
    fn follow_markers(result: &RawValue, value: &Json) -> Json {
        let read = |part: ResultPart| follow_markers(result, &excerpt(result, &part));
        match value {
            Json::String(text) => match split_marker(text) {
                Some((start, part)) => json!(format!("{start}{}", read(part).as_str().unwrap())),
                None => value.clone(),
            },
            Json::Array(items) => {
                let mut whole = Vec::new();
                for item in items {
                    match item.as_str().filter(|text| text.contains(" more items: ")) {
                        Some(marker) => {
                            let rest = read(split_marker(marker).unwrap().1);
                            whole.extend_from_slice(rest.as_array().unwrap());
                        }
                        None => whole.push(follow_markers(result, item)),
                    }
                }
                Json::Array(whole)
            }
            Json::Object(fields) => {
                let mut whole = serde_json::Map::new();
                for (key, field) in fields {
                    if key == "..." {
                        let rest = read(split_marker(field.as_str().unwrap()).unwrap().1);
                        whole.extend(rest.as_object().unwrap().clone());
                    } else {
                        whole.insert(key.clone(), follow_markers(result, field));
                    }
                }
                Json::Object(whole)
            }
            _ => value.clone(),
        }
    }

    #[test]
    fn excerpts_fit_and_their_markers_lead_to_the_whole_result() {
        let long = "é\"\n\u{1}語 ".repeat(1_000);
        let fields: BTreeMap<String, usize> = (0..900).map(|n| (format!("key-{n}"), n)).collect();
        let long_keys = (0..50).map(|n| (format!("{}{n}", "k".repeat(150)), "v".repeat(200)));
        let long_keys: BTreeMap<String, String> = long_keys.collect();
        let numbers: Vec<usize> = (0..3_000).collect();
        let items = vec![json!({"name": "item", "numbers": numbers}); 3];
        for whole in [
            json!(long),
            json!(numbers),
            json!(fields),
            json!(long_keys),
            json!([1, long, [], {}, long]),
            json!({"a/b~": {"text": long, "fields": fields}, "items": items, "status": "PARTIAL"}),
        ] {
            let result = to_raw_value(&whole).unwrap();
            let first = excerpt(&result, &ResultPart::default());
            assert_ne!(first, whole);
            assert_eq!(first["status"], whole["status"], "small fields stay");
            assert_eq!(follow_markers(&result, &first), whole);
        }
    }

    #[test]
    fn markers_lead_past_fields_whose_names_are_too_long() {
        // The second name fits, but leaves no space for its value or for a marker.
        let fields = BTreeMap::from([
            ("K".repeat(6_000), "v".to_owned()),
            ("L".repeat(3_000), "v".repeat(3_000)),
            ("a".to_owned(), "b".to_owned()),
        ]);
        let result = to_raw_value(&fields).unwrap();
        let first = excerpt(&result, &ResultPart::default());
        assert_eq!(first["..."], "[2 more fields: result_offset=1]");
        let whole = follow_markers(&result, &first);
        assert_eq!(whole["a"], "b");
        assert_eq!(whole.to_string().matches("[omitted, because").count(), 2);
    }

    #[test]
    fn a_document_is_continued_after_a_whole_line() {
        let whole = "première ligne\n".repeat(1_000);
        let (mut read, mut offset) = (String::new(), 0);
        loop {
            let text = text_excerpt(&whole, offset, LIMIT).unwrap();
            assert!(text.len() <= LIMIT);
            let Some((lines, next)) = split_marker(&text) else {
                read.push_str(&text);
                break;
            };
            assert!(lines.ends_with('\n'));
            read.push_str(lines);
            offset = next.offset;
        }
        assert_eq!(read, whole);
        assert!(text_excerpt(&whole, whole.len() + 1, LIMIT).is_err());
    }
}
