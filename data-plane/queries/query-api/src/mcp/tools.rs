//! The MCP tools: their names and arguments, and the HTTP request that each call becomes.

use axum::body::Body;
use axum::extract::Request;
use chrono::{DateTime, SecondsFormat};
use http::{Method, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rmcp::model::{JsonObject, Tool as Definition, ToolAnnotations};
use serde_json::{Value as Json, json};
use takt_model::{UnixNano, named};
use takt_trace_view::diff::DiffFormat;
use takt_traceql::QueryBody as Asks;

use super::documents::Document;
use crate::request;

const START: &str = "Start of the time range, in RFC 3339 format. Defaults to one hour ago.";
const END: &str = "End of the time range, in RFC 3339 format. Defaults to now.";

named! {
    /// The MCP tools. A tool that also exists in Tempo has the same name as in Tempo.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub(super) enum Tool {
        Search => "traceql-search",
        MetricsInstant => "traceql-metrics-instant",
        MetricsRange => "traceql-metrics-range",
        FindValue => "find-value",
        GetTrace => "get-trace",
        TraceDiff => "trace-diff",
        Differences => "find-differences",
        AnalyzeTrace => "analyze-trace",
        CompareLatency => "compare-latency",
        AttributeNames => "get-attribute-names",
        AttributeValues => "get-attribute-values",
        Services => "get-services",
        Incidents => "find-incidents",
        DocsTraceql => "docs-traceql",
        DocsConfig => "docs-config",
    }
}

/// The action that the server performs for a tool call.
#[derive(Debug)]
pub(super) enum ToolAction {
    SendRequest(Box<Request>),
    ReadDocument(Document),
}

