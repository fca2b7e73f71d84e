//! Starts, kills and configures the Takt processes, and runs `takt ctl` and `takt canary` against them.

use std::cell::Cell;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use serde_json::{Value, json};
use takt_server::auth::generate_secret;
use takt_testkit::{ProcessUsage, eventually, free_ports};
use tokio::process::{Child, Command};

use super::load::{POLICIES, Tenant};
use super::seaweedfs::SeaweedFs;
use super::tls::{Authority, DOMAIN};
use super::usage::Sample;
use super::{Arguments, TIMEOUT, command, run_command, spawn_with_log};

pub(super) const NODES: usize = 3;
/// The value of `server.max_memory`.
const MAX_MEMORY_MIB: u64 = 2048;
/// The usual default of Linux. Takt must raise it to serve all senders.
const SOFT_LIMIT_ON_OPEN_FILES: u32 = 1024;

/// The ports that clients use. A replacement takes them over from the process that it replaces.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ports {
    pub(super) http: u16,
    grpc: u16,
    pub(super) otlp_grpc: u16,
    pub(super) otlp_http: u16,
}

/// A process that is killed when dropped.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) name: String,
    ports: Ports,
    internal_port: u16,
    process: Child,
}

impl Node {
    pub(super) async fn kill(&mut self) -> anyhow::Result<()> {
        Ok(self.process.kill().await?)
    }

    pub(super) fn check_running(&mut self) -> anyhow::Result<()> {
        match self.process.try_wait()? {
            Some(status) => bail!("{} ended with {status}", self.name),
            None => Ok(()),
        }
    }

    pub(super) fn measure(&self) -> anyhow::Result<Sample> {
        Sample::of_process(self.pid()?)
    }

    /// Prints the process's highest memory use so far, and checks it against `server.max_memory`.
    pub(super) fn check_peak_memory(&self) -> anyhow::Result<()> {
        let name = &self.name;
        let peak = ProcessUsage::for_pid(self.pid()?)?.peak_resident_bytes >> 20;
        println!("  {name}: peak of {peak} MiB");
        ensure!(
            peak <= MAX_MEMORY_MIB,
            "{name} has used {peak} MiB, but `server.max_memory` is {MAX_MEMORY_MIB} MiB"
        );
        Ok(())
    }

    fn pid(&self) -> anyhow::Result<u32> {
        self.process.id().context("the process has ended")
    }
}

#[derive(Debug)]
pub(super) struct Cluster<'a> {
    arguments: &'a Arguments,
    dir: &'a Path,
    store: &'a SeaweedFs,
    pub(super) authority: Authority<'a>,
    pub(super) ports: Vec<Ports>,
    http: reqwest::Client,
    admin_token: String,
    nodes_added: Cell<u32>,
}

impl<'a> Cluster<'a> {
    pub(super) async fn start(
        arguments: &'a Arguments,
        dir: &'a Path,
        store: &'a SeaweedFs,
    ) -> anyhow::Result<(Self, Vec<Node>)> {
        let authority = Authority::create(arguments.programs.join("openssl"), dir).await?;
        let admin_token = generate_secret()?.reveal().to_owned();
        fs::write(dir.join("admin.token"), &admin_token)?;
        let ports = (0..NODES).map(|_| {
            let [http, grpc, otlp_grpc, otlp_http] = free_ports()?;
            Ok(Ports {
                http,
                grpc,
                otlp_grpc,
                otlp_http,
            })
        });
        let cluster = Self {
            arguments,
            dir,
            store,
            ports: ports.collect::<anyhow::Result<_>>()?,
            http: authority.client().build()?,
            authority,
            admin_token,
            nodes_added: Cell::new(0),
        };
        let mut nodes = Vec::new();
        for index in 0..NODES {
            nodes.push(cluster.add_node(index).await?);
        }
        for node in &mut nodes {
            cluster.wait_until_ready(node).await?;
        }
        Ok((cluster, nodes))
    }

    /// Starts a process with a new name and an empty disk, on the client ports at `index`.
    pub(super) async fn add_node(&self, index: usize) -> anyhow::Result<Node> {
        let number = self.nodes_added.replace(self.nodes_added.get() + 1);
        let (name, [internal_port]) = (format!("takt-{number}"), free_ports()?);
        let ports @ Ports {
            http,
            grpc,
            otlp_grpc,
            otlp_http,
        } = self.ports[index];
        let tls = format!("cert_file: {name}.pem, key_file: {name}.key");
        // Five minutes is the default. A short run must write blocks too.
        let block_seconds = (self.arguments.seconds / 3).min(300);
        // The read cache and the job cache are small, so that they are full before the test looks for growth.
        let config = format!(
            "\
data_dir: {name}
auth: required
multitenancy: {{ enabled: true }}
cluster: {{ enabled: true }}
storage: {{ backend: s3, s3: {s3}, cache_bytes: 32MiB }}
query: {{ job_cache_bytes: 256KiB }}
ingest: {{ max_block_age: {block_seconds}s, decision_wait: 5s, max_decision_wait: 5s }}
server:
  max_memory: {MAX_MEMORY_MIB}MiB
  http_listen_address: 127.0.0.1:{http}
  grpc_listen_address: 127.0.0.1:{grpc}
  tls: {{ {tls} }}
receivers:
  otlp:
    grpc: {{ endpoint: 127.0.0.1:{otlp_grpc} }}
    http: {{ endpoint: 127.0.0.1:{otlp_http} }}
    tls: {{ {tls} }}
control:
  node: {name}
  listen_address: 127.0.0.1:{internal_port}
  advertise_address: 127.0.0.1:{internal_port}
  tls: {{ {tls}, ca_file: ca.pem, members: '*.{DOMAIN}' }}
  auth: {{ admin_token_file: admin.token }}
  waits: {{ lost_after: 15s }}
",
            s3 = self.store.config()
        );
        fs::write(self.dir.join(format!("{name}.yaml")), config)?;
        self.authority.issue(&name).await?;
        Ok(Node {
            process: self.spawn(&name)?,
            name,
            ports,
            internal_port,
        })
    }

