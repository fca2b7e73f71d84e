//! Finds the additional requests that can have overloaded a service, and the caller that sent them.

use std::collections::BTreeSet;
use std::ops::Range;

use takt_query::scan::ServiceMapNodeId;
use takt_trace::services::NodeKind;

use super::graph::CallGraph;
use super::rates::{Rates, rates_around};
use crate::measurements::Component;
use crate::timeline::{Series, Timeline};

/// Traffic *surges* if it grows by this factor.
const MIN_SURGE: f64 = 3.0;
/// A caller must exceed its busiest earlier step by this factor. The callee has coped with less.
const MIN_FACTOR_OF_PEAK: f64 = 1.5;
/// A caller must add this fraction to the requests of its callee.
const MIN_ADDED_LOAD: f64 = 0.5;

/// An endpoint whose traffic surged, and takes at least half of its service's time.
#[derive(Debug)]
pub(super) struct Surge {
    pub(super) service: Component,
    pub(super) endpoint: String,
    pub(super) requests: Rates,
}

/// A service in which a surge of calls to a service or database begins.
#[derive(Debug)]
pub(super) struct BusyCaller {
    pub(super) caller: Component,
    /// The node that receives the calls, directly or through other services.
    pub(super) callee: Component,
    pub(super) calls: Rates,
}

pub(super) fn find_surge<'a>(
    timeline: &Timeline<'a>,
    service: ServiceMapNodeId<'a>,
    period: &Range<usize>,
) -> Option<Surge> {
    let count = |series| rates_around(timeline, series, period, |it| it.total);
    let busy_seconds = |series| rates_around(timeline, series, period, |it| it.sum(|it| it)).during;
    let all = timeline.requests.get(&service)?;
    let service_seconds = busy_seconds(all);
    let added_to_service = count(all).added();

    timeline.endpoints_of(service).find_map(|(name, series)| {
        let requests = count(series);
        // A renamed endpoint only takes over the requests of another one.
        let is_busier = added_to_service >= requests.added() / 2.0;
        let is_surge = requests.during >= MIN_SURGE * requests.before
            && is_busier
            && busy_seconds(series) >= service_seconds / 2.0;
        is_surge.then(|| Surge {
            service: service.into(),
            endpoint: name.to_owned(),
            requests,
        })
    })
}

/// Follows the additional calls to `callee` up the call graph, to the service in which they begin.
pub(super) fn find_busy_caller<'a>(
    timeline: &Timeline<'a>,
    graph: &CallGraph<ServiceMapNodeId<'a>>,
    callee: ServiceMapNodeId<'a>,
    period: &Range<usize>,
) -> Option<BusyCaller> {
    let count = |series: &Series<'_>| rates_around(timeline, series, period, |it| it.total);
    let incoming = graph.callers(callee);
    let load = count(&Series::sum(
        incoming.map(|it| &timeline.calls[&(it, callee)]),
    ));
    if load.added() < MIN_ADDED_LOAD * load.before {
        return None;
    }

    let mut visited = BTreeSet::from([callee]);
    let mut node = callee;
    let mut found = None;
    loop {
        let callers = graph.callers(node).filter(|it| !visited.contains(it));
        let calls = callers.map(|it| (it, count(&timeline.calls[&(it, node)])));
        let Some((caller, calls)) = calls.max_by(|a, b| a.1.added().total_cmp(&b.1.added())) else {
            return found;
        };

        let is_surge = calls.during >= MIN_SURGE * calls.before
            && calls.during >= MIN_FACTOR_OF_PEAK * calls.peak_before
            && (node != callee || calls.added() >= load.added() / 2.0);
        if is_surge && caller.kind == NodeKind::Service {
            found = Some(BusyCaller {
                caller: caller.into(),
                callee: callee.into(),
                calls,
            });
        }

        // A caller that gets no more requests than before has made the additional calls itself.
        let requests = timeline.requests.get(&caller).map(count);
        if requests.is_some_and(|it| it.added() < MIN_ADDED_LOAD * it.before) {
            return found;
        }
        visited.insert(caller);
        node = caller;
    }
}
