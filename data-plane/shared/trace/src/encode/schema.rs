//! The schema of OTLP's trace messages as tables, which map JSON keys to protobuf fields.

pub(super) struct MessageSchema(&'static [FieldSpec]);

pub(super) struct FieldSpec {
    pub(super) number: u32,
    /// The field's JSON name, in camelCase.
    pub(super) name: &'static str,
    pub(super) field_type: ProtoFieldType,
    pub(super) is_repeated: bool,
}

/// The type of a field.
#[derive(Clone, Copy)]
pub(super) enum ProtoFieldType {
    Text,
    /// Bytes in hex.
    Id,
    /// Bytes in base64.
    Bytes,
    Fixed64,
    Fixed32,
    Uint32,
    Int64,
    Double,
    Bool,
    /// An enum, with the names of its values indexed by number.
    Enum(&'static [&'static str]),
    Message(&'static MessageSchema),
}

const fn singular_field(number: u32, name: &'static str, field_type: ProtoFieldType) -> FieldSpec {
    FieldSpec {
        number,
        name,
        field_type,
        is_repeated: false,
    }
}

const fn repeated_field(
    number: u32,
    name: &'static str,
    message: &'static MessageSchema,
) -> FieldSpec {
    FieldSpec {
        number,
        name,
        field_type: ProtoFieldType::Message(message),
        is_repeated: true,
    }
}

const fn repeated_text(number: u32, name: &'static str) -> FieldSpec {
    FieldSpec {
        number,
        name,
        field_type: ProtoFieldType::Text,
        is_repeated: true,
    }
}

impl MessageSchema {
    pub(super) fn fields(&self) -> &'static [FieldSpec] {
        self.0
    }

    /// Returns the field named `key`, in camelCase or in the snake_case of the `.proto` file.
    pub(super) fn field(&self, key: &str) -> Option<&'static FieldSpec> {
        let exact = self.0.iter().find(|field| field.name == key);
        if exact.is_some() || !key.contains('_') {
            return exact;
        }
        // Comparing the first byte rules out most unknown keys cheaply.
        let begins = |field: &FieldSpec| field.name.as_bytes().first() == key.as_bytes().first();
        let in_snake_case =
            |field: &&FieldSpec| begins(field) && snake_case(field.name).eq(key.bytes());
        self.0.iter().find(in_snake_case)
    }

    /// Formats an unknown key for an error message, and suggests a field with a similar name if there is one.
    pub(super) fn describe_unknown(&self, key: &str) -> String {
        const ALIKE: f64 = 0.8;
        let likeness = |field: &FieldSpec| strsim::jaro_winkler(field.name, key);
        let nearest = self.0.iter().map(|field| (likeness(field), field.name));
        match nearest.max_by(|(one, _), (other, _)| one.total_cmp(other)) {
            Some((ALIKE.., name)) => format!("`{key}` (did you mean `{name}`?)"),
            _ => format!("`{key}`"),
        }
    }
}

pub(super) fn snake_case(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().flat_map(|byte| {
        let begins_word = byte.is_ascii_uppercase().then_some(b'_');
        begins_word.into_iter().chain([byte.to_ascii_lowercase()])
    })
}

/// Describes the top-level JSON object as if it were a field, so that it is parsed like a nested message. It has the
/// field number 0, which no real field has.
pub(super) static REQUEST: FieldSpec = singular_field(0, "", ProtoFieldType::Message(&TRACES));
pub(super) static VALUE: FieldSpec = singular_field(0, "", ProtoFieldType::Message(&ANY_VALUE));

/// The schema of `TracesData`, `ExportTraceServiceRequest` and Tempo's `Trace`, which have the same wire format.
pub(super) static TRACES: MessageSchema =
    MessageSchema(&[repeated_field(1, "resourceSpans", &RESOURCE_SPANS)]);

static RESOURCE_SPANS: MessageSchema = MessageSchema(&[
    singular_field(1, "resource", ProtoFieldType::Message(&RESOURCE)),
    repeated_field(2, "scopeSpans", &SCOPE_SPANS),
    singular_field(3, "schemaUrl", ProtoFieldType::Text),
]);

static RESOURCE: MessageSchema = MessageSchema(&[
    repeated_field(1, "attributes", &KEY_VALUE),
    singular_field(2, "droppedAttributesCount", ProtoFieldType::Uint32),
    repeated_field(3, "entityRefs", &ENTITY_REF),
]);

static ENTITY_REF: MessageSchema = MessageSchema(&[
    singular_field(1, "schemaUrl", ProtoFieldType::Text),
    singular_field(2, "type", ProtoFieldType::Text),
    repeated_text(3, "idKeys"),
    repeated_text(4, "descriptionKeys"),
]);

