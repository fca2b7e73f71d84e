//! Names and values of tags, for autocomplete.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::{format_float, named};
use takt_trace::{AttrTable, KeyColumn, SpanColumns, SparseColumn};
use takt_traceql::{Field, FieldKind, Filter, Intrinsic, Kind, Scope, Status};

use crate::array;
use crate::bitmap::Bitmap;
use crate::bounded_set::BoundedSet;
use crate::evaluator::ColumnEvaluator;
use crate::guard::{EvalAborted, EvalContext, ResourceGuard};
use crate::row::{SpanCursor, read_scope_intrinsic, read_trace_intrinsic};
use crate::value::FieldValue;

named! {
    /// The scope of a tag. Results list scopes in the order of these variants.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum TagScope {
        Resource => "resource",
        Span => "span",
        Event => "event",
        Link => "link",
        Instrumentation => "instrumentation",
    }
}

impl TagScope {
    /// Returns the scope with the given name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|scope| scope.name() == name)
    }

    /// Returns the same scope as a part of a TraceQL field.
    #[must_use]
    pub fn field_scope(self) -> Scope {
        match self {
            Self::Resource => Scope::Resource,
            Self::Span => Scope::Span,
            Self::Event => Scope::Event,
            Self::Link => Scope::Link,
            Self::Instrumentation => Scope::Instrumentation,
        }
    }
}

/// Size limits for a result of tag names or values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TagLimits {
    /// Maximum number of distinct names per scope, or of distinct values. 0 means no limit.
    pub entries: usize,
    /// Maximum total size of all names or values, in bytes. 0 means no limit.
    pub bytes: usize,
}

impl TagLimits {
    pub const NONE: Self = Self {
        entries: 0,
        bytes: 0,
    };
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TagNames {
    /// The names in each scope. Scopes without names are omitted.
    pub scopes: BTreeMap<TagScope, BTreeSet<String>>,
    /// Whether names were omitted because of a limit.
    pub truncated: bool,
}

named! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum TagValueType {
        String => "string",
        Int => "int",
        Float => "float",
        Bool => "bool",
        /// A TraceQL keyword, such as `error`, which is written without quotes.
        Keyword => "keyword",
    }
}

