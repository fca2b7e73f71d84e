//! Says for every kind of event how it is undone. No match here has a wildcard, so that a new event
//! does not compile without a verdict.

use std::sync::Arc;

use takt_model::attribute_rules::HASH_SECRET_FIELD;
use takt_model::{TenantId, is_rule_field};

use super::{Obstacle, Setting, Value};
use crate::jobs::JobParams;
use crate::ledger::Posting;
use crate::ledger::chain::PostingContent;
use crate::ledger::entry::EntryCause;
use crate::ring::RingChange;
use crate::rules::{RuleChange, WrittenRule};
use crate::{
    Event, access, cluster, decisions, jobs, ledger, licences, nodes, overrides, policies, ring,
    rules, tenants,
};

pub(super) enum Verdict {
    /// An undo restores the setting's previous value.
    Writes(Box<Write>),
    /// The event is a report, or the result of another event. An undo ignores it.
    Follows,
    /// No change with this event can be undone.
    Irreversible(Obstacle),
}

/// The value that an event gives a setting.
pub(super) struct Write {
    pub(super) setting: Setting,
    pub(super) value: Value,
    /// The previous value, if the kind of event implies it.
    pub(super) previous: Option<Value>,
}

fn writes(setting: Setting, value: Value, previous: Option<Value>) -> Verdict {
    Verdict::Writes(Box::new(Write {
        setting,
        value,
        previous,
    }))
}

fn changes(setting: Setting, value: Value) -> Verdict {
    writes(setting, value, None)
}

fn creates(setting: Setting, value: Value) -> Verdict {
    writes(setting, value, Some(Value::Unset))
}

fn switches(setting: Setting, is_on: bool) -> Verdict {
    writes(setting, Value::flag(is_on), Some(Value::flag(!is_on)))
}

fn irreversible(reason: &'static str, remedy: &'static str) -> Verdict {
    Verdict::Irreversible(Obstacle { reason, remedy })
}

pub(super) fn verdict(event: &Event) -> Verdict {
    match event {
        Event::Tenant(event) => tenant_verdict(event),
        Event::Override(event) => override_verdict(event),
        Event::Rule(event) => rule_verdict(event),
        Event::Ring(event) => ring_verdict(event),
        Event::Policy(event) => sampling_verdict(event),
        Event::Decision(event) => decision_verdict(event),
        Event::Access(event) => access_verdict(event),
        Event::Licence(event) => licence_verdict(event),
        Event::Ledger(event) => ledger_verdict(event),
        Event::Job(event) => job_verdict(event),
        Event::Node(event) => node_verdict(event),
        Event::Cluster(event) => cluster_verdict(event),
    }
}

fn tenant_verdict(event: &tenants::Event) -> Verdict {
    use tenants::Event;
    let tenant = event.tenant().clone();
    match event {
        Event::Created { display_name, .. } | Event::Renamed { display_name, .. } => {
            changes(Setting::DisplayName(tenant), Value::text(display_name))
        }
        Event::LabelSet { key, value, .. } => {
            changes(Setting::Label(tenant, key.clone()), Value::text(value))
        }
        Event::LabelCleared { key, .. } => {
            changes(Setting::Label(tenant, key.clone()), Value::Unset)
        }
        Event::FieldSet { value, .. } => changes(
            Setting::TenantField(tenant, value.field()),
            Value::TenantField(value.clone()),
        ),
        Event::Suspended { reason, .. } => {
            changes(Setting::Suspension(tenant), Value::text(reason))
        }
        Event::Resumed { .. } => changes(Setting::Suspension(tenant), Value::Unset),
        Event::Deleted { .. } => switches(Setting::Deletion(tenant), true),
        Event::Undeleted { .. } => irreversible(
            "Deleting the tenant again would destroy its traces.",
            "Delete the tenant with a grace period.",
        ),
        Event::PurgeProgressed { .. } | Event::Purged { .. } => irreversible(
            "Purged traces cannot be restored.",
            "Create a tenant with another ID.",
        ),
        Event::PurgeFailed { .. } | Event::SuspensionConfirmed { .. } => Verdict::Follows,
    }
}

