//! Finds the error groups that may be the same error.
//!
//! An exception without a stack trace has neither causes nor frames. An error thus has a *coarse*
//! and an *exact* description if only some of its exceptions have a stack trace. The two are its
//! *variants*.

use std::collections::{BTreeSet, HashMap};

use takt_trace::services::ErrorDescription;

/// An error group of one service.
#[derive(Debug, Clone, Copy)]
pub(super) struct GroupOutline<'a> {
    pub(super) description: ErrorDescription<'a>,
    /// The types of the exceptions that wrapped the cause. The empty string stands for none.
    pub(super) wrappers: &'a BTreeSet<&'a str>,
    /// The first step with a failure.
    pub(super) first_step: usize,
}

/// A property that a coarse description shares with the exact ones of the same error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Feature<'a> {
    /// The type of the reported exception, which wraps another one.
    Wrapper(&'a str),
    /// The type and the message of the cause.
    Cause(&'a str, &'a str),
}

impl<'a> GroupOutline<'a> {
    fn cause(self) -> Feature<'a> {
        Feature::Cause(self.description.kind, self.description.message)
    }

    /// Returns the features of the group as a coarse description. One with frames has none.
    fn coarse_features(self) -> Vec<Feature<'a>> {
        match self.description.frames().next() {
            Some(_) => Vec::new(),
            None => vec![self.cause(), Feature::Wrapper(self.description.kind)],
        }
    }

    fn exact_features(self) -> Vec<Feature<'a>> {
        let wrappers = self.wrappers.iter().copied().filter(|it| !it.is_empty());
        wrappers
            .map(Feature::Wrapper)
            .chain([self.cause()])
            .collect()
    }
}

/// The positions of the two groups with each feature that failed first. A group that looks for its
/// variants can be one of them.
#[derive(Default)]
struct EarliestGroups<'a>(HashMap<Feature<'a>, Vec<usize>>);

impl<'a> EarliestGroups<'a> {
    /// Adds a group, which must not have failed before the ones that were added earlier.
    fn add(&mut self, group: usize, features: Vec<Feature<'a>>) {
        for feature in features {
            let groups = self.0.entry(feature).or_default();
            if groups.len() < 2 {
                groups.push(group);
            }
        }
    }

    fn with_any(&self, features: &[Feature<'a>]) -> Vec<usize> {
        let groups = features.iter().filter_map(|feature| self.0.get(feature));
        groups.flatten().copied().collect()
    }
}

/// Returns for each group whether one of its variants failed earlier or in the same step.
pub(super) fn have_earlier_variants(groups: &[GroupOutline<'_>]) -> Vec<bool> {
    let mut by_time = Vec::from_iter(groups.iter().enumerate());
    by_time.sort_by_key(|(_, group)| group.first_step);
    let (mut coarse, mut exact) = (EarliestGroups::default(), EarliestGroups::default());
    for (position, group) in by_time {
        coarse.add(position, group.coarse_features());
        exact.add(position, group.exact_features());
    }

    let mut found = Vec::with_capacity(groups.len());
    for (position, group) in groups.iter().enumerate() {
        let mut variants = coarse.with_any(&group.exact_features());
        variants.extend(exact.with_any(&group.coarse_features()));
        let is_earlier =
            |other: usize| other != position && groups[other].first_step <= group.first_step;
        found.push(variants.into_iter().any(is_earlier));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the description of each group, with its wrapper, and its first step.
    fn check(groups: &[(&str, usize)]) -> Vec<bool> {
        let descriptions = Vec::from_iter(groups.iter().map(|it| ErrorDescription::parse(it.0)));
        let wrappers = Vec::from_iter(descriptions.iter().map(|it| BTreeSet::from([it.wrapper])));
        let outlines = (0..groups.len()).map(|position| GroupOutline {
            description: descriptions[position],
            wrappers: &wrappers[position],
            first_step: groups[position].1,
        });
        have_earlier_variants(&Vec::from_iter(outlines))
    }

    #[test]
    fn an_error_is_recognised_without_its_stack_trace() {
        for (coarse, exact, is_same) in [
            ("Error\nstatus 401", "Error\nstatus 401\nlogin", true),
            ("Error\nstatus 429", "Error\nstatus 401\nlogin", false),
            ("Timeout\nfull", "Error\nfull\nwrite", false),
            ("Error\n", "Error\n\nCart.add", true),
            ("Wrapper\nfailed", "Error\nfull\nwrite\nWrapper", true),
            ("Error\nfull\nread", "Error\nfull\nwrite", false),
            ("\nfailed", "Error\nfull", false),
        ] {
            assert_eq!(check(&[(coarse, 1), (exact, 2)]), [false, is_same]);
            assert_eq!(check(&[(coarse, 2), (exact, 1)]), [is_same, false]);
            assert_eq!(check(&[(coarse, 1), (exact, 1)]), [is_same, is_same]);
        }
    }

    /// Comparing all pairs of these groups would take hours.
    #[test]
    fn the_variants_of_many_groups_are_found() {
        let texts = Vec::from_iter((0..100_000).map(|user| format!("Error\nno user {user}")));
        let mut groups = Vec::from_iter(texts.iter().map(|text| (text.as_str(), 2)));
        groups.push(("Error\nno user 7\nlogin", 1));

        let found = check(&groups);
        let found = Vec::from_iter((0..found.len()).filter(|position| found[*position]));
        assert_eq!(found, [7]);
    }
}
