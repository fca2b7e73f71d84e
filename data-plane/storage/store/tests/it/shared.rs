//! Shared caches against real servers: each way to reach one, and each way in which one can fail.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use prometheus_client::registry::Registry;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use redis::AsyncCommands as _;
use redis::aio::MultiplexedConnection;
use takt_block::BlockMeta;
use takt_kit::Tasks;
use takt_store::shared::{
    CacheRole, CacheServers, Metrics, RedisCredentials, RedisSettings, RedisTopology, Settings,
    SharedCacheKey, SharedCaches,
};
use takt_testkit::{CacheServer, Signal, eventually};
use tempfile::TempDir;

use crate::fixture;

const SOON: Duration = Duration::from_secs(60);
const MOST: usize = 10_000;
/// The Redis user `takt`, with exactly the rights that docs/object-storage.md lists.
const TAKT_USER: &str =
    "user takt on >word ~takt:* +getrange +setex +select +ping +asking +cluster|slots +role";

/// One process.
struct User {
    caches: SharedCaches,
    registry: Registry,
    block: BlockMeta,
    tasks: Tasks,
}

impl User {
    fn of(servers: CacheServers) -> Self {
        let settings = Settings {
            name: "test".to_owned(),
            roles: [CacheRole::Jobs].into(),
            servers,
            timeout: Duration::from_millis(200),
            ttl: Duration::from_secs(3600),
            max_item_bytes: MOST,
        };
        let (mut registry, tasks) = (Registry::default(), Tasks::default());
        Self {
            caches: SharedCaches::start(vec![settings], &Metrics::register(&mut registry), &tasks),
            block: fixture::block(1, "a", 1).meta,
            registry,
            tasks,
        }
    }

    fn key(&self, item: u8) -> SharedCacheKey {
        SharedCacheKey::new(CacheRole::Jobs, &self.block, &[&[item]])
    }

    fn put(&self, item: u8) {
        self.caches.put(self.key(item), || value(item));
    }

    /// Whatever the cache does, a value is the right one.
    async fn has(&self, item: u8) -> bool {
        let found = self.caches.get(&self.key(item)).await;
        found.inspect(|it| assert_eq!(*it, value(item))).is_some()
    }

    /// Puts each item until it is found.
    async fn keeps(&self, items: impl IntoIterator<Item = u8>) {
        for item in items {
            let kept = eventually(SOON, || async {
                self.put(item);
                ensure!(self.has(item).await, "{}", self.metrics());
                Ok(())
            });
            kept.await.unwrap();
        }
    }

    /// Does something until it has had an outcome.
    async fn sees(&self, outcome: &str, act: impl AsyncFn()) {
        let count = || {
            let (label, metrics) = (format!("outcome=\"{outcome}\""), self.metrics());
            let lines = metrics.lines().filter(|line| line.contains(&label));
            lines.map(str::to_owned).collect::<Vec<_>>()
        };
        let before = count();
        let seen = eventually(SOON, || async {
            act().await;
            ensure!(count() != before, "{outcome}: {}", self.metrics());
            Ok(())
        });
        seen.await.unwrap();
    }

    fn metrics(&self) -> String {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &self.registry).unwrap();
        text
    }
}

impl Drop for User {
    fn drop(&mut self) {
        self.tasks.stop();
    }
}

fn value(item: u8) -> Bytes {
    format!("a secret of {item}").into()
}

fn at(servers: &[&CacheServer]) -> RedisSettings {
    RedisSettings {
        endpoints: servers.iter().map(|it| it.address()).collect(),
        ..RedisSettings::default()
    }
}

fn password(word: &str) -> RedisCredentials {
    RedisCredentials {
        username: None,
        password: Some(word.into()),
    }
}

fn takt_user() -> RedisCredentials {
    RedisCredentials {
        username: Some("takt".to_owned()),
        ..password("word")
    }
}

async fn line(server: &CacheServer) -> MultiplexedConnection {
    let client = redis::Client::open(format!("redis://{}", server.address())).unwrap();
    let patient = redis::AsyncConnectionConfig::new().set_response_timeout(None);
    let line = client.get_multiplexed_async_connection_with_config(&patient);
    line.await.unwrap()
}

async fn tell(server: &CacheServer, command: &str) -> redis::Value {
    let mut words = redis::Cmd::new();
    let words = words.arg(command.split(' ').collect::<Vec<_>>());
    words.query_async(&mut line(server).await).await.unwrap()
}

