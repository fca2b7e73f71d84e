//! Which logs are open, as the bucket says, and who answers for each, as they say.
//!
//! An answer is whole if every open log was asked. A log that nobody answers for has ended, and is in blocks, or is missing: only the bucket
//! can tell which, so it is listed whenever those who answer are not exactly those known to be open. While nothing changes it is not
//! asked at all, but for every half minute.
//!
//! That rests on each process greeting all others before it acknowledges from a new log. One that is cut off cannot, and one that sleeps does
//! not hear it; so for a minute after a log was unanswered, and after a sleep, nothing is believed without a listing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_journal::bucket::{Bucket, Name};
use takt_store::Catalogue;
use tokio::time::{Instant, timeout};

use crate::GREET_EVERY;

/// How often the bucket is listed without a reason.
const LIST_EVERY: Duration = Duration::from_secs(30);
/// How long a question waits for that, and for how long none does after it was in vain.
const PATIENCE: Duration = Duration::from_secs(2);

/// A log is unanswered, and this process has slept, when so long has passed; greetings are waited for a little longer.
const SILENCE: Duration = Duration::from_millis(2800);

/// One process's time with a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tenure {
    pub log: Name,
    /// 0 for who began it; greater for each who took it over.
    pub term: u64,
}

/// What became of the logs that a question was about.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Account {
    /// Open, and nobody answered for them.
    pub missing: Vec<Name>,
    /// In blocks, though somebody answered who has not noticed yet. What that one has may have been taken out since.
    pub ended: Vec<Name>,
    /// There may be others: the bucket had to be listed, and did not answer.
    pub is_unsure: bool,
}

