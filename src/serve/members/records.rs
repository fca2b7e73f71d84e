//! The records in a cluster's bucket that tell its members' certificates from others (ADR 117).
//!
//! ```text
//! members/<identity>.<node>   the process `node` has a certificate with this identity
//! members/complete            every member has a record, so the port rejects other certificates
//! ```

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use object_store::path::{Path, PathPart};
use object_store::{ObjectStore, ObjectStoreExt as _, PutPayload};
use takt_control_wire::takt::admin::v1::Resource;
use takt_follower::FollowerHandle;
use takt_kit::{Problem, Problems};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

const COMPLETE: &str = "complete";
/// Minimum time between two listings, which a client with an unknown certificate can request.
const MIN_INTERVAL: Duration = Duration::from_millis(250);
/// Time between two listings while the records are incomplete or the bucket fails.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const INTERVAL: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(10);
/// Time in which every running member notices that its record was deleted, and writes it again.
const RECOVERY_TIME: Duration = Duration::from_secs(120);

/// This process's access to the records, and its latest copy of them.
#[derive(Debug)]
pub(in crate::serve) struct MemberRecords {
    store: Arc<dyn ObjectStore>,
    dir: Path,
    node: String,
    /// The identity of this process's current certificate.
    identity: watch::Receiver<String>,
    listing: watch::Sender<Listing>,
    listing_requests: Notify,
}

#[derive(Debug, Default)]
struct Listing {
    /// When the latest attempt to list the records began.
    attempted_at: Option<Instant>,
    /// Whether that attempt failed. The other fields are then from an earlier one.
    has_failed: bool,
    /// Whether the records are known to be incomplete, so that every certificate is admitted.
    is_open: bool,
    /// Whether the records have ever been complete. The port then never opens again.
    was_closed: bool,
    identities: HashSet<String>,
    /// Until this time, `identities` keeps the entries that have no record.
    recovers_until: Option<Instant>,
}

impl Listing {
    fn update(&mut self, identities: HashSet<&str>, has_marker: bool, has_own_record: bool) {
        let now = Instant::now();
        // The whole directory may have been deleted, and another process may already have restored the marker.
        let is_intact = has_marker && has_own_record;
        if self.was_closed && !is_intact {
            self.recovers_until = Some(now + RECOVERY_TIME);
        }
        if self.recovers_until.is_none_or(|until| until <= now) {
            self.identities.clear();
        }
        let identities = identities.into_iter().map(str::to_owned);
        self.identities.extend(identities);
        self.was_closed |= has_marker;
        self.is_open = !self.was_closed;
    }
}

impl MemberRecords {
    /// Returns the records of the cluster whose data is under `root`.
    pub(in crate::serve) fn new(
        store: Arc<dyn ObjectStore>,
        root: Path,
        node: &str,
        identity: watch::Receiver<String>,
    ) -> Self {
        Self {
            store,
            dir: root.join("members"),
            node: node.to_owned(),
            identity,
            listing: watch::Sender::new(Listing::default()),
            listing_requests: Notify::new(),
        }
    }

    /// Records this process's certificate. Call this before the process connects to another one.
    pub(in crate::serve) async fn record_own_certificate(&self) -> Result<()> {
        self.create(self.own_record()).await
    }

    /// Makes all processes reject the certificates that have no record.
    pub(in crate::serve) async fn mark_complete(&self) -> Result<()> {
        self.create(COMPLETE.to_owned()).await?;
        self.listing.send_modify(|listing| {
            (listing.is_open, listing.was_closed) = (false, true);
        });
        Ok(())
    }

    fn own_record(&self) -> String {
        format!("{}.{}", *self.identity.borrow(), self.node)
    }

    async fn create(&self, name: String) -> Result<()> {
        let path = self.dir.clone().join(name);
        let put = self.store.put(&path, PutPayload::new()).await;
        put.with_context(|| format!("cannot write `{path}` to the cluster's bucket"))?;
        Ok(())
    }

