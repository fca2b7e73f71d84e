//! Fault tests of the real server, with one module and subcommand for each.
//!
//! - `server`: crashes, pauses and full disks of a single process.
//! - `outage`: a data plane without its control plane.
//! - `store`: an unavailable object store.
//! - `cluster`: process, network and disk faults in a replicated control plane.
//! - `scale`: many processes that share one bucket.
//! - `kafka`: separate roles and their Kafka brokers.
//! - `sampling`: several samplers and the traces that they keep.
//! - `soak`: an hour of production traffic on SeaweedFS, with TLS and authentication.

mod cluster;
mod kafka;
mod outage;
mod random;
mod sampling;
mod scale;
mod server;
mod soak;
mod store;

use clap::Parser;

#[derive(Debug, Parser)]
enum Program {
    /// Kills one server at random moments and counts the spans that are left.
    Server(server::Arguments),
    /// Takes the control plane away from a data plane, and restarts it meanwhile.
    Outage(outage::Arguments),
    /// Takes the object store away while spans come.
    Store(store::Arguments),
    /// Runs the cluster of a control plane under faults of process, network and disk.
    Cluster(cluster::Arguments),
    /// Runs many processes over one bucket while they come, go, die and sleep, and the bucket fails.
    Scale(scale::Arguments),
    /// Runs roles apart over three brokers while both die and sleep, and partitions come and go.
    Kafka(kafka::Arguments),
    /// Runs two samplers, then five, then two, while they die, sleep and lag.
    Sampling(sampling::Arguments),
    /// Runs a cluster on SeaweedFS for an hour, while certificates rotate and processes are killed and replaced.
    Soak(soak::Arguments),
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    match Program::parse() {
        Program::Server(arguments) => server::run(arguments).await,
        Program::Outage(arguments) => outage::run(arguments).await,
        Program::Store(arguments) => store::run(arguments).await,
        Program::Scale(arguments) => scale::run(arguments).await,
        Program::Kafka(arguments) => kafka::run(arguments).await,
        Program::Sampling(arguments) => sampling::run(arguments).await,
        Program::Soak(arguments) => soak::run(arguments).await,
        Program::Cluster(arguments) => cluster::run(arguments).await,
    }
}
