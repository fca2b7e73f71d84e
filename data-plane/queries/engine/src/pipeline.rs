//! Compiles a pipeline into steps, and runs the steps on spansets.

use takt_traceql::{
    Aggregate, Expr, Pipeline, ScalarExpr, ScalarFilter, SpanRelation, SpansetExpr as Tree,
    SpansetOp, Stage, StructuralOpMode,
};

use crate::bitmap::Bitmap;
use crate::evaluator::{ColumnEvaluator, EventOrLinkConditions};
use crate::guard::EvalAborted;
use crate::plan::{self, FilterNode};
use crate::spansets::SpansetTable;
use crate::structure::eval_relation;
use crate::{aggregate, group};

#[derive(Debug, Clone)]
pub(crate) enum PipelineStep {
    /// Keeps some spans of each spanset.
    Spans(SpansetOperand),
    /// Keeps the spansets that satisfy a comparison, such as `count() > 1`.
    Scalar(ScalarFilter),
    By(Expr),
    Coalesce,
}

/// An expression that selects a subset of the spans of each spanset.
#[derive(Debug, Clone)]
pub(crate) enum SpansetOperand {
    Filter(FilterNode),
    /// Selects all spans of the spansets in which no span matches the filter.
    Without(FilterNode),
    Steps(Vec<PipelineStep>),
    /// Selects the spans of all operands, in the spansets where every operand selects a span and no
    /// span matches a filter in `without`.
    And {
        operands: Vec<SpansetOperand>,
        without: Vec<FilterNode>,
    },
    Or(Vec<SpansetOperand>),
    Structural {
        relation: SpanRelation,
        mode: StructuralOpMode,
        sides: Box<(SpansetOperand, SpansetOperand)>,
    },
}

pub(crate) fn compile_steps(pipeline: &Pipeline) -> Vec<PipelineStep> {
    let mut steps = Vec::new();
    for stage in &pipeline.stages {
        match stage {
            Stage::Spansets(Tree::Pipeline(inner)) => steps.extend(compile_steps(inner)),
            Stage::Spansets(tree) => steps.push(PipelineStep::Spans(compile_operand(tree))),
            Stage::Scalar(filter) => steps.push(PipelineStep::Scalar(filter.clone())),
            Stage::By(expr) => steps.push(PipelineStep::By(expr.clone())),
            Stage::Coalesce => steps.push(PipelineStep::Coalesce),
            // `select` adds fields to the result, but does not change which spans match.
            Stage::Select(_) => {}
        }
    }
    steps
}

fn compile_operand(tree: &Tree) -> SpansetOperand {
    match tree {
        Tree::Filter(filter) => SpansetOperand::Filter(plan::compile_filter(filter)),
        Tree::Without(filter) => SpansetOperand::Without(plan::compile_filter(filter)),
        Tree::Pipeline(pipeline) => match pipeline.stages.as_slice() {
            [Stage::Spansets(alone)] => compile_operand(alone),
            _ => SpansetOperand::Steps(compile_steps(pipeline)),
        },
        Tree::Binary { op, left, right } => match op {
            SpansetOp::And => compile_and(compile_operand(left), compile_operand(right)),
            SpansetOp::Or => compile_or(compile_operand(left), compile_operand(right)),
            SpansetOp::Structural { relation, mode } => SpansetOperand::Structural {
                relation: *relation,
                mode: *mode,
                sides: Box::new((compile_operand(left), compile_operand(right))),
            },
        },
    }
}

/// Flattens `&&` into one list, cheapest operand first, so that an empty result skips the rest.
fn compile_and(left: SpansetOperand, right: SpansetOperand) -> SpansetOperand {
    let (mut operands, mut without) = (Vec::new(), Vec::new());
    for side in [left, right] {
        match side {
            SpansetOperand::And {
                operands: inner,
                without: none,
            } => {
                operands.extend(inner);
                without.extend(none);
            }
            SpansetOperand::Without(node) => without.push(node),
            other => operands.push(other),
        }
    }
    operands.sort_by_key(cost);
    SpansetOperand::And { operands, without }
}

fn compile_or(left: SpansetOperand, right: SpansetOperand) -> SpansetOperand {
    let mut operands = Vec::new();
    for side in [left, right] {
        match side {
            SpansetOperand::Or(inner) => operands.extend(inner),
            other => operands.push(other),
        }
    }
    SpansetOperand::Or(operands)
}

