//! `takt block`: commands that work directly on the blocks in a store, without a server.
//!
//! A server may run at the same time, because these commands update the tenant's catalogue (its list of blocks) in the
//! way that a server does.

mod convert;
mod export;
mod restore;
mod show;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use clap::Subcommand;
use indicatif::{ProgressBar, ProgressStyle};
use takt_block::BlockMeta;
use takt_kit::SystemClock;
use takt_model::{BlockId, TenantId, TimeRange, UnixNano};
use takt_store::{Backend, Catalogue, Store, UnreadableBlock, catalogue};

use crate::location::StorageLocation;
use crate::{config, serve};

/// Size of the store's cache, which is enough for the block that is being read.
const CACHE_BYTES: u64 = 64 << 20;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
    /// Server configuration file whose `storage` section locates the blocks. Without this or `--store`, the default directory is used.
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Directory or URL, such as `s3://bucket/prefix`, that contains one directory per tenant. Credentials are read from the environment.
    #[arg(
        long,
        global = true,
        value_name = "LOCATION",
        conflicts_with = "config"
    )]
    store: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the active blocks, newest first.
    List(show::ListArgs),
    /// Show a block's metadata and the size of each column.
    Inspect(show::InspectArgs),
    /// Read blocks completely to check them; exit 1 if one is damaged. Index partitions are not checked.
    Verify(BlockSelection),
    /// Rewrite blocks in another format, replacing the originals. If interrupted, run it again to continue.
    Convert(convert::Args),
    /// Export the spans in blocks as OTLP, JSON or CSV.
    Export(export::Args),
    /// Bring back blocks that retention removed within `compaction.retention_grace`. Increase the retention period first, or Takt removes the blocks again.
    Restore(restore::Args),
}

/// Selects blocks.
#[derive(Debug, Default, clap::Args)]
struct BlockSelection {
    /// Block IDs. Defaults to all blocks.
    #[arg(value_name = "BLOCK")]
    blocks: Vec<BlockId>,
    /// Select only this tenant's blocks. Can be repeated.
    #[arg(long = "tenant", value_name = "TENANT", value_parser = TenantId::new)]
    tenants: Vec<TenantId>,
    /// Select only blocks with spans after this time (Unix seconds or RFC 3339).
    #[arg(long, value_parser = parse_time)]
    start: Option<UnixNano>,
    /// Select only blocks with spans before this time (Unix seconds or RFC 3339).
    #[arg(long, value_parser = parse_time)]
    end: Option<UnixNano>,
}

#[derive(Debug, Default)]
struct SelectedBlocks {
    tenants: Vec<TenantId>,
    metas: Vec<Arc<BlockMeta>>,
    unreadable: Vec<(TenantId, UnreadableBlock)>,
}

/// Opens the store and runs a `takt block` subcommand on it.
///
/// # Errors
/// Fails if the store is unavailable or a block cannot be read. The other blocks are processed first.
pub(crate) async fn run(args: Args) -> Result<()> {
    let mut store = open_store(args.config, args.store)?;
    // A block written by Tempo can have expired only if Takt had adopted it.
    let is_restore = matches!(args.command, Command::Restore(_));
    if is_restore || matches!(&args.command, Command::Convert(convert) if convert.adopt) {
        store = store.with_modifiable_tempo_blocks(true);
    }
    let (settings, metrics) = (
        catalogue::Settings::default(),
        takt_store::Metrics::default(),
    );
    let catalogue = Catalogue::new(store, settings, Arc::new(SystemClock), metrics);
    match args.command {
        Command::List(args) => show::list(&catalogue, args).await,
        Command::Inspect(args) => show::inspect(&catalogue, args).await,
        Command::Verify(selection) => verify(&catalogue, &selection).await,
        Command::Convert(args) => Box::pin(convert::run(&catalogue, args)).await,
        Command::Restore(args) => restore::run(&catalogue, args).await,
        Command::Export(args) => export::run(&catalogue, args).await,
    }
}

fn open_store(config: Option<PathBuf>, location: Option<String>) -> Result<Store> {
    let metrics = takt_store::Metrics::default();
    if let Some(location) = location {
        let StorageLocation { store, path } = StorageLocation::parse(&location)?;
        return Ok(Store::from_client(store, path, CACHE_BYTES, metrics));
    }
    let settings = takt_store::Settings {
        cache_bytes: CACHE_BYTES,
        ..serve::wiring::store_settings(&config::load(config.as_deref(), None)?.settings)
    };
    if let Backend::Local { path } = &settings.backend {
        ensure!(
            path.is_dir(),
            "directory `{}` does not exist: specify the location of the blocks with `--config` or `--store`",
            path.display()
        );
    }
    Ok(Store::open(&settings, metrics)?)
}

async fn verify(catalogue: &Catalogue, selection: &BlockSelection) -> Result<()> {
    let selected = selection.find_blocks(catalogue).await?;
    let verify = async |meta: &Arc<BlockMeta>, _: &ProgressBar| {
        Ok(catalogue.store().verify_block(meta).await?)
    };
    let outcome = selected.for_each_block(verify).await;
    println!("{} verified", format_block_count(outcome.succeeded));
    outcome.into_result()
}

