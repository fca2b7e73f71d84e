//! A parsed template, in which all names are resolved and all types are checked.

use super::functions::Function;
use crate::rules::printf::Verb;

/// Maximum nesting of blocks, and of expressions. It limits the recursion over a tree.
pub(super) const MAX_DEPTH: usize = 40;

/// The index of a variable. Each declaration has its own, as has the `.` of each block.
pub(super) type Slot = usize;

#[derive(Debug, Clone)]
pub(super) struct Tree {
    pub(super) nodes: Vec<Node>,
    pub(super) slot_count: usize,
    pub(super) prints_value: bool,
}

#[derive(Debug, Clone)]
pub(super) enum Node {
    Text(String),
    Print(Expr),
    /// An action that only sets a variable.
    Evaluate(Expr),
    /// An `if` or a `with`, and its `else` branches. The first true condition selects the body.
    Choice {
        branches: Vec<(Expr, Vec<Node>)>,
        otherwise: Vec<Node>,
    },
    Range(Box<Range>),
    Break,
    Continue,
}

/// A loop over labels.
#[derive(Debug, Clone)]
pub(super) struct Range {
    pub(super) labels: Expr,
    pub(super) name_slot: Option<Slot>,
    pub(super) value_slots: Vec<Slot>,
    pub(super) body: Vec<Node>,
    /// The nodes that apply if there are no labels.
    pub(super) otherwise: Vec<Node>,
}

#[derive(Debug, Clone)]
pub(super) enum Expr {
    Bool(bool),
    Integer(i64),
    Float(f64),
    Text(String),
    Value,
    Labels,
    ExternalLabels,
    Variable(Slot),
    /// Sets a variable, and has its new value.
    Store(Slot, Box<Expr>),
    /// One of the given labels, identified by its Prometheus name.
    Label(Box<Expr>, String),
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Call(Function, Vec<Expr>),
    /// A verb of `printf` with its argument.
    Format(Verb, Box<Expr>),
}
