//! Type checking of field expressions.

use crate::error::ParseError;
use crate::tree::{BinaryOp, Expr, Field, FieldKind, Filter, Intrinsic, Scope, Static, UnaryOp};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExprType {
    Nil,
    Int,
    Float,
    String,
    Bool,
    Duration,
    Status,
    Kind,
    /// The type is known only at execution time, as for an attribute.
    Any,
}

impl ExprType {
    pub(super) fn is_numeric(self) -> bool {
        matches!(self, Self::Int | Self::Float | Self::Duration)
    }

    fn is_compatible_with(self, other: Self) -> bool {
        self == other
            || (self.is_numeric() && other.is_numeric())
            || [self, other]
                .iter()
                .any(|t| matches!(t, Self::Any | Self::Nil))
    }

    fn supports_operator(self, op: BinaryOp) -> bool {
        match self {
            Self::Any => true,
            Self::Bool => op.is_logical() || matches!(op, BinaryOp::Eq | BinaryOp::Ne),
            Self::Int | Self::Float | Self::Duration => op.is_arithmetic() || op.is_comparison(),
            Self::String => op.is_comparison(),
            Self::Status | Self::Kind | Self::Nil => matches!(op, BinaryOp::Eq | BinaryOp::Ne),
        }
    }
}

pub(super) fn check_filter(filter: &Filter) -> Result<(), ParseError> {
    filter.expr.as_ref().map_or(Ok(()), check_condition)
}

/// Checks that `expr` is well typed and can evaluate to a boolean.
pub(crate) fn check_condition(expr: &Expr) -> Result<(), ParseError> {
    match type_of(expr)? {
        ExprType::Bool | ExprType::Any => Ok(()),
        _ => Err(ParseError::Invalid(format!(
            "span filter field expressions must resolve to a boolean: {expr}"
        ))),
    }
}

/// Type-checks `expr` and returns its type. This function recurses once per operand of a long chain, so it leaves the
/// individual checks to other functions to keep its own stack frame small.
pub(super) fn type_of(expr: &Expr) -> Result<ExprType, ParseError> {
    match expr {
        _ if is_any_attribute_condition(expr) => Ok(ExprType::Bool),
        Expr::Static(literal) => Ok(type_of_static(literal)),
        Expr::Field(field) => reject_any_attribute(field).map(|()| type_of_field(field)),
        Expr::Unary { op, operand } => {
            let operand = type_of(operand)?;
            type_of_unary(*op, operand).ok_or_else(|| operand_type_error(expr))
        }
        Expr::Binary { op, left, right } => {
            let (left, right) = (type_of(left)?, type_of(right)?);
            type_of_binary(*op, left, right, expr)
        }
        Expr::Match { operand, .. } => match type_of(operand)? {
            ExprType::String | ExprType::Any => Ok(ExprType::Bool),
            _ => Err(operand_type_error(expr)),
        },
        Expr::In {
            negated,
            field,
            values,
        } => type_of_in_list(*negated, field, values),
        Expr::Exists { negated, operand } => {
            type_of(operand)?;
            if let (true, Expr::Field(field)) = (*negated, operand.as_ref()) {
                check_nullable(field)?;
            }
            Ok(ExprType::Bool)
        }
    }
}

/// Returns whether `expr` compares `anyAttribute` with a literal by `=`, or with a pattern by `=~`. These are the only
/// valid uses of `anyAttribute`.
fn is_any_attribute_condition(expr: &Expr) -> bool {
    let is_field = |side: &Expr| matches!(side, Expr::Field(field) if field.is_any_attribute());
    let is_value = |side: &Expr| {
        matches!(
            side,
            Expr::Static(Static::String(_) | Static::Int(_) | Static::Float(_))
        )
    };
    match expr {
        Expr::Binary {
            op: BinaryOp::Eq,
            left,
            right,
        } => (is_field(left) && is_value(right)) || (is_value(left) && is_field(right)),
        Expr::Match {
            negated: false,
            operand,
            ..
        } => is_field(operand),
        _ => false,
    }
}

/// Fails if `field` is `anyAttribute`. Call it for positions in which `anyAttribute` is not allowed.
pub(super) fn reject_any_attribute(field: &Field) -> Result<(), ParseError> {
    if field.is_any_attribute() {
        return Err(ParseError::Invalid(
            "anyAttribute can only be used in a span filter, with = and a string or number, or with =~ and a regular expression, as in { anyAttribute = \"A-1042\" }"
                .to_owned(),
        ));
    }
    Ok(())
}

