//! The Parquet schemas of vParquet4 and vParquet5. The column order must match Tempo's, whose compactor copies columns by index.

use std::sync::Arc;

use parquet::basic::{Compression, Encoding, LogicalType, Repetition, Type as Physical};
use parquet::schema::types::{Type, TypePtr};

use super::DedicatedColumnSpec;

/// The index of a leaf column in [`VparquetSchema::leaves`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LeafId(pub(super) usize);

/// The index of a repeated or optional field in [`VparquetSchema::lists`].
#[derive(Debug, Clone, Copy)]
pub(super) struct ListId(pub(super) usize);

/// A repeated or optional leaf column, with the list that groups its values.
#[derive(Debug, Clone, Copy)]
pub(super) struct RepeatedColumn {
    pub(super) list: ListId,
    pub(super) leaf: LeafId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PhysicalType {
    Bytes,
    Text,
    Bool,
    I32,
    U32,
    I64,
    U64,
    Double,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct EncodingAndCodec(pub(super) Encoding, pub(super) Compression);

const PLAIN: EncodingAndCodec = EncodingAndCodec(Encoding::PLAIN, Compression::SNAPPY);
const DICTIONARY: EncodingAndCodec =
    EncodingAndCodec(Encoding::RLE_DICTIONARY, Compression::SNAPPY);
const RAW_DICTIONARY: EncodingAndCodec =
    EncodingAndCodec(Encoding::RLE_DICTIONARY, Compression::UNCOMPRESSED);
const DELTA: EncodingAndCodec =
    EncodingAndCodec(Encoding::DELTA_BINARY_PACKED, Compression::SNAPPY);
const RAW_DELTA: EncodingAndCodec =
    EncodingAndCodec(Encoding::DELTA_BINARY_PACKED, Compression::UNCOMPRESSED);
const LENGTHS: EncodingAndCodec =
    EncodingAndCodec(Encoding::DELTA_LENGTH_BYTE_ARRAY, Compression::SNAPPY);
const RAW_LENGTHS: EncodingAndCodec =
    EncodingAndCodec(Encoding::DELTA_LENGTH_BYTE_ARRAY, Compression::UNCOMPRESSED);

#[derive(Debug)]
pub(super) struct LeafSpec {
    /// The innermost list that contains this column, or `None` for a trace-level column.
    pub(super) list: Option<ListId>,
    pub(super) form: PhysicalType,
    pub(super) coding: EncodingAndCodec,
}

#[derive(Debug)]
pub(super) struct ListSpec {
    pub(super) parent: Option<ListId>,
    /// The list's nesting depth: the definition level of its items, and the repetition level of every item but the first.
    pub(super) depth: i16,
}

/// The columns that store the attributes of a resource, scope, span, event or link.
#[derive(Debug)]
pub(super) struct AttributeSchema {
    pub(super) list: ListId,
    pub(super) key: LeafId,
    pub(super) is_array: LeafId,
    pub(super) texts: RepeatedColumn,
    pub(super) ints: RepeatedColumn,
    pub(super) doubles: RepeatedColumn,
    pub(super) bools: RepeatedColumn,
    /// The column for values that fit none of the typed columns, stored as OTLP/JSON.
    pub(super) json: RepeatedColumn,
    pub(super) dedicated: Vec<DedicatedColumnSchema>,
}

/// A column that stores a single attribute key: a dedicated column, or one of vParquet4's fixed attribute columns.
#[derive(Debug)]
pub(super) struct DedicatedColumnSchema {
    /// The attribute key that the column stores, or `None` if the column is unused.
    pub(super) key: Option<String>,
    pub(super) is_int: bool,
    pub(super) values: RepeatedColumn,
}

#[derive(Debug)]
pub(super) struct VparquetSchema {
    pub(super) is_v5: bool,
    pub(super) parquet: TypePtr,
    pub(super) leaves: Vec<LeafSpec>,
    /// All lists of the schema. A nested list comes after the list that contains it.
    pub(super) lists: Vec<ListSpec>,
    pub(super) trace: TraceSchema,
}

#[derive(Debug)]
pub(super) struct TraceSchema {
    pub(super) id: LeafId,
    pub(super) id_text: LeafId,
    pub(super) start: LeafId,
    pub(super) end: LeafId,
    pub(super) duration: LeafId,
    pub(super) root_service: LeafId,
    pub(super) root_name: LeafId,
    pub(super) services: ServiceStatsSchema,
    pub(super) resources: ResourceSchema,
}

#[derive(Debug)]
pub(super) struct ServiceStatsSchema {
    pub(super) list: ListId,
    pub(super) name: LeafId,
    pub(super) spans: LeafId,
    pub(super) errors: LeafId,
}

#[derive(Debug)]
pub(super) struct ResourceSchema {
    pub(super) list: ListId,
    pub(super) service: LeafId,
    pub(super) attrs: AttributeSchema,
    pub(super) dropped_attributes: LeafId,
    pub(super) scopes: ScopeSchema,
}

#[derive(Debug)]
pub(super) struct ScopeSchema {
    pub(super) list: ListId,
    pub(super) name: LeafId,
    pub(super) version: LeafId,
    pub(super) attrs: AttributeSchema,
    pub(super) dropped_attributes: LeafId,
    pub(super) spans: SpanSchema,
    pub(super) span_count: Option<LeafId>,
}

#[derive(Debug)]
pub(super) struct SpanSchema {
    pub(super) list: ListId,
    pub(super) id: LeafId,
    pub(super) parent_id: LeafId,
    pub(super) parent_left: LeafId,
    pub(super) left: LeafId,
    pub(super) right: LeafId,
    pub(super) children: Option<LeafId>,
    pub(super) name: LeafId,
    pub(super) kind: LeafId,
    pub(super) trace_state: LeafId,
    pub(super) start: LeafId,
    pub(super) duration: LeafId,
    pub(super) status: LeafId,
    pub(super) status_message: LeafId,
    pub(super) attrs: AttributeSchema,
    pub(super) dropped_attributes: LeafId,
    pub(super) events: EventSchema,
    pub(super) dropped_events: LeafId,
    pub(super) links: LinkSchema,
    pub(super) dropped_links: LeafId,
    /// The columns with the span's rounded start time, each with its step in seconds. Empty in vParquet4.
    pub(super) rounded: Vec<(u64, LeafId)>,
}

#[derive(Debug)]
pub(super) struct EventSchema {
    pub(super) list: ListId,
    pub(super) since_start: LeafId,
    pub(super) name: LeafId,
    pub(super) attrs: AttributeSchema,
    pub(super) dropped_attributes: LeafId,
}

#[derive(Debug)]
pub(super) struct LinkSchema {
    pub(super) list: ListId,
    pub(super) trace_id: LeafId,
    pub(super) span_id: LeafId,
    pub(super) trace_state: LeafId,
    pub(super) attrs: AttributeSchema,
    pub(super) dropped_attributes: LeafId,
}

/// The fixed resource attribute columns of vParquet4, as pairs of column name and attribute key.
const FIXED_RESOURCE_COLUMNS: [(&str, &str); 8] = [
    ("Cluster", "cluster"),
    ("Namespace", "namespace"),
    ("Pod", "pod"),
    ("Container", "container"),
    ("K8sClusterName", "k8s.cluster.name"),
    ("K8sNamespaceName", "k8s.namespace.name"),
    ("K8sPodName", "k8s.pod.name"),
    ("K8sContainerName", "k8s.container.name"),
];

impl VparquetSchema {
    pub(super) fn new(is_v5: bool, dedicated: &[DedicatedColumnSpec]) -> Self {
        let mut builder = SchemaBuilder {
            is_v5,
            dedicated,
            leaves: Vec::new(),
            lists: Vec::new(),
            current_list: None,
            fields: Vec::new(),
        };
        let trace = builder.add_trace_columns();
        Self {
            is_v5,
            parquet: group_type("Trace", None, None, builder.fields),
            leaves: builder.leaves,
            lists: builder.lists,
            trace,
        }
    }

    /// Returns the lists that contain a column, from innermost to outermost.
    pub(super) fn enclosing_lists(&self, leaf: LeafId) -> impl Iterator<Item = ListId> {
        std::iter::successors(self.leaves[leaf.0].list, |list| self.lists[list.0].parent)
    }
}

/// Builds a vParquet schema. Each `add_*` method appends columns, so the order of the calls is the order in the file.
struct SchemaBuilder<'a> {
    is_v5: bool,
    dedicated: &'a [DedicatedColumnSpec],
    leaves: Vec<LeafSpec>,
    lists: Vec<ListSpec>,
    current_list: Option<ListId>,
    /// The fields added so far to the current Parquet group.
    fields: Vec<TypePtr>,
}

impl SchemaBuilder<'_> {
    fn add_trace_columns(&mut self) -> TraceSchema {
        TraceSchema {
            id: self.add_leaf("TraceID", PhysicalType::Bytes, RAW_LENGTHS),
            id_text: self.add_leaf("TraceIDText", PhysicalType::Text, LENGTHS),
            start: self.add_leaf("StartTimeUnixNano", PhysicalType::U64, RAW_DELTA),
            end: self.add_leaf("EndTimeUnixNano", PhysicalType::U64, RAW_DELTA),
            duration: self.add_leaf("DurationNano", PhysicalType::U64, RAW_DELTA),
            root_service: self.add_leaf("RootServiceName", PhysicalType::Text, RAW_DICTIONARY),
            root_name: self.add_leaf("RootSpanName", PhysicalType::Text, RAW_DICTIONARY),
            services: self.add_service_stats(),
            resources: self.add_list("rs", Self::add_resource_columns),
        }
    }

