//! What was refused: counted, logged, and kept for a while.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use takt_model::{TenantId, UnixNano};

/// How many are kept of strangers and of those whom we know. One answer shows all of them, so strangers hide nothing.
const MAX_KEPT: [usize; 2] = [100, 900];

/// A call that was refused, or a change that was only tried.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    pub(crate) at: UnixNano,
    /// Who, as far as that is known, and from where.
    pub(crate) actor: String,
    /// Whether that is somebody we know.
    pub(crate) is_known: bool,
    pub(crate) method: &'static str,
    pub(crate) code: tonic::Code,
    /// More exact than the caller was told; bounded, ours.
    pub(crate) reason: String,
    pub(crate) tenant: Option<TenantId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    method: &'static str,
    code: String,
}

/// Of strangers, and of those whom we know; the oldest first, with the place each has among all.
#[derive(Debug, Default)]
struct Kept {
    rings: [VecDeque<(u64, Refusal)>; 2],
    next: u64,
}

/// Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Refusals {
    kept: Arc<Mutex<Kept>>,
    total: Arc<AtomicU64>,
    /// The second in which the refusal of a stranger was logged last.
    told: Arc<AtomicU64>,
    counts: Family<Labels, Counter>,
}

impl Refusals {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let counts = Family::default();
        registry.register(
            "takt_server_refused_calls",
            "Control plane API calls that were rejected",
            counts.clone(),
        );
        Self {
            kept: Arc::default(),
            total: Arc::default(),
            told: Arc::default(),
            counts,
        }
    }

    pub(super) fn record(&self, refusal: Refusal) {
        let Refusal {
            actor,
            method,
            code,
            reason,
            tenant,
            ..
        } = &refusal;
        let tenant = tenant.as_ref().map(TenantId::as_str).unwrap_or_default();
        // Strangers can make as many as they like.
        let second = refusal.at.as_secs();
        if refusal.is_known || self.told.swap(second, Ordering::Relaxed) != second {
            tracing::info!(actor, method, ?code, reason, tenant, "API call rejected");
        }
        let code = format!("{code:?}");
        self.counts.get_or_create(&Labels { method, code }).inc();
        self.total.fetch_add(1, Ordering::Relaxed);
        self.keep(refusal);
    }

    /// A dry run is in no log of decisions, and says what somebody was about to do.
    pub(super) fn tried(&self, tried: Refusal) {
        let Refusal { actor, method, .. } = &tried;
        let tenant = tried.tenant.as_ref().map(TenantId::as_str);
        let tenant = tenant.unwrap_or_default();
        tracing::info!(
            actor,
            method,
            tenant,
            "a caller tested a change with a dry run"
        );
        self.keep(tried);
    }

    fn keep(&self, refusal: Refusal) {
        let Kept { rings, next } = &mut *self.kept.lock();
        let whose = usize::from(refusal.is_known);
        if rings[whose].len() == MAX_KEPT[whose] {
            rings[whose].pop_front();
        }
        rings[whose].push_back((*next, refusal));
        *next += 1;
    }

    /// The newest first.
    pub(crate) fn newest(&self, limit: usize) -> Vec<Refusal> {
        let kept = self.kept.lock();
        let mut all: Vec<_> = kept.rings.iter().flatten().collect();
        all.sort_by_key(|(place, _)| Reverse(*place));
        let newest = all.into_iter().take(limit);
        newest.map(|(_, refusal)| refusal.clone()).collect()
    }

    pub(crate) fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }
}
