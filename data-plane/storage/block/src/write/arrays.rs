//! Converts the span columns of a stripe to an Arrow array for each leaf column.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::{
    Array, ArrayRef, BooleanArray, DictionaryArray, FixedSizeBinaryArray, Float64Array, Int32Array,
    Int64Array, ListArray, StringArray, StructArray, UInt8Array, UInt32Array, UInt64Array,
};
use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder, NullBuffer, OffsetBuffer};
use arrow_schema::{DataType, Field, SchemaRef};
use parquet::errors::ParquetError;
use takt_trace::{Dict, KeyColumn, NO_ROW, SpanColumns, SparseColumn};

use super::overflow::JsonColumn;
use crate::Error;
use crate::index::column_directory::{AttributeScope, AttributeType, ColumnEncoding};
use crate::layout::{ColumnLayout, ColumnSource, FixedColumn, LeafColumn, LeafContent};

pub(crate) struct ArrayBuilder<'a> {
    pub(crate) columns: &'a SpanColumns,
    pub(crate) layout: &'a ColumnLayout,
    pub(crate) schema: SchemaRef,
    pub(crate) codings: &'a [ColumnEncoding],
    /// The JSON text of each leaf column that is stored as JSON, indexed by leaf.
    pub(crate) texts: &'a [Option<JsonColumn>],
}

