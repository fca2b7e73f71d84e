//! `takt store`: shows and changes which installation owns the store. It works with or without a running server.

use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::Subcommand;
use takt_compact::retention::retention_impact;
use takt_follower::{TenantState, View};
use takt_kit::{Clock as _, Problems, SystemClock};
use takt_model::TenantId;
use takt_reconcile::installation::{StoreOwnershipChecker, StoreOwnershipReport};
use takt_store::{Catalogue, Store, catalogue};

use crate::ConfigArgs;
use crate::config::{self, Settings};
use crate::serve::retention_preview::describe_impacts;
use crate::serve::store::installation_settings;
use crate::serve::wiring;
use crate::terminal::escape_for_terminal;
use crate::terminal::units::format_timestamp;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the owner of the store and the state of its backup. Run it on the server's machine.
    Status(ConfigArgs),
    /// Make this installation the owner of the store, so that its retention applies to all blocks there. Run it on the server's machine.
    TakeOver {
        #[command(flatten)]
        file: ConfigArgs,
        /// Show what would change and how much retention would delete, and change nothing.
        #[arg(long)]
        dry_run: bool,
        /// Take the store over even if its current owner is running.
        #[arg(long)]
        force: bool,
    },
}

/// Runs `takt store`: prints which installation owns the store and, for `take-over`, makes this installation the owner.
///
/// # Errors
/// Fails if the store is unreachable or cannot be taken over.
pub(crate) async fn run(args: Args) -> Result<()> {
    let (Command::Status(file) | Command::TakeOver { file, .. }) = &args.command;
    let settings = config::load(file.config.as_deref(), file.target.clone())?.settings;
    let installation = open_ownership_checker(&settings)?;
    let (status, view) = read_store_status(&installation, &settings).await?;
    let id = view.as_ref().and_then(View::installation_id);
    print_status(&settings, &status, id.as_deref());
    let changes_owner = matches!(args.command, Command::TakeOver { dry_run: false, .. });
    if let Some(problem) = status.problem.as_ref().filter(|_| !changes_owner) {
        let text = format!("{}. {}", problem.summary, problem.detail);
        println!("\n{}", escape_for_terminal(&text, ""));
    }
    let Command::TakeOver { dry_run, force, .. } = args.command else {
        return Ok(());
    };
    ensure!(
        !settings.storage.read_only,
        "cannot take over the store, because `storage.read_only` is set"
    );
    // A cluster member that was rejected at startup has no saved view, and so no installation ID. It keeps the store's
    // owner and changes only the cluster's location.
    let keeps_owner = status.owner.clone().filter(|_| settings.cluster.is_some());
    let id = id.or(keeps_owner).with_context(|| {
        format!(
            "`{}` has no installation id yet; start the server with this configuration first, and run this command in the same working directory",
            settings.control.log.dir.display()
        )
    })?;
    println!();
    for line in describe_takeover_effects(&settings, view.as_ref()).await? {
        println!("{line}");
    }
    if status.backup_revision.is_some() {
        println!("This installation's control log replaces the current backup.");
    }
    if status.is_in_use_elsewhere {
        println!("The current owner is running. It stops compaction, retention and backups.");
    }
    if dry_run {
        println!(
            "Dry run: nothing was changed. Without `--dry-run`, installation {id} becomes the owner."
        );
        return Ok(());
    }
    ensure!(
        force || !status.is_in_use_elsewhere,
        "the store's current owner is running; stop it first, or add `--force`"
    );
    let kept = installation.take_over_store(&id).await;
    if let Some(kept) = kept.map_err(|error| anyhow!("{error}"))? {
        println!("The previous backup of the control log is kept in the store as `{kept}`.");
    }
    println!("Installation {id} now owns the store. A running server notices within 10 seconds.");
    Ok(())
}

