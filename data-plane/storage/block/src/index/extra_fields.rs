//! The index section with the OTLP fields that `data.parquet` has no column for: span types and entity references.
//!
//! A new column would need a new format version, whereas readers skip a section that they do not know.

use takt_trace::{Dict, SpanColumns, SparseColumn};

use super::IndexSection;
use super::tables::{put_dict, put_sparse, put_u32, read_dict, read_sparse_codes};
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::read::rows::RowSelection;

/// The decoded section. The fields are those of [`SpanColumns`] and its resource table.
#[derive(Debug, Default)]
pub(crate) struct ExtraFields {
    span_type: SparseColumn<u32>,
    span_types: Dict,
    entity_refs: SparseColumn<u32>,
    entity_ref_lists: Dict,
}

impl ExtraFields {
    /// Encodes the section, or returns `None` if `spans` have none of its fields.
    pub(crate) fn encode(spans: &SpanColumns) -> Option<Vec<u8>> {
        let resources = &spans.resources;
        if spans.span_type.is_empty() && resources.entity_refs.is_empty() {
            return None;
        }

        let mut out = ByteWriter::default();
        put_dict(&mut out, &spans.span_types);
        put_sparse(&mut out, &spans.span_type, put_u32);
        put_dict(&mut out, &resources.entity_ref_lists);
        put_sparse(&mut out, &resources.entity_refs, put_u32);
        Some(out.0)
    }

    /// Decodes the section of a stripe with that many `spans` and `resources`.
    pub(crate) fn decode(bytes: &[u8], spans: u32, resources: usize) -> Result<Self, Error> {
        let mut input = ByteReader::new(IndexSection::ExtraFields.name(), bytes);
        let span_types = read_dict(&mut input)?;
        let span_type = read_sparse_codes(&mut input, spans as usize, &span_types)?;
        let entity_ref_lists = read_dict(&mut input)?;
        let entity_refs = read_sparse_codes(&mut input, resources, &entity_ref_lists)?;
        input.expect_end()?;

        Ok(Self {
            span_type,
            span_types,
            entity_refs,
            entity_ref_lists,
        })
    }

    /// Copies the fields to `out`, which has the selected rows of a row group that starts at `first_row`.
    pub(crate) fn fill(&self, selection: &RowSelection, first_row: u32, out: &mut SpanColumns) {
        if !self.span_type.is_empty() {
            for position in (0_u32..).take(selection.len()) {
                if let Some(code) = self.span_type.get(first_row + selection.row(position)) {
                    out.span_type.push(position, code);
                }
            }
            out.span_types = self.span_types.clone();
        }

        out.resources.entity_refs = self.entity_refs.clone();
        out.resources.entity_ref_lists = self.entity_ref_lists.clone();
    }

    pub(crate) fn memory(&self) -> usize {
        self.span_type.memory()
            + self.span_types.memory()
            + self.entity_refs.memory()
            + self.entity_ref_lists.memory()
    }
}