/// What one process puts, another finds; a server that hangs or dies is left alone, and used again when it is back.
async fn comes_and_goes(server: &mut CacheServer, servers: CacheServers) {
    let (one, other) = (User::of(servers.clone()), User::of(servers));
    one.keeps([1]).await;
    other.sees("hit", async || _ = other.has(1).await).await;
    assert!(!other.has(2).await);
    let large = async || one.caches.put(one.key(3), || vec![0; MOST + 1].into());
    one.sees("too_large", large).await;

    server.signal(Signal::Stop).unwrap();
    one.sees("away", async || assert!(!one.has(1).await)).await;
    server.signal(Signal::Continue).unwrap();
    one.sees("hit", async || _ = one.has(1).await).await;

    server.kill();
    one.sees("away", async || assert!(!one.has(1).await)).await;
    server.restart().await.unwrap();
    one.keeps([1]).await;
}

#[tokio::test]
#[ignore = "needs Redis; run by `make test-all`"]
async fn redis_may_hang_and_die() {
    let dir = TempDir::new().unwrap();
    let mut server = CacheServer::redis(dir.path(), "").await.unwrap();
    let servers = CacheServers::Redis(at(&[&server]));
    comes_and_goes(&mut server, servers).await;
}

#[tokio::test]
#[ignore = "needs memcached; run by `make test-all`"]
async fn memcached_may_hang_and_die() {
    let mut server = CacheServer::memcached().await.unwrap();
    let servers = CacheServers::Memcached(vec![format!("localhost:{}", server.port())]);
    comes_and_goes(&mut server, servers).await;
}

#[tokio::test]
#[ignore = "needs memcached; run by `make test-all`"]
async fn of_two_memcached_each_has_a_part_and_serves_without_the_other() {
    let one = CacheServer::memcached().await.unwrap();
    let mut other = CacheServer::memcached().await.unwrap();
    let user = User::of(CacheServers::Memcached(vec![
        one.address(),
        other.address(),
    ]));
    user.keeps(0..40).await;
    other.kill();
    let some = eventually(SOON, || async {
        let found = futures::future::join_all((0..40).map(|item| user.has(item))).await;
        ensure!(found.contains(&true) && found.contains(&false), "{found:?}");
        Ok(())
    });
    some.await.unwrap();
}

#[tokio::test]
#[ignore = "needs Redis; run by `make test-all`"]
async fn a_cache_reads_nothing_and_is_not_believed_when_it_lies_and_is_read_when_it_is_full() {
    let dir = TempDir::new().unwrap();
    let server = CacheServer::redis(dir.path(), "").await.unwrap();
    let (user, mut line) = (
        User::of(CacheServers::Redis(at(&[&server]))),
        line(&server).await,
    );
    user.keeps([1, 2]).await;
    let names = [1, 2].map(|item| format!("{:?}", user.key(item)));
    let [own, others]: [Vec<u8>; 2] = line.mget(&names).await.unwrap();
    assert!(!String::from_utf8_lossy(&own).contains("secret"));
    let ttl: i64 = line.ttl(&names[0]).await.unwrap();
    assert!((3000..=3600).contains(&ttl), "{ttl}");

    let mut flipped = own.clone();
    flipped[3] ^= 1;
    let lies = [others, flipped, own[1..].to_vec(), value(1).into(), vec![0]];
    for lie in lies {
        let tell = async || {
            let () = line.clone().set(&names[0], &lie).await.unwrap();
            user.has(1).await;
        };
        user.sees("invalid", tell).await;
    }
    user.keeps([1]).await;

    // Of a huge one no more is fetched than could be right.
    tell(&server, &format!("SETRANGE {} 50000000 x", names[1])).await;
    user.sees("invalid", async || _ = user.has(2).await).await;
    let stats: redis::InfoDict =
        redis::from_redis_value(tell(&server, "INFO stats").await).unwrap();
    assert!(stats.get::<u64>("total_net_output_bytes").unwrap() < 10_000_000);

    tell(&server, "CONFIG SET maxmemory 1").await;
    for _ in 0..20 {
        user.sees("failed", async || user.put(3)).await;
    }
    user.sees("hit", async || _ = user.has(1).await).await;
    assert!(!user.has(3).await);
}

