//! Random questions, and how to ask them over HTTP, MCP and gRPC.

use std::sync::Arc;

use axum::Router;
use axum::middleware::map_request;
use futures::{Stream, StreamExt as _};
use http::{Extensions, HeaderMap, HeaderValue};
use serde::Serialize;
use serde_json::{Value, json};
use takt_policy::access_filter::AccessFilter;
use takt_query::Executor;
use takt_query_api::StreamingService;
use takt_wire::tempopb::streaming_querier_server::StreamingQuerier as _;
use takt_wire::tempopb::{
    QueryRangeRequest, SearchRequest, SearchTagValuesRequest, SearchTagsRequest,
};
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};

use super::{Random, TRACES, escaped};
use crate::fixture::{Asked, ask_of, pages_of, post_to};

const TENANT: &str = "x-scope-orgid";

/// Conditions on a span, many of which depend on others.
const CONDITIONS: &[&str] = &[
    "true",
    "name = \"a\"",
    "name != \"b\"",
    "name =~ \"c|d\"",
    "resource.service.name = \"red\"",
    "resource.service.name != \"green\"",
    ".level = 2",
    "span.level > 2",
    "span.level = nil",
    "span.level != nil",
    "status = error",
    "status != error",
    "statusMessage = \"secret reason\"",
    "kind = internal",
    "duration > 700ms",
    "traceDuration > 1s",
    "traceDuration < 1500ms",
    "rootName = \"a\"",
    "rootServiceName = \"red\"",
    "rootServiceName != \"blue\"",
    "span:childCount > 1",
    "span:childCount = 0",
    "parent.name = \"a\"",
    "parent.resource.service.name = \"red\"",
    "parent = nil",
    "nestedSetParent < 0",
    "nestedSetLeft > 2",
    "nestedSetRight < 5",
    "event:name = \"retry\"",
    "link:traceID != nil",
];
const OPERATORS: &[&str] = &[
    "&&", "||", ">", ">>", "<", "<<", "~", "!>", "!>>", "!<", "!<<", "!~", "&>", "&>>", "&<",
    "&<<", "&~",
];
const FIELDS: &[&str] = &[
    "name",
    "resource.service.name",
    "span.level",
    "status",
    "rootName",
    "rootServiceName",
    "parent.name",
    "span:childCount",
    "link:traceID",
];
const STAGES: &[&str] = &[
    "| count() > 1",
    "| count() = 2",
    "| avg(duration) > 500ms",
    "| max(span.level) > 2",
    "| sum(duration) < 2s",
    "| coalesce()",
];
const MEASURES: &[&str] = &[
    "rate()",
    "count_over_time()",
    "avg_over_time(duration)",
    "min_over_time(span.level)",
    "quantile_over_time(duration, .5, .9)",
    "histogram_over_time(duration)",
];

fn spansets(random: &mut Random, depth: usize) -> String {
    if depth > 0 && random.below(2) == 0 {
        let (left, right) = (spansets(random, depth - 1), spansets(random, depth - 1));
        return format!("({left} {} {right})", random.of(OPERATORS));
    }
    let negation = if random.below(12) == 0 { "!" } else { "" };
    match random.below(3) {
        0 => format!("{negation}{{ {} }}", random.of(CONDITIONS)),
        1 => format!(
            "{negation}{{ {} && {} }}",
            random.of(CONDITIONS),
            random.of(CONDITIONS)
        ),
        _ => format!(
            "{negation}{{ {} || {} }}",
            random.of(CONDITIONS),
            random.of(CONDITIONS)
        ),
    }
}

/// A question, and the way it is asked.
#[derive(Debug)]
pub(super) enum Question {
    Get(String),
    Diff(Value),
    /// Of language models.
    Tool(Value),
    Streamed(usize, String),
}

pub(super) fn question(random: &mut Random) -> Question {
    let trace = |random: &mut Random| (1 + random.below(TRACES)).to_string();
    match random.below(12) {
        0 => Question::Diff(json!({
            "base": { "traceId": trace(random) },
            "compare": { "traceId": trace(random) },
            "format": random.of(&["trace-summary-v0-composed", "trace-patch-v0"]),
        })),
        1 => Question::Tool(tool(random)),
        2 => Question::Streamed(random.below(4), spansets(random, 2)),
        _ => Question::Get(page(random)),
    }
}

fn tool(random: &mut Random) -> Value {
    let (start, end) = ("1970-01-01T00:00:01Z", "1970-01-01T00:16:40Z");
    let trace = (1 + random.below(TRACES)).to_string();
    let spans = spansets(random, 1);
    let (name, arguments) = match random.below(4) {
        0 => ("get-trace", json!({ "trace_id": trace })),
        1 => (
            "traceql-search",
            json!({ "query": spans, "start": start, "end": end }),
        ),
        2 => (
            "traceql-metrics-range",
            json!({ "query": format!("{spans} | rate() by (name)"), "start": start, "end": end }),
        ),
        _ => (
            "get-attribute-values",
            json!({ "name": random.of(FIELDS), "filter-query": "{ true }" }),
        ),
    };
    json!({ "name": name, "arguments": arguments })
}

