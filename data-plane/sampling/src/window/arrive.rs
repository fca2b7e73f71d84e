//! The spans of one record: they wait with their traces, or have them decided at once (ADR 53).

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_model::TenantId;
use takt_trace::SpanColumns;

use super::{Arrival, Window};
use crate::features::Probed;
use crate::{Decision, Policies, Timing};

/// Spans of a tenant, probed for the policies of now and for those that waiting traces began under.
struct Spans<'a> {
    tenant: &'a TenantId,
    columns: &'a SpanColumns,
    probed: &'a [(&'a Arc<Policies>, Probed<'a>)],
    now: Option<&'a (&'a Arc<Policies>, Probed<'a>)>,
}

impl Window {
    /// Takes in records of a tenant, whose spans are in `columns`. What is due when one came is decided without it. There are no
    /// policies if they have gone since the spans were sent. Returns the offsets of the records with spans that [go ahead](Decision::ahead).
    pub fn arrive(
        &mut self,
        tenant: &TenantId,
        policies: Option<&Arc<Policies>>,
        columns: &SpanColumns,
        records: &[Arrival],
    ) -> Vec<u64> {
        let waiting = self.tenants.get(tenant).into_iter();
        let sets = waiting.flat_map(super::Waiting::policies).chain(policies);
        let mut sets: Vec<Arc<Policies>> = sets.cloned().collect();
        sets.dedup_by(|one, other| Arc::ptr_eq(one, other));
        let probed: Vec<_> = sets
            .iter()
            .map(|set| (set, set.probes.over(columns)))
            .collect();
        let spans = Spans {
            tenant,
            columns,
            probed: &probed,
            now: probed.last().filter(|_| policies.is_some()),
        };
        let mut ahead = Vec::new();
        for record in records {
            self.pass(record.received);
            let (has_early, decided) = self.wait(&spans, record);
            let has_followers = self.follow(&spans, record.offset, &decided);
            if (has_early || has_followers) && record.offset >= self.ahead_from {
                ahead.push(record.offset);
            }
            if let Some((_, probed)) = spans.now.filter(|(set, _)| set.watches_operations) {
                let known = &mut self.learned.entry(tenant.clone()).or_default().operations;
                record.rows.clone().for_each(|row| known.note(probed, row));
            }
            self.make_room();
        }
        ahead
    }

    /// Adds spans to the traces that wait. Returns whether one of those is kept early, and the rows of all others.
    fn wait(&mut self, spans: &Spans<'_>, record: &Arrival) -> (bool, Vec<(u32, Decision)>) {
        let Spans {
            tenant, columns, ..
        } = spans;
        let second = self.enter(tenant, record.offset);
        let waiting = self.tenants.entry((*tenant).clone()).or_default();
        let (before, first_new) = (waiting.bytes, waiting.end());
        let (mut touched, mut decided) = (Vec::new(), Vec::new());
        for row in record.rows.clone() {
            let trace = columns.traces.id[columns.trace[row as usize] as usize];
            let place = if let Some(place) = waiting.places.get(&trace) {
                *place
            } else if let Some(decision) = self.memory.renew(tenant, trace) {
                decided.push((row, decision));
                continue;
            } else if let Some((policies, _)) = spans.now {
                waiting.begin(trace, second, policies)
            } else {
                self.memory.make(tenant, vec![(trace, Decision::UNTOUCHED)]);
                continue;
            };
            waiting.add(place, spans.probed, row);
            touched.push(place);
        }
        self.bytes += waiting.bytes - before;
        touched.dedup();
        let (mut has_early, mut made) = (false, Vec::new());
        for place in touched {
            let (policies, second, trace) = waiting.get(place);
            if !trace.is_decided
                && let Some(decision) = policies.early(trace, second)
            {
                // Of a trace that began with this record, nothing is left behind.
                let from = self
                    .ahead_from
                    .max(if place < first_new { record.offset } else { 0 });
                made.push((trace.id, Decision { from, ..decision }));
                trace.is_decided = true;
            }
            has_early |= trace.is_decided;
        }
        self.memory.make(tenant, made);
        (has_early, decided)
    }

    /// Revives dropped traces for what their late spans show. Returns whether any of the rows goes ahead.
    fn follow(&mut self, spans: &Spans<'_>, offset: u64, decided: &[(u32, Decision)]) -> bool {
        let Spans {
            tenant, columns, ..
        } = spans;
        let mut goes_ahead = decided
            .iter()
            .any(|(_, decision)| decision.goes_ahead(offset));
        let Some((policies, probed)) = spans.now else {
            return goes_ahead;
        };
        let mut late = BTreeMap::new();
        for (row, decision) in decided
            .iter()
            .filter(|(_, decision)| decision.may_revive(offset))
        {
            let id = columns.traces.id[columns.trace[*row as usize] as usize];
            let (trace, _) = late
                .entry(id)
                .or_insert_with(|| (policies.probes.begin(id), *decision));
            probed.add(trace, *row);
        }
        for (id, (trace, dropped)) in late {
            if let by @ Some(_) = policies.revives(&trace, self.now.as_secs())
                && self.memory.admit_revival(tenant)
            {
                let (from, version) = (offset.max(self.ahead_from), policies.version);
                let revived = Decision {
                    by,
                    version,
                    timing: Timing::Reviving,
                    from,
                    ..dropped
                };
                self.memory.make(tenant, vec![(id, revived)]);
                goes_ahead = true;
            }
        }
        goes_ahead
    }
}
