//! What the real server does when it is killed, stopped, starved and cut off.
//!
//! `server` is about one process and the spans it acknowledged, `outage` about a data plane that is left alone, `store`
//! about an object store that is away, `cluster` about the several nodes of a control plane and the commands they acknowledged,
//! `scale` about many processes over one bucket and the spans they acknowledged, `kafka` about roles apart and their brokers,
//! `sampling` about several samplers and the traces they keep.
#![expect(clippy::print_stdout, reason = "a program reports on standard output")]

mod cluster;
mod kafka;
mod outage;
mod random;
mod sampling;
mod scale;
mod server;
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
        Program::Cluster(arguments) => cluster::run(arguments).await,
    }
}