static SCOPE_SPANS: MessageSchema = MessageSchema(&[
    singular_field(1, "scope", ProtoFieldType::Message(&SCOPE)),
    repeated_field(2, "spans", &SPAN),
    singular_field(3, "schemaUrl", ProtoFieldType::Text),
]);

static SCOPE: MessageSchema = MessageSchema(&[
    singular_field(1, "name", ProtoFieldType::Text),
    singular_field(2, "version", ProtoFieldType::Text),
    repeated_field(3, "attributes", &KEY_VALUE),
    singular_field(4, "droppedAttributesCount", ProtoFieldType::Uint32),
]);

pub(super) static SPAN: MessageSchema = MessageSchema(&[
    singular_field(1, "traceId", ProtoFieldType::Id),
    singular_field(2, "spanId", ProtoFieldType::Id),
    singular_field(3, "traceState", ProtoFieldType::Text),
    singular_field(4, "parentSpanId", ProtoFieldType::Id),
    singular_field(16, "flags", ProtoFieldType::Fixed32),
    singular_field(5, "name", ProtoFieldType::Text),
    singular_field(6, "kind", ProtoFieldType::Enum(&SPAN_KINDS)),
    singular_field(7, "startTimeUnixNano", ProtoFieldType::Fixed64),
    singular_field(8, "endTimeUnixNano", ProtoFieldType::Fixed64),
    repeated_field(9, "attributes", &KEY_VALUE),
    singular_field(10, "droppedAttributesCount", ProtoFieldType::Uint32),
    repeated_field(11, "events", &EVENT),
    singular_field(12, "droppedEventsCount", ProtoFieldType::Uint32),
    repeated_field(13, "links", &LINK),
    singular_field(14, "droppedLinksCount", ProtoFieldType::Uint32),
    singular_field(15, "status", ProtoFieldType::Message(&STATUS)),
    singular_field(17, "type", ProtoFieldType::Text),
]);

static SPAN_KINDS: [&str; 6] = [
    "SPAN_KIND_UNSPECIFIED",
    "SPAN_KIND_INTERNAL",
    "SPAN_KIND_SERVER",
    "SPAN_KIND_CLIENT",
    "SPAN_KIND_PRODUCER",
    "SPAN_KIND_CONSUMER",
];

static EVENT: MessageSchema = MessageSchema(&[
    singular_field(1, "timeUnixNano", ProtoFieldType::Fixed64),
    singular_field(2, "name", ProtoFieldType::Text),
    repeated_field(3, "attributes", &KEY_VALUE),
    singular_field(4, "droppedAttributesCount", ProtoFieldType::Uint32),
]);

static LINK: MessageSchema = MessageSchema(&[
    singular_field(1, "traceId", ProtoFieldType::Id),
    singular_field(2, "spanId", ProtoFieldType::Id),
    singular_field(3, "traceState", ProtoFieldType::Text),
    repeated_field(4, "attributes", &KEY_VALUE),
    singular_field(5, "droppedAttributesCount", ProtoFieldType::Uint32),
    singular_field(6, "flags", ProtoFieldType::Fixed32),
]);

static STATUS: MessageSchema = MessageSchema(&[
    singular_field(2, "message", ProtoFieldType::Text),
    singular_field(3, "code", ProtoFieldType::Enum(&STATUS_CODES)),
]);

static STATUS_CODES: [&str; 3] = ["STATUS_CODE_UNSET", "STATUS_CODE_OK", "STATUS_CODE_ERROR"];

static KEY_VALUE: MessageSchema = MessageSchema(&[
    singular_field(1, "key", ProtoFieldType::Text),
    singular_field(2, "value", ProtoFieldType::Message(&ANY_VALUE)),
]);

pub(super) static ANY_VALUE: MessageSchema = MessageSchema(&[
    singular_field(1, "stringValue", ProtoFieldType::Text),
    singular_field(2, "boolValue", ProtoFieldType::Bool),
    singular_field(3, "intValue", ProtoFieldType::Int64),
    singular_field(4, "doubleValue", ProtoFieldType::Double),
    singular_field(5, "arrayValue", ProtoFieldType::Message(&ARRAY)),
    singular_field(6, "kvlistValue", ProtoFieldType::Message(&KEY_VALUES)),
    singular_field(7, "bytesValue", ProtoFieldType::Bytes),
]);

static ARRAY: MessageSchema = MessageSchema(&[repeated_field(1, "values", &ANY_VALUE)]);

static KEY_VALUES: MessageSchema = MessageSchema(&[repeated_field(1, "values", &KEY_VALUE)]);
