//! Compiles a filter into a tree of bitmap operations, with cheap conditions before costly ones.

use takt_trace::SpanColumns;
use takt_traceql::{BinaryOp, Expr, Field, FieldKind, Filter, Intrinsic, Scope, Static, UnaryOp};

use crate::row::{RowReader, SpanCursor};
use crate::value::Predicate;

/// A test of one field's value, such as a comparison with a literal.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LeafCondition {
    pub(crate) field: Field,
    pub(crate) test: Predicate,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum FilterNode {
    Const(bool),
    Leaf(LeafCondition),
    /// Conditions that the same event, or the same link, must all satisfy.
    SameChild(EventOrLink, Vec<FilterNode>),
    /// A conjunction, with the cheapest operand first.
    And(Vec<FilterNode>),
    Or(Vec<FilterNode>),
    Not(Box<FilterNode>),
    /// An expression that must be evaluated separately for each row.
    RowByRow(Expr),
}

/// A kind of child record, of which a span can have several.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EventOrLink {
    Event,
    Link,
}

impl EventOrLink {
    /// Returns whether `field` belongs to the span's own events or to its links, or `None` if
    /// neither.
    pub(crate) fn for_field(field: &Field) -> Option<Self> {
        if field.parent {
            return None;
        }
        match &field.kind {
            FieldKind::Attribute(Scope::Event, _)
            | FieldKind::Intrinsic(Intrinsic::EventName | Intrinsic::EventTimeSinceStart) => {
                Some(Self::Event)
            }
            FieldKind::Attribute(Scope::Link, _)
            | FieldKind::Intrinsic(Intrinsic::LinkTraceId | Intrinsic::LinkSpanId) => {
                Some(Self::Link)
            }
            _ => None,
        }
    }
}

pub(crate) fn compile_filter(filter: &Filter) -> FilterNode {
    let Some(expr) = &filter.expr else {
        return FilterNode::Const(true);
    };
    let node = compile_condition(expr);
    if is_conjunction_only(expr) {
        group_event_link_conditions(node)
    } else {
        node
    }
}

/// Whether `node` is known to match no span, regardless of the data.
pub(crate) fn never_matches(node: &FilterNode) -> bool {
    match node {
        FilterNode::Const(flag) => !flag,
        FilterNode::And(nodes) => nodes.iter().any(never_matches),
        FilterNode::Or(nodes) => nodes.iter().all(never_matches),
        FilterNode::Leaf(_)
        | FilterNode::SameChild(..)
        | FilterNode::Not(_)
        | FilterNode::RowByRow(_) => false,
    }
}

impl LeafCondition {
    /// Whether the condition matches exactly the root spans, as `nestedSetParent < 0` does.
    pub(crate) fn matches_only_roots(&self) -> bool {
        let of_roots = self.field.kind == FieldKind::Intrinsic(Intrinsic::NestedSetParent);
        // `nestedSetParent` is -1 for roots, and 0 or more for all other spans.
        let below_zero = match &self.test {
            Predicate::Compare(op, literal) => matches!(
                (op, literal),
                (BinaryOp::Lt, Static::Int(0)) | (BinaryOp::Eq | BinaryOp::Le, Static::Int(-1))
            ),
            Predicate::Match { .. }
            | Predicate::OneOf { .. }
            | Predicate::Is(_)
            | Predicate::Exists => false,
        };
        of_roots && below_zero
    }
}

/// Whether `expr` contains no `||` and no `!`. In that case, all its event conditions apply to the
/// same event, and all its link conditions to the same link.
fn is_conjunction_only(expr: &Expr) -> bool {
    match expr {
        Expr::Static(_) | Expr::Field(_) => true,
        Expr::Unary { op, operand } => *op != UnaryOp::Not && is_conjunction_only(operand),
        Expr::Binary { op, left, right } => {
            *op != BinaryOp::Or && is_conjunction_only(left) && is_conjunction_only(right)
        }
        Expr::Match { operand, .. } | Expr::Exists { operand, .. } => is_conjunction_only(operand),
        Expr::In { negated, .. } => *negated,
    }
}

/// Compiles a boolean expression into a node.
pub(crate) fn compile_condition(expr: &Expr) -> FilterNode {
    if let Some(flag) = eval_constant(expr) {
        return FilterNode::Const(flag);
    }
    match expr {
        Expr::Field(field) => bool_leaf(field, true),
        Expr::Static(_)
        | Expr::Unary {
            op: UnaryOp::Neg, ..
        } => FilterNode::Const(false),
        Expr::Unary {
            op: UnaryOp::Not,
            operand,
        } => compile_negation(operand),
        Expr::Binary { op, left, right } => match op {
            BinaryOp::And => FilterNode::And(flatten_chain(*op, left, right)),
            BinaryOp::Or => FilterNode::Or(flatten_chain(*op, left, right)),
            _ => compile_comparison(*op, left, right)
                .unwrap_or_else(|| FilterNode::RowByRow(expr.clone())),
        },
        Expr::Match {
            negated,
            operand,
            pattern,
        } => match operand.as_ref() {
            Expr::Field(field) => leaf_node(
                field,
                Predicate::Match {
                    negated: *negated,
                    pattern: pattern.clone(),
                },
            ),
            _ => FilterNode::RowByRow(expr.clone()),
        },
        Expr::In {
            negated,
            field,
            values,
        } => leaf_node(
            field,
            Predicate::OneOf {
                negated: *negated,
                literals: values.clone(),
            },
        ),
        Expr::Exists { negated, operand } => match operand.as_ref() {
            Expr::Field(field) if *negated => {
                FilterNode::Not(Box::new(leaf_node(field, Predicate::Exists)))
            }
            Expr::Field(field) => leaf_node(field, Predicate::Exists),
            _ => FilterNode::RowByRow(expr.clone()),
        },
    }
}

