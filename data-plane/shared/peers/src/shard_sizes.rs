//! Sizes shards from traffic in a cluster without Kafka (ADR 56).
//!
//! Each process that receives spans pays for journal uploads, and for one block per tenant. Spans
//! therefore go only to a *pool* of processes, and a tenant's spans only to its *shard* within the
//! pool. Both grow by *levels*, which have 1, 3, 6, 12, ... processes.
//!
//! The owner of a trace estimates the whole traffic from its own part. If that needs level `n`, it
//! *reserves* the level: it sets a deadline `n` steps ahead. The current level is the number of
//! steps until the deadline, so a size grows at once and shrinks by one level per step. Health
//! checks carry the deadlines, and the latest one wins. All processes thus agree without the
//! control plane, and no size is lost with a process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_follower::{Member, View};
use takt_model::TenantId;
use takt_wire::takt::ingest::v1::ShardSizeReport;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The time after which a level ends, unless the traffic still needs it.
const STEP: Duration = Duration::from_mins(5);
const MAX_LEVEL: u32 = 10;
/// The lowest level of the pool. With three processes, one failure affects a third of the traces.
const MIN_POOL_LEVEL: u32 = 1;
/// A level is kept until the level below it could handle this many times the traffic.
const HYSTERESIS: f64 = 2.0;
/// A tenant's shard grows once the tenant uses this part of a process's target rate. Tenants then
/// divide evenly among the pool.
const TENANT_FRACTION: f64 = 1.0 / 32.0;
/// The time constant of the moving average of a rate.
const RATE_WINDOW: Duration = Duration::from_secs(10);
/// How long shards have at least three processes after the whole cluster has started. No rate is
/// known at first, and senders deliver their backlogs.
const WARM_UP: Duration = Duration::from_mins(10);

/// The sizes of the pool and of the tenants' shards. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct ShardSizes {
    state: Arc<Mutex<SizeState>>,
    grown: Arc<Notify>,
}

#[derive(Debug)]
struct SizeState {
    pool: Reservation,
    tenants: BTreeMap<TenantId, Reservation>,
    warm_up_ends: Instant,
}

/// The numbers of processes in the pool and in one tenant's shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ProcessCounts {
    pool: u32,
    shard: u32,
}

/// The level of the pool or of a shard, and this process's estimate of its traffic.
#[derive(Debug)]
struct Reservation {
    deadline: Instant,
    bytes_per_second: f64,
    measured_at: Instant,
}

impl ShardSizes {
    /// Returns the [`Member::number`] of each process among which a tenant's traces are divided.
    /// Considers only members that are not draining and that satisfy `is_eligible`.
    #[must_use]
    pub fn tenant_members(
        &self,
        view: &View,
        tenant: &TenantId,
        is_eligible: impl Fn(&Member) -> bool,
    ) -> Vec<u32> {
        if !is_sized_from_traffic(view, tenant) {
            return view.tenant_member_numbers(tenant, is_eligible);
        }
        let counts = self.state.lock().counts(tenant, Instant::now());

        // The pool does not replace a failed process, because that would also move other traces.
        let mut pool = choose_pool(view, counts.pool, |_| true);
        pool.retain(|member| is_eligible(member));
        if pool.is_empty() {
            pool = choose_pool(view, counts.pool, is_eligible);
        }

        let is_in_pool = |member: &Member| pool.iter().any(|it| it.number == member.number);
        let mut ranked = view.tenant_member_numbers(tenant, is_in_pool);
        ranked.truncate(counts.shard as usize);
        ranked
    }

    /// Counts spans that this process has received as the owner of their traces. `target_rate` is
    /// the number of bytes per second above which the pool should grow to relieve this process.
    pub fn record(&self, view: &View, tenant: &TenantId, bytes: usize, target_rate: u32) {
        if !is_sized_from_traffic(view, tenant) {
            return;
        }
        let members = view.members.iter().filter(|it| !it.is_draining).count();
        let members = u32::try_from(members).unwrap_or(u32::MAX).max(1);
        let bytes = f64::from(u32::try_from(bytes).unwrap_or(u32::MAX));
        let target_rate = f64::from(target_rate);
        let now = Instant::now();

        let mut state = self.state.lock();
        let before = state.counts(tenant, now);
        // Hashing gives each of the other owners about as many bytes.
        let pool_bytes = bytes * f64::from(before.pool.min(members));
        let shard_bytes = bytes * f64::from(before.shard.min(members));
        state.pool.record(pool_bytes, target_rate, now);
        let shard = state.shard(tenant.clone(), now);
        shard.record(shard_bytes, target_rate * TENANT_FRACTION, now);
        let after = state.counts(tenant, now);
        drop(state);

        if after != before {
            let (pool, shard) = (after.pool.min(members), after.shard.min(members));
            tracing::info!(%tenant, pool, shard, "traffic has grown; spreading it over more processes");
            self.grown.notify_one();
        }
    }

    /// Completes when this process has raised a size, which the others should learn at once.
    pub(crate) async fn wait_for_growth(&self) {
        self.grown.notified().await;
    }

