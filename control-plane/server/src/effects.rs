//! Describes the harmful effects of a change. Every dry run returns them as warnings, so that plans,
//! editors and undo agree, and no client computes them.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_domain::jobs::{self, JobParams};
use takt_domain::ledger::invoice::InvoiceStatus;
use takt_domain::ledger::{BillingPeriod, BillingTerms, CardName, EffectiveDate};
use takt_domain::rules::harmful_effects;
use takt_domain::{Event, OverrideLayer, State, access, ledger, list_names, policies, tenants};
use takt_model::{TenantId, UnixNano};

use crate::RetentionChange;
use crate::call::HandlerState;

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

        for tenant in self.tenants_with_changed_policies() {
            warnings.extend(policies::lost_traces(self.before, self.after, tenant));
        }

        for layer in self.changed_override_layers() {
            let change = RetentionChange {
                layer: layer.clone(),
                before: Arc::clone(self.before),
                after: Arc::clone(self.after),
                base: Arc::clone(&shared.base_limits),
            };
            warnings.extend(change.dropped_traces_warning());
            if let Some(preview) = &shared.retention {
                warnings.extend(preview.warnings(change).await);
            }
        }

        for event in self.events {
            warnings.extend(self.describe_event(event));
            if let Event::Ledger(ledger::Event::TermsSet { tenant, from, .. }) = event {
                warnings.extend(self.postponed_terms(tenant, *from));
            }
        }
        warnings.extend(self.stopped_tokens(shared.clock.now()));
        warnings.extend(self.discarded_invoices());
        warnings.dedup();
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

    fn tenants_with_changed_policies(&self) -> BTreeSet<&TenantId> {
        let tenants = self.events.iter().filter_map(|event| match event {
            Event::Policy(event) => Some(event.tenant()),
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
            Event::Ledger(
                ledger::Event::PricesPut { card, from, .. }
                | ledger::Event::PricesDeleted { card, from },
            ) => list_names(
                &format!("Tenants whose prices change starting {from}"),
                &self.tenants_billed_with(card, *from),
            ),
            Event::Ledger(
                ledger::Event::TermsSet { tenant, from, .. }
                | ledger::Event::TermsDeleted { tenant, from },
            ) => self.changed_terms(tenant, *from),
            Event::Job(jobs::Event::Planned { draft, .. }) => {
                let redacts = matches!(draft.payload, JobParams::Redaction { dry_run: false, .. });
                let tenant = &draft.tenant;
                redacts.then(|| {
                    format!("The redaction permanently removes the matching data of {tenant}.")
                })
            }
            Event::Access(access::Event::IssuerDeleted { name }) => {
                Some(format!("Users of the issuer {name} can no longer sign in."))
            }
            _ => None,
        }
    }

    /// Compares the terms that apply to `tenant` in the month `from`. Its first terms are harmless.
    fn changed_terms(&self, tenant: &TenantId, from: BillingPeriod) -> Option<String> {
        let (_, old) = self.before.ledger.tenant_ledger(tenant).terms(from)?;
        let book = self.after.ledger.tenant_ledger(tenant);
        let Some((_, new)) = book.terms(from) else {
            let next = book.terms.keys().next();
            let until = next.map_or_else(String::new, |next| format!(", until {next}"));
            return Some(format!(
                "The usage of {tenant} is no longer billed starting {from}{until}."
            ));
        };

        let end = |terms: &BillingTerms| terms.until.unwrap_or(UnixNano::MAX);
        if old.card != new.card {
            Some(format!(
                "The prices of {tenant} change starting {from}, from rate card {} to {}.",
                old.card, new.card
            ))
        } else if old.overrides != new.overrides || old.minimum != new.minimum {
            Some(format!(
                "The negotiated prices of {tenant} change starting {from}."
            ))
        } else if end(new) < end(old) {
            Some(format!(
                "The usage of {tenant} is no longer billed once its terms have ended."
            ))
        } else {
            None
        }
    }

    /// Warns if the terms of the month `from` start later, and no earlier terms fill the gap.
    fn postponed_terms(&self, tenant: &TenantId, from: BillingPeriod) -> Option<String> {
        let (_, old) = self.before.ledger.tenant_ledger(tenant).terms(from)?;
        let book = self.after.ledger.tenant_ledger(tenant);
        let (_, new) = book.terms(from)?;

        let end = |terms: &BillingTerms| terms.until.unwrap_or(UnixNano::MAX);
        let earlier = book.terms.range(..from).next_back();
        let earlier_end = earlier.map_or(UnixNano::MIN, |(_, terms)| end(terms));
        let gap_start = old.since.unwrap_or_else(|| from.start()).max(earlier_end);
        let gap_end = new.since?.min(end(old));
        (gap_start < gap_end)
            .then(|| format!("The usage of {tenant} is no longer billed before its terms begin."))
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
