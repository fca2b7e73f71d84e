//! Runs SeaweedFS on loopback, with one S3 bucket.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use takt_testkit::{eventually, free_ports, plain_http_client};
use tokio::process::Child;

use super::{TIMEOUT, command, spawn_with_log};

const BUCKET: &str = "traces";
const ACCESS_KEY: &str = "soak";
const SECRET_KEY: &str = "soak-secret";
/// The number of volumes that SeaweedFS creates for a new bucket.
const VOLUMES: u64 = 7;

/// A server that is killed when dropped.
#[derive(Debug)]
pub(super) struct SeaweedFs {
    _process: Child,
    s3_port: u16,
}

impl SeaweedFs {
    pub(super) async fn start(weed: &Path, parent: &Path) -> anyhow::Result<Self> {
        let dir = parent.join("seaweedfs");
        fs::create_dir(&dir)?;
        let mut server = command(weed, &dir)?;
        server
            .args(["-logtostderr", "server", "-dir=.", "-filer", "-s3"])
            .args(["-ip=127.0.0.1", "-ip.bind=127.0.0.1"])
            .args(["-master.telemetry=false", "-master.peers=none"])
            .args(["-master.volumeSizeLimitMB=1024", "-volume.max=100"])
            .args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"])
            .arg("-s3.port.iceberg=0")
            .env("AWS_ACCESS_KEY_ID", ACCESS_KEY)
            .env("AWS_SECRET_ACCESS_KEY", SECRET_KEY);
        let ports @ [master_port, _, filer_port, s3_port] = free_ports()?;
        for (part, port) in ["master", "volume", "filer", "s3"].iter().zip(ports) {
            let [grpc_port] = free_ports()?;
            server.arg(format!("-{part}.port={port}"));
            server.arg(format!("-{part}.port.grpc={grpc_port}"));
        }
        let process = spawn_with_log(&mut server, &parent.join("seaweedfs.log"))?;

        let http = plain_http_client();
        let url = |port, path: &str| format!("http://127.0.0.1:{port}/{path}");
        // The first file creates the bucket.
        let created = eventually(TIMEOUT, || async {
            let request = http.put(url(filer_port, &format!("buckets/{BUCKET}/ready")));
            Ok(request.body("ready").send().await?.error_for_status()?)
        });
        created.await.context("creating a bucket in SeaweedFS")?;
        // The master fails writes while it warms up, and creates the bucket's other volumes only afterwards.
        let ready = eventually(TIMEOUT, || async {
            let status = http.get(url(master_port, "dir/status")).send().await?;
            let status: Value = status.json().await?;
            let volumes = status.pointer("/Topology/DataCenters/0/Racks/0/DataNodes/0/Volumes");
            ensure!(volumes.and_then(Value::as_u64) >= Some(VOLUMES), "{status}");
            let s3 = http.get(url(s3_port, "status")).send().await?;
            Ok(s3.error_for_status()?)
        });
        ready.await.context("starting SeaweedFS")?;
        Ok(Self {
            _process: process,
            s3_port,
        })
    }

    /// Returns the value of `storage.s3` in Takt's configuration.
    pub(super) fn config(&self) -> String {
        format!(
            "{{ bucket: {BUCKET}, prefix: blocks, endpoint: 'http://127.0.0.1:{}', access_key: {ACCESS_KEY}, secret_key: {SECRET_KEY}, insecure: true, forcepathstyle: true }}",
            self.s3_port
        )
    }
}
