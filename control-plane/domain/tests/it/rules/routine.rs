//! Tests that routine reports from processes are distinguished from the operator actions that the audit trail keeps.

use takt_domain::jobs::{Event as JobEvent, JobParams, NewJob};
use takt_domain::ledger::chain::{PostingContent, UsagePosting};
use takt_domain::ledger::entry::EntryCause;
use takt_domain::ledger::{self, LedgerEntry, Posting, PostingHash, Source};
use takt_domain::nodes::{Event as NodeEvent, NodeName};
use takt_domain::ring::{self, RingChange, RingKind};
use takt_domain::{CommandId, Event, EventBatch, RECONCILER, tenants};
use takt_model::{BlockId, Revision, TenantId, UnixNano};
use uuid::Uuid;

#[test]
fn reports_are_routine_and_decisions_are_not() {
    let node = || NodeName::new("worker").unwrap();
    let left = || {
        Event::from(NodeEvent::Left {
            node: node(),
            incarnation: 1,
        })
    };
    let created = tenants::Event::Created {
        tenant: tenant(),
        display_name: String::new(),
    };
    let redaction = JobParams::Redaction {
        block: BlockId(Uuid::nil()),
        trace_ids: Vec::new(),
        query: "{}".to_owned(),
        dry_run: false,
        start: UnixNano(0),
        end: UnixNano(0),
    };
    assert!(is_routine("token:worker", [left()]));
    assert!(is_routine("token:planner", [planned(JobParams::Index)]));
    assert!(!is_routine("token:ada", [planned(redaction)]));
    assert!(!is_routine(
        "token:ada",
        [NodeEvent::Drained { node: node() }.into()]
    ));
    // One significant event makes the whole batch significant.
    assert!(!is_routine("token:ada", [left(), created.into()]));
}

/// Billing events are kept in the audit trail. Usage postings are routine, because the ledger keeps their totals.
#[test]
fn what_is_about_money_is_no_routine() {
    let closed = ledger::Event::PeriodClosed {
        tenant: tenant(),
        period: "2026-11".parse().unwrap(),
    };
    let usage = UsagePosting {
        source: Source::new("ingester-1").unwrap(),
        epoch: 1,
        since: "2026-11".parse().unwrap(),
        late_for: None,
        time: None,
        lines: Vec::new(),
    };
    let entry = LedgerEntry {
        cause: EntryCause::Adjusted,
        memo: String::new(),
        lines: Vec::new(),
    };
    let posted = |content| ledger::Event::Posted {
        tenant: tenant(),
        posting: Posting {
            number: 1,
            at: UnixNano(0),
            previous: PostingHash::default(),
            hash: PostingHash::default(),
            content,
        },
    };
    assert!(!is_routine(RECONCILER, [closed.into()]));
    let entry = posted(PostingContent::Entry(entry));
    assert!(!is_routine(RECONCILER, [entry.into()]));
    let usage = posted(PostingContent::Usage(usage));
    assert!(is_routine("token:ingester", [usage.into()]));
}

#[test]
fn partitions_are_moved_by_people_or_because_nodes_come_and_go() {
    let added = || ring::Event {
        ring: RingKind::Ingest,
        change: RingChange::Added { partition: 1 },
    };
    assert!(is_routine(RECONCILER, [added().into()]));
    assert!(!is_routine("token:ada", [added().into()]));
}

fn planned(payload: JobParams) -> Event {
    let draft = NewJob {
        tenant: tenant(),
        payload,
        batch: String::new(),
        priority: 0,
        not_before: UnixNano(0),
        max_attempts: 1,
    };
    let job = takt_domain::jobs::JobId(Uuid::nil());
    JobEvent::Planned {
        job,
        draft,
        turn: 1,
    }
    .into()
}

fn tenant() -> TenantId {
    TenantId::new("a").unwrap()
}

fn is_routine<const N: usize>(actor: &str, events: [Event; N]) -> bool {
    let batch = EventBatch {
        command: CommandId(Uuid::nil()),
        actor: actor.to_owned(),
        fingerprint: None,
        at: UnixNano(0),
        decided_at: Revision(0),
        after: None,
        events: events.into(),
    };
    batch.is_routine_for_audit()
}
