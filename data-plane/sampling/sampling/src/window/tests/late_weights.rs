//! Tests the weights of spans that arrive after their trace was decided.

use takt_policy::sampling::Threshold;
use takt_policy::trace_state;

use super::*;

const ALL_COPIED: SpanCopyOffsets = SpanCopyOffsets {
    due: u64::MAX,
    held: u64::MAX,
};

/// Returns a run that keeps errors and half of the rest, and has decided on `traces` traces. Each has a span in each
/// record, and `fails` says in which records that span has failed. Only the first record has been read.
fn decided_run(traces: u128, fails: &[bool]) -> Run {
    let record = |has_failed: bool| {
        let spans = (1..=traces).map(|number| Span {
            trace_id: number.to_be_bytes().to_vec(),
            ..failing(1, has_failed)
        });
        Vec::from_iter(spans)
    };
    let delays = [0, 120].into_iter().chain(std::iter::repeat(0));
    let records = delays.zip(fails).map(|(delay, it)| (delay, record(*it)));

    let mut run = Run::of(records.collect(), 100_000);
    run.policies = Arc::new(policies(&[policy(errors()), policy(share(50))]));
    run.read();
    for second in 1001..=1001 + WAIT {
        run.window.advance_to(UnixNano::from_secs(second));
    }
    assert_eq!(run.window.waiting_trace_count(), 0);
    run
}

fn trace_ids(run: &Run) -> Vec<TraceId> {
    run.stream[0].1.traces.id.clone()
}

fn is_in_half(trace: TraceId) -> bool {
    Threshold::one_in(2).keeps_trace(trace_randomness(trace, [""]))
}

/// Returns the trace state with which the sampler keeps a trace's span in each record, or `None` if it drops the span.
fn kept_states(run: &Run, trace: TraceId) -> Vec<Option<String>> {
    let decisions = run.window.decisions(&TenantId::for_single_tenant_mode());
    let decision = decisions.get(trace).unwrap();
    let states = (0..).zip(&run.stream).map(|(offset, (at, _))| {
        let span = SpanToCopy {
            trace,
            state: "",
            offset,
            at: *at,
        };
        let on_arrival = decision.span_action_on_arrival(span);
        match (on_arrival, decision.span_action_after_wait(span)) {
            (SpanAction::Drop, SpanAction::Drop) => None,
            (SpanAction::KeepWithTraceState(state), SpanAction::Drop)
            | (SpanAction::Drop, SpanAction::KeepWithTraceState(state)) => Some(state),
            actions => panic!("{actions:?}"),
        }
    });
    states.collect()
}

fn weights(run: &Run, trace: TraceId) -> Vec<Option<f64>> {
    let states = kept_states(run, trace);
    let weight = |state: &Option<String>| state.as_deref().map(trace_state::span_weight);
    states.iter().map(weight).collect()
}

#[test]
fn a_late_error_and_all_further_spans_count_once_in_kept_and_dropped_traces() {
    let mut run = decided_run(40, &[false, false, true, false]);
    (0..3).for_each(|_| run.read());
    assert_eq!(run.to_go_ahead, [2, 3]);

    // A restart reads the decisions from their encoding.
    run.write();
    run.written = crate::decode(&crate::encode(&run.written)).0;
    run.restart();

    for trace in trace_ids(&run) {
        let before = is_in_half(trace).then_some(2.0);
        assert_eq!(weights(&run, trace), [before, before, Some(1.0), Some(1.0)]);
    }
}

#[test]
fn all_spans_of_a_trace_that_is_kept_by_chance_get_its_randomness() {
    let mut run = decided_run(40, &[false, false, true]);
    (0..2).for_each(|_| run.read());

    let kept = Vec::from_iter(trace_ids(&run).into_iter().filter(|it| is_in_half(*it)));
    assert!((10..30).contains(&kept.len()));
    for trace in kept {
        for state in kept_states(&run, trace) {
            let written = trace_state::randomness(&state.unwrap());
            assert_eq!(written, Some(trace_randomness(trace, [""])));
        }
    }
}

#[test]
fn a_late_error_counts_once_after_a_user_has_restored_its_trace() {
    let tenant = TenantId::for_single_tenant_mode();
    let mut run = decided_run(40, &[false, true, false]);
    let trace = trace_ids(&run).into_iter().find(|it| !is_in_half(*it));
    let trace = trace.unwrap();
    run.window.record_user_restore(&tenant, trace);

    // The error arrives while the restore runs.
    let restoring = run.window.pending_restores(ALL_COPIED);
    run.read();
    run.window.mark_restored(&tenant, &restoring[&tenant]);
    run.read();

    assert_eq!(weights(&run, trace), [None, Some(1.0), Some(1.0)]);
}

#[test]
fn late_errors_are_kept_even_if_too_many_traces_wait_to_be_restored() {
    let mut run = decided_run(41_000, &[false, true]);
    run.read();

    let (_, rejected) = run.window.take_restore_counts();
    assert!(rejected > 0);
    for trace in trace_ids(&run) {
        assert_eq!(weights(&run, trace)[1], Some(1.0));
    }
}

#[test]
fn a_new_policy_does_not_copy_late_spans_again_after_a_restart() {
    let mut run = decided_run(40, &[false, false]);
    run.read();
    run.read();
    Run::STEPS[..3].iter().for_each(|step| step(&mut run));
    assert_eq!(run.due.end(), 2);

    run.restart();
    run.policies = Arc::new(policies(&[policy(share(100))]));
    assert!(run.finish().splits_nothing());
}
