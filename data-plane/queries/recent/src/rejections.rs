//! Records the spans that this process has recently rejected, so that queries can explain missing spans.
//!
//! The IDs of rejected traces are saved in a file, so that they survive a restart. The counts by minute are only in
//! memory; the control plane keeps the long-term totals.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use takt_follower::ViewHandle;
use takt_kit::{Clock, Tasks};
use takt_model::{TenantId, TraceId, UnixNano};

const HOUR_MINUTES: u64 = 60;
/// Maximum number of tenants with rejection counts. At this limit, a new tenant replaces the tenant that has gone
/// longest without a rejection.
const MAX_TENANTS: usize = 256;
/// Maximum number of traces that are recorded for one request.
pub const MAX_TRACES_PER_REQUEST: usize = 2048;
/// Maximum number of rejected trace IDs that are remembered for all tenants together. Each tenant's own overhead counts
/// as `TENANT_WEIGHT` IDs. Above this limit, the tenants with the most IDs lose the older half of them.
const MAX_TRACES: usize = 200_000;
const TENANT_WEIGHT: usize = 8;
const RETENTION: Duration = Duration::from_hours(24);
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// Records rejected spans by tenant and by trace. Clones share the state.
#[derive(Debug, Clone, Default)]
pub struct RejectedSpanLog(Arc<Mutex<RejectedSpanLogState>>);

/// The amount of rejected data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RejectionCounts {
    /// Number of spans, except those of `uncounted_requests`.
    pub spans: u64,
    pub bytes: u64,
    /// Number of requests that were rejected as a whole.
    pub requests: u64,
    /// Whether `spans` includes an estimate for requests that were rejected unread.
    pub is_estimated: bool,
    /// Number of requests whose spans could be neither counted nor estimated.
    pub uncounted_requests: u64,
    pub last_rejected_at: UnixNano,
}

impl RejectionCounts {
    pub fn add(&mut self, other: Self) {
        self.spans = self.spans.saturating_add(other.spans);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.requests = self.requests.saturating_add(other.requests);
        self.is_estimated |= other.is_estimated;
        self.uncounted_requests = self
            .uncounted_requests
            .saturating_add(other.uncounted_requests);
        self.last_rejected_at = self.last_rejected_at.max(other.last_rejected_at);
    }
}

/// Maps the minute since the Unix epoch and the rejection reason to the counts.
type CountsByMinute = BTreeMap<(u64, String), RejectionCounts>;

#[derive(Debug, Default)]
struct RejectedSpanLogState {
    sums: BTreeMap<TenantId, CountsByMinute>,
    traces: BTreeMap<TenantId, HashMap<TraceId, TraceRejection>>,
    count: usize,
    /// The distinct reasons. A `TraceRejection` refers to one by its index.
    reasons: Vec<String>,
    is_unsaved: bool,
}

#[derive(Debug, Clone, Copy)]
struct TraceRejection {
    /// Seconds since the Unix epoch.
    at: u32,
    reason: u16,
}

impl TraceRejection {
    fn time(self) -> UnixNano {
        UnixNano::from_secs(self.at.into())
    }
}

impl RejectedSpanLogState {
    fn record_trace(&mut self, tenant: &TenantId, at: UnixNano, trace: TraceId, reason: &str) {
        let known = self
            .reasons
            .iter()
            .position(|it| it.eq_ignore_ascii_case(reason));
        let reason = known.unwrap_or_else(|| {
            self.reasons.push(reason.to_ascii_lowercase());
            self.reasons.len() - 1
        });
        let rejection = TraceRejection {
            at: at.as_secs().try_into().unwrap_or(u32::MAX),
            reason: reason.try_into().unwrap_or_default(),
        };
        let traces = self.traces.entry(tenant.clone()).or_default();
        self.count += usize::from(traces.insert(trace, rejection).is_none());
        self.is_unsaved = true;
        if self.count + TENANT_WEIGHT * self.traces.len() > MAX_TRACES {
            self.evict_older_traces();
        }
    }

    /// Removes the older half of a tenant's recorded traces, starting with the tenant that has the most, until 1/64 of
    /// `MAX_TRACES` is free. Freeing that many at once keeps calls rare, as each call visits every recorded trace.
    fn evict_older_traces(&mut self) {
        let (mut tenants, mut freed) = (Vec::from_iter(self.traces.values_mut()), 0);
        tenants.sort_by_key(|traces| traces.len());
        while freed < MAX_TRACES / 64
            && let Some(traces) = tenants.pop()
        {
            let mut all = Vec::from_iter(std::mem::take(traces));
            all.sort_unstable_by_key(|(_, rejection)| rejection.at);
            let older = all.len().div_ceil(2);
            traces.extend(all.drain(older..));
            freed += older;
        }
        self.retain(|_| true);
    }

