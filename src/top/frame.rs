//! Aggregates the metrics of all processes, and draws one screen of `takt top`.

use std::collections::{BTreeMap, BTreeSet};

use console::Alignment::{Left, Right};
use takt_endpoints::responses::SlowQuery;

use super::ProcessSnapshot;
use super::exposition::label_value;
use crate::terminal::escape_for_terminal;
use crate::terminal::screen::{TerminalScreen, TextStyle};
use crate::terminal::table::TerminalTable;
use crate::terminal::units::DisplayUnit;

const DISCARDED: &str = "tempo_discarded_spans_total";
const UNREAD_REQUESTS: &str = "takt_ingest_unread_requests_total";

/// Heading and counter of each column in the tenant table. Tenants are sorted by the first column.
const RATES: [(&str, &str); 5] = [
    ("SPANS/S", "tempo_distributor_spans_received_total"),
    ("BYTES/S", "tempo_distributor_bytes_received_total"),
    ("REJECTED/S", DISCARDED),
    ("REJECTED BYTES/S", "takt_ingest_refused_bytes_total"),
    ("QUERIES/S", "tempo_query_frontend_queries_total"),
];

/// Gauges that are summed over all processes.
const SUMMED_GAUGES: [(&str, &str); 4] = [
    ("live spans", "takt_live_spans"),
    ("journal bytes", "takt_journal_held_bytes"),
    ("undecided traces", "takt_sampler_traces_waiting"),
    ("queries in progress", "tempo_query_frontend_queue_length"),
];

/// Lag gauges in seconds. The screen shows the maximum over all processes.
const LAGS: [(&str, &str); 3] = [
    ("Kafka", "tempo_ingest_group_partition_lag_seconds"),
    ("control plane", "takt_control_view_age_seconds"),
    ("merging", "takt_compact_backlog_seconds"),
];

const MAX_SLOW_QUERIES: usize = 5;

#[derive(Default)]
pub(super) struct TopScreen {
    tenants: BTreeMap<String, TenantRates>,
    /// Total of each gauge in `SUMMED_GAUGES`, or `None` if no process has that metric.
    totals: [Option<f64>; SUMMED_GAUGES.len()],
    lags: [Option<f64>; LAGS.len()],
    slowest: Vec<SlowQuery>,
    missing: Vec<String>,
}

#[derive(Default)]
struct TenantRates {
    rates: [f64; RATES.len()],
    rejection_reasons: BTreeSet<String>,
    rejected_spans: SpanAccuracy,
}

/// How well the number of rejected spans is known, from best to worst.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum SpanAccuracy {
    #[default]
    Exact,
    Estimated,
    /// Some requests were rejected unread, and have no estimate.
    Unknown,
}

impl SpanAccuracy {
    fn mark(self, rate: String) -> String {
        match self {
            Self::Exact => rate,
            Self::Estimated => format!("~{rate}"),
            Self::Unknown => "unknown".to_owned(),
        }
    }
}

impl TopScreen {
    /// Adds a process's snapshot. Its rates are included only if there is an earlier snapshot `before`.
    pub(super) fn add_snapshot(
        &mut self,
        before: Option<&ProcessSnapshot>,
        now: &anyhow::Result<ProcessSnapshot>,
    ) {
        let now = match now {
            Ok(now) => now,
            Err(error) => return self.missing.push(format!("not included: {error}")),
        };
        let values = |name| now.samples.series(name).map(|(_, value)| value);
        for (sum, (_, name)) in self.totals.iter_mut().zip(SUMMED_GAUGES) {
            *sum = values(name).chain(*sum).reduce(|a, b| a + b);
        }
        for (worst, (_, name)) in self.lags.iter_mut().zip(LAGS) {
            *worst = values(name).chain(*worst).reduce(f64::max);
        }
        self.slowest.extend(now.slowest.iter().cloned());
        self.slowest.sort_by(|a, b| b.seconds.total_cmp(&a.seconds));
        let Some(before) = before else { return };
        let seconds = (now.at - before.at).as_secs_f64();
        for (column, (_, name)) in RATES.into_iter().enumerate() {
            for (labels, increase) in now.samples.increases(name, &before.samples) {
                let tenant = label_value(labels, "tenant").unwrap_or_default();
                let tenant = self.tenants.entry(tenant.to_owned()).or_default();
                tenant.rates[column] += increase / seconds;
                let reason = label_value(labels, "reason").filter(|_| increase > 0.0);
                tenant.rejection_reasons.extend(reason.map(str::to_owned));
            }
        }

        let unread = now.samples.increases(UNREAD_REQUESTS, &before.samples);
        for (labels, _) in unread.filter(|(_, increase)| *increase > 0.0) {
            let accuracy = match label_value(labels, "spans") {
                Some("estimated") => SpanAccuracy::Estimated,
                _ => SpanAccuracy::Unknown,
            };
            let tenant = label_value(labels, "tenant").unwrap_or_default();
            let tenant = self.tenants.entry(tenant.to_owned()).or_default();
            tenant.rejected_spans = tenant.rejected_spans.max(accuracy);
        }
    }

    /// Draws the screen, with as many of the busiest tenants as fit in `rows`.
    pub(super) fn draw(&self, screen: &TerminalScreen, rows: usize) -> String {
        let held = format_gauges(&SUMMED_GAUGES, &self.totals, DisplayUnit::Number);
        let lags = format_gauges(&LAGS, &self.lags, DisplayUnit::Seconds);
        let mut head = format!("held  {held}\nlag   {lags}\n");
        for missing in &self.missing {
            let missing = escape_for_terminal(missing, "");
            head += &(screen.apply_style(&missing, TextStyle::Strong) + "\n");
        }
        let slowest = self.slowest_queries_table().draw(screen);
        // Reserve six rows: two blank lines, the heading, the total, the count of omitted tenants, and the cursor.
        let max_rows = rows.saturating_sub(head.lines().count() + slowest.lines().count() + 6);
        format!(
            "{head}\n{}\n{slowest}",
            self.tenant_table(max_rows).draw(screen)
        )
    }

