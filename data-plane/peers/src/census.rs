//! Which logs are open, as the bucket says, and who answers for each, as they say.
//!
//! An answer is whole if every open log was asked. A log that nobody answers for has ended, and is in blocks, or is missing: only the bucket
//! can tell which, so it is listed whenever those who answer are not exactly those known to be open.
//!
//! A log may also be unknown, of a process that began it while cut off. It acknowledges nothing for [`LISTING_HOLDS`], and no listing is believed
//! for longer. While questions come, the next one is there before that; otherwise the bucket is asked every half minute.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use takt_model::journal::{LISTING_HOLDS, Name, Topic};
use takt_store_reader::CatalogueReader;
use tokio::time::{Instant, timeout};

/// How often the bucket is listed without a reason.
const LIST_EVERY: Duration = Duration::from_secs(30);
/// How long a question waits for that, and for how long none does after it was in vain.
const PATIENCE: Duration = Duration::from_secs(2);

/// For so long after a question the next one finds a listing that holds.
const READY_FOR: Duration = Duration::from_secs(120);

/// One process's time with a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tenure {
    pub log: Name,
    /// 0 for who began it; greater for each who took it over. Of a partition: another each time it is read anew.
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

/// Lists the open journals in the bucket.
#[async_trait]
pub trait OpenJournals: std::fmt::Debug + Send + Sync {
    /// Returns `None` if the request fails.
    async fn list(&self) -> Option<BTreeSet<Name>>;
}

/// Clones are the same.
#[derive(Debug, Clone)]
pub struct Census(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    journals: Box<dyn OpenJournals>,
    /// They are outdated whenever blocks may have come that nobody will tell of.
    catalogues: Vec<CatalogueReader>,
    state: Mutex<State>,
    /// Held by who lists; when that was last in vain.
    listing: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct State {
    open: BTreeMap<Name, Open>,
    /// How many listings were begun, which of them succeeded last, and when that one was.
    begun: u64,
    listed: (u64, Option<Instant>),
    /// No listing up to this one is to be believed.
    doubted: Option<u64>,
    /// When the last question came.
    asked: Option<Instant>,
    /// What this process answers for.
    here: BTreeSet<Name>,
}

#[derive(Debug)]
struct Open {
    /// The latest in which each topic was read to its end: only then is it settled which of its blocks there are.
    terms: BTreeMap<Topic, u64>,
    /// When somebody last said that they answer for it, or it was found.
    heard: Instant,
    was_answered: bool,
    /// A listing up to this one may have begun before the log did.
    since: u64,
    /// When the last listing without it was begun.
    absent: Option<Instant>,
}

impl Census {
    #[must_use]
    pub fn new(journals: impl OpenJournals + 'static, catalogues: Vec<CatalogueReader>) -> Self {
        let state = State {
            doubted: Some(0),
            ..State::default()
        };
        Self(Arc::new(Inner {
            journals: Box::new(journals),
            catalogues,
            state: Mutex::new(state),
            listing: tokio::sync::Mutex::default(),
        }))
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
            let state = self.0.state.lock();
            match state.asked.is_some_and(|at| at.elapsed() < READY_FOR) {
                true => !state.is_newer_than(LISTING_HOLDS / 2),
                false => !state.is_newer_than(LIST_EVERY),
            }
        };
        if is_due {
            self.list().await;
        }
    }

    /// Holds who answered a question against the open logs; each with whether all of `topic` is read. Ask for blocks after this.
    pub async fn account(&self, topic: Topic, answered: &[(Tenure, bool)]) -> Account {
        let logs: BTreeSet<&Name> = answered.iter().map(|(tenure, _)| &tenure.log).collect();
        let is_as_known = {
            let mut state = self.0.state.lock();
            state.asked = Some(Instant::now());
            state.is_newer_than(LISTING_HOLDS) && state.open.keys().eq(logs.iter().copied())
        };
        let is_sure = is_as_known || self.list().await;
        let mut state = self.0.state.lock();
        for (tenure, _) in answered.iter().filter(|(_, is_read)| *is_read) {
            // What its earlier owners stored, the new one does not tell of.
            if let Some(open) = state.open.get_mut(&tenure.log)
                && open.terms.get(&topic).unwrap_or(&0) < &tenure.term
            {
                open.terms.insert(topic, tenure.term);
                self.outdate();
            }
        }
        let is_empty = |open: &Open| open.absent.is_some_and(|at| at.elapsed() < LISTING_HOLDS);
        let unasked = state.open.iter().filter(|(log, _)| !logs.contains(log));
        let missing = unasked.filter(|(_, open)| !is_empty(open));
        let ended = logs
            .iter()
            .filter(|log| is_sure && !state.open.contains_key(log));
        Account {
            is_unsure: !is_sure,
            missing: missing.map(|(log, _)| log.clone()).collect(),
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
        let began = Instant::now();
        let Ok(Some(listed)) = timeout(PATIENCE, self.0.journals.list()).await else {
            *failed = Some(Instant::now());
            return false;
        };
        let mut state = self.0.state.lock();
        let known: Vec<Name> = state.open.keys().cloned().collect();
        state
            .open
            .retain(|log, open| listed.contains(log) || open.since >= number);
        let absent = state.listed.1;
        for log in listed {
            let found = Open {
                absent,
                ..Open::found(0)
            };
            state.open.entry(log).or_insert(found);
        }
        // A log may have begun and ended in between.
        if !state.is_newer_than(LISTING_HOLDS) || !state.open.keys().eq(&known) {
            self.outdate();
        }
        state.listed = (number, Some(began));
        state.doubted = state.doubted.filter(|doubted| *doubted >= number);
        true
    }

    fn outdate(&self) {
        self.0.catalogues.iter().for_each(CatalogueReader::outdate);
    }
}

impl State {
    /// Whether the last listing was begun less long ago, and nothing has put it in doubt.
    fn is_newer_than(&self, age: Duration) -> bool {
        self.doubted.is_none() && self.listed.1.is_some_and(|at| at.elapsed() < age)
    }
}

impl Open {
    fn found(since: u64) -> Self {
        Self {
            terms: BTreeMap::new(),
            heard: Instant::now(),
            was_answered: false,
            since,
            absent: None,
        }
    }
}
