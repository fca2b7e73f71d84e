//! The typed tree of a spanset filter.

use crate::Pattern;
use takt_model::named;

/// One spanset filter: `{ }` matches every span.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Filter {
    pub expr: Option<Expr>,
}

/// A field expression.
#[derive(Debug, Clone, PartialEq)]
pub enum Expr {
    Static(Static),
    Field(Field),
    Unary {
        op: UnaryOp,
        operand: Box<Expr>,
    },
    Binary {
        op: BinaryOp,
        left: Box<Expr>,
        right: Box<Expr>,
    },
    /// `operand =~ "pattern"`, or `!~` when negated.
    Match {
        negated: bool,
        operand: Box<Expr>,
        pattern: Pattern,
    },
    /// The field equals one of the values or, when negated, differs from all of them. This form has no syntax:
    /// [`optimise`](crate::optimise()) creates it from a chain of comparisons, and it prints as that chain.
    In {
        negated: bool,
        field: Field,
        /// The values to compare with. Never empty.
        values: Vec<Static>,
    },
    /// `operand != nil`, or `operand = nil` when negated.
    Exists {
        negated: bool,
        operand: Box<Expr>,
    },
}

/// A literal.
#[derive(Debug, Clone, PartialEq)]
pub enum Static {
    Nil,
    Int(i64),
    Float(f64),
    String(String),
    Bool(bool),
    /// A duration in nanoseconds.
    Duration(i64),
    Status(Status),
    Kind(Kind),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnaryOp {
    Neg,
    Not,
}

named! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum BinaryOp {
        Add => "+",
        Sub => "-",
        Mul => "*",
        Div => "/",
        Mod => "%",
        Pow => "^",
        Eq => "=",
        Ne => "!=",
        Lt => "<",
        Le => "<=",
        Gt => ">",
        Ge => ">=",
        And => "&&",
        Or => "||",
    }
}

/// An attribute or intrinsic of a span or, if `parent` is set, of its parent span.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Field {
    pub parent: bool,
    pub kind: FieldKind,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FieldKind {
    Attribute(Scope, String),
    Intrinsic(Intrinsic),
}

named! {
    /// The scope in which an attribute is looked up. Its name is the text before the dot.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Scope {
        /// `.x`: the span first, then its resource, events, links and instrumentation scope.
        Any => "",
        Span => "span",
        Resource => "resource",
        Event => "event",
        Link => "link",
        Instrumentation => "instrumentation",
    }
}

named! {
    /// A span status. A query that compares a status with an integer uses these discriminants, which differ from
    /// OTLP's.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Status {
        Error = 0 => "error",
        Ok = 1 => "ok",
        Unset = 2 => "unset",
    }
}

named! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Kind {
        Unspecified = 0 => "unspecified",
        Internal = 1 => "internal",
        Server = 2 => "server",
        Client = 3 => "client",
        Producer = 4 => "producer",
        Consumer = 5 => "consumer",
    }
}

named! {
    /// A built-in field. Each has a canonical name, which is also its key in results.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Intrinsic {
        Duration => "duration",
        Name => "name",
        Status => "status",
        StatusMessage => "statusMessage",
        Kind => "kind",
        ChildCount => "span:childCount",
        /// The error group of a span in which a failure began. Other spans have no value.
        ErrorGroup => "span:errorGroup",
        SpanId => "span:id",
        ParentId => "span:parentID",
        NestedSetLeft => "nestedSetLeft",
        NestedSetRight => "nestedSetRight",
        NestedSetParent => "nestedSetParent",
        TraceId => "trace:id",
        TraceRootName => "rootName",
        TraceRootService => "rootServiceName",
        TraceDuration => "traceDuration",
        EventName => "event:name",
        EventTimeSinceStart => "event:timeSinceStart",
        LinkTraceId => "link:traceID",
        LinkSpanId => "link:spanID",
        InstrumentationName => "instrumentation:name",
        InstrumentationVersion => "instrumentation:version",
        /// All attribute values of a span, its resource, events, links and instrumentation scope.
        /// Valid only in a span filter, with `=` or `=~`.
        AnyAttribute => "anyAttribute",
    }
}

impl Intrinsic {
    /// Whether the intrinsic describes the whole trace.
    #[must_use]
    pub const fn is_trace_level(self) -> bool {
        matches!(
            self,
            Self::TraceId | Self::TraceRootName | Self::TraceRootService | Self::TraceDuration
        )
    }
}

