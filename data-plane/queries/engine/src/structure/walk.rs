//! Evaluates structural operators on split spansets. Each span walks up its own ancestors, because
//! the paths of several spansets may pass through the same parent.

use takt_traceql::{SpanRelation, StructuralOpMode};

use super::{SiblingGroup, SpanRelationEvaluator, inverse_relation};
use crate::bitmap::Bitmap;
use crate::guard::EvalAborted;

pub(super) fn related_rows(
    tree: &SpanRelationEvaluator<'_, '_>,
    relation: SpanRelation,
    mode: StructuralOpMode,
    left: &Bitmap,
    right: &Bitmap,
) -> Result<Bitmap, EvalAborted> {
    let mut holding = related_right_rows(tree, relation, left, right)?;
    if mode == StructuralOpMode::Union {
        holding.or(&related_right_rows(
            tree,
            inverse_relation(relation),
            right,
            left,
        )?);
    }
    Ok(holding)
}

fn related_right_rows(
    tree: &SpanRelationEvaluator<'_, '_>,
    relation: SpanRelation,
    left: &Bitmap,
    right: &Bitmap,
) -> Result<Bitmap, EvalAborted> {
    let mut holding = tree.search.empty_bitmap();
    let guard = &tree.search.guard;
    match relation {
        SpanRelation::Child | SpanRelation::Descendant => {
            guard.for_each(right.iter(), |row| {
                if ancestors_in_spanset(tree, row, relation == SpanRelation::Child)
                    .any(|above| left.contains(above))
                {
                    holding.insert(row);
                }
            })?;
        }
        SpanRelation::Parent | SpanRelation::Ancestor => {
            guard.for_each(left.iter(), |row| {
                ancestors_in_spanset(tree, row, relation == SpanRelation::Parent)
                    .filter(|above| right.contains(*above))
                    .for_each(|above| holding.insert(above));
            })?;
        }
        SpanRelation::Sibling => return siblings(tree, left, right),
    }
    Ok(holding)
}

/// Returns the ancestors of `row` that are in its spanset. With `only_next`, only the direct parent
/// is considered.
fn ancestors_in_spanset(
    tree: &SpanRelationEvaluator<'_, '_>,
    row: u32,
    only_next: bool,
) -> impl Iterator<Item = u32> {
    let set = tree.sets.set_of[row as usize];
    let max = if only_next { 1 } else { usize::MAX };
    std::iter::successors(tree.parent(row), move |row| tree.parent(*row))
        .take(max)
        .filter(move |above| {
            tree.sets.rows.contains(*above) && tree.sets.set_of[*above as usize] == set
        })
}

fn siblings(
    tree: &SpanRelationEvaluator<'_, '_>,
    left: &Bitmap,
    right: &Bitmap,
) -> Result<Bitmap, EvalAborted> {
    let guard = &tree.search.guard;
    let key = |row: u32| Some((tree.sibling_group(row)?, tree.sets.set_of[row as usize]));
    let mut families: Vec<(SiblingGroup, u32)> = Vec::new();
    guard.for_each(left.iter(), |row| families.extend(key(row)))?;
    families.sort_unstable();
    guard.filter(right, |row| {
        let Some(key) = key(row) else { return false };
        let first = families.partition_point(|other| *other < key);
        let others = families[first..].iter().take_while(|other| **other == key);
        others.take(2).count() > usize::from(left.contains(row))
    })
}