/// Returns which installation owns the object store, and the copy of the settings (view) that the server last saved on
/// this machine, if there is one.
///
/// # Errors
/// Fails if the store or the view cannot be read.
pub(crate) async fn read_store_status(
    installation: &StoreOwnershipChecker,
    settings: &Settings,
) -> Result<(StoreOwnershipReport, Option<View>)> {
    let view =
        takt_follower::load_saved_view(&settings.control.view_dir, settings.overrides.clone())?;
    let id = view.as_ref().and_then(View::installation_id);
    let status = installation.status(id.as_deref()).await;
    Ok((status.map_err(|error| anyhow!("{error}"))?, view))
}

/// Creates the handle through which the installation that `settings` describe reads and changes the store's ownership.
///
/// # Errors
/// Fails if no store client can be created from the settings.
pub(crate) fn open_ownership_checker(settings: &Settings) -> Result<StoreOwnershipChecker> {
    let (settings, clock) = (installation_settings(settings)?, Arc::new(SystemClock));
    Ok(StoreOwnershipChecker::new(
        settings,
        Problems::default(),
        clock,
    ))
}

fn print_status(settings: &Settings, status: &StoreOwnershipReport, id: Option<&str>) {
    let heartbeat = status.last_heartbeat.as_ref();
    let heartbeat =
        heartbeat.map(|(holder, at)| format!("{} from {holder}", format_timestamp(at.0)));
    let backup = status
        .backup_revision
        .map(|it| format!("includes revision {it}"));
    let store = config::storage_path(&settings.storage.backend);
    let rows = [
        ("Store", Some(store.display().to_string())),
        ("Owner", status.owner.clone()),
        ("This installation", id.map(str::to_owned)),
        ("Last heartbeat", heartbeat),
        ("Control log backup", backup),
    ];
    for (name, value) in rows {
        println!(
            "{name:20}{}",
            escape_for_terminal(value.as_deref().unwrap_or("none"), "")
        );
    }
}

/// Describes what this installation deletes once it owns the store.
async fn describe_takeover_effects(
    settings: &Settings,
    view: Option<&View>,
) -> Result<Vec<String>> {
    let Some(view) = view else {
        let text = "This process has no saved view, so the effect of the cluster's retention settings is not shown.";
        return Ok(vec![text.to_owned()]);
    };
    let metrics = takt_store::Metrics::default();
    let store = Store::open(&wiring::store_settings(settings), metrics.clone())?;
    let tenants = store.list_tenants().await?;
    let mut lines = vec![format!("Tenants in the store: {}.", tenants.len())];
    let is_deleted = |it: &takt_follower::Tenant| {
        matches!(it.state, TenantState::Deleting | TenantState::Deleted)
    };
    let deleted = tenants
        .iter()
        .filter(|it| view.tenants.get(*it).is_some_and(is_deleted));
    lines.extend(deleted.map(|tenant| describe_deletion(view, tenant)));
    lines.extend(view.unfinished_redactions().iter().map(|job| {
        format!(
            "Redaction job {} of tenant `{}` will run. Traces that it deletes cannot be restored; `takt ctl job cancel` cancels it.",
            job.job, job.tenant
        )
    }));
    let limits = tenants
        .iter()
        .map(|it| (it.clone(), (**view.limits(it)).clone()));
    let catalogue = Catalogue::new(
        store,
        catalogue::Settings::default(),
        Arc::new(SystemClock),
        metrics,
    );
    let impacts = retention_impact(&catalogue, limits.collect(), SystemClock.now()).await?;
    match impacts.is_empty() {
        true => lines.push("This installation's retention deletes no block now.".to_owned()),
        false => {
            let grace = settings.compaction.unwrap_or_default().retention_grace;
            lines.extend(describe_impacts(&impacts, grace));
        }
    }
    Ok(lines)
}

/// Describes what happens to the blocks of a tenant that this installation has deleted.
fn describe_deletion(view: &View, tenant: &TenantId) -> String {
    match view.is_in_grace_period(tenant.as_str()) {
        true => format!(
            "Tenant `{tenant}` is deleted in this installation. Its blocks stay until its grace period ends, and `takt ctl tenant undelete {tenant}` keeps them."
        ),
        false => format!(
            "Tenant `{tenant}` is deleted in this installation, so all of its blocks are deleted. This cannot be undone."
        ),
    }
}
