//! Parses everything outside braces: pipelines, spanset operators, scalar filters and metrics arithmetic.
//!
//! Spansets, scalars and metrics share operators and parentheses, so an operator's meaning depends on its operands:
//! `>` means "child" between spansets and "greater than" between scalars. The parser therefore reads every operand as
//! a [`PipelineExpr`], and combines fragments according to their variants.

use crate::error::{ExpectedInput, ParseError};
use crate::names::{
    AggregateName, MetricsFunctionName, ORDER, StageName, find_named, keyword_literal,
};
use crate::parser::Parser;
use crate::query::{
    MetricsExpr, MetricsQuery, Pipeline, ScalarExpr, ScalarFilter, SpansetExpr, SpansetOp, Stage,
};
use crate::token::{Lexeme, Token};
use crate::tree::{BinaryOp, Filter, Static};
use crate::warning::LogicalOpsUsed;

/// A parsed fragment of the query outside braces.
#[derive(Debug)]
pub(crate) enum PipelineExpr {
    /// A number, or arithmetic on numbers that has already been evaluated.
    Number(Static),
    /// An expression with at least one aggregate.
    Scalar(ScalarExpr),
    /// A pipeline that ends in an aggregate, such as `({ } | count())`. It parses, but is not supported.
    ScalarPipeline,
    Spansets(SpansetExpr),
    /// A stage other than a spanset expression, such as `by(…)`. It cannot be an operand.
    Stage(Stage),
    /// A pipeline without parentheses. It cannot be an operand.
    Pipeline(Pipeline),
    Metrics(MetricsExpr),
}

/// An operator between two query fragments.
#[derive(Clone, Copy)]
enum PipelineOp {
    Spansets(SpansetOp),
    Arithmetic(BinaryOp),
    Comparison(BinaryOp),
}