    pub(super) fn restart(&self, node: &mut Node) -> anyhow::Result<()> {
        node.process = self.spawn(&node.name)?;
        Ok(())
    }

    fn spawn(&self, name: &str) -> anyhow::Result<Child> {
        let script = format!(
            "ulimit -Sn {SOFT_LIMIT_ON_OPEN_FILES} && exec \"$0\" serve --config {name}.yaml"
        );
        let mut shell = command(Path::new("/bin/sh"), self.dir)?;
        shell.args(["-c", &script]);
        shell.arg(std::path::absolute(&self.arguments.takt)?);
        spawn_with_log(&mut shell, &self.dir.join(format!("{name}.log")))
    }

    pub(super) async fn wait_until_ready(&self, node: &mut Node) -> anyhow::Result<()> {
        let url = format!("https://127.0.0.1:{}/ready", node.ports.http);
        let ready = eventually(TIMEOUT, || async {
            Ok(self.http.get(&url).send().await?.error_for_status()?)
        });
        tokio::select! {
            ready = ready => ready.map(drop).with_context(|| format!("starting {}", node.name)),
            status = node.process.wait() => bail!("{} ended with {}", node.name, status?),
        }
    }

    /// Replaces a node's certificate, and waits until all its ports serve the new one.
    pub(super) async fn rotate_certificate(&self, node: &Node) -> anyhow::Result<()> {
        self.authority.issue(&node.name).await?;
        let Ports {
            http,
            grpc,
            otlp_grpc,
            otlp_http,
        } = node.ports;
        for port in [http, grpc, otlp_grpc, otlp_http, node.internal_port] {
            self.authority.wait_until_served(&node.name, port).await?;
        }
        Ok(())
    }

    /// Creates a tenant with sampling policies, and a token that writes and reads its traces.
    pub(super) async fn create_tenant(&self, name: String) -> anyhow::Result<Tenant> {
        self.create("tenants", json!({ "name": name })).await?;
        for (policy, rule) in POLICIES {
            let mut ctl = self.takt("ctl", "admin.token")?;
            ctl.args(["policy", "create", &name, "--name", policy, "--rule", rule]);
            run_command(&mut ctl).await?;
        }
        let scopes = ["traces:write", "traces:read"];
        let policy = json!({ "name": name, "realms": [{ "tenant": name }], "scopes": scopes });
        self.create("accesspolicies", policy).await?;
        let token = json!({ "name": name, "access_policy": name });
        let created = self.create("tokens", token).await?;
        let token = created["token"].as_str();
        let token = token.context("the response has no token")?;
        Ok(Tenant::new(name, token.to_owned()))
    }

    async fn create(&self, kind: &str, resource: Value) -> anyhow::Result<Value> {
        let port = self.ports[0].http;
        let url = format!("https://127.0.0.1:{port}/admin/api/v3/{kind}");
        let request = self.http.post(url).bearer_auth(&self.admin_token);
        let response = request.json(&resource).send().await?;
        let (status, body) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "creating {resource}: {status} {body}");
        Ok(serde_json::from_str(&body)?)
    }

    /// Runs one round of the canary.
    pub(super) async fn run_canary(&self, tenant: &Tenant) -> anyhow::Result<()> {
        fs::write(self.dir.join("canary.token"), &tenant.token)?;
        let otlp = format!("https://127.0.0.1:{}", self.ports[0].otlp_http);
        let mut canary = self.takt("canary", "canary.token")?;
        canary.args(["--tenant", &tenant.name, "--otlp", &otlp]);
        run_command(canary.args(["--patience", &TIMEOUT.as_secs().to_string()])).await
    }

    /// Returns a client command for the first process, which is never killed.
    fn takt(&self, subcommand: &str, token_file: &str) -> anyhow::Result<Command> {
        let endpoint = format!("https://127.0.0.1:{}", self.ports[0].http);
        let mut takt = command(&self.arguments.takt, self.dir)?;
        takt.args([subcommand, "--endpoint", &endpoint]);
        takt.args(["--ca", "ca.pem", "--token-file", token_file]);
        Ok(takt)
    }
}
