//! Derives the columns of `data.parquet` from the column directory alone, so that the writer and the reader always agree.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow_schema::{DataType, Field, Schema, SchemaRef};

use takt_model::{SpanId, TraceId};
use takt_trace::{Column, Dict, SpanColumns, SparseColumn};

use crate::index::column_directory::{
    AttributeScope, AttributeType, ColumnDirectory, ValueStorage,
};
use crate::meta::STRIPED_VERSION;

/// Describes a column that every block has, as opposed to an attribute column.
#[derive(Debug)]
pub(crate) struct FixedColumn {
    pub(crate) name: &'static str,
    /// The query columns for which a reader must decode this column. Empty if readers get the same data from the index.
    pub(crate) part_of: &'static [Column],
    pub(crate) source: ColumnSource,
}

/// Where `SpanColumns` stores the values of a fixed column. Determines the column's Parquet type, nullability and encoding.
#[derive(Debug)]
pub(crate) enum ColumnSource {
    /// The trace ID column. `SpanColumns` stores each ID once in its trace table; the file repeats it for each span.
    OfTrace,
    TraceIds(ColumnAccessor<Vec<TraceId>>),
    SpanIds(ColumnAccessor<Vec<SpanId>>),
    /// The parent span IDs. A zero ID is stored as null.
    ParentIds,
    /// The row of each span's parent. In memory it counts from the start of the block, and in the file from the start of the trace.
    ParentRows,
    U8(ColumnAccessor<Vec<u8>>),
    U64(ColumnAccessor<Vec<u64>>),
    /// Row numbers in the resource or scope table. The second accessor returns any column of that table, to get the table's length.
    Rows(ColumnAccessor<Vec<u32>>, ColumnAccessor<Vec<u32>>),
    /// Optional integers, stored as null where absent.
    Numbers(ColumnAccessor<SparseColumn<u32>>),
    Names(ColumnAccessor<Vec<u32>>, ColumnAccessor<Dict>),
    /// A string field of each span's instrumentation scope, as dictionary codes and their dictionary.
    OfScope(ColumnAccessor<Vec<u32>>, ColumnAccessor<Dict>),
    /// Optional strings, as dictionary codes and their dictionary. Stored as null where absent.
    Texts(ColumnAccessor<SparseColumn<u32>>, ColumnAccessor<Dict>),
}

/// Shared and mutable accessors for one field of `SpanColumns`.
#[derive(Debug)]
pub(crate) struct ColumnAccessor<T> {
    pub(crate) of: fn(&SpanColumns) -> &T,
    pub(crate) of_mut: fn(&mut SpanColumns) -> &mut T,
}

/// Builds a `FixedColumn` slice from lines of the form `name | projection column | source(fields of SpanColumns);`.
macro_rules! columns {
    ($($name:literal | $($part_of:ident)? | $source:ident $(($($($field:ident).+),+))?;)+) => {
        &[$(FixedColumn {
            name: $name,
            part_of: &[$(Column::$part_of)?],
            source: ColumnSource::$source $(($(ColumnAccessor {
                of: |columns| &columns.$($field).+,
                of_mut: |columns| &mut columns.$($field).+,
            }),+))?,
        }),+]
    };
}

static SPAN: &[FixedColumn] = columns! {
    "trace_id"                 |               | OfTrace;
    "span_id"                  | SpanId        | SpanIds(span_id);
    "parent_span_id"           | ParentId      | ParentIds;
    "parent_row"               | Parent        | ParentRows;
    "start_time_unix_nano"     | Start         | U64(start);
    "duration_nano"            | Duration      | U64(duration);
    "name"                     | Name          | Names(name, names);
    "kind"                     | Kind          | U8(kind);
    "status_code"              | Status        | U8(status);
    "status_message"           | StatusMessage | Texts(status_message, messages);
    "trace_state"              | Rest          | Texts(trace_state, trace_states);
    "flags"                    | Rest          | Numbers(flags);
    "dropped_attributes_count" | Rest          | Numbers(dropped_attributes);
    "dropped_events_count"     | Rest          | Numbers(dropped_events);
    "dropped_links_count"      | Rest          | Numbers(dropped_links);
    "resource_row"             | Resource      | Rows(resource, resources.service);
    "scope_row"                | Scope         | Rows(scope, scopes.name);
    "scope.name"               |               | OfScope(scopes.name, scopes.names);
    "scope.version"            |               | OfScope(scopes.version, scopes.versions);
};
static EVENT: &[FixedColumn] = columns! {
    "time_unix_nano"           | Events        | U64(events.time);
    "name"                     | Events        | Names(events.name, events.names);
    "dropped_attributes_count" | Rest          | Numbers(events.dropped_attributes);
};
static LINK: &[FixedColumn] = columns! {
    "trace_id"                 | Links         | TraceIds(links.trace_id);
    "span_id"                  | Links         | SpanIds(links.span_id);
    "trace_state"              | Rest          | Texts(links.trace_state, links.trace_states);
    "flags"                    | Rest          | Numbers(links.flags);
    "dropped_attributes_count" | Rest          | Numbers(links.dropped_attributes);
};

