//! Builds the edges of the service map. If a call has no span from its callee, the callee is inferred from the call's
//! address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use takt_query::scan::{CELLS_PER_SLOT, FIRST_TALLY, ServiceMapNodeId, ServiceReportKey};
use takt_trace::rollup::tally;
use takt_trace::services::{NodeKind, host_without_port};

use super::periods::ReportPeriods;
use super::stats::{RequestStats, SparseCounts};

/// Top-level domains of private networks. The first label of a host in one of them may be the name of a service.
const PRIVATE_DOMAINS: [&str; 4] = ["local", "internal", "consul", "localhost"];
/// Maximum number of external hosts with their own node in the service map. The remaining hosts share one node. The
/// limit is needed because a crawler or a sender of webhooks can call any number of hosts.
const MAX_EXTERNAL_NODES: usize = 100;
const OTHER_HOSTS: &str = "(other hosts)";

/// A caller and a callee.
pub(crate) type EdgeKey<'a> = (ServiceMapNodeId<'a>, ServiceMapNodeId<'a>);

#[derive(Default)]
pub(crate) struct CallEdgeBuilder<'a> {
    calls: Vec<(EdgeKey<'a>, &'a SparseCounts)>,
    batches: Vec<(EdgeKey<'a>, &'a SparseCounts)>,
    /// The services by lower-case name, for comparison with host names. Several namespaces can use the same name.
    services: BTreeMap<String, BTreeSet<ServiceMapNodeId<'a>>>,
    /// For each called address, the services whose spans show that they received calls to that address.
    addresses: BTreeMap<&'a str, BTreeSet<ServiceMapNodeId<'a>>>,
    /// For calls to an unreachable host, the service that was there before the report's periods.
    stopped: BTreeMap<EdgeKey<'a>, ServiceMapNodeId<'a>>,
}

impl<'a> CallEdgeBuilder<'a> {
    pub(super) fn add_calls(&mut self, key: EdgeKey<'a>, is_batch: bool, cells: &'a SparseCounts) {
        match is_batch {
            true => self.batches.push((key, cells)),
            false => self.calls.push((key, cells)),
        }
    }

    pub(crate) fn add_service(&mut self, service: ServiceMapNodeId<'a>) {
        self.services
            .entry(service.name.to_ascii_lowercase())
            .or_default()
            .insert(service);
    }

    pub(crate) fn add_address(
        &mut self,
        peer: ServiceMapNodeId<'a>,
        service: ServiceMapNodeId<'a>,
    ) {
        self.addresses
            .entry(peer_address(peer))
            .or_default()
            .insert(service);
    }

    /// Records the service or address that a key shows to exist.
    pub(super) fn add_topology(&mut self, key: ServiceReportKey<'a>) {
        match key {
            ServiceReportKey::Requests(service)
            | ServiceReportKey::OtherSpans(service)
            | ServiceReportKey::BackgroundSpans(service) => self.add_service(service),
            ServiceReportKey::Address { peer, service } => self.add_address(peer, service),
            _ => {}
        }
    }