fn cost(operand: &SpansetOperand) -> u8 {
    match operand {
        SpansetOperand::Filter(node) | SpansetOperand::Without(node) => plan::cost(node),
        SpansetOperand::Steps(_) => 9,
        SpansetOperand::And { operands, .. } | SpansetOperand::Or(operands) => {
            operands.iter().map(cost).max().unwrap_or_default()
        }
        SpansetOperand::Structural { sides, .. } => cost(&sides.0).max(cost(&sides.1)),
    }
}

/// Whether the steps are known to match nothing, regardless of the data.
pub(crate) fn never_matches(steps: &[PipelineStep]) -> bool {
    steps.iter().any(|step| match step {
        PipelineStep::Spans(operand) => operand.never_matches(),
        PipelineStep::Scalar(_) | PipelineStep::By(_) | PipelineStep::Coalesce => false,
    })
}

/// Whether a trace may have several spansets after these steps.
pub(crate) fn may_yield_multiple_spansets(steps: &[PipelineStep]) -> bool {
    let last = steps
        .iter()
        .rev()
        .find(|step| matches!(step, PipelineStep::By(_) | PipelineStep::Coalesce));
    matches!(last, Some(PipelineStep::By(_)))
}

impl SpansetOperand {
    fn never_matches(&self) -> bool {
        match self {
            Self::Filter(node) => plan::never_matches(node),
            Self::Without(_) => false,
            Self::Steps(steps) => never_matches(steps),
            Self::And { operands, .. } => operands.iter().any(Self::never_matches),
            Self::Or(operands) => operands.iter().all(Self::never_matches),
            Self::Structural { mode, sides, .. } => {
                sides.1.never_matches()
                    || (*mode != StructuralOpMode::Unrelated && sides.0.never_matches())
            }
        }
    }

    /// Whether an operand of a structural operator may yield several spansets per trace. The
    /// operator is not defined for that case.
    pub(crate) fn has_multi_spanset_operand(&self) -> bool {
        let splits =
            |side: &Self| matches!(side, Self::Steps(steps) if may_yield_multiple_spansets(steps));
        match self {
            Self::Filter(_) | Self::Without(_) => false,
            Self::Steps(steps) => has_multi_spanset_operand(steps),
            Self::And { operands, .. } | Self::Or(operands) => {
                operands.iter().any(Self::has_multi_spanset_operand)
            }
            Self::Structural { sides, .. } => [&sides.0, &sides.1]
                .into_iter()
                .any(|side| splits(side) || side.has_multi_spanset_operand()),
        }
    }
}

pub(crate) fn has_multi_spanset_operand(steps: &[PipelineStep]) -> bool {
    steps.iter().any(|step| match step {
        PipelineStep::Spans(operand) => operand.has_multi_spanset_operand(),
        PipelineStep::Scalar(_) | PipelineStep::By(_) | PipelineStep::Coalesce => false,
    })
}

/// Runs `steps` in order. `coalesce()` regroups the remaining rows into the spansets of `sets`.
pub(crate) fn run_steps<'a>(
    search: &ColumnEvaluator<'a>,
    steps: &[PipelineStep],
    sets: SpansetTable<'a>,
) -> Result<SpansetTable<'a>, EvalAborted> {
    let mut original = sets.with_rows(Bitmap::zeros(0));
    original.attributes.clear();
    let mut sets = sets;
    if let Some(PipelineStep::Spans(SpansetOperand::Filter(node))) = steps.first() {
        sets.child_filters = EventOrLinkConditions::from_filter(node).into();
    }
    for step in steps {
        if sets.rows.is_empty() {
            break;
        }
        match step {
            PipelineStep::Spans(operand) => sets.rows = search.eval_operand(operand, &sets)?,
            PipelineStep::Scalar(filter) => {
                aggregate::retain_matching_spansets(search, filter, &mut sets)?
            }
            PipelineStep::By(expr) => sets = group::group_by(search, expr, &sets)?,
            PipelineStep::Coalesce => {
                sets = SpansetTable {
                    child_filters: sets.child_filters,
                    ..original.with_rows(sets.rows)
                };
            }
        }
    }
    Ok(sets)
}

