//! Decides by key which rules apply to a value.

use takt_model::attribute_rules::{
    AttributeAction, AttributeRules, CompiledAttributeRule, MAX_COMBINED_RULES, matches_key,
};

/// A set of rules. Bit `n` stands for the rule at position `n`.
pub(crate) type RuleSet = u128;

const _: () = assert!(MAX_COMBINED_RULES <= RuleSet::BITS as usize);

/// The rules that a key and its enclosing keys have selected and exempted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Selection {
    pub(crate) selected: RuleSet,
    pub(crate) exempt: RuleSet,
}

impl Selection {
    pub(crate) fn active(self) -> RuleSet {
        self.selected & !self.exempt
    }
}

/// A tenant's rules, grouped by the work that they need.
#[derive(Debug)]
pub(crate) struct RuleIndex {
    rules: AttributeRules,
    /// The rules that have `keys` or `except_keys`.
    keyed: RuleSet,
    /// The rules that have no `keys`.
    everywhere: RuleSet,
    pub(crate) whole_value: RuleSet,
    pub(crate) with_pattern: RuleSet,
    pub(crate) set_by_lead: RuleSet,
}

impl RuleIndex {
    pub(crate) fn new(rules: AttributeRules) -> Self {
        let set_of = |belongs: fn(&CompiledAttributeRule) -> bool| {
            let rules = rules.as_slice().iter().enumerate();
            rules.fold(0, |set, (at, rule)| {
                set | RuleSet::from(belongs(rule)) << at
            })
        };
        Self {
            keyed: set_of(|rule| !rule.keys.is_empty() || !rule.except_keys.is_empty()),
            everywhere: set_of(|rule| rule.keys.is_empty()),
            whole_value: set_of(|rule| rule.applies_to_whole_values()),
            with_pattern: set_of(|rule| rule.pattern.is_some()),
            set_by_lead: set_of(CompiledAttributeRule::is_set_by_lead),
            rules,
        }
    }

    pub(crate) fn iter(&self, set: RuleSet) -> impl Iterator<Item = &CompiledAttributeRule> {
        positions(set).map(|at| &self.rules.as_slice()[at])
    }

    /// Returns the selection outside any attribute.
    pub(crate) fn root(&self) -> Selection {
        Selection {
            selected: self.everywhere,
            exempt: 0,
        }
    }

    /// Returns the selection for a value that could belong to any key.
    pub(crate) fn select_all(&self) -> Selection {
        Selection {
            selected: self.everywhere | self.keyed,
            exempt: 0,
        }
    }

    /// Returns the selection for the attribute `key`, which is nested in `parent`.
    #[inline]
    pub(crate) fn select_attribute(&self, parent: Selection, key: &[u8]) -> Selection {
        self.select(parent, |pattern| matches_key(pattern.as_bytes(), key))
    }

    /// Returns the selection for a field such as `span:name`. Wildcards select only attributes.
    #[inline]
    pub(crate) fn select_field(&self, name: &str) -> Selection {
        self.select(self.root(), |pattern| pattern == name)
    }

    #[inline]
    fn select(&self, mut selection: Selection, matches: impl Fn(&str) -> bool) -> Selection {
        for at in positions(self.keyed) {
            let rule = &self.rules.as_slice()[at];
            let any_matches = |keys: &[String]| keys.iter().any(|key| matches(key));
            selection.selected |= RuleSet::from(any_matches(&rule.keys)) << at;
            selection.exempt |= RuleSet::from(any_matches(&rule.except_keys)) << at;
        }
        selection
    }

    /// Returns the action that replaces a whole value. If there are several, it is the one that
    /// reveals the least.
    #[inline]
    pub(crate) fn whole_value_action(&self, active: RuleSet) -> Option<AttributeAction> {
        use AttributeAction::{Drop, Hash, Mask};
        let active = active & self.whole_value;
        if active == 0 {
            return None;
        }
        let is_set = |action: &AttributeAction| self.iter(active).any(|it| it.action == *action);
        [Drop, Mask, Hash].into_iter().find(is_set)
    }

    /// Returns the length to which a whole value is truncated.
    #[inline]
    pub(crate) fn max_value_bytes(&self, active: RuleSet) -> Option<usize> {
        let rules = self.iter(active & self.whole_value);
        rules.filter_map(|rule| rule.max_bytes).min()
    }
}

fn positions(mut set: RuleSet) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let at = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(at)
    })
}
