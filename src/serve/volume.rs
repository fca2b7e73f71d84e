//! Saves this process's samples of the tenants' volume, and lets the admin API read those of all
//! processes (ADR 140).

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::HeaderMap;
use serde::de::DeserializeOwned;
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::control::log::v1::PolicySpec;
use takt_distributor::Distributor;
use takt_follower::Role;
use takt_gateway::Gateway;
use takt_http::Peer;
use takt_kit::{ApiError, ErrorCode, FairSemaphore, ReadCaller, blocking};
use takt_lifecycle::{Erasure, Holder, HolderError, LocalHolders, Retention, inventory};
use takt_model::{TenantId, TimeRange};
use takt_policy::recommendation::KeptBytes;
use takt_query::{Executor, QueryError, ReadRequest};
use takt_sampling_ops::{compare_policy_sets, run_admin_query};
use takt_server::{AttributeRates, CurrentVolume, MeasuredNames, VolumeQuery, VolumeReader};
use takt_volume::{
    Profile, ProfileStore, StoredProfiles, TRUNCATED_BYTES, VolumeAnalysis, VolumeRecorder,
};
use tonic::Status;

use super::peer_http::{OtherProcesses, Responses};
use super::{ControlPlaneHandles, ServerBuilder, SpanStorage};

const UNSAVED_PATH: &str = "/takt/v1/volume/unsaved";
const SAVE_PATH: &str = "/takt/v1/volume/save";
const READ_TIMEOUT: Duration = Duration::from_secs(5);
const SAVE_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of analyses that run at once, unless a second tenant borrows a permit. Each has up to two
/// months of profiles in memory.
const CONCURRENT_ANALYSES: usize = 1;

#[derive(Debug)]
struct VolumeSource {
    recorder: VolumeRecorder,
    store: ProfileStore,
    holders: LocalHolders,
    others: OtherProcesses,
    gateway: Gateway,
    executor: Executor,
    permits: FairSemaphore,
}

/// The stored profiles. A redaction first makes all processes save theirs, because it needs all
/// counts to find the uncommon span names, and a process of release 0.3.0 erases none by itself.
#[derive(Debug, Clone)]
pub(super) struct VolumeHolder {
    source: Arc<VolumeSource>,
    stored: Arc<StoredProfiles>,
}

impl ServerBuilder<'_> {
    /// Starts to save the distributor's samples, and connects this process's admin API, if it has
    /// one. Also returns the routes through which other processes reach the samples.
    pub(super) fn share_volume(
        &self,
        control: &mut ControlPlaneHandles,
        storage: &SpanStorage,
        distributor: &Distributor,
        gateway: &Gateway,
        executor: &Executor,
    ) -> (VolumeHolder, Router) {
        let recorder = distributor.volume();
        let store = ProfileStore::new(storage.catalogue.store());
        let holders = storage.holders.clone();
        holders.register(&inventory::VOLUME, recorder.clone());
        // This stage stops after the receivers, and after the spans are safe.
        let tasks = &self.stages.api;
        let interval = self.settings.report_every;
        let saver = recorder.clone();
        let saver =
            saver.save_periodically(store.clone(), holders.clone(), interval, tasks.clone());
        tasks.spawn("volume", saver);

        let source = Arc::new(VolumeSource {
            recorder: recorder.clone(),
            store,
            holders,
            others: storage.other_processes(),
            gateway: gateway.clone(),
            executor: executor.clone(),
            permits: FairSemaphore::new(CONCURRENT_ANALYSES),
        });
        if let Some(admin) = &mut control.admin {
            admin.services = admin.services.clone().with_volume_reader(source.clone());
        }
        let routes = Router::new()
            .route(UNSAVED_PATH, post(serve_unsaved))
            .route(SAVE_PATH, post(serve_save))
            .with_state(Arc::clone(&source));
        let stored = Arc::new(StoredProfiles::new(storage.catalogue.store()));
        (VolumeHolder { source, stored }, routes)
    }
}

/// Returns the stored form of each of a tenant's unsaved profiles, in Base64.
async fn serve_unsaved(
    State(source): State<Arc<VolumeSource>>,
    Json(tenant): Json<TenantId>,
) -> Json<Vec<String>> {
    let encode = |profile: Profile| BASE64_STANDARD.encode(profile.encode());
    let unsaved = move || {
        source
            .recorder
            .unsaved(&tenant)
            .into_iter()
            .map(encode)
            .collect()
    };
    Json(blocking(unsaved).await)
}

/// Saves a tenant's profiles, and returns whether that succeeded.
async fn serve_save(
    State(source): State<Arc<VolumeSource>>,
    Json(tenant): Json<TenantId>,
) -> Json<bool> {
    Json(source.save_here(&tenant).await)
}

