//! Describes the harmful effects of a change. Every dry run returns them as warnings, so that plans,
//! editors and undo agree, and no client computes them.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use takt_domain::ledger::invoice::InvoiceStatus;
use takt_domain::ledger::{CardName, EffectiveDate};
use takt_domain::rules::harmful_effects;
use takt_domain::{Event, OverrideLayer, State, access, ledger, policies, tenants};
use takt_model::{TenantId, UnixNano};
use takt_policy::support::can_keep_traces;

use crate::RetentionChange;
use crate::call::HandlerState;

/// Maximum number of names in one warning.
const MAX_NAMES: usize = 10;

/// A change that has not been made yet.
pub(crate) struct ProposedChange<'a> {
    pub(crate) before: &'a Arc<State>,
    pub(crate) after: &'a Arc<State>,
    pub(crate) events: &'a [Event],
}

impl ProposedChange<'_> {
    /// Returns a sentence for each harmful effect.
    pub(crate) async fn warnings(&self, shared: &HandlerState) -> Vec<String> {
        let mut warnings = Vec::new();
        for tenant in self.tenants_with_changed_rules() {
            let base = &shared.base_limits;
            warnings.extend(harmful_effects(self.before, self.after, base, tenant));
        }

        if let Some(preview) = &shared.retention {
            for layer in self.changed_override_layers() {
                let change = RetentionChange {
                    layer: layer.clone(),
                    before: Arc::clone(self.before),
                    after: Arc::clone(self.after),
                    base: Arc::clone(&shared.base_limits),
                };
                warnings.extend(preview.warnings(change).await);
            }
        }

        for event in self.events {
            warnings.extend(self.describe_event(event));
        }
        warnings.extend(self.stopped_tokens(shared.clock.now()));
        warnings.extend(self.discarded_invoices());
        warnings
    }

    /// `None` stands for the defaults.
    fn tenants_with_changed_rules(&self) -> BTreeSet<Option<&TenantId>> {
        let tenants = self.events.iter().filter_map(|event| match event {
            Event::Rule(event) => Some(event.layer.tenant()),
            _ => None,
        });
        tenants.collect()
    }

    fn changed_override_layers(&self) -> BTreeSet<&OverrideLayer> {
        let layers = self.events.iter().filter_map(|event| match event {
            Event::Override(event) => Some(event.layer()),
            _ => None,
        });
        layers.collect()
    }

    fn describe_event(&self, event: &Event) -> Option<String> {
        match event {
            Event::Tenant(tenants::Event::Deleted { tenant }) => {
                let when = match self.after.jobs.scheduled_purge_time(tenant) {
                    Some(_) => "after the grace period",
                    None => "now",
                };
                Some(format!(
                    "All traces of {tenant} are deleted {when}, and its alerts stop."
                ))
            }
            Event::Policy(policies::Event::Deleted {
                tenant,
                policy,
                name,
            }) => {
                let deleted = self
                    .before
                    .policies
                    .for_tenant(tenant)?
                    .policies
                    .get(policy)?;
                let mut remaining = self.after.policies.for_tenant(tenant)?.specs();
                (can_keep_traces(&deleted.spec) && remaining.any(can_keep_traces)).then(|| {
                    format!("Traces that only the policy “{name}” keeps are dropped from now on.")
                })
            }
            Event::Ledger(
                ledger::Event::PricesPut { card, from, .. }
                | ledger::Event::PricesDeleted { card, from },
            ) => list_names(
                &format!("Tenants whose prices change starting {from}"),
                &self.tenants_billed_with(card, *from),
            ),
            Event::Access(access::Event::IssuerDeleted { name }) => {
                Some(format!("Users of the issuer {name} can no longer sign in."))
            }
            _ => None,
        }
    }

    /// Returns the tenants whose terms use `card` on the day `from` or later.
    fn tenants_billed_with(&self, card: &CardName, from: EffectiveDate) -> Vec<&TenantId> {
        let books = self.before.ledger.books.iter();
        let billed = books.filter(|(_, book)| {
            let current = book.terms(from.period());
            let first = current.map_or_else(|| from.period(), |(first, _)| first);
            let mut terms = book.terms.range(first..);
            terms.any(|(_, terms)| terms.card == *card)
        });
        billed.map(|(tenant, _)| tenant).collect()
    }

    fn stopped_tokens(&self, now: UnixNano) -> Option<String> {
        if !self.events.iter().any(|it| matches!(it, Event::Access(_))) {
            return None;
        }

        let [before, after] = [&self.before.access, &self.after.access];
        let tokens = before.tokens().iter();
        let stopped = tokens.filter(|(_, token)| {
            let works = |state| access::authenticate(state, &token.spec.hash, now).is_ok();
            works(before) && !works(after)
        });
        let names: Vec<_> = stopped.map(|(name, _)| name).collect();
        list_names("Tokens that stop working", &names)
    }

    fn discarded_invoices(&self) -> Option<String> {
        let drafts = self.events.iter().filter_map(|event| {
            let Event::Ledger(ledger::Event::InvoiceDiscarded { tenant, invoice }) = event else {
                return None;
            };
            let book = self.before.ledger.tenant_ledger(tenant);
            let invoice = book.invoices.get(invoice)?;
            let is_draft = invoice.status == InvoiceStatus::Draft;
            is_draft.then(|| format!("{tenant} for {}", invoice.bill.period))
        });
        let drafts: Vec<String> = drafts.collect();
        list_names("Draft invoices that are discarded", &drafts)
    }
}

/// Returns `title` with the first of `names`, or `None` if there are none.
fn list_names(title: &str, names: &[impl Display]) -> Option<String> {
    let shown = names.iter().take(MAX_NAMES).map(ToString::to_string);
    let shown = shown.collect::<Vec<_>>().join(", ");
    match names.len() {
        0 => None,
        1..=MAX_NAMES => Some(format!("{title}: {shown}.")),
        count => Some(format!("{title}: {shown} and {} more.", count - MAX_NAMES)),
    }
}
