//! Tests with long-running jobs, whose root spans arrive long after their first spans.

use opentelemetry_proto::tonic::trace::v1::Span;
use takt_stored::{AndRule, SpanCountRule};

use super::*;

/// A job that sends one span at its start, one halfway, and its root span (if it has one) at its end. Times are in half
/// seconds.
#[derive(Debug, Clone, Copy)]
struct Job {
    name: &'static str,
    begins: usize,
    takes: usize,
    has_root: bool,
    fails: bool,
}

fn job(name: &'static str, begins: usize, takes: usize) -> Job {
    Job {
        name,
        begins: 2 * begins,
        takes: 2 * takes,
        has_root: true,
        fails: false,
    }
}

fn jobs() -> impl Strategy<Value = Vec<Job>> {
    let (names, mostly) = (prop::sample::select(&["a", "b"][..]), prop::bool::weighted);
    let job = (names, 0..160_usize, 0..90_usize, mostly(0.8), mostly(0.2));
    let job = job.prop_map(|(name, begins, takes, has_root, fails)| Job {
        name,
        begins,
        takes,
        has_root,
        fails,
    });
    // The sampler learns a wait time from the first job, so it holds the second whatever the random jobs are.
    let sure = [self::job("sure", 0, 30), self::job("sure", 35, 30)];
    prop::collection::vec(job, 1..40).prop_map(move |jobs| [&sure[..], &jobs].concat())
}

/// Builds a run in which a record arrives every half second. The jobs' traces are numbered from 1.
fn running(jobs: &[Job], most_traces: usize) -> Run {
    let length = jobs.iter().map(|job| job.begins + job.takes + 1).max();
    let mut records = vec![(5, Vec::new()); length.unwrap()];
    for (number, job) in (1..).zip(jobs) {
        let named = Span {
            name: job.name.to_owned(),
            ..failing(number, false)
        };
        let root = Span {
            parent_span_id: Vec::new(),
            ..failing(number, false)
        };
        records[job.begins].1.push(named);
        records[job.begins + job.takes / 2]
            .1
            .push(failing(number, job.fails));
        records[job.begins + job.takes]
            .1
            .extend(job.has_root.then_some(root));
    }
    Run::of(records, most_traces)
}

/// Builds a run whose policy keeps only traces with all three spans. It has a budget, so late spans restore no trace.
fn keeping_whole(jobs: &[Job]) -> Run {
    let three = Rule::SpanCount(SpanCountRule {
        min_spans: 3,
        max_spans: None,
    });
    let budget = Rule::RateLimiting(RateLimitingRule {
        spans_per_second: 1000,
        burst_capacity: None,
    });
    let both = policy(Rule::And(AndRule {
        policies: vec![rule(three), rule(budget)],
    }));
    Run {
        policies: Arc::new(policies(&[both])),
        ..running(jobs, 1000)
    }
}

/// Returns the numbers of the kept traces, and asserts that each has all three spans.
fn kept(run: Run) -> Vec<u8> {
    let mut all: Vec<_> = run
        .finish()
        .copied
        .concat()
        .iter()
        .map(|id| id.0[0])
        .collect();
    all.sort_unstable();
    let traces = all.chunk_by(PartialEq::eq);
    assert!(traces.clone().all(|copies| copies.len() == 3), "{all:?}");
    traces.map(|copies| copies[0]).collect()
}

#[test]
fn after_a_late_root_the_traces_of_its_operation_wait_for_theirs() {
    let jobs = [
        job("report", 0, 30),
        job("report", 40, 30),
        job("other", 40, 30),
        job("report", 41, 36),
        job("report", 42, 50),
        job("report", 100, 50),
        // The sampler does not wait for jobs that exceed `max_wait`, and forgets a wait time after an hour.
        job("report", 200, 90),
        job("report", 300, 90),
        job("report", 4000, 30),
    ];
    assert_eq!(kept(keeping_whole(&jobs)), [2, 4, 6]);
    let mut never = keeping_whole(&jobs[..4]);
    never.window.settings.max_wait = Duration::ZERO;
    assert_eq!(kept(never), [0; 0]);
}

#[test]
fn a_held_trace_holds_up_no_other_and_is_decided_once_its_root_is_there() {
    let mut run = keeping_whole(&[
        job("a", 0, 40),
        job("a", 50, 15),
        job("a", 52, 1),
        job("b", 99, 0),
    ]);
    let until = |run: &mut Run, second: usize| {
        (run.read..2 * second).for_each(|_| run.read());
        (
            run.window.due_records_end_offset().unwrap(),
            run.window.fully_decided_offset().unwrap(),
        )
    };
    let (settled, released) = until(&mut run, 66);
    assert!(
        released <= 2 * 50 && settled > 2 * 53,
        "{released} {settled}"
    );
    assert_eq!(
        (
            run.window.waiting_trace_count(),
            run.window.take_postponed_trace_count()
        ),
        (1, 1)
    );
    let (settled, released) = until(&mut run, 74);
    assert_eq!((released, run.window.waiting_bytes()), (settled, 0));
}

