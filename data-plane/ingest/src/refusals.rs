//! What this process has refused lately, for those who miss something. The traces are saved in a file; the ledger has the sums for good.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_follower::ViewHandle;
use takt_kit::{Clock, Tasks};
use takt_model::{TenantId, TraceId, UnixNano};

const HOUR_MINUTES: u64 = 60;
/// Beyond so many tenants, the one is forgotten who was refused longest ago.
const MOST_TENANTS: usize = 256;
/// Of one request, so many traces are noted.
pub(crate) const MOST_TRACES: usize = 2048;
/// Of all tenants; beyond it the one who has most forgets its older half. They take up to 12 MiB.
const MOST_REMEMBERED: usize = 200_000;
const REMEMBERED: Duration = Duration::from_hours(24);
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// Clones are the same.
#[derive(Debug, Clone, Default)]
pub struct Refusals(Arc<Mutex<All>>);

#[derive(Debug, Default)]
struct All {
    tenants: BTreeMap<TenantId, Recent>,
    /// There are few, and traces name them by their places.
    reasons: Vec<String>,
    /// Of all tenants.
    traces: usize,
    is_unsaved: bool,
}

#[derive(Debug, Default)]
struct Recent {
    last: UnixNano,
    /// Spans and bytes, by minute and reason.
    minutes: BTreeMap<(u64, String), (u64, u64)>,
    traces: HashMap<TraceId, Refusal>,
}

#[derive(Debug, Clone, Copy)]
struct Refusal {
    /// Seconds since the Unix epoch.
    at: u32,
    reason: u16,
}

impl Refusal {
    fn at(self) -> UnixNano {
        UnixNano::from_secs(self.at.into())
    }
}

impl All {
    fn of(&mut self, tenant: &TenantId, now: UnixNano) -> &mut Recent {
        if self.tenants.len() >= MOST_TENANTS && !self.tenants.contains_key(tenant) {
            let oldest = self.tenants.iter().min_by_key(|(_, recent)| recent.last);
            let oldest = oldest.map(|(tenant, _)| tenant.clone());
            let gone = oldest.and_then(|tenant| self.tenants.remove(&tenant));
            self.traces -= gone.map_or(0, |recent| recent.traces.len());
        }
        let recent = self.tenants.entry(tenant.clone()).or_default();
        recent.last = recent.last.max(now);
        recent
    }

    fn note(&mut self, tenant: &TenantId, at: UnixNano, trace: TraceId, reason: &str) {
        let known = self
            .reasons
            .iter()
            .position(|it| it.eq_ignore_ascii_case(reason));
        let reason = known.unwrap_or_else(|| {
            self.reasons.push(reason.to_ascii_lowercase());
            self.reasons.len() - 1
        });
        let refusal = Refusal {
            at: at.as_secs().try_into().unwrap_or(u32::MAX),
            reason: reason.try_into().unwrap_or_default(),
        };
        self.traces += usize::from(self.of(tenant, at).traces.insert(trace, refusal).is_none());
        self.is_unsaved = true;
        if self.traces > MOST_REMEMBERED
            && let Some(most) = self.tenants.values_mut().max_by_key(|it| it.traces.len())
        {
            let mut all = Vec::from_iter(std::mem::take(&mut most.traces));
            let half = all.len() / 2;
            all.select_nth_unstable_by_key(half, |(_, refusal)| refusal.at);
            most.traces.extend(all.drain(half..));
            self.traces -= half;
        }
    }

    /// Forgets the other traces.
    fn retain(&mut self, stays: impl Fn(&TenantId, Refusal) -> bool) {
        let before = std::mem::take(&mut self.traces);
        for (tenant, Recent { traces, .. }) in &mut self.tenants {
            traces.retain(|_, refusal| stays(tenant, *refusal));
            traces.shrink_to_fit();
            self.traces += traces.len();
        }
        self.is_unsaved |= self.traces < before;
    }
}

impl Refusals {
    pub(crate) fn count(
        &self,
        tenant: &TenantId,
        now: UnixNano,
        reason: &str,
        (spans, bytes): (u64, u64),
    ) {
        let mut all = self.0.lock();
        let minutes = &mut all.of(tenant, now).minutes;
        minutes.retain(|(at, _), _| at.abs_diff(minute(now)) < HOUR_MINUTES);
        let sum = minutes.entry((minute(now), reason.to_owned())).or_default();
        *sum = (sum.0 + spans, sum.1.saturating_add(bytes));
    }

