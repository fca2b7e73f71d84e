//! The call graph, along which symptoms spread.

use std::collections::{BTreeMap, BTreeSet};

/// The direct callers and callees of each node.
#[derive(Debug)]
pub(super) struct CallGraph<N> {
    callees: BTreeMap<N, BTreeSet<N>>,
    callers: BTreeMap<N, BTreeSet<N>>,
}

impl<N: Ord + Copy> CallGraph<N> {
    /// Builds the graph from pairs of a caller and a callee.
    pub(super) fn new(calls: impl IntoIterator<Item = (N, N)>) -> Self {
        let mut callees = BTreeMap::<N, BTreeSet<N>>::new();
        let mut callers = BTreeMap::<N, BTreeSet<N>>::new();
        for (caller, callee) in calls.into_iter().filter(|(from, to)| from != to) {
            callees.entry(caller).or_default().insert(callee);
            callers.entry(callee).or_default().insert(caller);
        }
        Self { callees, callers }
    }

    pub(super) fn callees(&self, node: N) -> impl Iterator<Item = N> {
        self.callees.get(&node).into_iter().flatten().copied()
    }

    pub(super) fn callers(&self, node: N) -> impl Iterator<Item = N> {
        self.callers.get(&node).into_iter().flatten().copied()
    }

    /// Returns the nodes that `from` calls, directly or indirectly.
    pub(super) fn dependencies(&self, from: N) -> BTreeSet<N> {
        let mut found = BTreeSet::new();
        let mut pending = vec![from];
        while let Some(node) = pending.pop() {
            pending.extend(self.callees(node).filter(|it| found.insert(*it)));
        }
        found
    }

    /// Returns the nodes that call `to`, directly or indirectly, through nodes that pass `is_included`.
    pub(super) fn dependents(&self, to: N, is_included: impl Fn(N) -> bool) -> BTreeSet<N> {
        let mut found = BTreeSet::new();
        let mut pending = vec![to];
        while let Some(node) = pending.pop() {
            pending.extend(
                self.callers(node)
                    .filter(|it| is_included(*it) && found.insert(*it)),
            );
        }
        found
    }

    /// Whether two nodes have a direct caller or callee in common.
    pub(super) fn are_siblings(&self, one: N, other: N) -> bool {
        [&self.callers, &self.callees].into_iter().any(|edges| {
            let both = edges.get(&one).zip(edges.get(&other));
            both.is_some_and(|(own, theirs)| !own.is_disjoint(theirs))
        })
    }
}
