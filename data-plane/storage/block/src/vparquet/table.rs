//! Converts traces between nested lists of values and Parquet's definition and repetition levels (Melnik et al., *Dremel*, 2010).

use std::ops::Range;

use bytes::Bytes;
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, DataType};
use parquet::errors::{ParquetError, Result};

use super::schema::{LeafId, ListId, VparquetSchema};

/// A batch of traces as flat value columns plus list offsets. Columns that were not read return empty or zero values.
#[derive(Debug)]
pub(super) struct ShreddedTable<'a> {
    schema: &'a VparquetSchema,
    traces: usize,
    lists: Vec<ListOffsets>,
    leaves: Vec<LeafValues>,
}

#[derive(Debug, Default, Clone)]
struct ListOffsets {
    count: usize,
    /// For each trace, or each item of the enclosing list, the end offset of its items in this list.
    ends: Vec<usize>,
}

#[derive(Debug, Default, Clone)]
struct LeafValues {
    /// The values of a numeric or boolean column, as raw bits.
    numbers: Vec<u64>,
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

#[derive(Debug, Default)]
pub(super) struct DremelLevels {
    definition: Vec<i16>,
    repetition: Vec<i16>,
}

fn range_from_end_offsets(ends: &[usize], at: usize) -> Range<usize> {
    let start = |at: usize| at.checked_sub(1).map_or(0, |before| ends[before]);
    ends.get(at).map_or(0..0, |end| start(at)..*end)
}

impl<'a> ShreddedTable<'a> {
    pub(super) fn new(schema: &'a VparquetSchema, traces: usize) -> Self {
        Self {
            schema,
            traces,
            lists: vec![ListOffsets::default(); schema.lists.len()],
            leaves: vec![LeafValues::default(); schema.leaves.len()],
        }
    }

    /// Returns the indexes of the items in `list` that belong to `owner`, which is a trace or an item of the enclosing list.
    pub(super) fn item_range(&self, list: ListId, owner: usize) -> Range<usize> {
        range_from_end_offsets(&self.lists[list.0].ends, owner)
    }

    pub(super) fn number_at(&self, leaf: LeafId, at: usize) -> u64 {
        self.leaves[leaf.0].numbers.get(at).copied().unwrap_or(0)
    }

    pub(super) fn bytes_at(&self, leaf: LeafId, at: usize) -> &[u8] {
        let values = &self.leaves[leaf.0];
        &values.bytes[range_from_end_offsets(&values.ends, at)]
    }

    /// Records that the next owner (a trace, or an item of the enclosing list) has `count` items in `list`.
    pub(super) fn push_item_count(&mut self, list: ListId, count: usize) {
        let items = &mut self.lists[list.0];
        items.count += count;
        items.ends.push(items.count);
    }

    pub(super) fn push_number(&mut self, leaf: LeafId, number: impl Into<u64>) {
        self.leaves[leaf.0].numbers.push(number.into());
    }

    pub(super) fn push_bytes(&mut self, leaf: LeafId, bytes: &[u8]) {
        let values = &mut self.leaves[leaf.0];
        values.bytes.extend_from_slice(bytes);
        values.ends.push(values.bytes.len());
    }

    /// Reads one column for the table's traces. The first column read from a list sets the list's offsets; later columns must match.
    pub(super) fn read_column(&mut self, leaf: LeafId, column: &mut ColumnReader) -> Result<()> {
        let (mut levels, traces) = (DremelLevels::default(), self.traces);
        let numbers: Vec<u64> = match column {
            ColumnReader::BoolColumnReader(it) => levels.read(it, traces)?.map(u64::from).collect(),
            ColumnReader::Int32ColumnReader(it) => {
                let numbers = levels.read(it, traces)?;
                numbers.map(|it| it.cast_unsigned().into()).collect()
            }
            ColumnReader::Int64ColumnReader(it) => {
                levels.read(it, traces)?.map(i64::cast_unsigned).collect()
            }
            ColumnReader::DoubleColumnReader(it) => {
                levels.read(it, traces)?.map(f64::to_bits).collect()
            }
            ColumnReader::ByteArrayColumnReader(it) => {
                let values = levels.read(it, traces)?;
                values.for_each(|value| self.push_bytes(leaf, value.data()));
                Vec::new()
            }
            _ => return Err(parquet_error("the column has an unsupported type")),
        };
        let mut count = numbers.len().max(self.leaves[leaf.0].ends.len());
        self.leaves[leaf.0].numbers = numbers;
        for list in self.schema.enclosing_lists(leaf) {
            let items = &mut self.lists[list.0];
            if items.ends.is_empty() {
                *items = levels.list_offsets(self.schema.lists[list.0].depth);
            }
            if items.count != count {
                return Err(parquet_error(
                    "the column's item count does not match the other columns of the same list",
                ));
            }
            count = items.ends.len();
        }
        match count == traces {
            true => Ok(()),
            false => Err(parquet_error(
                "the column has fewer rows than its row group",
            )),
        }
    }