fn page(random: &mut Random) -> String {
    let spans = spansets(random, 2);
    let by = |random: &mut Random| match random.below(2) {
        0 => String::new(),
        _ => format!("by({})", random.of(FIELDS)),
    };
    match random.below(8) {
        0..4 => {
            let mut query = spans;
            if random.below(3) == 0 {
                query += &format!(" | by({})", random.of(FIELDS));
            }
            if random.below(2) == 0 {
                query += " ";
                query += random.of(STAGES);
            }
            if random.below(4) == 0 {
                query += &format!(" | select({}, {})", random.of(FIELDS), random.of(FIELDS));
            }
            format!("/api/search?spss={}&q={}", random.below(4), escaped(&query))
        }
        4..6 => {
            let measure = match random.below(6) {
                0 => format!("compare({{ {} }})", random.of(CONDITIONS)),
                _ => format!("{} {}", random.of(MEASURES), by(random)),
            };
            let hint = if random.below(8) == 0 {
                " with (sample=0.5)"
            } else {
                ""
            };
            let query = escaped(&format!("{spans} | {measure}{hint}"));
            match random.below(2) {
                0 => format!("/api/metrics/query?start=0&end=1000&exemplars=0&q={query}"),
                _ => format!(
                    "/api/metrics/query_range?start=0&end=1000&step=100&exemplars=5&q={query}"
                ),
            }
        }
        6 => format!(
            "/api/v2/search/tag/{}/values?q={}",
            random.of(FIELDS),
            escaped(&spans)
        ),
        _ => format!("/api/v2/search/tags?q={}", escaped(&spans)),
    }
}

/// The API as one caller finds it.
pub(super) struct Caller {
    pages: Router,
    streaming: StreamingService,
    tenants: HeaderValue,
    /// The extensions that the gateway would add to each request.
    extensions: Extensions,
}

impl Caller {
    /// Somebody who asks for those tenants.
    pub(super) fn of(
        executor: &Executor,
        tenants: &str,
        access_filter: Option<Arc<AccessFilter>>,
    ) -> Self {
        let mut extensions = Extensions::new();
        if let Some(access_filter) = access_filter {
            extensions.insert(access_filter);
        }
        let tenants: HeaderValue = tenants.parse().unwrap();
        let (header, added) = (tenants.clone(), extensions.clone());
        let name = move |mut request: axum::extract::Request| {
            request.headers_mut().insert(TENANT, header.clone());
            request.extensions_mut().extend(added.clone());
            std::future::ready(request)
        };
        Self {
            pages: pages_of(executor).layer(map_request(name)),
            streaming: StreamingService::new(executor.clone()),
            tenants,
            extensions,
        }
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut headers = HeaderMap::new();
        headers.insert(TENANT, self.tenants.clone());
        headers.insert(
            takt_query_api::FAIL_ON_MISSING_DATA_HEADER,
            "false".parse().unwrap(),
        );
        let metadata = MetadataMap::from_headers(headers);
        Request::from_parts(metadata, self.extensions.clone(), message)
    }

    pub(super) async fn ask(&self, question: &Question) -> Asked {
        match question {
            Question::Get(path) => ask_of(&self.pages, path).await,
            Question::Diff(sides) => post_to(&self.pages, "/api/v2/traces/diff", sides).await,
            Question::Tool(call) => {
                let call =
                    json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call });
                let mut asked = post_to(&self.pages, "/api/mcp", &call).await;
                let result = &asked.json()["result"];
                let text = result["content"][0]["text"].as_str().unwrap();
                let told = serde_json::from_str(text).unwrap_or_else(|_| json!({ "text": text }));
                asked.body = told.to_string().into();
                asked
            }
            Question::Streamed(which, query) => self.stream(*which, query.clone()).await,
        }
    }

    async fn stream(&self, which: usize, query: String) -> Asked {
        let (start, end) = (1, 1000);
        match which {
            0 => {
                let asked = SearchRequest {
                    query,
                    start,
                    end,
                    ..SearchRequest::default()
                };
                told(self.streaming.search(self.request(asked)).await).await
            }
            1 => {
                let asked = QueryRangeRequest {
                    query: format!("{query} | count_over_time() by (resource.service.name)"),
                    start: u64::from(start) * 1_000_000_000,
                    end: u64::from(end) * 1_000_000_000,
                    step: 100_000_000_000,
                    ..QueryRangeRequest::default()
                };
                told(
                    self.streaming
                        .metrics_query_range(self.request(asked))
                        .await,
                )
                .await
            }
            2 => {
                let asked = SearchTagsRequest {
                    query,
                    ..SearchTagsRequest::default()
                };
                told(self.streaming.search_tags_v2(self.request(asked)).await).await
            }
            _ => {
                let asked = SearchTagValuesRequest {
                    tag_name: "resource.service.name".into(),
                    query,
                    ..SearchTagValuesRequest::default()
                };
                let values = self.streaming.search_tag_values_v2(self.request(asked));
                told(values.await).await
            }
        }
    }
}

/// The one message of a stream, with its trailers as headers.
async fn told<T: Serialize>(
    answer: Result<Response<impl Stream<Item = Result<T, Status>> + Unpin>, Status>,
) -> Asked {
    let refused = |status: &Status| {
        Asked::new(
            500,
            HeaderMap::new(),
            status.to_string().into_bytes().into(),
        )
    };
    let mut messages = match answer {
        Ok(answer) => answer.into_inner(),
        Err(status) => return refused(&status),
    };
    let (mut body, mut headers) = (None, HeaderMap::new());
    while let Some(message) = messages.next().await {
        match message {
            Ok(message) => {
                let message = serde_json::to_vec(&message).unwrap();
                assert!(body.replace(message).is_none(), "one message");
            }
            Err(status) if status.code() == Code::Ok => {
                headers = status.metadata().clone().into_headers();
            }
            Err(status) => return refused(&status),
        }
    }
    Asked::new(200, headers, body.unwrap().into())
}