impl ColumnSource {
    pub(crate) const fn leaf_type(&self) -> LeafType {
        match self {
            Self::OfTrace | Self::TraceIds(_) => LeafType::Id(16),
            Self::SpanIds(_) | Self::ParentIds => LeafType::Id(8),
            Self::U8(_) => LeafType::U8,
            Self::U64(_) => LeafType::U64,
            Self::ParentRows | Self::Rows(..) | Self::Numbers(_) => LeafType::U32,
            Self::Names(..) | Self::OfScope(..) | Self::Texts(..) => LeafType::Text,
        }
    }

    pub(crate) const fn is_nullable(&self) -> bool {
        matches!(
            self,
            Self::Numbers(_) | Self::Texts(..) | Self::ParentIds | Self::ParentRows
        )
    }
}

/// Returns the columns that every block has, in file order.
pub(crate) fn fixed_columns() -> impl Iterator<Item = (AttributeScope, &'static FixedColumn)> {
    let by_scope = [
        (AttributeScope::Span, SPAN),
        (AttributeScope::Event, EVENT),
        (AttributeScope::Link, LINK),
    ];
    by_scope
        .into_iter()
        .flat_map(|(scope, columns)| columns.iter().map(move |column| (scope, column)))
}

/// The data that a Parquet leaf column stores.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LeafContent {
    /// A built-in field of spans, events or links.
    Fixed(AttributeScope, &'static FixedColumn),
    /// The values of one type of one attribute key. The `usize` is the key's index in the column directory.
    Attr(AttributeScope, usize, AttributeType),
    /// The values of rare attribute keys, as one JSON object per row.
    Overflow(AttributeScope),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LeafType {
    Id(i32),
    U8,
    U32,
    U64,
    I64,
    F64,
    Bool,
    Text,
}

impl LeafType {
    /// Returns the size of a value in Parquet's `PLAIN` encoding, if it is a fixed number of bytes.
    pub(crate) fn plain_size(self) -> Option<usize> {
        match self {
            Self::Id(size) => usize::try_from(size).ok(),
            Self::U8 | Self::U32 => Some(4),
            Self::U64 | Self::I64 | Self::F64 => Some(8),
            Self::Bool | Self::Text => None,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct LeafColumn {
    /// The column's name, which is unique among the top-level columns or within the event or link struct.
    pub(crate) name: String,
    pub(crate) content: LeafContent,
    pub(crate) leaf_type: LeafType,
    pub(crate) nullable: bool,
}

impl LeafColumn {
    /// Returns the name of the list column (`events` or `links`) that contains this leaf, if any.
    pub(crate) fn parent_list(&self) -> Option<&'static str> {
        match self.scope() {
            AttributeScope::Event => Some("events"),
            AttributeScope::Link => Some("links"),
            AttributeScope::Span | AttributeScope::Resource | AttributeScope::Instrumentation => {
                None
            }
        }
    }

    fn scope(&self) -> AttributeScope {
        match self.content {
            LeafContent::Fixed(scope, _)
            | LeafContent::Attr(scope, ..)
            | LeafContent::Overflow(scope) => scope,
        }
    }

    fn arrow_field(&self) -> Field {
        let kind = match self.leaf_type {
            LeafType::Id(length) => DataType::FixedSizeBinary(length),
            LeafType::U8 => DataType::UInt8,
            LeafType::U32 => DataType::UInt32,
            LeafType::U64 => DataType::UInt64,
            LeafType::I64 => DataType::Int64,
            LeafType::F64 => DataType::Float64,
            LeafType::Bool => DataType::Boolean,
            LeafType::Text => DataType::Utf8,
        };
        Field::new(&self.name, kind, self.nullable)
    }
}

/// The leaf columns in file order.
#[derive(Debug, Clone)]
pub(crate) struct ColumnLayout {
    pub(crate) leaves: Vec<LeafColumn>,
}

impl ColumnLayout {
    pub(crate) fn new(catalogue: &ColumnDirectory, version: u32) -> Self {
        // All stripes of a block must have the same columns, so a stripe has overflow columns even if it has no rare keys.
        let has_overflow = version >= STRIPED_VERSION;
        let mut leaves = Vec::new();
        let mut names = add_fixed_leaves(&mut leaves, AttributeScope::Span, SPAN);
        names.extend(["events".to_owned(), "links".to_owned()]);
        for (scope, prefix) in [
            (AttributeScope::Span, "span."),
            (AttributeScope::Resource, "resource."),
            (AttributeScope::Instrumentation, "scope."),
        ] {
            leaves.extend(attribute_leaves(
                &mut names,
                catalogue,
                scope,
                prefix,
                has_overflow,
            ));
        }
        for (scope, fixed) in [(AttributeScope::Event, EVENT), (AttributeScope::Link, LINK)] {
            let mut names = add_fixed_leaves(&mut leaves, scope, fixed);
            let attrs = attribute_leaves(&mut names, catalogue, scope, "attribute.", has_overflow);
            leaves.extend(attrs);
        }
        Self { leaves }
    }

    /// Returns the Arrow schema from which the Parquet schema is derived.
    pub(crate) fn write_schema(&self) -> SchemaRef {
        let mut fields: Vec<Field> = Vec::new();
        let mut nested: [(&str, Vec<Field>); 2] = [("events", Vec::new()), ("links", Vec::new())];
        for leaf in &self.leaves {
            let field = leaf.arrow_field();
            match leaf.parent_list() {
                None => fields.push(field),
                Some(list) => nested[usize::from(list == "links")].1.push(field),
            }
        }
        for (name, children) in nested {
            let element = Field::new("element", DataType::Struct(children.into()), false);
            fields.push(Field::new(name, DataType::List(Arc::new(element)), false));
        }
        Arc::new(Schema::new(fields))
    }
}

fn attribute_leaves(
    names: &mut BTreeSet<String>,
    catalogue: &ColumnDirectory,
    scope: AttributeScope,
    prefix: &str,
    mut has_overflow: bool,
) -> Vec<LeafColumn> {
    let mut leaves = Vec::new();
    // Reserve the overflow column's name first, so that an attribute called `overflow` cannot change that name.
    let overflow = unique_column_name(names, format!("{prefix}overflow"));
    for (at, key) in catalogue.scope_keys(scope).iter().enumerate() {
        for (rank, typed) in key.types.iter().enumerate() {
            if typed.storage == ValueStorage::Overflow {
                has_overflow = true;
                continue;
            }
            let name = match rank {
                0 => format!("{prefix}{}", key.name),
                _ => format!("{prefix}{}:{}", key.name, typed.kind.name()),
            };
            leaves.push(LeafColumn {
                name: unique_column_name(names, name),
                content: LeafContent::Attr(scope, at, typed.kind),
                leaf_type: attribute_leaf_type(typed.kind),
                nullable: true,
            });
        }
    }
    if has_overflow {
        leaves.push(LeafColumn {
            name: overflow,
            content: LeafContent::Overflow(scope),
            leaf_type: LeafType::Text,
            nullable: true,
        });
    }
    leaves
}

/// Adds the columns that every block has, and returns their names.
fn add_fixed_leaves(
    leaves: &mut Vec<LeafColumn>,
    scope: AttributeScope,
    fixed: &'static [FixedColumn],
) -> BTreeSet<String> {
    leaves.extend(fixed.iter().map(|fixed| LeafColumn {
        name: fixed.name.to_owned(),
        content: LeafContent::Fixed(scope, fixed),
        leaf_type: fixed.source.leaf_type(),
        nullable: fixed.source.is_nullable(),
    }));
    fixed.iter().map(|fixed| fixed.name.to_owned()).collect()
}

/// Appends apostrophes to `name` until it is not in `names`, then inserts it there and returns it.
fn unique_column_name(names: &mut BTreeSet<String>, mut name: String) -> String {
    while !names.insert(name.clone()) {
        name.push('\'');
    }
    name
}

pub(crate) const fn attribute_leaf_type(kind: AttributeType) -> LeafType {
    match kind {
        AttributeType::String | AttributeType::Other => LeafType::Text,
        AttributeType::Int => LeafType::I64,
        AttributeType::Float => LeafType::F64,
        AttributeType::Bool => LeafType::Bool,
    }
}
