//! Lets a dry run report how much a retention change would delete. The control plane has no access to blocks, so the
//! binary supplies the estimate.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use takt_domain::{OverrideLayer, State, overrides};
use takt_model::{Limits, TenantId, format_duration};

/// The overrides that decide when blocks are deleted.
const FIELDS: [&str; 2] = ["compaction.block_retention", "compaction.keep"];

/// A proposed change to the default overrides or to a tenant's, with the states before and after it. It is used to
/// preview the change's effect on retention.
#[derive(Debug, Clone)]
pub struct RetentionChange {
    pub(crate) layer: OverrideLayer,
    pub(crate) before: Arc<State>,
    pub(crate) after: Arc<State>,
    pub(crate) base: Arc<Limits>,
}

impl RetentionChange {
    /// Returns the tenant whose overrides change, or `None` for the defaults of all tenants.
    #[must_use]
    pub fn tenant(&self) -> Option<&TenantId> {
        self.layer.tenant()
    }

    /// Returns a tenant's limits after the change, or `None` if the change does not affect the tenant's retention.
    #[must_use]
    pub fn changed_tenant_limits(&self, tenant: &TenantId) -> Option<Limits> {
        let [old, new] = [&self.before, &self.after]
            .map(|it| overrides::effective_limits(it, &self.base, tenant));
        (old.block_retention != new.block_retention || old.keeps != new.keeps).then_some(new)
    }

    /// Returns the limits that apply after the change. If a tenant's overrides change, these are that tenant's limits.
    /// Otherwise they are the default limits.
    #[must_use]
    pub fn resulting_limits(&self) -> Limits {
        self.limits_in(&self.after)
    }

    /// Returns a warning if the change shortens `sampling.dropped_retention`.
    pub(crate) fn dropped_traces_warning(&self) -> Option<String> {
        let [old, new] = [&self.before, &self.after].map(|it| self.limits_in(it).dropped_retention);
        (new < old).then(|| {
            format!(
                "Traces that sampling dropped expire after {} instead of {}, and then cannot be restored.",
                format_duration(new),
                format_duration(old)
            )
        })
    }

    fn limits_in(&self, state: &State) -> Limits {
        if let Some(tenant) = self.tenant() {
            return overrides::effective_limits(state, &self.base, tenant);
        }
        let defaults = state.overrides.get(&OverrideLayer::Defaults);
        let patch = defaults.map(|values| values.to_patch().0);
        patch.unwrap_or_default().apply_to(&self.base)
    }

    fn affects_retention(&self) -> bool {
        let [old, new] = [&self.before, &self.after].map(|state| {
            let values = state.overrides.get(&self.layer);
            let mut fields = values.map(|it| it.fields.to_map()).unwrap_or_default();
            FIELDS.map(|name| fields.remove(name))
        });
        old != new
    }
}

type RetentionWarningsFn = dyn Fn(RetentionChange) -> BoxFuture<'static, Vec<String>> + Send + Sync;

/// Callback that describes, in sentences for the user, what a [`RetentionChange`] would delete.
#[derive(Clone, derive_more::Debug)]
#[debug("RetentionPreviewer")]
pub struct RetentionPreviewer(Arc<RetentionWarningsFn>);

impl RetentionPreviewer {
    pub fn new<F: Future<Output = Vec<String>> + Send + 'static>(
        describe: impl Fn(RetentionChange) -> F + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(move |change| describe(change).boxed()))
    }

    pub(crate) async fn warnings(&self, change: RetentionChange) -> Vec<String> {
        match change.affects_retention() {
            true => (self.0)(change).await,
            false => Vec::new(),
        }
    }
}
