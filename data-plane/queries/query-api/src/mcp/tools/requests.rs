//! Validates the arguments of a tool call, and builds the HTTP request that the call becomes.

use axum::body::Body;
use axum::extract::Request;
use chrono::{DateTime, SecondsFormat};
use http::{Method, Uri};
use rmcp::model::JsonObject;
use serde_json::{Value as Json, json};
use takt_endpoints::parameters::{END, START};
use takt_endpoints::{ParameterKind, table};
use takt_model::{UnixNano, percent_encode};
use takt_trace_view::diff::DiffFormat;
use takt_traceql::QueryBody;

use super::{Argument, Tool};
use crate::mcp::documents::Document;
use crate::mcp::excerpt::ResultPart;
use crate::request;

/// The action that the server performs for a tool call.
#[derive(Debug)]
pub(in crate::mcp) enum ToolAction {
    SendRequest(Box<Request>),
    ReadDocument(Document),
}

impl Tool {
    /// Fails if a call has an argument that the tool does not define. Only Takt's own analysis tools are checked. The
    /// other tools only warn, for compatibility with Tempo.
    fn reject_unknown_arguments(self, arguments: &JsonObject) -> Result<(), String> {
        use Tool::{AnalyzeTrace, CompareLatency, Differences, FindValue, Incidents, Services};
        if !matches!(
            self,
            AnalyzeTrace | CompareLatency | Differences | FindValue | Incidents | Services
        ) {
            return Ok(());
        }
        self.describe_unknown_argument(arguments)
            .map_or(Ok(()), Err)
    }

    /// Returns a message about the first argument of a call that the tool does not define.
    pub(in crate::mcp) fn describe_unknown_argument(
        self,
        arguments: &JsonObject,
    ) -> Option<String> {
        let known = Vec::from_iter(self.arguments().iter().map(|it| it.name));
        let name = arguments
            .keys()
            .find(|name| !known.contains(&name.as_str()))?;
        Some(format!(
            "unknown argument {name:?}; the arguments are {}",
            known.join(", ")
        ))
    }

    /// Validates the arguments of a tool call, and returns the action to perform or an error message for the caller.
    pub(in crate::mcp) fn plan_action(
        self,
        arguments: &JsonObject,
        now: UnixNano,
        max_query_bytes: usize,
    ) -> Result<ToolAction, String> {
        self.reject_unknown_arguments(arguments)?;
        let given = ToolArguments { arguments };
        let request = match self {
            Self::Search => {
                let query = given.parse_query(max_query_bytes)?;
                if matches!(query, QueryBody::Metrics(_)) {
                    return Err("TraceQL metrics query received on traceql-search tool. Use the traceql-metrics-instant or traceql-metrics-range tool instead".to_owned());
                }
                given.request(self, Some(given.time_range(now)?))
            }
            Self::MetricsInstant | Self::MetricsRange => {
                let query = given.parse_query(max_query_bytes)?;
                let which = if self == Self::MetricsInstant {
                    "instant"
                } else {
                    "range"
                };
                if matches!(query, QueryBody::Search(_)) {
                    return Err(format!(
                        "TraceQL search query received on {which} query tool. Use the traceql-search tool instead"
                    ));
                }
                given.request(self, Some(given.time_range(now)?))
            }
            Self::CompareLatency => given.request(self, Some(given.time_range(now)?)),
            Self::AttributeValues => {
                given.check_filter(max_query_bytes)?;
                given.request(self, None)
            }
            Self::TraceDiff => given.trace_diff_request(),
            Self::FindValue
            | Self::GetTrace
            | Self::Differences
            | Self::AnalyzeTrace
            | Self::AttributeNames
            | Self::Services
            | Self::Incidents => given.request(self, None),
            Self::DocsTraceql => return given.select_document(&Document::TRACEQL),
            Self::DocsConfig => return given.select_document(&Document::CONFIG),
        };
        Ok(ToolAction::SendRequest(Box::new(request?)))
    }
}

/// Builds the request for the analysis of the trace in the argument `trace_id`.
pub(in crate::mcp) fn trace_analysis_request(arguments: &JsonObject) -> Result<Request, String> {
    ToolArguments { arguments }.request(Tool::AnalyzeTrace, None)
}

