//! Charges a query's usage to its tenants.

use std::sync::Arc;

use takt_follower::ViewHandle;
use takt_kit::Clock;
use takt_model::TenantId;
use takt_recent::{ReadMeter, ReadUsage};

#[derive(Debug)]
pub(crate) struct UsageRecorder {
    pub(crate) meter: Arc<dyn ReadMeter>,
    pub(crate) view: ViewHandle,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) tenants: Vec<TenantId>,
}

impl UsageRecorder {
    /// Divides `quantity` equally among the tenants. The first also gets the remainder.
    pub(crate) fn add(&self, usage: ReadUsage, quantity: u64) {
        if quantity == 0 {
            return;
        }
        let (view, now) = (self.view.load(), self.clock.now());
        let all = self.tenants.len().max(1) as u64;
        let mut over = quantity % all;
        for tenant in &self.tenants {
            let part = quantity / all + std::mem::take(&mut over);
            self.meter.add(tenant, &view, now, usage, part);
        }
    }
}
