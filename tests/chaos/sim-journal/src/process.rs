//! One process: the parts that are shipped, and stand-ins for leases and greetings.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use takt_distributor::Distributor;
use takt_follower::ViewHandle;
use takt_journal::bucket::{self, Name};
use takt_kit::{Clock, Tasks};
use takt_lane::{LaneSettings, Lanes, builder};
use takt_meter::Meter;
use takt_model::UnixNano;
use takt_peers::{Census, GREET_EVERY, Identity, Journals, Peers};
use takt_placement::bucket::{self as placement, BucketCluster};
use takt_placement::{Control, Placement};
use takt_store::{Catalogue, Store, catalogue};
use takt_wire::takt::control::v1::PartitionReport;
use tokio::time::{Instant, sleep};

use crate::link::{Bucket, Life, Link};

pub(crate) const LOST_AFTER: Duration = Duration::from_secs(9);
pub(crate) const MAX_LANES: usize = 2;
/// Small, so that they are reached.
pub(crate) const QUEUE_BYTES: usize = 1500;
pub(crate) const CACHE_BYTES: usize = 600;

#[derive(Debug)]
pub(crate) struct World {
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) began: Instant,
    pub(crate) processes: Mutex<Vec<Arc<Process>>>,
    pub(crate) leases: Mutex<BTreeMap<Name, usize>>,
}

impl Clock for World {
    fn now(&self) -> UnixNano {
        UnixNano::from_secs(crate::link::START_SECONDS).plus(self.began.elapsed())
    }
}

#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) node: String,
    pub(crate) link: Link,
    pub(crate) census: Census,
    pub(crate) catalogue: Catalogue,
    pub(crate) metrics: takt_journal::Metrics,
    /// Set when the process has started.
    pub(crate) serving: Mutex<Option<(Lanes, Arc<Distributor>)>>,
    /// Until then it reaches nothing but the bucket.
    pub(crate) cut_off: Mutex<Instant>,
    /// When the control plane last heard it.
    heard: Mutex<Instant>,
    /// Stopped, it ends its logs.
    pub(crate) tasks: Tasks,
}

impl World {
    pub(crate) fn catalogue(self: &Arc<Self>, link: &Link, prefix: &str) -> Catalogue {
        let metrics = takt_store::Metrics::default;
        let store = Store::over(Arc::new(link.clone()), prefix.into(), 0, metrics());
        Catalogue::new(
            store,
            catalogue::Settings::default(),
            self.clone(),
            metrics(),
        )
    }

    pub(crate) fn journal(link: &Link, metrics: takt_journal::Metrics) -> bucket::Bucket {
        let settings = bucket::Settings {
            entry_bytes: QUEUE_BYTES / 2,
            queue_bytes: QUEUE_BYTES,
            cache_bytes: CACHE_BYTES,
            ..bucket::Settings::default()
        };
        bucket::Bucket::new(Arc::new(link.clone()), "journal".into(), settings, metrics)
    }

    pub(crate) fn living(&self) -> Vec<Arc<Process>> {
        let all = self.processes.lock();
        all.iter()
            .filter(|it| !it.link.is(Life::Dead))
            .cloned()
            .collect()
    }

    pub(crate) fn start(self: &Arc<Self>, node: String) {
        let link = Link::new(&self.bucket, self.processes.lock().len() + 1);
        let (catalogue, metrics) = (
            self.catalogue(&link, "blocks"),
            takt_journal::Metrics::default(),
        );
        let process = Arc::new(Process {
            census: Census::new(
                Self::journal(&link, metrics.clone()),
                vec![catalogue.clone()],
            ),
            node,
            link,
            catalogue,
            metrics,
            serving: Mutex::default(),
            cut_off: Mutex::new(Instant::now()),
            heard: Mutex::new(Instant::now()),
            tasks: Tasks::default(),
        });
        self.processes.lock().push(Arc::clone(&process));
        let this = Neighbourhood(Arc::clone(self), process);
        self.bucket.tasks.spawn("process", async move {
            let mut life = this.1.link.life.subscribe();
            tokio::select! {
                biased;
                _ = life.wait_for(|life| *life == Life::Dead) => {}
                () = this.greet() => {}
                () = this.tend() => {}
                () = Box::pin(this.serve()) => {}
            }
            this.1.link.life.send_replace(Life::Dead);
            Ok::<_, Infallible>(())
        });
    }
}

impl Process {
    /// Returns peers that know no other process, so every span stays in the process that receives it.
    fn peers(&self, journals: Journals) -> Peers {
        let own = Identity {
            node: self.node.clone(),
            zone: String::new(),
            address: self.node.clone(),
        };
        let (view, dial) = (ViewHandle::default(), Box::new(|_: &str| None));
        Peers::new(own, view, journals, dial, &mut Registry::default())
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.link.is(Life::Awake) && Instant::now() >= *self.cut_off.lock()
    }
}

