//! Evaluates leaf conditions on whole columns. Dictionary and table entries are tested first, and
//! rows are then selected by their codes.

use takt_trace::{AttrTable, Dict, KeyColumn, SparseColumn};
use takt_traceql::{BinaryOp, Field, FieldKind, Intrinsic, Kind, Scope, Static, Status};

use crate::bitmap::Bitmap;
use crate::evaluator::ColumnEvaluator;
use crate::guard::{EvalAborted, ResourceGuard};
use crate::int_predicate::IntPredicate;
use crate::plan::{EventOrLink, LeafCondition};
use crate::row::{
    SpanCursor, UNSCOPED_LOOKUP_ORDER, event_time_since_start, read_scope_intrinsic,
    read_trace_intrinsic, span_id_hex,
};
use crate::value::{FieldValue, Predicate};

type RowsResult = Result<Bitmap, EvalAborted>;

impl ColumnEvaluator<'_> {
    /// Returns the rows among `candidates` that match `leaf`.
    pub(crate) fn eval_leaf(&self, leaf: &LeafCondition, candidates: &Bitmap) -> RowsResult {
        if leaf.field.parent {
            return self.eval_parent_leaf(leaf, candidates);
        }
        let mut rows = match &leaf.field.kind {
            FieldKind::Attribute(scope, key) => self.match_attribute(*scope, key, &leaf.test)?,
            FieldKind::Intrinsic(intrinsic) => {
                self.match_intrinsic(*intrinsic, leaf, candidates)?
            }
        };
        rows.and(candidates);
        Ok(rows)
    }

    /// Evaluates a `parent.` condition once for each parent, then selects the candidates whose
    /// parent matched.
    fn eval_parent_leaf(&self, leaf: &LeafCondition, candidates: &Bitmap) -> RowsResult {
        let family = &self.reader.parent_lookup;
        let mut parents = self.empty_bitmap();
        self.guard.for_each(candidates.iter(), |row| {
            if let Some(parent) = family.parent(row) {
                parents.insert(parent);
            }
        })?;
        let leaf = LeafCondition {
            field: Field {
                parent: false,
                kind: leaf.field.kind.clone(),
            },
            test: leaf.test.clone(),
        };
        let parents = self.eval_leaf(&leaf, &parents)?;
        self.filter(candidates, |row| {
            family
                .parent(row)
                .is_some_and(|parent| parents.contains(parent))
        })
    }

    /// Returns the rows whose attribute passes `test`.
    fn match_attribute(&self, scope: Scope, key: &str, test: &Predicate) -> RowsResult {
        let columns = self.columns;
        let of = |table: &AttrTable, rows: usize| match table.column(key) {
            None => Ok(Bitmap::zeros(rows)),
            Some(column) => matching_rows(column, test, rows, &self.guard),
        };
        match scope {
            Scope::Any => self.match_unscoped_attribute(key, test),
            Scope::Span => of(&columns.attrs, columns.len()),
            // A reader may omit the spans' resources or scopes if none of them has the key.
            Scope::Resource if columns.resources.attrs.column(key).is_none() => {
                Ok(self.empty_bitmap())
            }
            Scope::Instrumentation if columns.scopes.attrs.column(key).is_none() => {
                Ok(self.empty_bitmap())
            }
            Scope::Resource => {
                let resources = of(&columns.resources.attrs, columns.resources.service.len())?;
                self.rows_referencing(&columns.resource, &resources)
            }
            Scope::Instrumentation => {
                let scopes = of(&columns.scopes.attrs, columns.scopes.name.len())?;
                self.rows_referencing(&columns.scope, &scopes)
            }
            Scope::Event => {
                let events = of(&columns.events.attrs, columns.events.span.len())?;
                self.owning_span_rows(&columns.events.span, &events)
            }
            Scope::Link => {
                let links = of(&columns.links.attrs, columns.links.span.len())?;
                self.owning_span_rows(&columns.links.span, &links)
            }
        }
    }

    /// Matches an attribute without a scope. Each row uses the first scope in which it has the key.
    fn match_unscoped_attribute(&self, key: &str, test: &Predicate) -> RowsResult {
        let (mut rows, mut decided) = (self.empty_bitmap(), self.empty_bitmap());
        for scope in UNSCOPED_LOOKUP_ORDER {
            let mut passing = self.match_attribute(scope, key, test)?;
            passing.subtract(&decided);
            rows.or(&passing);
            decided.or(&self.match_attribute(scope, key, &Predicate::Exists)?);
        }
        Ok(rows)
    }

    /// Returns the rows where an attribute of any key and any scope passes the test.
    fn match_any_attribute(&self, test: &Predicate) -> RowsResult {
        let columns = self.columns;
        let of = |table: &AttrTable, rows: usize| -> RowsResult {
            let mut passing = Bitmap::zeros(rows);
            for column in &table.columns {
                add_matching_rows(column, test, &mut passing, &self.guard)?;
            }
            Ok(passing)
        };
        let mut rows = of(&columns.attrs, columns.len())?;
        let resources = of(&columns.resources.attrs, columns.resources.service.len())?;
        rows.or(&self.rows_referencing(&columns.resource, &resources)?);
        let scopes = of(&columns.scopes.attrs, columns.scopes.name.len())?;
        rows.or(&self.rows_referencing(&columns.scope, &scopes)?);
        let events = of(&columns.events.attrs, columns.events.span.len())?;
        rows.or(&self.owning_span_rows(&columns.events.span, &events)?);
        let links = of(&columns.links.attrs, columns.links.span.len())?;
        rows.or(&self.owning_span_rows(&columns.links.span, &links)?);
        Ok(rows)
    }

    #[expect(clippy::too_many_lines, reason = "one arm per intrinsic")]
    fn match_intrinsic(
        &self,
        intrinsic: Intrinsic,
        leaf: &LeafCondition,
        candidates: &Bitmap,
    ) -> RowsResult {
        let (columns, test) = (self.columns, &leaf.test);
        match intrinsic {
            Intrinsic::Duration => self.match_duration(test, candidates),
            Intrinsic::Name => {
                let names = match_string_dict(&columns.names, test, &self.guard)?;
                filter_by_code(candidates, &columns.name, &names, &self.guard)
            }
            Intrinsic::Status => {
                let codes = byte_lookup_table(|code| {
                    test.matches(FieldValue::Status(Status::from_otlp(code)))
                });
                let passes = |code| codes[usize::from(code)];
                self.guard
                    .filter_by_value(candidates, &columns.status, passes)
            }
            Intrinsic::Kind => {
                let codes =
                    byte_lookup_table(|code| test.matches(FieldValue::Kind(Kind::from_otlp(code))));
                let passes = |code| codes[usize::from(code)];
                self.guard
                    .filter_by_value(candidates, &columns.kind, passes)
            }
            Intrinsic::StatusMessage => self.match_status_message(test, candidates),
            Intrinsic::AnyAttribute => self.match_any_attribute(test),
            Intrinsic::SpanId => self.filter(candidates, |row| {
                test.matches(FieldValue::Str(&span_id_hex(columns.span_id[row as usize])))
            }),
            Intrinsic::ParentId => self.filter(candidates, |row| {
                test.matches(FieldValue::Str(&span_id_hex(
                    columns.parent_id[row as usize],
                )))
            }),
            Intrinsic::NestedSetParent if leaf.matches_only_roots() => {
                self.guard
                    .filter_by_value(candidates, &columns.parent_id, |id| id.is_zero())
            }
            Intrinsic::ChildCount => {
                let family = &self.reader.parent_lookup;
                self.filter(candidates, |row| {
                    test.matches(FieldValue::Int(family.child_count(row)))
                })
            }
            Intrinsic::ErrorGroup
            | Intrinsic::NestedSetLeft
            | Intrinsic::NestedSetRight
            | Intrinsic::NestedSetParent => self.filter(candidates, |row| {
                let mut holds = false;
                let at = SpanCursor::for_span(row);
                self.reader
                    .read_field(&leaf.field, at, &mut |value| holds = test.matches(value));
                holds
            }),
            Intrinsic::TraceId
            | Intrinsic::TraceRootName
            | Intrinsic::TraceRootService
            | Intrinsic::TraceDuration => {
                let mut traces = Bitmap::zeros(columns.traces.len());
                self.guard
                    .for_each(index_range(columns.traces.len()), |trace| {
                        read_trace_intrinsic(columns, intrinsic, trace, &mut |value| {
                            if test.matches(value) {
                                traces.insert(trace);
                            }
                        });
                    })?;
                self.rows_referencing(&columns.trace, &traces)
            }
            Intrinsic::InstrumentationName | Intrinsic::InstrumentationVersion => {
                let mut scopes = Bitmap::zeros(columns.scopes.name.len());
                self.guard.for_each(index_range(scopes.len()), |scope| {
                    if test.matches(read_scope_intrinsic(columns, intrinsic, scope)) {
                        scopes.insert(scope);
                    }
                })?;
                self.rows_referencing(&columns.scope, &scopes)
            }
            Intrinsic::EventName | Intrinsic::EventTimeSinceStart => self.owning_span_rows(
                &columns.events.span,
                &self.match_events_or_links(EventOrLink::Event, leaf)?,
            ),
            Intrinsic::LinkTraceId | Intrinsic::LinkSpanId => self.owning_span_rows(
                &columns.links.span,
                &self.match_events_or_links(EventOrLink::Link, leaf)?,
            ),
        }
    }

    fn match_duration(&self, test: &Predicate, candidates: &Bitmap) -> RowsResult {
        let durations = &self.columns.duration;
        match IntPredicate::from_predicate(test, FieldValue::Duration) {
            Some(ints) => self.guard.filter_by_value(candidates, durations, |nanos| {
                ints.matches(nanos.cast_signed())
            }),
            None => self.guard.filter_by_value(candidates, durations, |nanos| {
                test.matches(FieldValue::Duration(nanos.cast_signed()))
            }),
        }
    }

    /// Matches status messages. A span without a message is treated as having the empty string.
    fn match_status_message(&self, test: &Predicate, candidates: &Bitmap) -> RowsResult {
        let columns = self.columns;
        let messages = match_string_dict(&columns.messages, test, &self.guard)?;
        let mut rows = if test.matches(FieldValue::Str("")) {
            candidates.clone()
        } else {
            self.empty_bitmap()
        };
        let (mut with, mut without) = (self.empty_bitmap(), self.empty_bitmap());
        self.guard
            .for_each(columns.status_message.iter(), |(row, code)| {
                if messages.contains(code) {
                    with.insert(row);
                } else {
                    without.insert(row);
                }
            })?;
        rows.or(&with);
        rows.subtract(&without);
        Ok(rows)
    }

    /// Returns the rows of the event or link table that match `leaf`, whose field must be in that
    /// table.
    pub(crate) fn match_events_or_links(
        &self,
        child: EventOrLink,
        leaf: &LeafCondition,
    ) -> RowsResult {
        let (columns, test) = (self.columns, &leaf.test);
        let (table, count) = match child {
            EventOrLink::Event => (&columns.events.attrs, columns.events.span.len()),
            EventOrLink::Link => (&columns.links.attrs, columns.links.span.len()),
        };
        let all = Bitmap::ones(count);
        match &leaf.field.kind {
            FieldKind::Attribute(_, key) => match table.column(key) {
                None => Ok(Bitmap::zeros(count)),
                Some(column) => matching_rows(column, test, count, &self.guard),
            },
            FieldKind::Intrinsic(Intrinsic::EventName) => {
                let names = match_string_dict(&columns.events.names, test, &self.guard)?;
                self.filter(&all, |event| {
                    names.contains(columns.events.name[event as usize])
                })
            }
            FieldKind::Intrinsic(Intrinsic::EventTimeSinceStart) => self.filter(&all, |event| {
                test.matches(event_time_since_start(columns, event))
            }),
            FieldKind::Intrinsic(Intrinsic::LinkTraceId) => self.filter(&all, |link| {
                let id = columns.links.trace_id[link as usize];
                test.matches(FieldValue::Str(&id.to_string()))
            }),
            FieldKind::Intrinsic(_) => self.filter(&all, |link| {
                let id = columns.links.span_id[link as usize];
                test.matches(FieldValue::Str(&span_id_hex(id)))
            }),
        }
    }

    pub(crate) fn empty_bitmap(&self) -> Bitmap {
        Bitmap::zeros(self.columns.len())
    }

    /// Returns the rows among `rows` for which `keep` returns true.
    pub(crate) fn filter(&self, rows: &Bitmap, keep: impl Fn(u32) -> bool) -> RowsResult {
        self.guard.filter(rows, keep)
    }

    /// Returns the rows whose value in `references` is one of the table entries in `entries`.
    pub(crate) fn rows_referencing(&self, references: &[u32], entries: &Bitmap) -> RowsResult {
        let all = Bitmap::ones(references.len());
        if entries.is_full() {
            return Ok(all);
        }
        filter_by_code(&all, references, entries, &self.guard)
    }

    /// Returns the spans that own any of the events or links in `children`.
    pub(crate) fn owning_span_rows(&self, span: &[u32], children: &Bitmap) -> RowsResult {
        let mut rows = self.empty_bitmap();
        self.guard
            .for_each(children.iter(), |child| rows.insert(span[child as usize]))?;
        Ok(rows)
    }
}