    fn add_service_stats(&mut self) -> ServiceStatsSchema {
        let counts = |this: &mut Self, list, name| ServiceStatsSchema {
            list,
            name,
            spans: this.add_leaf("SpanCount", PhysicalType::U32, RAW_DELTA),
            errors: this.add_leaf("ErrorCount", PhysicalType::U32, RAW_DELTA),
        };
        if self.is_v5 {
            return self.add_list("ServiceStats", |this, list| {
                let name = this.add_leaf("ServiceName", PhysicalType::Text, DICTIONARY);
                counts(this, list, name)
            });
        }
        let (fields, services) = self.collect_list_fields(|this, list| {
            let name = this.add_leaf("key", PhysicalType::Text, RAW_LENGTHS);
            this.add_group("value", |this| counts(this, list, name))
        });
        self.add_wrapper_group("ServiceStats", LogicalType::Map, "key_value", fields);
        services
    }

    fn add_resource_columns(&mut self, list: ListId) -> ResourceSchema {
        let (service, attrs, dropped_attributes) = self.add_group("Resource", |this| {
            let service =
                |this: &mut Self| this.add_leaf("ServiceName", PhysicalType::Text, DICTIONARY);
            let first = this.is_v5.then(|| service(this));
            let (mut attrs, dropped) =
                (this.add_attribute_columns(), this.add_dropped_attributes());
            let service = first.unwrap_or_else(|| service(this));
            if !this.is_v5 {
                let fixed = FIXED_RESOURCE_COLUMNS
                    .map(|(name, key)| this.add_dedicated_column(name, Some(key), false));
                attrs.dedicated.extend(fixed);
            }
            this.add_dedicated_columns("resource", &mut attrs);
            (service, attrs, dropped)
        });
        ResourceSchema {
            list,
            service,
            attrs,
            dropped_attributes,
            scopes: self.add_list("ss", Self::add_scope_columns),
        }
    }