impl VolumeSource {
    /// Analyzes a tenant's samples in `range`, and passes the result to `report`. Also returns the
    /// reasons why samples may be missing.
    async fn analyze<T: Send + 'static>(
        &self,
        tenant: &TenantId,
        range: TimeRange,
        report: impl FnOnce(&VolumeAnalysis) -> T + Send + 'static,
    ) -> Result<(T, Vec<String>), QueryError> {
        let permit = self.permits.acquire(tenant, None).await;

        // Read the store last, so that a batch that is saved meanwhile is in one of the two places.
        let (mut profiles, mut missing) = self.collect_unsaved(tenant).await;
        let input = VolumeAnalysis::input_range(range);
        let (saved, unreadable) = self.store.load(tenant, input).await.map_err(|error| {
            let message = format!("cannot read the volume of tenant `{tenant}`: {error}");
            ApiError::new(ErrorCode::Unavailable, "STORE_UNAVAILABLE", message)
        })?;
        profiles.extend(saved);
        missing.extend(unreadable.iter().map(ToString::to_string));

        let analyze = move || {
            // This thread continues if the caller disconnects.
            let _permit = permit;
            report(&VolumeAnalysis::new(Profile::combine(profiles), range))
        };
        Ok((blocking(analyze).await, missing))
    }

    async fn collect_unsaved(&self, tenant: &TenantId) -> (Vec<Profile>, Vec<String>) {
        let recorder = self.recorder.clone();
        let own_tenant = tenant.clone();
        let mut profiles = blocking(move || recorder.unsaved(&own_tenant)).await;

        let responses: Responses<Vec<String>> = self
            .call_distributors(UNSAVED_PATH, tenant, READ_TIMEOUT)
            .await;
        let mut is_complete = responses.failed_nodes.is_empty();
        for text in responses.documents.into_iter().flatten() {
            let bytes = BASE64_STANDARD.decode(text).unwrap_or_default();
            match Profile::decode(&bytes) {
                Ok(profile) => profiles.push(profile),
                Err(_) => is_complete = false,
            }
        }

        let mut missing = Vec::new();
        if !is_complete {
            let reason =
                "at least one process did not respond, so its latest spans are not counted";
            missing.push(reason.to_owned());
        }
        (profiles, missing)
    }

    /// Sends a request about a tenant to the other processes.
    async fn call_distributors<T: DeserializeOwned>(
        &self,
        path: &str,
        tenant: &TenantId,
        within: Duration,
    ) -> Responses<T> {
        let roles = [Role::Distributor];
        self.others.post(path, tenant, &roles, within).await
    }

    async fn save_here(&self, tenant: &TenantId) -> bool {
        let saved = self.recorder.save(&self.store, &self.holders, tenant).await;
        if let Err(error) = &saved {
            tracing::warn!(%tenant, %error, "cannot save the samples of a tenant's volume for a redaction");
        }
        saved.is_ok()
    }

    /// Returns whether every process has saved its samples of a tenant.
    async fn save_everywhere(&self, tenant: &TenantId) -> bool {
        let saved = self
            .call_distributors(SAVE_PATH, tenant, SAVE_TIMEOUT)
            .await;
        let is_saved_here = self.save_here(tenant).await;
        is_saved_here && saved.failed_nodes.is_empty() && !saved.documents.contains(&false)
    }
}

#[tonic::async_trait]
impl Holder for VolumeHolder {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        self.stored.expire(retention).await
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        if !self.source.save_everywhere(tenant).await {
            return Err("a process has not saved its samples of the tenant's volume".into());
        }
        self.stored.erase(tenant, erasure).await
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        self.stored.purge(tenant).await
    }
}

#[tonic::async_trait]
impl VolumeReader for VolumeSource {
    async fn may_read_all_spans(
        &self,
        tenant: &TenantId,
        headers: HeaderMap,
        peer: Option<&Peer>,
    ) -> bool {
        self.gateway.may_read_all_spans(tenant, headers, peer).await
    }

    async fn report(
        &self,
        caller: ReadCaller,
        tenant: &TenantId,
        query: VolumeQuery,
    ) -> Result<wire::GetVolumeResponse, Status> {
        let now = self.executor.now();
        let report = move |analysis: &VolumeAnalysis| {
            analysis.report(now, query.utc_offset_minutes, query.with_names)
        };
        let analysis = self.analyze(tenant, query.range, report);

        // A report without names reveals nothing about spans, so it is no query.
        let (report, missing) = if query.with_names {
            let request = ReadRequest::new("VolumeService/GetVolume");
            run_admin_query(&self.executor, caller, tenant, request, |_| analysis).await?
        } else {
            analysis.await.map_err(|error| error.to_grpc())?
        };
        Ok(wire::GetVolumeResponse { missing, ..report })
    }

    async fn measure(
        &self,
        caller: ReadCaller,
        tenant: &TenantId,
        range: TimeRange,
        names: MeasuredNames,
    ) -> Result<Option<CurrentVolume>, Status> {
        let measure = move |analysis: &VolumeAnalysis| current_volume(analysis, &names);
        let analysis = self.analyze(tenant, range, measure);
        let request = ReadRequest::new("VolumeService/ListRemedies");
        let (volume, missing) =
            run_admin_query(&self.executor, caller, tenant, request, |_| analysis).await?;
        Ok(volume.map(|volume| CurrentVolume { missing, ..volume }))
    }

    async fn backtest(
        &self,
        caller: ReadCaller,
        tenant: &TenantId,
        range: TimeRange,
        sets: Vec<Vec<PolicySpec>>,
        attribute: Option<String>,
    ) -> Result<KeptBytes, Status> {
        compare_policy_sets(&self.executor, caller, tenant, range, sets, attribute).await
    }
}

fn current_volume(analysis: &VolumeAnalysis, names: &MeasuredNames) -> Option<CurrentVolume> {
    let recent = analysis.recent_volume()?;
    let attribute = analysis.attribute_volume(&names.attribute);

    Some(CurrentVolume {
        range: recent.range,
        equivalent_duration: recent.equivalent_duration,
        bytes_per_second: recent.bytes_per_second,
        spans_per_second: recent.spans_per_second,
        attribute: AttributeRates {
            bytes_per_second: attribute.bytes_per_second,
            tail_bytes_per_second: attribute.tail_bytes_per_second,
        },
        dropped_bytes_per_second: analysis.bytes_per_second_of(&names.dropped_keys),
        cycle_correction: analysis.cycle_correction(&names.service, &names.span_name),
        truncated_bytes: TRUNCATED_BYTES,
        missing: Vec::new(),
    })
}
