//! `/api/mcp`: the API as tools for language models, by the Model Context Protocol over streamable HTTP.
//!
//! Each tool call becomes a request to the query routes, so the same tenancy rules, limits and metrics apply. The
//! server keeps no state between calls. It shortens a result that is too large for a language model. See
//! `docs/adr/0013-mcp-server.md`.

mod documents;
mod excerpt;
mod summary;
mod tools;

use std::sync::Arc;

use axum::Router;
use axum::body::{self, Body, Bytes};
use axum::extract::{Request, State};
use axum::response::Response;
use http::header::ACCEPT;
use http::{HeaderValue, StatusCode};
use rmcp::ServerHandler;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, ErrorData,
    Implementation, JsonObject, ListResourcesResult, ListToolsResult, PaginatedRequestParams,
    ReadResourceRequestParams, ReadResourceResponse, ReadResourceResult, ResourceContents,
    ServerCapabilities, ServerConfig,
};
use rmcp::service::{RequestContext as McpContext, RoleServer};
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::streamable_http_server::{StreamableHttpServerConfig, StreamableHttpService};
use serde_json::json;
use serde_json::value::RawValue;
use takt_endpoints::table::MCP;
use takt_model::TenantId;
use takt_query::work::QueryHandle;
use takt_query::{
    PARTIAL_HEADER, QueryError, ReadApi, ReadRequest, RequestContext, WARNING_HEADER,
};
use tower::ServiceExt as _;

use crate::caller::context_for_api;
use crate::http::{self as paths, ApiState};
use crate::logged_request::tenants_or_log_rejection;
use crate::metrics::ToolLabel;
use crate::{missing_data, response, tenancy};
use excerpt::ResultPart;
use tools::{Tool, ToolAction};

/// Maximum size of a tool's result. It allows for 20,000 tokens of 2.4 bytes each, because IDs and numbers take more
/// tokens than prose.
const MAX_RESULT_BYTES: usize = 48_000;
/// Maximum size of an error or a warning.
const MAX_MESSAGE_BYTES: usize = 4_000;

/// Handles one HTTP request of the Model Context Protocol.
pub(crate) async fn serve(State(state): State<ApiState>, request: Request) -> Response {
    let executor = &state.executor;
    if !executor.settings().mcp_server_enabled {
        return response::not_found();
    }
    let headers = request.headers();
    let caller = context_for_api(executor, request.extensions(), ReadApi::Mcp);
    let tenants = match tenants_or_log_rejection(&caller, headers, || ReadRequest::new(MCP.path)) {
        Ok(tenants) => tenants,
        Err(failure) => return response::from_error(&failure),
    };
    let caller = match missing_data::apply_header(caller, headers) {
        Ok(caller) => caller,
        Err(failure) => return response::from_error(&failure),
    };
    let server = McpServer {
        tenants,
        tenant: headers.get(tenancy::HEADER).cloned(),
        caller,
        api: paths::query_router().with_state(state.clone()),
        state,
    };
    // The server checks `Host` and `Origin` for all routes (ADR 44).
    let config = StreamableHttpServerConfig::default()
        .with_legacy_session_mode(false)
        .with_json_response(true)
        .disable_allowed_hosts();
    let service = StreamableHttpService::new(
        move || Ok(server.clone()),
        Arc::new(NeverSessionManager::default()),
        config,
    );
    service.handle(request).await.map(Body::new)
}

/// The MCP server that offers the tools and documents to one caller.
#[derive(Debug, Clone)]
struct McpServer {
    tenants: Vec<TenantId>,
    /// The caller's `X-Scope-OrgID` header, which is copied to the requests that tools make.
    tenant: Option<HeaderValue>,
    /// The context of the MCP request. The requests that tools make use this context too.
    caller: RequestContext,
    api: Router,
    state: ApiState,
}

impl ServerHandler for McpServer {
    fn get_info(&self) -> ServerConfig {
        let capabilities = ServerCapabilities::builder()
            .enable_tools()
            .enable_resources()
            .build();
        ServerConfig::new(capabilities)
            .with_server_info(Implementation::new("tempo", "0.1.0"))
            .with_instructions(
                "Query distributed traces with TraceQL. Read `docs-traceql` before you write a query. Use `get-attribute-names` and `get-attribute-values` to discover attribute names and values.",
            )
    }

    async fn list_tools(
        &self,
        _page: Option<PaginatedRequestParams>,
        _context: McpContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        let tools = Tool::ALL.into_iter().map(Tool::definition).collect();
        Ok(ListToolsResult::with_all_items(tools))
    }