    fn add_scope_columns(&mut self, list: ListId) -> ScopeSchema {
        let (name, version, attrs, dropped_attributes) = self.add_group("Scope", |this| {
            let name = this.add_leaf("Name", PhysicalType::Text, DICTIONARY);
            let version = this.add_leaf("Version", PhysicalType::Text, DICTIONARY);
            (
                name,
                version,
                this.add_attribute_columns(),
                this.add_dropped_attributes(),
            )
        });
        ScopeSchema {
            list,
            name,
            version,
            attrs,
            dropped_attributes,
            spans: self.add_list("Spans", Self::add_span_columns),
            span_count: self
                .is_v5
                .then(|| self.add_leaf("SpanCount", PhysicalType::I32, RAW_DELTA)),
        }
    }

    fn add_span_columns(&mut self, list: ListId) -> SpanSchema {
        let mut spans = SpanSchema {
            list,
            id: self.add_leaf("SpanID", PhysicalType::Bytes, RAW_LENGTHS),
            parent_id: self.add_leaf("ParentSpanID", PhysicalType::Bytes, RAW_LENGTHS),
            parent_left: self.add_leaf("ParentID", PhysicalType::I32, RAW_DELTA),
            left: self.add_leaf("NestedSetLeft", PhysicalType::I32, RAW_DELTA),
            right: self.add_leaf("NestedSetRight", PhysicalType::I32, RAW_DELTA),
            children: self
                .is_v5
                .then(|| self.add_leaf("ChildCount", PhysicalType::I32, RAW_DELTA)),
            name: self.add_leaf("Name", PhysicalType::Text, DICTIONARY),
            kind: self.add_leaf("Kind", PhysicalType::I64, RAW_DELTA),
            trace_state: self.add_leaf("TraceState", PhysicalType::Text, LENGTHS),
            start: self.add_leaf("StartTimeUnixNano", PhysicalType::U64, RAW_DELTA),
            duration: self.add_leaf("DurationNano", PhysicalType::U64, RAW_DELTA),
            status: self.add_leaf("StatusCode", PhysicalType::I64, RAW_DELTA),
            status_message: self.add_leaf("StatusMessage", PhysicalType::Text, LENGTHS),
            attrs: self.add_attribute_columns(),
            dropped_attributes: self.add_dropped_attributes(),
            events: self.add_list("Events", Self::add_event_columns),
            dropped_events: self.add_leaf("DroppedEventsCount", PhysicalType::I32, PLAIN),
            links: self.add_list("Links", Self::add_link_columns),
            dropped_links: self.add_leaf("DroppedLinksCount", PhysicalType::I32, PLAIN),
            rounded: Vec::new(),
        };
        if !self.is_v5 {
            spans.attrs.dedicated.extend([
                self.add_dedicated_column("HttpMethod", Some("http.method"), false),
                self.add_dedicated_column("HttpUrl", Some("http.url"), false),
                self.add_dedicated_column("HttpStatusCode", Some("http.status_code"), true),
            ]);
        }
        self.add_dedicated_columns("span", &mut spans.attrs);
        if self.is_v5 {
            for step in [15, 60, 300, 3600] {
                let leaf = self.add_leaf(
                    &format!("StartTimeRounded{step}"),
                    PhysicalType::U32,
                    RAW_DELTA,
                );
                spans.rounded.push((step, leaf));
            }
        }
        spans
    }