pub(crate) fn index_range(len: usize) -> std::ops::Range<u32> {
    0..u32::try_from(len).expect("rows are u32 by construction")
}

/// Returns the rows of one attribute column whose value passes `test`.
fn matching_rows(
    column: &KeyColumn,
    test: &Predicate,
    rows: usize,
    guard: &ResourceGuard<'_>,
) -> RowsResult {
    let mut passing = Bitmap::zeros(rows);
    add_matching_rows(column, test, &mut passing, guard)?;
    Ok(passing)
}

/// Adds the rows of one attribute whose value passes the test.
fn add_matching_rows(
    column: &KeyColumn,
    test: &Predicate,
    passing: &mut Bitmap,
    guard: &ResourceGuard<'_>,
) -> Result<(), EvalAborted> {
    let texts = match_string_dict(&column.strings, test, guard)?;
    let others = match_dict_entries(&column.others, guard, |bytes| {
        test.matches(FieldValue::Other(bytes))
    })?;
    let bools = [false, true].map(|flag| test.matches(FieldValue::Bool(flag)));
    add_rows_by_code(&column.string, &texts, passing, guard)?;
    add_rows_by_code(&column.other, &others, passing, guard)?;
    match IntPredicate::from_predicate(test, FieldValue::Int) {
        Some(ints) => add_rows_by_value(&column.int, |v| ints.matches(v), passing, guard)?,
        None => add_rows_by_value(
            &column.int,
            |v| test.matches(FieldValue::Int(v)),
            passing,
            guard,
        )?,
    }
    add_rows_by_value(&column.bool, |v| bools[usize::from(v)], passing, guard)?;
    let floats = |v| test.matches(FieldValue::Float(v));
    add_rows_by_value(&column.float, floats, passing, guard)
}