    /// Returns the reservations for a health check.
    pub(crate) fn report(&self) -> ShardSizeReport {
        let now = Instant::now();
        let state = self.state.lock();
        // Round so that passing a deadline back and forth does not move it.
        let tenants = state.tenants.iter().filter(|(_, it)| it.deadline > now);
        let tenants =
            tenants.map(|(tenant, it)| (tenant.to_string(), (it.deadline - now).as_secs()));
        let warm_up = state.warm_up_ends - now;
        ShardSizeReport {
            pool_seconds: (state.pool.deadline - now).as_secs(),
            tenant_seconds: tenants.collect(),
            warm_up_seconds: warm_up.as_secs() + u64::from(warm_up.subsec_nanos() > 0),
        }
    }

    /// Adopts the reservations of a peer.
    pub(crate) fn merge(&self, report: &ShardSizeReport) {
        let now = Instant::now();
        let mut state = self.state.lock();
        let deadline = |seconds| now + Duration::from_secs(seconds).min(STEP * MAX_LEVEL);

        state.warm_up_ends = state.warm_up_ends.min(deadline(report.warm_up_seconds));
        state.pool.extend_to(deadline(report.pool_seconds));
        for (tenant, seconds) in &report.tenant_seconds {
            if let Ok(tenant) = TenantId::new(tenant) {
                state.shard(tenant, now).extend_to(deadline(*seconds));
            }
        }
    }

    /// Forgets the tenants that have neither a reservation nor recent traffic.
    pub(crate) fn forget_idle_tenants(&self) {
        let now = Instant::now();
        let is_active = |it: &Reservation| it.deadline > now || now - it.measured_at < STEP;
        self.state.lock().tenants.retain(|_, it| is_active(it));
    }
}

impl Default for SizeState {
    fn default() -> Self {
        let now = Instant::now();
        Self {
            pool: Reservation::new(now),
            tenants: BTreeMap::new(),
            warm_up_ends: now + WARM_UP,
        }
    }
}

impl SizeState {
    fn counts(&self, tenant: &TenantId, now: Instant) -> ProcessCounts {
        let pool = self.pool.level(now).max(MIN_POOL_LEVEL);
        let mut shard = self.tenants.get(tenant).map_or(0, |it| it.level(now));
        if now < self.warm_up_ends {
            shard = shard.max(MIN_POOL_LEVEL);
        }
        ProcessCounts {
            pool: process_count(pool),
            shard: process_count(shard.min(pool)),
        }
    }

    fn shard(&mut self, tenant: TenantId, now: Instant) -> &mut Reservation {
        let entry = self.tenants.entry(tenant);
        entry.or_insert_with(|| Reservation::new(now))
    }
}

impl Reservation {
    fn new(now: Instant) -> Self {
        Self {
            deadline: now,
            bytes_per_second: 0.0,
            measured_at: now,
        }
    }

    fn level(&self, now: Instant) -> u32 {
        let steps = (self.deadline - now).as_nanos().div_ceil(STEP.as_nanos());
        u32::try_from(steps).unwrap_or(MAX_LEVEL).min(MAX_LEVEL)
    }

    fn extend_to(&mut self, deadline: Instant) {
        self.deadline = self.deadline.max(deadline);
    }

    /// Adds `bytes` to the rate, and reserves a level at which no process exceeds `target_rate`.
    fn record(&mut self, bytes: f64, target_rate: f64, now: Instant) {
        let decay = (-(now - self.measured_at).div_duration_f64(RATE_WINDOW)).exp();
        self.bytes_per_second = self.bytes_per_second * decay + bytes / RATE_WINDOW.as_secs_f64();
        self.measured_at = now;

        let processes = self.bytes_per_second / target_rate;
        let kept = level_for(processes * HYSTERESIS).min(self.level(now));
        self.extend_to(now + STEP * level_for(processes).max(kept));
    }
}

fn process_count(level: u32) -> u32 {
    match level {
        0 => 1,
        level => 3 << (level - 1),
    }
}

/// Returns the lowest level that has at least `processes` processes.
fn level_for(processes: f64) -> u32 {
    let is_enough = |level: &u32| f64::from(process_count(*level)) >= processes;
    (0..MAX_LEVEL).find(is_enough).unwrap_or(MAX_LEVEL)
}

/// Returns false if the tenant has a fixed shard size or a limit on live traces. That limit applies
/// to each process, so a smaller shard would lower it.
fn is_sized_from_traffic(view: &View, tenant: &TenantId) -> bool {
    let limits = view.limits(tenant);
    limits.shard_size == 0 && limits.max_live_traces == 0
}

/// Returns `size` members, from each zone in turn. A larger pool contains every smaller one.
fn choose_pool(view: &View, size: u32, is_eligible: impl Fn(&Member) -> bool) -> Vec<&Member> {
    let members = view.members.iter();
    let mut members = Vec::from_iter(members.filter(|it| !it.is_draining && is_eligible(it)));
    members.sort_by_key(|member| member.number);

    let mut counts = BTreeMap::<&str, usize>::new();
    let mut turns = Vec::with_capacity(members.len());
    for member in members {
        let turn = counts.entry(&member.zone).or_default();
        *turn += 1;
        turns.push((*turn, member));
    }
    turns.sort_by_key(|(turn, _)| *turn);
    turns.truncate(size as usize);
    turns.into_iter().map(|(_, member)| member).collect()
}

#[cfg(test)]
mod tests;