impl TagValueType {
    /// Returns the type with the given name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TagValue {
    pub kind: TagValueType,
    pub text: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TagValues {
    pub values: BTreeSet<TagValue>,
    /// Whether values were omitted because of a limit.
    pub truncated: bool,
}

/// Returns the attribute names of the spans that match `filter`, in the traces that `evaluation`
/// covers.
///
/// # Errors
/// When the evaluation is cancelled.
pub fn tag_names(
    columns: &SpanColumns,
    scope: Option<TagScope>,
    filter: Option<&Filter>,
    bounds: TagLimits,
    evaluation: &EvalContext<'_>,
) -> Result<TagNames, EvalAborted> {
    let filter = filter.filter(|filter| filter.expr.is_some());
    let search = ColumnEvaluator::new(columns, evaluation);
    let mut rows = search.rows_in_scope(evaluation)?;
    if let Some(filter) = filter {
        rows = search.match_filter(filter, &rows)?;
    }
    let mut names = TagNames::default();
    let mut bytes = 0;
    for at in TagScope::ALL {
        if scope.is_some_and(|scope| scope != at) {
            continue;
        }
        let table = attribute_table(columns, at);
        let present = search.present_entries(at, &rows)?;
        let mut smallest = BoundedSet::new(bounds, bytes, String::len);
        for (name, column) in table.iter() {
            if has_any_value(column, &present, &search.guard)? {
                smallest.add(name.to_owned());
            }
        }
        let (found, all_bytes, cut) = smallest.finish();
        bytes = all_bytes;
        names.truncated |= cut;
        if !found.is_empty() {
            names.scopes.insert(at, found);
        }
    }
    Ok(names)
}

/// Returns the values of `field` on the spans that match `filter`, in the traces that `evaluation`
/// covers.
///
/// Lists no values for durations. Unless the field has `parent.`, it also lists none for IDs, child
/// counts and nested-set numbers.
///
/// # Errors
/// When the evaluation is cancelled.
pub fn tag_values(
    columns: &SpanColumns,
    field: &Field,
    filter: Option<&Filter>,
    bounds: TagLimits,
    evaluation: &EvalContext<'_>,
) -> Result<TagValues, EvalAborted> {
    let search = ColumnEvaluator::new(columns, evaluation);
    let mut rows = search.rows_in_scope(evaluation)?;
    if let Some(filter) = filter {
        rows = search.match_filter(filter, &rows)?;
    }
    let mut listing = TagValueCollector(BoundedSet::new(bounds, 0, |value| value.text.len()));
    match &field.kind {
        _ if field.parent => search.guard.for_each(rows.iter(), |row| {
            search
                .reader
                .read_field(field, SpanCursor::for_span(row), &mut |value| {
                    listing.add(value)
                });
        })?,
        FieldKind::Attribute(scope, key) => {
            for at in TagScope::ALL
                .into_iter()
                .filter(|at| *scope == Scope::Any || *scope == at.field_scope())
            {
                // A reader may omit the columns of a scope that does not have the key.
                if let Some(column) = attribute_table(columns, at).column(key) {
                    let present = search.present_entries(at, &rows)?;
                    search.collect_column_values(column, &present, &mut listing)?;
                }
            }
        }
        FieldKind::Intrinsic(intrinsic) => {
            search.collect_intrinsic_values(*intrinsic, &rows, &mut listing)?
        }
    }
    let (values, _, truncated) = listing.0.finish();
    Ok(TagValues { values, truncated })
}

/// Collects distinct tag values within the limits.
struct TagValueCollector(BoundedSet<TagValue>);

impl TagValueCollector {
    fn add(&mut self, value: FieldValue<'_>) {
        let (kind, text) = match value {
            FieldValue::Str(text) => (TagValueType::String, text.to_owned()),
            FieldValue::Int(number) => (TagValueType::Int, number.to_string()),
            FieldValue::Float(number) => (TagValueType::Float, format_float(number)),
            FieldValue::Bool(flag) => (TagValueType::Bool, flag.to_string()),
            FieldValue::Other(encoded) => {
                let elements = array::decode_scalars(encoded).unwrap_or_default();
                return elements
                    .iter()
                    .for_each(|e| self.add(array::as_field_value(e)));
            }
            FieldValue::Status(status) => (TagValueType::Keyword, status.name().to_owned()),
            FieldValue::Kind(kind) => (TagValueType::Keyword, kind.name().to_owned()),
            FieldValue::Duration(_) => return,
        };
        self.0.add(TagValue { kind, text });
    }
}

fn attribute_table(columns: &SpanColumns, scope: TagScope) -> &AttrTable {
    match scope {
        TagScope::Span => &columns.attrs,
        TagScope::Resource => &columns.resources.attrs,
        TagScope::Instrumentation => &columns.scopes.attrs,
        TagScope::Event => &columns.events.attrs,
        TagScope::Link => &columns.links.attrs,
    }
}

impl ColumnEvaluator<'_> {
    /// Returns the entries of a scope's attribute table that belong to `rows`.
    fn present_entries(&self, scope: TagScope, rows: &Bitmap) -> Result<Bitmap, EvalAborted> {
        let columns = self.columns;
        match scope {
            TagScope::Span => Ok(rows.clone()),
            TagScope::Resource => {
                self.referenced_entries(rows, &columns.resource, columns.resources.service.len())
            }
            TagScope::Instrumentation => {
                self.referenced_entries(rows, &columns.scope, columns.scopes.name.len())
            }
            TagScope::Event => self.event_or_link_rows(rows, &columns.events.span),
            TagScope::Link => self.event_or_link_rows(rows, &columns.links.span),
        }
    }

    /// Returns the entries of a table that `rows` refer to.
    fn referenced_entries(
        &self,
        rows: &Bitmap,
        references: &[u32],
        entries: usize,
    ) -> Result<Bitmap, EvalAborted> {
        let mut found = Bitmap::zeros(entries);
        self.guard
            .for_each(rows.iter(), |row| found.insert(references[row as usize]))?;
        Ok(found)
    }

    fn event_or_link_rows(&self, rows: &Bitmap, span: &[u32]) -> Result<Bitmap, EvalAborted> {
        self.filter(&Bitmap::ones(span.len()), |child| {
            rows.contains(span[child as usize])
        })
    }

    fn collect_column_values(
        &self,
        column: &KeyColumn,
        rows: &Bitmap,
        listing: &mut TagValueCollector,
    ) -> Result<(), EvalAborted> {
        let guard = &self.guard;
        let texts = self.distinct_codes(&column.string, column.strings.len(), rows)?;
        guard.for_each(texts.iter(), |code| {
            listing.add(FieldValue::Str(column.strings.text(code)));
        })?;
        let others = self.distinct_codes(&column.other, column.others.len(), rows)?;
        guard.for_each(others.iter(), |code| {
            listing.add(FieldValue::Other(column.others.get(code)));
        })?;
        let ints = self.distinct_values(&column.int, rows)?;
        guard.for_each(ints.iter(), |number| listing.add(FieldValue::Int(*number)))?;
        let flags = self.distinct_values(&column.bool, rows)?;
        guard.for_each(flags.iter(), |flag| listing.add(FieldValue::Bool(*flag)))?;
        let mut floats = BTreeSet::new();
        guard.for_each(column.float.iter(), |(row, number)| {
            if rows.contains(row) {
                floats.insert(number.to_bits());
            }
        })?;
        guard.for_each(floats.iter(), |bits| {
            listing.add(FieldValue::Float(f64::from_bits(*bits)));
        })
    }

