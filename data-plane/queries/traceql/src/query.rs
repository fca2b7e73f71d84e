//! The typed tree of a whole query: spansets, pipelines, metrics.

use takt_model::named;

use crate::names::{HintName, find_named};
use crate::tree::{BinaryOp, Expr, Field, Filter, Static};

/// A whole query.
#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    pub body: QueryBody,
    /// The order of the resulting traces. `None` means by start time, newest first.
    pub order: Option<Order>,
    /// The hints in the order written. Unknown hints are kept here and ignored during execution.
    pub hints: Vec<Hint>,
}

/// The main part of a query: a search or a metrics expression.
#[derive(Debug, Clone, PartialEq)]
pub enum QueryBody {
    /// A query that returns traces.
    Search(Pipeline),
    /// A query that returns time series.
    Metrics(MetricsExpr),
}

/// `order by duration` or `order by start`, followed by `asc` or `desc` (the default).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Order {
    pub key: OrderKey,
    pub ascending: bool,
}

named! {
    /// The property of a trace by which results are sorted.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum OrderKey {
        Start => "start",
        Duration => "duration",
    }
}

/// The hint that selects the time at which a metrics query counts a span: `start` or `end`.
///
/// Its value is written without quotes.
pub const SPAN_TIME_HINT: &str = HintName::SpanTime.name();

/// A query hint: `name = literal` within `with(…)`.
#[derive(Debug, Clone, PartialEq)]
pub struct Hint {
    pub name: String,
    pub value: Static,
}

