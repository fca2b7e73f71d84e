//! Real Apache Kafka brokers on loopback, each also a controller, and Takt deployments that use them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, ensure};

use crate::{Server, Signal, TIMEOUT, emulator_url, eventually, free_ports, tool_path};

/// What a broker logs when it is ready.
const STARTED: &str = "Kafka Server started";

/// The script that configures and runs a broker.
const LAUNCHER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/kafka-broker");

/// One test's access to the broker that `tests/services/run` starts for all tests. A test that
/// stops the broker, damages its data or needs other properties starts its own [`Broker`].
#[derive(Debug, Clone)]
pub struct SharedBroker {
    address: String,
    suffix: String,
}

impl SharedBroker {
    /// # Panics
    /// If `TAKT_TEST_KAFKA_ADDRESS` is not set.
    #[must_use]
    pub fn for_test() -> Self {
        Self {
            address: emulator_url("TAKT_TEST_KAFKA_ADDRESS"),
            suffix: format!("{:016x}", takt_kit::ids::random_seed()),
        }
    }

    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns a name for a topic or a consumer group that no other test uses.
    #[must_use]
    pub fn unique_name(&self, prefix: &str) -> String {
        format!("{prefix}-{}", self.suffix)
    }

    /// Returns the fields of `ingest.kafka` for a topic and a consumer group that no other test uses.
    #[must_use]
    pub fn ingest_fields(&self) -> String {
        format!(
            "address: \"{}\", topic: {}, consumer_group: {}",
            self.address(),
            self.unique_name("ingest"),
            self.unique_name("takt"),
        )
    }
}

/// A Kafka broker process, which is killed on drop.
#[derive(Debug)]
pub struct Broker {
    jars: PathBuf,
    dir: PathBuf,
    /// The ports for clients, for other brokers and for controllers.
    ports: [u16; 3],
    id: usize,
    voters: String,
    process: Option<Child>,
}

impl Broker {
    /// Starts `count` brokers from the directory `jars`, with their files below `dir`. The properties in `more`
    /// override the defaults. Clients connect to the listener `CLIENTS`.
    ///
    /// # Errors
    /// Fails if they do not start.
    pub async fn start(
        jars: &Path,
        dir: &Path,
        count: usize,
        more: &str,
    ) -> anyhow::Result<Vec<Self>> {
        let ports: Vec<[u16; 3]> = (0..count).map(|_| free_ports()).collect::<Result<_, _>>()?;
        let voters = ports
            .iter()
            .zip(1..)
            .map(|([.., port], id)| format!("{id}@127.0.0.1:{port}"));
        let voters = voters.collect::<Vec<_>>().join(",");
        let mut brokers = Vec::new();
        for (ports, id) in ports.into_iter().zip(1..) {
            let dir = dir.join(format!("broker-{id}"));
            fs::create_dir_all(&dir)?;
            fs::write(dir.join("overrides.properties"), more)?;
            brokers.push(Self {
                jars: jars.to_owned(),
                dir,
                ports,
                id,
                voters: voters.clone(),
                process: None,
            });
        }
        brokers.iter_mut().try_for_each(Self::spawn)?;
        for broker in &brokers {
            broker.wait_until_ready().await?;
        }
        Ok(brokers)
    }