/// Evaluates a condition that refers to no field. Returns `None` if it refers to one.
fn eval_constant(expr: &Expr) -> Option<bool> {
    let mut named = false;
    expr.for_each_field(&mut |_| named = true);
    let nothing = SpanColumns::default();
    (!named).then(|| RowReader::new(&nothing).is_true(expr, SpanCursor::for_span(0)))
}

fn leaf_node(field: &Field, test: Predicate) -> FilterNode {
    FilterNode::Leaf(LeafCondition {
        field: field.clone(),
        test: pad_id_literals(field, test),
    })
}

/// Converts ID literals to full-length lower-case hex. A query may omit an ID's leading zeros, as
/// search results do.
fn pad_id_literals(field: &Field, test: Predicate) -> Predicate {
    let digits = match field.kind {
        FieldKind::Intrinsic(Intrinsic::TraceId | Intrinsic::LinkTraceId) => 32,
        FieldKind::Intrinsic(Intrinsic::SpanId | Intrinsic::ParentId | Intrinsic::LinkSpanId) => 16,
        _ => return test,
    };
    let whole = |literal| match literal {
        Static::String(id) if !id.is_empty() && id.chars().all(|c| c.is_ascii_hexdigit()) => {
            Static::String(format!("{:0>digits$}", id.to_ascii_lowercase()))
        }
        other => other,
    };
    match test {
        Predicate::Compare(op @ (BinaryOp::Eq | BinaryOp::Ne), literal) => {
            Predicate::Compare(op, whole(literal))
        }
        Predicate::OneOf { negated, literals } => Predicate::OneOf {
            negated,
            literals: literals.into_iter().map(whole).collect(),
        },
        test => test,
    }
}

fn bool_leaf(field: &Field, flag: bool) -> FilterNode {
    leaf_node(field, Predicate::Is(flag))
}

/// Compiles `!operand`. A missing attribute is neither true nor false, so `!.a` matches only if
/// `.a` is false.
fn compile_negation(operand: &Expr) -> FilterNode {
    match strip_negations(operand) {
        Some((field, negations)) => bool_leaf(field, negations % 2 == 1),
        None => FilterNode::Not(Box::new(compile_condition(operand))),
    }
}

/// If `expr` is a field after zero or more `!` operators, returns the field and their number.
pub(crate) fn strip_negations(expr: &Expr) -> Option<(&Field, usize)> {
    match expr {
        Expr::Field(field) => Some((field, 0)),
        Expr::Unary {
            op: UnaryOp::Not,
            operand,
        } => strip_negations(operand).map(|(field, negations)| (field, negations + 1)),
        _ => None,
    }
}

/// Compiles a chain of `&&` or of `||` into its operands. Their order does not affect the result,
/// so the cheapest comes first.
fn flatten_chain(op: BinaryOp, left: &Expr, right: &Expr) -> Vec<FilterNode> {
    let mut nodes = Vec::new();
    let mut next = Some((left, right));
    while let Some((left, right)) = next.take() {
        match (op, compile_condition(right)) {
            // Parentheses around the same operator have no effect.
            (BinaryOp::And, FilterNode::And(inner)) | (BinaryOp::Or, FilterNode::Or(inner)) => {
                nodes.extend(inner);
            }
            (_, node) => nodes.push(node),
        }
        match left {
            Expr::Binary {
                op: inner,
                left,
                right,
            } if *inner == op => next = Some((left, right)),
            left => nodes.push(compile_condition(left)),
        }
    }
    nodes.reverse();
    nodes.sort_by_key(cost);
    nodes
}

/// Compiles a comparison of a field with a literal into a leaf. Returns `None` for other operands.
fn compile_comparison(op: BinaryOp, left: &Expr, right: &Expr) -> Option<FilterNode> {
    match (left, right) {
        (Expr::Field(field), Expr::Static(literal)) => {
            Some(leaf_node(field, Predicate::Compare(op, literal.clone())))
        }
        (Expr::Static(literal), Expr::Field(field)) => Some(leaf_node(
            field,
            Predicate::Compare(op.flipped(), literal.clone()),
        )),
        _ => None,
    }
}