    pub(crate) fn note(
        &self,
        tenant: &TenantId,
        now: UnixNano,
        traces: impl IntoIterator<Item = (TraceId, &'static str)>,
    ) {
        let mut all = self.0.lock();
        for (trace, reason) in traces {
            all.note(tenant, now, trace, reason);
        }
    }

    /// Spans and bytes by reason. A request that was refused unread counts as one span.
    #[must_use]
    pub fn last_hour(&self, tenant: &TenantId, now: UnixNano) -> BTreeMap<String, (u64, u64)> {
        let (all, mut sums) = (self.0.lock(), BTreeMap::<String, (u64, u64)>::new());
        let minutes = all
            .tenants
            .get(tenant)
            .into_iter()
            .flat_map(|recent| &recent.minutes);
        for ((_, reason), (spans, bytes)) in
            minutes.filter(|((at, _), _)| at.abs_diff(minute(now)) < HOUR_MINUTES)
        {
            let sum = sums.entry(reason.clone()).or_default();
            *sum = (sum.0 + spans, sum.1.saturating_add(*bytes));
        }
        sums
    }

    /// When and why spans of a trace were refused last. Of requests that were refused unread nobody knows the traces.
    #[must_use]
    pub fn of(&self, tenant: &TenantId, trace: TraceId) -> Option<(UnixNano, String)> {
        let all = self.0.lock();
        let refusal = all.tenants.get(tenant)?.traces.get(&trace)?;
        Some((
            refusal.at(),
            all.reasons[usize::from(refusal.reason)].clone(),
        ))
    }

    /// Takes in the traces that an earlier run has saved. Without them, those are unknown instead of refused.
    pub fn load(&self, path: &Path) {
        let read = || -> io::Result<()> {
            let mut all = self.0.lock();
            for line in BufReader::new(std::fs::File::open(path)?).lines() {
                let line = line?;
                let (tenant, at, trace, reason) = parse(&line).ok_or(io::ErrorKind::InvalidData)?;
                all.note(&tenant, at, trace, reason);
            }
            Ok(())
        };
        if let Err(error) = read()
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, path = %path.display(), "of traces that were refused before this start, not all are known");
        }
    }

    /// Until stopped, and then once more, forgets what is old or of deleted tenants, and saves the rest.
    ///
    /// # Errors
    /// Never: it is tried again.
    pub async fn keep(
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
            let since = clock.now().minus(REMEMBERED);
            let save = move || this.save(&path, since, |tenant| view.admit(tenant).is_err());
            if let Err(error) = takt_kit::blocking(save).await {
                self.0.lock().is_unsaved = true;
                tracing::warn!(%error, "which traces were refused is not saved; a restart would forget it");
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// A line for each trace: seconds, id, reason and tenant.
    fn save(
        &self,
        path: &Path,
        since: UnixNano,
        is_gone: impl Fn(&TenantId) -> bool,
    ) -> io::Result<()> {
        let (tenants, reasons) = {
            let mut all = self.0.lock();
            let gone: Vec<_> = all
                .tenants
                .keys()
                .filter(|it| is_gone(it))
                .cloned()
                .collect();
            all.retain(|tenant, refusal| refusal.at() >= since && !gone.contains(tenant));
            if !std::mem::take(&mut all.is_unsaved) {
                return Ok(());
            }
            let tenants = all
                .tenants
                .iter()
                .map(|(tenant, it)| (tenant.clone(), it.traces.clone()));
            (Vec::from_iter(tenants), all.reasons.clone())
        };
        takt_kit::file::replace(path, |file| {
            let mut file = BufWriter::new(file);
            for (tenant, traces) in &tenants {
                for (trace, Refusal { at, reason }) in traces {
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

fn parse(line: &str) -> Option<(TenantId, UnixNano, TraceId, &str)> {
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

fn minute(at: UnixNano) -> u64 {
    at.as_secs() / 60
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_is_summed_and_a_flood_makes_only_its_own_tenant_forget() {
        let (refusals, at) = (Refusals::default(), UnixNano::from_secs);
        let [quiet, loud] = ["quiet", "loud"].map(|name| TenantId::new(name).unwrap());
        for second in [0, 60, 61, 3000] {
            refusals.count(&quiet, at(second), "why", (1, 10));
        }
        assert_eq!(refusals.last_hour(&quiet, at(3600))["why"], (3, 30));
        let id = |number: usize| TraceId((number as u128 + 1).to_be_bytes());
        refusals.note(&quiet, at(1), [(id(0), "WHY")]);
        for number in 0..2 * MOST_REMEMBERED {
            refusals.note(&loud, at(number as u64), [(id(number), "OTHER")]);
        }
        assert_eq!(refusals.of(&quiet, id(0)), Some((at(1), "why".into())));
        assert_eq!(refusals.of(&loud, id(0)), None);
        let last = 2 * MOST_REMEMBERED - MOST_REMEMBERED / 2 + 1..2 * MOST_REMEMBERED;
        assert!(last.map(id).all(|id| refusals.of(&loud, id).is_some()));
    }

    #[test]
    fn the_next_run_knows_all_but_what_is_old_or_of_a_deleted_tenant() {
        let (dir, at) = (tempfile::tempdir().unwrap(), UnixNano::from_secs);
        let (before, after, path) = (
            Refusals::default(),
            Refusals::default(),
            dir.path().join("f"),
        );
        let [stays, goes] = ["stays", "goes"].map(|name| TenantId::new(name).unwrap());
        let all = [(&stays, 9, 1), (&stays, 10, 2), (&goes, 10, 3)];
        for (tenant, second, id) in all {
            before.note(tenant, at(second), [(TraceId([id; 16]), "WHY")]);
        }
        before
            .save(&path, at(10), |tenant| *tenant == goes)
            .unwrap();
        after.load(&path);
        let known = all.map(|(tenant, _, id)| after.of(tenant, TraceId([id; 16])));
        assert_eq!(known, [None, Some((at(10), "why".into())), None]);
    }
}
