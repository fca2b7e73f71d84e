//! Predicates on single spans. For each trace, the sampler records only whether any span matches each predicate.

use std::collections::BTreeSet;

use regex::Regex;
use takt_engine::EvalContext;
use takt_model::{KINDS, TimeRange};
use takt_policy::trace_state;
use takt_stored::SpanStatus;
use takt_trace::{Column, Dict, Projection, SpanColumns, SpanStatusCode, ValueRef};
use takt_traceql::{Expr, FieldKind, Filter, Intrinsic};

use crate::matching::{AttributeComparison, as_float, value_as_number};
use crate::ottl;

/// Maximum number of bytes of a string that policies see. Larger lists and maps are not decoded. The limit also applies
/// to the results of OTTL converters, because nested calls could double a string again and again.
pub(crate) const MAX_VALUE_BYTES: usize = 64 << 10;
/// The W3C flag `sampled`, in the flags of a span.
const SAMPLED: u32 = 1;

#[derive(Debug)]
pub(crate) enum SpanPredicate {
    /// The status is one of these OTLP status codes.
    Status(Vec<u8>),
    /// The attribute `key` of the span, or of its resource, satisfies `is`.
    Attribute {
        key: String,
        is: ValuePredicate,
    },
    TraceState {
        key: String,
        values: Vec<String>,
    },
    Sampled,
    /// The span has no parent.
    Root,
    Compare(AttributeComparison),
    Ottl(ottl::Condition),
    Filter(Filter),
    /// The same span satisfies all of these tests.
    All(Vec<SpanPredicate>),
}

/// A span condition that is prepared for one batch of spans. It takes a span's index, and returns whether it matches.
pub(crate) type RowPredicate<'a> = Box<dyn Fn(u32) -> bool + 'a>;

#[derive(Debug)]
pub(crate) enum ValuePredicate {
    Text(Vec<String>),
    Pattern(Vec<Regex>),
    /// A number within these inclusive limits.
    Within(Option<i64>, Option<i64>),
    Flag(bool),
}

/// A field in which [`truncate_strings`] has truncated a value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TruncatedField {
    /// The attribute with this key, in any scope.
    Attribute(String),
    /// A string that is not an attribute, such as the span's name or status message.
    BuiltIn,
}

impl TruncatedField {
    pub(crate) fn is_attribute(&self, key: &str) -> bool {
        matches!(self, Self::Attribute(own) if own == key)
    }

    /// Returns whether the result of a TraceQL expression may depend on the part of this field that was removed.
    fn matters_to(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Static(_) | Expr::Exists { .. } => false,
            Expr::Unary { operand, .. } | Expr::Match { operand, .. } => self.matters_to(operand),
            Expr::Binary { left, right, .. } => self.matters_to(left) || self.matters_to(right),
            Expr::Field(field) | Expr::In { field, .. } => match &field.kind {
                FieldKind::Attribute(_, key) => self.is_attribute(key),
                FieldKind::Intrinsic(Intrinsic::AnyAttribute) => true,
                FieldKind::Intrinsic(
                    Intrinsic::Name
                    | Intrinsic::StatusMessage
                    | Intrinsic::EventName
                    | Intrinsic::InstrumentationName
                    | Intrinsic::InstrumentationVersion,
                ) => *self == Self::BuiltIn,
                FieldKind::Intrinsic(_) => false,
            },
        }
    }
}

pub(crate) fn otlp_status_code(status: SpanStatus) -> Option<u8> {
    match status {
        SpanStatus::Unspecified => None,
        SpanStatus::Unset => Some(0),
        SpanStatus::Ok => Some(1),
        SpanStatus::Error => Some(2),
    }
}