/// Returns the rows among `rows` whose code is in `codes`. `column` has a code for every row.
fn filter_by_code(
    rows: &Bitmap,
    column: &[u32],
    codes: &Bitmap,
    guard: &ResourceGuard<'_>,
) -> RowsResult {
    match codes.single_row() {
        _ if codes.is_empty() => Ok(Bitmap::zeros(rows.len())),
        Some(only) => guard.filter_by_value(rows, column, |code| code == only),
        None => {
            // A byte for each code is faster to test than a bit.
            let table = Vec::from_iter(index_range(codes.len()).map(|code| codes.contains(code)));
            guard.filter_by_value(rows, column, |code| table[code as usize])
        }
    }
}

/// Adds the rows whose code is one of `codes`.
fn add_rows_by_code(
    column: &SparseColumn<u32>,
    codes: &Bitmap,
    passing: &mut Bitmap,
    guard: &ResourceGuard<'_>,
) -> Result<(), EvalAborted> {
    match codes.single_row() {
        _ if codes.is_empty() => Ok(()),
        Some(only) => add_rows_by_value(column, |code| code == only, passing, guard),
        None => add_rows_by_value(column, |code| codes.contains(code), passing, guard),
    }
}

/// Adds the rows whose value satisfies `holds` to `passing`.
fn add_rows_by_value<T: Copy>(
    column: &SparseColumn<T>,
    holds: impl Fn(T) -> bool,
    passing: &mut Bitmap,
    guard: &ResourceGuard<'_>,
) -> Result<(), EvalAborted> {
    if column.len() == passing.len() {
        passing.or(&guard.filter_by_value(&Bitmap::ones(passing.len()), &column.values, holds)?);
        return Ok(());
    }
    guard.for_each_chunk(column.len(), |chunk| {
        let rows = &column.rows[chunk.clone()];
        for (row, value) in rows.iter().zip(&column.values[chunk]) {
            if holds(*value) {
                passing.insert(*row);
            }
        }
    })
}

