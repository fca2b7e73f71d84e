//! Tracks which journals are open in the bucket, and which of them a process claims to serve.
//!
//! A query result is complete if every open journal was queried. If no process serves a journal, there are two cases:
//! the journal has ended and its spans are in blocks, or its spans are missing from the result. Only the bucket shows
//! which case applies. The registry therefore lists the bucket whenever the journals that responded to a query differ
//! from the journals known to be open.
//!
//! The registry can also miss a journal that a process created during a network partition. To keep results complete, a
//! new journal acknowledges no spans for [`LISTING_TTL`], and queries use no listing that is older than that. While
//! queries arrive, the listing is refreshed before it expires. Otherwise the bucket is listed every 30 seconds.
//!
//! Between two listings that are further apart, a journal may have started and ended, and left
//! blocks that no process announces. A slow bucket makes all listings that far apart. The registry
//! then also lists the journals that have ended, so that it need not reload every list of blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use takt_model::journal::{JournalName, LISTING_TTL, Topic};
use takt_store_reader::CatalogueReader;
use tokio::time::{Instant, timeout};

/// Interval at which the open journals in the bucket are listed while there are no queries.
const LIST_EVERY: Duration = Duration::from_secs(30);
/// Timeout for listing the journals in the bucket. It separates a slow bucket from an unavailable one.
const LIST_TIMEOUT: Duration = Duration::from_secs(8);
/// After a failed listing, the delay before the next one. Until a listing succeeds, queries also
/// wait only this long.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// How long after a query the registry keeps refreshing its list of journals frequently, so that the next query need
/// not wait for the bucket.
const READY_FOR: Duration = Duration::from_secs(120);

/// A journal's name, and a number (the *term*) that changes whenever another reader takes the journal over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalEpoch {
    pub log: JournalName,
    /// 0 for the process that created the journal, and higher after each takeover. For a Kafka partition, it changes
    /// each time a reader starts.
    pub term: u64,
}

/// The differences between the journals that responded to a query and the journals that are open in the bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueryJournalCoverage {
    /// Open journals for which no process responded.
    pub missing: Vec<JournalName>,
    /// Journals for which a process responded although they are no longer open in the bucket. Their spans are now in
    /// blocks, and the process's response may contain spans that were since deleted.
    pub ended: Vec<JournalName>,
    /// Whether more journals may be missing, because a necessary listing of the bucket failed.
    pub is_unsure: bool,
}

/// Lists the open journals in the bucket.
#[async_trait]
pub trait JournalLister: std::fmt::Debug + Send + Sync {
    /// Returns the names of the open journals, or `None` if the bucket cannot be listed.
    async fn list(&self) -> Option<BTreeSet<JournalName>>;

    /// Returns the names of the journals that have entries, including those that have ended, or
    /// `None` if they cannot be listed.
    async fn list_written(&self) -> Option<BTreeSet<JournalName>> {
        None
    }
}

/// The registry of a cluster's open journals in the bucket. Clones share their state.
#[derive(Debug, Clone)]
pub struct JournalRegistry(Arc<RegistryInner>);

#[derive(Debug)]
struct RegistryInner {
    journals: Box<dyn JournalLister>,
    /// The cached lists of blocks. The registry marks them as stale when blocks may have been written that no process
    /// will mention in its response to a query.
    catalogues: Vec<CatalogueReader>,
    state: Mutex<RegistryState>,
    /// Locked during a listing.
    listing: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct RegistryState {
    open: BTreeMap<JournalName, OpenJournal>,
    /// How many times the registry has started to list the bucket. Each listing gets the new count as its sequence
    /// number.
    begun: u64,
    listed: (u64, Option<Instant>),
    /// The sequence number of the last bucket listing that is known to be outdated. `None` once a later listing has
    /// succeeded.
    invalidated: Option<u64>,
    /// When the last listing failed, or `None` if it succeeded.
    failed_at: Option<Instant>,
    /// The journals that had ended when the catalogues were last marked as stale.
    ended: BTreeSet<JournalName>,
    /// Journals with entries that the last listing did not show as open. They have either ended,
    /// or started after that listing.
    unlisted: BTreeSet<JournalName>,
    /// The time of the last query.
    last_query: Option<Instant>,
    /// The journals that this process serves.
    local: BTreeSet<JournalName>,
}

#[derive(Debug)]
struct OpenJournal {
    /// For each topic of the journal, the [term](JournalEpoch::term) of the latest owner that has read the whole topic.
    /// A new owner does not report the blocks of earlier owners, so a higher term marks the catalogues as stale.
    terms: BTreeMap<Topic, u64>,
    /// The ID of the standby's snapshot that a query has last read.
    snapshot: Option<u64>,
    /// When a process last claimed to serve the journal, or else when the journal was discovered.
    last_claimed: Instant,
    was_claimed: bool,
    /// Bucket listings up to this sequence number may have started before the journal was created, so their omitting
    /// the journal does not mean that it has ended.
    since: u64,
    /// The start time of the last listing that did not contain the journal.
    absent: Option<Instant>,
}

impl JournalRegistry {
    #[must_use]
    pub fn new(journals: impl JournalLister + 'static, catalogues: Vec<CatalogueReader>) -> Self {
        let state = RegistryState {
            invalidated: Some(0),
            ..RegistryState::default()
        };
        Self(Arc::new(RegistryInner {
            journals: Box::new(journals),
            catalogues,
            state: Mutex::new(state),
            listing: tokio::sync::Mutex::default(),
        }))
    }