    /// Starts one broker from the jars that `make tools` installs.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub async fn for_test(dir: &Path, more: &str) -> anyhow::Result<Self> {
        Ok(Self::start(&tool_path("kafka"), dir, 1, more)
            .await?
            .remove(0))
    }

    fn spawn(&mut self) -> anyhow::Result<()> {
        let process = Command::new(LAUNCHER)
            .args([&self.jars, &self.dir])
            .args(self.ports.map(|port| port.to_string()))
            .args([&self.id.to_string(), &self.voters])
            .stdout(Stdio::null())
            .stderr(File::create(self.dir.join("log"))?)
            .spawn();
        self.process = Some(process.with_context(|| format!("starting {LAUNCHER}"))?);
        Ok(())
    }

    async fn wait_until_ready(&self) -> anyhow::Result<()> {
        eventually(TIMEOUT, || async {
            let log = fs::read_to_string(self.dir.join("log"))?;
            let last: Vec<&str> = log.lines().rev().take(20).collect();
            ensure!(
                log.contains(STARTED),
                "the broker has not started: {last:#?}"
            );
            Ok(())
        })
        .await
    }

    #[must_use]
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.ports[0])
    }

    /// # Errors
    /// Fails if it is not running.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        signal.send(self.process.as_ref().context("it does not run")?.id())
    }

    /// Kills the broker if it is running.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _gone_already = process.kill().and_then(|()| process.wait());
        }
    }

    /// Returns the file that holds the first records of a partition, which is named like `tempo-0`.
    #[must_use]
    pub fn first_segment(&self, partition: &str) -> PathBuf {
        self.dir.join(format!("data/{partition}/{:020}.log", 0))
    }

    /// Restarts the broker with its existing data.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub async fn restart(&mut self) -> anyhow::Result<()> {
        self.kill();
        self.spawn()?;
        self.wait_until_ready().await
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The settings that the Takt processes of a Kafka deployment share. They store blocks in `blocks_dir()`.
#[derive(Debug, Clone)]
pub struct Deployment {
    binary: PathBuf,
    dir: PathBuf,
    /// The fields of `ingest.kafka` that say where the spans are: the brokers, and perhaps a topic.
    connection: String,
    /// The port on which the control plane listens for other nodes.
    control: u16,
    /// Fields of the sections `ingest`, `ingest.kafka` and `storage`, each with a comma before it.
    pub ingest: String,
    pub kafka: String,
    pub storage: String,
    /// Further sections, as for [`Server::start`].
    pub more: String,
    /// How long a node may be silent before it counts as lost, in the syntax of the configuration file.
    pub lost_after: &'static str,
}

impl Deployment {
    /// # Errors
    /// Fails if there is no port.
    pub fn new(binary: &Path, dir: &Path, brokers: &[Broker], more: &str) -> anyhow::Result<Self> {
        let addresses: Vec<String> = brokers.iter().map(Broker::address).collect();
        let connection = format!("address: \"{}\"", addresses.join(","));
        Self::with_connection(binary, dir, connection, more)
    }

    /// As [`Deployment::new`], with the topic `broker.unique_name("ingest")` and the consumer group
    /// `broker.unique_name("takt")`.
    ///
    /// # Errors
    /// Fails if there is no port.
    pub fn on_shared_broker(
        binary: &Path,
        dir: &Path,
        broker: &SharedBroker,
        more: &str,
    ) -> anyhow::Result<Self> {
        Self::with_connection(binary, dir, broker.ingest_fields(), more)
    }

    fn with_connection(
        binary: &Path,
        dir: &Path,
        connection: String,
        more: &str,
    ) -> anyhow::Result<Self> {
        let [control] = free_ports()?;
        Ok(Self {
            binary: binary.to_owned(),
            dir: dir.to_owned(),
            connection,
            control,
            ingest: String::new(),
            kafka: String::new(),
            storage: String::new(),
            more: more.to_owned(),
            lost_after: "9s",
        })
    }

    #[must_use]
    pub fn blocks_dir(&self) -> PathBuf {
        self.dir.join("blocks")
    }