    /// Computes the definition and repetition levels of each list, indexed by `ListId`.
    pub(super) fn compute_levels(&self) -> Vec<DremelLevels> {
        let traces = DremelLevels {
            definition: vec![0; self.traces],
            repetition: vec![0; self.traces],
        };
        let mut all = Vec::<DremelLevels>::with_capacity(self.lists.len());
        for (list, items) in self.schema.lists.iter().zip(&self.lists) {
            let owners = list.parent.map_or(&traces, |around| &all[around.0]);
            all.push(owners.child_levels(items, list.depth));
        }
        all
    }

    /// Moves the values of `leaf` to a Parquet column writer. `levels` is the result of [`compute_levels`](Self::compute_levels).
    #[expect(clippy::cast_possible_truncation, reason = "the bits are those of 32")]
    pub(super) fn write_column(
        &mut self,
        leaf: LeafId,
        levels: &[DremelLevels],
        column: &mut ColumnWriter<'_>,
    ) -> Result<usize> {
        let LeafValues {
            numbers,
            bytes,
            ends,
        } = std::mem::take(&mut self.leaves[leaf.0]);
        let list = self.schema.leaves[leaf.0].list;
        let levels = list.map(|list| &levels[list.0]);
        let definition = levels.map(|levels| &levels.definition[..]);
        let repetition = levels.map(|levels| &levels.repetition[..]);
        fn convert_all<T>(numbers: &[u64], convert: impl Fn(u64) -> T) -> Vec<T> {
            numbers.iter().copied().map(convert).collect()
        }
        match column {
            ColumnWriter::BoolColumnWriter(it) => {
                let values = convert_all(&numbers, |bits| bits != 0);
                it.write_batch(&values, definition, repetition)
            }
            ColumnWriter::Int32ColumnWriter(it) => {
                let values = convert_all(&numbers, |bits| bits as i32);
                it.write_batch(&values, definition, repetition)
            }
            ColumnWriter::Int64ColumnWriter(it) => {
                let values = convert_all(&numbers, u64::cast_signed);
                it.write_batch(&values, definition, repetition)
            }
            ColumnWriter::DoubleColumnWriter(it) => {
                let values = convert_all(&numbers, f64::from_bits);
                it.write_batch(&values, definition, repetition)
            }
            ColumnWriter::ByteArrayColumnWriter(it) => {
                let bytes = Bytes::from(bytes);
                let values = (0..ends.len())
                    .map(|at| ByteArray::from(bytes.slice(range_from_end_offsets(&ends, at))));
                it.write_batch(&values.collect::<Vec<_>>(), definition, repetition)
            }
            _ => Err(parquet_error("the column's type does not match the schema")),
        }
    }
}

impl DremelLevels {
    fn read<T: DataType>(
        &mut self,
        column: &mut ColumnReaderImpl<T>,
        traces: usize,
    ) -> Result<std::vec::IntoIter<T::T>> {
        let mut values = Vec::new();
        let (definition, repetition) = (Some(&mut self.definition), Some(&mut self.repetition));
        column.read_records(traces, definition, repetition, &mut values)?;
        Ok(values.into_iter())
    }

    fn pairs(&self) -> impl Iterator<Item = (i16, i16)> {
        self.definition
            .iter()
            .copied()
            .zip(self.repetition.iter().copied())
    }

    /// Reconstructs the offsets of the enclosing list at nesting depth `depth` from a column's levels.
    fn list_offsets(&self, depth: i16) -> ListOffsets {
        let mut items = ListOffsets::default();
        for (definition, repetition) in self.pairs() {
            if repetition < depth && definition >= depth - 1 {
                items.ends.push(items.count);
            }
            if repetition <= depth && definition >= depth {
                items.count += 1;
                if let Some(end) = items.ends.last_mut() {
                    *end = items.count;
                }
            }
        }
        items
    }

    /// Computes the levels of a nested list from its offsets `items`. `self` has the levels of the enclosing list.
    fn child_levels(&self, items: &ListOffsets, depth: i16) -> Self {
        let (mut within, mut owners) = (Self::default(), 0..);
        for (definition, repetition) in self.pairs() {
            let owner = (definition == depth - 1).then(|| owners.next()).flatten();
            let count = owner.map_or(0, |owner| range_from_end_offsets(&items.ends, owner).len());
            within
                .definition
                .push(if count == 0 { definition } else { depth });
            within.repetition.push(repetition);
            let further = std::iter::repeat_n(depth, count.saturating_sub(1));
            within.definition.extend(further.clone());
            within.repetition.extend(further);
        }
        within
    }
}

fn parquet_error(reason: &str) -> ParquetError {
    ParquetError::General(reason.to_owned())
}