/// Clones are the same.
#[derive(Debug, Clone)]
pub struct Census(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    bucket: Bucket,
    /// They are outdated whenever blocks may have come that nobody will tell of.
    catalogues: Vec<Catalogue>,
    state: Mutex<State>,
    /// Held by who lists; when that was last in vain.
    listing: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct State {
    open: BTreeMap<Name, Open>,
    /// How many listings were begun, and which of them succeeded last, when.
    begun: u64,
    listed: (u64, Option<Instant>),
    /// No listing up to this one is to be believed.
    doubted: Option<u64>,
    /// When it was last [tended](Census::tend).
    awake: Option<Instant>,
    /// Who lost a log notices within [`LIST_EVERY`], and begins another.
    wary_until: Option<Instant>,
    /// What this process answers for.
    here: BTreeSet<Name>,
}

#[derive(Debug)]
struct Open {
    /// The latest in which it was read to its end.
    term: u64,
    /// When somebody last said that they answer for it, or it was found.
    heard: Instant,
    was_answered: bool,
    /// A listing up to this one may have begun before the log did.
    since: u64,
}

impl Census {
    #[must_use]
    pub fn new(bucket: Bucket, catalogues: Vec<Catalogue>) -> Self {
        let state = State {
            doubted: Some(0),
            ..State::default()
        };
        Self(Arc::new(Inner {
            bucket,
            catalogues,
            state: Mutex::new(state),
            listing: tokio::sync::Mutex::default(),
        }))
    }

    #[must_use]
    pub fn bucket(&self) -> &Bucket {
        &self.0.bucket
    }

    /// From now on this process answers for a log, which is open.
    pub fn hold(&self, log: &Name) {
        let mut state = self.0.state.lock();
        let found = Open::found(state.begun);
        state.open.entry(log.clone()).or_insert(found);
        state.here.insert(log.clone());
    }

    /// It does no more: the log has ended, or is another's.
    pub fn let_go(&self, log: &Name) {
        self.heard(std::slice::from_ref(log));
        self.0.state.lock().here.remove(log);
        self.doubt();
    }

    /// The logs that this process answers for.
    #[must_use]
    pub fn held(&self) -> Vec<Name> {
        self.0.state.lock().here.iter().cloned().collect()
    }

    /// Whether a log was open at the last look.
    #[must_use]
    pub fn is_open(&self, log: &Name) -> bool {
        self.0.state.lock().open.contains_key(log)
    }

    /// Whether anybody has said that they answer for a log, since this process knows of it.
    #[must_use]
    pub fn was_answered(&self, log: &Name) -> bool {
        self.0
            .state
            .lock()
            .open
            .get(log)
            .is_some_and(|open| open.was_answered)
    }

    /// Another process says that it answers for these.
    pub fn heard(&self, logs: &[Name]) {
        let mut state = self.0.state.lock();
        for log in logs {
            match state.open.get_mut(log) {
                Some(open) => (open.heard, open.was_answered) = (Instant::now(), true),
                None => state.doubted = Some(state.begun),
            }
        }
    }

    /// There may be other logs than are known.
    pub fn doubt(&self) {
        let mut state = self.0.state.lock();
        state.doubted = Some(state.begun);
    }

    /// The open logs of others, the oldest first, and for how long nobody has said that they answer for each.
    #[must_use]
    pub fn elsewhere(&self) -> Vec<(Name, Duration)> {
        let state = self.0.state.lock();
        let others = state
            .open
            .iter()
            .filter(|(log, _)| !state.here.contains(log));
        let mut others: Vec<_> = others
            .map(|(log, open)| (log.clone(), open.heard.elapsed()))
            .collect();
        others.sort_by_key(|(log, _)| log.began);
        others
    }

    /// Lists the bucket if there is a reason, or it is long ago. To be called every second.
    pub async fn tend(&self) {
        let is_due = {
            let mut state = self.0.state.lock();
            state.look_around();
            state.awake = Some(Instant::now());
            state.doubted.is_some() || state.listed.1.is_none_or(|at| at.elapsed() >= LIST_EVERY)
        };
        if is_due {
            self.list().await;
        }
    }

    /// Holds who answered a question against the open logs; each with whether all of its log is read. Ask for blocks after this.
    pub async fn account(&self, answered: &[(Tenure, bool)]) -> Account {
        let logs: BTreeSet<&Name> = answered.iter().map(|(tenure, _)| &tenure.log).collect();
        let is_as_known = {
            let mut state = self.0.state.lock();
            state.look_around();
            let is_wary = state.wary_until.is_some_and(|it| Instant::now() < it);
            !is_wary && state.doubted.is_none() && state.open.keys().eq(logs.iter().copied())
        };
        let is_sure = is_as_known || self.list().await;
        let mut state = self.0.state.lock();
        for (tenure, _) in answered.iter().filter(|(_, is_read)| *is_read) {
            // What its earlier owners stored, the new one does not tell of.
            if let Some(open) = state
                .open
                .get_mut(&tenure.log)
                .filter(|it| it.term < tenure.term)
            {
                open.term = tenure.term;
                self.outdate();
            }
        }
        let missing = state.open.keys().filter(|log| !logs.contains(log));
        let ended = logs
            .iter()
            .filter(|log| is_sure && !state.open.contains_key(log));
        Account {
            is_unsure: !is_sure,
            missing: missing.cloned().collect(),
            ended: ended.map(|log| (*log).clone()).collect(),
        }
    }

    /// Sees to it that the bucket was listed after this call began; all who wait share one listing. False if it does not answer.
    async fn list(&self) -> bool {
        let before = self.0.state.lock().begun;
        let mut failed = self.0.listing.lock().await;
        let number = {
            let mut state = self.0.state.lock();
            if state.listed.0 > before {
                return true;
            }
            if failed.is_some_and(|at| at.elapsed() < PATIENCE) {
                return false;
            }
            state.begun += 1;
            state.begun
        };
        let Ok(Ok(listed)) = timeout(PATIENCE, self.0.bucket.open()).await else {
            *failed = Some(Instant::now());
            return false;
        };
        let mut state = self.0.state.lock();
        let known: Vec<Name> = state.open.keys().cloned().collect();
        state
            .open
            .retain(|log, open| listed.contains(log) || open.since >= number);
        for log in listed {
            state.open.entry(log).or_insert_with(|| Open::found(0));
        }
        // Who doubted may have heard of a log that has ended by now.
        if state.doubted.is_some() || !state.open.keys().eq(&known) {
            self.outdate();
        }
        state.listed = (number, Some(Instant::now()));
        state.doubted = state.doubted.filter(|doubted| *doubted >= number);
        true
    }

    fn outdate(&self) {
        self.0.catalogues.iter().for_each(Catalogue::outdate);
    }
}

impl State {
    /// Finds reasons not to believe what is known.
    fn look_around(&mut self) {
        if self.awake.is_some_and(|at| at.elapsed() >= SILENCE) {
            self.doubted = Some(self.begun);
        }
        for (log, open) in &self.open {
            let is_here = self.here.contains(log);
            let is_unanswered = !is_here && open.heard.elapsed() >= SILENCE + GREET_EVERY;
            if is_unanswered || open.term > 0 {
                self.wary_until = Some(Instant::now() + 2 * LIST_EVERY);
            }
        }
    }
}

impl Open {
    fn found(since: u64) -> Self {
        Self {
            term: 0,
            heard: Instant::now(),
            was_answered: false,
            since,
        }
    }
}
