//! Parses numbers and aggregates outside braces, and evaluates arithmetic on literals while parsing.

use crate::error::{ExpectedInput, ParseError, SyntaxErrorKind};
use crate::expression;
use crate::names::AggregateName;
use crate::parser::Parser;
use crate::pipeline::{PipelineExpr, is_metrics_operator};
use crate::query::{Aggregate, MetricsExpr, ScalarExpr};
use crate::static_math;
use crate::token::{Lexeme, Token};
use crate::tree::{BinaryOp, Static};

/// Precedence of unary `-`, which binds tighter than any binary operator.
const NEG_POWER: u8 = 13;

impl Parser<'_> {
    /// Parses a numeric literal with any leading minus signs.
    pub(crate) fn parse_number(&mut self) -> Result<PipelineExpr, ParseError> {
        let lexeme = self.advance();
        let number = match lexeme.token {
            Token::Sub => {
                let start = self.peek();
                let operand =
                    self.parse_nested(|parser| parser.parse_fragment_at_precedence(NEG_POWER))?;
                let PipelineExpr::Number(number) = operand else {
                    return Err(self.unexpected_token_error(start, ExpectedInput::Any("a number")));
                };
                static_math::negate(&number)
            }
            _ => expression::number_literal(lexeme),
        };
        let out_of_range =
            || self.syntax_error(lexeme, SyntaxErrorKind::OutOfRange(lexeme.text.to_owned()));
        number.map(PipelineExpr::Number).ok_or_else(out_of_range)
    }

    /// Parses the parentheses that follow the name of an aggregate.
    pub(crate) fn parse_aggregate(
        &mut self,
        name: AggregateName,
    ) -> Result<PipelineExpr, ParseError> {
        let of = match name {
            AggregateName::Count => {
                self.parse_parenthesised(|_| Ok(()))?;
                return Ok(PipelineExpr::Scalar(ScalarExpr::Aggregate(
                    Aggregate::Count,
                )));
            }
            AggregateName::Max => Aggregate::Max,
            AggregateName::Min => Aggregate::Min,
            AggregateName::Avg => Aggregate::Avg,
            AggregateName::Sum => Aggregate::Sum,
        };
        let operand = self.parse_parenthesised(Self::parse_expression)?;
        Ok(PipelineExpr::Scalar(ScalarExpr::Aggregate(of(operand))))
    }

    /// Builds the arithmetic expression `left op right`. The two tokens give the position of an error: `operator` is
    /// the token of `op`, and `start` is the first token of `right`.
    pub(crate) fn build_arithmetic(
        &self,
        op: BinaryOp,
        operator: Lexeme<'_>,
        left: PipelineExpr,
        start: Lexeme<'_>,
        right: PipelineExpr,
    ) -> Result<PipelineExpr, ParseError> {
        match (left, right) {
            (PipelineExpr::Number(left), PipelineExpr::Number(right)) => {
                fold_literals(op, &left, &right)
                    .map(PipelineExpr::Number)
                    .map_err(|problem| self.syntax_error(operator, problem))
            }
            (
                left @ (PipelineExpr::Number(_) | PipelineExpr::Metrics(_)),
                right @ (PipelineExpr::Number(_) | PipelineExpr::Metrics(_)),
            ) => {
                if !is_metrics_operator(op) {
                    let wanted = ExpectedInput::Any(
                        "`+`, `-`, `*` or `/`, the only operators supported for series",
                    );
                    return Err(self.unexpected_token_error(operator, wanted));
                }
                let operand = |part| {
                    into_metrics_operand(part).ok_or_else(|| {
                        self.syntax_error(operator, SyntaxErrorKind::DurationInMetrics)
                    })
                };
                Ok(PipelineExpr::Metrics(MetricsExpr::Binary {
                    op,
                    left: Box::new(operand(left)?),
                    right: Box::new(operand(right)?),
                }))
            }
            (PipelineExpr::ScalarPipeline, PipelineExpr::ScalarPipeline) => {
                Ok(PipelineExpr::ScalarPipeline)
            }
            (left, right) => match (left.into_scalar(), right.into_scalar()) {
                (Some(left), Some(right)) => Ok(PipelineExpr::Scalar(ScalarExpr::Binary {
                    op,
                    left: Box::new(left),
                    right: Box::new(right),
                })),
                _ => Err(self
                    .unexpected_token_error(start, ExpectedInput::Any("a number or an aggregate"))),
            },
        }
    }
}

/// Converts a number or a metrics expression to an operand of metrics arithmetic. Returns `None` for a duration.
fn into_metrics_operand(part: PipelineExpr) -> Option<MetricsExpr> {
    match part {
        PipelineExpr::Metrics(expr) => Some(expr),
        PipelineExpr::Number(Static::Duration(_)) => None,
        PipelineExpr::Number(literal) => static_math::as_float(&literal).map(MetricsExpr::Number),
        _ => None,
    }
}

/// Evaluates `left op right` for two literals.
fn fold_literals(op: BinaryOp, left: &Static, right: &Static) -> Result<Static, SyntaxErrorKind> {
    let duration = |literal: &Static| matches!(literal, Static::Duration(_));
    if duration(left) || duration(right) {
        return Err(SyntaxErrorKind::DurationInArithmetic);
    }
    static_math::apply_operator(op, left, right).ok_or_else(|| match right {
        Static::Int(0) => SyntaxErrorKind::DivisionByZero,
        _ => SyntaxErrorKind::OutOfRange(format!("{left} {} {right}", op.symbol())),
    })
}
