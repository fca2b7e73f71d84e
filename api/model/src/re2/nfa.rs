//! Simulates an NFA with Pike's algorithm, and counts its steps.
//!
//! Each *thread* is one way in which the expression may still match. All threads advance together,
//! one byte at a time, in the order of their priority. There is at most one for each state.

use std::cell::RefCell;
use std::ops::Range;

use regex_automata::nfa::thompson::{NFA, State};
use regex_automata::util::prefilter::Prefilter;
use regex_automata::util::primitives::StateID;

use super::matcher::{DeadEnds, Found, OverBudget, WorkBudget, next_candidate};

/// The cost of visiting a state of an NFA, in the steps of a DFA.
const STEPS_PER_STATE: usize = 2;

thread_local! {
    /// Its size depends on the expression, so allocating it would cost more than a short search.
    static THREADS: RefCell<Threads> = RefCell::default();
}

/// A search for the first match in a range of a text.
pub(super) struct Search<'a> {
    pub(super) nfa: &'a NFA,
    pub(super) prefilter: Option<&'a Prefilter>,
    pub(super) text: &'a [u8],
    pub(super) range: Range<usize>,
    /// Whether the match must start at the start of `range`.
    pub(super) is_anchored: bool,
    /// The capture group to report.
    pub(super) group: usize,
}

#[derive(Clone, Copy)]
struct Thread {
    state: StateID,
    start: usize,
    /// The start and the end of the capture group.
    group: [Option<usize>; 2],
}

#[derive(Default)]
struct Threads {
    /// The threads that are being advanced.
    current: Vec<Thread>,
    /// The threads at the next offset.
    next: Vec<Thread>,
    stack: Vec<Thread>,
    /// For each state, the last `generation` in which a thread has reached it.
    reached_in: Vec<u64>,
    generation: u64,
}

impl Threads {
    fn clear_next(&mut self) {
        self.next.clear();
        self.generation += 1;
    }
}

impl Search<'_> {
    pub(super) fn run(
        &self,
        dead_ends: &mut DeadEnds,
        budget: &mut WorkBudget,
    ) -> Result<Option<Found>, OverBudget> {
        THREADS.with_borrow_mut(|threads| {
            let states = threads.reached_in.len().max(self.nfa.states().len());
            threads.reached_in.resize(states, 0);
            threads.clear_next();
            self.run_with(threads, dead_ends, budget)
        })
    }

    fn run_with(
        &self,
        threads: &mut Threads,
        dead_ends: &mut DeadEnds,
        budget: &mut WorkBudget,
    ) -> Result<Option<Found>, OverBudget> {
        let mut found = None;
        let mut at = self.range.start;
        while at <= self.range.end {
            let may_start = found.is_none() && (!self.is_anchored || at == self.range.start);
            if threads.next.is_empty() {
                if !may_start {
                    break;
                }
                match next_candidate(self.prefilter, self.text, at..self.range.end, budget)? {
                    Some(candidate) => at = candidate,
                    None => break,
                }
                threads.clear_next();
            }

            let mut visits = 0;
            if may_start {
                let thread = Thread {
                    state: self.nfa.start_anchored(),
                    start: at,
                    group: [None; 2],
                };
                visits += self.add(threads, thread, at);
            }
            visits += self.advance(threads, at, &mut found);
            budget.spend(visits * STEPS_PER_STATE)?;

            at += 1;
            if found.is_some() {
                threads.next.retain(|it| dead_ends.visit(at, it.state));
            }
        }
        Ok(found)
    }

    /// Moves the threads past the byte at `at`. A thread that has matched replaces `found`, and ends
    /// those with a lower priority. Returns the number of visited states.
    fn advance(&self, threads: &mut Threads, at: usize, found: &mut Option<Found>) -> usize {
        std::mem::swap(&mut threads.current, &mut threads.next);
        threads.clear_next();

        let mut visits = threads.current.len();
        for index in 0..threads.current.len() {
            let thread = threads.current[index];
            let next = match self.nfa.state(thread.state) {
                State::Match { .. } => {
                    let [start, end] = thread.group;
                    *found = Some(Found {
                        whole: thread.start..at,
                        group: start.zip(end).map(|(start, end)| start..end),
                    });
                    break;
                }
                _ if at == self.range.end => None,
                State::ByteRange { trans } => trans.matches(self.text, at).then_some(trans.next),
                State::Sparse(transitions) => transitions.matches(self.text, at),
                State::Dense(transitions) => transitions.matches(self.text, at),
                _ => None,
            };
            if let Some(state) = next {
                visits += self.add(threads, Thread { state, ..thread }, at + 1);
            }
        }
        visits
    }

    /// Adds a thread for each state that `thread` reaches at `at` without reading a byte. Returns the
    /// number of visited states.
    fn add(&self, threads: &mut Threads, thread: Thread, at: usize) -> usize {
        let mut visits = 0;
        let mut preferred = Some(thread);
        while let Some(mut thread) = preferred.take().or_else(|| threads.stack.pop()) {
            visits += 1;
            let reached_in = &mut threads.reached_in[thread.state.as_usize()];
            if std::mem::replace(reached_in, threads.generation) == threads.generation {
                continue;
            }

            let next = match self.nfa.state(thread.state) {
                State::Fail => None,
                State::Look { look, next } => {
                    let looks = self.nfa.look_matcher();
                    looks.matches(*look, self.text, at).then_some(*next)
                }
                State::BinaryUnion { alt1, alt2 } => {
                    let state = *alt2;
                    threads.stack.push(Thread { state, ..thread });
                    Some(*alt1)
                }
                State::Union { alternates } => {
                    let states = alternates.iter().rev().copied();
                    let alternates = states.map(|state| Thread { state, ..thread });
                    threads.stack.extend(alternates);
                    None
                }
                State::Capture {
                    next,
                    group_index,
                    slot,
                    ..
                } => {
                    if group_index.as_usize() == self.group {
                        thread.group[slot.as_usize() % 2] = Some(at);
                    }
                    Some(*next)
                }
                State::ByteRange { .. }
                | State::Sparse(_)
                | State::Dense(_)
                | State::Match { .. } => {
                    threads.next.push(thread);
                    None
                }
            };
            preferred = next.map(|state| Thread { state, ..thread });
        }
        visits
    }
}
