//! `takt`: one binary, every role. Reads arguments, the configuration file and signals; the rest is wiring.
#![expect(
    clippy::print_stdout,
    reason = "a command line program answers on standard output"
)]

mod block;
mod canary;
mod config;
mod ctl;
mod doctor;
mod help;
mod migrate;
mod place;
mod query;
mod sampling;
mod send;
mod serve;
mod telemetry;
mod top;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{FromArgMatches as _, Parser, Subcommand};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A distributed-tracing platform: OTLP in, columnar blocks in object storage, TraceQL out.
#[derive(Debug, Parser)]
#[command(name = "takt", version, propagate_version = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the server.
    Serve(FileArgs),
    /// Print the version and what it was built from.
    Version,
    /// Report every problem of a configuration file; exit 1 if there is one.
    CheckConfig(FileArgs),
    /// Print the effective configuration, defaults filled in.
    PrintConfig(FileArgs),
    /// Replay trace files (OTLP, Jaeger, Zipkin and others) to an OTLP endpoint.
    Send(send::Args),
    /// Search, fetch a trace, list tags and values of a running server.
    Query(query::Args),
    /// Ask why a trace was kept or dropped, bring dropped ones back, try other policies.
    Sampling(sampling::Args),
    /// Send known traces to a Takt or a Tempo, and check what comes back.
    Canary(canary::Args),
    /// Administer a running server: tenants, access, sampling, money, the cluster.
    Ctl(ctl::Args),
    /// Come from Tempo: translate its configuration and overrides, and compare its answers with Takt's.
    Migrate(migrate::Args),
    /// List, inspect, verify, convert and export the blocks in a bucket, Takt's and Tempo's; no server is needed.
    Block(block::Args),
    /// Look at configuration, ports, disks, bucket, clocks and cluster, and say what to do; exit 1 if there is a problem.
    Doctor(doctor::Args),
    /// Show rates by tenant, lag and the slowest queries, as they are now.
    Top(top::Args),
    /// Exit 0 if a process is ready, 1 otherwise: for health checks.
    Ready(ctl::Connection),
    /// Print the script by which a shell completes these commands.
    Completion {
        /// For which shell.
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command.
    Man {
        /// Where to; it is made if it is not there.
        dir: PathBuf,
    },
}

#[derive(Debug, clap::Args)]
struct FileArgs {
    /// The YAML configuration file; without it everything has its default, on loopback.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Which roles this process plays, with commas between: all, gateway, distributor, sampler, live-store, block-builder,
    /// metrics-generator, query-frontend, querier, backend-scheduler, backend-worker, control-plane, canary. Without it, `target` of the file.
    #[arg(long, value_name = "ROLES")]
    target: Option<config::Target>,
}

fn main() -> ExitCode {
    let cli = Cli::from_arg_matches(&help::command().get_matches());
    let cli = cli.unwrap_or_else(|error| error.exit());
    match run(cli.command) {
        Ok(code) => code,
        // Whoever read the answer has seen enough, as `head`.
        Err(error) if is_closed(&error) => ExitCode::SUCCESS,
        Err(error) => {
            telemetry::complain(&error);
            ctl::exit_code(&error).into()
        }
    }
}

fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Version => {
            println!("takt {}", env!("CARGO_PKG_VERSION"));
            Ok(ExitCode::SUCCESS)
        }
        Command::CheckConfig(file) => config::check(file.config.as_deref(), file.target),
        Command::PrintConfig(file) => {
            print!(
                "{}",
                config::load(file.config.as_deref(), file.target)?.to_yaml()
            );
            Ok(ExitCode::SUCCESS)
        }
        Command::Serve(file) => {
            let config = config::load(file.config.as_deref(), file.target)?;
            runtime()?.block_on(serve::serve(config))?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Send(args) => done(runtime()?.block_on(send::run(args))),
        Command::Query(args) => done(runtime()?.block_on(query::run(args))),
        Command::Sampling(args) => done(runtime()?.block_on(sampling::run(args))),
        Command::Canary(args) => done(runtime()?.block_on(canary::run(args))),
        Command::Migrate(args) => runtime()?.block_on(migrate::run(args)),
        Command::Ctl(args) => done(runtime()?.block_on(ctl::run(args))),
        Command::Block(args) => done(runtime()?.block_on(block::run(args))),
        Command::Doctor(args) => runtime()?.block_on(doctor::run(args)),
        Command::Top(args) => done(runtime()?.block_on(top::run(args))),
        Command::Ready(connection) => {
            let (runtime, pages) = (runtime()?, connection.pages()?);
            print!(
                "{}",
                runtime.block_on(pages.text(connection.endpoint(), "/ready"))?
            );
            Ok(ExitCode::SUCCESS)
        }
        Command::Completion { shell } => done(help::completion(shell)),
        Command::Man { dir } => done(help::man(&dir)),
    }
}

fn is_closed(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<std::io::Error>();
    error.is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

fn done(result: anyhow::Result<()>) -> anyhow::Result<ExitCode> {
    result.map(|()| ExitCode::SUCCESS)
}

fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    // One crypto provider for everything that speaks TLS; a second one would panic at first use.
    let _already_installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
    Ok(tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("takt")
        .build()?)
}