/// Reads the arguments `result_path` and `result_offset`.
pub(in crate::mcp) fn requested_part(arguments: &JsonObject) -> Result<ResultPart, String> {
    let given = ToolArguments { arguments };
    let path = given.optional_string("result_path")?.unwrap_or_default();
    if !path.is_empty() && !path.starts_with('/') {
        return Err(format!(
            "invalid result_path {path:?}; use a JSON pointer such as /series/0"
        ));
    }
    let offset = match given.optional_number("result_offset")? {
        Some(text) => text
            .parse::<usize>()
            .map_err(|_| format!("invalid result_offset {text:?}; use a whole number"))?,
        None => 0,
    };
    Ok(ResultPart {
        path: path.trim_end_matches('/').to_owned(),
        offset,
    })
}

/// The arguments of a tool call.
struct ToolArguments<'a> {
    arguments: &'a JsonObject,
}

impl<'a> ToolArguments<'a> {
    /// Returns a string argument, or `None` if it is absent, null or empty.
    fn optional_string(&self, name: &str) -> Result<Option<&'a str>, String> {
        match self.arguments.get(name) {
            None | Some(Json::Null) => Ok(None),
            Some(Json::String(text)) => Ok((!text.is_empty()).then_some(text)),
            Some(_) => Err(format!("argument {name:?} is not a string")),
        }
    }

    /// Returns a numeric argument as text. Accepts a JSON number or a string, because language models send both.
    fn optional_number(&self, name: &str) -> Result<Option<String>, String> {
        match self.arguments.get(name) {
            Some(Json::Number(number)) => Ok(Some(number.to_string())),
            _ => Ok(self.optional_string(name)?.map(str::to_owned)),
        }
    }

    fn required_string(&self, name: &str) -> Result<&'a str, String> {
        self.optional_string(name)?
            .ok_or_else(|| missing_argument(name))
    }

    fn parse_query(&self, max_bytes: usize) -> Result<QueryBody, String> {
        let text = self.required_string("query")?;
        request::check_query_length(Some(text), max_bytes).map_err(|error| error.to_string())?;
        let query = takt_traceql::parse(text)
            .map_err(|error| error.explain(text))
            .map_err(|reason| format!("query parse error. Consult TraceQL docs tools: {reason}"))?;
        Ok(query.body)
    }

    fn optional_timestamp(&self, name: &str) -> Result<Option<UnixNano>, String> {
        let Some(text) = self.optional_string(name)? else {
            return Ok(None);
        };
        let moment = DateTime::parse_from_rfc3339(text).map_err(|error| {
            format!("invalid {name}: {error}; use an RFC 3339 time such as 2026-01-31T09:00:00Z")
        })?;
        let nanos = moment
            .timestamp_nanos_opt()
            .and_then(|nanos| u64::try_from(nanos).ok());
        nanos
            .map(|nanos| Some(UnixNano(nanos)))
            .ok_or_else(|| format!("invalid {name}: out of range"))
    }

    /// Returns `start` and `end`. As in Tempo, they default to one hour ago and to now.
    fn time_range(&self, now: UnixNano) -> Result<(UnixNano, UnixNano), String> {
        let hour_ago = now.minus(std::time::Duration::from_secs(3600));
        let start = self.optional_timestamp("start")?;
        let end = self.optional_timestamp("end")?.unwrap_or(now);
        if start.is_none() && end < hour_ago {
            return Err(
                "end is before the default start, which is one hour ago; set start too".to_owned(),
            );
        }
        Ok((start.unwrap_or(hour_ago), end))
    }

    /// Builds the request to the endpoint of `tool`. `range` replaces the arguments `start` and `end`.
    fn request(&self, tool: Tool, range: Option<(UnixNano, UnixNano)>) -> Result<Request, String> {
        let endpoint = tool.endpoint().ok_or("the tool sends no request")?;
        let mut path = endpoint.path.to_owned();
        let mut pairs = Vec::new();
        for argument in tool.own_arguments() {
            let Some(parameter) = argument.parameter else {
                continue;
            };
            let value = match range {
                Some((start, _)) if parameter == START => Some(rfc3339(start)),
                Some((_, end)) if parameter == END => Some(rfc3339(end)),
                _ => self.parameter_value(&argument, parameter.kind)?,
            };

            let is_in_path = endpoint
                .path_parameter
                .is_some_and(|it| it.name == parameter.name);
            match value.as_deref().map(percent_encode) {
                Some(value) if is_in_path => path = endpoint.path_with(&value),
                Some(value) => pairs.push(format!("{}={value}", parameter.name)),
                None => {}
            }
        }

        let uri: Uri = format!("{path}?{}", pairs.join("&"))
            .parse()
            .map_err(|error| format!("the query is too long to fit in a URL: {error}"))?;
        let request = Request::builder().uri(uri).body(Body::empty());
        request.map_err(|error| error.to_string())
    }

    fn parameter_value(
        &self,
        argument: &Argument,
        kind: ParameterKind,
    ) -> Result<Option<String>, String> {
        let name = argument.name;
        let value = match kind {
            ParameterKind::Time => self.optional_timestamp(name)?.map(rfc3339),
            ParameterKind::Limit | ParameterKind::Integer | ParameterKind::AttributeValue => {
                self.optional_number(name)?
            }
            _ => self.optional_string(name)?.map(str::to_owned),
        };
        match value {
            None if argument.required => Err(missing_argument(name)),
            value => Ok(value),
        }
    }

    fn check_filter(&self, max_bytes: usize) -> Result<(), String> {
        let filter = self.optional_string("filter-query")?;
        request::check_query_length(filter, max_bytes).map_err(|error| error.to_string())?;
        if let Some(filter) = filter
            && takt_traceql::parse_filter(filter).is_err()
        {
            return Err("filter-query invalid. It must have a single spanset filter with &&/|| conditions like { <cond> && <cond> } or { <cond> || <cond> }".to_owned());
        }
        Ok(())
    }

    fn trace_diff_request(&self) -> Result<Request, String> {
        let format = self
            .optional_string("format")?
            .unwrap_or(DiffFormat::Composed.name());
        let body = json!({
            "base": self.trace_reference_json("base_trace_id", "base_start", "base_end")?,
            "compare": self.trace_reference_json("compare_trace_id", "compare_start", "compare_end")?,
            "format": format,
        });
        let request = Request::builder()
            .method(Method::POST)
            .uri(table::TRACE_DIFF.path)
            .body(Body::from(body.to_string()));
        request.map_err(|error| error.to_string())
    }

    fn trace_reference_json(&self, id: &str, start: &str, end: &str) -> Result<Json, String> {
        let trace_id = self.required_string(id)?;
        match (
            self.optional_timestamp(start)?,
            self.optional_timestamp(end)?,
        ) {
            (None, None) => Ok(json!({"traceId": trace_id})),
            (Some(start), Some(end)) => Ok(json!({
                "traceId": trace_id,
                "start": start.as_secs(),
                "end": end.as_secs(),
            })),
            _ => Err(format!(
                "arguments {start:?} and {end:?} must be provided together"
            )),
        }
    }

    fn select_document(&self, known: &[(&str, Document)]) -> Result<ToolAction, String> {
        let name = self.required_string("name")?;
        let document = known.iter().find(|(known, _)| *known == name);
        document
            .map(|(_, document)| ToolAction::ReadDocument(*document))
            .ok_or_else(|| {
                let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
                format!(
                    "unknown document {name:?}; the available documents are {}",
                    names.join(", ")
                )
            })
    }
}

fn missing_argument(name: &str) -> String {
    format!("required argument {name:?} not found")
}

/// Formats a time as RFC 3339. Unlike a bare number, this format leaves no doubt about the unit.
fn rfc3339(moment: UnixNano) -> String {
    let nanos = i64::try_from(moment.0).unwrap_or(i64::MAX);
    DateTime::from_timestamp_nanos(nanos).to_rfc3339_opts(SecondsFormat::AutoSi, true)
}
