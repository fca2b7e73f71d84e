//! Parses field expressions, which appear in braces and as the arguments of `by` and aggregates.

use std::mem;

use crate::attribute;
use crate::duration::parse_duration;
use crate::error::{ParseError, SyntaxErrorKind};
use crate::literal::{parse_integer, unquote_string};
use crate::names::{PARENT, is_keyword, keyword_literal, scoped_intrinsics, unscoped_intrinsic};
use crate::parser::Parser;
use crate::pipeline::scalar_op;
use crate::static_math;
use crate::token::{Lexeme, Token, lex};
use crate::tree::{BinaryOp, Expr, Field, Intrinsic, Static, UnaryOp};
use crate::warning::LogicalOpsUsed;

const OPERAND: &str = "an attribute (`span.…`, `resource.…`, `.…`), an intrinsic or a literal";

/// Parses `text` as exactly one field.
pub(crate) fn parse_single_field(text: &str) -> Option<Field> {
    let lexemes = lex(text).ok()?;
    let mut parser = Parser::new(text, &lexemes);
    let expr = parser.parse_operand().ok()?;
    match (expr, parser.peek().token) {
        (Expr::Field(field), Token::End) => Some(field),
        _ => None,
    }
}

/// An operator between two operands.
#[derive(Clone, Copy)]
enum InfixOp {
    Binary(BinaryOp),
    Match { negated: bool },
}

/// Precedence of `!`, which binds tighter than `+` and looser than `*`. A higher number binds tighter.
const NOT_POWER: u8 = 7;
/// Precedence of unary `-`, which binds tighter than any binary operator.
const NEG_POWER: u8 = 13;

impl InfixOp {
    fn from_token(token: Token) -> Option<Self> {
        Some(match token {
            Token::And => Self::Binary(BinaryOp::And),
            Token::Or => Self::Binary(BinaryOp::Or),
            Token::Match => Self::Match { negated: false },
            Token::NotMatch => Self::Match { negated: true },
            other => Self::Binary(scalar_op(other)?),
        })
    }

    /// Returns how tightly the operator binds its left and its right operand, where a higher number is tighter. `&&`
    /// and `||` have the same precedence, as in Tempo.
    fn binding_powers(self) -> (u8, u8) {
        match self {
            Self::Binary(BinaryOp::And | BinaryOp::Or) => (1, 2),
            Self::Binary(BinaryOp::Add | BinaryOp::Sub) => (5, 6),
            Self::Binary(BinaryOp::Mul | BinaryOp::Div | BinaryOp::Mod) => (9, 10),
            Self::Binary(BinaryOp::Pow) => (12, 11),
            Self::Binary(_) | Self::Match { .. } => (3, 4),
        }
    }
}

