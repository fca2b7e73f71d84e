//! The reads that need the method POST: MCP's tools, and some routes.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use takt_testkit::{Server, plain_http_client};

use super::installation::TENANT;
use super::traffic::{KEPT_TRACE, OUTAGE_TRACE, hex_id};
use crate::search::Decoded;

const MCP: &str = "/api/mcp";

/// The routes that only change something. A snapshot must leave the installation as it is.
const WRITING_ROUTES: [&str; 3] = [
    "/adaptive-traces/api/v1/recommendations/",
    "/api/incidents/accept/",
    "/api/sampling/restore",
];

/// A request, which contains no marker.
pub(super) struct Post {
    /// A name such as `POST /api/sampling/simulate` or `MCP get-trace`.
    pub(super) name: String,
    path: &'static str,
    body: Option<Value>,
}

impl Post {
    fn to_route(path: &'static str, body: Option<Value>) -> Self {
        let name = format!("POST {path}");
        Self { name, path, body }
    }

    fn to_tool(tool: &str, arguments: &Value) -> Self {
        let params = json!({ "name": tool, "arguments": arguments });
        let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
        Self {
            name: format!("MCP {tool}"),
            path: MCP,
            body: Some(call),
        }
    }

    /// Returns the response. Fails if the request has to be repeated.
    pub(super) async fn send(&self, server: &Server, token: &str) -> Result<Decoded> {
        let response = self.request(server, token).send().await?;
        let status = response.status().as_u16();
        let text = response.text().await?;

        // A tool reports the status of its query in its result.
        let is_temporary = |code: &&str| text.contains(&format!("http status code {code}"));
        let has_failed =
            matches!(status, 401 | 429 | 500..) || ["429", "5"].iter().any(is_temporary);
        ensure!(!has_failed, "{}: status {status}: {text}", self.name);
        Ok(Decoded::new(text))
    }

    fn request(&self, server: &Server, token: &str) -> reqwest::RequestBuilder {
        let request = plain_http_client()
            .post(format!("{}{}", server.client().base_url(), self.path))
            .bearer_auth(token)
            .header("x-scope-orgid", TENANT)
            .header("x-takt-fail-on-missing-data", "true")
            .header("accept", "application/json, text/event-stream");
        match &self.body {
            Some(body) => request.json(body),
            None => request,
        }
    }
}

pub(super) fn posts() -> Vec<Post> {
    let (kept, outage) = (hex_id(KEPT_TRACE), hex_id(OUTAGE_TRACE));
    let by_name = json!({ "query": "{ } | count_over_time() by (name)" });
    let tools = [
        ("analyze-trace", json!({ "trace_id": kept })),
        ("compare-latency", json!({})),
        (
            "find-differences",
            json!({ "selection": "{ status = error }" }),
        ),
        ("find-incidents", json!({})),
        ("find-value", json!({ "value": "payments" })),
        ("get-attribute-names", json!({})),
        ("get-attribute-values", json!({ "name": "span.user.id" })),
        ("get-services", json!({ "service": "checkout" })),
        ("get-trace", json!({ "trace_id": kept })),
        (
            "trace-diff",
            json!({ "base_trace_id": kept, "compare_trace_id": outage }),
        ),
        ("traceql-metrics-instant", by_name.clone()),
        ("traceql-metrics-range", by_name),
        (
            "traceql-search",
            json!({ "query": "{ } | select(span.user.id)" }),
        ),
    ];

    let diff = json!({ "base": { "traceId": kept }, "compare": { "traceId": outage } });
    let statistics = json!({ "SamplingStatisticsDocuments": [] });
    let mut posts = vec![
        Post::to_route("/GetSamplingRules", Some(json!({}))),
        Post::to_route("/SamplingTargets", Some(statistics)),
        Post::to_route("/api/sampling/simulate", None),
        Post::to_route("/api/v2/traces/diff", Some(diff)),
    ];
    posts.extend(tools.iter().map(|it| Post::to_tool(it.0, &it.1)));
    posts
}

/// Asserts that [`posts`] calls every tool of `server`, except those that return documentation.
pub(super) async fn assert_all_tools_are_called(server: &Server, token: &str) {
    let list = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/list" });
    let request = Post::to_route(MCP, Some(list)).request(server, token);
    let listed: Value = request.send().await.unwrap().json().await.unwrap();

    let posts = posts();
    for tool in listed["result"]["tools"].as_array().unwrap() {
        let tool = tool["name"].as_str().unwrap();
        let is_called = posts.iter().any(|it| it.name == format!("MCP {tool}"));
        assert!(
            is_called || tool.starts_with("docs-"),
            "add `{tool}` to `posts`"
        );
    }
}

#[test]
fn every_route_that_reads_only_with_post_is_called() {
    let posts = posts();
    let lines = include_str!("../../compat/routes.txt").lines();
    for route in lines.filter_map(|line| line.strip_prefix("api POST ")) {
        let is_called = posts.iter().any(|it| it.path == route);
        let writes = WRITING_ROUTES.iter().any(|it| route.starts_with(it));
        assert!(is_called || writes, "add `{route}` to `posts`");
    }
}