    /// Removes the traces for which `keep` returns false.
    fn retain(&mut self, keep: impl Fn(TraceRejection) -> bool) {
        let before = std::mem::take(&mut self.count);
        self.traces.retain(|_, traces| {
            traces.retain(|_, rejection| keep(*rejection));
            traces.shrink_to_fit();
            self.count += traces.len();
            !traces.is_empty()
        });
        self.is_unsaved |= self.count < before;
    }
}

impl RejectedSpanLog {
    pub fn record_counts(
        &self,
        tenant: &TenantId,
        now: UnixNano,
        reason: &str,
        counts: RejectionCounts,
    ) {
        let sums = &mut self.0.lock().sums;
        if sums.len() >= MAX_TENANTS && !sums.contains_key(tenant) {
            let oldest = sums.iter().min_by_key(|(_, it)| it.keys().next_back());
            let oldest = oldest.map(|(tenant, _)| tenant.clone());
            sums.retain(|tenant, _| Some(tenant) != oldest.as_ref());
        }
        let minutes = sums.entry(tenant.clone()).or_default();
        minutes.retain(|(at, _), _| at.abs_diff(unix_minute(now)) < HOUR_MINUTES);
        let sum = minutes
            .entry((unix_minute(now), reason.to_owned()))
            .or_default();
        sum.add(RejectionCounts {
            last_rejected_at: now,
            ..counts
        });
    }