    fn add_event_columns(&mut self, list: ListId) -> EventSchema {
        let mut events = EventSchema {
            list,
            since_start: self.add_leaf("TimeSinceStartNano", PhysicalType::U64, RAW_DELTA),
            name: self.add_leaf("Name", PhysicalType::Text, DICTIONARY),
            attrs: self.add_attribute_columns(),
            dropped_attributes: self.add_dropped_attributes(),
        };
        if self.is_v5 {
            self.add_dedicated_columns("event", &mut events.attrs);
        }
        events
    }

    fn add_link_columns(&mut self, list: ListId) -> LinkSchema {
        LinkSchema {
            list,
            trace_id: self.add_leaf("TraceID", PhysicalType::Bytes, RAW_LENGTHS),
            span_id: self.add_leaf("SpanID", PhysicalType::Bytes, RAW_LENGTHS),
            trace_state: self.add_leaf("TraceState", PhysicalType::Text, LENGTHS),
            attrs: self.add_attribute_columns(),
            dropped_attributes: self.add_dropped_attributes(),
        }
    }

    fn add_attribute_columns(&mut self) -> AttributeSchema {
        self.add_list("Attrs", |this, list| AttributeSchema {
            list,
            key: this.add_leaf("Key", PhysicalType::Text, DICTIONARY),
            is_array: this.add_leaf("IsArray", PhysicalType::Bool, PLAIN),
            texts: this.add_repeated_leaf("Value", PhysicalType::Text, DICTIONARY),
            ints: this.add_repeated_leaf("ValueInt", PhysicalType::I64, PLAIN),
            doubles: this.add_repeated_leaf("ValueDouble", PhysicalType::Double, PLAIN),
            bools: this.add_repeated_leaf("ValueBool", PhysicalType::Bool, PLAIN),
            json: this.add_unwrapped_list(
                "ValueUnsupported",
                Repetition::OPTIONAL,
                PhysicalType::Text,
                LENGTHS,
            ),
            dedicated: Vec::new(),
        })
    }

