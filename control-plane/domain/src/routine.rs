//! Classifies batches of events as routine or significant. The audit trail keeps routine batches briefly, and
//! significant batches for years.
//!
//! Processes constantly report usage, job progress and node membership. Those routine events must not displace
//! operator actions and billing events, which are rare and matter for longer.

use crate::jobs::JobParams;
use crate::ledger::chain::PostingContent;
use crate::{Event, EventBatch, access, cluster, decisions, jobs, ledger, nodes, tenants};

/// The name that is recorded as the sender of the control plane's automatic commands, such as expiring a lease.
pub const RECONCILER: &str = "reconcile";

impl EventBatch {
    /// Returns whether all events in the batch are routine, such as usage reports and job progress. The audit trail
    /// keeps such a batch only briefly.
    #[must_use]
    pub fn is_routine_for_audit(&self) -> bool {
        let by_reconciler = self.actor == RECONCILER;
        self.events
            .iter()
            .all(|event| is_routine_event(event, by_reconciler))
    }
}

fn is_routine_event(event: &Event, by_reconciler: bool) -> bool {
    match event {
        // Operators can move partitions too, so only the reconciler's moves are routine.
        Event::Ring(_) => by_reconciler,
        Event::Node(event) => is_routine_node_event(event, by_reconciler),
        Event::Job(event) => is_routine_job_event(event),
        Event::Decision(event) => is_routine_decision_event(event),
        Event::Ledger(event) => is_usage_posting(event),
        Event::Access(event) => matches!(event, access::Event::TokensUsed { .. }),
        Event::Tenant(event) => matches!(
            event,
            tenants::Event::PurgeProgressed { .. } | tenants::Event::PurgeFailed { .. }
        ),
        Event::Cluster(event) => matches!(event, cluster::Event::TimeNoted),
        Event::Override(_) | Event::Policy(_) | Event::Licence(_) | Event::Rule(_) => false,
    }
}

fn is_routine_node_event(event: &nodes::Event, by_reconciler: bool) -> bool {
    match event {
        nodes::Event::Drained { .. } | nodes::Event::Resumed { .. } => false,
        nodes::Event::Forgotten { .. } => by_reconciler,
        nodes::Event::Joined { .. }
        | nodes::Event::Updated { .. }
        | nodes::Event::Left { .. }
        | nodes::Event::Lost { .. }
        | nodes::Event::LeaseGranted { .. }
        | nodes::Event::LeaseReleased { .. }
        | nodes::Event::LeaseLost { .. } => true,
    }
}

/// Returns whether a job event is routine, so that the audit trail keeps it only briefly. The exceptions are
/// cancellations, manual retries, and the creation of redaction, tenant purge and conversion jobs.
fn is_routine_job_event(event: &jobs::Event) -> bool {
    match event {
        jobs::Event::Planned { draft, .. } => match draft.payload {
            JobParams::Redaction { .. } | JobParams::TenantPurge | JobParams::Conversion { .. } => {
                false
            }
            JobParams::Compaction { .. }
            | JobParams::Retention
            | JobParams::Index
            | JobParams::DecisionRetention => true,
        },
        jobs::Event::Cancelled { .. } | jobs::Event::Retried { .. } => false,
        jobs::Event::Leased { .. }
        | jobs::Event::Progressed { .. }
        | jobs::Event::Completed { .. }
        | jobs::Event::Failed { .. }
        | jobs::Event::Expired { .. }
        | jobs::Event::Poisoned { .. }
        | jobs::Event::Trimmed { .. } => true,
    }
}

fn is_routine_decision_event(event: &decisions::Event) -> bool {
    match event {
        decisions::Event::Retired { reason, .. } => {
            *reason != decisions::FileRetirementReason::Asked
        }
        decisions::Event::Registered { .. }
        | decisions::Event::Superseded { .. }
        | decisions::Event::Forgotten { .. }
        | decisions::Event::Cleared { .. } => true,
    }
}

fn is_usage_posting(event: &ledger::Event) -> bool {
    match event {
        ledger::Event::Posted { posting, .. } => {
            matches!(posting.content, PostingContent::Usage(_))
        }
        ledger::Event::SourceRetired { .. }
        | ledger::Event::PeriodClosed { .. }
        | ledger::Event::PricesPut { .. }
        | ledger::Event::PricesDeleted { .. }
        | ledger::Event::CardDeleted { .. }
        | ledger::Event::TermsSet { .. }
        | ledger::Event::TermsDeleted { .. }
        | ledger::Event::CreditGranted { .. }
        | ledger::Event::CreditVoided { .. }
        | ledger::Event::CreditExpired { .. }
        | ledger::Event::CreditForgotten { .. }
        | ledger::Event::CommitmentMade { .. }
        | ledger::Event::CommitmentLapsed { .. }
        | ledger::Event::CommitmentVoided { .. }
        | ledger::Event::InvoiceDrafted { .. }
        | ledger::Event::InvoiceDiscarded { .. }
        | ledger::Event::InvoiceFinalised { .. }
        | ledger::Event::InvoicePaid { .. }
        | ledger::Event::InvoiceWrittenOff { .. }
        | ledger::Event::InvoiceVoided { .. } => false,
    }
}