    /// Starts a process with the roles in `target`, without waiting for it. The text after a `-` in `node` is its zone.
    ///
    /// # Errors
    /// Fails if there are no ports, or its files cannot be written.
    pub fn spawn(&self, node: &str, target: &str) -> anyhow::Result<Server> {
        let Self {
            connection,
            control,
            ingest,
            kafka,
            storage,
            more,
            lost_after,
            ..
        } = self;
        let (dir, [port]) = (self.dir.join(node), free_ports()?);
        let has_control = target == "all" || target.contains("control-plane");
        let port = if has_control { *control } else { port };
        let zone = node.split_once('-').map_or("a", |(_, zone)| zone);
        fs::create_dir_all(&dir)?;
        let config = format!(
            "{more}\ntarget: [{target}]\ncluster: {{ enabled: true, interval: 50ms }}\n\
             ingest: {{ kafka: {{ {connection}{kafka} }}{ingest} }}\n\
             storage: {{ local: {{ path: {} }}{storage} }}\n\
             control: {{ node: {node}, zone: {zone}, listen_address: \"127.0.0.1:{port}\", addresses: \"127.0.0.1:{control}\", waits: {{ lost_after: {lost_after} }} }}\n",
            self.blocks_dir().display(),
        );
        let mut server = Server::prepare(&self.binary, &dir, &config)?;
        server.spawn()?;
        Ok(server)
    }

    /// Starts the nodes, each given as name and roles, scales the ring to `partitions`, and waits until all are ready.
    /// The first node must run the control plane.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub async fn start<const N: usize>(
        &self,
        partitions: Option<u32>,
        nodes: [(&str, &str); N],
    ) -> anyhow::Result<[Server; N]> {
        let servers = nodes
            .into_iter()
            .map(|(node, target)| self.spawn(node, target));
        let mut servers: Vec<Server> = servers.collect::<Result<_, _>>()?;
        let scaled = eventually(TIMEOUT, || async {
            self.scale_ring(&servers[0], partitions)
        });
        scaled.await.with_context(|| servers[0].log())?;
        for server in &mut servers {
            server.wait_until_ready().await?;
        }
        Ok(servers.try_into().expect("one for each"))
    }

    /// Sets the ring's number of partitions, and shortens its waiting times. `None` means one partition for each live
    /// store of a zone.
    ///
    /// # Errors
    /// Fails if the control plane rejects the command.
    pub fn scale_ring(&self, control: &Server, partitions: Option<u32>) -> anyhow::Result<()> {
        let count = partitions.map(|count| format!("--partitions={count}"));
        let update =
            "ring update --ring=ingest --min-wait-milliseconds=1000 --lookback-milliseconds=3000";
        control.run_ctl(
            &update
                .split(' ')
                .chain(count.as_deref())
                .collect::<Vec<_>>(),
        )
    }

    /// Waits until the ring has `partitions` partitions, all active, each with `zones` owners and no pending handover.
    ///
    /// # Errors
    /// Fails if that does not happen within [`TIMEOUT`].
    pub async fn wait_for_ring(
        server: &Server,
        partitions: usize,
        zones: usize,
    ) -> anyhow::Result<()> {
        eventually(TIMEOUT, || async {
            let ring = Self::fetch_ring(server).await?;
            let is_settled = |it: &serde_json::Value| {
                let count = |of: &str| it[of].as_array().map(Vec::len);
                it["state"] == "PartitionActive"
                    && count("owner_ids") == Some(zones)
                    && count("heir_ids") == Some(0)
            };
            ensure!(
                ring.len() == partitions && ring.iter().all(is_settled),
                "{ring:?}"
            );
            Ok(())
        })
        .await
    }

    /// Returns the ring's partitions as `server` reports them. If it requires a token, settle it first, which creates one.
    ///
    /// # Errors
    /// Fails if the request fails or the response is malformed.
    pub async fn fetch_ring(server: &Server) -> anyhow::Result<Vec<serde_json::Value>> {
        let mut request = crate::client::plain_http_client()
            .get(format!("{}/partition/ring", server.client().base_url()));
        if let Ok(token) = fs::read_to_string(server.status_token_file()) {
            request = request.bearer_auth(token);
        }
        let mut ring: serde_json::Value = request
            .header("accept", "application/json")
            .send()
            .await?
            .json()
            .await?;
        Ok(serde_json::from_value(ring["partitions"].take())?)
    }
}
