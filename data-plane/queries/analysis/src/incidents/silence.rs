//! Explains why a service's requests have stopped: it has failed, its callers have left, or only
//! its spans are missing.

use takt_query::scan::ServiceMapNodeId;
use takt_trace::rollup::tally;
use takt_trace::services::NodeKind;

use super::rates::{Rates, rates_around, rates_of_steps};
use super::report::{Cause, CauseKind};
use super::signals::DetectedSymptom;
use super::text::{number, percent};
use crate::timeline::{Series, StepCounts, Timeline};

/// Calls, messages or health checks *continue* if more than this fraction of them remains.
const MIN_CONTINUING: f64 = 0.5;
/// A callee has all of its requests if at least this fraction of them remains.
const MIN_UNCHANGED: f64 = 0.75;
/// A tenant without health checks has lost its telemetry if at most this fraction of its requests
/// remains.
const MAX_REMAINING_REQUESTS: f64 = 0.3;
/// Fewer health checks a minute are too irregular to show whether spans arrive.
const MIN_HEALTH_CHECKS: f64 = 1.0;
/// The name of the cause if no single service has lost its spans.
pub(super) const PIPELINE: &str = "telemetry pipeline";
const STOPPED_SENDING: &str = "has stopped sending spans";

/// The requests of all services together, in each step.
pub(super) struct TenantTraffic {
    requests: Vec<StepCounts>,
    health_checks: Vec<StepCounts>,
}

impl TenantTraffic {
    pub(super) fn new(timeline: &Timeline<'_>) -> Self {
        let services = timeline.requests.keys();
        let health_checks = Vec::from_iter(services.map(|it| timeline.health_checks_of(*it)));
        Self {
            requests: Series::sum(timeline.requests.values()).by_step(timeline.steps),
            health_checks: Series::sum(&health_checks).by_step(timeline.steps),
        }
    }
}

/// Sets the cause of a loss of traffic, and decides whether it is serious. It is not if a
/// service's callers have only stopped calling it.
pub(super) fn explain<'a>(
    timeline: &Timeline<'a>,
    tenant: &TenantTraffic,
    symptom: &mut DetectedSymptom<'a>,
) {
    let silence = Silence { timeline, symptom };
    let is_entry = !silence.is_main_source(&silence.calls_to(silence.service()), silence.service());
    let of_service = match is_entry {
        true => silence.silent_caller(),
        false => silence
            .stopped_consumer()
            .or_else(|| silence.silent_callee()),
    };
    let cause = of_service.or_else(|| silence.lost_telemetry(tenant));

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
        self.rates_of_steps(&series.by_step(self.timeline.steps))
    }

    fn rates_of_steps(&self, counts: &[StepCounts]) -> Rates {
        let period = &self.symptom.change.steps;
        rates_of_steps(self.timeline, counts, period, |it| it.total)
    }

    /// Whether `calls` used to bring at least half of the requests of `service`.
    fn is_main_source(&self, calls: &Series<'_>, service: ServiceMapNodeId<'a>) -> bool {
        let requests = self.rates_of_steps(&self.timeline.work_of(service));
        self.rates(calls).before >= requests.before / 2.0
    }

    fn calls_to(&self, callee: ServiceMapNodeId<'a>) -> Series<'a> {
        let edges = self.timeline.calls.iter();
        Series::sum(edges.filter(|it| it.0.1 == callee).map(|it| it.1))
    }

    /// Blames the Collector or the sample rate if the spans of all services are missing. Health
    /// checks continue if only the users are gone.
    fn lost_telemetry(&self, tenant: &TenantTraffic) -> Option<Cause> {
        let requests = self.rates_of_steps(&tenant.requests);
        let checks = self.rates_of_steps(&tenant.health_checks);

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
            (CauseKind::Telemetry, STOPPED_SENDING)
        } else {
            (CauseKind::Service, "does not respond")
        };
        self.blame_service(kind, predicate, sent, "calls a minute to it")
    }

    /// Explains the silence of a service whose callee still gets its requests.
    fn silent_caller(&self) -> Option<Cause> {
        let edges = self.timeline.calls.iter();
        let mut outgoing = edges.filter(|((from, _), _)| *from == self.service());
        outgoing.find_map(|(&(_, callee), calls)| {
            let requests = self.rates_of_steps(&self.timeline.work_of(callee));
            // Other callers would keep the callee busy too, so nearly all requests must remain.
            let remain = requests.growth() >= MIN_UNCHANGED && self.is_main_source(calls, callee);
            let evidence = format!("{} still handles its calls.", callee.name);
            remain.then(|| self.cause(CauseKind::Telemetry, STOPPED_SENDING, evidence))
        })
    }

    fn blame_service(
        &self,
        kind: CauseKind,
        predicate: &str,
        sent: Rates,
        unit: &str,
    ) -> Option<Cause> {
        let evidence = format!(
            "Other services still send {} {unit}, against {} before.",
            number(sent.during),
            number(sent.before)
        );
        let continues = sent.during > MIN_CONTINUING * sent.before;
        continues.then(|| self.cause(kind, predicate, evidence))
    }

    fn cause(&self, kind: CauseKind, predicate: &str, evidence: String) -> Cause {
        let name = self.service().name;
        Cause {
            namespace: self.service().namespace.to_owned(),
            evidence: vec![evidence],
            ..Cause::new(kind, name, format!("{name} {predicate}."))
        }
    }
}
