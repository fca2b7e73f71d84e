//! The `takt` binary, which contains the server with all its roles and the command-line tools.
//!
//! Users and service managers run it, and no other crate depends on it. It reads the arguments and the configuration
//! file, handles signals, and wires the other crates together. Start at `run`, which dispatches the subcommands, and
//! then read `serve.rs` for the server's startup or `config.rs` for its settings.
#![expect(
    clippy::print_stdout,
    reason = "a command line program answers on standard output"
)]

mod block;
mod canary;
mod certificates;
mod check_config;
mod codec;
mod config;
mod ctl;
mod demo;
mod doctor;
mod help;
mod input;
mod location;
mod migrate;
mod paths;
mod query;
mod sampling;
mod send;
mod serve;
mod signals;
mod store;
mod telemetry;
mod terminal;
mod top;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{FromArgMatches as _, Parser, Subcommand};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long an idle blocking thread lives. Each thread holds allocator pages that no purge can release (ADR 5).
const IDLE_THREAD_LIFETIME: Duration = Duration::from_millis(50);

/// Stores and searches distributed traces, and shows what broke, when, and why.
#[derive(Debug, Parser)]
#[command(name = "takt", version, propagate_version = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

// The help lists the commands in this order, so the most common ones come first.
#[derive(Debug, Subcommand)]
enum Command {
    /// Run the server.
    Serve(ConfigArgs),
    /// Send two hours of example traces that end in an incident.
    Demo(demo::Args),
    /// Replay trace files (OTLP, Jaeger, Zipkin and others) to an OTLP endpoint.
    Send(send::Args),
    /// Query a running server: search traces, compute metrics, fetch a trace, or list tags and values.
    Query(query::Args),
    /// Explain why a trace was kept or dropped, restore dropped traces, and simulate other policies.
    Sampling(sampling::Args),
    /// Administer a running server: tenants, access, sampling, billing and the cluster.
    Ctl(ctl::Args),
    /// Show live per-tenant rates, lag and the slowest queries.
    Top(top::Args),
    /// Check the configuration, ports, disks, bucket, clocks and cluster, and suggest fixes; exit 1 if there is a problem.
    Doctor(doctor::Args),
    /// Health check: exit 0 if the server is ready, 1 otherwise.
    Ready(ctl::ConnectionArgs),
    /// Validate a configuration file and report every problem; exit 1 if there is one.
    CheckConfig(ConfigArgs),
    /// Print the effective configuration, including defaults.
    PrintConfig(ConfigArgs),
    /// Migrate from Tempo: convert its configuration and overrides, and compare its query results with Takt's.
    Migrate(migrate::Args),
    /// Send test traces to Takt or Tempo, and check that queries return them.
    Canary(canary::Args),
    /// List, inspect, verify, convert, export and restore Takt and Tempo blocks in a bucket. No server is needed.
    Block(block::Args),
    /// Show which installation owns the store, or take the store over.
    Store(store::Args),
    /// Print the version and build information.
    Version,
    /// Print a shell completion script.
    Completion {
        /// Shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command.
    Man {
        /// Output directory. It is created if it does not exist.
        dir: PathBuf,
    },
}

#[derive(Debug, clap::Args)]
struct ConfigArgs {
    /// YAML configuration file. Without it, Takt uses the defaults and listens on localhost.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Comma-separated roles that this process runs: all, gateway, distributor, sampler, live-store, block-builder,
    /// metrics-generator, query-frontend, querier, backend-scheduler, backend-worker, control-plane, canary. Defaults to `target` in the configuration file.
    #[arg(long, value_name = "ROLES")]
    target: Option<config::TargetRoles>,
}

fn main() -> ExitCode {
    let matches = help::build_command().try_get_matches();
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => {
            return terminal::print_usage(&send::hide_stray_argument(error, std::env::args_os()));
        }
    };

    match run(cli.command) {
        Ok(code) => code,
        // A reader such as `head` closed the pipe early, which is not an error.
        Err(error) if is_broken_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => {
            telemetry::print_fatal_error(&error);
            ctl::exit_code(&error).into()
        }
    }
}

fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Migrate(args) => return build_runtime()?.block_on(migrate::run(args)),
        Command::Doctor(args) => return build_runtime()?.block_on(doctor::run(args)),
        Command::Version => println!("takt {}", env!("CARGO_PKG_VERSION")),
        Command::CheckConfig(file) => {
            build_runtime()?
                .block_on(async { check_config::run(file.config.as_deref(), file.target) })?;
        }
        Command::PrintConfig(file) => {
            let config = config::load(file.config.as_deref(), file.target)?;
            print!("{}", config.to_yaml());
        }
        Command::Serve(file) => {
            let runtime = build_runtime()?;
            // SIGTERM and SIGINT are handled later, so that they interrupt a read that blocks.
            let reload = runtime.block_on(async { signals::ReloadSignals::install() })?;
            let config = config::load(file.config.as_deref(), file.target)?;
            runtime.block_on(serve::serve(config, reload))?;
        }
        Command::Send(args) => build_runtime()?.block_on(send::run(args))?,
        Command::Demo(args) => build_runtime()?.block_on(demo::run(args))?,
        Command::Query(args) => build_runtime()?.block_on(query::run(args))?,
        Command::Sampling(args) => build_runtime()?.block_on(sampling::run(args))?,
        Command::Canary(args) => build_runtime()?.block_on(canary::run(args))?,
        Command::Ctl(args) => build_runtime()?.block_on(ctl::run(args))?,
        Command::Block(args) => build_runtime()?.block_on(block::run(args))?,
        Command::Store(args) => build_runtime()?.block_on(store::run(args))?,
        Command::Top(args) => build_runtime()?.block_on(top::run(args))?,
        Command::Ready(connection) => {
            let (runtime, pages) = (build_runtime()?, connection.status_client()?);
            let path = takt_endpoints::table::READY.path;
            let text = runtime.block_on(pages.get_text(connection.endpoint(), path))?;
            let text = terminal::escape_for_terminal(&text, terminal::LAYOUT_CHARACTERS);
            print!("{text}");
        }
        Command::Completion { shell } => help::print_completion(shell)?,
        Command::Man { dir } => help::write_man_pages(&dir)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<std::io::Error>();
    error.is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

fn build_runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    // Install one crypto provider for all TLS users. With two available and no default, rustls panics on first use.
    let _already_installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
    Ok(tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("takt")
        .thread_keep_alive(IDLE_THREAD_LIFETIME)
        .build()?)
}
