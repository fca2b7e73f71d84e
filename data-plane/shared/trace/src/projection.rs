//! Projections: the sets of columns that a reader loads.

use std::collections::BTreeSet;

/// One column of [`crate::SpanColumns`], by name.
///
/// `traces`, `trace`, the resource table and the scope table are always loaded.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Column {
    SpanId,
    ParentId,
    /// Only whether `parent_id` is zero, which avoids reading the IDs.
    IsRoot,
    /// The row of each span's parent (`SpanColumns::parent`).
    Parent,
    Start,
    Duration,
    Name,
    Kind,
    Status,
    StatusMessage,
    /// Each span's index into the resource table.
    Resource,
    /// Each span's index into the scope table.
    Scope,
    /// One span attribute, with the values of all types.
    Attr(String),
    /// Every [`Column::Attr`].
    Attrs,
    /// The span events, each with its span, time and name, but without attributes.
    Events,
    EventAttr(String),
    /// Every [`Column::EventAttr`].
    EventAttrs,
    /// The span links, each with its span and the linked trace ID and span ID, but without attributes.
    Links,
    LinkAttr(String),
    /// Every [`Column::LinkAttr`].
    LinkAttrs,
    /// The columns needed only to return a whole trace: trace state, flags, dropped counts and `ends_before`.
    Rest,
}

/// A set of columns, or all of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Projection {
    /// All columns, and the fields that no [`Column`] names: span types and entity references.
    All,
    Only(BTreeSet<Column>),
}

impl Projection {
    #[must_use]
    pub fn only(columns: impl IntoIterator<Item = Column>) -> Self {
        Self::Only(columns.into_iter().collect())
    }

    #[must_use]
    pub fn has(&self, column: &Column) -> bool {
        match self {
            Self::All => true,
            Self::Only(columns) => {
                columns.contains(column)
                    || match column {
                        Column::Attr(_) => columns.contains(&Column::Attrs),
                        Column::EventAttr(_) => columns.contains(&Column::EventAttrs),
                        Column::LinkAttr(_) => columns.contains(&Column::LinkAttrs),
                        _ => false,
                    }
            }
        }
    }

    #[must_use]
    pub fn union(self, other: Self) -> Self {
        match (self, other) {
            (Self::Only(mut mine), Self::Only(theirs)) => {
                mine.extend(theirs);
                Self::Only(mine)
            }
            _ => Self::All,
        }
    }
}
