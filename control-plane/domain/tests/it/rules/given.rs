//! A given-when-then test harness: given earlier events, when a command runs, then it produces events or an error.

use takt_domain::{
    ApplyOutcome, Command, CommandContext, CommandError, CommandId, Event, EventBatch, State,
    decide,
};
use takt_model::{Revision, UnixNano};
use uuid::Uuid;

/// ID of the command that [`Given::when`] runs.
pub(crate) const ASKED: CommandId = CommandId(Uuid::from_u128(1001));

/// The state before a test's command, and the time at which the command runs. The initial events have time 1.
pub(crate) struct Given {
    state: State,
    now: UnixNano,
}

pub(crate) struct When {
    state: State,
    now: UnixNano,
    decided: Result<Vec<Event>, CommandError>,
}

pub(crate) fn given<E: Into<Event>>(events: impl IntoIterator<Item = E>) -> Given {
    let mut state = State::default();
    let events = events.into_iter().map(Into::into).collect();
    assert!(matches!(
        state.apply(&batch(1000, 0, events)),
        ApplyOutcome::Applied(_)
    ));
    Given {
        state,
        now: UnixNano(1),
    }
}

impl Given {
    /// Sets the leader's clock for the command, without changing the state's trusted time.
    pub(crate) fn at(mut self, now: UnixNano) -> Self {
        self.now = now;
        self
    }

    /// Sets both the leader's clock and the state's trusted time to `now`.
    pub(crate) fn until(mut self, now: UnixNano) -> Self {
        self.state.at = now;
        self.at(now)
    }

    /// Applies more events at the current time, as a batch with the ID `command`.
    pub(crate) fn and(mut self, command: u128, events: Vec<Event>) -> Self {
        let next = EventBatch {
            at: self.now,
            ..batch(command, self.state.revision.0, events)
        };
        assert!(matches!(self.state.apply(&next), ApplyOutcome::Applied(_)));
        self
    }

    pub(crate) fn when(self, command: impl Into<Command>) -> When {
        let facts = CommandContext {
            at: self.now,
            command: ASKED,
        };
        let decided = decide(&self.state, &command.into(), &facts);
        When {
            state: self.state,
            now: self.now,
            decided,
        }
    }
}

impl When {
    pub(crate) fn then<E: Into<Event>>(self, events: impl IntoIterator<Item = E>) -> Self {
        let expected: Vec<Event> = events.into_iter().map(Into::into).collect();
        assert_eq!(self.decided.as_ref().unwrap(), &expected);
        self
    }

    pub(crate) fn events(self) -> Vec<Event> {
        self.decided.unwrap()
    }

    /// Asserts that the command succeeded without producing events.
    pub(crate) fn nothing(self) -> Self {
        self.then(Vec::<Event>::new())
    }

    pub(crate) fn refused(self, rejection: impl Into<CommandError>) {
        assert_eq!(self.refusal(), rejection.into());
    }

    pub(crate) fn refusal(self) -> CommandError {
        self.decided.unwrap_err()
    }

    /// Applies the command's events, and passes the resulting state to `check`.
    pub(crate) fn state(self, check: impl FnOnce(&State)) {
        check(&self.after());
    }

    pub(crate) fn after(mut self) -> State {
        let next = EventBatch {
            at: self.now,
            ..batch(1001, self.state.revision.0, self.decided.unwrap())
        };
        self.state.apply(&next);
        self.state
    }
}

pub(crate) fn batch(command: u128, decided_at: u64, events: Vec<Event>) -> EventBatch {
    EventBatch {
        command: CommandId(Uuid::from_u128(command)),
        actor: "test".into(),
        at: UnixNano(1),
        decided_at: Revision(decided_at),
        after: None,
        fingerprint: None,
        events,
    }
}
