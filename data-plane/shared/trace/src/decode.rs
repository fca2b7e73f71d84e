//! Decodes OTLP protobuf directly into span columns, without building intermediate messages.

mod duplicates;
mod value;

use takt_model::{SpanId, TraceId};

use crate::attrs::{AttrTable, ValueRef};
use crate::columns::{LinkColumns, NO_ROW, SpanColumns};
use crate::cost::{EVENT, LINK, MemoryEstimate};
use crate::dict::Dict;
use crate::validate::{self, RESOURCE, SCOPE};
use crate::walk::{SpanHeader, pad_id};
pub use crate::wire::ProtobufError;
use crate::wire::{ProtobufReader, parse_resource_or_scope_header, put_bytes, put_message};

use duplicates::SpanDigestSet;
use value::{StringDecoder, decode_attribute};

/// The limits that the decoder applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecodeLimits {
    /// Longer keys and string values are truncated at a character boundary. 0 means unlimited.
    pub max_attribute_bytes: usize,
}

impl DecodeLimits {
    /// Limits that truncate nothing, for spans that have already passed the limits of ingestion.
    pub const UNLIMITED: Self = Self {
        max_attribute_bytes: 0,
    };
}

/// Statistics of one decoded request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DecodeStats {
    pub spans: usize,
    /// Duplicate spans that were skipped. See [`Decoder::with_deduplication`].
    pub duplicates: usize,
    pub truncated_attributes: usize,
    /// Attributes skipped because their key repeats in one span, resource, scope, event or link. The first value wins.
    pub duplicate_attributes: usize,
    /// Strings that were not UTF-8; their bad bytes became U+FFFD.
    pub invalid_strings: usize,
    /// Events, links and attributes with new keys that were dropped because the request exceeded its memory budget.
    pub dropped_items: usize,
    /// Estimated memory of the columns that were created for new attribute keys.
    pub new_keys_bytes: usize,
    /// Spans that end before they start.
    pub reversed_spans: usize,
}

/// Appends OTLP requests to span columns. A decoder remembers the row numbers of resources and scopes, so it must
/// always be used with the same [`SpanColumns`]. The columns may already contain spans when the decoder is created.
#[derive(Debug, Default)]
pub struct Decoder {
    /// Finds the table row of a resource that was decoded before, by its encoded bytes and schema URL.
    resources: RowsByEncoding,
    scopes: RowsByEncoding,
    key: Vec<u8>,
    strings: StringDecoder,
    /// Digests of the known spans, if the decoder skips duplicates.
    seen: Option<SpanDigestSet>,
}

/// A map from encoded resources or scopes to their table rows.
#[derive(Debug, Default)]
struct RowsByEncoding {
    keys: Dict,
    /// The row in the resource or scope table for each entry of `keys`. The two numbers differ if the table already had
    /// rows when this decoder was created.
    rows: Vec<u32>,
}

impl RowsByEncoding {
    fn find(&self, key: &[u8]) -> Option<u32> {
        self.keys.find(key).map(|code| self.rows[code as usize])
    }

    /// Adds a new key, and assigns it the next row of a table that has `table_len` rows.
    fn insert(&mut self, key: &[u8], table_len: usize) -> Result<u32, ProtobufError> {
        let row = u32::try_from(table_len).map_err(|_| ProtobufError::Truncated)?;
        self.keys.intern(key);
        self.rows.push(row);
        Ok(row)
    }
}

impl Decoder {
    /// Creates a decoder that skips duplicate spans, such as those of a client's retry. A span is a duplicate if the
    /// decoder has appended it before, or if it is in `known`, the spans that the columns already contain.
    #[must_use]
    pub fn with_deduplication(known: &SpanColumns) -> Self {
        Self {
            seen: Some(SpanDigestSet::from_spans(known)),
            ..Self::default()
        }
    }

