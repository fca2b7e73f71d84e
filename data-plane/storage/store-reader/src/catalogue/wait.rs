//! Limits how long a query waits for a list of blocks, in proportion to the latency of the store.

use std::time::Duration;

use futures::future::{Either, select};
use takt_model::TenantId;
use tokio::time::{sleep, timeout};

use super::CatalogueReader;
use crate::Error;
use crate::objects::MAX_RESPONSE_TIME;

/// A healthy store finishes most polls in this time, so it gets no probes.
const PROBE_AFTER: Duration = Duration::from_secs(1);
/// Number of consecutive requests for which a query waits. Confirming a list and then polling takes
/// up to six, unless a listing has several pages.
const MAX_ROUND_TRIPS: usize = 8;

impl CatalogueReader {
    /// Awaits `step` for at least `min_wait`, and for longer if the store is slow but responds.
    ///
    /// Probes measure the latency during the wait, because a store can become slow at any time.
    pub(super) async fn wait_while_responsive<T>(
        &self,
        tenant: &TenantId,
        min_wait: Duration,
        step: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let probes = async {
            sleep(PROBE_AFTER).await;
            for _ in 0..MAX_ROUND_TRIPS {
                let probe = self.store.catalogue_index_version(tenant);
                if !matches!(timeout(MAX_RESPONSE_TIME, probe).await, Ok(Ok(_))) {
                    break;
                }
            }
        };
        let limit = futures::future::join(sleep(min_wait), probes);

        match select(Box::pin(step), Box::pin(limit)).await {
            Either::Left((output, _)) => Ok(output),
            Either::Right(_) => Err(Error::Timeout),
        }
    }
}