impl Tool {
    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|tool| tool.name() == name)
    }

    /// Returns the `type` and `version` for the metadata of this tool's results.
    pub(super) const fn result_type_and_version(self) -> (&'static str, &'static str) {
        match self {
            Self::Search => ("search-results", "1"),
            Self::MetricsInstant => ("metrics-instant", "1"),
            Self::MetricsRange => ("metrics-range", "1"),
            Self::FindValue => ("find-results", "1"),
            Self::GetTrace => ("trace", "2"),
            Self::TraceDiff => ("trace-diff", "2"),
            Self::Differences => ("differences", "1"),
            Self::AnalyzeTrace => ("trace-analysis", "1"),
            Self::CompareLatency => ("latency-comparison", "1"),
            Self::AttributeNames => ("attribute-names", "2"),
            Self::AttributeValues => ("attribute-values", "2"),
            Self::Services => ("services", "1"),
            Self::Incidents => ("incidents", "1"),
            Self::DocsTraceql | Self::DocsConfig => ("documentation", "1"),
        }
    }

    const fn description(self) -> &'static str {
        match self {
            Self::Search => {
                "Search for traces with a TraceQL query. Returns the newest matching traces, each with its root span, duration and matching spans."
            }
            Self::MetricsInstant => {
                "Compute one value for each series of a TraceQL metrics query over the whole time range. Use this for most questions about rates, errors and latency."
            }
            Self::MetricsRange => {
                "Compute time series from a TraceQL metrics query. Use this to see when something changed."
            }
            Self::FindValue => {
                "Find a trace ID, or an exact value in any attribute, such as an order ID or an e-mail address. Returns the matching traces and the attributes that have the value."
            }
            Self::GetTrace => "Get all spans of one trace by its id.",
            Self::TraceDiff => {
                "Compare two complete traces. Returns a summary, plus the full list of changes if it is at most 64 KiB. Use the format trace-patch-v0 to get all changes regardless of size."
            }
            Self::Differences => {
                "Find what a selection of spans, such as the errors or the slow requests, has in common. Returns the attribute values that are more frequent in the selection than in the other spans, largest difference first, with 95 % confidence intervals and a TraceQL condition for each. A large time range is sampled."
            }
            Self::AnalyzeTrace => {
                "Find out where one trace spent its time. Returns the critical path, the self time of each span, statistics by operation, serial repeated calls (N+1) and LLM token totals."
            }
            Self::CompareLatency => {
                "Find out why requests became slower. Compares a sample of traces with a baseline, and returns a verdict and the responsible services, ranked, with the time that each adds and example traces. The default baseline is the period just before."
            }
            Self::AttributeNames => {
                "List attribute names by scope. Call this before you write a query with attributes that you have not seen yet."
            }
            Self::AttributeValues => {
                "List the values of one attribute. Include the scope in the name: for example, resource.service.name lists all services."
            }
            Self::Services => {
                "List the services with their request rate, errors and latency percentiles, the same values for the period before, and the calls between services, databases, queues and external hosts. Unhealthy services come first. Use this to check the health of a service, or to find which services call another."
            }
            Self::Incidents => {
                "Find what broke, when, and why. Returns each change for the worse in errors, latency, traffic or queue delay as one incident, with its start and end in Unix seconds, its symptoms, and ranked causes with evidence and example traces. Start here if something is wrong."
            }
            Self::DocsTraceql => {
                "Read the TraceQL documentation: basic for searches, aggregates for pipelines, structural for relationships between spans, metrics for time series."
            }
            Self::DocsConfig => {
                "Read Takt's configuration documentation: overview describes each section, reference lists every field with its default."
            }
        }
    }

    pub(super) fn definition(self) -> Definition {
        let arguments = self.arguments();
        let properties: JsonObject = arguments
            .iter()
            .map(|argument| (argument.name.to_owned(), argument.schema()))
            .collect();
        let required: Vec<&str> = arguments
            .iter()
            .filter(|argument| argument.required)
            .map(|argument| argument.name)
            .collect();
        let mut schema = JsonObject::new();
        schema.insert("type".to_owned(), "object".into());
        schema.insert("properties".to_owned(), properties.into());
        schema.insert("required".to_owned(), required.into());
        let harmless = ToolAnnotations::new()
            .read_only(true)
            .destructive(false)
            .idempotent(true)
            .open_world(false);
        Definition::new(self.name(), self.description(), schema).with_annotations(harmless)
    }

    fn arguments(self) -> Vec<ArgumentDefinition> {
        const ID: &str = "A trace id in hex.";
        const SEARCHED: &str = "Start or end of the time range in which to look for the trace, in RFC 3339 format. Set both or neither.";
        let queried = || {
            vec![
                ArgumentDefinition::required("query", "The TraceQL query."),
                ArgumentDefinition::optional("start", START),
                ArgumentDefinition::optional("end", END),
            ]
        };
        match self {
            Self::Search | Self::MetricsInstant | Self::MetricsRange => queried(),
            Self::FindValue => vec![
                ArgumentDefinition::required("value", "The trace ID or attribute value."),
                ArgumentDefinition::optional("start", SEARCHED),
                ArgumentDefinition::optional("end", SEARCHED),
            ],
            Self::GetTrace | Self::AnalyzeTrace => vec![ArgumentDefinition::required("trace_id", ID)],
            Self::CompareLatency => vec![
                ArgumentDefinition::optional("query", "A TraceQL search that selects the traces. Defaults to all traces."),
                ArgumentDefinition::optional("start", START),
                ArgumentDefinition::optional("end", END),
                ArgumentDefinition::optional("baseline_query", "A TraceQL search that selects the baseline's traces. If set, the baseline's time range defaults to the same range."),
                ArgumentDefinition::optional("baseline_start", "Start of the baseline's time range, in RFC 3339 format. Requires baseline_end."),
                ArgumentDefinition::optional("baseline_end", "End of the baseline's time range, in RFC 3339 format. Requires baseline_start."),
            ],
            Self::TraceDiff => vec![
                ArgumentDefinition::required("base_trace_id", ID),
                ArgumentDefinition::required("compare_trace_id", ID),
                ArgumentDefinition::optional("base_start", SEARCHED),
                ArgumentDefinition::optional("base_end", SEARCHED),
                ArgumentDefinition::optional("compare_start", SEARCHED),
                ArgumentDefinition::optional("compare_end", SEARCHED),
                ArgumentDefinition::optional("format", "The output format. Defaults to the composed format: a summary with the changes attached.")
                    .with_allowed_values(DiffFormat::ALL.map(DiffFormat::name)),
            ],
            Self::Differences => vec![
                ArgumentDefinition::optional("selection", "A spanset filter that selects the spans, such as { duration > 2s }. Required unless the selection has a time range."),
                ArgumentDefinition::optional("query", "A TraceQL search that matches all spans to compare, such as { kind = server }. Defaults to all spans."),
                ArgumentDefinition::optional("start", START),
                ArgumentDefinition::optional("end", END),
                ArgumentDefinition::optional("selection_start", "Select only spans that start after this time, in RFC 3339 format. Requires selection_end."),
                ArgumentDefinition::optional("selection_end", "Select only spans that start at or before this time, in RFC 3339 format. Requires selection_start."),
                ArgumentDefinition::optional("sample_spans", "Approximate number of stored spans to read. Defaults to 1000000; 0 reads all."),
            ],
            Self::AttributeNames => vec![ArgumentDefinition::optional(
                "scope",
                "One of span, resource, event, link, instrumentation, intrinsic. Defaults to all scopes.",
            )],
            Self::AttributeValues => vec![
                ArgumentDefinition::required(
                    "name",
                    "The attribute with its scope, such as span.http.method.",
                ),
                ArgumentDefinition::optional(
                    "filter-query",
                    "Return only values from spans that match this filter. Must be one spanset filter, which may use && and ||, such as { resource.service.name = \"cart\" }.",
                ),
            ],
            Self::Services => vec![
                ArgumentDefinition::optional("service", "Return only this service, with its operations, versions, error groups, callers and callees."),
                ArgumentDefinition::optional("namespace", "Return only the services of this namespace (service.namespace)."),
                ArgumentDefinition::optional("environment", "Count only this environment, such as production. The result lists all environments."),
                ArgumentDefinition::optional("start", START),
                ArgumentDefinition::optional("end", END),
            ],
            Self::Incidents => incident_arguments(),
            Self::DocsTraceql => vec![
                ArgumentDefinition::required("name", "The name of the document to read.")
                    .with_allowed_values(Document::TRACEQL.map(|(name, _)| name)),
            ],
            Self::DocsConfig => vec![
                ArgumentDefinition::required("name", "The name of the document to read.")
                    .with_allowed_values(Document::CONFIG.map(|(name, _)| name)),
            ],
        }
    }

    /// Fails if a call has an argument that the tool does not define. Only Takt's own analysis tools are checked. The
    /// other tools ignore unknown arguments, for compatibility with Tempo.
    fn reject_unknown_arguments(self, arguments: &JsonObject) -> Result<(), String> {
        use Tool::{AnalyzeTrace, CompareLatency, Differences, FindValue, Incidents, Services};
        if !matches!(
            self,
            AnalyzeTrace | CompareLatency | Differences | FindValue | Incidents | Services
        ) {
            return Ok(());
        }
        let known = Vec::from_iter(self.arguments().iter().map(|it| it.name));
        match arguments
            .keys()
            .find(|name| !known.contains(&name.as_str()))
        {
            Some(name) => Err(format!(
                "unknown argument {name:?}; the arguments are {}",
                known.join(", ")
            )),
            None => Ok(()),
        }
    }

    /// Validates the arguments of a tool call, and returns the action to perform or an error message for the caller.
    pub(super) fn plan_action(
        self,
        arguments: &JsonObject,
        now: UnixNano,
        max_query_bytes: usize,
    ) -> Result<ToolAction, String> {
        self.reject_unknown_arguments(arguments)?;
        let given = ToolArguments { arguments, now };
        match self {
            Self::Search => {
                let query = given.parse_query(max_query_bytes)?;
                if matches!(query.body, Asks::Metrics(_)) {
                    return Err("TraceQL metrics query received on traceql-search tool. Use the traceql-metrics-instant or traceql-metrics-range tool instead".to_owned());
                }
                given.time_range_request("/api/search", query.text)
            }
            Self::MetricsInstant | Self::MetricsRange => {
                let query = given.parse_query(max_query_bytes)?;
                let (which, path) = if self == Self::MetricsInstant {
                    ("instant", "/api/metrics/query")
                } else {
                    ("range", "/api/metrics/query_range")
                };
                if matches!(query.body, Asks::Search(_)) {
                    return Err(format!(
                        "TraceQL search query received on {which} query tool. Use the traceql-search tool instead"
                    ));
                }
                given.time_range_request(path, query.text)
            }
            Self::FindValue => given.value_search_request(),
            Self::GetTrace => {
                let id = percent_encode(given.required_string("trace_id")?);
                build_get_request(&format!("/api/v2/traces/{id}"), &[])
            }
            Self::TraceDiff => given.trace_diff_request(),
            Self::Differences => given.differences_request(),
            Self::AnalyzeTrace => {
                let id = percent_encode(given.required_string("trace_id")?);
                build_get_request(&format!("/api/v2/traces/{id}/analysis"), &[])
            }
            Self::CompareLatency => given.latency_request(),
            Self::AttributeNames => {
                let scope = given
                    .optional_string("scope")?
                    .map(|scope| ("scope", scope.to_owned()));
                build_get_request("/api/v2/search/tags", scope.as_slice())
            }
            Self::AttributeValues => given.tag_values_request(max_query_bytes),
            Self::Services => given.report_request("/api/services"),
            Self::Incidents => given.report_request("/api/incidents"),
            Self::DocsTraceql => given.select_document(&Document::TRACEQL),
            Self::DocsConfig => given.select_document(&Document::CONFIG),
        }
    }
}