impl BlockSelection {
    /// Returns the selected tenants that have objects in the store.
    async fn list_tenants(&self, catalogue: &Catalogue) -> Result<Vec<TenantId>> {
        let mut tenants = catalogue.store().list_tenants().await?;
        if let Some(unknown) = self.tenants.iter().find(|it| !tenants.contains(it)) {
            bail!(
                "no data is stored for tenant `{unknown}`; run `takt block list` to see which tenants have blocks"
            );
        }
        tenants.retain(|tenant| self.tenants.is_empty() || self.tenants.contains(tenant));
        Ok(tenants)
    }

    fn time_range(&self) -> Result<TimeRange> {
        let time = TimeRange {
            start: self.start.unwrap_or(UnixNano::MIN),
            end: self.end.unwrap_or(UnixNano::MAX),
        };
        ensure!(time.start <= time.end, "`--end` is before `--start`");
        Ok(time)
    }

    fn includes_block(&self, block: BlockId) -> bool {
        self.blocks.is_empty() || self.blocks.contains(&block)
    }

    async fn find_blocks(&self, catalogue: &Catalogue) -> Result<SelectedBlocks> {
        let (tenants, time) = (self.list_tenants(catalogue).await?, self.time_range()?);
        let mut found = SelectedBlocks::default();
        for tenant in &tenants {
            let blocks = catalogue.refresh(tenant).await?;
            let metas = blocks
                .metas
                .iter()
                .filter(|meta| self.includes_block(meta.block));
            found.metas.extend(metas.cloned());
            let unreadable = blocks
                .unreadable
                .iter()
                .filter(|known| self.includes_block(known.block));
            found
                .unreadable
                .extend(unreadable.map(|known| (tenant.clone(), known.clone())));
        }
        let is_found = |block: &&BlockId| {
            found.metas.iter().any(|meta| meta.block == **block)
                || found
                    .unreadable
                    .iter()
                    .any(|(_, known)| known.block == **block)
        };
        if let Some(block) = self.blocks.iter().find(|block| !is_found(block)) {
            bail!("block `{block}` not found; it may have been compacted, converted or deleted");
        }
        ensure!(
            !found.metas.is_empty() || !found.unreadable.is_empty(),
            "no blocks found: specify the location that contains one directory per tenant; if retention removed the blocks, see `takt block restore`"
        );
        found.metas.retain(|meta| meta.overlaps(time));
        Ok(SelectedBlocks { tenants, ..found })
    }
}

/// Number of blocks for which a command succeeded, and number of blocks for which it failed.
#[derive(Debug, Clone, Copy)]
struct ProcessedBlockCounts {
    succeeded: usize,
    failed: usize,
}

impl SelectedBlocks {
    fn total_bytes(&self) -> u64 {
        let sizes = self.metas.iter().map(|meta| meta.size);
        sizes.fold(0, u64::saturating_add)
    }

    /// Runs `work` on each block, with a progress bar in bytes on a terminal. Reports each failure and continues.
    async fn for_each_block(
        &self,
        mut work: impl AsyncFnMut(&Arc<BlockMeta>, &ProgressBar) -> Result<()>,
    ) -> ProcessedBlockCounts {
        let template = "{wide_bar} {binary_bytes} of {binary_total_bytes}, {eta} left";
        let style =
            ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
        let bar = ProgressBar::new(self.total_bytes()).with_style(style);
        bar.enable_steady_tick(Duration::from_millis(250));
        let mut outcome = self.report_unreadable();
        for meta in &self.metas {
            let before = bar.position();
            match work(meta, &bar).await {
                Ok(()) => outcome.succeeded += 1,
                Err(error) => {
                    outcome.failed += 1;
                    bar.suspend(|| print_block_error(&meta.tenant, meta.block, &error.to_string()));
                }
            }
            bar.set_position(before.saturating_add(meta.size));
        }
        bar.finish_and_clear();
        outcome
    }

    /// Reports the blocks whose metadata is unreadable, and counts them as failed.
    fn report_unreadable(&self) -> ProcessedBlockCounts {
        for (tenant, known) in &self.unreadable {
            print_block_error(tenant, known.block, &known.reason);
        }
        ProcessedBlockCounts {
            succeeded: 0,
            failed: self.unreadable.len(),
        }
    }
}

impl ProcessedBlockCounts {
    fn into_result(self) -> Result<()> {
        ensure!(
            self.failed == 0,
            "{} failed",
            format_block_count(self.failed)
        );
        Ok(())
    }
}

#[expect(clippy::print_stderr, reason = "standard output may be the spans")]
fn print_block_error(tenant: &TenantId, block: BlockId, reason: &str) {
    let reason = reason
        .strip_prefix(&format!("block `{block}`: "))
        .unwrap_or(reason);
    eprintln!(
        "{tenant}/{block}: {}",
        crate::terminal::escape_for_terminal(reason, "")
    );
}

fn format_block_count(blocks: usize) -> String {
    takt_model::format_count(blocks as u64, "block")
}

fn parse_time(text: &str) -> Result<UnixNano> {
    let seconds = text.parse().ok().or_else(|| {
        let time = chrono::DateTime::parse_from_rfc3339(text).ok()?;
        u64::try_from(time.timestamp()).ok()
    });
    let seconds =
        seconds.context("expected Unix seconds or a time such as 2026-09-21T14:00:00Z")?;
    Ok(UnixNano::from_secs(seconds))
}
