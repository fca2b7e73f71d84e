//! The owner's work: the rounds of detection, and every change of a tenant's records.
//!
//! A change reads the stored records first, because another process may have owned the tenant
//! meanwhile. A tenant without incidents therefore needs one read, and no writes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use takt_analysis::{Findings, IncidentDetector, IncidentRecords};
use takt_follower::TenantState;
use takt_kit::Problem;
use takt_lifecycle::Generation;
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_query::{QueryError, QueryResponse, RequestContext};
use tokio::time::{Instant, sleep, timeout};

use crate::Incidents;
use crate::coverage::{Coverage, cell_start};
use crate::owner::Snapshot;
use crate::redaction::Removal;
use crate::reports::MAX_AGE_INTERVALS;
use crate::store::{RecordError, RecordWriter};

/// The time that each round examines.
pub(crate) const WINDOW: Duration = Duration::from_hours(1);
/// The time for which the owner keeps results in memory.
const REMEMBERED: Duration = Duration::from_hours(48);
const MAX_MINOR_CHANGES: usize = 50;
/// A tenant without spans is examined for this long if it has open records, so that they can end.
const MAX_IDLE: Duration = Duration::from_hours(2);
const ROUND_TIMEOUT: Duration = Duration::from_mins(2);
/// How long a round waits for spans that were acknowledged before it.
const JOURNAL_WAIT: Duration = Duration::from_secs(2);
/// After each round, detection pauses for this many times as long, so that queries come first.
const PAUSE_FACTOR: u32 = 3;
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// The reason why a round has changed no records.
#[derive(Debug, thiserror::Error)]
pub enum DetectionError {
    #[error(transparent)]
    Query(#[from] QueryError),
    #[error("the counts are partial: {0}")]
    Partial(String),
    #[error(transparent)]
    Records(#[from] RecordError),
}

/// The state of one tenant at its owner.
#[derive(Debug)]
pub(crate) struct TenantDetection {
    /// Locked during a round, and during any other change of the records.
    recorder: tokio::sync::Mutex<Recorder>,
    /// `None` until the records are loaded.
    snapshot: Mutex<Option<Arc<Snapshot>>>,
    /// The last time at which the tenant received spans, or at which this state was created.
    active_at: Mutex<Instant>,
    /// Whether an alerting rule has run a round since the last scheduled one.
    has_run_for_rule: AtomicBool,
    failures: Mutex<Failures>,
}

/// The scheduled rounds that have failed since the last complete round.
#[derive(Debug, Default)]
struct Failures {
    rounds: u32,
    last_error: String,
}

#[derive(Debug, Default)]
struct Recorder {
    detector: IncidentDetector,
    writer: RecordWriter,
    /// A generation of the tenant that had begun before `detector` read its first span.
    generation: Generation,
}

impl TenantDetection {
    fn new() -> Self {
        Self {
            recorder: tokio::sync::Mutex::default(),
            snapshot: Mutex::default(),
            active_at: Mutex::new(Instant::now()),
            has_run_for_rule: AtomicBool::new(false),
            failures: Mutex::default(),
        }
    }

    fn add_failure(&self, error: &DetectionError) {
        let mut failures = self.failures.lock();
        failures.rounds = failures.rounds.saturating_add(1);
        failures.last_error = error.to_string();
    }

    fn snapshot(&self) -> Option<Arc<Snapshot>> {
        self.snapshot.lock().clone()
    }

    fn publish(&self, snapshot: Snapshot) {
        *self.snapshot.lock() = Some(Arc::new(snapshot));
    }

    /// Discards the results and explanations of earlier rounds.
    fn reset(&self, recorder: &mut Recorder) {
        recorder.detector = IncidentDetector::default();
        *self.snapshot.lock() = None;
    }

    /// Removes the span data of the incidents and minor changes whose start `has_expired`.
    pub(crate) async fn expire(&self, has_expired: impl Fn(u64) -> bool) {
        let without_expired = || {
            let before = self.snapshot()?;
            let mut after = Snapshot::clone(&before);
            after.records.expire(&has_expired);
            after.minor_changes.retain(|it| !has_expired(it.start));
            let has_changed =
                after.records != before.records || after.minor_changes != before.minor_changes;
            has_changed.then_some(after)
        };
        // Wait for a running round only if there is something to remove.
        if without_expired().is_none() {
            return;
        }

        let mut recorder = self.recorder.lock().await;
        if let Some(snapshot) = without_expired() {
            recorder.detector = IncidentDetector::default();
            self.publish(snapshot);
        }
    }
}

impl Incidents {
    /// Runs one round for each of this process's tenants that is `active`, or has open records that
    /// can end without spans.
    pub async fn examine_tenants(&self, active: &BTreeSet<TenantId>) {
        let context = RequestContext::new(&self.0.executor)
            .without_billing()
            .with_journal_wait(JOURNAL_WAIT);

        for (tenant, state) in self.list_due_tenants(active) {
            if state.has_run_for_rule.swap(false, Ordering::Relaxed) || !self.is_owner(&tenant) {
                continue;
            }
            let began = Instant::now();
            let round = self.run_round(&context, &tenant, &state, self.0.executor.now());
            let result = timeout(ROUND_TIMEOUT, Box::pin(round)).await;
            let result = result.unwrap_or(Err(QueryError::TimedOut.into()));
            if let Err(error) = &result {
                state.add_failure(error);
            }
            match result {
                Ok(()) => {}
                // The queries of users report missing data, and its cause has its own log entry.
                Err(error @ DetectionError::Partial(_)) => {
                    tracing::debug!(%tenant, %error, "skipped a round of incident detection");
                }
                Err(error) => {
                    tracing::warn!(%tenant, %error, "cannot detect a tenant's incidents; retrying later");
                }
            }
            sleep((began.elapsed() * PAUSE_FACTOR).min(MAX_PAUSE)).await;
        }
    }

    /// Returns a problem if the rounds of a tenant have failed for so long that its records are
    /// out of date.
    #[must_use]
    pub fn problem(&self) -> Option<Problem> {
        let tenants = self.0.tenants.lock();
        let mut failing = tenants.iter().filter_map(|(tenant, state)| {
            let failures = state.failures.lock();
            (failures.rounds >= MAX_AGE_INTERVALS).then(|| (tenant, failures.last_error.clone()))
        });

        let (tenant, error) = failing.next()?;
        let others = match failing.count() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Some(Problem::warning(
            format!("Incident detection fails for tenant `{tenant}`{others}"),
            format!(
                "Takt records no new incidents and ends none until this is fixed. The last error was: {error}"
            ),
        ))
    }

    /// Also drops the state of the tenants that have another owner, or have long been idle.
    fn list_due_tenants(
        &self,
        active: &BTreeSet<TenantId>,
    ) -> Vec<(TenantId, Arc<TenantDetection>)> {
        for tenant in active.iter().filter(|it| self.is_owner(it)) {
            *self.state_of(tenant).active_at.lock() = Instant::now();
        }

        let mut tenants = self.0.tenants.lock();
        tenants.retain(|tenant, state| {
            let is_in_use = Arc::strong_count(state) > 1;
            let is_recent = state.active_at.lock().elapsed() < MAX_IDLE;
            is_in_use || (is_recent && self.is_owner(tenant) && self.may_record(tenant))
        });
        let due = tenants.iter().filter(|(tenant, state)| {
            active.contains(tenant)
                || state
                    .snapshot()
                    .is_some_and(|it| it.records.can_end_while_idle())
        });
        due.map(|(tenant, state)| (tenant.clone(), Arc::clone(state)))
            .collect()
    }

    /// Runs a round for an alerting rule, unless one has begun since the time `needed`, or another
    /// process owns the tenant.
    ///
    /// # Errors
    /// Fails if the spans cannot be counted completely, or the records cannot be saved.
    pub async fn examine_until(
        &self,
        context: &RequestContext,
        tenant: &TenantId,
        needed: UnixNano,
    ) -> Result<(), DetectionError> {
        if !self.0.settings.is_enabled || !self.is_owner(tenant) {
            return Ok(());
        }
        let state = self.state_of(tenant);
        *state.active_at.lock() = Instant::now();
        Box::pin(self.run_round(context, tenant, &state, needed)).await?;
        state.has_run_for_rule.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn state_of(&self, tenant: &TenantId) -> Arc<TenantDetection> {
        let mut tenants = self.0.tenants.lock();
        let state = tenants.entry(tenant.clone());
        Arc::clone(state.or_insert_with(|| Arc::new(TenantDetection::new())))
    }

    /// Whether the tenant still exists. A purge must not be followed by new records.
    fn may_record(&self, tenant: &TenantId) -> bool {
        let view = self.0.executor.view();
        let state = view.tenants.get(tenant).map(|it| it.state);
        !matches!(state, Some(TenantState::Deleting | TenantState::Deleted))
    }

    async fn run_round(
        &self,
        context: &RequestContext,
        tenant: &TenantId,
        state: &TenantDetection,
        needed: UnixNano,
    ) -> Result<(), DetectionError> {
        let mut recorder = state.recorder.lock().await;
        if state.snapshot().is_some_and(|it| it.examined_at >= needed) {
            return Ok(());
        }

        self.0.metrics.rounds.inc();
        let mut result = Box::pin(self.examine(context, tenant, state, &mut recorder)).await;
        if let Err(DetectionError::Records(RecordError::Redacted(generation))) = result {
            recorder.generation = generation;
            state.reset(&mut recorder);
            self.0.metrics.rounds.inc();
            result = Box::pin(self.examine(context, tenant, state, &mut recorder)).await;
        }
        if result.is_err() {
            self.0.metrics.failures.inc();
        } else {
            *state.failures.lock() = Failures::default();
        }
        result
    }

    async fn examine(
        &self,
        context: &RequestContext,
        tenant: &TenantId,
        state: &TenantDetection,
        recorder: &mut Recorder,
    ) -> Result<(), DetectionError> {
        let mut snapshot = Arc::unwrap_or_clone(self.load_snapshot(tenant, state).await?);
        let now = self.0.executor.now();
        let window = TimeRange {
            start: cell_start(now.minus(WINDOW)),
            end: now,
        };

        // Count first, so that spans which arrive during the round do not count as examined.
        let coverage = Coverage::of_round(context, tenant, window).await?;
        let records = snapshot.records.clone();
        let examined = recorder.detector.examine(context, tenant, window, records);
        let QueryResponse {
            message,
            partial_reasons,
            warnings,
            ..
        } = Box::pin(examined).await?;
        let Some(findings) = message else {
            return Err(DetectionError::Partial(partial_reasons.join("; ")));
        };

        snapshot.since = now.minus(REMEMBERED).as_secs();
        snapshot.records = self.record(recorder, tenant, &snapshot, &findings).await?;
        snapshot.examined_at = now;
        // Without counts, readers take the window's new spans for unexamined.
        if let Some(coverage) = coverage {
            snapshot.coverage.extend(coverage, snapshot.since);
        }
        snapshot.partial_reasons = partial_reasons;
        snapshot.warnings = warnings;
        snapshot.services = findings.services;

        let earlier = snapshot.since..=window.start.as_secs();
        let minor_changes = snapshot.minor_changes.into_iter();
        let ended = minor_changes.filter(|it| it.end.is_some_and(|end| earlier.contains(&end)));
        let minor_changes = findings.minor_changes.into_iter().chain(ended);
        snapshot.minor_changes = minor_changes.take(MAX_MINOR_CHANGES).collect();
        state.publish(snapshot);
        Ok(())
    }

    /// Saves the records if the findings change them. Returns the recent ones.
    async fn record(
        &self,
        recorder: &mut Recorder,
        tenant: &TenantId,
        snapshot: &Snapshot,
        findings: &Findings,
    ) -> Result<IncidentRecords, RecordError> {
        let mut records = snapshot.records.clone();
        records.apply(findings);
        // During a failover, another process may have accepted an open record.
        let has_open_record = records.incidents().any(|it| it.end.is_none());
        if records == snapshot.records && !has_open_record {
            return Ok(records.since(snapshot.since));
        }

        let apply = |stored: &mut IncidentRecords| {
            let may_write = self.is_owner(tenant) && self.may_record(tenant);
            if may_write {
                stored.apply(findings);
            }
            may_write
        };
        let generation = Some(recorder.generation);
        let writer = &mut recorder.writer;
        let updated = writer.update_in(generation, &self.0.store, tenant, apply);
        let (stored, is_applied) = updated.await?;
        let current = if is_applied { stored } else { records };
        Ok(current.since(snapshot.since))
    }

    /// The caller must have locked the tenant's recorder.
    async fn load_snapshot(
        &self,
        tenant: &TenantId,
        state: &TenantDetection,
    ) -> Result<Arc<Snapshot>, RecordError> {
        if let Some(snapshot) = state.snapshot() {
            return Ok(snapshot);
        }
        let snapshot = Arc::new(self.read_snapshot(tenant).await?);
        *state.snapshot.lock() = Some(Arc::clone(&snapshot));
        Ok(snapshot)
    }

    async fn read_snapshot(&self, tenant: &TenantId) -> Result<Snapshot, RecordError> {
        let since = self.0.executor.now().minus(REMEMBERED).as_secs();
        Ok(Snapshot {
            since,
            records: self.0.store.load(tenant).await?.since(since),
            ..Snapshot::default()
        })
    }

    pub(crate) async fn local_snapshot(
        &self,
        tenant: &TenantId,
    ) -> Result<Arc<Snapshot>, RecordError> {
        let state = self.0.tenants.lock().get(tenant).cloned();
        if let Some(snapshot) = state.and_then(|it| it.snapshot()) {
            return Ok(snapshot);
        }

        let snapshot = self.read_snapshot(tenant).await?;
        // The tenant may have stopped sending spans before this process became its owner.
        if snapshot.records.can_end_while_idle() {
            let state = self.state_of(tenant);
            if let Ok(_recorder) = state.recorder.try_lock() {
                return self.load_snapshot(tenant, &state).await;
            }
        }
        Ok(Arc::new(snapshot))
    }

    /// Applies a user's change to the stored records and to the snapshot.
    pub(crate) async fn change_here<T>(
        &self,
        tenant: &TenantId,
        change: impl Fn(&mut IncidentRecords) -> T,
    ) -> Result<T, RecordError> {
        let state = self.state_of(tenant);
        let writer = &mut state.recorder.lock().await.writer;
        let mut snapshot = Arc::unwrap_or_clone(self.load_snapshot(tenant, &state).await?);

        let (stored, result) = writer.update(&self.0.store, tenant, change).await?;
        snapshot.records = stored.since(snapshot.since);
        state.publish(snapshot);
        Ok(result)
    }

    pub(crate) async fn remove_here(
        &self,
        tenant: &TenantId,
        removal: &Removal,
    ) -> Result<(), RecordError> {
        let state = self.state_of(tenant);
        let writer = &mut state.recorder.lock().await.writer;

        *state.snapshot.lock() = None;
        let remove = |stored: &mut IncidentRecords| removal.apply(stored);
        writer.update(&self.0.store, tenant, remove).await?;
        Ok(())
    }

    /// Waits for the tenant's running round and write, and discards its results and explanations.
    pub(crate) async fn forget(&self, tenant: &TenantId) -> Result<(), RecordError> {
        let state = self.0.tenants.lock().get(tenant).cloned();
        if let Some(state) = state {
            let mut recorder = state.recorder.lock().await;
            state.reset(&mut recorder);
            recorder.writer.finish_write().await?;
        }
        Ok(())
    }
}