    pub fn record_traces(
        &self,
        tenant: &TenantId,
        now: UnixNano,
        traces: impl IntoIterator<Item = (TraceId, &'static str)>,
    ) {
        let mut all = self.0.lock();
        for (trace, reason) in traces {
            all.record_trace(tenant, now, trace, reason);
        }
    }

    /// Returns a tenant's rejections in the last hour, by reason.
    #[must_use]
    pub fn last_hour_counts(
        &self,
        tenant: &TenantId,
        now: UnixNano,
    ) -> BTreeMap<String, RejectionCounts> {
        let state = self.0.lock();
        let minutes = state.sums.get(tenant);
        minutes.map_or_else(BTreeMap::new, |minutes| sum_last_hour(minutes, now))
    }

    /// Returns all rejections in the last hour, by tenant and reason.
    #[must_use]
    pub fn last_hour_by_tenant(
        &self,
        now: UnixNano,
    ) -> BTreeMap<TenantId, BTreeMap<String, RejectionCounts>> {
        let state = self.0.lock();
        let tenants = state.sums.iter();
        tenants
            .map(|(tenant, minutes)| (tenant.clone(), sum_last_hour(minutes, now)))
            .filter(|(_, sums)| !sums.is_empty())
            .collect()
    }

    /// Returns when and why spans of a trace were last rejected. A request that was rejected before its trace IDs were
    /// read leaves no entry.
    #[must_use]
    pub fn last_rejection(&self, tenant: &TenantId, trace: TraceId) -> Option<(UnixNano, String)> {
        let all = self.0.lock();
        let rejection = all.traces.get(tenant)?.get(&trace)?;
        Some((
            rejection.time(),
            all.reasons[usize::from(rejection.reason)].clone(),
        ))
    }

    /// Loads the IDs of the rejected traces that were saved at `path` before the last restart. If loading fails,
    /// queries report those traces as unknown instead of rejected.
    pub fn load(&self, path: &Path) {
        let read = || -> io::Result<()> {
            let (mut all, mut result) = (self.0.lock(), Ok(()));
            for line in BufReader::new(std::fs::File::open(path)?).split(b'\n') {
                match parse_saved_rejection(&String::from_utf8_lossy(&line?)) {
                    Some((tenant, at, trace, reason)) => {
                        all.record_trace(&tenant, at, trace, reason)
                    }
                    None => result = Err(io::ErrorKind::InvalidData.into()),
                }
            }
            result
        };
        if let Err(error) = read()
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, path = %path.display(), "cannot read the saved list of rejected traces; trace lookups will not show that these traces were rejected");
        }
    }

    /// Saves the rejected traces periodically and when `tasks` stop. Before each save, removes expired traces and those
    /// of deleted tenants.
    ///
    /// # Errors
    /// Never fails. A failed save is retried.
    pub async fn save_periodically(
        self,
        path: PathBuf,
        (view, clock): (ViewHandle, Arc<dyn Clock>),
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        loop {
            let is_last = tokio::time::timeout(SAVE_EVERY, tasks.stopped())
                .await
                .is_ok();
            let (this, path, view) = (self.clone(), path.clone(), view.load());
            let since = clock.now().minus(RETENTION);
            let save = move || {
                this.save(&path, since, |tenant| {
                    view.ensure_tenant_may_read(tenant).is_err()
                })
            };
            if let Err(error) = takt_kit::blocking(save).await {
                self.0.lock().is_unsaved = true;
                tracing::warn!(%error, "cannot save the list of rejected traces; a restart would lose it");
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Forgets the traces of deleted tenants and those rejected before `since`. Then, if there are unsaved changes,
    /// writes the file with one line for each trace: the time in seconds, the ID, the reason and the tenant.
    fn save(
        &self,
        path: &Path,
        since: UnixNano,
        is_deleted: impl Fn(&TenantId) -> bool,
    ) -> io::Result<()> {
        let (tenants, reasons) = {
            let mut all = self.0.lock();
            all.traces.retain(|tenant, _| !is_deleted(tenant));
            all.retain(|rejection| rejection.time() >= since);
            if !std::mem::take(&mut all.is_unsaved) {
                return Ok(());
            }
            (all.traces.clone(), all.reasons.clone())
        };
        takt_kit::file::replace_atomically(path, |file| {
            let mut file = BufWriter::new(file);
            for (tenant, traces) in &tenants {
                for (trace, TraceRejection { at, reason }) in traces {
                    writeln!(
                        file,
                        "{at} {trace} {} {tenant}",
                        reasons[usize::from(*reason)]
                    )?;
                }
            }
            file.flush()
        })
    }
}

fn sum_last_hour(minutes: &CountsByMinute, now: UnixNano) -> BTreeMap<String, RejectionCounts> {
    let mut sums = BTreeMap::<String, RejectionCounts>::new();
    for ((minute, reason), counts) in minutes {
        if minute.abs_diff(unix_minute(now)) < HOUR_MINUTES {
            sums.entry(reason.clone()).or_default().add(*counts);
        }
    }
    sums
}

fn parse_saved_rejection(line: &str) -> Option<(TenantId, UnixNano, TraceId, &str)> {
    let [at, trace, reason, tenant] = Vec::from_iter(line.splitn(4, ' '))[..] else {
        return None;
    };
    let at = UnixNano::from_secs(at.parse::<u32>().ok()?.into());
    Some((
        TenantId::new(tenant).ok()?,
        at,
        TraceId::parse(trace).ok()?,
        reason,
    ))
}

fn unix_minute(at: UnixNano) -> u64 {
    at.as_secs() / 60
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_is_summed_and_a_flood_makes_only_its_own_tenant_forget() {
        let (rejections, at) = (RejectedSpanLog::default(), UnixNano::from_secs);
        let [quiet, loud] = ["quiet", "loud"].map(|name| TenantId::new(name).unwrap());
        let one_span = RejectionCounts {
            spans: 1,
            bytes: 10,
            ..RejectionCounts::default()
        };
        for second in [0, 60, 61, 3000] {
            rejections.record_counts(&quiet, at(second), "why", one_span);
        }
        let sum = rejections.last_hour_counts(&quiet, at(3600))["why"];
        assert_eq!(
            (sum.spans, sum.bytes, sum.last_rejected_at),
            (3, 30, at(3000))
        );
        let id = |number: usize| TraceId((number as u128 + 1).to_be_bytes());
        rejections.record_traces(&quiet, at(1), [(id(0), "WHY")]);
        for number in 0..2 * MAX_TRACES {
            rejections.record_traces(&loud, at(number as u64), [(id(number), "OTHER")]);
        }
        for other in (0..2 * MAX_TENANTS).map(|it| TenantId::new(&it.to_string()).unwrap()) {
            rejections.record_counts(&other, at(4000), "why", one_span);
            rejections.record_traces(&other, at(4000), [(id(0), "WHY")]);
        }
        assert_eq!(
            rejections.last_rejection(&quiet, id(0)),
            Some((at(1), "why".into()))
        );
        assert_eq!(rejections.last_rejection(&loud, id(0)), None);
        let last = 2 * MAX_TRACES - MAX_TRACES / 3..2 * MAX_TRACES;
        assert!(
            last.map(id)
                .all(|id| rejections.last_rejection(&loud, id).is_some())
        );
    }

    #[test]
    fn the_next_run_knows_all_but_what_is_old_or_of_a_deleted_tenant() {
        let (dir, at) = (tempfile::tempdir().unwrap(), UnixNano::from_secs);
        let (before, after, path) = (
            RejectedSpanLog::default(),
            RejectedSpanLog::default(),
            dir.path().join("f"),
        );
        let [stays, goes] = ["stays", "goes"].map(|name| TenantId::new(name).unwrap());
        let all = [(&stays, 9, 1), (&stays, 10, 2), (&goes, 10, 3)];
        for (tenant, second, id) in all {
            before.record_traces(tenant, at(second), [(TraceId([id; 16]), "WHY")]);
        }
        before
            .save(&path, at(10), |tenant| *tenant == goes)
            .unwrap();
        let damaged = [b"\xff\n".to_vec(), std::fs::read(&path).unwrap()];
        std::fs::write(&path, damaged.concat()).unwrap();
        after.load(&path);
        let known = all.map(|(tenant, _, id)| after.last_rejection(tenant, TraceId([id; 16])));
        assert_eq!(known, [None, Some((at(10), "why".into())), None]);
    }
}
