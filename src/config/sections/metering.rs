//! `metering`: what tenants use, for the ledger.

use std::time::Duration;

use crate::config::fields::Fields;

/// How often it is reported.
pub(super) fn read(fields: &mut Fields<'_, '_, '_>) -> Duration {
    fields.section("metering", "Reporting of tenant usage to the control plane's ledger.", |fields| {
        let every: Duration = fields.value(
            "report_every",
            "1h",
            "How often usage is reported. A report adds at most 1 kB to the control log for each tenant and each hour that it covers.",
        );
        if every.is_zero() {
            fields.refuse("report_every", "must be greater than zero");
        }
        every
    })
}
