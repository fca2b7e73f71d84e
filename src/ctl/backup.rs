//! `takt ctl log backup` and `restore`: copy the control log to and from a file or a bucket.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use object_store::ObjectStoreExt as _;
use object_store::buffered::BufWriter;
use object_store::local::LocalFileSystem;
use prost_reflect::DynamicMessage;
use takt_reconcile::generation::ControlPlaneBucket;
use tokio::io::AsyncWriteExt as _;
use tokio_util::io::{StreamReader, SyncIoBridge};
use uuid::Uuid;

use super::call::AdminClient;
use super::schema::MethodCommand;
use super::{flags, string_arg};
use crate::config::{self, Backend, Settings};
use crate::location::{StorageLocation, printable_location};
use crate::serve::wiring;

pub(super) const NOUN: &str = "log";
pub(super) const BACKUP: &str = "backup";
pub(super) const RESTORE: &str = "restore";

const LOCATION_HELP: &str = "A path, or a URL such as s3://bucket/key, gs://bucket/key or az://container/key; \
    credentials are read from environment variables such as AWS_ACCESS_KEY_ID";

const NEXT_STEPS: &str = "repeat later changes such as token revocations, and then run `takt store take-over`, \
    first with `--dry-run`";

/// Adds the `--to` flag and the `restore` subcommand, which the API schema does not define, to the `log` command.
pub(super) fn add_backup_commands(log: Command) -> Command {
    let location = |name: &'static str| {
        Arg::new(name)
            .long(name)
            .value_name("FILE|URL")
            .required(true)
            .help(LOCATION_HELP)
    };
    let restore = Command::new(RESTORE)
        .about("Restore the control log of a stopped cluster, or of a stopped node that has no control log, from a backup")
        .arg(location("from"))
        .arg(
            Arg::new("config")
                .long("config")
                .value_name("FILE")
                .value_parser(value_parser!(PathBuf))
                .help("Configuration file of the node, used to locate its control log or its cluster's bucket"),
        )
        .arg(
            Arg::new("force")
                .long("force")
                .action(ArgAction::SetTrue)
                .help("In a cluster, restore the backup even if it may belong to another installation"),
        );
    log.mut_subcommand(BACKUP, |backup| backup.arg(location("to")))
        .subcommand(restore)
}

/// Downloads the control log of a running server to `--to`.
///
/// # Errors
/// Fails if the destination exists or cannot be written, or if the stream breaks off. No partial backup remains.
pub(super) async fn backup(
    client: &AdminClient,
    verb: &MethodCommand,
    matches: &ArgMatches,
) -> Result<String> {
    let to = string_arg(matches, "to");
    let location = StorageLocation::parse(to)?;
    let is_local = !to.contains("://") || to.starts_with("file://");
    let to = printable_location(to);
    match location.store.head(&location.path).await {
        Err(object_store::Error::NotFound { .. }) => {}
        Ok(_) => bail!("`{to}` already exists; nothing was written"),
        Err(error) => {
            return Err(error).with_context(|| format!("cannot check whether `{to}` exists"));
        }
    }
    let document = flags::build_document(verb, matches)?;
    let request = flags::message_from_json(verb.method.input(), document)?;
    let stream = client.stream(verb, request).await?;
    let pieces = stream.map(|message| piece_of(&message?));

    let written = if is_local {
        let path = LocalFileSystem::new().path_to_filesystem(&location.path)?;
        write_private_file(&path, pieces).await
    } else {
        upload(location, pieces).await
    };
    let bytes = written.with_context(|| format!("cannot write `{to}`"))?;
    Ok(format!("wrote {bytes} bytes to {to}\n"))
}

fn piece_of(message: &DynamicMessage) -> Result<Bytes> {
    let piece = message.get_field_by_name("piece");
    piece
        .and_then(|piece| piece.as_bytes().cloned())
        .context("the server's response is not backup data")
}

/// Writes a backup to a file that only its owner can read, and returns its size. An object store cannot set the mode.
async fn write_private_file(
    path: &Path,
    mut pieces: impl Stream<Item = Result<Bytes>> + Unpin,
) -> Result<usize> {
    if let Some(dir) = path.parent() {
        tokio::fs::create_dir_all(dir).await?;
    }
    let unfinished = path.with_added_extension(Uuid::now_v7().to_string());
    let mut options = tokio::fs::OpenOptions::new();
    options.write(true).create_new(true).mode(0o600);
    let mut file = options.open(&unfinished).await?;

    let written: Result<usize> = async {
        let mut bytes = 0;
        while let Some(piece) = pieces.try_next().await? {
            bytes += piece.len();
            file.write_all(&piece).await?;
        }
        file.flush().await?;
        file.sync_all().await?;
        takt_kit::file::rename_durably(&unfinished, path)?;
        Ok(bytes)
    }
    .await;
    if written.is_err() {
        // Report the original error, even if the cleanup fails too.
        let _removed = tokio::fs::remove_file(&unfinished).await;
    }
    written
}

