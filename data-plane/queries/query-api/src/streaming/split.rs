//! Splits a response into messages of limited size.

use prost::Message;
use takt_wire::tempopb::{
    QueryInstantResponse, QueryRangeResponse, SearchResponse, SearchTagValuesResponse,
    SearchTagValuesV2Response, SearchTagsResponse, SearchTagsV2Response, SearchTagsV2Scope,
};

/// A response that can be split into several gRPC messages.
pub(super) trait SplitResponse: Message + Sized + 'static {
    /// Splits the response into parts of about `max_bytes` bytes, without splitting an item. Returns at least one part.
    fn into_parts(self, max_bytes: usize) -> Vec<Self>;
}

/// Groups `items` into chunks of at most `max_bytes`. A larger item gets a chunk of its own. Returns one empty chunk if
/// there are no items.
fn chunk_by_size<T>(items: Vec<T>, max_bytes: usize, size: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let mut parts = vec![Vec::new()];
    let mut used = 0;
    for item in items {
        // Allow for the protobuf tag and length before each item.
        let size = size(&item) + 6;
        let open = parts.last().is_some_and(|part: &Vec<T>| !part.is_empty());
        if open && used + size > max_bytes {
            parts.push(Vec::new());
            used = 0;
        }
        used += size;
        if let Some(part) = parts.last_mut() {
            part.push(item);
        }
    }
    parts
}

/// Implements `SplitResponse` by splitting the list `$items`. Every part has the progress metrics and the
/// `$shared` fields, but only the last part has the remaining fields.
macro_rules! split {
    ($response:ty, $items:ident, $size:expr $(, $shared:ident)*) => {
        impl SplitResponse for $response {
            fn into_parts(mut self, max_bytes: usize) -> Vec<Self> {
                let mut lists = chunk_by_size(std::mem::take(&mut self.$items), max_bytes, $size);
                self.$items = lists.pop().unwrap_or_default();
                let before = lists.into_iter().map(|list| {
                    let mut part = Self::default();
                    part.$items = list;
                    part.metrics.clone_from(&self.metrics);
                    $(part.$shared = self.$shared;)*
                    part
                });
                let mut parts: Vec<Self> = before.collect();
                parts.push(self);
                parts
            }
        }
    };
}

split!(SearchResponse, traces, Message::encoded_len);
split!(QueryRangeResponse, series, Message::encoded_len, step);
split!(SearchTagsResponse, tag_names, String::len);
split!(SearchTagValuesResponse, tag_values, String::len);
split!(SearchTagValuesV2Response, tag_values, Message::encoded_len);

impl SplitResponse for QueryInstantResponse {
    /// Never splits the response, because Grafana shows only the last message of an instant query.
    fn into_parts(self, _max_bytes: usize) -> Vec<Self> {
        vec![self]
    }
}

impl SplitResponse for SearchTagsV2Response {
    /// Splits the tags of all scopes. One scope may appear in several parts.
    fn into_parts(self, max_bytes: usize) -> Vec<Self> {
        let metrics = self.metrics;
        let scopes = self.scopes.into_iter().flat_map(|scope| {
            let name = scope.name;
            let parts = chunk_by_size(scope.tags, max_bytes, String::len).into_iter();
            parts.map(move |tags| SearchTagsV2Scope {
                name: name.clone(),
                tags,
            })
        });
        let parts = chunk_by_size(scopes.collect(), max_bytes, Message::encoded_len).into_iter();
        parts
            .map(|scopes| Self {
                scopes,
                metrics: metrics.clone(),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use takt_wire::tempopb::{PartialStatus, SearchMetrics};

    use super::*;

    #[test]
    fn parts_are_bounded_and_nothing_is_lost() {
        let names: Vec<String> = (0..100).map(|n| format!("name-{n:03}")).collect();
        let whole = SearchTagsV2Response {
            scopes: vec![
                SearchTagsV2Scope {
                    name: "span".into(),
                    tags: names.clone(),
                },
                SearchTagsV2Scope {
                    name: "resource".into(),
                    tags: vec!["x".repeat(500)],
                },
            ],
            metrics: None,
        };
        let parts = whole.into_parts(200);
        assert!(parts.len() > 5);
        let of_spans = parts.iter().flat_map(|part| &part.scopes);
        let of_spans: Vec<String> = of_spans
            .filter(|scope| scope.name == "span")
            .flat_map(|scope| scope.tags.clone())
            .collect();
        assert_eq!(of_spans, names);
        let too_large = |part: &&SearchTagsV2Response| part.encoded_len() > 230;
        assert_eq!(
            parts.iter().filter(too_large).count(),
            1,
            "only the one name that is larger than a message"
        );
    }

    #[test]
    fn an_empty_answer_is_one_message_and_only_the_last_part_has_the_status() {
        let metrics = Some(SearchMetrics::default());
        let whole = QueryRangeResponse {
            series: vec![takt_wire::tempopb::TimeSeries::default(); 3],
            metrics: metrics.clone(),
            status: PartialStatus::Partial.into(),
            message: "cut".into(),
            step: 60,
        };
        let parts = whole.into_parts(1);
        let said: Vec<_> = parts.iter().map(|part| part.message.as_str()).collect();
        assert_eq!(said, ["", "", "cut"]);
        assert!(parts.iter().all(|part| part.metrics == metrics));
        assert!(parts.iter().all(|part| part.step == 60));
        assert_eq!(SearchResponse::default().into_parts(1).len(), 1);
    }
}