fn incident_arguments() -> Vec<ArgumentDefinition> {
    let arguments = [
        (
            "query",
            "A TraceQL filter that selects the spans. Defaults to all spans.",
        ),
        ("service", "Return only the incidents of this service."),
        (
            "namespace",
            "Return only the incidents of this namespace (service.namespace).",
        ),
        (
            "environment",
            "Count only this environment, such as production.",
        ),
        ("start", START),
        ("end", END),
    ];
    Vec::from(arguments.map(|(name, about)| ArgumentDefinition::optional(name, about)))
}

/// Removes the charts from an incident report, because their values would fill a language model's context.
pub(super) fn without_charts(report: &str) -> serde_json::Result<String> {
    let mut report: Json = serde_json::from_str(report)?;
    let incidents = report.get_mut("incidents").and_then(Json::as_array_mut);
    for incident in incidents
        .into_iter()
        .flatten()
        .filter_map(Json::as_object_mut)
    {
        incident.remove("chart");
    }
    Ok(report.to_string())
}

/// The definition of a tool's argument. The schema declares every argument as a string.
struct ArgumentDefinition {
    name: &'static str,
    description: &'static str,
    required: bool,
    one_of: Vec<&'static str>,
}

impl ArgumentDefinition {
    fn required(name: &'static str, description: &'static str) -> Self {
        Self {
            name,
            description,
            required: true,
            one_of: Vec::new(),
        }
    }