/// Groups the event conditions so that one event must satisfy all of them, and likewise for links.
fn group_event_link_conditions(node: FilterNode) -> FilterNode {
    let conditions = match node {
        FilterNode::And(conditions) => conditions,
        other => vec![other],
    };
    let (mut events, mut links, mut others) = (Vec::new(), Vec::new(), Vec::new());
    for condition in conditions {
        match event_or_link_scope(&condition) {
            Some(EventOrLink::Event) => events.push(condition),
            Some(EventOrLink::Link) => links.push(condition),
            None => others.push(condition),
        }
    }
    for (child, conditions) in [(EventOrLink::Event, events), (EventOrLink::Link, links)] {
        if !conditions.is_empty() {
            others.push(FilterNode::SameChild(child, conditions));
        }
    }
    others.sort_by_key(cost);
    FilterNode::And(others)
}

/// Returns `Event` or `Link` if the condition refers only to event fields or only to link fields.
fn event_or_link_scope(node: &FilterNode) -> Option<EventOrLink> {
    match node {
        FilterNode::Leaf(leaf) => EventOrLink::for_field(&leaf.field),
        FilterNode::RowByRow(expr) => {
            let mut children = Vec::new();
            expr.for_each_field(&mut |field| children.push(EventOrLink::for_field(field)));
            let first = children.first().copied().flatten()?;
            children.iter().all(|c| *c == Some(first)).then_some(first)
        }
        _ => None,
    }
}

/// Ranks a node by its cost; only the order of the numbers is meaningful. From cheap to costly:
/// small tables such as the resources, span columns, events and links, parents, and row-by-row
/// evaluation.
pub(crate) fn cost(node: &FilterNode) -> u8 {
    match node {
        FilterNode::Const(_) => 0,
        FilterNode::Leaf(leaf) => leaf_cost(&leaf.field),
        FilterNode::Not(inner) => cost(inner),
        FilterNode::And(nodes) | FilterNode::Or(nodes) => {
            nodes.iter().map(cost).max().unwrap_or_default()
        }
        FilterNode::SameChild(..) => 5,
        FilterNode::RowByRow(_) => 8,
    }
}

fn leaf_cost(field: &Field) -> u8 {
    if field.parent {
        return 6;
    }
    match &field.kind {
        FieldKind::Attribute(Scope::Resource | Scope::Instrumentation, _) => 1,
        FieldKind::Attribute(Scope::Span, _) => 2,
        FieldKind::Attribute(Scope::Any, _) => 4,
        FieldKind::Attribute(Scope::Event | Scope::Link, _) => 5,
        FieldKind::Intrinsic(intrinsic) => match intrinsic {
            Intrinsic::TraceId
            | Intrinsic::TraceRootName
            | Intrinsic::TraceRootService
            | Intrinsic::TraceDuration
            | Intrinsic::InstrumentationName
            | Intrinsic::InstrumentationVersion => 1,
            Intrinsic::Name
            | Intrinsic::Status
            | Intrinsic::StatusMessage
            | Intrinsic::Kind
            | Intrinsic::Duration => 2,
            Intrinsic::SpanId | Intrinsic::ParentId => 3,
            Intrinsic::EventName
            | Intrinsic::EventTimeSinceStart
            | Intrinsic::LinkTraceId
            | Intrinsic::LinkSpanId => 5,
            Intrinsic::AnyAttribute
            | Intrinsic::ChildCount
            | Intrinsic::ErrorGroup
            | Intrinsic::NestedSetLeft
            | Intrinsic::NestedSetRight
            | Intrinsic::NestedSetParent => 7,
        },
    }
}

#[cfg(test)]
mod tests {
    use takt_traceql::parse_filter as parse;

    use super::*;

    #[test]
    fn a_filter_that_can_never_match_is_known_as_such() {
        let never = |query| never_matches(&compile_filter(&parse(query).expect("it is a filter")));
        for query in [
            "{ false }",
            "{ 1 + 1 = 3 }",
            "{ nil = nil && .a = 1 }",
            "{ false || `a` =~ `b` }",
            "{ !true }",
        ] {
            assert!(never(query), "{query}");
        }
        for query in [
            "{ }",
            "{ 2 ^ 3 = 8 }",
            "{ .a = 1 && .a = 2 }",
            "{ !(.a = 1) }",
        ] {
            assert!(!never(query), "{query}");
        }
    }

    #[test]
    fn cheap_conditions_come_first_and_those_on_events_together() {
        let filter = parse(
            "{ .a + 1 = 2 && event.a = 1 && parent.a = 1 && name = `x` && event:name = `y` && resource.a = 1 }",
        );
        let FilterNode::And(nodes) = compile_filter(&filter.expect("it is a filter")) else {
            panic!("a conjunction")
        };
        let kinds: Vec<&str> = nodes
            .iter()
            .map(|node| match node {
                FilterNode::Leaf(leaf) if leaf.field.parent => "parent",
                FilterNode::Leaf(_) => "leaf",
                FilterNode::SameChild(EventOrLink::Event, conditions) if conditions.len() == 2 => {
                    "event"
                }
                FilterNode::RowByRow(_) => "rows",
                _ => "other",
            })
            .collect();
        assert_eq!(kinds, ["leaf", "leaf", "event", "parent", "rows"]);
    }
}