    /// Records that a journal is open and that this process serves it.
    pub fn register(&self, log: &JournalName) {
        let mut state = self.0.state.lock();
        let found = OpenJournal::new(state.begun);
        state.open.entry(log.clone()).or_insert(found);
        state.local.insert(log.clone());
    }

    /// Records that this process no longer serves a journal, because the journal has ended or was taken over.
    pub fn unregister(&self, log: &JournalName) {
        self.record_served_by_peer(std::slice::from_ref(log));
        self.0.state.lock().local.remove(log);
        self.invalidate();
    }

    /// Returns the journals that this process serves.
    #[must_use]
    pub fn local_journals(&self) -> Vec<JournalName> {
        self.0.state.lock().local.iter().cloned().collect()
    }

    /// Returns whether a journal is open, as far as this process knows.
    #[must_use]
    pub fn is_open(&self, log: &JournalName) -> bool {
        self.0.state.lock().open.contains_key(log)
    }

    /// Returns whether any process has claimed to serve a journal since this process discovered it.
    #[must_use]
    pub fn was_ever_claimed(&self, log: &JournalName) -> bool {
        self.0
            .state
            .lock()
            .open
            .get(log)
            .is_some_and(|open| open.was_claimed)
    }

    /// Records that another process claims to serve the journals `logs`. If one of them is not known to be open, marks
    /// the cached list of open journals as outdated.
    pub fn record_served_by_peer(&self, logs: &[JournalName]) {
        let mut state = self.0.state.lock();
        for log in logs {
            match state.open.get_mut(log) {
                Some(open) => (open.last_claimed, open.was_claimed) = (Instant::now(), true),
                None => state.invalidated = Some(state.begun),
            }
        }
    }

    /// Marks the cached list of open journals as outdated, so that the bucket is listed again.
    pub fn invalidate(&self) {
        let mut state = self.0.state.lock();
        state.invalidated = Some(state.begun);
    }

    /// Returns the open journals that this process does not serve, oldest first. Each comes with the time since a
    /// process last claimed to serve it, or since its discovery if no process has.
    #[must_use]
    pub fn remote_journals(&self) -> Vec<(JournalName, Duration)> {
        let state = self.0.state.lock();
        let others = state
            .open
            .iter()
            .filter(|(log, _)| !state.local.contains(log));
        let mut others: Vec<_> = others
            .map(|(log, open)| (log.clone(), open.last_claimed.elapsed()))
            .collect();
        others.sort_by_key(|(log, _)| log.started_ms);
        others
    }

    /// Reads the list of open journals from the bucket, if the cached list is outdated or too old. Call this every
    /// second.
    pub async fn refresh_if_due(&self) {
        let max_age = match self.0.state.lock().last_query {
            Some(at) if at.elapsed() < READY_FOR => LISTING_TTL / 2,
            Some(_) | None => LIST_EVERY,
        };
        let now = Instant::now();
        self.list_unless(|state| state.has_listing_newer_than(max_age, now))
            .await;
    }

