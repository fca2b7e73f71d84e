//! Overrides that are validated and stored as canonical text: those of the metrics generator, `forwarders`, and Tempo
//! overrides that Takt does not implement.
//!
//! Takt accepts the unimplemented ones for users who migrate from Tempo. To implement one, move it to
//! [`Limits`](crate::Limits).

pub(super) mod check;
pub(super) mod generator;

use check::{Check, boolean, columns, duration, names, number};

/// The definition of an override that is stored as text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recorded {
    pub(crate) name: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) doc: &'static str,
    pub(crate) zero_is_unbounded: bool,
    /// All valid values, or empty if there are too many to list.
    pub(crate) choices: &'static [&'static str],
    /// Whether a tenant may set it for itself.
    pub(crate) theirs: bool,
    /// The default value, or `None` if Takt does not implement the override.
    pub(crate) default: Option<&'static str>,
    check: Check,
}

impl Recorded {
    const fn zero_is_unbounded(mut self) -> Self {
        self.zero_is_unbounded = true;
        self
    }

    const fn choices(mut self, choices: &'static [&'static str]) -> Self {
        self.choices = choices;
        self
    }

    const fn acted_on(mut self, default: &'static str) -> Self {
        self.default = Some(default);
        self
    }

    /// Validates a value and returns its canonical text.
    pub(crate) fn canonical(&self, text: &str) -> Result<String, String> {
        (self.check)(text.trim())
    }
}

pub(crate) fn all() -> impl Iterator<Item = &'static Recorded> {
    generator::FIELDS.iter().chain(RECORDED)
}

pub(crate) fn find(name: &str) -> Option<&'static Recorded> {
    all().find(|field| field.name == name)
}

const fn of(name: &'static str, unit: &'static str, check: Check, doc: &'static str) -> Recorded {
    Recorded {
        name,
        unit,
        doc,
        zero_is_unbounded: false,
        choices: &[],
        theirs: false,
        default: None,
        check,
    }
}

/// Defines an override that a tenant may set for itself.
const fn theirs(
    name: &'static str,
    unit: &'static str,
    check: Check,
    doc: &'static str,
) -> Recorded {
    Recorded {
        theirs: true,
        ..of(name, unit, check, doc)
    }
}

const COUNT: &str = "count";
const TIME: &str = "duration";
pub(super) const FLAG: &str = "true or false";
const JSON: &str = "JSON";
const LIST: &str = "list with commas";
const TEXT: &str = "text";

/// The text overrides other than `generator::FIELDS`. They have Tempo's names.
const RECORDED: &[Recorded] = &[
    of(
        "ingestion.max_global_traces_per_user",
        COUNT,
        number,
        "Maximum number of live traces across all nodes. 0 means unlimited.",
    )
    .zero_is_unbounded(),
    of(
        "ingestion.artificial_delay",
        TIME,
        duration,
        "Minimum delay before a write request gets its response.",
    ),
    of(
        "read.max_blocks_per_tag_values_query",
        COUNT,
        number,
        "Maximum number of blocks read for a tag-values query. 0 means unlimited.",
    )
    .zero_is_unbounded(),
    of(
        "read.max_condition_groups_per_tag_query",
        COUNT,
        number,
        "Maximum number of alternatives (OR groups) in the filter of a tags query.",
    ),
    of(
        "read.unsafe_query_hints",
        FLAG,
        boolean,
        "Whether queries may use unsafe hints, which can slow down other queries.",
    ),
    of(
        "read.metrics_spanonly_fetch",
        FLAG,
        boolean,
        "Tempo's setting for reading spans without loading their whole traces.",
    ),
    of(
        "read.span_pruning_awareness",
        FLAG,
        boolean,
        "Whether query results count spans that were removed by span pruning.",
    ),
    of(
        "read.engine_bytes_tracking",
        FLAG,
        boolean,
        "Tempo's setting for tracking bytes in the query engine.",
    ),
    of(
        "read.span_pruning_enabled",
        FLAG,
        boolean,
        "Whether long traces are pruned in responses.",
    ),
    of(
        "metrics_generator.ring_size",
        COUNT,
        number,
        "Number of metrics generators that serve the tenant. 0 means all.",
    )
    .zero_is_unbounded(),
    of(
        "metrics_generator.forwarder.queue_size",
        COUNT,
        number,
        "Maximum number of requests queued for the metrics generator.",
    ),
    of(
        "metrics_generator.forwarder.workers",
        COUNT,
        number,
        "Number of concurrent requests to the metrics generator.",
    ),
    theirs(
        "metrics_generator.native_histogram_min_reset_duration",
        TIME,
        duration,
        "Minimum time between resets of a native histogram.",
    ),
    theirs(
        "forwarders",
        LIST,
        names,
        "Names of the configured `forwarders` that receive copies of the tenant's spans.",
    )
    .acted_on(""),
    of(
        "storage.parquet_dedicated_columns",
        JSON,
        columns,
        "Attributes stored in dedicated columns in Tempo's block formats. Uses Tempo's list syntax.",
    ),
];

#[cfg(test)]
mod tests;