fn type_of_unary(op: UnaryOp, operand: ExprType) -> Option<ExprType> {
    match (op, operand) {
        (UnaryOp::Neg, ExprType::Any) => Some(ExprType::Float),
        (UnaryOp::Neg, operand) if operand.is_numeric() => Some(operand),
        (UnaryOp::Not, ExprType::Bool | ExprType::Any) => Some(ExprType::Bool),
        _ => None,
    }
}

fn type_of_binary(
    op: BinaryOp,
    left: ExprType,
    right: ExprType,
    whole: &Expr,
) -> Result<ExprType, ParseError> {
    if !left.is_compatible_with(right) {
        return Err(ParseError::Invalid(format!(
            "binary operations must operate on the same type: {whole}"
        )));
    }
    if !left.supports_operator(op) || !right.supports_operator(op) {
        return Err(operand_type_error(whole));
    }
    Ok(match op {
        op if !op.is_arithmetic() => ExprType::Bool,
        _ if left == right && left.is_numeric() => left,
        _ => ExprType::Float,
    })
}

/// Type-checks an [`Expr::In`] one value at a time, because expanding a long list would create a deep tree.
fn type_of_in_list(
    negated: bool,
    field: &Field,
    values: &[Static],
) -> Result<ExprType, ParseError> {
    for value in values {
        type_of(&Expr::comparison_chain(
            negated,
            field,
            std::slice::from_ref(value),
        ))?;
    }
    Ok(ExprType::Bool)
}

/// Rejects `= nil` on an intrinsic or on `resource.service.name`, unless it is a field of the parent span.
fn check_nullable(field: &Field) -> Result<(), ParseError> {
    if field.parent {
        // Any field of the parent can be nil, because a root span has no parent.
        return Ok(());
    }
    match &field.kind {
        FieldKind::Intrinsic(intrinsic) => Err(ParseError::Invalid(format!(
            "{}=nil is not valid because intrinsics cannot be nil",
            intrinsic.name()
        ))),
        FieldKind::Attribute(Scope::Resource, key) if key == "service.name" => Err(ParseError::Invalid(
            "resource.service.name=nil is not valid because resource.service.name cannot be nil"
                .to_owned(),
        )),
        FieldKind::Attribute(..) => Ok(()),
    }
}

fn operand_type_error(expr: &Expr) -> ParseError {
    ParseError::Invalid(format!("illegal operation for the given types: {expr}"))
}

fn type_of_static(literal: &Static) -> ExprType {
    match literal {
        Static::Nil => ExprType::Nil,
        Static::Int(_) => ExprType::Int,
        Static::Float(_) => ExprType::Float,
        Static::String(_) => ExprType::String,
        Static::Bool(_) => ExprType::Bool,
        Static::Duration(_) => ExprType::Duration,
        Static::Status(_) => ExprType::Status,
        Static::Kind(_) => ExprType::Kind,
    }
}

pub(crate) fn type_of_field(field: &Field) -> ExprType {
    let FieldKind::Intrinsic(intrinsic) = field.kind else {
        return ExprType::Any;
    };
    match intrinsic {
        Intrinsic::Duration | Intrinsic::TraceDuration | Intrinsic::EventTimeSinceStart => {
            ExprType::Duration
        }
        Intrinsic::AnyAttribute => ExprType::Any,
        Intrinsic::Status => ExprType::Status,
        Intrinsic::Kind => ExprType::Kind,
        Intrinsic::ChildCount
        | Intrinsic::NestedSetLeft
        | Intrinsic::NestedSetRight
        | Intrinsic::NestedSetParent => ExprType::Int,
        Intrinsic::Name
        | Intrinsic::StatusMessage
        | Intrinsic::ErrorGroup
        | Intrinsic::SpanId
        | Intrinsic::ParentId
        | Intrinsic::TraceId
        | Intrinsic::TraceRootName
        | Intrinsic::TraceRootService
        | Intrinsic::EventName
        | Intrinsic::LinkTraceId
        | Intrinsic::LinkSpanId
        | Intrinsic::InstrumentationName
        | Intrinsic::InstrumentationVersion => ExprType::String,
    }
}
