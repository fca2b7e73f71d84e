//! The hashes by which a value index finds spans.
//!
//! [`value_hashes`] returns the hashes to store for some spans, and [`required_hashes`] returns the hashes to look
//! up for a query. A lookup may return too many spans, so the caller still evaluates the query.
//!
//! The hashes are part of a stored format and must never change. Each one is the XXH64 of a value,
//! without the key or scope of its attribute:
//!
//! | Value | Seed | Input |
//! |---|---|---|
//! | String | 0 | UTF-8 bytes |
//! | Integer or whole float | 1 | The nearest `f64`, little-endian, with -0 as 0 |
//! | Trace ID of a link | 2 | The 16 bytes of the ID |

use takt_model::TraceId;
use takt_trace::{KeyColumn, SpanColumns, Value};
use takt_traceql::{
    BinaryOp, Field, FieldKind, Intrinsic, Pipeline, Scope, Static, StructuralOpMode,
};
use twox_hash::XxHash64;

use crate::array;
use crate::pipeline::{PipelineStep, SpansetOperand, compile_steps};
use crate::plan::{FilterNode, LeafCondition};
use crate::value::Predicate;

const STRING_SEED: u64 = 0;
const NUMBER_SEED: u64 = 1;
const LINK_SEED: u64 = 2;

const MAX_CLAUSES: usize = 4;
const MAX_HASHES_PER_CLAUSE: usize = 32;

/// Numbers below this magnitude are usually codes, ports or counts, which many spans share.
const SMALL_NUMBER_LIMIT: f64 = 100_000.0;

/// Returns the sorted, distinct hashes of all attribute values and link targets in `columns`.
///
/// The result may include values that are in a dictionary but in no span. The caller must have read
/// all attribute columns and the links.
#[must_use]
pub fn value_hashes(columns: &SpanColumns) -> Vec<u64> {
    let mut hashes = Vec::new();
    for table in [
        &columns.attrs,
        &columns.resources.attrs,
        &columns.scopes.attrs,
        &columns.events.attrs,
        &columns.links.attrs,
    ] {
        for column in &table.columns {
            add_column(column, &mut hashes);
        }
    }
    hashes.extend(
        columns
            .links
            .trace_id
            .iter()
            .copied()
            .map(hash_linked_trace_id),
    );
    hashes.sort_unstable();
    hashes.dedup();
    hashes
}

fn add_column(column: &KeyColumn, hashes: &mut Vec<u64>) {
    hashes.extend(column.strings.iter().map(hash_string));
    for element in column
        .others
        .iter()
        .filter_map(array::decode_scalars)
        .flatten()
    {
        hashes.extend(match element {
            Value::String(text) => Some(hash_string(text.as_bytes())),
            Value::Int(number) => hash_number(to_float(number)),
            Value::Float(number) => hash_number(number),
            Value::Bool(_) | Value::Other(_) => None,
        });
    }
    // Numbers have no dictionary. A small cache of recent values skips most repeats.
    let mut recent = [f64::NAN.to_bits(); 64];
    let ints = column.int.values.iter().copied().map(to_float);
    for number in ints.chain(column.float.values.iter().copied()) {
        let bits = number.to_bits();
        let slot = usize::from(bits.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes()[0] >> 2);
        if std::mem::replace(&mut recent[slot], bits) != bits {
            hashes.extend(hash_number(number));
        }
    }
}

fn hash_string(bytes: &[u8]) -> u64 {
    XxHash64::oneshot(STRING_SEED, bytes)
}

/// Returns `None` unless the number is finite and whole.
fn hash_number(number: f64) -> Option<u64> {
    let normalised: f64 = if number == 0.0 { 0.0 } else { number };
    (number.fract() == 0.0).then(|| XxHash64::oneshot(NUMBER_SEED, &normalised.to_le_bytes()))
}

fn hash_linked_trace_id(id: TraceId) -> u64 {
    XxHash64::oneshot(LINK_SEED, &id.0)
}

#[expect(
    clippy::cast_precision_loss,
    reason = "equal numbers stay equal when rounded"
)]
fn to_float(number: i64) -> f64 {
    number as f64
}

/// The hashes that a trace must have to match a query.
#[derive(Debug, Clone, PartialEq)]
pub struct RequiredValueHashes {
    /// Every matching trace has at least one hash of each clause. Different spans of the trace may
    /// satisfy different clauses. Without clauses, any trace may match.
    ///
    /// There are at most 4 clauses, and the one that is likely to be most selective comes first. Each
    /// has 1 to 32 sorted, distinct hashes.
    pub clauses: Vec<Vec<u64>>,
}

/// Returns the hashes that a trace must have for the pipeline to return any of its spans.
#[must_use]
pub fn required_hashes(pipeline: &Pipeline) -> RequiredValueHashes {
    let clauses = step_clauses(&compile_steps(pipeline)).into_iter();
    RequiredValueHashes {
        clauses: clauses.map(|clause| clause.hashes).collect(),
    }
}

/// Hashes of which a matching trace has at least one.
struct AnyOfHashes {
    /// Estimates how common the most common of the values is. Lower is more selective.
    rank: u8,
    hashes: Vec<u64>,
}

impl AnyOfHashes {
    /// Returns the clause that is satisfied if either of the two is.
    fn or(&self, other: &Self) -> Self {
        let mut hashes = [self.hashes.as_slice(), other.hashes.as_slice()].concat();
        hashes.sort_unstable();
        hashes.dedup();
        Self {
            rank: self.rank.max(other.rank),
            hashes,
        }
    }
}