impl SpanPredicate {
    /// Prepares the condition for the spans in `columns`, and returns a predicate on their rows. A condition that can
    /// be slow is evaluated for all rows at once here. Returns `None` if `keep_going` returns false in the meantime.
    pub(crate) fn bind_to_columns<'a>(
        &'a self,
        columns: &'a SpanColumns,
        keep_going: &dyn Fn() -> bool,
    ) -> Option<RowPredicate<'a>> {
        let predicate = self.row_predicate(columns, keep_going)?;
        // Number of rows to evaluate between two calls of `keep_going`.
        let at_once = match self {
            Self::Attribute {
                is: ValuePredicate::Pattern(_),
                ..
            }
            | Self::Compare(_) => 1,
            Self::Attribute { .. } | Self::TraceState { .. } => 32,
            // These take constant time per span, or have already been evaluated.
            Self::Status(_)
            | Self::Sampled
            | Self::Root
            | Self::Ottl(_)
            | Self::Filter(_)
            | Self::All(_) => return Some(predicate),
        };
        let rows = (0..)
            .take(columns.len())
            .map(|row| (row % at_once != 0 || keep_going()).then(|| predicate(row)));
        let rows: Vec<bool> = rows.collect::<Option<_>>()?;
        Some(Box::new(move |row| rows[row as usize]))
    }

    /// Returns the columns that the test reads, apart from the fields that every span has.
    pub(crate) fn required_columns(&self) -> Projection {
        match self {
            Self::Status(_) | Self::TraceState { .. } | Self::Sampled | Self::Root => {
                Projection::only([])
            }
            Self::Attribute { key, .. } => Projection::only([Column::Attr(key.clone())]),
            Self::Compare(_) | Self::Ottl(_) | Self::Filter(_) | Self::All(_) => Projection::All,
        }
    }

    /// Returns whether the result may depend on the part of `field` that was removed.
    pub(crate) fn may_read(&self, field: &TruncatedField) -> bool {
        match self {
            Self::Status(_) | Self::TraceState { .. } | Self::Sampled | Self::Root => false,
            Self::Attribute { key, is } => {
                matches!(is, ValuePredicate::Pattern(_)) && field.is_attribute(key)
            }
            Self::Compare(compare) if !compare.searches_text() => false,
            Self::Compare(compare) => compare.fields.iter().any(|key| {
                field.is_attribute(key)
                    || *field == TruncatedField::BuiltIn
                        && matches!(key.as_str(), "name" | "status_message" | "library.name")
            }),
            Self::Ottl(condition) => condition.may_read(field),
            Self::Filter(filter) => filter.expr.iter().any(|expr| field.matters_to(expr)),
            Self::All(tests) => tests.iter().any(|test| test.may_read(field)),
        }
    }

    fn row_predicate<'a>(
        &'a self,
        columns: &'a SpanColumns,
        keep_going: &dyn Fn() -> bool,
    ) -> Option<RowPredicate<'a>> {
        Some(match self {
            Self::Status(wanted) => Box::new(|row| wanted.contains(&columns.status[row as usize])),
            Self::Attribute { key, is } => {
                let (of_spans, of_resources) = (
                    columns.attrs.column(key),
                    columns.resources.attrs.column(key),
                );
                Box::new(move |row| {
                    let places = [
                        (of_spans, row),
                        (of_resources, columns.resource[row as usize]),
                    ];
                    let mut found = places
                        .into_iter()
                        .filter_map(|(column, at)| column?.get(at));
                    found.any(|found| is.matches(found))
                })
            }
            Self::TraceState { key, values } => Box::new(|row| {
                let found = trace_state::member_value(span_trace_state(columns, row), key);
                found.is_some_and(|found| values.iter().any(|value| value == found))
            }),
            Self::Sampled => Box::new(|row| {
                columns
                    .flags
                    .get(row)
                    .is_some_and(|flags| flags & SAMPLED != 0)
            }),
            Self::Root => Box::new(|row| columns.parent_id[row as usize].is_zero()),
            Self::Compare(compare) => Box::new(|row| {
                let mut fields = compare.fields.iter();
                compare.matches(fields.find_map(|field| lookup_attribute(columns, row, field)))
            }),
            Self::Ottl(condition) => {
                let rows = (0..).take(columns.len());
                let rows = rows.map(|row| condition.matches(columns, row, keep_going));
                let rows: Vec<bool> = rows.collect::<Option<_>>()?;
                Box::new(move |row| rows[row as usize])
            }
            Self::Filter(filter) => {
                let found = takt_engine::filter_spans(
                    columns,
                    filter,
                    &EvalContext::new(TimeRange::ALL, keep_going),
                )
                .ok()?;
                Box::new(move |row| found.contains(row))
            }
            Self::All(tests) => {
                let tests: Vec<_> = tests
                    .iter()
                    .map(|test| test.bind_to_columns(columns, keep_going))
                    .collect::<Option<_>>()?;
                Box::new(move |row| tests.iter().all(|predicate| predicate(row)))
            }
        })
    }
}

impl ValuePredicate {
    fn matches(&self, found: ValueRef<'_>) -> bool {
        match (self, found) {
            (Self::Text(values), ValueRef::String(found)) => {
                values.iter().any(|value| value == found)
            }
            (Self::Pattern(patterns), ValueRef::String(found)) => {
                patterns.iter().any(|pattern| pattern.is_match(found))
            }
            (Self::Within(min, max), ValueRef::Int(found)) => {
                min.is_none_or(|min| found >= min) && max.is_none_or(|max| found <= max)
            }
            (Self::Within(min, max), found) => value_as_number(found).is_some_and(|found| {
                min.is_none_or(|min| found >= as_float(min))
                    && max.is_none_or(|max| found <= as_float(max))
            }),
            (Self::Flag(wanted), ValueRef::Bool(found)) => found == *wanted,
            (Self::Text(_) | Self::Pattern(_) | Self::Flag(_), _) => false,
        }
    }
}

