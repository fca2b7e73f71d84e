//! Prints whole queries in canonical form.

use std::fmt::{Display, Formatter, Result, Write};

use crate::names::{AggregateName, MetricsFunctionName, SecondStageName, StageName};
use crate::query::{
    Aggregate, CompareArgs, Hint, MetricsExpr, MetricsFunction, MetricsQuery, MetricsSecondStage,
    Order, Pipeline, Query, QueryBody, SPAN_TIME_HINT, ScalarExpr, ScalarFilter, SpanRelation,
    SpansetExpr, SpansetOp, Stage, StructuralOpMode,
};
use crate::tree::{BinaryOp, Static};

impl Display for Query {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match &self.body {
            QueryBody::Search(pipeline) => write!(f, "{pipeline}")?,
            QueryBody::Metrics(expr) => write!(f, "{expr}")?,
        }
        if let Some(order) = &self.order {
            write!(f, " | {order}")?;
        }
        if !self.hints.is_empty() {
            write!(f, " with({})", CommaSeparated(&self.hints))?;
        }
        Ok(())
    }
}

impl Display for Order {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let key = self.key.name();
        let direction = if self.ascending { "asc" } else { "desc" };
        write!(f, "order by {key} {direction}")
    }
}

impl Display for Hint {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match &self.value {
            Static::String(word) if self.name == SPAN_TIME_HINT => {
                write!(f, "{}={word}", self.name)
            }
            value => write!(f, "{}={value}", self.name),
        }
    }
}

impl Display for Pipeline {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        for (i, stage) in self.stages.iter().enumerate() {
            let separator = if i == 0 { "" } else { " | " };
            f.write_str(separator)?;
            stage.fmt(f)?;
        }
        Ok(())
    }
}

impl Display for Stage {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Spansets(spansets) => spansets.fmt(f),
            Self::Scalar(filter) => write!(f, "{filter}"),
            Self::By(key) => write!(f, "{}({key})", StageName::By.name()),
            Self::Coalesce => write!(f, "{}()", StageName::Coalesce.name()),
            Self::Select(fields) => write!(
                f,
                "{}({})",
                StageName::Select.name(),
                CommaSeparated(fields)
            ),
        }
    }
}

impl Display for SpansetExpr {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Filter(filter) => write!(f, "{filter}"),
            Self::Without(filter) => write!(f, "!{filter}"),
            Self::Pipeline(pipeline) => write_operand(f, pipeline.as_ref(), true),
            Self::Binary { op, left, right } => {
                write_operand(f, left, !can_omit_parentheses(left, *op))?;
                write!(f, " {} ", op.symbol())?;
                write_operand(f, right, matches!(**right, Self::Binary { .. }))
            }
        }
    }
}

/// Whether `left` can be printed without parentheses before `op`. Mixed `&&` and `||` get them for readability.
fn can_omit_parentheses(left: &SpansetExpr, op: SpansetOp) -> bool {
    match left {
        SpansetExpr::Binary { op: inner, .. } => {
            let structural = |op| matches!(op, SpansetOp::Structural { .. });
            *inner == op || (structural(*inner) && structural(op))
        }
        SpansetExpr::Filter(_) | SpansetExpr::Without(_) | SpansetExpr::Pipeline(_) => true,
    }
}

impl SpansetOp {
    #[must_use]
    pub const fn symbol(self) -> &'static str {
        let (relation, mode) = match self {
            Self::And => return "&&",
            Self::Or => return "||",
            Self::Structural { relation, mode } => (relation, mode),
        };
        match (mode, relation) {
            (StructuralOpMode::Related, SpanRelation::Child) => ">",
            (StructuralOpMode::Related, SpanRelation::Parent) => "<",
            (StructuralOpMode::Related, SpanRelation::Descendant) => ">>",
            (StructuralOpMode::Related, SpanRelation::Ancestor) => "<<",
            (StructuralOpMode::Related, SpanRelation::Sibling) => "~",
            (StructuralOpMode::Unrelated, SpanRelation::Child) => "!>",
            (StructuralOpMode::Unrelated, SpanRelation::Parent) => "!<",
            (StructuralOpMode::Unrelated, SpanRelation::Descendant) => "!>>",
            (StructuralOpMode::Unrelated, SpanRelation::Ancestor) => "!<<",
            (StructuralOpMode::Unrelated, SpanRelation::Sibling) => "!~",
            (StructuralOpMode::Union, SpanRelation::Child) => "&>",
            (StructuralOpMode::Union, SpanRelation::Parent) => "&<",
            (StructuralOpMode::Union, SpanRelation::Descendant) => "&>>",
            (StructuralOpMode::Union, SpanRelation::Ancestor) => "&<<",
            (StructuralOpMode::Union, SpanRelation::Sibling) => "&~",
        }
    }
}

impl Display for ScalarFilter {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write_scalar_binary(f, self.op, &self.left, &self.right)
    }
}

impl Display for ScalarExpr {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Static(literal) => write!(f, "{literal}"),
            Self::Aggregate(aggregate) => write!(f, "{aggregate}"),
            Self::Binary { op, left, right } => write_scalar_binary(f, *op, left, right),
        }
    }
}