    /// Returns whether the port admits a certificate, or `None` if the bucket is unavailable. An unknown certificate
    /// waits for a new listing, because its process may just have started.
    pub(super) async fn admits(&self, identity: &str) -> Option<bool> {
        let admits = |listing: &Listing| listing.is_open || listing.identities.contains(identity);
        if admits(&self.listing.borrow()) {
            return Some(true);
        }
        let (asked_at, mut listings) = (Some(Instant::now()), self.listing.subscribe());
        self.listing_requests.notify_one();
        let is_decided = |listing: &Listing| admits(listing) || listing.attempted_at >= asked_at;
        let listing = listings.wait_for(is_decided).await.ok()?;
        let is_admitted = admits(&listing);
        (is_admitted || !listing.has_failed).then_some(is_admitted)
    }

    /// Keeps this process's record and its copy of the other records up to date. Marks the records as complete once
    /// every registered node has one. Never returns.
    pub(super) async fn maintain(self: Arc<Self>, following: FollowerHandle, problems: Problems) {
        let (mut identity, mut was_complete) = (self.identity.clone(), false);
        loop {
            let attempted_at = Some(Instant::now());
            let synced = timeout(TIMEOUT, self.sync(&following, &mut was_complete)).await;
            let synced = synced.context("the cluster's bucket does not respond");
            let synced = synced.and_then(|synced| synced);
            self.listing.send_modify(|listing| {
                (listing.attempted_at, listing.has_failed) = (attempted_at, synced.is_err());
            });
            let problem = synced.unwrap_or_else(|error| {
                Some(Problem::warning(
                    "Takt cannot update the list of the cluster's certificates",
                    format!("New processes may be unable to join. Fix the access to the bucket, or set `control.tls.members`: {error:#}"),
                ))
            });
            let is_settled = problem.is_none() && !self.listing.borrow().is_open;
            problems.set("no_members", problem);
            sleep(MIN_INTERVAL).await;
            tokio::select! {
                () = self.listing_requests.notified() => {}
                Ok(()) = identity.changed() => {}
                () = sleep(if is_settled { INTERVAL } else { RETRY_INTERVAL }) => {}
            }
        }
    }

    /// Lists the records, and writes what is missing. Returns a problem if some nodes keep the port open.
    ///
    /// A view can lack nodes while it catches up, so the records must be complete in two consecutive calls.
    /// `was_complete` has the result of the previous one.
    async fn sync(
        &self,
        following: &FollowerHandle,
        was_complete: &mut bool,
    ) -> Result<Option<Problem>> {
        let listed = self.store.list_with_delimiter(Some(&self.dir)).await;
        let listed = listed.with_context(|| format!("cannot list `{}`", self.dir))?;
        let names: HashSet<&str> = (listed.objects.iter())
            .filter_map(|it| it.location.filename())
            .collect();
        let (identities, nodes): (HashSet<&str>, HashSet<&str>) =
            names.iter().filter_map(|it| it.split_once('.')).unzip();
        let has_marker = names.contains(COMPLETE);
        let has_own_record = names.contains(encode(&self.own_record()).as_str());
        self.listing
            .send_modify(|listing| listing.update(identities, has_marker, has_own_record));
        if !has_own_record {
            self.record_own_certificate().await?;
        }
        let is_open = self.listing.borrow().is_open;
        if !is_open {
            if !has_marker {
                self.mark_complete().await?;
                tracing::warn!(dir = %self.dir, "restored the deleted object `{COMPLETE}`, which keeps other certificates out of the internal port");
            }
            return Ok(None);
        }
        // Nodes that are lost or have left count too, because they can return.
        let view = following.view().load();
        let unrecorded: Vec<&str> = (view.rows.by_resource(Resource::Node))
            .map(|(key, _)| key.name.as_str())
            .filter(|node| !nodes.contains(encode(node).as_str()))
            .collect();
        let has_joined = following.status().connected && view.node(&self.node).is_some();
        let is_complete = has_joined && unrecorded.is_empty();
        if std::mem::replace(was_complete, is_complete) && is_complete {
            self.mark_complete().await?;
        }
        Ok((!unrecorded.is_empty()).then(|| {
            Problem::warning(
                "The internal port admits every certificate from the CA",
                format!(
                    "These nodes have not recorded their certificates in the cluster's bucket: `{}`. Upgrade them, or set `control.tls.members`.",
                    unrecorded.join("`, `")
                ),
            )
        }))
    }
}

/// Escapes a name as the store does in a path.
fn encode(name: &str) -> String {
    PathPart::from(name).as_ref().to_owned()
}
