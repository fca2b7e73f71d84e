//! Hashes the state, so that replicas can detect a divergence.

use prost::Message as _;
use sha2::{Digest as _, Sha256};
use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::State;
use takt_domain::access::Scope;
use takt_domain::cluster::EXACT_REPLICAS_LEVEL;

use super::state::split_state;

/// Returns the SHA-256 digest of everything that a snapshot of the state contains.
///
/// The exception is the fingerprints of commands that precede the current feature level. A replica
/// lacks some if it once ran the first release. They leave the state as new commands arrive.
pub(crate) fn state_digest(state: &State) -> [u8; 32] {
    let mut digest = Sha256::new();
    for mut part in split_state(state) {
        for command in &mut part.seen {
            if command.revision <= state.cluster.version.0 {
                command.fingerprint.clear();
            }
        }
        if state.cluster.level < EXACT_REPLICAS_LEVEL {
            clear_fields_outside_level_8_digest(&mut part);
        }
        digest.update(part.encode_to_vec());
    }
    digest.finalize().into()
}

/// Clears what release 0.3.0 leaves out of its digest, so that both agree during an upgrade.
fn clear_fields_outside_level_8_digest(part: &mut stored::State) {
    for command in &mut part.seen {
        command.fingerprint.clear();
    }
    for purge in part.tenants.iter_mut().filter_map(|it| it.purge.as_mut()) {
        purge.suspension = None;
    }

    let omitted = [Scope::QueriesAudit.name(), Scope::TenantLead.name()];
    let policies = part.access.iter_mut().flat_map(|it| &mut it.policies);
    for spec in policies.filter_map(|policy| policy.spec.as_mut()) {
        spec.scopes.retain(|name| !omitted.contains(&name.as_str()));
    }

    let Some(ledger) = &mut part.ledger else {
        return;
    };
    let lists = ledger.cards.iter_mut().flat_map(|card| &mut card.lists);
    for list in lists.filter_map(|dated| dated.list.as_mut()) {
        list.issuer.clear();
        list.payment_days = None;
    }
    for book in &mut ledger.books {
        for terms in book.terms.iter_mut().filter_map(|it| it.terms.as_mut()) {
            terms.recipient.clear();
            terms.cost_centre.clear();
            terms.payment_days = None;
        }
        for bill in book.invoices.iter_mut().filter_map(|it| it.bill.as_mut()) {
            bill.issuer.clear();
            bill.recipient.clear();
            bill.cost_centre.clear();
            bill.payment_days = None;
        }
    }
}