    fn tenant_table(&self, max_rows: usize) -> TerminalTable {
        let mut headings = vec![("TENANT", Left)];
        headings.extend(RATES.map(|(heading, _)| (heading, Right)));
        headings.push(("REASON", Left));
        let mut table = TerminalTable::new(headings);
        let row = |name: &str, rates: [f64; RATES.len()], accuracy: SpanAccuracy, reasons: &str| {
            let mut cells = vec![name.to_owned()];
            for (rate, (_, metric)) in rates.into_iter().zip(RATES) {
                let rate = DisplayUnit::Number.format(rate);
                cells.push(if metric == DISCARDED {
                    accuracy.mark(rate)
                } else {
                    rate
                });
            }
            cells.push(reasons.to_owned());
            cells
        };
        let sum = |column: usize| {
            self.tenants
                .values()
                .fold(0.0, |sum, it: &TenantRates| sum + it.rates[column])
        };
        let accuracies = self.tenants.values().map(|it| it.rejected_spans);
        let accuracy = accuracies.max().unwrap_or_default();
        table.push(
            row("(all)", std::array::from_fn(sum), accuracy, ""),
            Some(TextStyle::Strong),
        );
        let mut tenants = Vec::from_iter(&self.tenants);
        tenants.sort_by(|(_, a), (_, b)| b.rates[0].total_cmp(&a.rates[0]));
        for (name, tenant) in tenants.iter().take(max_rows) {
            let reasons = Vec::from_iter(tenant.rejection_reasons.iter().map(String::as_str));
            let cells = row(
                name,
                tenant.rates,
                tenant.rejected_spans,
                &reasons.join(", "),
            );
            table.push(cells, None);
        }
        if tenants.len() > max_rows {
            let more = format!("({} more)", tenants.len() - max_rows);
            table.push(vec![more], Some(TextStyle::Faint));
        }
        table
    }

    fn slowest_queries_table(&self) -> TerminalTable {
        let mut table = TerminalTable::new([
            ("DURATION", Right),
            ("TENANT", Left),
            ("SLOWEST QUERIES (LAST 5 MINUTES)", Left),
        ]);
        for slow in self.slowest.iter().take(MAX_SLOW_QUERIES) {
            let duration = DisplayUnit::Seconds.format(slow.seconds);
            table.push(
                vec![duration, slow.tenant.clone(), slow.query.clone()],
                None,
            );
        }
        table
    }
}

fn format_gauges(names: &[(&str, &str)], values: &[Option<f64>], unit: DisplayUnit) -> String {
    let known = names.iter().zip(values);
    let known =
        known.filter_map(|((name, _), value)| Some(format!("{name} {}", unit.format((*value)?))));
    known.collect::<Vec<_>>().join("   ")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::Instant;

    use super::super::MetricSamples;
    use super::*;

    #[test]
    fn processes_are_added_up_over_restarts_and_silence() {
        let began = Instant::now();
        let look = |seconds, shop: u32, bank: u32, lag: u32| ProcessSnapshot {
            at: began + Duration::from_secs(seconds),
            samples: MetricSamples::parse(&format!(
                "# HELP takt_live_spans 7\ntakt_live_spans {shop}\n\
                 tempo_distributor_spans_received_total{{tenant=\"shop\"}} {shop}\n\
                 tempo_discarded_spans_total{{reason=\"rate_limited\",tenant=\"bank\"}} {bank}\n\
                 takt_ingest_refused_bytes_total{{reason=\"rate_limited\",tenant=\"bank\"}} {bank}00\n\
                 takt_ingest_unread_requests_total{{spans=\"estimated\",tenant=\"bank\"}} {bank}\n\
                 tempo_ingest_group_partition_lag_seconds{{partition=\"0\"}} {lag}\n"
            )),
            slowest: vec![SlowQuery {
                tenant: "shop".to_owned(),
                query: "{ name = \"\u{1b}[2J\" }".to_owned(),
                seconds: lag.into(),
            }],
        };
        let mut frame = TopScreen::default();
        frame.add_snapshot(Some(&look(0, 100, 4, 0)), &Ok(look(2, 300, 10, 3)));
        frame.add_snapshot(Some(&look(0, 900, 0, 0)), &Ok(look(2, 40, 0, 8)));
        frame.add_snapshot(None, &Err(anyhow::anyhow!("`c` does not answer")));
        expect_test::expect![[r#"
            held  live spans 340
            lag   Kafka 8.00s
            not included: `c` does not answer

            TENANT  SPANS/S  BYTES/S  REJECTED/S  REJECTED BYTES/S  QUERIES/S  REASON
            (all)       120        0          ~3               300          0
            shop        120        0           0                 0          0
            bank          0        0          ~3               300          0  rate_limited

            DURATION  TENANT  SLOWEST QUERIES (LAST 5 MINUTES)
               8.00s  shop    { name = "\u{1b}[2J" }
               3.00s  shop    { name = "\u{1b}[2J" }
        "#]]
        .assert_eq(&frame.draw(&TerminalScreen::plain(), 24));
        assert!(
            frame
                .draw(&TerminalScreen::plain(), 13)
                .contains("(1 more)")
        );
    }
}