impl Parser<'_> {
    /// Parses stages separated by `|`.
    pub(crate) fn parse_pipeline(&mut self) -> Result<PipelineExpr, ParseError> {
        if self.next_is_word(StageName::Coalesce.name()) {
            return Err(self.expected_input_error("a spanset before `coalesce()`"));
        }
        let mut stages = match self.parse_pipeline_expr()? {
            PipelineExpr::Spansets(spansets) => vec![Stage::Spansets(spansets)],
            PipelineExpr::Stage(stage) => vec![stage],
            PipelineExpr::Metrics(expr) => {
                return self.parse_second_stages(expr).map(PipelineExpr::Metrics);
            }
            other => return Ok(other),
        };
        while self.peek().token == Token::Pipe && !self.second_is_word(ORDER) {
            self.count_operator_against_limit()?;
            self.advance();
            let start = self.peek();
            if start.token == Token::Word
                && let Some(name) = find_named(
                    MetricsFunctionName::ALL,
                    MetricsFunctionName::name,
                    start.text,
                )
            {
                self.advance();
                let (function, by) = self.parse_metrics_function(name)?;
                let pipeline = Pipeline { stages };
                let query = MetricsQuery {
                    pipeline,
                    function,
                    by,
                };
                let expr = MetricsExpr::Query(query);
                return self.parse_second_stages(expr).map(PipelineExpr::Metrics);
            }
            match self.parse_pipeline_expr()? {
                PipelineExpr::Spansets(spansets) => stages.push(Stage::Spansets(spansets)),
                PipelineExpr::Stage(stage) => stages.push(stage),
                PipelineExpr::Scalar(_) => return Ok(PipelineExpr::ScalarPipeline),
                PipelineExpr::Number(_) => {
                    return Err(self.expected_input_error("a comparison"));
                }
                PipelineExpr::ScalarPipeline
                | PipelineExpr::Pipeline(_)
                | PipelineExpr::Metrics(_) => {
                    return Err(
                        self.unexpected_token_error(start, ExpectedInput::Any("a pipeline stage"))
                    );
                }
            }
        }
        Ok(match <[Stage; 1]>::try_from(stages) {
            Ok([Stage::Spansets(spansets)]) => PipelineExpr::Spansets(spansets),
            Ok([stage]) => PipelineExpr::Pipeline(Pipeline {
                stages: vec![stage],
            }),
            Err(stages) => PipelineExpr::Pipeline(Pipeline { stages }),
        })
    }

    /// Parses one or more query fragments joined by operators.
    pub(crate) fn parse_pipeline_expr(&mut self) -> Result<PipelineExpr, ParseError> {
        self.parse_nested(|parser| parser.parse_fragment_at_precedence(0))
    }

    pub(crate) fn parse_fragment_at_precedence(
        &mut self,
        power: u8,
    ) -> Result<PipelineExpr, ParseError> {
        let mut left = self.parse_pipeline_operand()?;
        let mut logic = LogicalOpsUsed::default();
        while let Some(join) = PipelineOp::from_lexeme(self.peek(), &left) {
            let (left_power, right_power) = join.binding_powers();
            if left_power < power {
                break;
            }
            self.count_operator_against_limit()?;
            let operator = self.advance();
            logic.record(operator.token);
            let start = self.peek();
            if matches!(join, PipelineOp::Spansets(_)) && !can_start_spanset_expr(start.token) {
                return Err(self.expected_tokens_error(&["{", "("]));
            }
            let right =
                self.parse_nested(|parser| parser.parse_fragment_at_precedence(right_power))?;
            left = match join {
                PipelineOp::Spansets(op) => self.build_spanset_op(op, left, start, right)?,
                PipelineOp::Arithmetic(op) => {
                    self.build_arithmetic(op, operator, left, start, right)?
                }
                PipelineOp::Comparison(op) => self.build_scalar_filter(op, left, start, right)?,
            };
        }
        if let PipelineExpr::Spansets(spansets) = &left {
            self.warnings.warn_if_ambiguous(&logic, spansets);
        }
        Ok(left)
    }

    fn parse_pipeline_operand(&mut self) -> Result<PipelineExpr, ParseError> {
        let next = self.peek();
        match next.token {
            Token::OpenBrace => self
                .parse_filter()
                .map(|f| PipelineExpr::Spansets(SpansetExpr::Filter(f))),
            Token::Not if self.peek_second().token == Token::OpenBrace => {
                self.advance();
                self.parse_filter()
                    .map(|f| PipelineExpr::Spansets(SpansetExpr::Without(f)))
            }
            Token::OpenParen => self.parse_parenthesised_pipeline(),
            Token::Integer | Token::Float | Token::Duration | Token::Sub => self.parse_number(),
            Token::Word => self.parse_word_operand(next.text),
            _ => Err(self.expected_input_error(PART)),
        }
    }

    /// Parses an operand that starts with `word`, which is the next token.
    fn parse_word_operand(&mut self, word: &str) -> Result<PipelineExpr, ParseError> {
        if let Some(name) = find_named(StageName::ALL, StageName::name, word) {
            self.advance();
            self.parse_stage_arguments(name).map(PipelineExpr::Stage)
        } else if let Some(name) = find_named(AggregateName::ALL, AggregateName::name, word) {
            self.advance();
            self.parse_aggregate(name)
        } else if let Some(number @ Static::Int(_)) = keyword_literal(word) {
            self.advance();
            Ok(PipelineExpr::Number(number))
        } else {
            Err(self.expected_input_error(PART))
        }
    }

    fn parse_stage_arguments(&mut self, name: StageName) -> Result<Stage, ParseError> {
        match name {
            StageName::By => self
                .parse_parenthesised(Self::parse_expression)
                .map(Stage::By),
            StageName::Coalesce => self.parse_parenthesised(|_| Ok(Stage::Coalesce)),
            StageName::Select => self
                .parse_parenthesised(Self::parse_fields)
                .map(Stage::Select),
        }
    }

    fn parse_parenthesised_pipeline(&mut self) -> Result<PipelineExpr, ParseError> {
        self.advance();
        let inner = self.parse_nested(Self::parse_pipeline)?;
        if !self.eat(Token::CloseParen) {
            return Err(self.expected_tokens_error(&[")", "|"]));
        }
        Ok(match inner {
            PipelineExpr::Pipeline(pipeline) => {
                PipelineExpr::Spansets(SpansetExpr::Pipeline(Box::new(pipeline)))
            }
            other => other,
        })
    }

    /// Parses a span filter, `{ … }`.
    pub(crate) fn parse_filter(&mut self) -> Result<Filter, ParseError> {
        self.expect(Token::OpenBrace, "{")?;
        if self.eat(Token::CloseBrace) {
            return Ok(Filter::default());
        }
        let expr = self.parse_expression()?;
        if !self.eat(Token::CloseBrace) {
            return Err(self.expected_input_error("an operator or `}`"));
        }
        Ok(Filter { expr: Some(expr) })
    }

    fn build_spanset_op(
        &self,
        op: SpansetOp,
        left: PipelineExpr,
        start: Lexeme<'_>,
        right: PipelineExpr,
    ) -> Result<PipelineExpr, ParseError> {
        match (left, right) {
            (PipelineExpr::Spansets(left), PipelineExpr::Spansets(right)) => {
                Ok(PipelineExpr::Spansets(SpansetExpr::Binary {
                    op,
                    left: Box::new(left),
                    right: Box::new(right),
                }))
            }
            _ => Err(self
                .unexpected_token_error(start, ExpectedInput::Any("a spanset, such as `{ … }`"))),
        }
    }

    fn build_scalar_filter(
        &self,
        op: BinaryOp,
        left: PipelineExpr,
        start: Lexeme<'_>,
        right: PipelineExpr,
    ) -> Result<PipelineExpr, ParseError> {
        let pipelines = || ParseError::Unsupported("scalar filters of pipelines are".to_owned());
        match (left, right) {
            (PipelineExpr::Number(_), PipelineExpr::Number(_)) => {
                Err(self.expected_input_error("an aggregate on one side of the comparison"))
            }
            (
                PipelineExpr::ScalarPipeline,
                PipelineExpr::ScalarPipeline | PipelineExpr::Number(_) | PipelineExpr::Scalar(_),
            )
            | (PipelineExpr::Number(_) | PipelineExpr::Scalar(_), PipelineExpr::ScalarPipeline) => {
                Err(pipelines())
            }
            (left, right) => match (left.into_scalar(), right.into_scalar()) {
                (Some(left), Some(right)) => Ok(PipelineExpr::Stage(Stage::Scalar(ScalarFilter {
                    op,
                    left,
                    right,
                }))),
                _ => Err(self
                    .unexpected_token_error(start, ExpectedInput::Any("a number or an aggregate"))),
            },
        }
    }
}

