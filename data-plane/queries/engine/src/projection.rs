//! Determines which columns a query needs to read.

use std::collections::BTreeSet;

use takt_trace::{Column, Projection, services};
use takt_traceql::{Field, FieldKind, Filter, Intrinsic, Scope, SpanRelation};

use crate::pipeline::{PipelineStep, SpansetOperand, aggregate_argument, for_each_aggregate};
use crate::plan::{FilterNode, compile_filter};
use crate::result_fields::ResultFields;

/// Returns the columns needed to evaluate a filter on its own, as the tag functions do.
#[must_use]
pub fn predicate_columns(filter: &Filter) -> Projection {
    let mut columns = BTreeSet::new();
    add_node(&compile_filter(filter), &mut columns);
    Projection::Only(columns)
}

/// Returns the columns that the steps of a pipeline read.
pub(crate) fn step_columns(steps: &[PipelineStep]) -> Projection {
    let mut columns = BTreeSet::new();
    add_steps(steps, &mut columns);
    Projection::Only(columns)
}

/// Returns the columns that identify and show the spans that a pipeline has found.
pub(crate) fn hit_columns(result_fields: &ResultFields) -> Projection {
    let mut columns = BTreeSet::from([
        Column::SpanId,
        Column::Start,
        Column::Duration,
        Column::Kind,
    ]);
    result_fields.for_each_field(&mut |field| add_field(field, &mut columns));
    Projection::Only(columns)
}

/// Returns the columns that [`crate::tag_values`] reads for `field` and `filter`.
#[must_use]
pub fn tag_columns(field: &Field, filter: Option<&Filter>) -> Projection {
    let mut columns = BTreeSet::new();
    add_field(field, &mut columns);
    let own = Projection::Only(columns);
    match filter {
        Some(filter) => own.union(predicate_columns(filter)),
        None => own,
    }
}

fn add_steps(steps: &[PipelineStep], columns: &mut BTreeSet<Column>) {
    for step in steps {
        match step {
            PipelineStep::Spans(operand) => add_operand(operand, columns),
            PipelineStep::Scalar(filter) => {
                for side in [&filter.left, &filter.right] {
                    for_each_aggregate(side, &mut |aggregate| {
                        if let Some(expr) = aggregate_argument(aggregate) {
                            expr.for_each_field(&mut |field| add_field(field, columns));
                        }
                    });
                }
            }
            PipelineStep::By(expr) => expr.for_each_field(&mut |field| add_field(field, columns)),
            PipelineStep::Coalesce => {}
        }
    }
}

fn add_operand(operand: &SpansetOperand, columns: &mut BTreeSet<Column>) {
    match operand {
        SpansetOperand::Filter(node) | SpansetOperand::Without(node) => add_node(node, columns),
        SpansetOperand::Steps(steps) => add_steps(steps, columns),
        SpansetOperand::And { operands, without } => {
            operands.iter().for_each(|o| add_operand(o, columns));
            without.iter().for_each(|node| add_node(node, columns));
        }
        SpansetOperand::Or(operands) => operands.iter().for_each(|o| add_operand(o, columns)),
        SpansetOperand::Structural {
            relation, sides, ..
        } => {
            columns.insert(Column::Parent);
            if *relation == SpanRelation::Sibling {
                columns.insert(Column::ParentId);
            }
            add_operand(&sides.0, columns);
            add_operand(&sides.1, columns);
        }
    }
}

fn add_node(node: &FilterNode, columns: &mut BTreeSet<Column>) {
    match node {
        FilterNode::Const(_) => {}
        FilterNode::Leaf(leaf) if leaf.matches_only_roots() => {
            columns.insert(Column::IsRoot);
            if leaf.field.parent {
                columns.insert(Column::Parent);
            }
        }
        FilterNode::Leaf(leaf) => add_field(&leaf.field, columns),
        FilterNode::SameChild(_, nodes) | FilterNode::And(nodes) | FilterNode::Or(nodes) => {
            nodes.iter().for_each(|node| add_node(node, columns));
        }
        FilterNode::Not(node) => add_node(node, columns),
        FilterNode::RowByRow(expr) => expr.for_each_field(&mut |field| add_field(field, columns)),
    }
}

fn add_field(field: &Field, columns: &mut BTreeSet<Column>) {
    if field.parent {
        columns.insert(Column::Parent);
    }
    match &field.kind {
        FieldKind::Attribute(scope, key) => add_attribute(*scope, key, columns),
        FieldKind::Intrinsic(intrinsic) => {
            columns.extend(intrinsic_columns(*intrinsic).iter().cloned());
            if *intrinsic == Intrinsic::ErrorGroup
                && let Projection::Only(model) =
                    services::columns().union(services::error_columns())
            {
                columns.extend(model);
            }
        }
    }
}

fn add_attribute(scope: Scope, key: &str, columns: &mut BTreeSet<Column>) {
    let key = || key.to_owned();
    match scope {
        Scope::Any => columns.extend([
            Column::Attr(key()),
            Column::Resource,
            Column::Scope,
            Column::Events,
            Column::EventAttr(key()),
            Column::Links,
            Column::LinkAttr(key()),
        ]),
        Scope::Span => columns.extend([Column::Attr(key())]),
        Scope::Resource => columns.extend([Column::Resource]),
        Scope::Instrumentation => columns.extend([Column::Scope]),
        Scope::Event => columns.extend([Column::Events, Column::EventAttr(key())]),
        Scope::Link => columns.extend([Column::Links, Column::LinkAttr(key())]),
    }
}

fn intrinsic_columns(intrinsic: Intrinsic) -> &'static [Column] {
    match intrinsic {
        Intrinsic::Duration => &[Column::Duration],
        Intrinsic::Name | Intrinsic::TraceRootName => &[Column::Name],
        Intrinsic::Status => &[Column::Status],
        Intrinsic::StatusMessage => &[Column::StatusMessage],
        Intrinsic::Kind => &[Column::Kind],
        Intrinsic::SpanId => &[Column::SpanId],
        Intrinsic::ParentId => &[Column::ParentId],
        Intrinsic::ChildCount | Intrinsic::ErrorGroup => {
            &[Column::Parent, Column::ParentId, Column::SpanId]
        }
        Intrinsic::NestedSetLeft | Intrinsic::NestedSetRight | Intrinsic::NestedSetParent => &[
            Column::Parent,
            Column::ParentId,
            Column::SpanId,
            Column::Start,
        ],
        Intrinsic::TraceId | Intrinsic::TraceDuration => &[],
        Intrinsic::TraceRootService => &[Column::Resource],
        Intrinsic::EventName => &[Column::Events],
        Intrinsic::EventTimeSinceStart => &[Column::Events, Column::Start],
        Intrinsic::LinkTraceId | Intrinsic::LinkSpanId => &[Column::Links],
        Intrinsic::InstrumentationName | Intrinsic::InstrumentationVersion => &[Column::Scope],
        Intrinsic::AnyAttribute => &[
            Column::Attrs,
            Column::Resource,
            Column::Scope,
            Column::Events,
            Column::EventAttrs,
            Column::Links,
            Column::LinkAttrs,
        ],
    }
}