#[tokio::test]
#[ignore = "needs Redis; run by `make test-all`"]
async fn a_cluster_has_each_item_at_its_node() {
    let (dir, mut nodes) = (TempDir::new().unwrap(), Vec::new());
    for slots in ["0 8000", "8001 16383"] {
        let more = format!("cluster-enabled yes\ncluster-port {{spare}}\n{TAKT_USER}");
        let node = CacheServer::redis(dir.path(), &more).await.unwrap();
        tell(&node, &format!("CLUSTER ADDSLOTSRANGE {slots}")).await;
        nodes.push(node);
    }
    let bus = tell(&nodes[1], "CONFIG GET cluster-port").await;
    let (_, bus): (String, u16) = redis::from_redis_value(bus).unwrap();
    let meet = format!("CLUSTER MEET 127.0.0.1 {} {bus}", nodes[1].port());
    tell(&nodes[0], &meet).await;
    let user = User::of(CacheServers::Redis(RedisSettings {
        topology: RedisTopology::Cluster,
        credentials: takt_user(),
        ..at(&[&nodes[0]])
    }));
    user.keeps(0..20).await;
    for node in &nodes {
        assert_ne!(tell(node, "DBSIZE").await, redis::Value::Int(0));
    }
}

#[tokio::test]
#[ignore = "needs Redis; run by `make test-all`"]
async fn sentinel_names_the_next_master() {
    let dir = TempDir::new().unwrap();
    let closed =
        format!("requirepass data\nmasterauth data\nrepl-diskless-sync-delay 0\n{TAKT_USER}");
    let mut master = CacheServer::redis(dir.path(), &closed).await.unwrap();
    let start = async |more: String| CacheServer::redis(dir.path(), &more).await.unwrap();
    let master_at = format!("127.0.0.1 {}", master.port());
    let replica = start(format!("{closed}\nreplicaof {master_at}")).await;
    let sentinel = start(format!(
        "requirepass watch\nsentinel monitor traces {master_at} 1\nsentinel auth-pass traces data\n\
         user takt on >word +role +sentinel|masters\n\
         sentinel known-replica traces 127.0.0.1 {}\n\
         sentinel down-after-milliseconds traces 1000\nsentinel failover-timeout traces 3000",
        replica.port()
    ));
    let sentinel = sentinel.await;
    let user = User::of(CacheServers::Redis(RedisSettings {
        topology: RedisTopology::Sentinel("traces".to_owned(), takt_user()),
        credentials: takt_user(),
        db: 3,
        ..at(&[&sentinel])
    }));
    user.keeps([1]).await;
    let copy = redis::Client::open(format!("redis://:data@{}/3", replica.address())).unwrap();
    let copied = eventually(SOON, || async {
        let mut line = copy.get_multiplexed_async_connection().await?;
        let found: Option<Vec<u8>> = line.get(format!("{:?}", user.key(1))).await?;
        found.context("the replica does not have it")
    });
    copied.await.unwrap();
    master.kill();
    user.keeps([2]).await;
    user.sees("hit", async || _ = user.has(1).await).await;
}

#[tokio::test]
#[ignore = "needs Redis; run by `make test-all`"]
async fn over_tls_only_a_server_of_the_authority_is_used() {
    let authority = |name: &str| {
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority.distinguished_name.push(DnType::CommonName, name);
        CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap()
    };
    let (dir, ours) = (TempDir::new().unwrap(), authority("ours"));
    let key = KeyPair::generate().unwrap();
    let names = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let certificate = names.signed_by(&key, &ours).unwrap().pem();
    std::fs::write(dir.path().join("pem"), certificate + &key.serialize_pem()).unwrap();
    let more = "port 0\ntls-port {port}\ntls-cert-file ../pem\ntls-key-file ../pem\ntls-auth-clients no\n\
                user default off";
    let more = format!("{more}\n{TAKT_USER}");
    let server = CacheServer::redis(dir.path(), &more).await.unwrap();
    let trusting = |name: &str, authority: String| {
        let file = dir.path().join(name);
        std::fs::write(&file, authority).unwrap();
        User::of(CacheServers::Redis(RedisSettings {
            tls: true,
            ca_file: Some(file),
            credentials: takt_user(),
            ..at(&[&server])
        }))
    };
    let wary = trusting("wary.ca", authority("theirs").pem());
    trusting("ours.ca", ours.pem()).keeps(0..10).await;
    assert!(!wary.has(1).await && wary.metrics().contains("outcome=\"away\""));

    // The next connection uses a replaced CA file.
    std::fs::write(dir.path().join("wary.ca"), ours.pem()).unwrap();
    wary.keeps([1]).await;
}

#[tokio::test]
async fn a_full_write_queue_drops_and_counts_items() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let user = User::of(CacheServers::Memcached(vec![address]));
    // The test never yields, so nothing leaves the queue, which has room for 32 MiB.
    let value = Bytes::from(vec![0; MOST]);
    for _ in 0..(32 << 20) / MOST + 7 {
        user.caches.put(user.key(1), || value.clone());
    }
    let metrics = user.metrics();
    let dropped = metrics.lines().find(|line| line.contains("\"dropped\""));
    assert!(dropped.unwrap().ends_with(" 7"), "{metrics}");
}