fn override_verdict(event: &overrides::Event) -> Verdict {
    let (name, value) = match event {
        overrides::Event::Set { name, value, .. } => (name, Value::text(value)),
        overrides::Event::Cleared { name, .. } => (name, Value::Unset),
        overrides::Event::RolledBack { .. } => return Verdict::Follows,
    };

    // The secret stays, so that a rule which is set again gives the same hashes.
    if name == HASH_SECRET_FIELD {
        return Verdict::Follows;
    }
    if is_rule_field(name) {
        return irreversible(
            "This change is from before release 0.4.0, which made each rule a resource of its own.",
            "Edit the alerting rules or the attribute rules directly.",
        );
    }
    changes(
        Setting::Override(event.layer().clone(), name.clone()),
        value,
    )
}

fn rule_verdict(event: &rules::Event) -> Verdict {
    let layer = || event.layer.clone();
    let setting = |rule: &WrittenRule| Setting::Rule(layer(), rule.rule_type, rule.name.clone());
    let value = |rule: &WrittenRule| Value::Rule {
        definition: rule.definition.clone(),
        set_by_lead: rule.set_by_lead,
    };

    match &event.change {
        RuleChange::Created(rule) => creates(setting(rule), value(rule)),
        RuleChange::Changed(rule) => changes(setting(rule), value(rule)),
        RuleChange::Deleted { rule_type, name } => changes(
            Setting::Rule(layer(), *rule_type, name.clone()),
            Value::Unset,
        ),
        RuleChange::GroupInheritanceSet { replaces_groups } => {
            switches(Setting::GroupReplacement(layer()), *replaces_groups)
        }
        RuleChange::Exempted { rule } => switches(Setting::Exemption(layer(), rule.clone()), true),
        RuleChange::ExemptionEnded { rule } => {
            switches(Setting::Exemption(layer(), rule.clone()), false)
        }
        RuleChange::GainedRulesAcknowledged => irreversible(
            "This change only removed a notice, and changed no rule.",
            "To turn off a default rule, exempt the tenant from it.",
        ),
        RuleChange::Migrated { .. } | RuleChange::Cleared => Verdict::Follows,
    }
}

fn ring_verdict(event: &ring::Event) -> Verdict {
    let holds_spans = |remedy| irreversible("Spans may have moved since this change.", remedy);
    match &event.change {
        RingChange::Configured { spec } => changes(Setting::Ring(event.ring), Value::Ring(*spec)),
        RingChange::Added { .. } | RingChange::Activated { .. } => {
            holds_spans("Deactivate the partition, and remove it once it is flushed.")
        }
        RingChange::Deactivated { .. } => holds_spans("Activate the partition."),
        RingChange::Removed { .. } => holds_spans("Add a new partition."),
        RingChange::Assigned { .. }
        | RingChange::Unassigned { .. }
        | RingChange::HandoverCompleted { .. }
        | RingChange::HandoverCancelled { .. } => {
            holds_spans("Assign the partition, or hand it over, to the node that should own it.")
        }
        RingChange::HandoverStarted { .. } => {
            holds_spans("Cancel the handover, or hand the partition back.")
        }
        RingChange::Flushed { .. } => Verdict::Follows,
    }
}

fn sampling_verdict(event: &policies::Event) -> Verdict {
    use policies::Event;
    let setting = |policy: &policies::PolicyId, name: &str| {
        Setting::SamplingPolicy(event.tenant().clone(), *policy, name.to_owned())
    };
    match event {
        Event::Created { policy, spec, .. } => {
            creates(setting(policy, &spec.name), Value::sampling_policy(spec))
        }
        Event::Changed { policy, spec, .. } => {
            changes(setting(policy, &spec.name), Value::sampling_policy(spec))
        }
        Event::Deleted { policy, name, .. } | Event::Expired { policy, name, .. } => {
            changes(setting(policy, name), Value::Unset)
        }
        Event::Dismissed { .. } => irreversible(
            "Dismissing a recommendation changes no policy.",
            "Apply it with `takt ctl policy apply-recommendation`.",
        ),
        Event::Cleared { .. } => Verdict::Follows,
    }
}

fn decision_verdict(event: &decisions::Event) -> Verdict {
    use decisions::Event;
    match event {
        Event::Retired { .. } => irreversible(
            "Takt deletes the file of a retired segment.",
            "To keep later sampling decisions for longer, raise their retention.",
        ),
        Event::Registered { .. }
        | Event::Superseded { .. }
        | Event::Forgotten { .. }
        | Event::Cleared { .. } => Verdict::Follows,
    }
}

