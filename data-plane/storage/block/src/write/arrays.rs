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
use takt_trace::{Dict, NO_ROW, SpanColumns, SparseColumn};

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
            if self.codings[at] == ColumnEncoding::Dictionary
                && leaves[0].parent_list().is_none()
                && let Some(coded) = self.dictionary_codes(at, &leaves[0])?
            {
                let nulls = coded.codes.nulls().cloned();
                write(field, &OutputColumn::Dictionary(coded))?;
                present.push(LeafNullMask {
                    nulls,
                    elements: None,
                });
                continue;
            }
            let arrays = (at..).zip(leaves);
            let arrays: Result<Vec<ArrayRef>, Error> =
                arrays.map(|(at, leaf)| self.leaf_array(at, leaf)).collect();
            let mut arrays = arrays?;
            let nulls: Vec<_> = arrays.iter().map(|array| array.nulls().cloned()).collect();
            let spans = match leaves[0].parent_list() {
                None => None,
                Some("events") => Some(&self.columns.events.span),
                Some(_) => Some(&self.columns.links.span),
            };
            let (array, elements) = match spans {
                None => (arrays.remove(0), None),
                Some(spans) => {
                    let list = self.list_array(field, spans, arrays)?;
                    let elements = list.offsets().clone();
                    (Arc::new(list) as ArrayRef, Some(elements))
                }
            };
            write(field, &OutputColumn::Array(array))?;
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

    fn leaf_array(&self, at: usize, leaf: &LeafColumn) -> Result<ArrayRef, Error> {
        if let Some(coded) = self.dictionary_codes(at, leaf)? {
            return coded.to_array(&leaf.name);
        }
        match leaf.content {
            LeafContent::Fixed(scope, fixed) => self.fixed_column_array(scope, fixed),
            LeafContent::Attr(scope, key, kind) => self.attribute_array(scope, key, kind),
            LeafContent::Overflow(_) => {
                Err(Error::Layout("a JSON column does not have a string type"))
            }
        }
    }

    /// Returns the dictionary codes of a text column, or `None` if the leaf is not a text column.
    fn dictionary_codes(
        &self,
        at: usize,
        leaf: &LeafColumn,
    ) -> Result<Option<DictionaryColumn<'_>>, Error> {
        let columns = self.columns;
        let all = |codes: &[u32], dict| DictionaryColumn::new((codes.to_vec(), None), dict);
        Ok(Some(match leaf.content {
            LeafContent::Overflow(scope) | LeafContent::Attr(scope, _, AttributeType::Other) => {
                let texts = self.texts[at].as_ref();
                let texts = texts.ok_or(Error::Layout(
                    "the values of a JSON column were not encoded before writing",
                ))?;
                DictionaryColumn::new(self.to_dense(scope, &texts.codes), &texts.dict)
            }
            LeafContent::Attr(scope, key, AttributeType::String) => {
                let column = &attr_table(columns, scope).columns[key];
                DictionaryColumn::new(self.to_dense(scope, &column.string), &column.strings)
            }
            LeafContent::Fixed(scope, fixed) => match &fixed.source {
                ColumnSource::Names(codes, dict) => all((codes.of)(columns), (dict.of)(columns)),
                ColumnSource::OfScope(codes, dict) => {
                    let (scopes, codes) = (columns.scope.iter(), (codes.of)(columns));
                    let codes: Vec<u32> = scopes.map(|row| codes[*row as usize]).collect();
                    DictionaryColumn::new((codes, None), (dict.of)(columns))
                }
                ColumnSource::Texts(codes, dict) => {
                    let codes = self.to_dense(scope, (codes.of)(columns));
                    DictionaryColumn::new(codes, (dict.of)(columns))
                }
                _ => return Ok(None),
            },
            LeafContent::Attr(..) => return Ok(None),
        }))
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

    fn attribute_array(
        &self,
        scope: AttributeScope,
        key: usize,
        kind: AttributeType,
    ) -> Result<ArrayRef, Error> {
        let column = &attr_table(self.columns, scope).columns[key];
        Ok(match kind {
            AttributeType::Int => {
                let (values, nulls) = self.to_dense(scope, &column.int);
                Arc::new(Int64Array::new(values.into(), nulls))
            }
            AttributeType::Float => {
                let (values, nulls) = self.to_dense(scope, &column.float);
                Arc::new(Float64Array::new(values.into(), nulls))
            }
            AttributeType::Bool => {
                let (values, nulls) = self.to_dense(scope, &column.bool);
                Arc::new(BooleanArray::new(values.into(), nulls))
            }
            AttributeType::String | AttributeType::Other => {
                return Err(Error::Layout("a string column has a non-string type"));
            }
        })
    }

    fn fixed_column_array(
        &self,
        scope: AttributeScope,
        fixed: &FixedColumn,
    ) -> Result<ArrayRef, Error> {
        let columns = self.columns;
        Ok(match &fixed.source {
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
            ColumnSource::Names(..) | ColumnSource::OfScope(..) | ColumnSource::Texts(..) => {
                return Err(Error::Layout("a string column has a non-string type"));
            }
        })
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

pub(crate) fn attr_table(columns: &SpanColumns, scope: AttributeScope) -> &takt_trace::AttrTable {
    match scope {
        AttributeScope::Span => &columns.attrs,
        AttributeScope::Resource => &columns.resources.attrs,
        AttributeScope::Instrumentation => &columns.scopes.attrs,
        AttributeScope::Event => &columns.events.attrs,
        AttributeScope::Link => &columns.links.attrs,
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

/// A dictionary-encoded text column, with one nullable code per row.
pub(crate) struct DictionaryColumn<'a> {
    pub(crate) codes: UInt32Array,
    pub(crate) dict: &'a Dict,
}

impl<'a> DictionaryColumn<'a> {
    fn new((codes, nulls): (Vec<u32>, Option<NullBuffer>), dict: &'a Dict) -> Self {
        Self {
            codes: UInt32Array::new(codes.into(), nulls),
            dict,
        }
    }

    fn to_array(&self, name: &str) -> Result<ArrayRef, Error> {
        let mut offsets = Vec::with_capacity(self.dict.len() + 1);
        let mut bytes = Vec::with_capacity(self.dict.iter().map(<[u8]>::len).sum());
        offsets.push(0_i32);
        for value in self.dict.iter() {
            bytes.extend_from_slice(value);
            let end = i32::try_from(bytes.len());
            offsets.push(end.map_err(|_| Error::TooLarge("the strings of a column exceed 2 GiB"))?);
        }
        let values = StringArray::try_new(OffsetBuffer::new(offsets.into()), bytes.into(), None)
            .map_err(|_| Error::NotText(name.to_owned()))?;
        let keys = self.codes.values().iter().map(|code| code.cast_signed());
        let keys = Int32Array::new(keys.collect(), self.codes.nulls().cloned());
        let array = DictionaryArray::try_new(keys, Arc::new(values))
            .map_err(|error| Error::Encode(error.into()))?;
        Ok(Arc::new(array))
    }
}

/// One top-level column of a row group, ready to be written to the Parquet file.
pub(crate) enum OutputColumn<'a> {
    Dictionary(DictionaryColumn<'a>),
    Array(ArrayRef),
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
