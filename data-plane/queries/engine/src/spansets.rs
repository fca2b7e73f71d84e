//! Represents the spansets of many traces at once, as disjoint sets of rows.

use std::borrow::Cow;
use std::rc::Rc;

use takt_trace::{SpanColumns, Value};

use crate::bitmap::Bitmap;
use crate::evaluator::{ColumnEvaluator, EventOrLinkConditions};
use crate::guard::EvalAborted;
use crate::value::{FieldValue, to_result_value};

/// Numbered spansets. Until `by(…)` splits them, each trace has one spanset, whose number is the
/// trace's ordinal.
#[derive(Clone)]
pub(crate) struct SpansetTable<'a> {
    /// The rows of all spansets. A spanset without rows counts as removed.
    pub(crate) rows: Bitmap,
    /// The spanset number of each row. Only the entries for `rows` are meaningful.
    pub(crate) set_of: Cow<'a, [u32]>,
    /// Number of spansets, including those without rows.
    pub(crate) count: usize,
    /// Whether the spansets have been split, so that their numbers are no longer trace ordinals.
    pub(crate) split: bool,
    /// The event and link conditions of the pipeline's first filter. Grouping and aggregates read
    /// the first event and link that satisfy them.
    pub(crate) child_filters: Rc<[EventOrLinkConditions]>,
    /// The spanset attributes, in the order in which the query computed them.
    pub(crate) attributes: Vec<SpansetAttribute>,
}

/// A value that the result reports for each spanset under one key, such as `count()`.
#[derive(Clone)]
pub(crate) struct SpansetAttribute {
    pub(crate) key: String,
    pub(crate) per_set: ValuePerSpanset,
}

#[derive(Clone)]
pub(crate) enum ValuePerSpanset {
    Numbers(Rc<NumberPerSpanset>),
    /// Dictionary-encoded values: a code for each spanset, and a value for each code.
    Coded {
        codes: Vec<u32>,
        values: Vec<Value>,
    },
}

/// A numeric value for each spanset, indexed by spanset number.
pub(crate) enum NumberPerSpanset {
    /// Span counts. A count of 0 means that the spanset has no value.
    Counts(Vec<u32>),
    Any(Vec<Option<FieldValue<'static>>>),
}

impl NumberPerSpanset {
    pub(crate) fn get(&self, set: u32) -> Option<FieldValue<'static>> {
        match self {
            Self::Counts(counts) => count_to_value(counts[set as usize]),
            Self::Any(numbers) => numbers[set as usize],
        }
    }
}

pub(crate) fn count_to_value(count: u32) -> Option<FieldValue<'static>> {
    (count > 0).then_some(FieldValue::Int(count.into()))
}

impl<'a> SpansetTable<'a> {
    /// Creates one spanset for each trace that has any of `rows`.
    pub(crate) fn one_per_trace(columns: &'a SpanColumns, rows: Bitmap) -> Self {
        Self {
            rows,
            set_of: Cow::Borrowed(&columns.trace),
            count: columns.traces.len(),
            split: false,
            child_filters: Rc::default(),
            attributes: Vec::new(),
        }
    }

    /// Returns a copy of the table that contains only `rows`.
    pub(crate) fn with_rows(&self, rows: Bitmap) -> Self {
        Self {
            rows,
            set_of: self.set_of.clone(),
            count: self.count,
            split: self.split,
            child_filters: Rc::clone(&self.child_filters),
            attributes: self.attributes.clone(),
        }
    }

    /// Returns the spansets that contain any of `rows`.
    pub(crate) fn sets_containing(
        &self,
        rows: &Bitmap,
        search: &ColumnEvaluator<'_>,
    ) -> Result<Bitmap, EvalAborted> {
        let mut sets = Bitmap::zeros(self.count);
        search.guard.for_each(rows.iter(), |row| {
            sets.insert(self.set_of[row as usize]);
        })?;
        Ok(sets)
    }

    /// Returns the rows among `rows` that are in one of `sets`.
    pub(crate) fn rows_in_sets(
        &self,
        rows: &Bitmap,
        sets: &Bitmap,
        search: &ColumnEvaluator<'_>,
    ) -> Result<Bitmap, EvalAborted> {
        if sets.is_full() {
            return Ok(rows.clone());
        }
        if sets.is_empty() {
            return Ok(Bitmap::zeros(rows.len()));
        }
        search.filter(rows, |row| sets.contains(self.set_of[row as usize]))
    }

    /// Sets an attribute of all spansets, replacing any attribute with the same key.
    pub(crate) fn set_attribute(&mut self, key: &str, per_set: ValuePerSpanset) {
        self.attributes.retain(|attribute| attribute.key != key);
        self.attributes.push(SpansetAttribute {
            key: key.to_owned(),
            per_set,
        });
    }
}

impl SpansetAttribute {
    /// Returns the attribute's value for one spanset.
    pub(crate) fn value_for(&self, set: u32) -> Option<Value> {
        match &self.per_set {
            ValuePerSpanset::Numbers(numbers) => numbers.get(set).map(to_result_value),
            ValuePerSpanset::Coded { codes, values } => {
                Some(values[codes[set as usize] as usize].clone())
            }
        }
    }

    /// Copies the attribute to split spansets. New spanset `i` gets the value of spanset
    /// `parents[i]`.
    pub(crate) fn inherit_from_parents(&self, parents: &[u32]) -> Self {
        let per_set = match &self.per_set {
            ValuePerSpanset::Numbers(numbers) => ValuePerSpanset::Numbers(Rc::new(
                NumberPerSpanset::Any(parents.iter().map(|set| numbers.get(*set)).collect()),
            )),
            ValuePerSpanset::Coded { codes, values } => ValuePerSpanset::Coded {
                codes: parents.iter().map(|set| codes[*set as usize]).collect(),
                values: values.clone(),
            },
        };
        Self {
            key: self.key.clone(),
            per_set,
        }
    }
}
