//! `takt block restore`: restores blocks that retention has removed and that are still in their grace period.

use anyhow::{Result, bail};
use indicatif::BinaryBytes;
use takt_store::Catalogue;

use super::{BlockSelection, ProcessedBlockCounts, format_block_count, print_block_error};
use crate::terminal::units::format_timestamp;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    selection: BlockSelection,
    /// Show what would be restored, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(catalogue: &Catalogue, args: Args) -> Result<()> {
    let Args { selection, dry_run } = args;
    let (time, mut found) = (selection.time_range()?, Vec::new());
    for tenant in selection.list_tenants(catalogue).await? {
        let listed = catalogue.refresh(&tenant).await?;
        let expired = catalogue.read_expired(&tenant, &listed).await?;
        found.push((tenant, listed, expired));
    }
    let is_expired = |block| {
        found
            .iter()
            .any(|(_, it, _)| it.expired.contains_key(block))
    };
    if let Some(block) = selection.blocks.iter().find(|block| !is_expired(*block)) {
        bail!(
            "block `{block}` cannot be restored: retention has not removed it, or its grace period is over"
        );
    }
    let mut outcome = ProcessedBlockCounts {
        succeeded: 0,
        failed: 0,
    };
    for (tenant, listed, mut expired) in found {
        for unreadable in expired
            .unreadable
            .iter()
            .filter(|it| selection.includes_block(it.block))
        {
            print_block_error(&tenant, unreadable.block, &unreadable.reason);
            outcome.failed += 1;
        }
        let metas = &mut expired.metas;
        metas.retain(|meta| selection.includes_block(meta.block) && meta.overlaps(time));
        let Some(since) = metas
            .iter()
            .filter_map(|it| listed.expired.get(&it.block))
            .min()
        else {
            continue;
        };
        if !dry_run {
            catalogue.restore(&tenant, metas).await?;
        }
        outcome.succeeded += metas.len();
        println!(
            "{tenant}: {} {} (traces: {}, size: {}, first removed at {})",
            if dry_run { "would restore" } else { "restored" },
            format_block_count(metas.len()),
            metas.iter().map(|meta| meta.traces).sum::<u64>(),
            BinaryBytes(metas.iter().map(|meta| meta.size).sum()),
            format_timestamp(since.0),
        );
    }
    match (outcome.succeeded, dry_run) {
        (0, _) => println!(
            "Nothing to restore: no selected block was removed by retention within `compaction.retention_grace`."
        ),
        (_, true) => {}
        (_, false) => println!(
            "Running servers show the blocks within `storage.blocklist_poll`. If a restored block is still older than its tenant's retention period, Takt removes the block again."
        ),
    }
    outcome.into_result()
}
