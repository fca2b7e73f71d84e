//! Reads fields and evaluates expressions one row at a time, for conditions that are not leaves.

use std::cell::OnceCell;

use takt_model::SpanId;
use takt_trace::services::{ErrorDescription, FailureOrigin, failure_origins};
use takt_trace::{NO_ROW, SpanColumns};
use takt_traceql::{BinaryOp, Expr, Field, FieldKind, Intrinsic, Kind, Scope, Status, UnaryOp};

use crate::parent_lookup::ParentLookup;
use crate::value::{self, FieldValue};

/// The order in which scopes are searched for an attribute that has no scope in the query.
pub(crate) const UNSCOPED_LOOKUP_ORDER: [Scope; 5] = [
    Scope::Span,
    Scope::Resource,
    Scope::Event,
    Scope::Link,
    Scope::Instrumentation,
];

/// The position from which fields are read: a span, optionally restricted to one of its events and
/// one of its links.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpanCursor {
    pub(crate) span: u32,
    pub(crate) event: Option<u32>,
    pub(crate) link: Option<u32>,
}

impl SpanCursor {
    pub(crate) fn for_span(span: u32) -> Self {
        Self {
            span,
            event: None,
            link: None,
        }
    }
}

pub(crate) fn is_error_group(field: &Field) -> bool {
    field.kind == FieldKind::Intrinsic(Intrinsic::ErrorGroup)
}

type ValueSink<'e> = &'e mut dyn FnMut(FieldValue<'_>);

pub(crate) struct RowReader<'a> {
    pub(crate) columns: &'a SpanColumns,
    pub(crate) parent_lookup: ParentLookup<'a>,
    /// The spans in which a failure began, sorted by row.
    origins: OnceCell<Vec<FailureOrigin>>,
}

impl<'a> RowReader<'a> {
    pub(crate) fn new(columns: &'a SpanColumns) -> Self {
        Self {
            columns,
            parent_lookup: ParentLookup::new(columns),
            origins: OnceCell::new(),
        }
    }

    /// Returns the error group in which reports count the span, if a failure began in it.
    fn error_group(&self, span: u32) -> Option<&str> {
        let origins = self.origins.get_or_init(|| {
            let mut origins = failure_origins(self.columns);
            origins.sort_unstable_by_key(|origin| origin.row);
            origins
        });
        let at = origins.binary_search_by_key(&span, |it| it.row).ok()?;
        Some(ErrorDescription::group_of(&origins[at].description))
    }

    /// Calls `emit` with every value of `field`. A missing field has no value, and a field of
    /// events or links can have several.
    pub(crate) fn read_field(&self, field: &Field, at: SpanCursor, emit: ValueSink<'_>) {
        let at = match field.parent {
            false => at,
            true => match self.parent_lookup.parent(at.span) {
                Some(parent) => SpanCursor::for_span(parent),
                None => return,
            },
        };
        match &field.kind {
            FieldKind::Attribute(scope, key) => self.read_attribute(*scope, key, at, emit),
            FieldKind::Intrinsic(intrinsic) => self.read_intrinsic(*intrinsic, at, emit),
        }
    }

    fn read_attribute(&self, scope: Scope, key: &str, at: SpanCursor, emit: ValueSink<'_>) {
        let columns = self.columns;
        match scope {
            Scope::Any => self.read_unscoped_attribute(key, at, emit),
            Scope::Span => {
                if let Some(value) = columns.attrs.get(at.span, key) {
                    emit(value.into());
                }
            }
            Scope::Resource => {
                if let Some(column) = columns.resources.attrs.column(key)
                    && let Some(value) = column.get(columns.resource[at.span as usize])
                {
                    emit(value.into());
                }
            }
            Scope::Instrumentation => {
                if let Some(column) = columns.scopes.attrs.column(key)
                    && let Some(value) = column.get(columns.scope[at.span as usize])
                {
                    emit(value.into());
                }
            }
            Scope::Event => {
                if let Some(column) = columns.events.attrs.column(key) {
                    for event in self.event_rows(at) {
                        if let Some(value) = column.get(event) {
                            emit(value.into());
                        }
                    }
                }
            }
            Scope::Link => {
                if let Some(column) = columns.links.attrs.column(key) {
                    for link in self.link_rows(at) {
                        if let Some(value) = column.get(link) {
                            emit(value.into());
                        }
                    }
                }
            }
        }
    }

    /// Reads an attribute without a scope from the first scope that has it.
    fn read_unscoped_attribute(&self, key: &str, at: SpanCursor, emit: ValueSink<'_>) {
        for scope in UNSCOPED_LOOKUP_ORDER {
            let mut found = false;
            self.read_attribute(scope, key, at, &mut |value| {
                found = true;
                emit(value);
            });
            if found {
                return;
            }
        }
    }