    /// Returns the bytes allocated for detecting duplicates.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.seen.as_ref().map_or(0, SpanDigestSet::memory)
    }

    /// Appends the spans of an encoded `ExportTraceServiceRequest`. It keeps spans with an invalid trace ID, because
    /// rejecting them is the distributor's job.
    ///
    /// # Errors
    /// Fails if the request is malformed. The spans before a malformed span stay in the columns. Nothing of the
    /// malformed span stays.
    pub fn append(
        &mut self,
        columns: &mut SpanColumns,
        request: &[u8],
        limits: &DecodeLimits,
    ) -> Result<DecodeStats, ProtobufError> {
        self.append_with_budget(columns, request, limits, usize::MAX)
    }

    /// Like [`append`](Self::append), but drops the events, links and attributes with new keys that do not fit into
    /// `budget` bytes of memory. Nothing is dropped from a request that passes
    /// [`RequestScan::fits_memory_budget`](crate::scan::RequestScan::fits_memory_budget).
    ///
    /// # Errors
    /// Fails in the same cases as [`append`](Self::append).
    pub fn append_with_budget(
        &mut self,
        columns: &mut SpanColumns,
        request: &[u8],
        limits: &DecodeLimits,
        budget: usize,
    ) -> Result<DecodeStats, ProtobufError> {
        let before = columns.len();
        self.strings
            .begin_request(limits.max_attribute_bytes, budget);
        let mut fields = ProtobufReader::new(request);
        while let Some((number, value)) = fields.next()? {
            if number == 1 {
                self.decode_resource_spans(columns, value.bytes(number)?)?;
            }
        }
        Ok(DecodeStats {
            spans: columns.len() - before,
            ..self.strings.counts
        })
    }

    fn decode_resource_spans(
        &mut self,
        columns: &mut SpanColumns,
        message: &[u8],
    ) -> Result<(), ProtobufError> {
        let resource = parse_resource_or_scope_header(message)?;
        let mut row = None;
        let mut fields = ProtobufReader::new(message);
        while let Some((number, value)) = fields.next()? {
            if number == 2 {
                self.decode_scope_spans(columns, resource, &mut row, value.bytes(number)?)?;
            }
        }
        Ok(())
    }

    /// Decodes a `ScopeSpans`. The decoder stores a resource or scope only when it reaches the first span in it. A
    /// resource or scope without spans is therefore neither stored nor validated.
    fn decode_scope_spans(
        &mut self,
        columns: &mut SpanColumns,
        (resource, resource_url): (&[u8], &[u8]),
        resource_row: &mut Option<u32>,
        message: &[u8],
    ) -> Result<(), ProtobufError> {
        let (scope, scope_url) = parse_resource_or_scope_header(message)?;
        let mut scope_row = None;
        let mut fields = ProtobufReader::new(message);
        while let Some((number, value)) = fields.next()? {
            if number != 2 {
                continue;
            }
            let span = value.bytes(number)?;
            let resource = match *resource_row {
                Some(row) => row,
                None => {
                    *resource_row.insert(self.intern_resource(columns, resource, resource_url)?)
                }
            };
            let scope = match scope_row {
                Some(row) => row,
                None => *scope_row.insert(self.intern_scope(columns, scope, scope_url)?),
            };
            let row = u32::try_from(columns.len()).map_err(|_| ProtobufError::Truncated)?;
            if let Err(error) = self.decode_span(columns, row, resource, scope, span) {
                roll_back_row(columns, row);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Returns the row of a resource, and adds the resource to the table if it is new.
    fn intern_resource(
        &mut self,
        columns: &mut SpanColumns,
        resource: &[u8],
        schema_url: &[u8],
    ) -> Result<u32, ProtobufError> {
        write_lookup_key(&mut self.key, resource, schema_url);
        if let Some(row) = self.resources.find(&self.key) {
            return Ok(row);
        }
        validate::validate_message(resource, &RESOURCE, &mut MemoryEstimate::default())?;
        let row = self
            .resources
            .insert(&self.key, columns.resources.service.len())?;
        let table = &mut columns.resources;
        let mut entity_refs = Vec::new();
        let mut fields = ProtobufReader::new(resource);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => decode_attribute(
                    &mut table.attrs,
                    row,
                    value.bytes(number)?,
                    &mut self.strings,
                )?,
                2 => put_nonzero(&mut table.dropped_attributes, row, value.varint(number)?),
                3 => put_message(&mut entity_refs, number, |out| {
                    self.copy_entity_ref(value.bytes(number)?, out)
                })?,
                _ => {}
            }
        }
        if !entity_refs.is_empty() {
            let code = table.entity_ref_lists.intern(&entity_refs);
            table.entity_refs.push(row, code);
        }
        self.strings.mark_truncated(&mut table.attrs, row);
        if !schema_url.is_empty() {
            let code = self.strings.intern(&mut table.schema_urls, schema_url);
            table.schema_url.push(row, code);
        }
        let service = match table.attrs.get(row, "service.name") {
            Some(ValueRef::String(text)) => table.services.intern(text.as_bytes()),
            _ => table.services.intern(b""),
        };
        table.service.push(service);
        Ok(row)
    }

    /// Copies the fields that OTLP defines for an `EntityRef`, all of which are strings, as valid UTF-8.
    fn copy_entity_ref(&mut self, message: &[u8], out: &mut Vec<u8>) -> Result<(), ProtobufError> {
        let mut fields = ProtobufReader::new(message);
        while let Some((number, value)) = fields.next()? {
            if (1..=4).contains(&number) {
                let text = self.strings.decode_untruncated(value.bytes(number)?);
                put_bytes(out, number, text.as_bytes());
            }
        }
        Ok(())
    }

    /// Returns the row of a scope, and adds the scope to the table if it is new.
    fn intern_scope(
        &mut self,
        columns: &mut SpanColumns,
        scope: &[u8],
        schema_url: &[u8],
    ) -> Result<u32, ProtobufError> {
        write_lookup_key(&mut self.key, scope, schema_url);
        if let Some(row) = self.scopes.find(&self.key) {
            return Ok(row);
        }
        validate::validate_message(scope, &SCOPE, &mut MemoryEstimate::default())?;
        let row = self.scopes.insert(&self.key, columns.scopes.name.len())?;
        let table = &mut columns.scopes;
        let (mut name, mut version): (&[u8], &[u8]) = (&[], &[]);
        let mut fields = ProtobufReader::new(scope);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => name = value.bytes(number)?,
                2 => version = value.bytes(number)?,
                3 => decode_attribute(
                    &mut table.attrs,
                    row,
                    value.bytes(number)?,
                    &mut self.strings,
                )?,
                4 => put_nonzero(&mut table.dropped_attributes, row, value.varint(number)?),
                _ => {}
            }
        }
        self.strings.mark_truncated(&mut table.attrs, row);
        table.name.push(self.strings.intern(&mut table.names, name));
        table
            .version
            .push(self.strings.intern(&mut table.versions, version));
        if !schema_url.is_empty() {
            let code = self.strings.intern(&mut table.schema_urls, schema_url);
            table.schema_url.push(row, code);
        }
        Ok(row)
    }

    fn decode_span(
        &mut self,
        columns: &mut SpanColumns,
        row: u32,
        resource: u32,
        scope: u32,
        message: &[u8],
    ) -> Result<(), ProtobufError> {
        let mut fields = ProtobufReader::new(message);
        let mut head = SpanHeader::read_leading_fields(&mut fields);
        head.read_remaining_fields(fields, |_| {})?;
        let digest = self.seen.as_ref().map(|seen| seen.digest(&head));
        if let (Some(seen), Some(digest)) = (&self.seen, digest)
            && seen.contains(digest)
        {
            self.strings.counts.duplicates += 1;
            return Ok(());
        }
        let mut span_type: &[u8] = &[];
        while let Some(attribute) = fields.next_bytes_if(9) {
            decode_attribute(&mut columns.attrs, row, attribute, &mut self.strings)?;
        }
        while let Some((number, value)) = fields.next()? {
            match number {
                9 => decode_attribute(
                    &mut columns.attrs,
                    row,
                    value.bytes(number)?,
                    &mut self.strings,
                )?,
                10 => put_nonzero(&mut columns.dropped_attributes, row, value.varint(number)?),
                11 => self.decode_event(columns, row, value.bytes(number)?)?,
                12 => put_nonzero(&mut columns.dropped_events, row, value.varint(number)?),
                13 => self.decode_link(columns, row, value.bytes(number)?)?,
                14 => put_nonzero(&mut columns.dropped_links, row, value.varint(number)?),
                16 => put_nonzero(&mut columns.flags, row, u64::from(value.fixed32(number)?)),
                17 => span_type = value.bytes(number)?,
                _ => {}
            }
        }
        if !span_type.is_empty() {
            let code = self
                .strings
                .intern_span_type(&mut columns.span_types, span_type);
            columns.span_type.push(row, code);
        }
        if let (Some(seen), Some(digest)) = (&mut self.seen, digest) {
            seen.insert(digest);
        }
        self.strings.mark_truncated(&mut columns.attrs, row);
        self.push_span_fields(columns, row, resource, scope, &head, message.len());
        Ok(())
    }

    /// Appends the fields that every span has. This is the last step for a span, and it cannot fail.
    fn push_span_fields(
        &mut self,
        columns: &mut SpanColumns,
        row: u32,
        resource: u32,
        scope: u32,
        head: &SpanHeader<'_>,
        bytes: usize,
    ) {
        let trace_id = TraceId(pad_id(head.trace_id));
        let parent_id = SpanId(pad_id(head.parent_id));
        let duration = head.end.saturating_sub(head.start);
        let duration = duration.min(i64::MAX.cast_unsigned());
        let end = head.start + duration;
        let trace = columns.traces.find_or_insert(trace_id);
        columns.push_row(trace);
        let (traces, at) = (&mut columns.traces, trace as usize);
        traces.start[at] = traces.start[at].min(head.start);
        traces.end[at] = traces.end[at].max(end);
        traces.bytes[at] += bytes as u64;
        let root = traces.root[at];
        let earliest = root == NO_ROW || head.start < columns.start[root as usize];
        if parent_id.is_zero() && earliest && !has_child_of_link(&columns.links, row, trace_id) {
            traces.root[at] = row;
        }
        columns.span_id.push(SpanId(pad_id(head.span_id)));
        columns.parent_id.push(parent_id);
        columns.start.push(head.start);
        columns.duration.push(duration);
        if end != head.end {
            let before = end.wrapping_sub(head.end);
            columns.ends_before.push(row, before);
            self.strings.counts.reversed_spans += usize::from(head.end < head.start);
        }
        let name = self.strings.intern(&mut columns.names, head.name);
        columns.name.push(name);
        columns.kind.push(head.kind);
        columns.status.push(head.status);
        if !head.message.is_empty() {
            let code = self.strings.intern(&mut columns.messages, head.message);
            columns.status_message.push(row, code);
        }
        if !head.trace_state.is_empty() {
            let code = self
                .strings
                .intern(&mut columns.trace_states, head.trace_state);
            columns.trace_state.push(row, code);
        }
        columns.resource.push(resource);
        columns.scope.push(scope);
    }

    fn decode_event(
        &mut self,
        columns: &mut SpanColumns,
        span: u32,
        message: &[u8],
    ) -> Result<(), ProtobufError> {
        if !self.strings.try_reserve(EVENT) {
            return Ok(());
        }
        let events = &mut columns.events;
        let row = u32::try_from(events.span.len()).map_err(|_| ProtobufError::Truncated)?;
        let (mut time, mut name): (u64, &[u8]) = (0, &[]);
        let mut fields = ProtobufReader::new(message);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => time = value.fixed64(number)?,
                2 => name = value.bytes(number)?,
                3 => decode_attribute(
                    &mut events.attrs,
                    row,
                    value.bytes(number)?,
                    &mut self.strings,
                )?,
                4 => put_nonzero(&mut events.dropped_attributes, row, value.varint(number)?),
                _ => {}
            }
        }
        events.span.push(span);
        events.time.push(time);
        events
            .name
            .push(self.strings.intern(&mut events.names, name));
        Ok(())
    }

    fn decode_link(
        &mut self,
        columns: &mut SpanColumns,
        span: u32,
        message: &[u8],
    ) -> Result<(), ProtobufError> {
        if !self.strings.try_reserve(LINK) {
            return Ok(());
        }
        let links = &mut columns.links;
        let row = u32::try_from(links.span.len()).map_err(|_| ProtobufError::Truncated)?;
        let (mut trace_id, mut span_id, mut trace_state): (&[u8], &[u8], &[u8]) = (&[], &[], &[]);
        let mut fields = ProtobufReader::new(message);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => trace_id = value.bytes(number)?,
                2 => span_id = value.bytes(number)?,
                3 => trace_state = value.bytes(number)?,
                4 => decode_attribute(
                    &mut links.attrs,
                    row,
                    value.bytes(number)?,
                    &mut self.strings,
                )?,
                5 => put_nonzero(&mut links.dropped_attributes, row, value.varint(number)?),
                6 => put_nonzero(&mut links.flags, row, u64::from(value.fixed32(number)?)),
                _ => {}
            }
        }
        links.span.push(span);
        links.trace_id.push(TraceId(pad_id(trace_id)));
        links.span_id.push(SpanId(pad_id(span_id)));
        if !trace_state.is_empty() {
            let code = self.strings.intern(&mut links.trace_states, trace_state);
            links.trace_state.push(row, code);
        }
        Ok(())
    }
}

