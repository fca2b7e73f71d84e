//! The MCP tools: their names, descriptions and arguments.

mod requests;

use rmcp::model::{JsonObject, Tool as Definition, ToolAnnotations};
use serde_json::{Value as Json, json};
use takt_endpoints::{Endpoint, Parameter, parameters, table};
use takt_model::named;
use takt_trace_view::diff::DiffFormat;

use super::documents::Document;
pub(super) use requests::{ToolAction, requested_part, trace_analysis_request};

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

    /// Returns the endpoint that a call of the tool goes to. The documents have none.
    fn endpoint(self) -> Option<&'static Endpoint> {
        Some(match self {
            Self::Search => &table::SEARCH,
            Self::MetricsInstant => &table::METRICS_INSTANT,
            Self::MetricsRange => &table::METRICS_RANGE,
            Self::FindValue => &table::FIND,
            Self::GetTrace => &table::TRACE_V2,
            Self::TraceDiff => &table::TRACE_DIFF,
            Self::Differences => &table::DIFFERENCES,
            Self::AnalyzeTrace => &table::TRACE_ANALYSIS,
            Self::CompareLatency => &table::LATENCY_COMPARISON,
            Self::AttributeNames => &table::TAG_NAMES_V2,
            Self::AttributeValues => &table::TAG_VALUES_V2,
            Self::Services => &table::SERVICES,
            Self::Incidents => &table::INCIDENTS,
            Self::DocsTraceql | Self::DocsConfig => return None,
        })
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
            Self::GetTrace => {
                "Get the spans of one trace by its id. For a large trace, returns the first spans and a summary with the failed and slowest spans and statistics by operation. Use filter-query to get other spans."
            }
            Self::TraceDiff => {
                "Compare two complete traces. Returns a summary, plus the full list of changes if it is at most 64 KiB. Use the format trace-patch-v0 to get a longer list of changes."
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
                "Find what broke, when, and why. Returns each change that fails or delays requests, or stops traffic, as one incident, with its start and end in Unix seconds, its symptoms, and ranked causes with evidence and example traces. Harmless changes are in minorChanges. Start here if something is wrong."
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

    /// Returns the tool's own arguments, followed by those that select a part of a large result.
    fn arguments(self) -> Vec<Argument> {
        let mut arguments = self.own_arguments();
        if !matches!(self, Self::DocsTraceql | Self::DocsConfig) {
            arguments.push(Argument::optional(
                "result_path",
                "Return only this part of the result, as a JSON pointer. Copy it from a marker in a shortened result.",
            ));
        }
        arguments.push(Argument::optional(
            "result_offset",
            "Where to continue a shortened result. Copy it from a marker in that result.",
        ));
        arguments
    }

    fn own_arguments(self) -> Vec<Argument> {
        const ID: &str = "A trace id in hex.";
        const SEARCHED: &str = "Start or end of the time range in which to look for the trace, in RFC 3339 format. Set both or neither.";
        let queried = || {
            vec![
                Argument::required("query", "The TraceQL query.").sent_as(parameters::Q),
                Argument::optional("start", START).sent_as(parameters::START),
                Argument::optional("end", END).sent_as(parameters::END),
            ]
        };
        match self {
            Self::Search | Self::MetricsInstant | Self::MetricsRange => queried(),
            Self::FindValue => vec![
                Argument::required("value", "The trace ID or attribute value.").sent_as(parameters::VALUE),
                Argument::optional("start", SEARCHED).sent_as(parameters::START),
                Argument::optional("end", SEARCHED).sent_as(parameters::END),
            ],
            Self::GetTrace => vec![
                Argument::required("trace_id", ID).sent_as(parameters::TRACE_ID),
                Argument::optional("filter-query", "Return only the spans that match this spanset filter, such as { status = error }.").sent_as(parameters::Q),
            ],
            Self::AnalyzeTrace => vec![Argument::required("trace_id", ID).sent_as(parameters::TRACE_ID)],
            Self::CompareLatency => vec![
                Argument::optional("query", "A TraceQL search that selects the traces. Defaults to all traces.").sent_as(parameters::Q),
                Argument::optional("start", START).sent_as(parameters::START),
                Argument::optional("end", END).sent_as(parameters::END),
                Argument::optional("baseline_query", "A TraceQL search that selects the baseline's traces. If set, the baseline's time range defaults to the same range.").sent_as(parameters::BASELINE_Q),
                Argument::optional("baseline_start", "Start of the baseline's time range, in RFC 3339 format. Requires baseline_end.").sent_as(parameters::BASELINE_START),
                Argument::optional("baseline_end", "End of the baseline's time range, in RFC 3339 format. Requires baseline_start.").sent_as(parameters::BASELINE_END),
            ],
            Self::TraceDiff => vec![
                Argument::required("base_trace_id", ID),
                Argument::required("compare_trace_id", ID),
                Argument::optional("base_start", SEARCHED),
                Argument::optional("base_end", SEARCHED),
                Argument::optional("compare_start", SEARCHED),
                Argument::optional("compare_end", SEARCHED),
                Argument::optional("format", "The output format. Defaults to the composed format: a summary with the changes attached.")
                    .with_allowed_values(DiffFormat::ALL.map(DiffFormat::name)),
            ],
            Self::Differences => vec![
                Argument::optional("selection", "A spanset filter that selects the spans, such as { duration > 2s }. Required unless the selection has a time range.").sent_as(parameters::SELECTION),
                Argument::optional("query", "A TraceQL search that matches all spans to compare, such as { kind = server }. Defaults to all spans.").sent_as(parameters::Q),
                Argument::optional("start", START).sent_as(parameters::START),
                Argument::optional("end", END).sent_as(parameters::END),
                Argument::optional("selection_start", "Select only spans that start after this time, in RFC 3339 format. Requires selection_end.").sent_as(parameters::SELECTION_START),
                Argument::optional("selection_end", "Select only spans that start at or before this time, in RFC 3339 format. Requires selection_start.").sent_as(parameters::SELECTION_END),
                Argument::optional("sample_spans", "Approximate number of stored spans to read. Defaults to 1000000; 0 reads all.").sent_as(parameters::SAMPLE_SPANS),
            ],
            Self::AttributeNames => vec![Argument::optional(
                "scope",
                "One of span, resource, event, link, instrumentation, intrinsic. Defaults to all scopes.",
            ).sent_as(parameters::SCOPE)],
            Self::AttributeValues => vec![
                Argument::required(
                    "name",
                    "The attribute with its scope, such as span.http.method.",
                ).sent_as(parameters::TAG),
                Argument::optional(
                    "filter-query",
                    "Return only values from spans that match this filter. Must be one spanset filter, which may use && and ||, such as { resource.service.name = \"cart\" }.",
                ).sent_as(parameters::Q),
            ],
            Self::Services => vec![
                Argument::optional("service", "Return only this service, with its operations, versions, error groups, callers and callees.").sent_as(parameters::SERVICE),
                Argument::optional("namespace", "Return only the services of this namespace (service.namespace).").sent_as(parameters::NAMESPACE),
                Argument::optional("environment", "Count only this environment, such as production. The result lists all environments.").sent_as(parameters::ENVIRONMENT),
                Argument::optional("start", START).sent_as(parameters::START),
                Argument::optional("end", END).sent_as(parameters::END),
            ],
            Self::Incidents => incident_arguments(),
            Self::DocsTraceql => vec![
                Argument::required("name", "The name of the document to read.")
                    .with_allowed_values(Document::TRACEQL.map(|(name, _)| name)),
            ],
            Self::DocsConfig => vec![
                Argument::required("name", "The name of the document to read.")
                    .with_allowed_values(Document::CONFIG.map(|(name, _)| name)),
            ],
        }
    }
}