impl ArrayBuilder<'_> {
    /// Builds each top-level column and passes it to `write`, so only one is in memory at a time.
    /// Returns the null mask of each leaf column.
    pub(crate) fn for_each_column(
        &self,
        mut write: impl FnMut(&Field, &OutputColumn<'_>) -> Result<(), Error>,
    ) -> Result<Vec<LeafNullMask>, Error> {
        let mut present = Vec::with_capacity(self.layout.leaves.len());
        let in_one = |a: &LeafColumn, b: &LeafColumn| {
            a.parent_list().is_some() && a.parent_list() == b.parent_list()
        };
        let columns = self.layout.leaves.chunk_by(in_one);
        for (field, leaves) in self.schema.fields().iter().zip(columns) {
            let at = present.len();
            let spans = match leaves[0].parent_list() {
                Some("events") => &self.columns.events.span,
                Some(_) => &self.columns.links.span,
                None => {
                    let mut column = self.leaf_column(at, &leaves[0])?;
                    if self.codings[at] == ColumnEncoding::Plain {
                        column = OutputColumn::Array(column.into_array(&leaves[0].name)?);
                    }
                    write(field, &column)?;
                    present.push(LeafNullMask {
                        nulls: column.nulls().cloned(),
                        elements: None,
                    });
                    continue;
                }
            };
            let mut arrays = Vec::with_capacity(leaves.len());
            for (at, leaf) in (at..).zip(leaves) {
                arrays.push(self.leaf_column(at, leaf)?.into_array(&leaf.name)?);
            }
            let nulls: Vec<_> = arrays.iter().map(|array| array.nulls().cloned()).collect();
            let list = self.list_array(field, spans, arrays)?;
            let elements = Some(list.offsets().clone());
            write(field, &OutputColumn::Array(Arc::new(list)))?;
            present.extend(nulls.into_iter().map(|nulls| LeafNullMask {
                nulls,
                elements: elements.clone(),
            }));
        }
        Ok(present)
    }

    fn list_array(
        &self,
        field: &Field,
        spans: &[u32],
        children: Vec<ArrayRef>,
    ) -> Result<ListArray, Error> {
        let encode = |error| Error::Encode(ParquetError::from(error));
        let DataType::List(element) = field.data_type() else {
            return Err(Error::Layout("a list column does not have a list type"));
        };
        let DataType::Struct(fields) = element.data_type() else {
            return Err(Error::Layout("a list column has no fields"));
        };
        let mut lengths = vec![0_usize; self.columns.len()];
        spans.iter().for_each(|span| lengths[*span as usize] += 1);
        let elements = StructArray::try_new(fields.clone(), children, None).map_err(encode)?;
        let list = ListArray::try_new(
            Arc::clone(element),
            OffsetBuffer::from_lengths(lengths),
            Arc::new(elements),
            None,
        );
        list.map_err(encode)
    }

    /// Returns the values of the leaf with the index `at`: dictionary codes for a text column, and otherwise an array.
    fn leaf_column(&self, at: usize, leaf: &LeafColumn) -> Result<OutputColumn<'_>, Error> {
        Ok(match leaf.content {
            LeafContent::Fixed(scope, fixed) => self.fixed_column(scope, fixed),
            LeafContent::Overflow(scope) | LeafContent::Attr(scope, _, AttributeType::Other) => {
                let texts = self.texts[at].as_ref().ok_or(Error::Layout(
                    "the values of a JSON column were not encoded before writing",
                ))?;
                self.text_column(scope, &texts.codes, &texts.dict)
            }
            LeafContent::Attr(scope, key, AttributeType::String) => {
                let column = self.key_column(scope, key);
                self.text_column(scope, &column.string, &column.strings)
            }
            LeafContent::Attr(scope, key, AttributeType::Int) => {
                let (values, nulls) = self.to_dense(scope, &self.key_column(scope, key).int);
                OutputColumn::Array(Arc::new(Int64Array::new(values.into(), nulls)))
            }
            LeafContent::Attr(scope, key, AttributeType::Float) => {
                let (values, nulls) = self.to_dense(scope, &self.key_column(scope, key).float);
                OutputColumn::Array(Arc::new(Float64Array::new(values.into(), nulls)))
            }
            LeafContent::Attr(scope, key, AttributeType::Bool) => {
                let (values, nulls) = self.to_dense(scope, &self.key_column(scope, key).bool);
                OutputColumn::Array(Arc::new(BooleanArray::new(values.into(), nulls)))
            }
        })
    }

    fn key_column(&self, scope: AttributeScope, key: usize) -> &KeyColumn {
        &scope.attr_table(self.columns).columns[key]
    }

    fn text_column<'d>(
        &self,
        scope: AttributeScope,
        codes: &SparseColumn<u32>,
        dict: &'d Dict,
    ) -> OutputColumn<'d> {
        let (codes, nulls) = self.to_dense(scope, codes);
        OutputColumn::Dictionary(UInt32Array::new(codes.into(), nulls), dict)
    }

    fn parent_id_array(&self) -> ArrayRef {
        let (ids, parents) = (&self.columns.parent_id, &self.columns.parent);
        let is_stored = |row: usize| match parents[row] {
            NO_ROW => ids[row].0 != [0; 8],
            // Store the ID if `parent_row` does not give it, as for the server half of a span that shares its ID with the client.
            parent => self.columns.span_id[parent as usize] != ids[row],
        };
        let bytes = Vec::from_iter(ids.iter().map(|id| id.0)).into_flattened();
        let nulls = NullBuffer::new(BooleanBuffer::collect_bool(ids.len(), is_stored));
        Arc::new(FixedSizeBinaryArray::new(8, bytes.into(), Some(nulls)))
    }

    /// Expands a sparse column of `scope` to one value per span, event or link, plus a null mask for those without a value.
    fn to_dense<T: Copy + Default>(
        &self,
        scope: AttributeScope,
        sparse: &SparseColumn<T>,
    ) -> (Vec<T>, Option<NullBuffer>) {
        let columns = self.columns;
        let (references, length) = match scope {
            AttributeScope::Span => return expand_rows(sparse, columns.len()),
            AttributeScope::Event => return expand_rows(sparse, columns.events.span.len()),
            AttributeScope::Link => return expand_rows(sparse, columns.links.span.len()),
            AttributeScope::Resource => (&columns.resource, columns.resources.service.len()),
            AttributeScope::Instrumentation => (&columns.scope, columns.scopes.name.len()),
        };
        let mut table = vec![None; length];
        for (row, value) in sparse.iter() {
            table[row as usize] = Some(value);
        }
        let values = || references.iter().map(|row| table[*row as usize]);
        let nulls = values().map(|value| value.is_some()).collect();
        (
            values().map(Option::unwrap_or_default).collect(),
            Some(nulls),
        )
    }

    fn fixed_column(&self, scope: AttributeScope, fixed: &FixedColumn) -> OutputColumn<'_> {
        let columns = self.columns;
        let array: ArrayRef = match &fixed.source {
            ColumnSource::OfTrace => {
                let traces = columns.trace.iter();
                id_array(traces.map(|trace| columns.traces.id[*trace as usize].0))
            }
            ColumnSource::TraceIds(ids) => id_array((ids.of)(columns).iter().map(|id| id.0)),
            ColumnSource::SpanIds(ids) => id_array((ids.of)(columns).iter().map(|id| id.0)),
            ColumnSource::ParentIds => self.parent_id_array(),
            ColumnSource::ParentRows => parent_row_array(columns),
            ColumnSource::U8(values) => Arc::new(UInt8Array::from((values.of)(columns).to_vec())),
            ColumnSource::U64(values) => Arc::new(UInt64Array::from((values.of)(columns).to_vec())),
            ColumnSource::Rows(rows, _) => Arc::new(UInt32Array::from((rows.of)(columns).to_vec())),
            ColumnSource::Numbers(values) => {
                let (values, nulls) = self.to_dense(scope, (values.of)(columns));
                Arc::new(UInt32Array::new(values.into(), nulls))
            }
            ColumnSource::Names(codes, dict) => {
                let codes = UInt32Array::from((codes.of)(columns).to_vec());
                return OutputColumn::Dictionary(codes, (dict.of)(columns));
            }
            ColumnSource::OfScope(codes, dict) => {
                let (scopes, codes) = (columns.scope.iter(), (codes.of)(columns));
                let codes: Vec<u32> = scopes.map(|row| codes[*row as usize]).collect();
                return OutputColumn::Dictionary(UInt32Array::from(codes), (dict.of)(columns));
            }
            ColumnSource::Texts(codes, dict) => {
                return self.text_column(scope, (codes.of)(columns), (dict.of)(columns));
            }
        };
        OutputColumn::Array(array)
    }
}