fn write_scalar_binary(
    f: &mut Formatter<'_>,
    op: BinaryOp,
    left: &ScalarExpr,
    right: &ScalarExpr,
) -> Result {
    let compound = |inner: &BinaryOp| !have_same_precedence(*inner, op);
    write_operand(
        f,
        left,
        matches!(left, ScalarExpr::Binary { op, .. } if compound(op)),
    )?;
    write!(f, " {} ", op.symbol())?;
    write_operand(f, right, matches!(right, ScalarExpr::Binary { .. }))
}

impl Display for Aggregate {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Count => write!(f, "{}()", AggregateName::Count.name()),
            Self::Max(of) => write!(f, "{}({of})", AggregateName::Max.name()),
            Self::Min(of) => write!(f, "{}({of})", AggregateName::Min.name()),
            Self::Avg(of) => write!(f, "{}({of})", AggregateName::Avg.name()),
            Self::Sum(of) => write!(f, "{}({of})", AggregateName::Sum.name()),
        }
    }
}

impl Display for MetricsExpr {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Query(query) => write!(f, "{query}"),
            // `Debug` prints a decimal point or an exponent, so the text parses back as a float.
            Self::Number(number) => write!(f, "{number:?}"),
            Self::Binary { op, left, right } => {
                let plain = match left.as_ref() {
                    Self::Number(_) => true,
                    Self::Binary { op: inner, .. } => have_same_precedence(*inner, *op),
                    Self::Query(_) | Self::Then { .. } => false,
                };
                write_operand(f, left, !plain)?;
                write!(f, " {} ", op.symbol())?;
                write_operand(f, right, !matches!(**right, Self::Number(_)))
            }
            Self::Then { of, stage } => {
                write_operand(f, of, matches!(**of, Self::Binary { .. }))?;
                match stage {
                    MetricsSecondStage::TopK(limit) => {
                        write!(f, " | {}({limit})", SecondStageName::TopK.name())
                    }
                    MetricsSecondStage::BottomK(limit) => {
                        write!(f, " | {}({limit})", SecondStageName::BottomK.name())
                    }
                    MetricsSecondStage::Compare { op, value } => {
                        write!(f, " {} {value:?}", op.symbol())
                    }
                }
            }
        }
    }
}

impl Display for MetricsQuery {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "{} | {}", self.pipeline, self.function)?;
        if !self.by.is_empty() {
            write!(f, " by ({})", CommaSeparated(&self.by))?;
        }
        Ok(())
    }
}

impl Display for MetricsFunction {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let name = self.name();
        match self {
            Self::Rate | Self::CountOverTime => write!(f, "{name}()"),
            Self::MinOverTime(field)
            | Self::MaxOverTime(field)
            | Self::AvgOverTime(field)
            | Self::SumOverTime(field)
            | Self::HistogramOverTime(field) => write!(f, "{name}({field})"),
            Self::QuantileOverTime(field, quantiles) => {
                write!(f, "{name}({field}")?;
                for quantile in quantiles {
                    write!(f, ", {quantile:?}")?;
                }
                f.write_str(")")
            }
            Self::Compare(CompareArgs {
                selection,
                top,
                window,
            }) => {
                write!(f, "{name}({selection}, {top}")?;
                if let Some((start, end)) = window {
                    write!(f, ", {start}, {end}")?;
                }
                f.write_str(")")
            }
        }
    }
}

impl MetricsFunction {
    /// Returns the function's name, which is also the name of its series in a query without `by`.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        let function = match self {
            Self::Rate => MetricsFunctionName::Rate,
            Self::CountOverTime => MetricsFunctionName::Count,
            Self::MinOverTime(_) => MetricsFunctionName::Min,
            Self::MaxOverTime(_) => MetricsFunctionName::Max,
            Self::AvgOverTime(_) => MetricsFunctionName::Avg,
            Self::SumOverTime(_) => MetricsFunctionName::Sum,
            Self::QuantileOverTime(..) => MetricsFunctionName::Quantile,
            Self::HistogramOverTime(_) => MetricsFunctionName::Histogram,
            Self::Compare(_) => MetricsFunctionName::Compare,
        };
        function.name()
    }
}

/// Whether both operators are additive or both multiplicative, so that they group from left to right.
fn have_same_precedence(inner: BinaryOp, outer: BinaryOp) -> bool {
    let sum = |op| matches!(op, BinaryOp::Add | BinaryOp::Sub);
    let product = |op| matches!(op, BinaryOp::Mul | BinaryOp::Div | BinaryOp::Mod);
    (sum(inner) && sum(outer)) || (product(inner) && product(outer))
}

fn write_operand(f: &mut Formatter<'_>, operand: &impl Display, parentheses: bool) -> Result {
    if parentheses {
        f.write_char('(')?;
        operand.fmt(f)?;
        f.write_char(')')
    } else {
        operand.fmt(f)
    }
}

struct CommaSeparated<'a, T>(&'a [T]);

impl<T: Display> Display for CommaSeparated<'_, T> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        for (i, item) in self.0.iter().enumerate() {
            let separator = if i == 0 { "" } else { ", " };
            write!(f, "{separator}{item}")?;
        }
        Ok(())
    }
}
