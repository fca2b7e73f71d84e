//! Conditions in the OpenTelemetry Transformation Language, as far as sampling policies use it.
//!
//! Values compare as its "Comparison Rules" say: numbers with numbers, and otherwise what has different types is unequal. What is not known here is
//! refused when it is read, so nothing fails later and `error_mode` has nothing to say.

mod parse;

use std::cmp::Ordering;

use regex::Regex;
use takt_policy::trace_state;
use takt_trace::{SpanColumns, ValueRef};

use crate::matching::{number, text};
use crate::span::state;

pub(crate) use parse::parse;

/// What paths without a prefix are of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Context {
    Span,
    Event,
}

#[derive(Debug)]
pub(crate) struct Condition(Context, Expr);

#[derive(Debug)]
enum Expr {
    Nil,
    Bool(bool),
    /// Times and durations are nanoseconds.
    Int(i64),
    Float(f64),
    Text(String),
    Path(Path),
    Minus(Box<[Expr; 2]>),
    Compare(fn(Option<Ordering>) -> bool, Box<[Expr; 2]>),
    IsMatch(Box<Expr>, Regex),
    Not(Box<Expr>),
    All(Vec<Expr>),
    Any(Vec<Expr>),
}

#[derive(Debug)]
enum Path {
    Name,
    Kind,
    Status,
    Message,
    Start,
    End,
    IsRoot,
    State(String),
    Attribute(String),
    Resource(String),
    ScopeName,
    EventName,
    EventAttribute(String),
}

/// A span, and one of its events if that is the context.
#[derive(Clone, Copy)]
struct At<'a> {
    columns: &'a SpanColumns,
    row: u32,
    event: Option<u32>,
}

impl Condition {
    /// Of a span, or of any of its events.
    pub(crate) fn holds(&self, columns: &SpanColumns, row: u32) -> bool {
        let holds = |event| {
            self.1.holds(At {
                columns,
                row,
                event,
            })
        };
        match self.0 {
            Context::Span => holds(None),
            Context::Event => columns.events_of(row).map(Some).any(holds),
        }
    }
}

impl Expr {
    fn holds(&self, at: At<'_>) -> bool {
        matches!(self.value(at), Some(ValueRef::Bool(true)))
    }

    fn value<'a>(&'a self, at: At<'a>) -> Option<ValueRef<'a>> {
        use ValueRef::{Bool, Float, Int};
        Some(match self {
            Self::Nil => return None,
            Self::Bool(flag) => Bool(*flag),
            Self::Int(number) => Int(*number),
            Self::Float(number) => Float(*number),
            Self::Text(text) => ValueRef::String(text),
            Self::Path(path) => path.value(at)?,
            Self::Minus(sides) => match (sides[0].value(at)?, sides[1].value(at)?) {
                (Int(left), Int(right)) => Int(left.wrapping_sub(right)),
                (left, right) => Float(number(left)? - number(right)?),
            },
            Self::Compare(holds, sides) => {
                Bool(holds(order(sides[0].value(at), sides[1].value(at))))
            }
            Self::IsMatch(target, pattern) => Bool(
                target
                    .value(at)
                    .and_then(text)
                    .is_some_and(|text| pattern.is_match(&text)),
            ),
            Self::Not(other) => Bool(!other.holds(at)),
            Self::All(all) => Bool(all.iter().all(|one| one.holds(at))),
            Self::Any(any) => Bool(any.iter().any(|one| one.holds(at))),
        })
    }
}

fn order(left: Option<ValueRef<'_>>, right: Option<ValueRef<'_>>) -> Option<Ordering> {
    if left.is_none() && right.is_none() {
        return Some(Ordering::Equal);
    }
    match (left?, right?) {
        (ValueRef::Int(left), ValueRef::Int(right)) => Some(left.cmp(&right)),
        (ValueRef::String(left), ValueRef::String(right)) => Some(left.cmp(right)),
        (ValueRef::Bool(left), ValueRef::Bool(right)) => Some(left.cmp(&right)),
        (left, right) => number(left)?.partial_cmp(&number(right)?),
    }
}

impl Path {
    fn value<'a>(
        &self,
        At {
            columns,
            row,
            event,
        }: At<'a>,
    ) -> Option<ValueRef<'a>> {
        use ValueRef::{Bool, Int, String as Text};
        let (at, scopes, events) = (row as usize, &columns.scopes, &columns.events);
        Some(match self {
            Self::Name => Text(columns.names.text(columns.name[at])),
            Self::Kind => Int(columns.kind[at].into()),
            Self::Status => Int(columns.status[at].into()),
            Self::Message => Text(
                columns
                    .status_message
                    .get(row)
                    .map_or("", |code| columns.messages.text(code)),
            ),
            Self::Start => Int(columns.start[at].cast_signed()),
            Self::End => Int(columns.end(row).cast_signed()),
            Self::IsRoot => Bool(columns.parent_id[at].is_zero()),
            Self::State(key) => {
                Text(trace_state::member(state(columns, row), key).unwrap_or_default())
            }
            Self::Attribute(key) => columns.attrs.get(row, key)?,
            Self::Resource(key) => columns.resources.attrs.get(columns.resource[at], key)?,
            Self::ScopeName => Text(scopes.names.text(scopes.name[columns.scope[at] as usize])),
            Self::EventName => Text(events.names.text(events.name[event? as usize])),
            Self::EventAttribute(key) => events.attrs.get(event?, key)?,
        })
    }
}