    fn optional(name: &'static str, about: &'static str) -> Self {
        Self {
            required: false,
            ..Self::required(name, about)
        }
    }

    fn with_allowed_values<const N: usize>(self, values: [&'static str; N]) -> Self {
        Self {
            one_of: values.into(),
            ..self
        }
    }

    fn schema(&self) -> Json {
        let mut schema = json!({"type": "string", "description": self.description});
        if !self.one_of.is_empty() {
            schema["enum"] = json!(self.one_of);
        }
        schema
    }
}

/// The arguments of a tool call, with the time of the call.
struct ToolArguments<'a> {
    arguments: &'a JsonObject,
    now: UnixNano,
}

/// The text of a TraceQL query with its parsed body, which is either a search or a metrics query.
struct ParsedQuery<'a> {
    text: &'a str,
    body: Asks,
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
            .ok_or_else(|| format!("required argument {name:?} not found"))
    }

    fn parse_query(&self, max_bytes: usize) -> Result<ParsedQuery<'a>, String> {
        let text = self.required_string("query")?;
        request::check_query_length(Some(text), max_bytes).map_err(|error| error.to_string())?;
        let query = takt_traceql::parse(text)
            .map_err(|error| error.explain(text))
            .map_err(|reason| format!("query parse error. Consult TraceQL docs tools: {reason}"))?;
        Ok(ParsedQuery {
            text,
            body: query.body,
        })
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

    /// Builds a request that sends `query` to `path`. `start` defaults to one hour ago, and `end` to now.
    fn time_range_request(&self, path: &str, query: &str) -> Result<ToolAction, String> {
        const HOUR: std::time::Duration = std::time::Duration::from_secs(3600);
        let start = self
            .optional_timestamp("start")?
            .unwrap_or_else(|| self.now.minus(HOUR));
        let end = self.optional_timestamp("end")?.unwrap_or(self.now);
        let parameters = [
            ("q", query.to_owned()),
            ("start", rfc3339(start)),
            ("end", rfc3339(end)),
        ];
        build_get_request(path, &parameters)
    }

    fn value_search_request(&self) -> Result<ToolAction, String> {
        let value = self
            .optional_number("value")?
            .ok_or(r#"required argument "value" not found"#)?;
        let mut parameters = vec![("value", value)];
        for name in ["start", "end"] {
            parameters.extend(
                self.optional_timestamp(name)?
                    .map(|moment| (name, rfc3339(moment))),
            );
        }
        build_get_request("/api/v2/find", &parameters)
    }

    fn tag_values_request(&self, max_bytes: usize) -> Result<ToolAction, String> {
        let name = percent_encode(self.required_string("name")?);
        let filter = self.optional_string("filter-query")?;
        request::check_query_length(filter, max_bytes).map_err(|error| error.to_string())?;
        if let Some(filter) = filter
            && takt_traceql::parse_filter(filter).is_err()
        {
            return Err("filter-query invalid. It must have a single spanset filter with &&/|| conditions like { <cond> && <cond> } or { <cond> || <cond> }".to_owned());
        }
        let filter = filter.map(|filter| ("q", filter.to_owned()));
        build_get_request(
            &format!("/api/v2/search/tag/{name}/values"),
            filter.as_slice(),
        )
    }

    fn differences_request(&self) -> Result<ToolAction, String> {
        let mut parameters = Vec::new();
        for (argument, parameter) in [("selection", "selection"), ("query", "q")] {
            parameters.extend(
                self.optional_string(argument)?
                    .map(|it| (parameter, it.to_owned())),
            );
        }
        let sample_spans = self.optional_number("sample_spans")?;
        parameters.extend(sample_spans.map(|it| ("sampleSpans", it)));
        for (argument, parameter) in [
            ("start", "start"),
            ("end", "end"),
            ("selection_start", "selectionStart"),
            ("selection_end", "selectionEnd"),
        ] {
            parameters.extend(
                self.optional_timestamp(argument)?
                    .map(|it| (parameter, rfc3339(it))),
            );
        }
        build_get_request("/api/differences", &parameters)
    }

    fn latency_request(&self) -> Result<ToolAction, String> {
        let hour_ago = self.now.minus(std::time::Duration::from_secs(3600));
        let times = [
            (
                "start",
                self.optional_timestamp("start")?.or(Some(hour_ago)),
            ),
            ("end", self.optional_timestamp("end")?.or(Some(self.now))),
            ("baselineStart", self.optional_timestamp("baseline_start")?),
            ("baselineEnd", self.optional_timestamp("baseline_end")?),
        ];
        let queries = [
            ("q", self.optional_string("query")?),
            ("baselineQ", self.optional_string("baseline_query")?),
        ];
        let times = times.map(|(name, time)| Some((name, rfc3339(time?))));
        let queries = queries.map(|(name, query)| Some((name, query?.to_owned())));
        let parameters: Vec<_> = times.into_iter().chain(queries).flatten().collect();
        build_get_request("/api/latency/compare", &parameters)
    }

    /// Builds a request for the service report or the incidents, which have the same parameters.
    fn report_request(&self, path: &str) -> Result<ToolAction, String> {
        let mut parameters = Vec::from_iter(
            self.optional_string("query")?
                .map(|it| ("q", it.to_owned())),
        );
        for name in ["service", "namespace", "environment"] {
            parameters.extend(self.optional_string(name)?.map(|it| (name, it.to_owned())));
        }
        for name in ["start", "end"] {
            parameters.extend(self.optional_timestamp(name)?.map(|it| (name, rfc3339(it))));
        }
        build_get_request(path, &parameters)
    }

    fn trace_diff_request(&self) -> Result<ToolAction, String> {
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
            .uri("/api/v2/traces/diff")
            .body(Body::from(body.to_string()));
        request
            .map(request_action)
            .map_err(|error| error.to_string())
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

fn build_get_request(path: &str, parameters: &[(&str, String)]) -> Result<ToolAction, String> {
    let pairs: Vec<String> = parameters
        .iter()
        .map(|(name, value)| format!("{name}={}", percent_encode(value)))
        .collect();
    let uri: Uri = format!("{path}?{}", pairs.join("&"))
        .parse()
        .map_err(|error| format!("the query is too long to fit in a URL: {error}"))?;
    let request = Request::builder().uri(uri).body(Body::empty());
    request
        .map(request_action)
        .map_err(|error| error.to_string())
}

fn request_action(request: Request) -> ToolAction {
    ToolAction::SendRequest(Box::new(request))
}

/// Formats a time as RFC 3339. Unlike a bare number, this format leaves no doubt about the unit.
fn rfc3339(moment: UnixNano) -> String {
    let nanos = i64::try_from(moment.0).unwrap_or(i64::MAX);
    DateTime::from_timestamp_nanos(nanos).to_rfc3339_opts(SecondsFormat::AutoSi, true)
}

/// Percent-encodes everything except the unreserved characters of a URL.
fn percent_encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests;
