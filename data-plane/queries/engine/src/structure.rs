//! Evaluates structural operators, which test how the spans of one trace are related.

mod order;
mod walk;

use takt_trace::NO_ROW;
use takt_traceql::{SpanRelation, StructuralOpMode};

use crate::bitmap::Bitmap;
use crate::evaluator::ColumnEvaluator;
use crate::guard::EvalAborted;
use crate::spansets::SpansetTable;
use order::TopologicalOrder;

/// Returns the rows that a structural operator selects. `left` and `right` are rows of `sets`. Only
/// spans of the same spanset count as related.
pub(crate) fn eval_relation(
    search: &ColumnEvaluator<'_>,
    sets: &SpansetTable<'_>,
    (relation, mode): (SpanRelation, StructuralOpMode),
    left: &Bitmap,
    right: &Bitmap,
) -> Result<Bitmap, EvalAborted> {
    let columns = search.columns;
    let mut traces = traces_containing(search, left)?;
    traces.and(&traces_containing(search, right)?);
    let in_both = |rows: &Bitmap| {
        let trace = |row: u32| columns.trace[row as usize];
        search.filter(rows, |row| traces.contains(trace(row)))
    };
    let (both_left, both_right) = (in_both(left)?, in_both(right)?);
    let family = &search.reader.parent_lookup;
    search.guard.reserve_bytes(family.parent_lookup_bytes())?;
    let mut related = family.with_parent_rows(traces.iter(), |parents| {
        let mut tree = SpanRelationEvaluator {
            search,
            parents,
            sets,
            order: TopologicalOrder::Unknown,
        };
        if sets.split {
            return walk::related_rows(&tree, relation, mode, &both_left, &both_right);
        }
        if matches!(relation, SpanRelation::Descendant | SpanRelation::Ancestor) {
            tree.order = TopologicalOrder::new(columns, &traces, parents, &search.guard)?;
        }
        let mut related = tree.related_rows(relation, &both_left, &both_right)?;
        if mode == StructuralOpMode::Union {
            related.or(&tree.related_rows(inverse_relation(relation), &both_right, &both_left)?);
        }
        Ok(related)
    })?;
    if mode == StructuralOpMode::Unrelated {
        let mut none = right.clone();
        none.subtract(&related);
        related = none;
    }
    Ok(related)
}

/// Returns the relation with its two sides swapped.
fn inverse_relation(relation: SpanRelation) -> SpanRelation {
    match relation {
        SpanRelation::Child => SpanRelation::Parent,
        SpanRelation::Parent => SpanRelation::Child,
        SpanRelation::Descendant => SpanRelation::Ancestor,
        SpanRelation::Ancestor => SpanRelation::Descendant,
        SpanRelation::Sibling => SpanRelation::Sibling,
    }
}

fn traces_containing(search: &ColumnEvaluator<'_>, rows: &Bitmap) -> Result<Bitmap, EvalAborted> {
    let columns = search.columns;
    let mut traces = Bitmap::zeros(columns.traces.len());
    if columns.clustered {
        // A trace's rows are contiguous, so skip to the next trace after the first row found.
        let mut next = rows.next_set_bit(0);
        while let Some(row) = next {
            let trace = columns.trace[row as usize];
            traces.insert(trace);
            next = rows.next_set_bit(columns.traces.last_row[trace as usize] + 1);
        }
        return Ok(traces);
    }
    search.guard.for_each(rows.iter(), |row| {
        traces.insert(columns.trace[row as usize]);
    })?;
    Ok(traces)
}

/// Evaluates relations between spans, using the parent rows of the traces involved.
struct SpanRelationEvaluator<'t, 'a> {
    search: &'t ColumnEvaluator<'a>,
    parents: &'t [u32],
    sets: &'t SpansetTable<'t>,
    order: TopologicalOrder,
}

impl SpanRelationEvaluator<'_, '_> {
    fn parent(&self, row: u32) -> Option<u32> {
        Some(self.parents[row as usize]).filter(|parent| *parent != NO_ROW)
    }

    /// Returns the rows of `right` that have `relation` to any row of `left`.
    fn related_rows(
        &self,
        relation: SpanRelation,
        left: &Bitmap,
        right: &Bitmap,
    ) -> Result<Bitmap, EvalAborted> {
        let mut related = match relation {
            SpanRelation::Child => {
                return self.search.filter(right, |row| {
                    self.parent(row).is_some_and(|parent| left.contains(parent))
                });
            }
            SpanRelation::Sibling => return self.siblings(left, right),
            SpanRelation::Parent => self.parents_of(left)?,
            SpanRelation::Descendant => self.order.descendants(self, left)?,
            SpanRelation::Ancestor => self.order.ancestors(self, left)?,
        };
        related.and(right);
        Ok(related)
    }

    fn parents_of(&self, rows: &Bitmap) -> Result<Bitmap, EvalAborted> {
        let mut parents = self.search.empty_bitmap();
        self.search.guard.for_each(rows.iter(), |row| {
            if let Some(parent) = self.parent(row) {
                parents.insert(parent);
            }
        })?;
        Ok(parents)
    }

    /// Returns the rows of `right` that share their parent with another row in `left`. The roots of
    /// one trace are also siblings.
    fn siblings(&self, left: &Bitmap, right: &Bitmap) -> Result<Bitmap, EvalAborted> {
        let columns = self.search.columns;
        let (mut below_parents, mut roots) = (
            ZeroOneManyCounts::new(columns.len()),
            ZeroOneManyCounts::new(columns.traces.len()),
        );
        self.search
            .guard
            .for_each(left.iter(), |row| match self.sibling_group(row) {
                Some(SiblingGroup::ChildrenOf(parent)) => below_parents.add(parent),
                Some(SiblingGroup::Roots(trace)) => roots.add(trace),
                None => {}
            })?;
        self.search.filter(right, |row| {
            let is_left = left.contains(row);
            match self.sibling_group(row) {
                Some(SiblingGroup::ChildrenOf(parent)) => {
                    below_parents.has_other_span(parent, is_left)
                }
                Some(SiblingGroup::Roots(trace)) => roots.has_other_span(trace, is_left),
                None => false,
            }
        })
    }

    /// Returns the group that a span shares with its siblings, or `None` if its parent is missing.
    fn sibling_group(&self, row: u32) -> Option<SiblingGroup> {
        let columns = self.search.columns;
        match self.parent(row) {
            Some(parent) => Some(SiblingGroup::ChildrenOf(parent)),
            None if columns.parent_id[row as usize].is_zero() => {
                Some(SiblingGroup::Roots(columns.trace[row as usize]))
            }
            None => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SiblingGroup {
    ChildrenOf(u32),
    Roots(u32),
}

/// Counters that distinguish only zero, one, and more than one.
struct ZeroOneManyCounts {
    once: Bitmap,
    twice: Bitmap,
}

impl ZeroOneManyCounts {
    fn new(len: usize) -> Self {
        Self {
            once: Bitmap::zeros(len),
            twice: Bitmap::zeros(len),
        }
    }

    fn add(&mut self, at: u32) {
        if self.once.contains(at) {
            self.twice.insert(at);
        }
        self.once.insert(at);
    }

    /// Whether counter `at` includes a span other than the one being tested. `is_counted` says
    /// whether that span was itself counted.
    fn has_other_span(&self, at: u32, is_counted: bool) -> bool {
        if is_counted {
            self.twice.contains(at)
        } else {
            self.once.contains(at)
        }
    }
}