/// Writes the bytes that identify a resource or scope to `key`. `head` is the encoded resource or scope.
fn write_lookup_key(key: &mut Vec<u8>, head: &[u8], schema_url: &[u8]) {
    key.clear();
    key.extend_from_slice(&(head.len() as u64).to_le_bytes());
    key.extend_from_slice(head);
    key.extend_from_slice(schema_url);
}

fn put_nonzero(column: &mut crate::SparseColumn<u32>, row: u32, value: u64) {
    // If a field occurs twice, protobuf uses the last value. The sparse column is append-only, so it keeps the first.
    if value != 0 && column.rows.last() != Some(&row) {
        column.push(row, u32::try_from(value).unwrap_or(u32::MAX));
    }
}

/// Returns whether the span at row `span` has a link into `trace` that is marked as OpenTracing's `child_of`.
/// OpenTracing bridges write such links for a span's additional parents.
fn has_child_of_link(links: &LinkColumns, span: u32, trace: TraceId) -> bool {
    let of_span = links
        .span
        .iter()
        .rev()
        .take_while(|of| **of == span)
        .count();
    (links.span.len() - of_span..links.span.len()).any(|link| links.is_child_of(link, trace))
}

/// Removes everything that a malformed span has added to the columns, including a partly decoded event or link.
fn roll_back_row(columns: &mut SpanColumns, row: u32) {
    roll_back_attrs(&mut columns.attrs, row);
    for column in [
        &mut columns.dropped_attributes,
        &mut columns.dropped_events,
        &mut columns.dropped_links,
        &mut columns.flags,
    ] {
        column.truncate_from(row);
    }
    let keep = columns.events.span.partition_point(|span| *span < row);
    columns.events.truncate(keep);
    let keep = columns.links.span.partition_point(|span| *span < row);
    columns.links.truncate(keep);
}

fn roll_back_attrs(attrs: &mut AttrTable, row: u32) {
    for column in &mut attrs.columns {
        column.truncate_from(row);
    }
}

#[cfg(test)]
mod tests;