    fn get_tool(&self, name: &str) -> Option<rmcp::model::Tool> {
        Tool::from_name(name).map(Tool::definition)
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: McpContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let Some(tool) = Tool::from_name(&request.name) else {
            let message = format!("unknown tool `{}`", request.name);
            return Err(ErrorData::invalid_params(message, None));
        };
        let metrics = &self.state.metrics;
        let label = ToolLabel { tool: tool.name() };
        metrics.mcp_calls.get_or_create(&label).inc();
        let arguments = request.arguments.unwrap_or_default();

        // The library calls this method in a task of its own, outside the handler pool.
        let (server, share) = (self.clone(), self.caller.handler_share(&self.tenants[0]));
        let call = async move { server.run_tool(tool, &arguments).await };
        tokio::select! {
            result = share.run(Box::pin(call)) => Ok(result.unwrap_or_else(error_result).into()),
            // The caller cancelled the call. Dropping the tool's future stops its query.
            () = context.ct.cancelled() => Err(ErrorData::internal_error("the call was cancelled", None)),
        }
    }

    async fn list_resources(
        &self,
        _page: Option<PaginatedRequestParams>,
        _context: McpContext<RoleServer>,
    ) -> Result<ListResourcesResult, ErrorData> {
        let resources = documents::RESOURCES
            .iter()
            .map(documents::DocumentResource::to_resource);
        Ok(ListResourcesResult::with_all_items(resources.collect()))
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        _context: McpContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        let Some(listed) = documents::RESOURCES
            .iter()
            .find(|listed| listed.uri == request.uri)
        else {
            let message = format!("unknown resource `{}`", request.uri);
            return Err(ErrorData::resource_not_found(message, None));
        };
        let contents = ResourceContents::text(listed.document.text(), listed.uri)
            .with_mime_type(documents::MARKDOWN);
        Ok(ReadResourceResult::new(vec![contents]).into())
    }
}

/// A successful response of a query route.
struct RouteResponse {
    body: Bytes,
    /// The reasons why the result is incomplete, and its warnings.
    notes: Vec<String>,
}

impl McpServer {
    /// Runs a tool. An error is a message for the caller.
    async fn run_tool(&self, tool: Tool, arguments: &JsonObject) -> Result<CallToolResult, String> {
        let executor = &self.state.executor;
        let longest = executor.settings().max_query_expression_size_bytes;
        let part = tools::requested_part(arguments)?;
        let ignored = tool.describe_unknown_argument(arguments);
        let ignored = ignored.map(|it| truncate_message(format!("Warning: ignored the {it}")));
        let request = match tool.plan_action(arguments, executor.now(), longest)? {
            ToolAction::SendRequest(request) => request,
            ToolAction::ReadDocument(document) => {
                let text = excerpt::text_excerpt(document.text(), part.offset, MAX_RESULT_BYTES)?;
                return Ok(success_result(tool, text, "markdown", ignored));
            }
        };
        let RouteResponse {
            mut body,
            mut notes,
        } = self.send_request(*request).await?;
        notes.extend(ignored);
        // As in Tempo, an unknown trace is not an error. The result only lacks its first field.
        if tool == Tool::GetTrace && !body.starts_with(br#"{"trace":"#) {
            let note = match arguments.contains_key("filter-query") {
                true => "Trace not found, or none of its spans matches filter-query.",
                false => "Trace not found.",
            };
            notes.push(note.to_owned());
        }
        if tool == Tool::Incidents {
            body = Bytes::from(summary::without_charts(&body).map_err(invalid_json)?);
        }
        let text = if !part.is_whole() {
            self.shorten(tool, arguments, body, part).await?
        } else if body.len() > MAX_RESULT_BYTES {
            notes.push(format!(
                "This result is shortened, because it has {} bytes. A marker in square brackets replaces each omitted part. To read that part, repeat the call with the marker's result_offset and result_path. Each call runs the query again, so set start and end if the tool has them. A narrower query may need fewer calls.",
                body.len()
            ));
            self.shorten(tool, arguments, body, part).await?
        } else {
            String::from_utf8_lossy(&body).into_owned()
        };
        Ok(success_result(tool, text, "json", notes))
    }