    /// Returns the calls to peers that are no known service or address, and that leave most of them unanswered.
    pub(super) fn calls_to_unreachable_hosts(&self, periods: ReportPeriods) -> Vec<EdgeKey<'a>> {
        let mut found = Vec::new();
        for &((caller, peer), cells) in &self.calls {
            let is_unknown = peer.kind == NodeKind::External
                && !self.addresses.contains_key(peer_address(peer))
                && self.resolve_callee(caller, peer).is_none();
            if is_unknown {
                let [current, _] = RequestStats::from_counts(cells, periods).totals();
                if 2.0 * current.tallies[tally::UNANSWERED] > current.requests {
                    found.push((caller, peer));
                }
            }
        }
        found
    }

    /// Looks up the unreachable hosts in the keys of an earlier period, and returns the services that it finds.
    /// Other calls are not affected, because an address may have passed to another program since then.
    pub(super) fn resolve_stopped(
        &mut self,
        earlier_keys: impl Iterator<Item = ServiceReportKey<'a>>,
        periods: ReportPeriods,
    ) -> Vec<ServiceMapNodeId<'a>> {
        let mut earlier = Self::default();
        earlier_keys.for_each(|key| earlier.add_topology(key));

        for (caller, peer) in self.calls_to_unreachable_hosts(periods) {
            if let Some(service) = earlier.resolve_callee(caller, peer) {
                self.stopped.insert((caller, peer), service);
            }
        }
        self.stopped.values().copied().collect()
    }

    pub(super) fn build(&self, periods: ReportPeriods) -> BTreeMap<EdgeKey<'a>, RequestStats> {
        let mut edges = BTreeMap::<_, Vec<(u32, f64)>>::new();
        for &((caller, callee), cells) in &self.calls {
            let callee = self.callee_node(caller, callee);
            edges.entry((caller, callee)).or_default().extend(cells);
        }
        merge_rare_hosts(&mut edges);
        // Batches count only if no spans report their messages one by one.
        for &(key, cells) in &self.batches {
            edges.entry(key).or_insert_with(|| cells.to_vec());
        }
        let with_stats = edges.into_iter().map(|(key, mut cells)| {
            cells.sort_by_key(|(index, _)| *index);
            (key, RequestStats::from_counts(&cells, periods))
        });
        with_stats.collect()
    }

    /// Returns which of the built `edges` includes the calls from `caller` to `callee`.
    pub(super) fn find_edge(
        &self,
        (caller, callee): EdgeKey<'a>,
        edges: &BTreeMap<EdgeKey<'a>, RequestStats>,
    ) -> EdgeKey<'a> {
        let callee = self.callee_node(caller, callee);
        match edges.contains_key(&(caller, callee)) {
            true => (caller, callee),
            false => (caller, other_hosts_node(callee)),
        }
    }

    /// Returns the known service behind an external `callee`, or else the callee's own node.
    pub(crate) fn callee_node(
        &self,
        caller: ServiceMapNodeId<'a>,
        callee: ServiceMapNodeId<'a>,
    ) -> ServiceMapNodeId<'a> {
        match callee.kind {
            NodeKind::External => self
                .resolve_callee(caller, callee)
                .or_else(|| self.stopped.get(&(caller, callee)).copied())
                .unwrap_or_else(|| external_node(callee)),
            _ => callee,
        }
    }

    /// Returns the known service that `caller` reached when it called the external node `peer`. Tries, in order: the
    /// service in the peer's host name, the only service known to receive calls at the peer's address, and the service
    /// with the peer's name.
    fn resolve_callee(
        &self,
        caller: ServiceMapNodeId<'a>,
        peer: ServiceMapNodeId<'a>,
    ) -> Option<ServiceMapNodeId<'a>> {
        let answering = self.addresses.get(peer_address(peer)).into_iter().flatten();
        // If a service with another name has answered there, the host is a proxy or an alias.
        let by_host = (self.service_for_hostname(caller, host_without_port(peer.server)))
            .filter(|service| answering.clone().all(|it| it.name == service.name));
        let by_name = || self.service_named(peer.name, caller.namespace);
        by_host
            .or_else(|| node_if_unique(answering))
            .or_else(by_name)
    }

    /// Returns the service that a private host name refers to. For example, `stock`, `stock.shop` and
    /// `stock.shop.svc.cluster.local` can refer to the service `stock`, but `stock.example.com` cannot.
    fn service_for_hostname(
        &self,
        caller: ServiceMapNodeId<'a>,
        host: &str,
    ) -> Option<ServiceMapNodeId<'a>> {
        let labels = Vec::from_iter(host.split('.'));
        match labels[..] {
            [name] => self.service_named(name, caller.namespace),
            [name, namespace, "svc", ..] => self.service_named(name, namespace),
            [name, domain] | [name, "service", domain] if PRIVATE_DOMAINS.contains(&domain) => {
                self.service_named(name, caller.namespace)
            }
            [name, namespace, ref domain @ ..]
                if domain.last().is_none_or(|it| PRIVATE_DOMAINS.contains(it)) =>
            {
                self.service_named(name, namespace)
                    .filter(|it| it.namespace == namespace)
            }
            _ => None,
        }
    }

    /// Returns the service with this name in the namespace, or else the only service with this name.
    fn service_named(&self, name: &str, namespace: &str) -> Option<ServiceMapNodeId<'a>> {
        let named = self.services.get(&name.to_ascii_lowercase())?;
        node_if_unique(named.iter().filter(|it| it.namespace == namespace))
            .or_else(|| node_if_unique(named.iter()))
    }
}

/// Merges the external nodes beyond `MAX_EXTERNAL_NODES` into one node. The nodes with the most errors, and then those
/// with the most calls, stay separate.
fn merge_rare_hosts(edges: &mut BTreeMap<EdgeKey<'_>, Vec<(u32, f64)>>) {
    let mut totals = BTreeMap::<_, [f64; 2]>::new();
    for ((_, callee), cells) in edges
        .iter()
        .filter(|(key, _)| key.1.kind == NodeKind::External)
    {
        let [errors, calls] = totals.entry(*callee).or_default();
        for (index, amount) in cells {
            match (index % CELLS_PER_SLOT).checked_sub(FIRST_TALLY) {
                None => *calls += amount,
                Some(number) if number as usize == tally::ERRORS => *errors += amount,
                Some(_) => {}
            }
        }
    }
    let mut ranked = Vec::from_iter(totals);
    ranked.sort_by(|(_, a), (_, b)| b[0].total_cmp(&a[0]).then_with(|| b[1].total_cmp(&a[1])));
    let rare = BTreeSet::from_iter(
        ranked
            .into_iter()
            .skip(MAX_EXTERNAL_NODES)
            .map(|(node, _)| node),
    );
    let removed = Vec::from_iter(edges.extract_if(.., |key, _| rare.contains(&key.1)));
    for ((caller, callee), cells) in removed {
        let others = other_hosts_node(callee);
        edges.entry((caller, others)).or_default().extend(cells);
    }
}

fn other_hosts_node(host: ServiceMapNodeId<'_>) -> ServiceMapNodeId<'_> {
    ServiceMapNodeId {
        name: OTHER_HOSTS,
        ..host
    }
}

fn node_if_unique<'n, 'a: 'n>(
    mut nodes: impl Iterator<Item = &'n ServiceMapNodeId<'a>>,
) -> Option<ServiceMapNodeId<'a>> {
    let first = nodes.next().copied();
    first.filter(|_| nodes.next().is_none())
}

fn peer_address(peer: ServiceMapNodeId<'_>) -> &str {
    if peer.server.is_empty() {
        peer.name
    } else {
        peer.server
    }
}

/// Returns the node for a callee that is not a known service. The node has the peer's configured name, or else its
/// host. For an IP address or `localhost` the name includes the port, because unrelated programs often share such a
/// host.
fn external_node(peer: ServiceMapNodeId<'_>) -> ServiceMapNodeId<'_> {
    let name = match host_without_port(peer.server) {
        _ if !peer.name.is_empty() => peer.name,
        host if host == "localhost" || host.parse::<IpAddr>().is_ok() => peer.server,
        host => host,
    };
    ServiceMapNodeId {
        name,
        server: "",
        ..peer
    }
}