/// Uploads a backup to a bucket, and returns its size.
async fn upload(
    location: StorageLocation,
    mut pieces: impl Stream<Item = Result<Bytes>> + Unpin,
) -> Result<usize> {
    let mut object = BufWriter::new(location.store, location.path);
    let mut bytes = 0;
    let written: Result<()> = async {
        while let Some(piece) = pieces.try_next().await? {
            bytes += piece.len();
            object.put(piece).await?;
        }
        Ok(())
    }
    .await;
    if let Err(error) = written {
        // Report the original error, even if the cleanup fails too.
        let _aborted = object.abort().await;
        return Err(error);
    }
    object.shutdown().await?;
    Ok(bytes)
}

/// Restores the backup at `--from`: into the bucket of an existing cluster, and otherwise onto this machine's disk.
///
/// # Errors
/// Fails if the backup is unreadable, corrupt or too new, if the cluster is running or is another installation, or if a
/// single node already has a control log. No partial log remains.
pub(super) async fn restore(
    matches: &ArgMatches,
    emit: &mut dyn FnMut(&str) -> Result<()>,
) -> Result<()> {
    let from = string_arg(matches, "from");
    let location = StorageLocation::parse(from)?;
    let from = printable_location(from);
    let file = matches.get_one::<PathBuf>("config");
    let settings = Box::new(config::load(file.map(PathBuf::as_path), None)?.settings);
    let mut bucket = cluster_bucket(&settings)?;
    if let Some((configured, _)) = &bucket {
        let exists = configured.has_control_plane().await;
        if !exists.context("cannot read the cluster's bucket")? {
            emit(
                "the bucket has no cluster under `cluster.prefix`, so this node will create one\n",
            )?;
            bucket = None;
        }
    }
    let found = location.store.get(&location.path).await;
    let found = found.with_context(|| format!("cannot read `{from}`"))?;
    if let Some((bucket, root)) = bucket {
        let bytes = found.bytes().await;
        let bytes = bytes.with_context(|| format!("cannot read `{from}`"))?;
        emit("checking the backup, and that the cluster has stopped; this takes 20 seconds\n")?;
        let restored = restore_cluster(&bucket, &root, bytes, matches.get_flag("force")).await;
        let next_steps = restored.with_context(|| format!("cannot restore `{from}`"))?;
        // The backup may be for a rollback. The next leader records its level.
        let installation = Box::new(crate::store::open_ownership_checker(&settings)?);
        let reset = Box::pin(installation.record_feature_level(0)).await;
        reset.context("cannot reset the cluster's feature level; run the command again")?;
        return emit(&next_steps);
    }
    let bytes = found.into_stream().map_err(std::io::Error::other);
    let bytes = SyncIoBridge::new(StreamReader::new(bytes));
    let log = settings.control.log.clone();
    let restored = tokio::task::spawn_blocking(move || log.restore(bytes)).await??;
    emit(&format!(
        "restored revisions {} to {} into {}; start Takt, {NEXT_STEPS}\n",
        restored.oldest,
        restored.newest,
        settings.control.log.dir.display()
    ))
}

/// Returns the bucket of the cluster that `settings` describe and its URL or path, or `None` for a single process.
fn cluster_bucket(settings: &Settings) -> Result<Option<(ControlPlaneBucket, String)>> {
    let Some(cluster) = &settings.cluster else {
        return Ok(None);
    };
    let journals = wiring::journal_store_settings(settings, cluster);
    let (store, prefix) = takt_store::client(&journals)?;
    let bucket = ControlPlaneBucket::new(store, prefix, cluster.restore_after);
    let root = match &journals.backend {
        Backend::Local { path } => path.components().as_path().display().to_string(),
        Backend::S3(s3) => format!("s3://{}", s3.bucket),
        Backend::Gcs(gcs) => format!("gs://{}", gcs.bucket_name),
        Backend::Azure(azure) => format!("az://{}", azure.container_name),
    };
    Ok(Some((bucket, root)))
}

/// Restores `backup` into a cluster's bucket, and returns the operator's next steps.
async fn restore_cluster(
    bucket: &ControlPlaneBucket,
    root: &str,
    backup: Bytes,
    force: bool,
) -> Result<String> {
    let restored = bucket.restore_manual_backup(backup.into(), force).await?;
    let undo = restored.previous_backup.map_or_else(String::new, |path| {
        format!("to undo this restore, run this command with `--from {root}/{path}`\n")
    });
    Ok(format!(
        "restored revision {} into the cluster's bucket; start the cluster, {NEXT_STEPS}\n{undo}",
        restored.revision
    ))
}