    /// Records that a query reads a standby's snapshot of a journal. The term identifies the snapshot.
    ///
    /// A snapshot omits the spans that were in blocks when it was taken, and no process announces
    /// those blocks. Call this before listing the query's blocks.
    pub fn record_standby_snapshot(&self, snapshot: &JournalEpoch) {
        let mut state = self.0.state.lock();
        let open = state.open.get_mut(&snapshot.log);
        if open.is_none_or(|open| open.snapshot.replace(snapshot.term) != Some(snapshot.term)) {
            self.invalidate_catalogues();
        }
    }

    /// Returns the open journals that did not respond to a query, and the responding journals that have ended. Each
    /// entry of `answered` is a journal that responded, and whether its process has read all of `topic`.
    ///
    /// This method may mark the catalogues as stale, so call it before listing the query's blocks.
    pub async fn check_query_coverage(
        &self,
        topic: Topic,
        answered: &[(JournalEpoch, bool)],
    ) -> QueryJournalCoverage {
        let logs: BTreeSet<&JournalName> = answered.iter().map(|(tenure, _)| &tenure.log).collect();
        let began = Instant::now();
        let is_failing = {
            let mut state = self.0.state.lock();
            state.last_query = Some(began);
            state.failed_at.is_some()
        };
        // The query needs only the spans that were acknowledged before it began, so a listing does
        // not expire while the query waits for it.
        let listing = self.list_unless(|state| {
            state.has_listing_newer_than(LISTING_TTL, began)
                && state.open.keys().eq(logs.iter().copied())
        });
        let is_sure = match is_failing {
            true => timeout(RETRY_AFTER, listing).await.unwrap_or(false),
            false => listing.await,
        };
        let mut state = self.0.state.lock();
        for (tenure, _) in answered.iter().filter(|(_, is_read)| *is_read) {
            // A new owner does not report the blocks that earlier owners wrote.
            if let Some(open) = state.open.get_mut(&tenure.log)
                && open.terms.get(&topic).unwrap_or(&0) < &tenure.term
            {
                open.terms.insert(topic, tenure.term);
                self.invalidate_catalogues();
            }
        }
        let is_empty =
            |open: &OpenJournal| open.absent.is_some_and(|at| at.elapsed() < LISTING_TTL);
        let unasked = state.open.iter().filter(|(log, _)| !logs.contains(log));
        let missing = unasked.filter(|(_, open)| !is_empty(open));
        let ended = logs
            .iter()
            .filter(|log| is_sure && !state.open.contains_key(log));
        QueryJournalCoverage {
            is_unsure: !is_sure,
            missing: missing.map(|(log, _)| log.clone()).collect(),
            ended: ended.map(|log| (*log).clone()).collect(),
        }
    }

    /// Updates the open journals from a listing of the bucket that starts after this call, unless an earlier listing
    /// `is_sufficient`. Concurrent callers share one listing. Returns `false` if the listing fails, or if another one
    /// has just failed.
    async fn list_unless(&self, is_sufficient: impl Fn(&RegistryState) -> bool) -> bool {
        let before = {
            let state = self.0.state.lock();
            if is_sufficient(&state) {
                return true;
            }
            state.begun
        };
        let _listing = self.0.listing.lock().await;
        let number = {
            let mut state = self.0.state.lock();
            if state.listed.0 > before || is_sufficient(&state) {
                return true;
            }
            if state.failed_at.is_some_and(|at| at.elapsed() < RETRY_AFTER) {
                return false;
            }
            state.begun += 1;
            state.begun
        };
        self.list(number).await
    }

    /// Makes the listing with the sequence number `number`, and returns whether it has succeeded.
    async fn list(&self, number: u64) -> bool {
        let began = Instant::now();
        let Ok(Some(listed)) = timeout(LIST_TIMEOUT, self.0.journals.list()).await else {
            self.0.state.lock().failed_at = Some(Instant::now());
            return false;
        };
        // Between two listings that are far apart, a journal may have started and ended unnoticed.
        let previous = self.0.state.lock().listed.1;
        let has_gap = previous.is_none_or(|at| at.elapsed() >= LISTING_TTL);
        let mut written = None;
        if has_gap {
            let listing = timeout(LIST_TIMEOUT, self.0.journals.list_written());
            written = listing.await.ok().flatten();
        }

        let mut state = self.0.state.lock();
        let has_changed = state.update_open_journals(number, listed);
        let may_have_missed = written.map_or(has_gap, |it| state.update_written_journals(it));
        if has_changed || may_have_missed || state.invalidated.is_some() {
            self.invalidate_catalogues();
        }
        state.listed = (number, Some(began));
        state.failed_at = None;
        state.invalidated = state.invalidated.filter(|doubted| *doubted >= number);
        true
    }