    fn add_dropped_attributes(&mut self) -> LeafId {
        self.add_leaf("DroppedAttributesCount", PhysicalType::I32, DELTA)
    }

    /// Adds a scope's dedicated columns in declared order. vParquet4 always has ten string columns; vParquet5 has only assigned ones.
    fn add_dedicated_columns(&mut self, scope: &str, attrs: &mut AttributeSchema) {
        let (all, is_v5) = (self.dedicated, self.is_v5);
        let keys = |kind: &'static str, max| {
            let of_kind = all
                .iter()
                .filter(move |it| it.scope() == scope && it.kind() == kind);
            let mut keys: Vec<_> = of_kind.map(|it| Some(it.name.as_str())).take(max).collect();
            keys.resize(if is_v5 { keys.len() } else { max }, None);
            keys
        };
        let (texts, ints) = match is_v5 {
            true => (keys("string", 20), keys("int", 5)),
            false => (keys("string", 10), Vec::new()),
        };
        if texts.is_empty() && ints.is_empty() {
            return;
        }
        self.add_group("DedicatedAttributes", |this| {
            for (name, keys, is_int) in [("String", texts, false), ("Int", ints, true)] {
                for (number, key) in (1..).zip(keys) {
                    attrs.dedicated.push(this.add_dedicated_column(
                        &format!("{name}{number:02}"),
                        key,
                        is_int,
                    ));
                }
            }
        });
    }

    fn add_dedicated_column(
        &mut self,
        name: &str,
        key: Option<&str>,
        is_int: bool,
    ) -> DedicatedColumnSchema {
        let (form, coding) = if is_int {
            (PhysicalType::I64, PLAIN)
        } else {
            (PhysicalType::Text, DICTIONARY)
        };
        let repetition = if self.is_v5 {
            Repetition::REPEATED
        } else {
            Repetition::OPTIONAL
        };
        DedicatedColumnSchema {
            key: key.map(str::to_owned),
            is_int,
            values: self.add_unwrapped_list(name, repetition, form, coding),
        }
    }

    fn add_leaf(&mut self, name: &str, form: PhysicalType, coding: EncodingAndCodec) -> LeafId {
        self.add_column(name, Repetition::REQUIRED, form, coding)
    }

    fn add_repeated_leaf(
        &mut self,
        name: &str,
        form: PhysicalType,
        coding: EncodingAndCodec,
    ) -> RepeatedColumn {
        if self.is_v5 {
            return self.add_unwrapped_list(name, Repetition::REPEATED, form, coding);
        }
        let (fields, many) = self.collect_list_fields(|this, list| RepeatedColumn {
            list,
            leaf: this.add_leaf("element", form, coding),
        });
        self.add_wrapper_group(name, LogicalType::List, "list", fields);
        many
    }

    fn add_unwrapped_list(
        &mut self,
        name: &str,
        repetition: Repetition,
        form: PhysicalType,
        coding: EncodingAndCodec,
    ) -> RepeatedColumn {
        let (fields, many) = self.collect_list_fields(|this, list| RepeatedColumn {
            list,
            leaf: this.add_column(name, repetition, form, coding),
        });
        self.fields.extend(fields);
        many
    }

    /// Adds a list whose item fields `item` defines: a repeated group in vParquet5, Parquet's three-level list in vParquet4.
    fn add_list<T>(&mut self, name: &str, item: impl FnOnce(&mut Self, ListId) -> T) -> T {
        let (fields, described) = self.collect_list_fields(item);
        if self.is_v5 {
            self.fields
                .push(group_type(name, Some(Repetition::REPEATED), None, fields));
        } else {
            let element = group_type("element", Some(Repetition::REQUIRED), None, fields);
            self.add_wrapper_group(name, LogicalType::List, "list", vec![element]);
        }
        described
    }

    fn add_group<T>(&mut self, name: &str, describe: impl FnOnce(&mut Self) -> T) -> T {
        let (fields, described) = self.collect_fields(describe);
        self.fields
            .push(group_type(name, Some(Repetition::REQUIRED), None, fields));
        described
    }

    fn add_wrapper_group(
        &mut self,
        name: &str,
        kind: LogicalType,
        inner: &str,
        fields: Vec<TypePtr>,
    ) {
        let inner = group_type(inner, Some(Repetition::REPEATED), None, fields);
        self.fields.push(group_type(
            name,
            Some(Repetition::REQUIRED),
            Some(kind),
            vec![inner],
        ));
    }

    /// Registers a new list, calls `item` to define the fields of its items, and returns those fields with the result of `item`.
    fn collect_list_fields<T>(
        &mut self,
        item: impl FnOnce(&mut Self, ListId) -> T,
    ) -> (Vec<TypePtr>, T) {
        let (parent, list) = (self.current_list, ListId(self.lists.len()));
        let depth = 1 + parent.map_or(0, |parent| self.lists[parent.0].depth);
        self.lists.push(ListSpec { parent, depth });
        self.current_list = Some(list);
        let described = self.collect_fields(|this| item(this, list));
        self.current_list = parent;
        described
    }

    fn collect_fields<T>(&mut self, describe: impl FnOnce(&mut Self) -> T) -> (Vec<TypePtr>, T) {
        let before = std::mem::take(&mut self.fields);
        let described = describe(self);
        (std::mem::replace(&mut self.fields, before), described)
    }

    fn add_column(
        &mut self,
        name: &str,
        repetition: Repetition,
        form: PhysicalType,
        coding: EncodingAndCodec,
    ) -> LeafId {
        let int = |bits, is_signed| Some(LogicalType::integer(bits, is_signed));
        let (physical, logical) = match form {
            PhysicalType::Bytes => (Physical::BYTE_ARRAY, None),
            PhysicalType::Text => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
            PhysicalType::Bool => (Physical::BOOLEAN, None),
            PhysicalType::I32 => (Physical::INT32, int(32, true)),
            PhysicalType::U32 => (Physical::INT32, int(32, false)),
            PhysicalType::I64 => (Physical::INT64, int(64, true)),
            PhysicalType::U64 => (Physical::INT64, int(64, false)),
            PhysicalType::Double => (Physical::DOUBLE, None),
        };
        let column = Type::primitive_type_builder(name, physical)
            .with_repetition(repetition)
            .with_logical_type(logical);
        self.fields
            .push(Arc::new(column.build().expect("each type is legal")));
        let list = self.current_list;
        self.leaves.push(LeafSpec { list, form, coding });
        LeafId(self.leaves.len() - 1)
    }
}

fn group_type(
    name: &str,
    repetition: Option<Repetition>,
    kind: Option<LogicalType>,
    fields: Vec<TypePtr>,
) -> TypePtr {
    let mut group = Type::group_type_builder(name)
        .with_logical_type(kind)
        .with_fields(fields);
    if let Some(repetition) = repetition {
        group = group.with_repetition(repetition);
    }
    Arc::new(group.build().expect("each group is legal"))
}