impl<'a> ColumnEvaluator<'a> {
    /// Returns the spans of `sets` that `operand` selects.
    fn eval_operand(
        &self,
        operand: &SpansetOperand,
        sets: &SpansetTable<'a>,
    ) -> Result<Bitmap, EvalAborted> {
        match operand {
            SpansetOperand::Filter(node) => self.eval_filter(node, &sets.rows),
            SpansetOperand::Without(node) => {
                self.eval_no_span_matches(std::slice::from_ref(node), sets)
            }
            SpansetOperand::Steps(steps) => Ok(run_steps(self, steps, sets.clone())?.rows),
            SpansetOperand::And { operands, without } => self.eval_and(operands, without, sets),
            SpansetOperand::Or(operands) => {
                let mut rows = self.empty_bitmap();
                for operand in operands {
                    rows.or(&self.eval_operand(operand, sets)?);
                }
                Ok(rows)
            }
            SpansetOperand::Structural {
                relation,
                mode,
                sides,
            } => self.eval_structural((*relation, *mode), sides, sets),
        }
    }

    /// Returns all spans of the spansets in which no span matches any of `nodes`.
    fn eval_no_span_matches(
        &self,
        nodes: &[FilterNode],
        sets: &SpansetTable<'a>,
    ) -> Result<Bitmap, EvalAborted> {
        let mut rows = sets.rows.clone();
        for node in nodes {
            let matching = self.eval_filter(node, &rows)?;
            let with = sets.sets_containing(&matching, self)?;
            let mut without = Bitmap::ones(sets.count);
            without.subtract(&with);
            rows = sets.rows_in_sets(&rows, &without, self)?;
        }
        Ok(rows)
    }

    fn eval_and(
        &self,
        operands: &[SpansetOperand],
        without: &[FilterNode],
        sets: &SpansetTable<'a>,
    ) -> Result<Bitmap, EvalAborted> {
        let mut left = sets.with_rows(self.eval_no_span_matches(without, sets)?);
        if operands.is_empty() {
            return Ok(left.rows);
        }
        let mut rows = self.empty_bitmap();
        for operand in operands {
            let found = self.eval_operand(operand, &left)?;
            if found.is_empty() {
                return Ok(found);
            }
            let with = sets.sets_containing(&found, self)?;
            left.rows = sets.rows_in_sets(&left.rows, &with, self)?;
            rows.or(&found);
        }
        rows.and(&left.rows);
        Ok(rows)
    }

    fn eval_structural(
        &self,
        (relation, mode): (SpanRelation, StructuralOpMode),
        sides: &(SpansetOperand, SpansetOperand),
        sets: &SpansetTable<'a>,
    ) -> Result<Bitmap, EvalAborted> {
        let (left, right) = sides;
        // An empty right side always gives an empty result. So does an empty left side, unless the
        // operator is negated.
        let left_first = mode != StructuralOpMode::Unrelated && cost(left) <= cost(right);
        let (left, right) = if left_first {
            let left = self.eval_operand(left, sets)?;
            if left.is_empty() {
                return Ok(left);
            }
            let right = self.eval_operand(right, sets)?;
            (left, right)
        } else {
            let right = self.eval_operand(right, sets)?;
            if right.is_empty() {
                return Ok(right);
            }
            (self.eval_operand(left, sets)?, right)
        };
        eval_relation(self, sets, (relation, mode), &left, &right)
    }
}

/// Calls `visit` with every aggregate, from left to right.
pub(crate) fn for_each_aggregate<'s>(
    scalar: &'s ScalarExpr,
    visit: &mut impl FnMut(&'s Aggregate),
) {
    match scalar {
        ScalarExpr::Static(_) => {}
        ScalarExpr::Aggregate(aggregate) => visit(aggregate),
        ScalarExpr::Binary { left, right, .. } => {
            for_each_aggregate(left, visit);
            for_each_aggregate(right, visit);
        }
    }
}

/// Returns the expression that an aggregate applies to, or `None` for `count()`.
pub(crate) fn aggregate_argument(aggregate: &Aggregate) -> Option<&Expr> {
    match aggregate {
        Aggregate::Count => None,
        Aggregate::Max(expr)
        | Aggregate::Min(expr)
        | Aggregate::Avg(expr)
        | Aggregate::Sum(expr) => Some(expr),
    }
}