    fn invalidate_catalogues(&self) {
        self.0
            .catalogues
            .iter()
            .for_each(CatalogueReader::mark_all_stale);
    }
}

impl RegistryState {
    /// Returns whether the last listing started less than `age` before `time`, and has not been
    /// invalidated.
    fn has_listing_newer_than(&self, age: Duration, time: Instant) -> bool {
        self.invalidated.is_none() && self.listed.1.is_some_and(|at| time < at + age)
    }

    /// Applies the listing with the sequence number `number`. Returns whether a journal has started
    /// or ended.
    fn update_open_journals(&mut self, number: u64, listed: BTreeSet<JournalName>) -> bool {
        let known: Vec<JournalName> = self.open.keys().cloned().collect();
        self.open
            .retain(|log, open| listed.contains(log) || open.since >= number);
        for log in listed {
            let found = OpenJournal {
                absent: self.listed.1,
                ..OpenJournal::new(0)
            };
            self.open.entry(log).or_insert(found);
        }
        let has_changed = !self.unlisted.is_empty() || !self.open.keys().eq(&known);

        let earlier = known.into_iter().chain(std::mem::take(&mut self.unlisted));
        self.ended
            .extend(earlier.filter(|log| !self.open.contains_key(log)));
        has_changed
    }

    /// Applies a listing of the journals that have entries. Returns whether one of them is unknown.
    fn update_written_journals(&mut self, mut written: BTreeSet<JournalName>) -> bool {
        self.ended.retain(|log| written.contains(log));
        written.retain(|log| !self.open.contains_key(log) && !self.ended.contains(log));
        self.unlisted = written;
        !self.unlisted.is_empty()
    }
}

impl OpenJournal {
    fn new(since: u64) -> Self {
        Self {
            terms: BTreeMap::new(),
            snapshot: None,
            last_claimed: Instant::now(),
            was_claimed: false,
            since,
            absent: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// A bucket without journals that responds after a delay.
    #[derive(Debug)]
    struct SlowBucket(Duration);

    #[async_trait]
    impl JournalLister for SlowBucket {
        async fn list(&self) -> Option<BTreeSet<JournalName>> {
            sleep(self.0).await;
            Some(BTreeSet::new())
        }
    }

    async fn is_sure(registry: &JournalRegistry) -> bool {
        let coverage = registry.check_query_coverage(Topic::SPANS, &[]).await;
        !coverage.is_unsure
    }

    fn journals(nodes: &[&str]) -> BTreeSet<JournalName> {
        let name = |node: &&str| format!("{node}.1.0").parse().unwrap();
        nodes.iter().map(name).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_listing_may_take_longer_than_it_is_valid() {
        let registry = JournalRegistry::new(SlowBucket(2 * LISTING_TTL), Vec::new());
        assert!(is_sure(&registry).await);
        assert!(is_sure(&registry).await);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_first_query_waits_long_for_a_hanging_bucket() {
        let registry = JournalRegistry::new(SlowBucket(Duration::from_hours(1)), Vec::new());
        for wait in [LIST_TIMEOUT, RETRY_AFTER, RETRY_AFTER] {
            let began = Instant::now();
            assert!(!is_sure(&registry).await);
            assert_eq!(began.elapsed(), wait);
            sleep(RETRY_AFTER).await;
        }
    }

    #[test]
    fn a_journal_that_no_listing_showed_as_open_counts_as_a_change() {
        let mut state = RegistryState::default();
        assert!(state.update_open_journals(1, journals(&["a", "b"])));
        assert!(state.update_open_journals(2, journals(&["a"])));
        assert!(!state.update_written_journals(journals(&["a", "b"])));

        // The new journal may still be open, so it counts once more.
        assert!(state.update_written_journals(journals(&["a", "b", "c"])));
        assert!(state.update_open_journals(3, journals(&["a"])));
        assert!(!state.update_written_journals(journals(&["a", "b", "c"])));
        assert!(!state.update_open_journals(4, journals(&["a"])));
    }
}
