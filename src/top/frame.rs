//! One screen of `top`.

use std::collections::{BTreeMap, BTreeSet};

use console::Alignment::{Left, Right};
use takt_query::SlowQuery;

use super::Look;
use super::exposition::label;
use crate::ctl::harmless;
use crate::query::screen::{Ink, Screen};
use crate::query::table::Table;
use crate::query::units::Unit;

const DISCARDED: &str = "tempo_discarded_spans_total";

/// Heading and counter of each column in the tenant table. Tenants are sorted by the first column.
const RATES: [(&str, &str); 4] = [
    ("SPANS/S", "tempo_distributor_spans_received_total"),
    ("BYTES/S", "tempo_distributor_bytes_received_total"),
    ("REJECTED/S", DISCARDED),
    ("QUERIES/S", "tempo_query_frontend_queries_total"),
];

/// Gauges that are summed over all processes.
const HELD: [(&str, &str); 4] = [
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

const SLOWEST_SHOWN: usize = 5;

#[derive(Default)]
pub(super) struct Frame {
    tenants: BTreeMap<String, Tenant>,
    /// Total of each gauge in `HELD`, or `None` if no process has that metric.
    held: [Option<f64>; HELD.len()],
    lags: [Option<f64>; LAGS.len()],
    slowest: Vec<SlowQuery>,
    missing: Vec<String>,
}

#[derive(Default)]
struct Tenant {
    rates: [f64; RATES.len()],
    refused_for: BTreeSet<String>,
}

impl Frame {
    /// Adds a process's snapshot. Its rates are included only if there is an earlier snapshot `before`.
    pub(super) fn add(&mut self, before: Option<&Look>, now: &anyhow::Result<Look>) {
        let now = match now {
            Ok(now) => now,
            Err(error) => return self.missing.push(format!("not included: {error}")),
        };
        let values = |name| now.samples.series(name).map(|(_, value)| value);
        for (sum, (_, name)) in self.held.iter_mut().zip(HELD) {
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
                let tenant = label(labels, "tenant").unwrap_or_default();
                let tenant = self.tenants.entry(tenant.to_owned()).or_default();
                tenant.rates[column] += increase / seconds;
                let reason = label(labels, "reason").filter(|_| increase > 0.0);
                tenant.refused_for.extend(reason.map(str::to_owned));
            }
        }
    }

    /// Draws the screen, with as many of the busiest tenants as fit in `rows`.
    pub(super) fn draw(&self, screen: &Screen, rows: usize) -> String {
        let held = figures(&HELD, &self.held, Unit::Number);
        let lags = figures(&LAGS, &self.lags, Unit::Seconds);
        let mut head = format!("held  {held}\nlag   {lags}\n");
        for missing in &self.missing {
            head += &(screen.paint(missing, Ink::Strong) + "\n");
        }
        let slowest = self.slowest_table().draw(screen);
        // Reserve six rows: two blank lines, the heading, the total, the count of omitted tenants, and the cursor.
        let room = rows.saturating_sub(head.lines().count() + slowest.lines().count() + 6);
        format!(
            "{head}\n{}\n{slowest}",
            self.tenant_table(room).draw(screen)
        )
    }

    fn tenant_table(&self, room: usize) -> Table {
        let mut headings = vec![("TENANT", Left)];
        headings.extend(RATES.map(|(heading, _)| (heading, Right)));
        headings.push(("REASON", Left));
        let mut table = Table::new(headings);
        let row = |name: &str, rates: [f64; RATES.len()], reasons: &str| {
            let mut cells = vec![harmless(name, "").into_owned()];
            cells.extend(rates.map(|rate| Unit::Number.show(rate)));
            cells.push(harmless(reasons, "").into_owned());
            cells
        };
        let sum = |column: usize| {
            self.tenants
                .values()
                .fold(0.0, |sum, it: &Tenant| sum + it.rates[column])
        };
        table.push(
            row("(all)", std::array::from_fn(sum), ""),
            Some(Ink::Strong),
        );
        let mut tenants = Vec::from_iter(&self.tenants);
        tenants.sort_by(|(_, a), (_, b)| b.rates[0].total_cmp(&a.rates[0]));
        for (name, tenant) in tenants.iter().take(room) {
            let reasons = Vec::from_iter(tenant.refused_for.iter().map(String::as_str));
            table.push(row(name, tenant.rates, &reasons.join(", ")), None);
        }
        if tenants.len() > room {
            let more = format!("({} more)", tenants.len() - room);
            table.push(vec![more], Some(Ink::Faint));
        }
        table
    }

    fn slowest_table(&self) -> Table {
        let mut table = Table::new([
            ("DURATION", Right),
            ("TENANT", Left),
            ("SLOWEST QUERIES (LAST 5 MINUTES)", Left),
        ]);
        for slow in self.slowest.iter().take(SLOWEST_SHOWN) {
            let cells = [&Unit::Seconds.show(slow.seconds), &slow.tenant, &slow.query];
            table.push(
                cells.map(|cell| harmless(cell, "").into_owned()).into(),
                None,
            );
        }
        table
    }
}

fn figures(names: &[(&str, &str)], values: &[Option<f64>], unit: Unit) -> String {
    let known = names.iter().zip(values);
    let known =
        known.filter_map(|((name, _), value)| Some(format!("{name} {}", unit.show((*value)?))));
    known.collect::<Vec<_>>().join("   ")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::Instant;

    use super::super::Samples;
    use super::*;

    #[test]
    fn processes_are_added_up_over_restarts_and_silence() {
        let began = Instant::now();
        let look = |seconds, shop: u32, bank: u32, lag: u32| Look {
            at: began + Duration::from_secs(seconds),
            samples: Samples::parse(&format!(
                "# HELP takt_live_spans 7\ntakt_live_spans {shop}\n\
                 tempo_distributor_spans_received_total{{tenant=\"shop\"}} {shop}\n\
                 tempo_discarded_spans_total{{reason=\"rate_limited\",tenant=\"bank\"}} {bank}\n\
                 tempo_ingest_group_partition_lag_seconds{{partition=\"0\"}} {lag}\n"
            )),
            slowest: vec![SlowQuery {
                tenant: "shop".to_owned(),
                query: "{ name = \"\u{1b}[2J\" }".to_owned(),
                seconds: lag.into(),
            }],
        };
        let mut frame = Frame::default();
        frame.add(Some(&look(0, 100, 4, 0)), &Ok(look(2, 300, 10, 3)));
        frame.add(Some(&look(0, 900, 0, 0)), &Ok(look(2, 40, 0, 8)));
        frame.add(None, &Err(anyhow::anyhow!("`c` does not answer")));
        expect_test::expect![[r#"
            held  live spans 340
            lag   Kafka 8.00s
            not included: `c` does not answer

            TENANT  SPANS/S  BYTES/S  REJECTED/S  QUERIES/S  REASON
            (all)       120        0           3          0
            shop        120        0           0          0
            bank          0        0           3          0  rate_limited

            DURATION  TENANT  SLOWEST QUERIES (LAST 5 MINUTES)
               8.00s  shop    { name = "\u{1b}[2J" }
               3.00s  shop    { name = "\u{1b}[2J" }
        "#]]
        .assert_eq(&frame.draw(&Screen::plain(), 24));
        assert!(frame.draw(&Screen::plain(), 13).contains("(1 more)"));
    }
}