/// The names of built-in fields that the API for listing tag names returns. A field can appear under several names.
pub const INTRINSIC_TAGS: [&str; 25] = [
    "duration",
    "event:name",
    "event:timeSinceStart",
    "instrumentation:name",
    "instrumentation:version",
    "kind",
    "link:spanID",
    "link:traceID",
    "name",
    "rootName",
    "rootServiceName",
    "span:duration",
    "span:id",
    "span:kind",
    "span:name",
    "span:parentID",
    "span:status",
    "span:statusMessage",
    "status",
    "statusMessage",
    "trace:duration",
    "trace:id",
    "trace:rootName",
    "trace:rootService",
    "traceDuration",
];

impl Field {
    #[must_use]
    pub const fn intrinsic(intrinsic: Intrinsic) -> Self {
        Self {
            parent: false,
            kind: FieldKind::Intrinsic(intrinsic),
        }
    }

    #[must_use]
    pub fn attribute(scope: Scope, key: impl Into<String>) -> Self {
        Self {
            parent: false,
            kind: FieldKind::Attribute(scope, key.into()),
        }
    }

    #[must_use]
    pub const fn is_any_attribute(&self) -> bool {
        matches!(self.kind, FieldKind::Intrinsic(Intrinsic::AnyAttribute))
    }
}

impl Status {
    /// Converts an OTLP status code. Unknown codes become `Unset`.
    #[must_use]
    pub const fn from_otlp(code: u8) -> Self {
        match code {
            2 => Self::Error,
            1 => Self::Ok,
            _ => Self::Unset,
        }
    }
}

impl Kind {
    /// Converts an OTLP span kind. Unknown kinds become `Unspecified`.
    #[must_use]
    pub fn from_otlp(code: u8) -> Self {
        let known = Self::ALL.get(usize::from(code));
        known.copied().unwrap_or(Self::Unspecified)
    }
}

impl BinaryOp {
    #[must_use]
    pub const fn symbol(self) -> &'static str {
        self.name()
    }

    /// Returns the equivalent comparison for swapped operands, such as `>` for `<`.
    #[must_use]
    pub const fn flipped(self) -> Self {
        match self {
            Self::Lt => Self::Gt,
            Self::Le => Self::Ge,
            Self::Gt => Self::Lt,
            Self::Ge => Self::Le,
            other => other,
        }
    }

    #[must_use]
    pub const fn is_arithmetic(self) -> bool {
        matches!(
            self,
            Self::Add | Self::Sub | Self::Mul | Self::Div | Self::Mod | Self::Pow
        )
    }

    #[must_use]
    pub const fn is_logical(self) -> bool {
        matches!(self, Self::And | Self::Or)
    }

    #[must_use]
    pub const fn is_comparison(self) -> bool {
        !self.is_arithmetic() && !self.is_logical()
    }
}

impl Expr {
    pub(crate) fn unary(op: UnaryOp, operand: Self) -> Self {
        Self::Unary {
            op,
            operand: Box::new(operand),
        }
    }

    #[must_use]
    pub fn binary(op: BinaryOp, left: Self, right: Self) -> Self {
        Self::Binary {
            op,
            left: Box::new(left),
            right: Box::new(right),
        }
    }

    /// Expands an [`Expr::In`] to the equivalent chain of comparisons.
    #[must_use]
    pub fn comparison_chain(negated: bool, field: &Field, values: &[Static]) -> Self {
        let (op, link) = if negated {
            (BinaryOp::Ne, BinaryOp::And)
        } else {
            (BinaryOp::Eq, BinaryOp::Or)
        };
        values
            .iter()
            .map(|value| {
                let value = Self::Static(value.clone());
                Self::binary(op, Self::Field(field.clone()), value)
            })
            .reduce(|left, right| Self::binary(link, left, right))
            .unwrap_or(Self::Static(Static::Bool(negated)))
    }

    /// Calls `visit` with every field the expression names, from left to right.
    pub fn for_each_field<'a>(&'a self, visit: &mut impl FnMut(&'a Field)) {
        match self {
            Self::Static(_) => {}
            Self::Field(field) | Self::In { field, .. } => visit(field),
            Self::Unary { operand, .. }
            | Self::Match { operand, .. }
            | Self::Exists { operand, .. } => operand.for_each_field(visit),
            Self::Binary { left, right, .. } => {
                left.for_each_field(visit);
                right.for_each_field(visit);
            }
        }
    }
}