    /// Returns as much of `part` of a JSON result as fits, with the tool's summary. The work runs on a query worker,
    /// because the result can be large.
    async fn shorten(
        &self,
        tool: Tool,
        arguments: &JsonObject,
        body: Bytes,
        part: ResultPart,
    ) -> Result<String, String> {
        let mut analysis = Bytes::new();
        if tool == Tool::GetTrace && part.includes_summary() {
            let request = tools::trace_analysis_request(arguments)?;
            // The analysis needs more memory than the lookup. If it fails, the rest of the result is still useful.
            analysis = match self.send_request(request).await {
                Ok(response) => response.body,
                Err(error) => Bytes::from(json!({"analysisError": error}).to_string()),
            };
        }
        let running = self.caller.begin_query(&self.tenants);
        let work = move |handle: &QueryHandle| -> Result<Result<String, String>, QueryError> {
            let mut lease = handle.new_memory_lease();
            lease.resize(body.len() + analysis.len())?;
            Ok(summarized_excerpt(tool, &body, &analysis, &part))
        };
        let shortened = self.caller.workers().run(running.handle(), work).await;
        shortened.map_err(|error| format!("cannot shorten the result: {error}"))?
    }

    /// Passes a tool's request to the query routes in this process. Sets the `Accept` header to the JSON format that
    /// is meant for language models.
    async fn send_request(&self, mut request: Request) -> Result<RouteResponse, String> {
        request.extensions_mut().insert(self.caller.clone());
        let headers = request.headers_mut();
        headers.insert(
            ACCEPT,
            HeaderValue::from_static("application/vnd.grafana.llm"),
        );
        if let Some(tenant) = &self.tenant {
            headers.insert(tenancy::HEADER, tenant.clone());
        }
        let Ok(response) = self.api.clone().oneshot(request).await;
        let status = response.status();
        let notes = [
            (PARTIAL_HEADER, "This result is incomplete"),
            (WARNING_HEADER, "Warning"),
        ];
        let notes = notes.map(|(header, label)| {
            let text = response.headers().get(header)?.to_str().ok()?;
            Some(truncate_message(format!("{label}: {text}")))
        });
        let body = body::to_bytes(response.into_body(), usize::MAX).await;
        let body = body.map_err(|error| format!("cannot read the full response: {error}"))?;
        if status != StatusCode::OK {
            return Err(format!(
                "tool failed with http status code {} and reason {}",
                status.as_u16(),
                String::from_utf8_lossy(&body)
            ));
        }
        let notes = notes.into_iter().flatten().collect();
        Ok(RouteResponse { body, notes })
    }
}

/// Adds the tool's summary to a result, and returns an excerpt of `part`. `analysis` is empty unless the result is a
/// trace.
fn summarized_excerpt(
    tool: Tool,
    result: &[u8],
    analysis: &[u8],
    part: &ResultPart,
) -> Result<String, String> {
    let summary = match tool {
        _ if !part.includes_summary() => None,
        Tool::GetTrace => Some(summary::summarize_trace(result, analysis)),
        Tool::MetricsInstant | Tool::MetricsRange => Some(summary::summarize_series(result)),
        _ => None,
    };
    let summary = summary.transpose().map_err(invalid_json)?;
    let result: &RawValue = serde_json::from_slice(result).map_err(invalid_json)?;
    excerpt::json_excerpt(result, summary.as_deref(), part, MAX_RESULT_BYTES)
}

fn invalid_json(error: serde_json::Error) -> String {
    format!("cannot parse the response as JSON: {error}")
}

/// Limits an error or a warning to [`MAX_MESSAGE_BYTES`]. Such a message can quote a long query.
fn truncate_message(mut message: String) -> String {
    if message.len() > MAX_MESSAGE_BYTES {
        let end = message.floor_char_boundary(MAX_MESSAGE_BYTES);
        message.truncate(end);
        message.push_str(" [truncated]");
    }
    message
}

fn error_result(reason: String) -> CallToolResult {
    CallToolResult::error(vec![ContentBlock::text(truncate_message(reason))])
}

fn success_result(
    tool: Tool,
    text: String,
    encoding: &str,
    notes: impl IntoIterator<Item = String>,
) -> CallToolResult {
    let (kind, version) = tool.result_type_and_version();
    let meta = [("type", kind), ("encoding", encoding), ("version", version)];
    let meta: JsonObject = meta
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.into()))
        .collect();
    let mut result = CallToolResult::success(vec![ContentBlock::text(text)]);
    result
        .content
        .extend(notes.into_iter().map(ContentBlock::text));
    result.meta = Some(meta.into());
    result
}