/// Returns the codes of the dictionary's strings that pass `test`.
fn match_string_dict(texts: &Dict, test: &Predicate, guard: &ResourceGuard<'_>) -> RowsResult {
    match test {
        Predicate::Compare(BinaryOp::Eq, Static::String(text)) => {
            let mut codes = Bitmap::zeros(texts.len());
            if let Some(code) = texts.find(text.as_bytes()) {
                codes.insert(code);
            }
            Ok(codes)
        }
        Predicate::OneOf {
            negated: false,
            literals,
        } => {
            let mut codes = Bitmap::zeros(texts.len());
            for literal in literals {
                if let Static::String(text) = literal
                    && let Some(code) = texts.find(text.as_bytes())
                {
                    codes.insert(code);
                }
            }
            Ok(codes)
        }
        Predicate::Match {
            negated: false,
            pattern,
        } => {
            // One search of all entries for a substring is much faster than a match of each.
            let substring = memchr::memmem::Finder::new(pattern.required_substring());
            let all = texts.concatenated();
            let mut next = substring.find(all);
            if next.is_none() {
                return Ok(Bitmap::zeros(texts.len()));
            }

            let mut end = 0;
            match_dict_entries(texts, guard, |bytes| {
                let start = end;
                end += bytes.len();
                if next.is_some_and(|at| at < start) {
                    next = substring.find(&all[start..]).map(|at| start + at);
                }
                next.is_some_and(|at| at <= end) && matches_text(test, bytes)
            })
        }
        test => match_dict_entries(texts, guard, |bytes| matches_text(test, bytes)),
    }
}