    /// Calls `visit` with the key and value of every attribute of the span, its resource, its
    /// events, its links and its instrumentation scope, in this order.
    pub(crate) fn for_each_attribute(
        &self,
        span: u32,
        visit: &mut dyn FnMut(&str, FieldValue<'_>),
    ) {
        let columns = self.columns;
        let one = |row: u32| row..row + 1;
        for (table, rows) in [
            (&columns.attrs, one(span)),
            (
                &columns.resources.attrs,
                one(columns.resource[span as usize]),
            ),
            (&columns.events.attrs, columns.event_rows(span)),
            (&columns.links.attrs, columns.link_rows(span)),
            (&columns.scopes.attrs, one(columns.scope[span as usize])),
        ] {
            for (key, column) in table.iter() {
                for value in rows.clone().filter_map(|row| column.get(row)) {
                    visit(key, value.into());
                }
            }
        }
    }

    fn event_rows(&self, at: SpanCursor) -> std::ops::Range<u32> {
        at.event.map_or_else(
            || self.columns.event_rows(at.span),
            |event| event..event + 1,
        )
    }

    fn link_rows(&self, at: SpanCursor) -> std::ops::Range<u32> {
        at.link
            .map_or_else(|| self.columns.link_rows(at.span), |link| link..link + 1)
    }

    fn read_intrinsic(&self, intrinsic: Intrinsic, at: SpanCursor, emit: ValueSink<'_>) {
        let (columns, row) = (self.columns, at.span as usize);
        match intrinsic {
            Intrinsic::Duration => emit(FieldValue::Duration(columns.duration[row].cast_signed())),
            Intrinsic::Name => emit(FieldValue::Str(columns.names.text(columns.name[row]))),
            Intrinsic::Status => emit(FieldValue::Status(Status::from_otlp(columns.status[row]))),
            Intrinsic::StatusMessage => {
                let code = columns.status_message.get(at.span);
                emit(FieldValue::Str(
                    code.map_or("", |code| columns.messages.text(code)),
                ));
            }
            Intrinsic::Kind => emit(FieldValue::Kind(Kind::from_otlp(columns.kind[row]))),
            Intrinsic::ChildCount => emit(FieldValue::Int(self.parent_lookup.child_count(at.span))),
            Intrinsic::ErrorGroup => {
                if let Some(group) = self.error_group(at.span) {
                    emit(FieldValue::Str(group));
                }
            }
            Intrinsic::NestedSetLeft => {
                emit(FieldValue::Int(self.parent_lookup.nested_set(at.span).left))
            }
            Intrinsic::NestedSetRight => emit(FieldValue::Int(
                self.parent_lookup.nested_set(at.span).right,
            )),
            Intrinsic::NestedSetParent => emit(FieldValue::Int(
                self.parent_lookup.nested_set(at.span).parent,
            )),
            Intrinsic::SpanId => emit(FieldValue::Str(&span_id_hex(columns.span_id[row]))),
            Intrinsic::ParentId => emit(FieldValue::Str(&span_id_hex(columns.parent_id[row]))),
            Intrinsic::TraceId
            | Intrinsic::TraceRootName
            | Intrinsic::TraceRootService
            | Intrinsic::TraceDuration => {
                read_trace_intrinsic(columns, intrinsic, columns.trace[row], emit);
            }
            Intrinsic::EventName => {
                for event in self.event_rows(at) {
                    let code = columns.events.name[event as usize];
                    emit(FieldValue::Str(columns.events.names.text(code)));
                }
            }
            Intrinsic::EventTimeSinceStart => {
                for event in self.event_rows(at) {
                    emit(event_time_since_start(columns, event));
                }
            }
            Intrinsic::LinkTraceId => {
                for link in self.link_rows(at) {
                    emit(FieldValue::Str(
                        &columns.links.trace_id[link as usize].to_string(),
                    ));
                }
            }
            Intrinsic::LinkSpanId => {
                for link in self.link_rows(at) {
                    emit(FieldValue::Str(&span_id_hex(
                        columns.links.span_id[link as usize],
                    )));
                }
            }
            Intrinsic::InstrumentationName | Intrinsic::InstrumentationVersion => {
                emit(read_scope_intrinsic(columns, intrinsic, columns.scope[row]));
            }
            Intrinsic::AnyAttribute => {
                self.for_each_attribute(at.span, &mut |_, value| emit(value));
            }
        }
    }

    /// Calls `emit` with every value of `expr` at the cursor.
    pub(crate) fn eval_expr(&self, expr: &Expr, at: SpanCursor, emit: ValueSink<'_>) {
        match expr {
            Expr::Static(literal) => {
                if let Some(value) = value::from_literal(literal) {
                    emit(value);
                }
            }
            Expr::Field(field) => self.read_field(field, at, emit),
            Expr::Unary { op, operand } => self.eval_expr(operand, at, &mut |value| match op {
                UnaryOp::Neg => {
                    if let Some(value) = value::negate(value) {
                        emit(value);
                    }
                }
                UnaryOp::Not => {
                    if let FieldValue::Bool(flag) = value {
                        emit(FieldValue::Bool(!flag));
                    }
                }
            }),
            Expr::Binary { op, left, right } => match op {
                BinaryOp::And => {
                    emit(FieldValue::Bool(
                        self.is_true(left, at) && self.is_true(right, at),
                    ));
                }
                BinaryOp::Or => emit(FieldValue::Bool(
                    self.is_true(left, at) || self.is_true(right, at),
                )),
                op if op.is_arithmetic() => {
                    self.for_each_value_pair(left, right, at, &mut |left, right| {
                        if let Some(value) = value::apply_arithmetic(*op, left, right) {
                            emit(value);
                        }
                    })
                }
                op => {
                    let mut any = false;
                    self.for_each_value_pair(left, right, at, &mut |left, right| {
                        any |= value::compare(*op, left, right);
                    });
                    emit(FieldValue::Bool(any));
                }
            },
            Expr::Match {
                negated,
                operand,
                pattern,
            } => {
                let mut any = false;
                self.eval_expr(operand, at, &mut |value| {
                    any |= value::matches_pattern(value, pattern, *negated);
                });
                emit(FieldValue::Bool(any));
            }
            Expr::In {
                negated,
                field,
                values,
            } => {
                let mut any = false;
                self.read_field(field, at, &mut |value| {
                    any |= value::is_one_of(value, values, *negated);
                });
                emit(FieldValue::Bool(any));
            }
            Expr::Exists { negated, operand } => {
                let mut any = false;
                self.eval_expr(operand, at, &mut |_| any = true);
                emit(FieldValue::Bool(any != *negated));
            }
        }
    }

    /// Calls `visit` with every combination of a value of `left` and a value of `right`.
    fn for_each_value_pair(
        &self,
        left: &Expr,
        right: &Expr,
        at: SpanCursor,
        visit: &mut dyn FnMut(FieldValue<'_>, FieldValue<'_>),
    ) {
        self.eval_expr(left, at, &mut |left| {
            self.eval_expr(right, at, &mut |right| visit(left, right));
        });
    }

    /// Whether any value of `expr` at the cursor is `true`.
    pub(crate) fn is_true(&self, expr: &Expr, at: SpanCursor) -> bool {
        let mut holds = false;
        self.eval_expr(expr, at, &mut |value| {
            holds |= value == FieldValue::Bool(true)
        });
        holds
    }
}

/// Calls `emit` with the value of a trace-level intrinsic.
pub(crate) fn read_trace_intrinsic(
    columns: &SpanColumns,
    intrinsic: Intrinsic,
    trace: u32,
    emit: &mut dyn FnMut(FieldValue<'_>),
) {
    let traces = &columns.traces;
    let root = traces.root[trace as usize];
    match intrinsic {
        Intrinsic::TraceId => emit(FieldValue::Str(&traces.id[trace as usize].to_string())),
        Intrinsic::TraceDuration => {
            let (start, end) = (traces.start[trace as usize], traces.end[trace as usize]);
            emit(FieldValue::Duration(
                end.saturating_sub(start).cast_signed(),
            ));
        }
        _ if root == NO_ROW => emit(FieldValue::Str("")),
        Intrinsic::TraceRootService => emit(FieldValue::Str(columns.service(root))),
        _ => emit(FieldValue::Str(
            columns.names.text(columns.name[root as usize]),
        )),
    }
}

/// Returns the name or the version of an instrumentation scope.
pub(crate) fn read_scope_intrinsic(
    columns: &SpanColumns,
    intrinsic: Intrinsic,
    scope: u32,
) -> FieldValue<'_> {
    let scopes = &columns.scopes;
    FieldValue::Str(match intrinsic {
        Intrinsic::InstrumentationVersion => scopes.versions.text(scopes.version[scope as usize]),
        _ => scopes.names.text(scopes.name[scope as usize]),
    })
}

/// Returns the time from a span's start to its event, which is negative if the event is earlier.
pub(crate) fn event_time_since_start(columns: &SpanColumns, event: u32) -> FieldValue<'static> {
    let span = columns.events.span[event as usize] as usize;
    let time = columns.events.time[event as usize];
    FieldValue::Duration(time.wrapping_sub(columns.start[span]).cast_signed())
}

/// Formats a span ID as hex. A missing (zero) ID gives the empty string.
pub(crate) fn span_id_hex(id: SpanId) -> String {
    if id.is_zero() {
        String::new()
    } else {
        id.to_string()
    }
}
