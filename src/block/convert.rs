//! `takt block convert`.

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use indicatif::{BinaryBytes, ProgressBar};
use takt_block::Meta;
use takt_compact::{RewriteError, Wanted, replace_in_parts};
use takt_kit::{Clock as _, SystemClock};
use takt_model::{BlockFormat, ByteSize, Limits};
use takt_store::Catalogue;

use super::{Selection, counted};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    selection: Selection,
    /// Blocks that have this format stay as they are.
    #[arg(long, value_name = "FORMAT", value_parser = format())]
    to: BlockFormat,
    /// Blocks that Tempo wrote are replaced, too, as with `storage.adopt_tempo_blocks`. No Tempo may merge blocks meanwhile.
    #[arg(long)]
    pub(super) adopt: bool,
    /// With `--adopt`, also those older than the default retention: the tenants have a `compaction.block_retention` that suits them.
    #[arg(long, requires = "adopt")]
    retention_is_set: bool,
    /// A block is cut into as many as it takes to convert it within about so much; none is cut finer than 16 MB or 130,000 spans.
    #[arg(long, value_name = "BYTES", default_value = "1GiB")]
    memory: ByteSize,
    /// Only say what would be converted.
    #[arg(long)]
    dry_run: bool,
}

fn format() -> impl TypedValueParser<Value = BlockFormat> {
    PossibleValuesParser::new(BlockFormat::ALL.map(BlockFormat::name)).map(|name| {
        let mut all = BlockFormat::ALL.into_iter();
        all.find(|format| format.name() == name).unwrap_or_default()
    })
}

/// What is converted is Takt's, and a server deletes it with its tenant's retention. That is not known here, but its default is.
fn ensure_within_retention(metas: &[Arc<Meta>]) -> Result<()> {
    let retention = Limits::default().block_retention;
    let oldest = SystemClock.now().minus(retention);
    let old = metas
        .iter()
        .filter(|meta| meta.is_foreign() && meta.end < oldest)
        .count();
    ensure!(
        old == 0,
        "nothing was converted: a server would delete {} of Tempo's then, with the default retention of {} days. This command \
         does not know the tenants' `compaction.block_retention`: once that is long enough (`0s` is for ever), add `--retention-is-set`",
        counted(old),
        retention.as_secs() / (24 * 3600)
    );
    Ok(())
}

pub(super) async fn run(catalogue: &Catalogue, args: Args) -> Result<()> {
    let (store, to) = (catalogue.store(), args.to.name());
    let mut selected = args.selection.find(catalogue).await?;
    selected.metas.retain(|meta| meta.block_format() != args.to);
    let all = selected.metas.len();
    selected.metas.retain(|meta| store.owns(meta));
    let foreign = all - selected.metas.len();
    if foreign > 0 {
        println!(
            "Tempo wrote {}, left as they are; `--adopt` converts those too, once no Tempo works on this bucket any more",
            counted(foreign)
        );
    }
    if !args.retention_is_set {
        ensure_within_retention(&selected.metas)?;
    }
    if args.dry_run {
        let bytes = BinaryBytes(selected.bytes());
        println!(
            "{} of {bytes} would become {to}",
            counted(selected.metas.len())
        );
        return selected.unread().ended();
    }
    let (mut read, mut written, mut blocks) = (0, 0, 0);
    let convert = async |meta: &Arc<Meta>, bar: &ProgressBar| {
        if store.is_provisional(meta).await? {
            bail!(
                "it has a `nocompact.flg`, so Tempo may write it anew; if none runs, delete that object"
            );
        }
        let wanted = Wanted {
            format: args.to,
            expires: meta.takt.expires,
        };
        let within = (wanted, args.memory.as_usize());
        match replace_in_parts(
            (catalogue, &SystemClock),
            meta,
            within,
            |all| all,
            |bytes| bar.inc(bytes),
        )
        .await
        {
            Err(RewriteError::Gone(_)) => {
                bail!("a server has replaced it meanwhile: run this again")
            }
            done => {
                let done = done?;
                (read, written) = (read + done.bytes_read, written + done.bytes_written);
                blocks += done.blocks.len();
                Ok(())
            }
        }
    };
    let outcome = selected.each(convert).await;
    for tenant in &selected.tenants {
        if !catalogue.hand_over(tenant).await? && args.to != BlockFormat::Native {
            println!(
                "`{tenant}/index.json.gz` is Tempo's own, and lacks the new blocks until Tempo makes it anew"
            );
        }
    }
    match outcome.done {
        0 => println!("no block was converted to {to}"),
        done => println!(
            "{} of {} became {} of {}, {to}",
            counted(done),
            BinaryBytes(read),
            counted(blocks),
            BinaryBytes(written)
        ),
    }
    outcome.ended()
}
