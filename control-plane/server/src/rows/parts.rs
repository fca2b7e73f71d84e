//! Splits an update for a subscriber into messages of limited size.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use takt_domain::{Resource, State, Subject};
use takt_views::{Filter, Heard, Moment};

use super::page;

const ROWS_MAX: usize = 1000;
const BYTES_MAX: usize = 256 << 10;

/// One message of an update.
#[derive(Debug)]
pub(crate) struct Part<T> {
    pub(crate) reset: bool,
    pub(crate) more: bool,
    pub(crate) rows: Vec<(Subject, Stands<T>)>,
}

/// The state of a resource in an update: its current row, or a deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Stands<T> {
    Here(T),
    /// The resource was deleted.
    Gone,
    /// The subscriber must discard all resources of this kind and tenant. Those that still exist follow.
    AllGone,
}

impl<T> Stands<T> {
    pub(crate) fn here(self) -> Option<T> {
        match self {
            Self::Here(row) => Some(row),
            Self::Gone | Self::AllGone => None,
        }
    }
}

/// The remaining messages of one update. They are built on demand, all from the same state.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) state: Arc<State>,
    /// The subscriber's position in the log after the last message.
    pub(crate) moment: Moment,
    filter: Filter,
    whole: bool,
    changed: VecDeque<Subject>,
    /// Iterates over all resources for a reset, or over the resources that follow an `AllGone`.
    cursor: Option<Cursor>,
    first: bool,
}

impl Parts {
    pub(crate) fn new(heard: Heard, moment: Moment, filter: &Filter) -> Self {
        let state = Arc::clone(heard.state());
        let (whole, changed, cursor) = match heard {
            Heard::Changed { subjects, .. } => (false, subjects.into_iter().collect(), None),
            Heard::Reset(_) => (true, VecDeque::new(), Some(Cursor::new(filter.clone()))),
        };
        Self {
            state,
            moment,
            filter: filter.clone(),
            whole,
            changed,
            cursor,
            first: true,
        }
    }

    /// Returns whether the update is a full snapshot instead of a list of changes.
    pub(crate) fn is_whole(&self) -> bool {
        self.whole
    }

    /// Builds the next message. An update always has at least one. `row` returns a resource's row and its size.
    pub(crate) fn next<T>(
        &mut self,
        row: impl Fn(&State, &Subject) -> Option<(T, usize)>,
    ) -> Part<T> {
        let mut rows = Vec::new();
        let mut bytes = 0;
        while rows.len() < ROWS_MAX
            && bytes < BYTES_MAX
            && let Some(subject) = self.subject()
        {
            if subject.is_all() {
                self.begin(&subject);
                rows.push((subject, Stands::AllGone));
                continue;
            }
            match row(&self.state, &subject) {
                Some((row, size)) => {
                    bytes += size;
                    rows.push((subject, Stands::Here(row)));
                }
                None if self.whole => {}
                None => rows.push((subject, Stands::Gone)),
            }
        }
        Part {
            reset: self.whole && std::mem::replace(&mut self.first, false),
            more: self.more(),
            rows,
        }
    }

    fn subject(&mut self) -> Option<Subject> {
        let (cursor, state) = (&mut self.cursor, &self.state);
        let found = cursor.as_mut().and_then(|cursor| cursor.next(state));
        found.or_else(|| self.changed.pop_front())
    }

    /// Starts to list all resources of the kind and tenant that `all` names.
    fn begin(&mut self, all: &Subject) {
        self.cursor = Some(Cursor::new(Filter {
            resources: [all.resource].into(),
            tenant: all.tenant.clone(),
            name: self.filter.name.clone(),
        }));
    }

    fn more(&mut self) -> bool {
        let (cursor, state) = (&mut self.cursor, &self.state);
        !self.changed.is_empty() || cursor.as_mut().is_some_and(|cursor| cursor.fill(state))
    }
}

/// Iterates over the resources that match a filter, keeping one page in memory.
#[derive(Debug)]
struct Cursor {
    filter: Filter,
    kinds: BTreeSet<Resource>,
    page: VecDeque<Subject>,
    last: Option<Subject>,
}

impl Cursor {
    fn new(filter: Filter) -> Self {
        let kinds = Resource::ALL.into_iter();
        Self {
            kinds: kinds.filter(|kind| filter.wants(*kind)).collect(),
            filter,
            page: VecDeque::new(),
            last: None,
        }
    }

    fn next(&mut self, state: &State) -> Option<Subject> {
        self.fill(state);
        self.page.pop_front()
    }

    /// Loads the next page if needed, and returns whether any resources remain.
    fn fill(&mut self, state: &State) -> bool {
        while self.page.is_empty() {
            let Some(kind) = self.kinds.first().copied() else {
                return false;
            };
            let tenant = self.filter.tenant.as_ref();
            let found = page(state, kind, tenant, self.last.as_ref(), ROWS_MAX);
            self.last = found.last().cloned();
            if self.last.is_none() {
                self.kinds.pop_first();
            }
            let wanted = found.into_iter();
            self.page
                .extend(wanted.filter(|subject| self.filter.admits(subject)));
        }
        true
    }
}
