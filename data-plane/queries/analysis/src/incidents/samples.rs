//! Prepares the sampled measurements for their comparison.

use std::collections::{BTreeMap, BTreeSet};

use takt_trace::services::NodeKind;

use super::anomalies::Sides;
use super::episodes::Episode;
use super::graph::CallGraph;
use super::report::SymptomKind;
use super::signals::Signal;
use crate::health_checks::is_health_check;
use crate::measurements::{Component, MeasurementGroup, Work, WorkKind};
use crate::services::edges::CallEdgeBuilder;

pub(super) type Samples = Sides<Vec<MeasurementGroup>>;

pub(super) fn prepare(samples: &mut Samples, episode: &Episode) {
    // The waits in a healthy queue come in bursts, which would look like a change.
    let has_queue_delay = episode
        .descriptions()
        .any(|it| it.kind == SymptomKind::QueueDelay);
    for groups in samples.iter_mut() {
        groups.retain(|it| match it.work.kind {
            WorkKind::Request => !is_health_check(&it.work.operation),
            WorkKind::Wait(_) => has_queue_delay,
            WorkKind::Call(_) => true,
        });
    }

    // In any other episode, the rejections of a bot could outnumber the real failures.
    let mut signals = episode.symptoms.iter().map(|it| it.signal);
    if signals.any(|it| it == Signal::RejectedRequests) {
        count_rejections_as_failures(samples);
    }

    resolve_callees(samples);
    assign_sidecars(samples);
}

fn count_rejections_as_failures(samples: &mut Samples) {
    let groups = samples.iter_mut().flatten();
    for measurement in groups.flat_map(|it| &mut it.measurements) {
        if measurement.failure.is_none() {
            measurement.failure = measurement.rejection.map(str::to_owned);
        }
    }
}

pub(super) fn call_graph(samples: &Samples) -> CallGraph<&Component> {
    let calls = samples
        .iter()
        .flatten()
        .filter_map(|it| match &it.work.kind {
            WorkKind::Call(callee) => Some((&it.work.service, callee)),
            WorkKind::Wait(queue) => Some((queue, &it.work.service)),
            WorkKind::Request => None,
        });
    CallGraph::new(calls)
}

/// Assigns each unanswered call to the service that answers such calls elsewhere in the samples.
fn resolve_callees(samples: &mut Samples) {
    let (mut edges, mut by_operation) = (
        CallEdgeBuilder::default(),
        BTreeMap::<_, BTreeSet<_>>::new(),
    );
    for group in samples.iter().flatten() {
        edges.add_service(group.work.service.id());
        if let WorkKind::Call(callee) = &group.work.kind {
            if let Some(address) = &group.address {
                edges.add_address(address.id(), callee.id());
            } else if callee.kind == NodeKind::Service {
                by_operation
                    .entry((&group.work.service, &group.work.operation))
                    .or_default()
                    .insert(callee);
            }
        }
    }
    let resolve = |work: &Work| match &work.kind {
        WorkKind::Call(callee) if callee.kind == NodeKind::External => {
            let by_address = Component::from(edges.callee_node(work.service.id(), callee.id()));
            let callees = by_operation.get(&(&work.service, &work.operation));
            let only = callees.filter(|it| by_address.name.is_empty() && it.len() == 1);
            Some(
                only.and_then(BTreeSet::first)
                    .map_or(by_address, |it| (*it).clone()),
            )
        }
        _ => None,
    };
    let callees = Vec::from_iter(samples.iter().flatten().map(|it| resolve(&it.work)));
    for (group, callee) in samples.iter_mut().flatten().zip(callees) {
        let Some(callee) = callee else { continue };
        if callee.kind == NodeKind::Service {
            group
                .measurements
                .iter_mut()
                .for_each(|it| it.seconds = None);
        }
        group.work.kind = WorkKind::Call(callee);
    }
}

/// Assigns the work of a sidecar to its application, if the service model has not done so. Such a
/// sidecar is named `APP.NAMESPACE`, and runs in the pod of its application.
fn assign_sidecars(samples: &mut Samples) {
    let mut by_pod = BTreeMap::<&str, BTreeMap<&Component, &str>>::new();
    for group in samples.iter().flatten() {
        let services = by_pod.entry(&group.instance.pod).or_default();
        services.insert(&group.work.service, &group.instance.version);
    }
    by_pod.remove("");

    let mut applications = BTreeMap::new();
    let mut versions = BTreeMap::new();
    for (pod, services) in &by_pod {
        for &sidecar in services.keys() {
            let name = sidecar.name.rsplit_once('.').map(|it| it.0);
            let application = services.iter().find(|it| Some(&*it.0.name) == name);
            if let Some((&application, &version)) = application {
                applications.insert(sidecar.clone(), application.clone());
                versions.insert((*pod).to_owned(), version.to_owned());
            }
        }
    }

    for group in samples.iter_mut().flatten() {
        let callee = match &mut group.work.kind {
            WorkKind::Call(callee) => Some((callee, &mut group.peer)),
            WorkKind::Request | WorkKind::Wait(_) => None,
        };
        let own = (&mut group.work.service, &mut group.instance);
        for (component, instance) in callee.into_iter().chain([own]) {
            if let Some(application) = applications.get(component) {
                component.clone_from(application);
                instance.version = versions.get(&instance.pod).cloned().unwrap_or_default();
            }
        }
    }
}
