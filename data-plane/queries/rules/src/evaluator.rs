//! The interface through which the ruler runs queries.

use std::collections::BTreeMap;
use std::error::Error;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use takt_model::{TenantId, TimeRange};

/// Runs a rule's query, and returns one value for each series.
pub trait QueryEvaluator: Send + Sync + 'static {
    /// Returns the address of the process that runs the queries of `tenant`, or `None` for this
    /// process. The ruler limits the concurrent queries of each process separately.
    fn process_for(&self, _tenant: &TenantId) -> Option<Arc<str>> {
        None
    }

    /// Calls `work`, whose cost depends on the rules of `tenant`. A server calls it on the tenant's
    /// share of its threads.
    fn compute<T: Send + 'static>(
        &self,
        _tenant: &TenantId,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = T> + Send {
        std::future::ready(work())
    }

    /// Whether spans of `tenant` may be waiting for a sampling decision.
    fn is_sampled(&self, tenant: &TenantId) -> bool;

    /// Returns how long sampling delays the spans of `tenant`. A later query finds every kept span
    /// that arrived at least this long before the call.
    ///
    /// # Errors
    /// Fails if a sampler is stalled or unreachable.
    fn sampling_delay(
        &self,
        tenant: &TenantId,
    ) -> impl Future<Output = Result<Duration, RuleQueryError>> + Send;

    /// Evaluates `query` on the spans in `window`, including both ends. `alerting` has the IDs of
    /// the incidents for which the rule has alerts, or their starts if they have no records.
    ///
    /// # Errors
    /// Fails if the query fails or its result is partial.
    fn query_instant(
        &self,
        tenant: &TenantId,
        query: &str,
        window: TimeRange,
        alerting: &[String],
    ) -> impl Future<Output = Result<Vec<InstantSample>, RuleQueryError>> + Send;
}

/// One series and its value.
#[derive(Debug, Clone, PartialEq)]
pub struct InstantSample {
    /// Pairs of a TraceQL attribute name and its value as a string.
    pub labels: Vec<(String, String)>,
    pub value: f64,
    /// Default annotations for the alert of this series.
    pub annotations: BTreeMap<String, String>,
}

/// The reason why a query has no result that a rule can rely on.
#[derive(Debug, thiserror::Error)]
pub enum RuleQueryError {
    #[error(transparent)]
    Failed(Box<dyn Error + Send + Sync>),
    /// The result is partial. Rules do not use it, because the missing data could change the outcome.
    #[error("the query result is partial: {0}")]
    Partial(String),
}
