//! The tenants' recent traffic, cost and budgets as a table, with one row for each tenant.

use prost_reflect::Value;
use takt_control_wire::takt::admin::v1::{Cost, Rejection, TenantTraffic};

use super::money::format_estimate;
use crate::terminal::table::format_table;
use crate::terminal::units::DisplayUnit;

pub(super) const TENANT_TRAFFIC: &str = "takt.admin.v1.TenantTraffic";

const HEADINGS: [&str; 6] = [
    "TENANT",
    "SPANS/S",
    "BYTES/S",
    "COST THIS MONTH",
    "BUDGET USED",
    "REJECTED IN THE LAST HOUR",
];

pub(super) fn format_traffic(tenants: &[Value]) -> String {
    let tenants = tenants.iter().filter_map(Value::as_message);
    let tenants = tenants.filter_map(|tenant| tenant.transcode_to::<TenantTraffic>().ok());
    let mut rows = vec![HEADINGS.map(str::to_owned)];
    rows.extend(tenants.map(format_row));

    match rows.len() {
        1 => "none\n".to_owned(),
        _ => format_table(&rows),
    }
}

fn format_row(traffic: TenantTraffic) -> [String; HEADINGS.len()] {
    let budgets = traffic.budgets.iter();
    let percentages = budgets.map(|it| u128::from(it.used) * 100 / u128::from(it.budget.max(1)));
    let rejections: Vec<String> = traffic.rejections.iter().map(format_rejection).collect();
    let cost = traffic.cost.filter(|cost| !cost.currency.is_empty());

    [
        traffic.tenant,
        DisplayUnit::Number.format(traffic.spans_per_second),
        DisplayUnit::Number.format(traffic.bytes_per_second),
        cost.as_ref().map(format_cost).unwrap_or_default(),
        percentages
            .max()
            .map(|it| format!("{it}%"))
            .unwrap_or_default(),
        rejections.join("; "),
    ]
}

/// Formats the cost of usage, which budgets also refer to, rounded to its currency's decimal places.
fn format_cost(cost: &Cost) -> String {
    format_estimate(cost.usage, &cost.currency)
}

fn format_rejection(rejection: &Rejection) -> String {
    let Rejection {
        reason,
        spans,
        bytes,
        requests,
        ..
    } = rejection;
    match (rejection.uncounted_requests, rejection.estimated) {
        (1.., _) => format!("{reason}: {requests} requests, {bytes} bytes"),
        (0, true) => format!("{reason}: about {spans} spans"),
        (0, false) => format!("{reason}: {spans} spans"),
    }
}

#[cfg(test)]
mod tests {
    use takt_control_wire::takt::admin::v1::Budget;

    use super::*;

    #[test]
    fn a_row_marks_estimates_and_shows_no_spans_for_uncounted_requests() {
        let rejection = |reason: &str, estimated, uncounted_requests| Rejection {
            reason: reason.to_owned(),
            spans: 500,
            bytes: 9000,
            requests: 3,
            estimated,
            uncounted_requests,
            ..Rejection::default()
        };
        let traffic = TenantTraffic {
            tenant: "shop".to_owned(),
            spans_per_second: 12.5,
            bytes_per_second: 25_000.0,
            rejections: vec![
                rejection("a", false, 0),
                rejection("b", true, 0),
                rejection("c", true, 1),
            ],
            cost: Some(Cost {
                currency: "EUR".to_owned(),
                usage: 383_996_000,
                ..Cost::default()
            }),
            budgets: vec![Budget {
                budget: 200,
                used: 384,
                ..Budget::default()
            }],
            ..TenantTraffic::default()
        };

        let rejected = "a: 500 spans; b: about 500 spans; c: 3 requests, 9000 bytes";
        let expected = ["shop", "12.5", "25.0k", "EUR 384.00", "192%", rejected];
        assert_eq!(format_row(traffic), expected);
    }
}
