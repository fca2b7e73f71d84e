//! A tenant's usage as a table, with one row for each quantity.

use std::collections::BTreeMap;

use prost_reflect::Value;
use takt_control_wire::takt::admin::v1::Usage;

use crate::terminal::table::format_table;

pub(super) const USAGE: &str = "takt.admin.v1.Usage";

/// Formats usage periods as a table. Each dimension's total is followed by its breakdown by cost attribution labels.
pub(super) fn format_usage(periods: &[Value]) -> String {
    let periods = periods.iter().filter_map(Value::as_message);
    let mut rows = vec![["PERIOD", "CLOSED", "DIMENSION", "QUANTITY", "LABELS"].map(str::to_owned)];
    let mut columns = 4;
    for usage in periods.filter_map(|usage| usage.transcode_to::<Usage>().ok()) {
        for (dimension, total) in BTreeMap::from_iter(&usage.quantities) {
            let row = |quantity: &u64, labels: &str| {
                let (closed, quantity) = (usage.closed.to_string(), quantity.to_string());
                let (period, labels) = (usage.period.clone(), labels.to_owned());
                [period, closed, dimension.clone(), quantity, labels]
            };
            rows.push(row(total, "(total)"));
            for part in usage.parts.iter().filter(|it| it.dimension == *dimension) {
                let labels = part.labels.iter();
                let mut labels: Vec<_> = labels
                    .map(|(key, value)| format!("{key}={value}"))
                    .collect();
                labels.sort_unstable();
                rows.push(match labels.is_empty() {
                    true => row(&part.quantity, "(none)"),
                    false => row(&part.quantity, &labels.join(",")),
                });
                columns = 5;
            }
        }
    }
    if rows.len() == 1 {
        return "no usage\n".to_owned();
    }
    let rows: Vec<&[String]> = rows.iter().map(|row| &row[..columns]).collect();
    format_table(&rows)
}
