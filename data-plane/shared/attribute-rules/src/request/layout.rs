//! The fields of OTLP's messages, and what the rules do with each.

/// The fields of a message, indexed by field number. Higher numbers are unknown.
pub(super) struct Layout {
    pub(super) fields: &'static [FieldKind],
    /// Whether an unknown field is emptied instead of removed. The distributor recognises a request
    /// with metrics or logs by its unknown fields.
    pub(super) keeps_unknown_tags: bool,
}

#[derive(Clone, Copy)]
pub(super) enum FieldKind {
    Unknown,
    /// A time, count, flag or enum.
    Number,
    /// An ID of this many bytes. With any other length, it may be text.
    Id(usize),
    /// A text, with the key by which rules select it.
    Text(&'static str),
    Attribute,
    /// An element of an array.
    Element,
    Span,
    Message(&'static Layout),
}

use FieldKind::{Attribute, Element, Id, Message, Number, Span, Text, Unknown};

const TRACE_ID: FieldKind = Id(16);
const SPAN_ID: FieldKind = Id(8);
const ENTITY_TEXT: FieldKind = Text("resource:entityRefs");

const fn envelope(fields: &'static [FieldKind]) -> Layout {
    Layout {
        fields,
        keeps_unknown_tags: true,
    }
}

const fn message(fields: &'static [FieldKind]) -> Layout {
    Layout {
        fields,
        keeps_unknown_tags: false,
    }
}

pub(super) static REQUEST: Layout = envelope(&[Unknown, Message(&RESOURCE_SPANS)]);
static RESOURCE_SPANS: Layout = envelope(&[
    Unknown,
    Message(&RESOURCE),
    Message(&SCOPE_SPANS),
    Text("resource:schemaUrl"),
]);
static SCOPE_SPANS: Layout = envelope(&[
    Unknown,
    Message(&SCOPE),
    Span,
    Text("instrumentation:schemaUrl"),
]);
static RESOURCE: Layout = message(&[Unknown, Attribute, Number, Message(&ENTITY_REF)]);
static ENTITY_REF: Layout = message(&[Unknown, ENTITY_TEXT, ENTITY_TEXT, ENTITY_TEXT, ENTITY_TEXT]);
static SCOPE: Layout = message(&[
    Unknown,
    Text("instrumentation:name"),
    Text("instrumentation:version"),
    Attribute,
    Number,
]);
pub(super) static SPAN: Layout = message(&[
    Unknown,
    TRACE_ID,
    SPAN_ID,
    Text("span:traceState"),
    SPAN_ID,
    Text("span:name"),
    Number,
    Number,
    Number,
    Attribute,
    Number,
    Message(&EVENT),
    Number,
    Message(&LINK),
    Number,
    Message(&STATUS),
    Number,
    Text("span:type"),
]);
static EVENT: Layout = message(&[Unknown, Number, Text("event:name"), Attribute, Number]);
static LINK: Layout = message(&[
    Unknown,
    TRACE_ID,
    SPAN_ID,
    Text("link:traceState"),
    Attribute,
    Number,
    Number,
]);
static STATUS: Layout = message(&[Unknown, Unknown, Text("span:statusMessage"), Number]);
pub(super) static ARRAY: Layout = message(&[Unknown, Element]);
pub(super) static KEY_VALUE_LIST: Layout = message(&[Unknown, Attribute]);
