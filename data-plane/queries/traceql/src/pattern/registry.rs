//! Finds the patterns that are in use by their text, so that each is compiled once.
//!
//! A query is parsed several times: in parts, from its canonical text, and by a querier for each
//! job. The registry keeps no pattern alive, so it needs no limit and retains no text of a query.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use super::Compilation;

type Registry = BTreeMap<Arc<str>, Weak<Registered>>;

static REGISTRY: Mutex<Registry> = Mutex::new(BTreeMap::new());

fn lock_registry() -> MutexGuard<'static, Registry> {
    REGISTRY.lock().unwrap_or_else(PoisonError::into_inner)
}

/// An expression that is in the registry until it is dropped.
pub(super) struct Registered {
    text: Arc<str>,
    compilation: OnceLock<Compilation>,
}

impl Registered {
    pub(super) fn for_text(text: &str) -> Arc<Self> {
        let mut registry = lock_registry();
        if let Some(existing) = registry.get(text).and_then(Weak::upgrade) {
            return existing;
        }
        let new = Arc::new(Self {
            text: text.into(),
            compilation: OnceLock::new(),
        });
        registry.insert(Arc::clone(&new.text), Arc::downgrade(&new));
        new
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Compiles the expression at the first call. Concurrent calls wait for that one.
    pub(super) fn compilation(&self) -> &Compilation {
        self.compilation
            .get_or_init(|| Compilation::new(&self.text))
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        let mut registry = lock_registry();
        // Another thread may already have registered the same text again.
        let entry = registry.get(&self.text);
        if entry.is_some_and(|entry| entry.strong_count() == 0) {
            registry.remove(&self.text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Pattern;

    #[test]
    fn an_expression_is_compiled_once_while_it_is_in_use() {
        let text = "registered-[a-z]+";
        let query = crate::parse(&format!("{{ name =~ `{text}` }}")).unwrap();
        let automaton = Arc::downgrade(&Pattern::new(text).unwrap().automaton);
        let again = Pattern::new(text).unwrap();
        assert!(automaton.ptr_eq(&Arc::downgrade(&again.automaton)));

        drop((query, again));
        assert_eq!(automaton.strong_count(), 0);
        assert!(!lock_registry().contains_key(text));
    }
}
