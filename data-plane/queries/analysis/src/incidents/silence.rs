//! Explains why a service's requests have stopped: it has failed, its callers have left, or only
//! its spans are missing.

use takt_query::scan::ServiceMapNodeId;
use takt_trace::rollup::tally;
use takt_trace::services::NodeKind;

use super::rates::{Rates, rates_around};
use super::report::{Cause, CauseKind};
use super::signals::DetectedSymptom;
use super::text::{number, percent};
use crate::timeline::{Series, Timeline};

/// Calls, messages or health checks *continue* if more than this fraction of them remains.
const MIN_CONTINUING: f64 = 0.5;
/// A tenant without health checks has lost its telemetry if at most this fraction of its requests
/// remains.
const MAX_REMAINING_REQUESTS: f64 = 0.3;
/// Fewer health checks a minute are too irregular to show whether spans arrive.
const MIN_HEALTH_CHECKS: f64 = 1.0;
/// The name of the cause if no single service has lost its spans.
pub(super) const PIPELINE: &str = "telemetry pipeline";

/// Sets the cause of a loss of traffic, and decides whether it is serious. It is not if a
/// service's callers have only stopped calling it.
pub(super) fn explain<'a>(timeline: &Timeline<'a>, symptom: &mut DetectedSymptom<'a>) {
    let silence = Silence { timeline, symptom };
    let cause = silence
        .lost_telemetry()
        .or_else(|| silence.stopped_consumer())
        .or_else(|| silence.silent_callee());
    let is_entry = silence.callers().next().is_none();

    symptom.harm.is_serious &= cause.is_some() || is_entry;
    symptom.cause = cause;
}

struct Silence<'s, 'a> {
    timeline: &'s Timeline<'a>,
    symptom: &'s DetectedSymptom<'a>,
}

impl<'a> Silence<'_, 'a> {
    fn service(&self) -> ServiceMapNodeId<'a> {
        self.symptom.subject.service
    }

    fn callers(&self) -> impl Iterator<Item = ServiceMapNodeId<'a>> {
        let edges = self.timeline.calls.keys();
        let incoming = edges.filter(|(from, to)| *to == self.service() && from != to);
        incoming.map(|(from, _)| *from)
    }

    fn rates(&self, series: &Series<'_>) -> Rates {
        let period = &self.symptom.change.steps;
        rates_around(self.timeline, series, period, |it| it.total)
    }

    fn calls_to(&self, callee: ServiceMapNodeId<'a>) -> Series<'a> {
        let edges = self.timeline.calls.iter();
        Series::sum(edges.filter(|it| it.0.1 == callee).map(|it| it.1))
    }

    /// Blames the Collector or the sample rate if the spans of all services are missing. Health
    /// checks continue if only the users are gone.
    fn lost_telemetry(&self) -> Option<Cause> {
        let requests = self.rates(&Series::sum(self.timeline.requests.values()));
        let services = self.timeline.requests.keys();
        let checks = Vec::from_iter(services.map(|it| self.timeline.health_checks_of(*it)));
        let checks = self.rates(&Series::sum(&checks));

        let is_lost = if checks.before >= MIN_HEALTH_CHECKS {
            checks.growth().max(requests.growth()) <= MIN_CONTINUING
        } else {
            requests.growth() <= MAX_REMAINING_REQUESTS
        };
        is_lost.then(|| Cause {
            evidence: vec![format!(
                "All services together have {} of their usual requests. Check the Collectors and the sample rate.",
                percent(requests.growth())
            )],
            ..Cause::new(
                CauseKind::Telemetry,
                PIPELINE,
                "spans of all services are missing or late.".to_owned(),
            )
        })
    }

    fn stopped_consumer(&self) -> Option<Cause> {
        let mut queues = self.callers().filter(|it| it.kind == NodeKind::Queue);
        queues.find_map(|queue| {
            let sent = self.rates(&self.calls_to(queue));
            let predicate = format!("has stopped consuming {}", queue.name);
            let unit = format!("messages a minute to {}", queue.name);
            self.blame_service(CauseKind::Consumer, &predicate, sent, &unit)
        })
    }

    /// Explains the silence of a service that is still called. If those calls succeed, only its
    /// spans are missing.
    fn silent_callee(&self) -> Option<Cause> {
        let calls = self.calls_to(self.service());
        let sent = self.rates(&calls);
        let period = &self.symptom.change.steps;
        let failed = rates_around(self.timeline, &calls, period, |it| {
            it.tallies[tally::ERRORS]
        });

        let (kind, predicate) = if failed.during < sent.during / 2.0 {
            (CauseKind::Telemetry, "has stopped sending spans")
        } else {
            (CauseKind::Service, "does not respond")
        };
        self.blame_service(kind, predicate, sent, "calls a minute to it")
    }

    fn blame_service(
        &self,
        kind: CauseKind,
        predicate: &str,
        sent: Rates,
        unit: &str,
    ) -> Option<Cause> {
        let ServiceMapNodeId {
            name, namespace, ..
        } = self.service();
        (sent.during > MIN_CONTINUING * sent.before).then(|| Cause {
            namespace: namespace.to_owned(),
            evidence: vec![format!(
                "Other services still send {} {unit}, against {} before.",
                number(sent.during),
                number(sent.before)
            )],
            ..Cause::new(kind, name, format!("{name} {predicate}."))
        })
    }
}
