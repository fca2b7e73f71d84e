//! The parameters of the endpoints. A handler can read only those that are defined here.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::{ResponseBody, table};

/// The contents of a parameter. They decide its schema, and how the query log masks it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterKind {
    /// A TraceQL query, or a search by tags.
    Query,
    /// A Unix time or an RFC 3339 time.
    Time,
    Duration,
    /// A number of results, which cannot be personal data.
    Limit,
    Integer,
    Boolean,
    Text,
    /// One trace ID, or several with commas between them.
    TraceIds,
    /// The name of an attribute or intrinsic.
    FieldName,
    /// The value of any attribute.
    AttributeValue,
    Service,
    Namespace,
    Environment,
    /// Text that can hide a sensitive value from the masks, so the query log omits it.
    Opaque,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Parameter {
    pub name: &'static str,
    pub kind: ParameterKind,
    pub description: &'static str,
    pub is_required: bool,
}

impl Parameter {
    /// Returns the kind of the parameter `name` of the queries. A name has the same kind in all of them.
    #[must_use]
    pub fn kind_in_queries(name: &str) -> Option<ParameterKind> {
        static KINDS: LazyLock<BTreeMap<&str, ParameterKind>> = LazyLock::new(|| {
            let all = table::ALL.iter();
            let queries = all.filter(|it| matches!(it.response, ResponseBody::QueryResult));
            let parameters = queries.flat_map(|it| it.parameters.iter().chain(&it.path_parameter));
            parameters.map(|it| (it.name, it.kind)).collect()
        });
        KINDS.get(name).copied()
    }

    pub(crate) const fn required(mut self) -> Self {
        self.is_required = true;
        self
    }
}

/// Defines a constant for each parameter. Its doc comment is also its description in the OpenAPI document.
macro_rules! parameters {
    ($($(#[doc = $doc:literal])+ $constant:ident = $name:literal: $kind:ident;)+) => {
        $(
            $(#[doc = $doc])+
            pub const $constant: Parameter = Parameter {
                name: $name,
                kind: ParameterKind::$kind,
                description: concat!($($doc),+).trim_ascii(),
                is_required: false,
            };
        )+
    };
}

parameters! {
    /// A TraceQL query or span filter.
    Q = "q": Query;
    /// Another name for `q`.
    QUERY = "query": Query;
    /// Start of the time range.
    START = "start": Time;
    /// End of the time range.
    END = "end": Time;
    /// Length of a time range that ends now, such as `15m`.
    SINCE = "since": Duration;
    /// Maximum number of results, or of traces to read.
    LIMIT = "limit": Limit;
    /// The header `X-Takt-Next-Page` of the previous response.
    PAGE = "page": Opaque;

    /// Spans to return for each spanset, or 0 for all.
    SPSS = "spss": Limit;
    /// Pairs of the form `key=value` with spaces between them, instead of `q`.
    TAGS = "tags": Query;
    /// Minimum duration of a trace, in a search by tags.
    MIN_DURATION = "minDuration": Duration;
    /// Maximum duration of a trace, in a search by tags.
    MAX_DURATION = "maxDuration": Duration;
    /// A trace ID, or the exact value of any attribute.
    VALUE = "value": AttributeValue;

    /// A trace ID of 1 to 32 hexadecimal digits.
    TRACE_ID = "traceId": TraceIds;
    /// Up to 1,000 trace IDs, with commas between them.
    IDS = "ids": TraceIds;
    /// The sources that Tempo would read. Takt always reads all.
    MODE = "mode": Text;
    /// Whether to return the ancestors of the matching spans too.
    KEEP_HIERARCHY = "keep_hierarchy": Boolean;
    /// Levels of ancestors to return with `keep_hierarchy`, or -1 for all.
    ANCESTOR_DEPTH = "ancestor_depth": Integer;
    /// Levels of descendants to return below each matching span, or -1 for all.
    MATCH_DEPTH = "match_depth": Integer;
    /// Whether to replace each group of similar leaf spans with a summary span.
    SPAN_PRUNING = "span_pruning": Boolean;
    /// Minimum size of a pruned group.
    SPAN_PRUNING_MIN_SPANS = "span_pruning_min_spans": Integer;
    /// Levels of parents that pruning can also replace, or -1 for all.
    SPAN_PRUNING_MAX_PARENT_DEPTH = "span_pruning_max_parent_depth": Integer;
    /// Globs for the attributes that must be equal in a pruned group, with commas between them.
    SPAN_PRUNING_GROUP_BY = "span_pruning_group_by": Text;

    /// The name of an attribute or intrinsic.
    TAG = "tag": FieldName;
    /// The scope of the attributes, such as `span` or `resource`.
    SCOPE = "scope": Text;
    /// A limit of Tempo, which Takt ignores.
    MAX_STALE_VALUES = "maxStaleValues": Integer;

    /// Length of each step, as a duration or in seconds.
    STEP = "step": Duration;
    /// Maximum number of exemplars.
    EXEMPLARS = "exemplars": Integer;
    /// Maximum number of series.
    MAX_SERIES = "maxSeries": Integer;

    /// The name of a service.
    SERVICE = "service": Service;
    /// The namespace of the services. An empty value selects those without one.
    NAMESPACE = "namespace": Namespace;
    /// The environment of the spans, such as `production`.
    ENVIRONMENT = "environment": Environment;
    /// Number of steps in each series, up to 240.
    POINTS = "points": Integer;
    /// Whether to return the period before the time range too. The default is `true`.
    COMPARE = "compare": Boolean;
    /// The ID of a stored incident.
    INCIDENT_ID = "incidentId": Text;

    /// A TraceQL search that selects the traces of the baseline.
    BASELINE_Q = "baselineQ": Query;
    /// Start of the baseline's time range.
    BASELINE_START = "baselineStart": Time;
    /// End of the baseline's time range.
    BASELINE_END = "baselineEnd": Time;
    /// A spanset filter that selects the spans to compare with the others.
    SELECTION = "selection": Query;
    /// Start of the time range in which the selected spans start.
    SELECTION_START = "selectionStart": Time;
    /// End of the time range in which the selected spans start.
    SELECTION_END = "selectionEnd": Time;
    /// Approximate number of stored spans to read, or 0 for all.
    SAMPLE_SPANS = "sampleSpans": Integer;
    /// A JSON array of attribute rules.
    RULES = "rules": Opaque;
    /// Maximum number of spans that a backtest reads, or 0 for all.
    SPANS = "spans": Integer;

    /// `alert` or `record`, to return only the rules of that type.
    RULE_TYPE = "type": Text;
    /// The name of a rule to return. It can be repeated.
    RULE_NAME = "rule_name[]": Text;
    /// The name of a group to return. It can be repeated.
    RULE_GROUP = "rule_group[]": Text;
    /// A namespace whose groups to return. It can be repeated.
    RULE_FILE = "file[]": Text;
    /// Whether to omit the alerts of each rule.
    EXCLUDE_ALERTS = "exclude_alerts": Boolean;

    /// The name of a tenant.
    TENANT = "tenant": Text;
    /// `cluster`, to return the usage of all processes.
    USAGE_SCOPE = "scope": Text;
    /// `diff`, to omit the default values.
    CONFIG_MODE = "mode": Text;
    /// The work to wait for: `settings`, `spans`, `decisions`, `blocks`, `usage` or `jobs`.
    WORK = "work": Text;
    /// The lowest revision of the settings to accept.
    REVISION = "revision": Integer;
    /// Maximum time to wait.
    TIMEOUT = "timeout": Duration;
    /// The rest of the path.
    PATH = "path": Text;
}
