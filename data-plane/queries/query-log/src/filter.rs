//! Selects the entries of one page of a tenant's log.

use serde::{Deserialize, Serialize};
use takt_model::{TenantId, UnixNano};

use crate::{EntryKey, QueryLogEntry, RULER, ReadApi, ReadOutcome};

/// The conditions and the size of one page.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct EntryFilter {
    pub tenant: TenantId,
    /// The caller's name, with or without a prefix such as `token:`.
    pub caller: Option<String>,
    pub outcome: Option<ReadOutcome>,
    /// Whether to include the evaluations of rules. The caller [`RULER`] includes them too.
    pub include_rules: bool,
    /// The earliest start time.
    pub from: UnixNano,
    /// The key that all entries must precede.
    pub before: EntryKey,
    /// The maximum number of entries.
    pub limit: usize,
}

impl EntryFilter {
    /// Returns a filter for the newest reads of a tenant, without the evaluations of rules.
    #[must_use]
    pub fn new(tenant: TenantId, limit: usize) -> Self {
        Self {
            tenant,
            caller: None,
            outcome: None,
            include_rules: false,
            from: UnixNano::MIN,
            before: EntryKey::first_at(UnixNano::MAX),
            limit,
        }
    }

    #[must_use]
    pub fn matches(&self, entry: &QueryLogEntry) -> bool {
        let caller = self.caller.as_deref();
        let shows_rules = self.include_rules || caller == Some(RULER);

        entry.started_at >= self.from
            && entry.key() < self.before
            && entry.tenants.contains(&self.tenant)
            && caller.is_none_or(|caller| is_named(&entry.caller, caller))
            && self.outcome.is_none_or(|outcome| outcome == entry.outcome)
            && (shows_rules || entry.api != ReadApi::Rule)
    }
}

/// Whether `name` is `caller`, or its part after a prefix such as `token:` or `oidc:ISSUER:`.
fn is_named(caller: &str, name: &str) -> bool {
    let prefix = caller.strip_suffix(name);
    prefix.is_some_and(|prefix| prefix.is_empty() || prefix.ends_with(':'))
}