/// Records which rows of one leaf column in a row group are non-null.
pub(crate) struct LeafNullMask {
    nulls: Option<NullBuffer>,
    /// For a leaf inside a list, the offset of each row's first element.
    elements: Option<OffsetBuffer<i32>>,
}

impl LeafNullMask {
    /// Whether any of `rows` has a non-null value.
    pub(crate) fn has_value_in(&self, rows: Range<usize>) -> bool {
        let elements = match &self.elements {
            None => rows,
            Some(offsets) => {
                let end = |row: usize| usize::try_from(offsets[row]).unwrap_or(0);
                end(rows.start)..end(rows.end)
            }
        };
        let length = elements.len();
        match &self.nulls {
            None => length > 0,
            Some(nulls) => nulls.slice(elements.start, length).null_count() < length,
        }
    }
}

fn id_array<const N: usize>(ids: impl Iterator<Item = [u8; N]>) -> ArrayRef {
    let bytes = Vec::from_iter(ids).into_flattened();
    let length = i32::try_from(N).expect("ids are short");
    Arc::new(FixedSizeBinaryArray::new(length, bytes.into(), None))
}

/// Builds the `parent_row` column: the position of each span's parent within its trace, or null if the parent is not in the block.
fn parent_row_array(columns: &SpanColumns) -> ArrayRef {
    let mut first = 0;
    let parents = (0_u32..).take(columns.len()).map(|row| {
        let at = row as usize;
        if row > 0 && columns.trace[at] != columns.trace[at - 1] {
            first = row;
        }
        match columns.parent[at] {
            NO_ROW => None,
            parent => Some(parent - first),
        }
    });
    Arc::new(parents.collect::<UInt32Array>())
}

/// The values of one column, ready to be written to the Parquet file.
pub(crate) enum OutputColumn<'a> {
    /// A text column, as one nullable code per row and the dictionary of the codes.
    Dictionary(UInt32Array, &'a Dict),
    Array(ArrayRef),
}

impl OutputColumn<'_> {
    fn nulls(&self) -> Option<&NullBuffer> {
        match self {
            Self::Dictionary(codes, _) => codes.nulls(),
            Self::Array(array) => array.nulls(),
        }
    }

    fn into_array(self, name: &str) -> Result<ArrayRef, Error> {
        let (codes, dict) = match self {
            Self::Dictionary(codes, dict) => (codes, dict),
            Self::Array(array) => return Ok(array),
        };
        let mut offsets = Vec::with_capacity(dict.len() + 1);
        let mut bytes = Vec::with_capacity(dict.iter().map(<[u8]>::len).sum());
        offsets.push(0_i32);
        for value in dict.iter() {
            bytes.extend_from_slice(value);
            let end = i32::try_from(bytes.len());
            offsets.push(end.map_err(|_| Error::TooLarge("the strings of a column exceed 2 GiB"))?);
        }
        let values = StringArray::try_new(OffsetBuffer::new(offsets.into()), bytes.into(), None)
            .map_err(|_| Error::NotText(name.to_owned()))?;
        let keys = codes.values().iter().map(|code| code.cast_signed());
        let keys = Int32Array::new(keys.collect(), codes.nulls().cloned());
        let array = DictionaryArray::try_new(keys, Arc::new(values))
            .map_err(|error| Error::Encode(error.into()))?;
        Ok(Arc::new(array))
    }
}

fn expand_rows<T: Copy + Default>(
    sparse: &SparseColumn<T>,
    length: usize,
) -> (Vec<T>, Option<NullBuffer>) {
    if sparse.len() == length {
        return (sparse.values.clone(), None);
    }
    let mut values = vec![T::default(); length];
    let mut present = BooleanBufferBuilder::new(length);
    present.append_n(length, false);
    for (row, value) in sparse.iter() {
        values[row as usize] = value;
        present.set_bit(row as usize, true);
    }
    (values, Some(NullBuffer::new(present.finish())))
}