/// Returns the clauses of all steps. Steps only remove spans, so every step must find some.
fn step_clauses(steps: &[PipelineStep]) -> Vec<AnyOfHashes> {
    and_clauses(steps, |step| match step {
        PipelineStep::Spans(operand) => operand_clauses(operand),
        PipelineStep::Scalar(_) | PipelineStep::By(_) | PipelineStep::Coalesce => Vec::new(),
    })
}

fn operand_clauses(operand: &SpansetOperand) -> Vec<AnyOfHashes> {
    match operand {
        SpansetOperand::Filter(node) => node_clauses(node),
        SpansetOperand::Without(_) => Vec::new(),
        SpansetOperand::Steps(steps) => step_clauses(steps),
        SpansetOperand::And { operands, .. } => and_clauses(operands, operand_clauses),
        SpansetOperand::Or(operands) => or_clauses(operands, operand_clauses),
        SpansetOperand::Structural { mode, sides, .. } => {
            let mut clauses = operand_clauses(&sides.1);
            // A negated operator also matches when its left side is empty.
            if *mode != StructuralOpMode::Unrelated {
                clauses.extend(operand_clauses(&sides.0));
            }
            most_selective(clauses)
        }
    }
}

fn node_clauses(node: &FilterNode) -> Vec<AnyOfHashes> {
    match node {
        FilterNode::Leaf(leaf) => leaf_clause(leaf).into_iter().collect(),
        FilterNode::SameChild(_, nodes) | FilterNode::And(nodes) => {
            and_clauses(nodes, node_clauses)
        }
        FilterNode::Or(nodes) => or_clauses(nodes, node_clauses),
        FilterNode::Const(_) | FilterNode::Not(_) | FilterNode::RowByRow(_) => Vec::new(),
    }
}

fn leaf_clause(leaf: &LeafCondition) -> Option<AnyOfHashes> {
    let literals = match &leaf.test {
        Predicate::Compare(BinaryOp::Eq, literal) => std::slice::from_ref(literal),
        Predicate::OneOf {
            negated: false,
            literals,
        } if literals.len() <= MAX_HASHES_PER_CLAUSE => literals.as_slice(),
        _ => return None,
    };
    let (first, rest) = literals.split_first()?;
    let mut clause = equality_clause(&leaf.field, first)?;
    for literal in rest {
        clause = clause.or(&equality_clause(&leaf.field, literal)?);
    }
    Some(clause)
}

/// Returns the clause for `field = literal`, or `None` if a matching value may have no hash.
///
/// `parent.` makes no difference, because the parent is in the same trace.
fn equality_clause(field: &Field, literal: &Static) -> Option<AnyOfHashes> {
    let scope_rank = match (&field.kind, literal) {
        (FieldKind::Intrinsic(Intrinsic::LinkTraceId), Static::String(id)) => {
            // Like the filter, this accepts upper case and missing leading zeros.
            let hashes = vec![hash_linked_trace_id(TraceId::parse(id).ok()?)];
            return Some(AnyOfHashes { rank: 0, hashes });
        }
        (FieldKind::Attribute(Scope::Resource | Scope::Instrumentation, _), _) => 2,
        (FieldKind::Attribute(..) | FieldKind::Intrinsic(Intrinsic::AnyAttribute), _) => 0,
        (FieldKind::Intrinsic(_), _) => return None,
    };
    let of_number = |number: f64| Some((hash_number(number)?, number.abs() < SMALL_NUMBER_LIMIT));
    let (hash, is_common) = match literal {
        Static::String(text) => (hash_string(text.as_bytes()), text.is_empty()),
        Static::Int(number) | Static::Duration(number) => of_number(to_float(*number))?,
        Static::Float(number) => of_number(*number)?,
        Static::Nil | Static::Bool(_) | Static::Status(_) | Static::Kind(_) => return None,
    };
    Some(AnyOfHashes {
        rank: scope_rank + u8::from(is_common),
        hashes: vec![hash],
    })
}

/// Returns the clauses of a conjunction: those of all its parts.
fn and_clauses<T>(parts: &[T], clauses_of: fn(&T) -> Vec<AnyOfHashes>) -> Vec<AnyOfHashes> {
    let mut clauses = Vec::new();
    for part in parts {
        clauses.extend(clauses_of(part));
    }
    most_selective(clauses)
}

/// Returns the clauses of a disjunction. Each one joins one clause of every part, so `(a && b) || c`
/// gives `a || c` and `b || c`. If any part has no clauses, the result has none.
fn or_clauses<T>(parts: &[T], clauses_of: fn(&T) -> Vec<AnyOfHashes>) -> Vec<AnyOfHashes> {
    let Some((first, rest)) = parts.split_first() else {
        return Vec::new();
    };
    let mut clauses = clauses_of(first);
    for part in rest {
        clauses = distribute_or(&clauses, &clauses_of(part));
    }
    clauses
}

fn distribute_or(left: &[AnyOfHashes], right: &[AnyOfHashes]) -> Vec<AnyOfHashes> {
    let mut clauses = Vec::new();
    for clause in left {
        clauses.extend(right.iter().map(|other| clause.or(other)));
    }
    most_selective(clauses)
}

/// Applies the limits by dropping whole clauses. That only admits more traces, whereas dropping a
/// hash from a clause would lose matches.
fn most_selective(mut clauses: Vec<AnyOfHashes>) -> Vec<AnyOfHashes> {
    clauses.retain(|clause| clause.hashes.len() <= MAX_HASHES_PER_CLAUSE);
    clauses.sort_by_key(|clause| (clause.rank, clause.hashes.len()));
    let mut kept: Vec<AnyOfHashes> = Vec::new();
    for clause in clauses {
        if kept.len() < MAX_CLAUSES && kept.iter().all(|other| other.hashes != clause.hashes) {
            kept.push(clause);
        }
    }
    kept
}

#[cfg(test)]
mod tests;
