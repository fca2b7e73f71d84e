//! Passes accepted requests to the volume recorder, without the spans that this distributor has accepted before.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use takt_model::{TenantId, UnixNano};
use takt_placement::LONG_REQUEST_BYTES;
use takt_trace::retries::{RecentSpans, without_repeats};
use takt_volume::VolumeRecorder;

/// Memory limit for recognizing repeated spans. It is small, because the volume is only an estimate.
const MAX_RECENT_BYTES: usize = 12 << 20;

/// Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct VolumeSampler {
    pub(crate) recorder: VolumeRecorder,
    recent: Arc<Mutex<RecentSpans>>,
}

impl VolumeSampler {
    pub(crate) fn new() -> Self {
        let recent = RecentSpans::new(takt_kit::ids::random_seed(), MAX_RECENT_BYTES);
        Self {
            recorder: VolumeRecorder::default(),
            recent: Arc::new(Mutex::new(recent)),
        }
    }

    /// Samples an accepted request. `is_known` tells whether the control plane knows the tenant.
    pub(crate) async fn sample(
        &self,
        tenant: &TenantId,
        is_known: bool,
        now: UnixNano,
        request: Bytes,
    ) {
        if request.len() <= LONG_REQUEST_BYTES {
            return self.sample_new_spans(tenant, is_known, now, &request);
        }
        let (sampler, tenant) = (self.clone(), tenant.clone());
        takt_kit::blocking(move || sampler.sample_new_spans(&tenant, is_known, now, &request))
            .await;
    }

    fn sample_new_spans(&self, tenant: &TenantId, is_known: bool, now: UnixNano, request: &[u8]) {
        let fingerprinter = self.recent.lock().fingerprinter(tenant.as_str());
        let fingerprints = fingerprinter.of_request(request);
        let is_repeat = self.recent.lock().insert(&fingerprints, now);

        if is_repeat.contains(&false) {
            let new_spans = without_repeats(request, &is_repeat);
            self.recorder.record(tenant, is_known, now, &new_spans);
        }
    }
}