/// Looks up `key` in the span's attributes, then in its resource's attributes, then among Refinery's built-in fields.
pub(crate) fn lookup_attribute<'a>(
    columns: &'a SpanColumns,
    row: u32,
    key: &str,
) -> Option<ValueRef<'a>> {
    let resource = columns.resource[row as usize];
    let own = columns.attrs.get(row, key);
    own.or_else(|| columns.resources.attrs.get(resource, key))
        .or_else(|| refinery_builtin_field(columns, row, key))
}

/// Returns the columns that [`lookup_attribute`] reads for `key`, apart from the fields that every span has.
pub(crate) fn attribute_columns(key: &str) -> Projection {
    let intrinsic = match key {
        "status_message" => vec![Column::StatusMessage],
        "library.name" => vec![Column::Scope],
        _ if key.starts_with("exception.") => vec![Column::Events, Column::EventAttr(key.into())],
        _ => Vec::new(),
    };
    Projection::only(intrinsic.into_iter().chain([Column::Attr(key.into())]))
}

/// Returns a field that Honeycomb derives from the span itself, such as `duration_ms`.
fn refinery_builtin_field<'a>(
    columns: &'a SpanColumns,
    row: u32,
    key: &str,
) -> Option<ValueRef<'a>> {
    use ValueRef::{Bool, Float, Int, Other, String as Text};
    let (at, scopes) = (row as usize, &columns.scopes);
    Some(match key {
        "name" => Text(columns.names.text(columns.name[at])),
        "duration_ms" => Float(as_float(columns.duration[at].cast_signed()) / 1e6),
        "span.kind" | "type" => Text(KINDS.get(usize::from(columns.kind[at])).copied()?),
        "status_code" => Int(columns.status[at].into()),
        "status_message" => Text(columns.messages.text(columns.status_message.get(row)?)),
        "error" if columns.status[at] == SpanStatusCode::ERROR.0 => Bool(true),
        "trace.parent_id" if !columns.parent_id[at].is_zero() => Other(&columns.parent_id[at].0),
        "library.name" => Text(scopes.names.text(scopes.name[columns.scope[at] as usize])),
        "exception.type" | "exception.message" | "exception.stacktrace" | "exception.escaped" => {
            let mut events = columns.event_rows(row);
            events.find_map(|event| columns.events.attrs.get(event, key))?
        }
        _ => return None,
    })
}

pub(crate) fn span_trace_state(columns: &SpanColumns, row: u32) -> &str {
    let code = columns.trace_state.get(row);
    code.map_or("", |code| columns.trace_states.text(code))
}

/// Truncates the long strings of spans that are decoded only for sampling. This limits the time for matching a regular
/// expression, which cannot be interrupted and may take seconds for a megabyte. Returns the affected fields.
pub fn truncate_strings(columns: &mut SpanColumns) -> BTreeSet<TruncatedField> {
    let (events, links, scopes) = (&mut columns.events, &mut columns.links, &mut columns.scopes);
    let tables = [
        &mut columns.attrs,
        &mut columns.resources.attrs,
        &mut scopes.attrs,
        &mut events.attrs,
        &mut links.attrs,
    ];
    let texts = [
        &mut columns.names,
        &mut columns.messages,
        &mut columns.trace_states,
        &mut columns.resources.services,
        &mut scopes.names,
        &mut scopes.versions,
        &mut events.names,
    ];
    let mut truncated = BTreeSet::new();
    for table in tables {
        for (key, column) in table.keys.iter().zip(&mut table.columns) {
            // The truncated value is no longer a valid message, so leave it just above the limit for decoding.
            let had_long_list = truncate_entries(&mut column.others, |_| MAX_VALUE_BYTES + 1);
            if truncate_entries(&mut column.strings, truncated_length) || had_long_list {
                let key = String::from_utf8_lossy(key).into_owned();
                truncated.insert(TruncatedField::Attribute(key));
            }
        }
    }
    for dict in texts {
        if truncate_entries(dict, truncated_length) {
            truncated.insert(TruncatedField::BuiltIn);
        }
    }
    truncated
}

fn truncated_length(text: &[u8]) -> usize {
    str::from_utf8(text).map_or(0, |it| it.floor_char_boundary(MAX_VALUE_BYTES))
}

/// Truncates each entry above [`MAX_VALUE_BYTES`] to the size that `length` returns for it. Returns whether there
/// was such an entry.
fn truncate_entries(dict: &mut Dict, length: fn(&[u8]) -> usize) -> bool {
    let has_long_entry = dict.iter().any(|entry| entry.len() > MAX_VALUE_BYTES);
    if has_long_entry {
        let mut short = Dict::default();
        for entry in dict.iter() {
            short.push(if entry.len() > MAX_VALUE_BYTES {
                &entry[..length(entry)]
            } else {
                entry
            });
        }
        *dict = short;
    }
    has_long_entry
}
