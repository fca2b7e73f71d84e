//! `takt block convert`: rewrites blocks in another format.

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use indicatif::{BinaryBytes, ProgressBar};
use takt_block::BlockMeta;
use takt_compact::{RewriteError, RewriteOptions, RewriteStats, SizeLimits, TenantCompactor};
use takt_kit::{Clock as _, SystemClock};
use takt_model::{BlockFormat, ByteSize, Limits};
use takt_store::Catalogue;

use super::{BlockSelection, format_block_count};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    selection: BlockSelection,
    /// Target format. Blocks already in this format are skipped.
    #[arg(long, value_name = "FORMAT", value_parser = block_format_parser())]
    to: BlockFormat,
    /// Also replace blocks that Tempo wrote, as `storage.adopt_tempo_blocks` does. Tempo must not compact blocks at the same time.
    #[arg(long)]
    pub(super) adopt: bool,
    /// With `--adopt`, also convert blocks older than the default retention. Confirms that each tenant's `compaction.block_retention` is long enough to keep them.
    #[arg(long, requires = "adopt")]
    retention_is_set: bool,
    /// Approximate memory limit. Larger blocks are split to fit, into parts no smaller than 16 MB or 130,000 spans.
    #[arg(long, value_name = "BYTES", default_value = "1GiB")]
    memory: ByteSize,
    /// Show what would be converted, without changing anything.
    #[arg(long)]
    dry_run: bool,
}

fn block_format_parser() -> impl TypedValueParser<Value = BlockFormat> {
    PossibleValuesParser::new(BlockFormat::ALL.map(BlockFormat::name)).map(|name| {
        let mut all = BlockFormat::ALL.into_iter();
        all.find(|format| format.name() == name).unwrap_or_default()
    })
}

/// Fails if a block written by Tempo is older than the default retention.
///
/// A converted block belongs to Takt, so a server deletes it when the tenant's retention ends. This command knows only
/// the default retention, not the tenant's.
fn ensure_within_retention(metas: &[Arc<BlockMeta>]) -> Result<()> {
    let retention = Limits::default().block_retention;
    let oldest = SystemClock.now().minus(retention);
    let old = metas
        .iter()
        .filter(|meta| meta.is_written_by_tempo() && meta.end < oldest)
        .count();
    ensure!(
        old == 0,
        "nothing was converted: after conversion, a server would delete {} written by Tempo under the default retention of {} days. This command \
             cannot read the tenants' `compaction.block_retention`: make sure it is long enough (`0s` keeps blocks forever), then add `--retention-is-set`",
        format_block_count(old),
        retention.as_secs() / (24 * 3600)
    );
    Ok(())
}

async fn convert_block(
    catalogue: &Catalogue,
    meta: &Arc<BlockMeta>,
    args: &Args,
    bar: &ProgressBar,
) -> Result<RewriteStats> {
    if catalogue.store().may_be_rewritten_by_tempo(meta).await? {
        bail!(
            "the block has a `nocompact.flg` marker, so Tempo may still rewrite it; if Tempo is not running, delete that object"
        );
    }
    let options = RewriteOptions {
        format: args.to,
        expires: meta.takt.expires,
        ..RewriteOptions::default()
    };
    let job = TenantCompactor {
        view: None,
        catalogue,
        clock: &SystemClock,
        tenant: &meta.tenant,
        sizes: SizeLimits {
            memory_bytes: args.memory.as_usize(),
            ..takt_compact::Settings::default().size_limits()
        },
    };
    let (source, progress) = (std::slice::from_ref(meta), |bytes: u64| bar.inc(bytes));
    let rewritten = Box::pin(job.rewrite_in_memory(source, options, None, progress)).await;
    match rewritten {
        Err(RewriteError::Gone(_)) => {
            bail!("a server replaced the block during the conversion: run this command again")
        }
        done => Ok(done?),
    }
}

pub(super) async fn run(catalogue: &Catalogue, args: Args) -> Result<()> {
    let (store, to) = (catalogue.store(), args.to.name());
    let mut selected = args.selection.find_blocks(catalogue).await?;
    selected.metas.retain(|meta| meta.block_format() != args.to);
    let all = selected.metas.len();
    selected.metas.retain(|meta| store.may_modify(meta));
    let foreign = all - selected.metas.len();
    if foreign > 0 {
        println!(
            "skipped {} written by Tempo; once Tempo no longer uses this bucket, add `--adopt` to convert those too",
            format_block_count(foreign)
        );
    }
    if !args.retention_is_set {
        ensure_within_retention(&selected.metas)?;
    }
    if args.dry_run {
        let bytes = BinaryBytes(selected.total_bytes());
        println!(
            "{} ({bytes}) would be converted to {to}",
            format_block_count(selected.metas.len())
        );
        return selected.report_unreadable().into_result();
    }
    let (mut read, mut written, mut blocks) = (0, 0, 0);
    let convert = async |meta: &Arc<BlockMeta>, bar: &ProgressBar| {
        let done = convert_block(catalogue, meta, &args, bar).await?;
        (read, written) = (read + done.bytes_read, written + done.bytes_written);
        blocks += done.blocks.len();
        Ok::<_, anyhow::Error>(())
    };
    let outcome = selected.for_each_block(convert).await;
    for tenant in &selected.tenants {
        if !catalogue.hand_over_to_tempo(tenant).await? && args.to != BlockFormat::Native {
            println!(
                "`{tenant}/index.json.gz` belongs to Tempo and will not list the new blocks until Tempo rebuilds it"
            );
        }
    }
    match outcome.succeeded {
        0 => println!("no block was converted to {to}"),
        done => println!(
            "converted {} ({}) into {} ({}) in format {to}",
            format_block_count(done),
            BinaryBytes(read),
            format_block_count(blocks),
            BinaryBytes(written)
        ),
    }
    outcome.into_result()
}
