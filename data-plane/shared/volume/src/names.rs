//! Removes names from a profile. Its bytes stay, and count under the empty name.

use std::collections::BTreeMap;

use takt_lifecycle::{Erasure, Retention, ValueSubject};
use takt_model::{TenantId, UnixNano};

use crate::profile::{NO_NAME, Profile, Row, seconds_of};

/// The part of a span from which a name in a profile comes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NameKind {
    Service,
    Version,
    Span,
    Key,
}

impl NameKind {
    pub(crate) fn is_erased(self, name: &str, erasure: &Erasure) -> bool {
        let subject = match self {
            Self::Service => ValueSubject::Attribute("service.name"),
            Self::Version => ValueSubject::Attribute("service.version"),
            Self::Span => ValueSubject::Field("span:name"),
            Self::Key => ValueSubject::Text,
        };
        erasure.affects_name(subject, name)
    }
}

impl Profile {
    /// Forgets the names for which `is_erased` is true. Returns whether there were any.
    pub(crate) fn erase_names(&mut self, is_erased: impl Fn(NameKind, &str) -> bool) -> bool {
        let mut decisions = BTreeMap::new();
        for Row { origin, .. } in &mut self.rows {
            let names = [
                (NameKind::Service, &mut origin.service),
                (NameKind::Version, &mut origin.version),
                (NameKind::Span, &mut origin.span),
                (NameKind::Key, &mut origin.key),
            ];
            for (kind, code) in names.into_iter().filter(|(_, code)| **code != NO_NAME) {
                let decide = || is_erased(kind, self.names.text(*code));
                if *decisions.entry((kind, *code)).or_insert_with(decide) {
                    *code = NO_NAME;
                }
            }
        }
        self.remove_unused_names();
        decisions.into_values().any(|is_erased| is_erased)
    }

    /// Forgets the span names and versions that have expired. Services and keys stay, because they
    /// explain a past bill. Returns whether there were any.
    pub(crate) fn expire_names(&mut self, tenant: &TenantId, retention: &Retention) -> bool {
        let mut has_changed = false;
        for Row { origin, .. } in &mut self.rows {
            let time = UnixNano::from_secs(seconds_of(origin.tick));
            let has_names = origin.span != NO_NAME || origin.version != NO_NAME;
            if has_names && retention.has_expired(tenant, time) {
                origin.span = NO_NAME;
                origin.version = NO_NAME;
                self.expired_before = self.expired_before.max(origin.tick.saturating_add(1));
                has_changed = true;
            }
        }
        self.remove_unused_names();
        has_changed
    }
}