const PART: &str =
    "a spanset (`{ … }`), an aggregate, `(`, or, after `|`, a pipeline stage or a metrics function";

fn can_start_spanset_expr(token: Token) -> bool {
    matches!(token, Token::OpenBrace | Token::OpenParen | Token::Not)
}

impl PipelineExpr {
    pub(crate) fn into_scalar(self) -> Option<ScalarExpr> {
        match self {
            Self::Number(literal) => Some(ScalarExpr::Static(literal)),
            Self::Scalar(scalar) => Some(scalar),
            Self::ScalarPipeline
            | Self::Spansets(_)
            | Self::Stage(_)
            | Self::Pipeline(_)
            | Self::Metrics(_) => None,
        }
    }
}

impl PipelineOp {
    /// Returns the operator that `lexeme` denotes after `left`, if any.
    fn from_lexeme(lexeme: Lexeme<'_>, left: &PipelineExpr) -> Option<Self> {
        match left {
            PipelineExpr::Spansets(_) => {
                find_named(SpansetOp::all(), SpansetOp::symbol, lexeme.text).map(Self::Spansets)
            }
            PipelineExpr::Number(_) | PipelineExpr::Scalar(_) | PipelineExpr::ScalarPipeline => {
                let op = scalar_op(lexeme.token)?;
                Some(if op.is_comparison() {
                    Self::Comparison(op)
                } else {
                    Self::Arithmetic(op)
                })
            }
            PipelineExpr::Metrics(_) => scalar_op(lexeme.token)
                .filter(|op| is_metrics_operator(*op))
                .map(Self::Arithmetic),
            PipelineExpr::Stage(_) | PipelineExpr::Pipeline(_) => None,
        }
    }

    /// Returns how tightly the operator binds its left and its right operand, where a higher number is tighter.
    fn binding_powers(self) -> (u8, u8) {
        match self {
            Self::Spansets(SpansetOp::And | SpansetOp::Or) => (1, 2),
            Self::Spansets(SpansetOp::Structural { .. }) | Self::Comparison(_) => (3, 4),
            Self::Arithmetic(BinaryOp::Add | BinaryOp::Sub) => (5, 6),
            Self::Arithmetic(BinaryOp::Pow) => (12, 11),
            Self::Arithmetic(_) => (9, 10),
        }
    }
}

/// Whether `op` is an arithmetic operator that metric series support.
pub(crate) fn is_metrics_operator(op: BinaryOp) -> bool {
    matches!(
        op,
        BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mul | BinaryOp::Div
    )
}

pub(crate) fn scalar_op(token: Token) -> Option<BinaryOp> {
    Some(match token {
        Token::Add => BinaryOp::Add,
        Token::Sub => BinaryOp::Sub,
        Token::Mul => BinaryOp::Mul,
        Token::Div => BinaryOp::Div,
        Token::Mod => BinaryOp::Mod,
        Token::Pow => BinaryOp::Pow,
        Token::Eq => BinaryOp::Eq,
        Token::Ne => BinaryOp::Ne,
        Token::Lt => BinaryOp::Lt,
        Token::Le => BinaryOp::Le,
        Token::Gt => BinaryOp::Gt,
        Token::Ge => BinaryOp::Ge,
        _ => return None,
    })
}
