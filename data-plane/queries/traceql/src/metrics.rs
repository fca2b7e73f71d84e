//! Parses metrics functions, and the "second stages" that filter their resulting series, such as `topk(5)`.

use crate::error::{ExpectedInput, ParseError, SyntaxErrorKind};
use crate::expression;
use crate::names::{MetricsFunctionName, ORDER, SecondStageName, find_named};
use crate::parser::Parser;
use crate::pipeline::{PipelineExpr, scalar_op};
use crate::query::{CompareArgs, MetricsExpr, MetricsFunction, MetricsSecondStage};
use crate::static_math;
use crate::token::Token;
use crate::tree::{BinaryOp, Expr, Field, Static};

/// Default number of values that `compare()` returns for each attribute.
pub(crate) const DEFAULT_TOP: u32 = 10;

impl Parser<'_> {
    /// Parses what follows the name of a metrics function, such as `(duration, .9) by (name)`.
    pub(crate) fn parse_metrics_function(
        &mut self,
        name: MetricsFunctionName,
    ) -> Result<(MetricsFunction, Vec<Field>), ParseError> {
        let function = self.parse_parenthesised(|parser| parser.parse_arguments(name))?;
        let groups = !matches!(function, MetricsFunction::Compare(_)) && self.eat_word("by");
        let by = if groups {
            self.parse_parenthesised(Self::parse_fields)?
        } else {
            Vec::new()
        };
        Ok((function, by))
    }

    fn parse_arguments(
        &mut self,
        name: MetricsFunctionName,
    ) -> Result<MetricsFunction, ParseError> {
        Ok(match name {
            MetricsFunctionName::Rate => MetricsFunction::Rate,
            MetricsFunctionName::Count => MetricsFunction::CountOverTime,
            MetricsFunctionName::Compare => {
                MetricsFunction::Compare(self.parse_compare_arguments()?)
            }
            MetricsFunctionName::Min => MetricsFunction::MinOverTime(self.parse_field()?),
            MetricsFunctionName::Max => MetricsFunction::MaxOverTime(self.parse_field()?),
            MetricsFunctionName::Avg => MetricsFunction::AvgOverTime(self.parse_field()?),
            MetricsFunctionName::Sum => MetricsFunction::SumOverTime(self.parse_field()?),
            MetricsFunctionName::Histogram => {
                MetricsFunction::HistogramOverTime(self.parse_field()?)
            }
            MetricsFunctionName::Quantile => {
                let field = self.parse_field()?;
                self.expect(Token::Comma, ",")?;
                MetricsFunction::QuantileOverTime(field, self.parse_quantiles()?)
            }
        })
    }

    fn parse_quantiles(&mut self) -> Result<Vec<f64>, ParseError> {
        let mut quantiles = Vec::new();
        loop {
            let lexeme = self.peek();
            if !matches!(lexeme.token, Token::Integer | Token::Float) {
                return Err(self.expected_tokens_error(&["INTEGER", "FLOAT"]));
            }
            let number = expression::number_literal(lexeme)
                .and_then(|literal| static_math::as_float(&literal));
            let out_of_range = || SyntaxErrorKind::OutOfRange(lexeme.text.to_owned());
            quantiles.push(number.ok_or_else(|| self.syntax_error(lexeme, out_of_range()))?);
            self.advance();
            if !self.eat(Token::Comma) {
                return Ok(quantiles);
            }
            self.count_operator_against_limit()?;
        }
    }

    /// Parses the arguments of `compare()`: a filter, optionally `top`, and after that optionally `start` and `end`.
    fn parse_compare_arguments(&mut self) -> Result<CompareArgs, ParseError> {
        let selection = self.parse_filter()?;
        let mut top = DEFAULT_TOP;
        let mut window = None;
        if self.eat(Token::Comma) {
            top = u32::try_from(self.parse_integer()?).unwrap_or(u32::MAX);
            if self.eat(Token::Comma) {
                let start = self.parse_integer()?;
                self.expect(Token::Comma, ",")?;
                let end = self.parse_integer()?;
                window = Some((start, end)).filter(|window| *window != (0, 0));
            }
        }
        Ok(CompareArgs {
            selection,
            top,
            window,
        })
    }

    fn parse_integer(&mut self) -> Result<u64, ParseError> {
        let lexeme = self.peek();
        if lexeme.token != Token::Integer {
            return Err(self.expected_tokens_error(&["INTEGER"]));
        }
        let number = match expression::number_literal(lexeme) {
            Some(Static::Int(number)) => u64::try_from(number).ok(),
            _ => None,
        };
        let out_of_range = || SyntaxErrorKind::OutOfRange(lexeme.text.to_owned());
        let number = number.ok_or_else(|| self.syntax_error(lexeme, out_of_range()))?;
        self.advance();
        Ok(number)
    }

    /// Parses any number of second stages, such as `| topk(5)` and `> 10`, and applies them to `expr`.
    pub(crate) fn parse_second_stages(
        &mut self,
        expr: MetricsExpr,
    ) -> Result<MetricsExpr, ParseError> {
        let mut expr = expr;
        while let Some(stage) = self.parse_second_stage()? {
            expr = MetricsExpr::Then {
                of: Box::new(expr),
                stage,
            };
        }
        Ok(expr)
    }

    fn parse_second_stage(&mut self) -> Result<Option<MetricsSecondStage>, ParseError> {
        let comparison = scalar_op(self.peek().token).filter(|op| op.is_comparison());
        if let Some(op) = comparison {
            self.count_operator_against_limit()?;
            self.advance();
            return self.parse_threshold(op).map(Some);
        }
        if self.peek().token != Token::Pipe || self.second_is_word(ORDER) {
            return Ok(None);
        }
        self.count_operator_against_limit()?;
        self.advance();
        let names = SecondStageName::ALL;
        let make_stage = match find_named(names, SecondStageName::name, self.peek().text) {
            Some(SecondStageName::TopK) => MetricsSecondStage::TopK,
            Some(SecondStageName::BottomK) => MetricsSecondStage::BottomK,
            None => return Err(self.expected_tokens_error(&names.map(SecondStageName::name))),
        };
        self.advance();
        let limit = self.parse_parenthesised(Self::parse_integer)?;
        Ok(Some(make_stage(u32::try_from(limit).unwrap_or(u32::MAX))))
    }

    /// Parses the threshold after `op` in a filter on metric values, such as the `10` in `> 10`. Converts a duration to
    /// seconds.
    fn parse_threshold(&mut self, op: BinaryOp) -> Result<MetricsSecondStage, ParseError> {
        /// Minimum operator precedence that includes arithmetic in the threshold, but stops before another comparison.
        const ABOVE_COMPARISON: u8 = 4;
        let start = self.peek();
        let part =
            self.parse_nested(|parser| parser.parse_fragment_at_precedence(ABOVE_COMPARISON))?;
        let PipelineExpr::Number(literal) = part else {
            return Err(self.unexpected_token_error(start, ExpectedInput::Any("a number")));
        };
        let scale = match literal {
            Static::Duration(_) => 1e9,
            _ => 1.0,
        };
        let value = static_math::as_float(&literal).expect("a number part is a number") / scale;
        Ok(MetricsSecondStage::Compare { op, value })
    }

    /// Parses one or more comma-separated fields.
    pub(crate) fn parse_fields(&mut self) -> Result<Vec<Field>, ParseError> {
        let mut fields = vec![self.parse_field()?];
        while self.eat(Token::Comma) {
            self.count_operator_against_limit()?;
            fields.push(self.parse_field()?);
        }
        Ok(fields)
    }

    pub(crate) fn parse_field(&mut self) -> Result<Field, ParseError> {
        let start = self.peek();
        match self.parse_operand()? {
            Expr::Field(field) => Ok(field),
            _ => Err(self
                .unexpected_token_error(start, ExpectedInput::Any("an attribute or an intrinsic"))),
        }
    }
}