#[test]
fn nothing_is_held_for_who_waits_to_empty_the_log() {
    let mut run = keeping_whole(&[job("a", 0, 30), job("a", 40, 30), job("a", 80, 30)]);
    run.window.end_root_waits_before(2 * 70);
    assert_eq!(kept(run), [3]);
}

#[test]
fn a_redaction_ends_only_the_holds_of_its_own_tenant() {
    let held_after_redacting = |tenant: &str| {
        let mut run = keeping_whole(&[job("a", 0, 30), job("a", 40, 30)]);
        (0..2 * 40).for_each(|_| run.read());
        let tenant = TenantId::new(tenant).unwrap();
        run.window.end_tenant_root_waits_before(&tenant, u64::MAX);
        (0..2 * 25).for_each(|_| run.read());
        run.window.take_postponed_trace_count()
    };
    assert_eq!(held_after_redacting("other"), 1);
    assert_eq!(held_after_redacting("single-tenant"), 0);
}

#[test]
fn a_hold_ends_when_decisions_take_all_their_room_or_the_tenant_has_no_policies() {
    let jobs = [job("a", 0, 40), job("a", 45, 40)];
    let ends: [fn(&mut SamplingWindow); 2] = [
        |window| window.cache.recent.count = window.max_decisions_per_generation(),
        |window| window.clear_obsolete_root_waits(|_| false),
    ];
    for end in ends {
        let mut run = keeping_whole(&jobs);
        (0..2 * 60).for_each(|_| run.read());
        assert_eq!(run.window.take_postponed_trace_count(), 1);
        end(&mut run.window);
        assert_eq!(kept(run), [0; 0]);
    }
    assert_eq!(kept(keeping_whole(&jobs)), [2]);
}

#[test]
fn the_counts_of_an_earlier_release_are_imported_with_a_stable_id() {
    let tenant = TenantId::for_single_tenant_mode();
    let mut saved = serde_json::to_value(TrafficStats::default()).unwrap();
    saved["days"] = serde_json::json!([
        { "start": 86_400, "traces": 9, "kept": 2, "policies": [{ "id": 1, "effect": "kept", "traces": 2 }] },
        { "start": 0, "traces": 0, "kept": 0, "policies": [] },
    ]);
    let import = || {
        let traffic = serde_json::from_value(saved.clone()).unwrap();
        let learned = TrafficStatsByTenant::from([(tenant.clone(), traffic)]);
        let mut window = SamplingWindow::new(settings(20), learned);
        window.import_earlier_counts();
        window.counts_mut().for_tenant(&tenant)
    };
    let first = import();
    assert_eq!((first.len(), first[0].day.traces), (1, 9));
    assert_eq!(first, import());
}

#[test]
fn ending_the_holds_of_a_tenant_leaves_what_else_its_policies_have_learned() {
    let mut run = keeping_whole(&[job("a", 0, 40), job("a", 45, 40)]);
    (0..2 * 60).for_each(|_| run.read());
    let (tenant, trace) = (
        TenantId::for_single_tenant_mode(),
        run.stream[2 * 45].1.traces.id[0],
    );
    assert!(run.window.is_waiting_for_root(&tenant, trace));
    run.window.clear_obsolete_root_waits(|_| false);
    assert!(run.window.traffic_stats[&tenant].last_decided_second() > 0);
    (0..2 * 12).for_each(|_| run.read());
    assert!(!run.window.is_waiting_for_root(&tenant, trace));
}

/// If the trace were held, it would be decided after later traces, and one of those would count as the first of its
/// kind.
#[test]
fn a_trace_with_its_root_is_not_held_where_an_earlier_run_was_ahead_of_the_log() {
    let mut ahead = keeping_whole(&[job("a", 30, 0)]).finish();
    let mut run = keeping_whole(&[job("a", 0, 0)]);
    run.checkpoint = std::mem::take(&mut ahead.checkpoint);
    run.restart();
    assert_eq!(run.finish().window.take_postponed_trace_count(), 0);
}

proptest! {
    #[test]
    fn a_restart_changes_nothing_of_held_traces(jobs in jobs(), kills in kills()) {
        let run = || running(&jobs, 1000).following_traffic();
        let mut unharmed = run().finish();
        prop_assert!(unharmed.window.take_postponed_trace_count() > 0);
        prop_assert_eq!(run().killed(&kills).finish().copied, unharmed.copied);
    }

    /// Simulates another process that resumes from an old checkpoint, or with different settings.
    #[test]
    fn who_knows_of_no_waits_copies_what_was_held(jobs in jobs(), records in 1..250_usize) {
        let mut run = running(&jobs, 1000).killed(&[(records, 5)]);
        run.checkpoint.clear();
        run.window.settings.max_wait = Duration::ZERO;
        run.restart();
        prop_assert!(run.finish().splits_nothing());
    }

    #[test]
    fn held_traces_are_within_the_bound_on_memory(jobs in jobs(), most in 1..8_usize) {
        let mut run = running(&jobs, most);
        for _ in 0..run.stream.len() {
            run.read();
            prop_assert!(run.window.waiting_trace_count() <= most);
        }
        prop_assert!(run.finish().splits_nothing());
    }
}