fn incident_arguments() -> Vec<Argument> {
    vec![
        Argument::optional(
            "query",
            "A TraceQL filter that selects the spans. Defaults to all spans.",
        )
        .sent_as(parameters::Q),
        Argument::optional("service", "Return only the incidents of this service.")
            .sent_as(parameters::SERVICE),
        Argument::optional(
            "namespace",
            "Return only the incidents of this namespace (service.namespace).",
        )
        .sent_as(parameters::NAMESPACE),
        Argument::optional(
            "environment",
            "Count only this environment, such as production.",
        )
        .sent_as(parameters::ENVIRONMENT),
        Argument::optional("start", START).sent_as(parameters::START),
        Argument::optional("end", END).sent_as(parameters::END),
    ]
}

/// The definition of a tool's argument. The schema declares every argument as a string.
struct Argument {
    name: &'static str,
    description: &'static str,
    required: bool,
    one_of: Vec<&'static str>,
    /// The parameter of the tool's endpoint that gets the value. Its kind decides which values are valid.
    parameter: Option<Parameter>,
}

impl Argument {
    fn required(name: &'static str, description: &'static str) -> Self {
        Self {
            name,
            description,
            required: true,
            one_of: Vec::new(),
            parameter: None,
        }
    }

    fn optional(name: &'static str, about: &'static str) -> Self {
        Self {
            required: false,
            ..Self::required(name, about)
        }
    }

    fn sent_as(self, parameter: Parameter) -> Self {
        Self {
            parameter: Some(parameter),
            ..self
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

#[cfg(test)]
mod tests;