/// Stages separated by `|`. The first stage produces spansets (sets of spans of one trace), and the others transform
/// them.
#[derive(Debug, Clone, PartialEq)]
pub struct Pipeline {
    pub stages: Vec<Stage>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Stage {
    /// Selects spans: from the whole trace as the first stage, and from each spanset as a later stage.
    Spansets(SpansetExpr),
    /// Keeps the spansets that satisfy a comparison of aggregates.
    Scalar(ScalarFilter),
    /// Splits each spanset by the value of an expression. Spans without a value form their own group.
    By(Expr),
    /// Joins the spansets of a trace into one.
    Coalesce,
    /// Adds these fields to the spans in the result.
    Select(Vec<Field>),
}

/// An expression over sets of spans of one trace.
#[derive(Debug, Clone, PartialEq)]
pub enum SpansetExpr {
    Filter(Filter),
    /// `!{ … }`: matches a trace in which no span matches the filter. As an operand of `&&`, it contributes no spans to
    /// the result. In any other position, it returns all spans of the trace.
    Without(Filter),
    /// A pipeline in parentheses.
    Pipeline(Box<Pipeline>),
    Binary {
        op: SpansetOp,
        left: Box<SpansetExpr>,
        right: Box<SpansetExpr>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpansetOp {
    /// Returns the spans of both sides, if neither is empty.
    And,
    /// Returns the spans of both sides, if at least one is not empty.
    Or,
    Structural {
        relation: SpanRelation,
        mode: StructuralOpMode,
    },
}

/// The relation of a span on the right side of a structural operator to a span on the left side.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpanRelation {
    /// `>`: direct children.
    Child,
    /// `<`: direct parents.
    Parent,
    /// `>>`: descendants at any depth.
    Descendant,
    /// `<<`: ancestors at any depth.
    Ancestor,
    /// `~`: other spans with the same parent.
    Sibling,
}

/// Selects which spans a structural operator returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StructuralOpMode {
    /// As in `>`: the right-side spans that are related to some left-side span.
    Related,
    /// As in `!>`: the right-side spans that are related to no left-side span.
    Unrelated,
    /// As in `&>`: the related spans of both sides.
    Union,
}

/// A comparison with at least one aggregate, such as `count() > 2` or `max(duration) < avg(duration) * 3`.
#[derive(Debug, Clone, PartialEq)]
pub struct ScalarFilter {
    /// Always a comparison operator.
    pub op: BinaryOp,
    pub left: ScalarExpr,
    pub right: ScalarExpr,
}

/// A numeric expression that is evaluated once for each spanset.
#[derive(Debug, Clone, PartialEq)]
pub enum ScalarExpr {
    Static(Static),
    Aggregate(Aggregate),
    Binary {
        /// `+ - * / % ^`
        op: BinaryOp,
        left: Box<ScalarExpr>,
        right: Box<ScalarExpr>,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub enum Aggregate {
    Count,
    Max(Expr),
    Min(Expr),
    Avg(Expr),
    Sum(Expr),
}

/// An expression that yields time series: a metrics query, arithmetic on series, or a filter on series such as `topk`.
#[derive(Debug, Clone, PartialEq)]
pub enum MetricsExpr {
    Query(MetricsQuery),
    /// A constant operand of arithmetic. It is never the whole query.
    Number(f64),
    Binary {
        /// `+ - * /`
        op: BinaryOp,
        left: Box<MetricsExpr>,
        right: Box<MetricsExpr>,
    },
    Then {
        of: Box<MetricsExpr>,
        stage: MetricsSecondStage,
    },
}

/// A query that aggregates the spans selected by `pipeline` into time series.
#[derive(Debug, Clone, PartialEq)]
pub struct MetricsQuery {
    pub pipeline: Pipeline,
    pub function: MetricsFunction,
    /// The fields by which spans are grouped into series. Empty for [`MetricsFunction::Compare`].
    pub by: Vec<Field>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum MetricsFunction {
    Rate,
    CountOverTime,
    MinOverTime(Field),
    MaxOverTime(Field),
    AvgOverTime(Field),
    SumOverTime(Field),
    /// Computes quantiles of a field. There is at least one quantile, and each is between 0 and 1.
    QuantileOverTime(Field, Vec<f64>),
    HistogramOverTime(Field),
    Compare(CompareArgs),
}

/// The arguments of `compare({ … }, top, start, end)`.
#[derive(Debug, Clone, PartialEq)]
pub struct CompareArgs {
    pub selection: Filter,
    /// Number of values to return for each attribute, from 1 to 1000. Defaults to 10.
    pub top: u32,
    /// The `start` and `end` arguments, in nanoseconds since the Unix epoch. Only spans that start in `(start, end]`
    /// count as matching the filter.
    pub window: Option<(u64, u64)>,
}

/// An operation on the series that a metrics query has computed.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum MetricsSecondStage {
    /// Keeps the largest values at each timestamp.
    TopK(u32),
    /// Keeps the smallest values at each timestamp.
    BottomK(u32),
    /// Keeps the samples for which `sample op value` is true, as in `> 10`.
    Compare { op: BinaryOp, value: f64 },
}

impl Query {
    /// Returns the value of the first hint with this name.
    #[must_use]
    pub fn hint(&self, name: &str) -> Option<&Static> {
        let named = self.hints.iter().find(|hint| hint.name == name);
        named.map(|hint| &hint.value)
    }
}

impl Hint {
    /// Returns the hint's name, if it is one that users can set.
    #[must_use]
    pub fn known_name(&self) -> Option<HintName> {
        find_named(HintName::ALL, HintName::name, &self.name)
    }
}

impl SpansetOp {
    /// Returns every operator between spansets.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        use SpanRelation::{Ancestor, Child, Descendant, Parent, Sibling};
        use StructuralOpMode::{Related, Union, Unrelated};

        let structural = [Related, Unrelated, Union].into_iter().flat_map(|mode| {
            [Child, Parent, Descendant, Ancestor, Sibling]
                .map(|relation| Self::Structural { relation, mode })
        });
        [Self::And, Self::Or].into_iter().chain(structural)
    }
}

impl MetricsExpr {
    /// Calls `visit` with every metrics query, from left to right.
    pub fn for_each_query<'a>(&'a self, visit: &mut impl FnMut(&'a MetricsQuery)) {
        match self {
            Self::Query(query) => visit(query),
            Self::Number(_) => {}
            Self::Binary { left, right, .. } => {
                left.for_each_query(visit);
                right.for_each_query(visit);
            }
            Self::Then { of, .. } => of.for_each_query(visit),
        }
    }
}

impl Pipeline {
    /// Creates a pipeline that consists of one filter.
    #[must_use]
    pub fn from_filter(filter: Filter) -> Self {
        Self {
            stages: vec![Stage::Spansets(SpansetExpr::Filter(filter))],
        }
    }
}
