//! `metering`: what tenants use, for the ledger.

use std::time::Duration;

use crate::config::fields::Fields;

/// How often it is reported.
pub(super) fn read(fields: &mut Fields<'_, '_, '_>) -> Duration {
    fields.section("metering", "Reporting of tenant usage to the control plane's ledger.", |fields| {
        let every: Duration = fields.value(
            "report_every",
            "1h",
            "How often usage is reported. Each report adds up to 1 kB per tenant and hour of usage to the control log.",
        );
        if every.is_zero() {
            fields.refuse("report_every", "must be greater than zero");
        }
        every
    })
}