fn matches_text(test: &Predicate, bytes: &[u8]) -> bool {
    let text = std::str::from_utf8(bytes).unwrap_or_default();
    test.matches(FieldValue::Str(text))
}

fn match_dict_entries(
    entries: &Dict,
    guard: &ResourceGuard<'_>,
    mut holds: impl FnMut(&[u8]) -> bool,
) -> RowsResult {
    /// Number of bytes between two cancellation checks. The loop counts bytes instead of entries,
    /// because a regular expression can be slow on each byte.
    const EVERY_BYTES: usize = 32 << 10;
    let (mut codes, mut bytes) = (Bitmap::zeros(entries.len()), EVERY_BYTES);
    for (code, entry) in (0..).zip(entries.iter()) {
        if bytes >= EVERY_BYTES {
            guard.check_cancelled()?;
            bytes = 0;
        }
        bytes += entry.len() + 1;
        if holds(entry) {
            codes.insert(code);
        }
    }
    Ok(codes)
}

/// Returns the result of `holds` for every byte value.
fn byte_lookup_table(holds: impl Fn(u8) -> bool) -> [bool; 256] {
    let mut verdicts = [false; 256];
    for code in 0..=u8::MAX {
        verdicts[usize::from(code)] = holds(code);
    }
    verdicts
}