impl Parser<'_> {
    /// Parses a whole field expression.
    pub(crate) fn parse_expression(&mut self) -> Result<Expr, ParseError> {
        self.parse_nested(|parser| parser.parse_expression_at_precedence(0))
    }

    /// Parses an expression whose operators bind at least as tightly as `power`.
    ///
    /// Leading parentheses are tracked in a list instead of by recursion. A long chain prints as `((a + b) + c) + d`,
    /// so with recursion, parsing the printed text of a valid query could exceed the depth limit.
    fn parse_expression_at_precedence(&mut self, mut power: u8) -> Result<Expr, ParseError> {
        let mut outer = Vec::new();
        let mut logic = LogicalOpsUsed::default();
        while self.peek().token == Token::OpenParen {
            self.consume_open_parenthesis(outer.len())?;
            outer.push((mem::take(&mut power), mem::take(&mut logic)));
        }
        let mut left = self.parse_prefix()?;
        loop {
            left = self.parse_infix_chain(power, &mut logic, left)?;
            self.warnings.warn_if_ambiguous(&logic, &left);
            let Some(around) = outer.pop() else {
                return Ok(left);
            };
            if !self.eat(Token::CloseParen) {
                return Err(self.expected_input_error("an operator or `)`"));
            }
            (power, logic) = around;
        }
    }

    fn parse_infix_chain(
        &mut self,
        power: u8,
        logic: &mut LogicalOpsUsed,
        mut left: Expr,
    ) -> Result<Expr, ParseError> {
        while let Some(infix) = InfixOp::from_token(self.peek().token) {
            let (left_power, right_power) = infix.binding_powers();
            if left_power < power {
                break;
            }
            self.count_operator_against_limit()?;
            logic.record(self.advance().token);
            let start = self.peek();
            let right =
                self.parse_nested(|parser| parser.parse_expression_at_precedence(right_power))?;
            left = self.build_infix(infix, left, start, right)?;
        }
        Ok(left)
    }

    fn parse_prefix(&mut self) -> Result<Expr, ParseError> {
        match self.peek().token {
            Token::Not => {
                self.advance();
                let operand =
                    self.parse_nested(|parser| parser.parse_expression_at_precedence(NOT_POWER))?;
                Ok(Expr::unary(UnaryOp::Not, operand))
            }
            Token::Sub => {
                self.advance();
                let operand =
                    self.parse_nested(|parser| parser.parse_expression_at_precedence(NEG_POWER))?;
                Ok(negate(operand))
            }
            _ => self.parse_operand(),
        }
    }

    /// Parses a literal or a field.
    pub(crate) fn parse_operand(&mut self) -> Result<Expr, ParseError> {
        let lexeme = self.peek();
        let expr = match lexeme.token {
            Token::Attribute => Expr::Field(attribute::parse_field(lexeme.text)),
            Token::Quoted | Token::Raw => {
                let text = unquote_string(lexeme.text).ok_or_else(|| {
                    self.expected_input_error("a string with valid Go escape sequences")
                })?;
                Expr::Static(Static::String(text))
            }
            Token::Integer | Token::Float | Token::Duration => {
                Expr::Static(number_literal(lexeme).ok_or_else(|| {
                    self.syntax_error(lexeme, SyntaxErrorKind::OutOfRange(lexeme.text.to_owned()))
                })?)
            }
            Token::Word if lexeme.text == PARENT => {
                return Err(ParseError::Unsupported("intrinsic (parent)".to_owned()));
            }
            // Not in `names::unscoped_intrinsic`, so that `parent.anyAttribute` names an attribute, as it
            // does in released versions.
            Token::Word if lexeme.text == Intrinsic::AnyAttribute.name() => {
                Expr::Field(Field::intrinsic(Intrinsic::AnyAttribute))
            }
            Token::Word => match (
                unscoped_intrinsic(lexeme.text),
                keyword_literal(lexeme.text),
            ) {
                (Some(intrinsic), _) => Expr::Field(Field::intrinsic(intrinsic)),
                (None, Some(constant)) => Expr::Static(constant),
                (None, None) if is_keyword(lexeme.text) => {
                    return Err(self.expected_input_error(OPERAND));
                }
                (None, None) => {
                    let name = lexeme.text.to_owned();
                    return Err(self.syntax_error(lexeme, SyntaxErrorKind::UnknownIdentifier(name)));
                }
            },
            Token::Colon => return self.parse_scoped_intrinsic(),
            Token::Dot => {
                self.advance();
                return Err(self.expected_tokens_error(&["IDENTIFIER"]));
            }
            _ => return Err(self.expected_input_error(OPERAND)),
        };
        self.advance();
        Ok(expr)
    }

    fn parse_scoped_intrinsic(&mut self) -> Result<Expr, ParseError> {
        let known = scoped_intrinsics(self.advance().text);
        let found = self.peek();
        match known.iter().find(|(name, _)| *name == found.text) {
            Some((_, intrinsic)) => {
                self.advance();
                Ok(Expr::Field(Field::intrinsic(*intrinsic)))
            }
            None => {
                let expected: Vec<&'static str> = known.iter().map(|(name, _)| *name).collect();
                Err(self.expected_tokens_error(&expected))
            }
        }
    }

    fn build_infix(
        &mut self,
        infix: InfixOp,
        left: Expr,
        start: Lexeme<'_>,
        right: Expr,
    ) -> Result<Expr, ParseError> {
        match infix {
            InfixOp::Match { negated } => match right {
                Expr::Static(Static::String(text)) => Ok(Expr::Match {
                    negated,
                    operand: Box::new(left),
                    pattern: self.compile_pattern(start, &text)?,
                }),
                right @ Expr::Field(_) => Err(ParseError::Invalid(format!(
                    "invalid type for =~ or !~: {right}"
                ))),
                right => {
                    let op = if negated { "!~" } else { "=~" };
                    Err(ParseError::Invalid(format!(
                        "illegal operation for the given types: {left} {op} {right}"
                    )))
                }
            },
            InfixOp::Binary(op @ (BinaryOp::Eq | BinaryOp::Ne)) => {
                Ok(build_equality(op, left, right))
            }
            InfixOp::Binary(op) => Ok(Expr::binary(op, left, right)),
        }
    }
}

/// Builds an `=` or `!=` comparison. A comparison with `nil` becomes an existence check.
fn build_equality(op: BinaryOp, left: Expr, right: Expr) -> Expr {
    let nil = |expr: &Expr| matches!(expr, Expr::Static(Static::Nil));
    let operand = match (nil(&left), nil(&right)) {
        (false, false) => return Expr::binary(op, left, right),
        (true, true) => return Expr::Static(Static::Bool(false)),
        (true, false) => right,
        (false, true) => left,
    };
    Expr::Exists {
        negated: op == BinaryOp::Eq,
        operand: Box::new(operand),
    }
}

/// Returns the value of a number token, or `None` if it is out of range.
pub(crate) fn number_literal(lexeme: Lexeme<'_>) -> Option<Static> {
    match lexeme.token {
        Token::Integer => parse_integer(lexeme.text).map(Static::Int),
        Token::Duration => parse_duration(lexeme.text).map(Static::Duration),
        _ => {
            let number: f64 = lexeme.text.parse().ok()?;
            number.is_finite().then_some(Static::Float(number))
        }
    }
}

/// Applies unary `-`, and folds it into the operand if that is a numeric literal.
fn negate(operand: Expr) -> Expr {
    match &operand {
        Expr::Static(literal) => match static_math::negate(literal) {
            Some(negative) => Expr::Static(negative),
            None => Expr::unary(UnaryOp::Neg, operand),
        },
        _ => Expr::unary(UnaryOp::Neg, operand),
    }
}