fn access_verdict(event: &access::Event) -> Verdict {
    use access::Event;
    let policy = |name: &access::Name| Setting::AccessPolicy(name.clone());
    let issuer = |name: &access::Name| Setting::Issuer(name.clone());
    match event {
        Event::PolicyCreated { name, spec } => {
            creates(policy(name), Value::AccessPolicy(Arc::clone(spec)))
        }
        Event::PolicyUpdated { name, spec } => {
            changes(policy(name), Value::AccessPolicy(Arc::clone(spec)))
        }
        Event::PolicyDeleted { name } => changes(policy(name), Value::Unset),
        Event::TokenCreated { name, spec } => {
            creates(Setting::Token(name.clone()), Value::Token(spec.id))
        }
        Event::TokenRevoked { .. } => irreversible(
            "A revoked token never works again, because its secret may have leaked.",
            "Create a new token with the same access policy.",
        ),
        Event::TokenDeleted { .. } => irreversible(
            "A deleted token never works again, because its secret may have leaked.",
            "Create a new token. If its access policy was deleted too, create that first.",
        ),
        Event::TokensUsed { .. } => Verdict::Follows,
        Event::IssuerCreated { name, spec } => {
            creates(issuer(name), Value::Issuer(Arc::clone(spec)))
        }
        Event::IssuerUpdated { name, spec } => {
            changes(issuer(name), Value::Issuer(Arc::clone(spec)))
        }
        Event::IssuerDeleted { name } => changes(issuer(name), Value::Unset),
    }
}

fn licence_verdict(event: &licences::Event) -> Verdict {
    use licences::Event;
    match event {
        Event::Added {
            envelope, claims, ..
        } => changes(Setting::Licence(claims.id.clone()), Value::text(envelope)),
        Event::Removed { id, .. } => changes(Setting::Licence(id.clone()), Value::Unset),
        Event::RevocationsTaken { .. } => irreversible(
            "Only a newer revocation list replaces this one.",
            "Ask the issuer for a new licence or a new list.",
        ),
        Event::StandingChanged { .. } => Verdict::Follows,
    }
}

fn ledger_verdict(event: &ledger::Event) -> Verdict {
    use ledger::Event;
    match event {
        Event::Posted { tenant, posting } => posting_verdict(tenant, posting),
        Event::PricesPut {
            card,
            currency,
            from,
            list,
        } => changes(
            Setting::Prices(card.clone(), *from),
            Value::Prices(*currency, list.clone()),
        ),
        Event::PricesDeleted { card, from } => {
            changes(Setting::Prices(card.clone(), *from), Value::Unset)
        }
        Event::CardDeleted { card } => changes(Setting::RateCard(card.clone()), Value::Unset),
        Event::TermsSet {
            tenant,
            from,
            terms,
        } => changes(
            Setting::Terms(tenant.clone(), *from),
            Value::Terms(Arc::new(terms.clone())),
        ),
        Event::TermsDeleted { tenant, from } => {
            changes(Setting::Terms(tenant.clone(), *from), Value::Unset)
        }
        Event::CreditGranted { tenant, credit, .. } => {
            creates(Setting::Credit(tenant.clone(), *credit), Value::Set)
        }
        Event::CommitmentMade {
            tenant, commitment, ..
        } => creates(Setting::Commitment(tenant.clone(), *commitment), Value::Set),
        Event::CreditVoided { .. } => irreversible(
            "The ledger keeps a voided credit as it is.",
            "Grant a new credit.",
        ),
        Event::CommitmentVoided { .. } => irreversible(
            "A voided commitment cannot be reopened.",
            "Create a new commitment.",
        ),
        Event::SourceRetired { .. } => irreversible(
            "Takt no longer knows which of the source's reports it has counted.",
            "Post an adjustment for any usage that is missing.",
        ),
        Event::PeriodClosed { .. } => irreversible(
            "A closed billing period cannot be reopened.",
            "Takt bills late usage in the next period. To correct an amount, post an adjustment.",
        ),
        Event::InvoiceDrafted { .. } => irreversible(
            "Takt drafts an invoice for every closed period.",
            "Correct the rate card or the terms, which updates the draft, or void the invoice.",
        ),
        Event::InvoiceFinalised { .. } => irreversible(
            "A final invoice has its number and cannot change.",
            "Void the invoice, and draft a new one.",
        ),
        Event::InvoicePaid { .. } | Event::InvoiceWrittenOff { .. } => irreversible(
            "A settled invoice cannot be reopened.",
            "Post an adjustment that corrects the amount.",
        ),
        Event::InvoiceVoided { .. } => irreversible(
            "A voided invoice stays void.",
            "Draft a new invoice for the period.",
        ),
        Event::CreditExpired { .. }
        | Event::CreditForgotten { .. }
        | Event::CommitmentLapsed { .. }
        | Event::InvoiceDiscarded { .. } => Verdict::Follows,
    }
}