/// A process among the others.
#[derive(Clone)]
struct Neighbourhood(Arc<World>, Arc<Process>);

impl std::fmt::Debug for Neighbourhood {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.1.node)
    }
}

impl Neighbourhood {
    async fn serve(&self) {
        let Self(world, process) = self;
        let lane = LaneSettings {
            live: takt_live::Settings {
                trace_idle: Duration::from_secs(1),
                max_trace_age: Duration::from_secs(9),
                ..takt_live::Settings::default()
            },
            builder: builder::Settings {
                max_block_age: Duration::from_secs(4),
                check_period: Duration::from_secs(1),
                write_bytes: 64 << 20,
                set_aside: "/nonexistent".into(),
            },
        };
        let settings = placement::Settings {
            max_adopted: MAX_LANES,
            max_request_bytes: bucket::Settings::default().max_record_bytes,
            lane: takt_lane::Settings {
                kept: lane.clone(),
                dropped: lane,
                sampler: takt_sampling::Settings {
                    wait: Duration::from_secs(1),
                    longest_wait: Duration::from_secs(120),
                    most_bytes: 1 << 20,
                    remembered: Duration::from_secs(60),
                },
                learned: None,
            },
        };
        let parts = placement::Parts {
            peers: process.peers(Journals::Bucket(process.census.clone())),
            census: process.census.clone(),
            control: Arc::new(self.clone()),
            lane: takt_lane::Parts {
                kept: process.catalogue.clone(),
                dropped: world.catalogue(&process.link, "dropped"),
                view: ViewHandle::default(),
                clock: world.clone(),
                metrics: takt_lane::Metrics::default(),
            },
            spool: None,
            generators: None,
            meters: takt_meter::Metrics::default(),
            metrics: placement::Metrics::default(),
        };
        let cluster = BucketCluster::new(settings, parts);
        let distributor = Distributor::new(
            Placement::Bucket(Arc::clone(&cluster)),
            ViewHandle::default(),
            world.clone(),
            &mut Registry::default(),
        );
        *process.serving.lock() = Some((cluster.lanes().clone(), Arc::new(distributor)));
        let kept = Box::pin(cluster.run(process.tasks.clone())).await;
        world
            .bucket
            .oracle
            .known()
            .holds(9, kept.is_ok(), || format!("{kept:?}"));
    }

    async fn greet(&self) {
        loop {
            self.tell();
            sleep(GREET_EVERY).await;
        }
    }

    async fn tend(&self) {
        loop {
            self.1.link.awake().await;
            self.1.census.tend().await;
            sleep(GREET_EVERY / 2).await;
        }
    }

    /// Whether all have heard it.
    fn tell(&self) -> bool {
        let Self(world, own) = self;
        let others = world
            .living()
            .into_iter()
            .filter(|it| !Arc::ptr_eq(it, own));
        let (reached, not): (Vec<_>, Vec<_>) =
            others.partition(|it| own.is_connected() && it.is_connected());
        for other in reached {
            other.census.heard(&own.census.held());
            own.census.heard(&other.census.held());
        }
        if own.is_connected() {
            *own.heard.lock() = Instant::now();
        }
        not.is_empty()
    }

    fn holder(&self, log: &Name) -> Option<usize> {
        let holder = *self.0.leases.lock().get(log)?;
        let heard = *self.0.processes.lock()[holder - 1].heard.lock();
        (heard.elapsed() < LOST_AFTER).then_some(holder)
    }
}

#[async_trait::async_trait]
impl Control for Neighbourhood {
    async fn announce(&self, _: &Peers) {
        // As long as a greeting is waited for; whoever wakes up meanwhile answers it.
        for _ in 0..300 {
            if self.tell() {
                return;
            }
            sleep(Duration::from_millis(10)).await;
        }
    }

    fn view_confirmed_at(&self) -> Option<UnixNano> {
        Some(self.0.now().minus(self.1.heard.lock().elapsed()))
    }

    fn is_free(&self, log: &Name) -> bool {
        self.holder(log).is_none()
    }

    async fn acquire(&self, log: &Name) -> bool {
        let own = self.1.link.process;
        let may = self.1.is_connected() && self.holder(log).is_none_or(|it| it == own);
        if may {
            self.0.leases.lock().insert(log.clone(), own);
        }
        may
    }

    async fn release_others(&self, kept: &BTreeSet<Name>) {
        let is_done =
            |log: &Name, holder: usize| holder == self.1.link.process && !kept.contains(log);
        if self.1.is_connected() {
            self.0
                .leases
                .lock()
                .retain(|log, holder| !is_done(log, *holder));
        }
    }

    fn report_partitions(&self, _: Vec<PartitionReport>) {}

    fn report_usage(&self, _: Meter, _: &Tasks) {}

    async fn report_remaining_usage(&self, _: &Meter) -> bool {
        self.1.is_connected()
    }
}
