use std::collections::BTreeSet;

use takt_model::{Limits, UnixNano};
use takt_policy::shards::partition_number_for_node;
use tokio::time::advance;

use super::*;

const TARGET_RATE: u32 = 3200;
/// The rate above which a tenant needs another process.
const TENANT_RATE: usize = 100;
const SECOND: Duration = Duration::from_secs(1);

/// The processes of a cluster in three zones.
struct Cluster {
    view: View,
    processes: BTreeMap<u32, ShardSizes>,
}

fn tenant(name: &str) -> TenantId {
    TenantId::new(name).unwrap()
}

impl Cluster {
    fn start(size: usize) -> Self {
        let member = |index: usize| Member {
            node: format!("takt-{index}"),
            number: partition_number_for_node(&format!("takt-{index}")),
            zone: (index % 3).to_string(),
            address: String::new(),
            is_draining: false,
            since: UnixNano(0),
            roles: Vec::new(),
        };
        let view = View {
            members: (0..size).map(member).collect(),
            ..View::default()
        };
        let numbers = view.members.iter().map(|it| it.number);
        let processes = numbers.map(|it| (it, ShardSizes::default())).collect();
        Self { view, processes }
    }

    async fn warmed_up(size: usize) -> Self {
        let cluster = Self::start(size);
        advance(WARM_UP).await;
        cluster
    }

    fn any(&self) -> &ShardSizes {
        self.processes.values().next().unwrap()
    }

    fn exchange_reports(&self) {
        for report in Vec::from_iter(self.processes.values().map(ShardSizes::report)) {
            for process in self.processes.values() {
                process.merge(&report);
                process.forget_idle_tenants();
            }
        }
    }

    /// Returns a tenant's shard, and asserts that all processes agree on it.
    fn shard(&self, tenant: &TenantId) -> Vec<u32> {
        let shard = |sizes: &ShardSizes| sizes.tenant_members(&self.view, tenant, |_| true);
        let shards = BTreeSet::from_iter(self.processes.values().map(shard));
        assert_eq!(shards.len(), 1, "{shards:?}");
        shards.into_iter().next().unwrap()
    }

    /// Sends `rate` bytes per second for each tenant. Returns the processes that received some.
    async fn send(&self, tenants: &[TenantId], rate: usize, seconds: u32) -> BTreeSet<u32> {
        let mut used = BTreeSet::new();
        for _ in 0..seconds {
            advance(SECOND).await;
            for tenant in tenants {
                let shard = self.any().tenant_members(&self.view, tenant, |_| true);
                for owner in &shard {
                    let bytes = rate / shard.len();
                    self.processes[owner].record(&self.view, tenant, bytes, TARGET_RATE);
                }
                used.extend(shard);
            }
            self.exchange_reports();
        }
        used
    }
}

#[tokio::test(start_paused = true)]
async fn small_tenants_share_three_processes_in_three_zones_until_they_need_more() {
    let cluster = Cluster::warmed_up(24).await;
    let tenants = Vec::from_iter((0..300).map(|number| tenant(&format!("t-{number}"))));

    let used = cluster.send(&tenants, 10, 30).await;
    let members = cluster.view.members.iter();
    let members = members.filter(|it| used.contains(&it.number));
    let mut zones = Vec::from_iter(members.map(|it| it.zone.as_str()));
    zones.sort_unstable();
    assert_eq!(zones, ["0", "1", "2"]);

    // No tenant needs a second process, but together they need four.
    let used = cluster.send(&tenants, 40, 30).await;
    assert_eq!(used.len(), 6);
    assert!(tenants.iter().all(|it| cluster.shard(it).len() == 1));
}

#[tokio::test(start_paused = true)]
async fn a_burst_spreads_at_once_and_shrinks_by_one_level_per_step() {
    let cluster = Cluster::warmed_up(24).await;
    let shop = [tenant("shop")];
    assert_eq!(cluster.shard(&shop[0]).len(), 1);

    cluster.send(&shop, 200 * TARGET_RATE as usize, 1).await;
    assert_eq!(cluster.shard(&shop[0]).len(), 24);
    assert_eq!(cluster.shard(&tenant("other")).len(), 1);

    let mut sizes = Vec::new();
    for _ in 0..=MAX_LEVEL {
        advance(STEP).await;
        cluster.exchange_reports();
        sizes.push(cluster.shard(&shop[0]).len());
    }
    sizes.dedup();
    assert_eq!(sizes, [24, 12, 6, 3, 1]);
    assert!(cluster.any().state.lock().tenants.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_rate_near_a_threshold_does_not_change_a_shard_back() {
    let cluster = Cluster::warmed_up(3).await;
    let shop = [tenant("shop")];
    assert_eq!(cluster.send(&shop, TENANT_RATE * 3 / 4, 60).await.len(), 1);
    assert_eq!(cluster.send(&shop, TENANT_RATE * 5 / 4, 60).await.len(), 3);

    cluster.send(&shop, TENANT_RATE * 3 / 4, 700).await;
    assert_eq!(cluster.shard(&shop[0]).len(), 3);

    cluster.send(&shop, TENANT_RATE / 4, 400).await;
    assert_eq!(cluster.shard(&shop[0]).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_process_adopts_the_sizes_and_changes_none() {
    let mut cluster = Cluster::start(6);
    let (large, small) = ([tenant("large")], tenant("small"));
    assert_eq!(cluster.shard(&small).len(), 3);
    advance(WARM_UP).await;
    cluster.send(&large, 5 * TARGET_RATE as usize, 30).await;

    for number in Vec::from_iter(cluster.processes.keys().copied()) {
        cluster.processes.insert(number, ShardSizes::default());
        cluster.exchange_reports();
        assert_eq!(cluster.shard(&large[0]).len(), 6);
        assert_eq!(cluster.shard(&small).len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_moves_only_the_traces_of_the_failed_process() {
    let cluster = Cluster::start(12);
    let shop = tenant("shop");
    let shard = cluster.shard(&shop);
    let without = |failed: &[u32]| {
        let is_eligible = |it: &Member| !failed.contains(&it.number);
        cluster
            .any()
            .tenant_members(&cluster.view, &shop, is_eligible)
    };

    assert_eq!(without(&shard[..1]), shard[1..]);
    assert_eq!(without(&shard).len(), 3, "other processes replace the pool");

    advance(WARM_UP).await;
    assert_eq!(without(&[]), shard[..1]);
    assert_eq!(without(&shard[..1]), shard[1..2]);
}

#[tokio::test(start_paused = true)]
async fn a_fixed_size_or_a_limit_on_live_traces_turns_sizing_off() {
    let mut cluster = Cluster::warmed_up(12).await;
    let shop = [tenant("shop")];
    for (shard_size, max_live_traces, expected) in [(5, 0, 5), (0, 1000, 12)] {
        cluster.view.defaults = Arc::new(Limits {
            shard_size,
            max_live_traces,
            ..Limits::default()
        });
        let used = cluster.send(&shop, 100 * TARGET_RATE as usize, 3).await;
        assert_eq!(used.len(), expected);
        assert_eq!(cluster.any().report().pool_seconds, 0);
    }
}