    /// Returns the codes that `rows` have in a column whose dictionary has `entries` entries.
    fn distinct_codes(
        &self,
        column: &SparseColumn<u32>,
        entries: usize,
        rows: &Bitmap,
    ) -> Result<Bitmap, EvalAborted> {
        let mut found = Bitmap::zeros(entries);
        self.guard.for_each(column.iter(), |(row, code)| {
            if rows.contains(row) {
                found.insert(code);
            }
        })?;
        Ok(found)
    }

    /// Returns the values that `rows` have in one column.
    fn distinct_values<T: Copy + Ord>(
        &self,
        column: &SparseColumn<T>,
        rows: &Bitmap,
    ) -> Result<BTreeSet<T>, EvalAborted> {
        let mut found = BTreeSet::new();
        self.guard.for_each(column.iter(), |(row, value)| {
            if rows.contains(row) {
                found.insert(value);
            }
        })?;
        Ok(found)
    }

    fn collect_intrinsic_values(
        &self,
        intrinsic: Intrinsic,
        rows: &Bitmap,
        listing: &mut TagValueCollector,
    ) -> Result<(), EvalAborted> {
        let columns = self.columns;
        let guard = &self.guard;
        match intrinsic {
            Intrinsic::Name => {
                let names = self.referenced_entries(rows, &columns.name, columns.names.len())?;
                guard.for_each(names.iter(), |code| {
                    listing.add(FieldValue::Str(columns.names.text(code)))
                })
            }
            Intrinsic::Status => self.for_each_distinct_code(rows, &columns.status, |code| {
                listing.add(FieldValue::Status(Status::from_otlp(code)));
            }),
            Intrinsic::Kind => self.for_each_distinct_code(rows, &columns.kind, |code| {
                listing.add(FieldValue::Kind(Kind::from_otlp(code)));
            }),
            Intrinsic::StatusMessage => {
                let mut codes = Bitmap::zeros(columns.messages.len());
                guard.for_each(columns.status_message.iter(), |(row, code)| {
                    if rows.contains(row) {
                        codes.insert(code);
                    }
                })?;
                guard.for_each(codes.iter(), |code| {
                    listing.add(FieldValue::Str(columns.messages.text(code)))
                })
            }
            Intrinsic::TraceRootName | Intrinsic::TraceRootService => {
                let traces = self.referenced_entries(rows, &columns.trace, columns.traces.len())?;
                guard.for_each(traces.iter(), |trace| {
                    read_trace_intrinsic(columns, intrinsic, trace, &mut |value| {
                        if value != FieldValue::Str("") {
                            listing.add(value);
                        }
                    });
                })
            }
            Intrinsic::EventName => {
                let events = self.event_or_link_rows(rows, &columns.events.span)?;
                let names = self.referenced_entries(
                    &events,
                    &columns.events.name,
                    columns.events.names.len(),
                )?;
                guard.for_each(names.iter(), |code| {
                    listing.add(FieldValue::Str(columns.events.names.text(code)));
                })
            }
            Intrinsic::InstrumentationName | Intrinsic::InstrumentationVersion => {
                let scopes =
                    self.referenced_entries(rows, &columns.scope, columns.scopes.name.len())?;
                guard.for_each(scopes.iter(), |scope| {
                    let value = read_scope_intrinsic(columns, intrinsic, scope);
                    if value != FieldValue::Str("") {
                        listing.add(value);
                    }
                })
            }
            Intrinsic::Duration
            | Intrinsic::TraceDuration
            | Intrinsic::EventTimeSinceStart
            | Intrinsic::ChildCount
            | Intrinsic::ErrorGroup
            | Intrinsic::SpanId
            | Intrinsic::ParentId
            | Intrinsic::TraceId
            | Intrinsic::LinkTraceId
            | Intrinsic::LinkSpanId
            | Intrinsic::NestedSetLeft
            | Intrinsic::NestedSetRight
            | Intrinsic::NestedSetParent
            | Intrinsic::AnyAttribute => Ok(()),
        }
    }

    fn for_each_distinct_code(
        &self,
        rows: &Bitmap,
        codes: &[u8],
        found: impl FnMut(u8),
    ) -> Result<(), EvalAborted> {
        let mut seen = [false; 256];
        self.guard.for_each(rows.iter(), |row| {
            seen[usize::from(codes[row as usize])] = true
        })?;
        (0..=u8::MAX)
            .filter(|code| seen[usize::from(*code)])
            .for_each(found);
        Ok(())
    }
}

/// Whether any of `rows` has a value in `column`.
fn has_any_value(
    column: &KeyColumn,
    rows: &Bitmap,
    guard: &ResourceGuard<'_>,
) -> Result<bool, EvalAborted> {
    guard.check_cancelled()?;
    Ok([
        &column.string.rows,
        &column.int.rows,
        &column.float.rows,
        &column.bool.rows,
        &column.other.rows,
    ]
    .into_iter()
    .any(|keyed| keyed.iter().any(|row| rows.contains(*row))))
}
