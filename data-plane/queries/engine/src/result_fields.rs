//! Selects the fields that a search result shows for each span: those that the query refers to.

use std::collections::BTreeMap;

use takt_trace::Value;
use takt_traceql::{
    Expr, Field, FieldKind, Filter, Intrinsic, Pipeline, ScalarExpr, SpansetExpr, Stage, Static,
    UnaryOp,
};

use crate::array;
use crate::evaluator::{ColumnEvaluator, EventOrLinkConditions};
use crate::hit::SpanHit;
use crate::pipeline::{aggregate_argument, for_each_aggregate};
use crate::plan::{FilterNode, LeafCondition, compile_condition, compile_filter, strip_negations};
use crate::row::SpanCursor;
use crate::value::{FieldValue, Predicate, to_result_value};

/// The fields that a query refers to, in query order.
#[derive(Debug, Clone)]
pub(crate) struct ResultFields {
    fields: Vec<ResultField>,
    same: Vec<EventOrLinkConditions>,
    /// Whether the key of an attribute includes its scope.
    pub(crate) has_scoped_keys: bool,
}

/// A field in the result. The result shows its first value that passes one of `tests`.
#[derive(Debug, Clone)]
struct ResultField {
    field: Field,
    /// The query's predicates on the field. A value is shown if it passes any of them.
    tests: Vec<Predicate>,
    /// Whether to show `nil` if the field is missing, because the query tests for that or groups by
    /// it.
    nil: bool,
}

impl ResultFields {
    pub(crate) fn from_pipeline(pipeline: &Pipeline) -> Self {
        let mut shown = Self {
            fields: Vec::new(),
            same: Vec::new(),
            has_scoped_keys: false,
        };
        shown.add_pipeline(pipeline);
        shown
            .fields
            .retain(|shown| !has_dedicated_result_field(&shown.field));
        shown
    }

    /// Calls `visit` with every field that is read to build the result.
    pub(crate) fn for_each_field(&self, visit: &mut impl FnMut(&Field)) {
        self.fields.iter().for_each(|shown| visit(&shown.field));
    }

    fn add_pipeline(&mut self, pipeline: &Pipeline) {
        for stage in &pipeline.stages {
            match stage {
                Stage::Spansets(spansets) => self.add_spansets(spansets),
                Stage::Scalar(filter) => {
                    self.add_scalar(&filter.left);
                    self.add_scalar(&filter.right);
                }
                Stage::By(expr) => {
                    self.add_expr_fields(expr);
                    // Spans without the field form their own group, and show it as `nil`.
                    if let Expr::Field(field) = expr {
                        self.entry(field).nil = true;
                    }
                }
                Stage::Coalesce => {}
                Stage::Select(fields) => fields.iter().for_each(|field| self.add_field(field)),
            }
        }
    }

    fn add_spansets(&mut self, spansets: &SpansetExpr) {
        match spansets {
            SpansetExpr::Filter(filter) => self.add_filter(filter),
            // This operand never selects a span that matches its filter, so it adds no fields.
            SpansetExpr::Without(_) => {}
            SpansetExpr::Pipeline(pipeline) => self.add_pipeline(pipeline),
            SpansetExpr::Binary { left, right, .. } => {
                self.add_spansets(left);
                self.add_spansets(right);
            }
        }
    }

    fn add_filter(&mut self, filter: &Filter) {
        if let Some(expr) = &filter.expr {
            self.add_condition(expr);
        }
        self.same
            .extend(EventOrLinkConditions::from_filter(&compile_filter(filter)));
    }

    fn add_scalar(&mut self, scalar: &ScalarExpr) {
        for_each_aggregate(scalar, &mut |aggregate| {
            if let Some(expr) = aggregate_argument(aggregate) {
                self.add_expr_fields(expr);
            }
        });
    }

    /// Adds the fields that a condition refers to, with the predicates that it applies to them.
    fn add_condition(&mut self, expr: &Expr) {
        match expr {
            Expr::Binary { op, left, right } if op.is_logical() => {
                self.add_condition(left);
                self.add_condition(right);
                return;
            }
            Expr::Unary {
                op: UnaryOp::Not,
                operand,
            } if strip_negations(expr).is_none() => return self.add_expr_fields(operand),
            _ => {}
        }
        match compile_condition(expr) {
            FilterNode::Leaf(leaf) => self.add_leaf(leaf),
            FilterNode::Not(inner) => match *inner {
                FilterNode::Leaf(LeafCondition {
                    field,
                    test: Predicate::Exists,
                }) => self.entry(&field).nil = true,
                _ => self.add_expr_fields(expr),
            },
            FilterNode::Const(_)
            | FilterNode::SameChild(..)
            | FilterNode::And(_)
            | FilterNode::Or(_)
            | FilterNode::RowByRow(_) => {
                self.add_expr_fields(expr);
            }
        }
    }