fn posting_verdict(tenant: &TenantId, posting: &Posting) -> Verdict {
    let cause = match &posting.content {
        PostingContent::Entry(entry) => &entry.cause,
        PostingContent::Usage(_) => {
            return irreversible(
                "Measured usage cannot be changed.",
                "To correct an amount, grant a credit or post an adjustment.",
            );
        }
    };
    match cause {
        EntryCause::Adjusted => creates(
            Setting::Adjustment(tenant.clone(), posting.number),
            Value::Set,
        ),
        EntryCause::Reversed(_) => irreversible(
            "The reversal of a ledger entry cannot be reversed.",
            "Post the original adjustment again.",
        ),
        EntryCause::CreditGranted(_)
        | EntryCause::CreditVoided(_)
        | EntryCause::CreditExpired(_)
        | EntryCause::CommitmentMade(_)
        | EntryCause::CommitmentLapsed(_)
        | EntryCause::InvoiceFinalised(_)
        | EntryCause::InvoiceVoided(_)
        | EntryCause::InvoicePaid(_)
        | EntryCause::InvoiceWrittenOff(_) => Verdict::Follows,
    }
}

fn job_verdict(event: &jobs::Event) -> Verdict {
    use jobs::Event;
    let rewrites_blocks = || {
        irreversible(
            "The work of a job cannot be taken back.",
            "Cancel the job if it has not finished.",
        )
    };
    match event {
        Event::Planned { draft, .. } => match draft.payload {
            JobParams::Redaction { .. } => irreversible(
                "A redaction removes data permanently.",
                "Cancel it if it has not finished. Afterwards, only sending the spans again restores them.",
            ),
            JobParams::TenantPurge
            | JobParams::Conversion { .. }
            | JobParams::Compaction { .. }
            | JobParams::Retention
            | JobParams::Index
            | JobParams::DecisionRetention => rewrites_blocks(),
        },
        Event::Retried { .. } | Event::Completed { .. } => rewrites_blocks(),
        Event::Cancelled { .. } => {
            irreversible("A cancelled job cannot continue.", "Start the job again.")
        }
        Event::Leased { .. }
        | Event::Progressed { .. }
        | Event::Failed { .. }
        | Event::Expired { .. }
        | Event::Poisoned { .. }
        | Event::Trimmed { .. } => Verdict::Follows,
    }
}

fn node_verdict(event: &nodes::Event) -> Verdict {
    use nodes::Event;
    match event {
        Event::Drained { node } => switches(Setting::Draining(node.clone()), true),
        Event::Resumed { node } => switches(Setting::Draining(node.clone()), false),
        Event::Left { .. } | Event::Lost { .. } | Event::Forgotten { .. } => irreversible(
            "Only a running process can add its node to the cluster.",
            "Start the node, which then joins again.",
        ),
        Event::Joined { .. }
        | Event::Updated { .. }
        | Event::LeaseGranted { .. }
        | Event::LeaseReleased { .. }
        | Event::LeaseLost { .. } => Verdict::Follows,
    }
}

fn cluster_verdict(event: &cluster::Event) -> Verdict {
    match event {
        cluster::Event::Founded { .. } => irreversible(
            "A cluster keeps its ID for life.",
            "To start over, create a cluster with empty data directories.",
        ),
        cluster::Event::LevelRaised { .. } => irreversible(
            "The control log may already have events that the previous release cannot read.",
            "To return to that release, restore a backup from before the upgrade.",
        ),
        cluster::Event::TimeNoted => Verdict::Follows,
    }
}
