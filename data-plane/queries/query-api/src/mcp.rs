//! `/api/mcp`: the API as tools for language models, by the Model Context Protocol over streamable HTTP.
//!
//! Each tool call becomes a request to the query routes, so the same tenancy rules, limits and metrics apply. The
//! server keeps no state between calls. See `docs/adr/0013-mcp.md`.

mod documents;
mod tools;

use std::sync::Arc;

use axum::Router;
use axum::body::{self, Body};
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
use takt_query::{PARTIAL_HEADER, RequestContext, WARNING_HEADER};
use tower::ServiceExt as _;

use crate::caller::request_context;
use crate::http::{self as paths, ApiState};
use crate::metrics::ToolLabel;
use crate::{response, tenancy};
use documents::Document;
use tools::{Tool, ToolAction};

/// Handles one HTTP request of the Model Context Protocol.
pub(crate) async fn serve(State(state): State<ApiState>, request: Request) -> Response {
    let executor = &state.executor;
    if !executor.settings().mcp_server_enabled {
        return response::not_found();
    }
    let headers = request.headers();
    if let Err(failure) =
        tenancy::tenants_from_headers(headers, executor.settings(), &executor.view())
    {
        return response::from_error(&failure);
    }
    let server = McpServer {
        tenant: headers.get(tenancy::HEADER).cloned(),
        caller: request_context(executor, request.extensions()),
        api: paths::query_routes().with_state(state.clone()),
        state,
    };
    // Checking the `Host` header would protect nothing: the other query routes serve the same data.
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
        tokio::select! {
            result = self.run_tool(tool, &arguments) => Ok(result.into()),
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

impl McpServer {
    async fn run_tool(&self, tool: Tool, arguments: &JsonObject) -> CallToolResult {
        let longest = self
            .state
            .executor
            .settings()
            .max_query_expression_size_bytes;
        match tool.plan_action(arguments, self.state.executor.now(), longest) {
            Ok(ToolAction::ReadDocument(document)) => document_result(tool, document),
            Ok(ToolAction::SendRequest(request)) => self.send_request(tool, *request).await,
            Err(reason) => error_result(reason),
        }
    }

    /// Passes a tool's request to the query routes in this process. Sets the `Accept` header to the JSON format that
    /// is meant for language models.
    async fn send_request(&self, tool: Tool, mut request: Request) -> CallToolResult {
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
            Some(ContentBlock::text(format!("{label}: {text}")))
        });
        let text = match body::to_bytes(response.into_body(), usize::MAX).await {
            Ok(body) => String::from_utf8_lossy(&body).into_owned(),
            Err(error) => return error_result(format!("cannot read the full response: {error}")),
        };
        if status != StatusCode::OK {
            return error_result(format!(
                "tool failed with http status code {} and reason {text}",
                status.as_u16()
            ));
        }
        let text = match tool {
            Tool::Incidents => match tools::without_charts(&text) {
                Ok(text) => text,
                Err(error) => return error_result(format!("the response is not JSON: {error}")),
            },
            _ => text,
        };
        let mut result = success_result(tool, text, "json");
        result.content.extend(notes.into_iter().flatten());
        result
    }
}

fn document_result(tool: Tool, document: Document) -> CallToolResult {
    success_result(tool, document.text().to_owned(), "markdown")
}

fn error_result(reason: String) -> CallToolResult {
    CallToolResult::error(vec![ContentBlock::text(reason)])
}

fn success_result(tool: Tool, text: String, encoding: &str) -> CallToolResult {
    let (kind, version) = tool.result_type_and_version();
    let meta = [("type", kind), ("encoding", encoding), ("version", version)];
    let meta: JsonObject = meta
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.into()))
        .collect();
    let mut result = CallToolResult::success(vec![ContentBlock::text(text)]);
    result.meta = Some(meta.into());
    result
}