    /// Adds every field of `expr`, to be shown regardless of its value.
    fn add_expr_fields(&mut self, expr: &Expr) {
        expr.for_each_field(&mut |field| self.add_field(field));
    }

    /// Adds a field to be shown regardless of its value.
    fn add_field(&mut self, field: &Field) {
        // This would show every attribute of the span, as for `!(anyAttribute = 1)`.
        if field.is_any_attribute() {
            return;
        }
        self.add_leaf(LeafCondition {
            field: field.clone(),
            test: Predicate::Exists,
        });
    }

    fn add_leaf(&mut self, leaf: LeafCondition) {
        self.entry(&leaf.field).tests.push(leaf.test);
    }

    fn entry(&mut self, field: &Field) -> &mut ResultField {
        let known = self.fields.iter().position(|shown| shown.field == *field);
        let at = known.unwrap_or_else(|| {
            self.fields.push(ResultField {
                field: field.clone(),
                tests: Vec::new(),
                nil: false,
            });
            self.fields.len() - 1
        });
        &mut self.fields[at]
    }

    pub(crate) fn build_span_hit(&self, search: &ColumnEvaluator<'_>, row: u32) -> SpanHit {
        let columns = search.columns;
        let mut hit = SpanHit {
            span_id: columns.span_id[row as usize],
            start: columns.start[row as usize],
            duration: columns.duration[row as usize],
            name: None,
            attributes: Vec::new(),
        };
        let at = search.first_matching_cursor(&self.same, row);
        let mut add = |attribute: (String, Value)| {
            if !hit.attributes.contains(&attribute) {
                hit.attributes.push(attribute);
            }
        };
        for shown in &self.fields {
            if shown.field.is_any_attribute() {
                for attribute in shown.matching_attributes(search, row) {
                    add(attribute);
                }
                continue;
            }
            let Some(value) = shown.value(search, at) else {
                continue;
            };
            match (&shown.field, value) {
                (name, Value::String(text)) if *name == Field::intrinsic(Intrinsic::Name) => {
                    hit.name = Some(text);
                }
                (field, value) if self.has_scoped_keys => add((field.to_string(), value)),
                (field, value) => add((result_key(field), value)),
            }
        }
        hit
    }
}

impl ResultField {
    fn value(&self, search: &ColumnEvaluator<'_>, at: SpanCursor) -> Option<Value> {
        let (mut found, mut missing) = (None, true);
        search.reader.read_field(&self.field, at, &mut |value| {
            missing = false;
            if found.is_none() {
                found = self.matching_value(value);
            }
        });
        if missing && self.nil {
            return Some(Value::String(Static::Nil.to_string()));
        }
        found
    }

    /// Returns the first matching value of each key, for `anyAttribute`. The keys are sorted, because
    /// the order of the columns depends on where the span is stored.
    fn matching_attributes(
        &self,
        search: &ColumnEvaluator<'_>,
        row: u32,
    ) -> BTreeMap<String, Value> {
        let mut found = BTreeMap::new();
        search.reader.for_each_attribute(row, &mut |key, value| {
            if let Some(value) = self.matching_value(value) {
                found.entry(key.to_owned()).or_insert(value);
            }
        });
        found
    }

    /// Returns the part of `value` that passes the tests. An array is reduced to its matching
    /// elements, unless it passes a test that applies to the whole array.
    fn matching_value(&self, value: FieldValue<'_>) -> Option<Value> {
        let whole = self
            .tests
            .iter()
            .any(|test| test.requires_all_elements() && test.matches(value));
        let FieldValue::Other(encoded) = value else {
            let passes = self.tests.iter().any(|test| test.matches(value));
            return passes.then(|| to_result_value(value));
        };
        if whole {
            return Some(to_result_value(value));
        }
        let mut elements = array::decode_scalars(encoded)?;
        elements.retain(|element| {
            let element = array::as_field_value(element);
            self.tests.iter().any(|test| test.matches(element))
        });
        match elements.len() {
            0 => None,
            1 => elements.pop(),
            _ => Some(array::encode_array(elements)),
        }
    }
}

/// Whether the result already has a separate field for `field`, on the span or on its trace.
fn has_dedicated_result_field(field: &Field) -> bool {
    match field.kind {
        FieldKind::Attribute(..) => false,
        FieldKind::Intrinsic(intrinsic) => {
            let elsewhere = matches!(intrinsic, Intrinsic::Duration | Intrinsic::SpanId);
            !field.parent && (elsewhere || intrinsic.is_trace_level())
        }
    }
}

fn result_key(field: &Field) -> String {
    let name = match &field.kind {
        FieldKind::Attribute(_, key) => key,
        FieldKind::Intrinsic(intrinsic) => intrinsic.name(),
    };
    if field.parent {
        format!("parent.{name}")
    } else {
        name.to_owned()
    }
}
