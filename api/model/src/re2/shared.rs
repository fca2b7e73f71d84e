//! Shares one [`Matcher`] among all users of the same expression.
//!
//! Many tenants have the same patterns, and their settings are parsed again when a default changes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::{CheckedExpression, Matcher, Re2Expression};

/// The text of an expression, and the limit on its compiled size.
type Key = (String, usize);

/// The matchers that are in use. Each removes its entry when it is dropped.
static IN_USE: Mutex<BTreeMap<Key, Weak<SharedMatcher>>> = Mutex::new(BTreeMap::new());

fn in_use() -> MutexGuard<'static, BTreeMap<Key, Weak<SharedMatcher>>> {
    IN_USE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A matcher that is compiled only once while it is in use.
#[derive(Debug, derive_more::Deref)]
pub struct SharedMatcher {
    #[deref]
    matcher: Matcher,
    key: Key,
}

impl SharedMatcher {
    /// Returns the matcher for the RE2 expression `text`, which may match anywhere in a string.
    /// This can take tens of milliseconds, so it must not run on an async thread.
    ///
    /// # Errors
    /// Fails if the expression is invalid, or if its compiled size exceeds `max_bytes`.
    pub fn compile(text: &str, max_bytes: usize) -> Result<Arc<Self>, String> {
        let key = (text.to_owned(), max_bytes);
        if let Some(known) = in_use().get(&key).and_then(Weak::upgrade) {
            return Ok(known);
        }

        let checked = CheckedExpression::new(&Re2Expression::new(text)?, max_bytes)?;
        let shared = Arc::new(Self {
            matcher: checked.into_matcher(),
            key: key.clone(),
        });
        in_use().insert(key, Arc::downgrade(&shared));
        Ok(shared)
    }
}

impl Drop for SharedMatcher {
    fn drop(&mut self) {
        // Another thread may have compiled the same expression meanwhile.
        let mut in_use = in_use();
        let is_unused = |entry: &Weak<Self>| entry.strong_count() == 0;
        if in_use.get(&self.key).is_some_and(is_unused) {
            in_use.remove(&self.key);
        }
    }
}
