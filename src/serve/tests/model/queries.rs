//! The metrics queries that the model can evaluate.

use std::fmt;

use serde_json::Value;

use super::{Random, pick};

pub(super) const SERVICE: &str = "resource.service.name";
/// Some spans have it as an integer, and others as a string.
pub(super) const STATUS_CODE: &str = "span.status_code";
pub(super) const TIER: &str = "span.customer.tier";
pub(super) const DURATION: &str = "duration";

/// A duration, an integer and a float. Each can be zero, and the last two can be negative.
pub(super) const NUMERIC_FIELDS: [&str; 3] = [DURATION, "span.items", "span.price"];
pub(super) const QUANTILES: [f64; 5] = [0.1, 0.25, 0.5, 0.9, 0.99];

#[derive(Debug, Clone, Copy)]
pub(super) struct Query {
    pub(super) only_errors: bool,
    pub(super) function: Function,
    /// The field whose values label the series.
    pub(super) by: &'static str,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Function {
    /// The sum of the spans' weights.
    Count,
    /// The number of stored spans, whatever their weights.
    StoredCount,
    Quantile(&'static str, f64),
}

impl Query {
    pub(super) fn of_all_spans(function: Function, by: &'static str) -> Self {
        Self {
            only_errors: false,
            function,
            by,
        }
    }

    pub(super) fn of_errors(function: Function, by: &'static str) -> Self {
        Self {
            only_errors: true,
            function,
            by,
        }
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let by = self.by;
        f.write_str(match self.only_errors {
            true => "{ status = error } | ",
            false => "{ } | ",
        })?;
        match self.function {
            Function::Count => write!(f, "count_over_time() by ({by})"),
            Function::StoredCount => {
                write!(f, "count_over_time() by ({by}) with (extrapolate=false)")
            }
            Function::Quantile(field, quantile) => {
                write!(f, "quantile_over_time({field}, {quantile}) by ({by})")
            }
        }
    }
}

/// How a value becomes the label of a series.
#[derive(Debug, Clone, Copy)]
pub(super) enum LabelStyle {
    /// `503` and `"503"` are two series, as in the query API.
    Typed,
    /// `503` and `"503"` are one series, as in rules.
    Text,
}

impl LabelStyle {
    pub(super) fn label(self, value: &Value) -> String {
        match (self, value) {
            (_, Value::Null) => self.label(&Value::from("nil")),
            (Self::Text, Value::String(text)) => text.clone(),
            _ => value.to_string(),
        }
    }
}

/// Returns the queries that are compared once all spans are stored.
pub(super) fn all(random: &mut Random) -> Vec<Query> {
    let mut queries = vec![
        Query::of_all_spans(Function::StoredCount, SERVICE),
        Query::of_all_spans(Function::Count, STATUS_CODE),
        Query::of_errors(Function::Count, SERVICE),
    ];

    // These labels show what the attribute rules have left.
    let attributes = [
        TIER,
        "span.user.email",
        "span.db.query.text",
        "span.http.request.body",
    ];
    queries.extend(attributes.map(|by| Query::of_all_spans(Function::Count, by)));

    for field in NUMERIC_FIELDS {
        for by in [SERVICE, STATUS_CODE] {
            let function = Function::Quantile(field, pick(random, &QUANTILES));
            queries.push(Query::of_all_spans(function, by));
        }
        queries.push(Query::of_errors(Function::Quantile(field, 0.5), TIER));
    }
    queries
}
