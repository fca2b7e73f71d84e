//! The `service-graphs` processor. A client span and its child server span are the two *halves* of one call, an edge
//! between their services.
//!
//! The half that arrives first waits for the other. Databases and users send no spans, so their edges come from one
//! half.
//!
//! A client span with two server spans counts as one call, or as two if both server spans arrive
//! before it.

use std::collections::BTreeMap;
use std::time::Duration;

use hashbrown::HashTable;
use takt_lifecycle::ValueSubject;
use takt_model::{TraceId, semconv};
use takt_trace::SpanStatusCode;
use takt_trace::dict::hash;
use takt_trace::services::without_credentials;
use takt_trace::walk::pad_id;

use super::attributes::{AttributeKeyIndex, AttributeKeys, SpanWithAttributes, seconds_between};
use super::filter::Filter;
use super::plan::{GeneratorOverrideReader, SpanWeightCalculator};
use crate::histogram::Observation;
use crate::labels;
use crate::series::{Metric, SeriesTable};

/// Maximum number of spans of one call (same trace and client span ID) that may wait for the call's other side. The
/// limit keeps the linear search among them short.
const MAX_HALVES_PER_CALL: usize = 256;
const VIRTUAL: &str = "virtual_node";

#[derive(Debug)]
pub(super) struct ServiceGraphProcessor {
    metrics: Vec<Metric>,
    /// Sorted by label name.
    labels: Vec<(String, EdgeLabelSource)>,
    dimensions: Vec<(String, AttributeKeyIndex)>,
    pub(super) filter: Filter,
    multiplier: SpanWeightCalculator,
    service: AttributeKeyIndex,
    /// The attribute that marks a server span with the same ID as its client span, as in Zipkin.
    shared: AttributeKeyIndex,
    /// The attributes that name the peer of a client span.
    callee: Vec<AttributeKeyIndex>,
    /// The attributes that name the peer of a server span.
    caller: Vec<AttributeKeyIndex>,
    database: Vec<AttributeKeyIndex>,
    /// The attributes with the service name of a database, which is its preferred name in the graph.
    database_service: Vec<AttributeKeyIndex>,
    /// The attributes that otherwise give a database its name: `server.address`, and the network peer's address and
    /// port. Without them, the attributes in `database` give the name.
    host: [AttributeKeyIndex; 3],
    /// How long the client span or server span of a call waits for its counterpart, in milliseconds.
    wait: u64,
}

#[derive(Debug)]
enum EdgeLabelSource {
    Client,
    Server,
    Connection,
    /// The value is `client` or `server`, whichever side of the call sent no span.
    Virtual,
    /// The value of this attribute on the server span, or else on the client span.
    Either(String),
    OfClient(String),
    OfServer(String),
}

/// The client side or the server side of a call. Checkpoints store this message.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct HalfEdge {
    #[prost(fixed64, tag = "1")]
    trace_high: u64,
    #[prost(fixed64, tag = "2")]
    trace_low: u64,
    /// The ID of the client span.
    #[prost(fixed64, tag = "3")]
    call: u64,
    #[prost(bool, tag = "4")]
    is_server: bool,
    #[prost(bool, tag = "5")]
    is_message: bool,
    #[prost(bool, tag = "6")]
    has_failed: bool,
    /// Whether the tenant's filter policies rejected this span. A rejected span still waits for the span on the other
    /// side of the call, so that both spans are discarded together.
    #[prost(bool, tag = "7")]
    is_filtered: bool,
    #[prost(string, tag = "8")]
    service: String,
    /// The name of the service on the other side of the call, according to this span's attributes.
    #[prost(string, tag = "9")]
    peer: String,
    /// The span's attributes that the tenant has configured as extra labels (dimensions), encoded as a label set.
    #[prost(string, tag = "10")]
    dimensions: String,
    /// Nanoseconds since the Unix epoch.
    #[prost(fixed64, tag = "11")]
    start: u64,
    #[prost(fixed64, tag = "12")]
    end: u64,
    #[prost(double, tag = "13")]
    weight: f64,
    /// Arrival time, in milliseconds since the Unix epoch.
    #[prost(uint64, tag = "14")]
    arrived_at: u64,
    /// Whether this span has been paired with a span from the other side of its call.
    #[prost(bool, tag = "15")]
    is_matched: bool,
}

/// The client, server, producer and consumer spans that wait for the other side of their call. A producer span stays
/// after a match, because a message can have several consumers.
#[derive(Debug, Default)]
pub(super) struct PendingHalfEdges {
    /// Memory limit in bytes. Once it is reached, further spans are dropped instead of waiting.
    pub(super) max_bytes: usize,
    halves: HashTable<HalfEdge>,
    bytes: usize,
}

/// The attributes of a span that become extra labels, as pairs of name and value. Sorted by name for binary search.
type LabelPairs<'a> = Vec<(&'a str, &'a str)>;

/// A call between two services, with its client span, its server span, or both.
struct Edge<'a> {
    client: Option<&'a HalfEdge>,
    server: Option<&'a HalfEdge>,
    /// The name of the side that has no span.
    peer: &'a str,
    connection: &'static str,
    at: u64,
}

impl ServiceGraphProcessor {
    pub(super) fn new(
        metrics: Vec<Metric>,
        own: GeneratorOverrideReader<'_>,
        wait: Duration,
        keys: &mut AttributeKeys,
    ) -> Result<Self, String> {
        let mut labels = BTreeMap::from([
            ("client", EdgeLabelSource::Client),
            ("server", EdgeLabelSource::Server),
            ("connection_type", EdgeLabelSource::Connection),
        ]);
        labels.extend(
            own.flag("enable_virtual_node_label")
                .then_some((VIRTUAL, EdgeLabelSource::Virtual)),
        );
        let taken = own.reserved_labels(&labels.keys().copied().collect::<Vec<_>>());
        let label =
            |name: &str| labels::sanitize_name(name, |it| taken.iter().any(|taken| taken == it));
        let mut labels: BTreeMap<_, _> = labels
            .into_iter()
            .map(|(name, it)| (name.to_owned(), it))
            .collect();
        let mut dimensions = Vec::new();
        for attribute in own.list("dimensions") {
            let name = labels::sanitize_value(attribute.as_bytes()).into_owned();
            if own.flag("enable_client_server_prefix") {
                labels.insert(
                    label(&format!("client_{name}")),
                    EdgeLabelSource::OfClient(name.clone()),
                );
                labels.insert(
                    label(&format!("server_{name}")),
                    EdgeLabelSource::OfServer(name.clone()),
                );
            } else {
                labels.insert(label(&name), EdgeLabelSource::Either(name.clone()));
            }
            dimensions.push((name, keys.intern(attribute)));
        }
        // One of the two service names is that of the span's own service.
        let peer_keys_except = |own_name: &'static str| {
            own.list("peer_attributes")
                .filter(move |key| *key != own_name)
        };
        // Tempo prefers the earlier spelling of the system.
        let database_system = semconv::DB_SYSTEM.into_iter().rev();
        Ok(Self {
            metrics,
            labels: labels.into_iter().collect(),
            dimensions,
            filter: own.compile_span_filter(keys)?,
            multiplier: own.span_weight_calculator(keys),
            service: keys.intern("service.name"),
            shared: keys.intern("zipkin.shared"),
            callee: keys.intern_all(peer_keys_except(semconv::CLIENT_SERVICE_NAME)),
            caller: keys.intern_all(peer_keys_except(semconv::SERVER_SERVICE_NAME)),
            database: keys.intern_all(semconv::DB_NAME.into_iter().chain(database_system)),
            database_service: keys.intern_all(semconv::CALLED_SERVICE),
            // Tempo reads no earlier spellings here, and the series must keep the labels that it gives them.
            host: [
                semconv::SERVER_ADDRESS[0],
                semconv::SOCKET_ADDRESS[0],
                semconv::SOCKET_PORT[0],
            ]
            .map(|it| keys.intern(it)),
            wait: super::duration_millis(wait),
        })
    }

    /// Returns the parts of a span from which a label comes, or `None` if there is no such label.
    pub(super) fn subjects_of<'k>(
        &self,
        label: &str,
        keys: &'k AttributeKeys,
    ) -> Option<Vec<ValueSubject<'k>>> {
        let (_, source) = self.labels.iter().find(|(name, _)| name == label)?;
        let sources: Vec<AttributeKeyIndex> = match source {
            EdgeLabelSource::Client | EdgeLabelSource::Server => {
                let peers = [
                    &self.callee,
                    &self.caller,
                    &self.database,
                    &self.database_service,
                ];
                let peers = peers.into_iter().flatten().copied();
                peers.chain(self.host).chain([self.service]).collect()
            }
            EdgeLabelSource::Connection | EdgeLabelSource::Virtual => Vec::new(),
            EdgeLabelSource::Either(attribute)
            | EdgeLabelSource::OfClient(attribute)
            | EdgeLabelSource::OfServer(attribute) => {
                let dimensions = self.dimensions.iter().filter(|(name, _)| name == attribute);
                dimensions.map(|(_, key)| *key).collect()
            }
        };
        Some(sources.into_iter().map(|it| keys.subject(it)).collect())
    }

    /// Adds a span to the service graph. Records an edge for each call that the span completes. If the other side of
    /// the call may still arrive, stores the span in `waiting`. Overwrites the buffer `scratch`.
    pub(super) fn process_span(
        &self,
        span: &SpanWithAttributes<'_, '_>,
        waiting: &mut PendingHalfEdges,
        table: &mut SeriesTable,
        scratch: &mut String,
    ) {
        let Some(half) = self.to_half_edge(span) else {
            return;
        };
        table
            .counters
            .filtered_halves
            .inc_by(half.is_filtered.into());
        let mut record = |edge: &Edge<'_>| self.record_edge(edge, table, scratch);
        let alone = Edge::from_half(&half, span.at);
        if half.is_server && half.call == 0 {
            let peer = Some(alone.peer).filter(|it| !it.is_empty());
            return record(&Edge {
                peer: peer.unwrap_or("user"),
                ..alone
            });
        }
        if let Some(database) = &self.database_name(span, &half) {
            return record(&Edge {
                peer: database,
                connection: "database",
                ..alone
            });
        }
        let is_matched = waiting.match_counterparts(&half, |other| record(&alone.with_half(other)));
        let half = HalfEdge { is_matched, ..half };
        if half.should_wait_for_counterpart()
            && !(waiting.bytes < waiting.max_bytes && waiting.try_insert(half))
        {
            table.counters.dropped_halves.inc_by((!is_matched).into());
        }
    }

    /// Removes the half edges that have waited too long for their counterpart. An unmatched client span that names its
    /// peer becomes an edge to a virtual node (one that sends no spans). Returns whether any half edge was removed.
    pub(super) fn expire_half_edges(
        &self,
        now: u64,
        waiting: &mut PendingHalfEdges,
        table: &mut SeriesTable,
    ) -> bool {
        let (before, mut scratch) = (waiting.halves.len(), String::new());
        let latest = now.saturating_add(super::MAX_AHEAD);
        for half in waiting.halves.extract_if(|it| {
            it.arrived_at.saturating_add(self.wait) <= now || it.arrived_at > latest
        }) {
            waiting.bytes -= half.memory_bytes();
            if half.is_matched || half.is_filtered {
                continue;
            }
            if half.is_server || half.peer.is_empty() {
                table.counters.expired_halves.inc();
            } else {
                self.record_edge(
                    &Edge::from_half(&half, half.arrived_at.saturating_add(self.wait).min(now)),
                    table,
                    &mut scratch,
                );
            }
        }
        waiting.halves.shrink_to(before, HalfEdge::hash);
        waiting.halves.len() < before
    }

    fn to_half_edge(&self, span: &SpanWithAttributes<'_, '_>) -> Option<HalfEdge> {
        let head = span.head;
        let (is_server, is_message) = match head.kind {
            2 => (true, false),
            3 => (false, false),
            4 => (false, true),
            5 => (true, true),
            _ => return None,
        };
        let service = Some(span.resource.text(self.service)).filter(|it| !it.is_empty())?;
        let mut dimensions = String::new();
        for (name, key) in &self.dimensions {
            labels::push(&mut dimensions, name, span.attribute_text(*key));
        }
        let trace: [u8; 16] = pad_id(head.trace_id);
        let peer = if is_server {
            &self.caller
        } else {
            &self.callee
        };
        Some(HalfEdge {
            trace_high: u64::from_be_bytes(pad_id(&trace[..8])),
            trace_low: u64::from_be_bytes(pad_id(&trace[8..])),
            call: u64::from_be_bytes(pad_id(
                if is_server && span.own.text(self.shared) != "true" {
                    head.parent_id
                } else {
                    head.span_id
                },
            )),
            is_server,
            is_message,
            has_failed: head.status == SpanStatusCode::ERROR.0,
            is_filtered: !self.filter.accepts(span),
            service: service.to_owned(),
            peer: without_credentials(span.first_non_empty(peer)).to_owned(),
            dimensions,
            start: head.start,
            end: head.end,
            weight: self.multiplier.weight(span),
            arrived_at: span.at,
            is_matched: false,
        })
    }

    /// Returns the name of the database, if the span is a call to one.
    fn database_name(&self, span: &SpanWithAttributes<'_, '_>, half: &HalfEdge) -> Option<String> {
        let name = Some(span.first_non_empty(&self.database))
            .filter(|it| !it.is_empty() && !half.is_server)?;
        let service = without_credentials(span.first_non_empty(&self.database_service));
        let [host, address, port] = self
            .host
            .map(|key| without_credentials(span.attribute_text(key)));
        Some(match [service, host, address, port] {
            ["", "", "", _] => without_credentials(name).to_owned(),
            ["", "", address, ""] => address.to_owned(),
            ["", "", address, port] => {
                labels::sanitize_value(format!("{address}:{port}").as_bytes()).into_owned()
            }
            ["", host, ..] | [host, ..] => host.to_owned(),
        })
    }

    fn record_edge(&self, edge: &Edge<'_>, table: &mut SeriesTable, scratch: &mut String) {
        let halves = || edge.server.into_iter().chain(edge.client);
        let Some(first) = halves()
            .next()
            .filter(|_| halves().all(|it| !it.is_filtered))
        else {
            return;
        };
        scratch.clear();
        let dimensions = [edge.client, edge.server].map(HalfEdge::sorted_label_pairs);
        for (name, source) in &self.labels {
            if scratch.len() <= labels::MAX_BYTES {
                labels::push(scratch, name, edge.label_value(source, &dimensions));
            }
        }
        let taken =
            |half: Option<&HalfEdge>| half.map_or(0.0, |it| seconds_between(it.start, it.end));
        let (mut updates, mut count) = ([(Metric::Requests, 0.0); 6], 0);
        for metric in self.metrics.iter().copied() {
            let value = match metric {
                Metric::Requests => Some(first.weight),
                Metric::FailedRequests => halves().any(|it| it.has_failed).then_some(first.weight),
                Metric::ServerSeconds if edge.connection == "database" => Some(taken(edge.client)),
                Metric::ServerSeconds => Some(taken(edge.server)),
                Metric::ClientSeconds => Some(taken(edge.client)),
                Metric::MessagingSeconds => edge.messaging_latency_seconds(),
                _ => Some(1.0),
            };
            if let Some(value) = value {
                updates[count] = (metric, value);
                count += 1;
            }
        }
        table.counters.edges.inc();
        let of = Observation {
            trace: first.trace_id(),
            weight: first.weight,
            at: edge.at,
        };
        table.record(scratch, &updates[..count], of);
    }
}

impl<'a> Edge<'a> {
    /// Creates an edge between the service of `half` and a virtual node, which stands for a peer that sends no spans.
    fn from_half(half: &'a HalfEdge, at: u64) -> Self {
        Self {
            client: Some(half).filter(|it| !it.is_server),
            server: Some(half).filter(|it| it.is_server),
            peer: &half.peer,
            connection: VIRTUAL,
            at,
        }
    }

    /// Returns this edge completed with `other`, the span from the side of the call that was missing.
    fn with_half(&self, other: &'a HalfEdge) -> Self {
        let (client, server) = (self.client.unwrap_or(other), self.server.unwrap_or(other));
        let is_message = client.is_message || server.is_message;
        Self {
            client: Some(client),
            server: Some(server),
            connection: if is_message { "messaging_system" } else { "" },
            ..*self
        }
    }

    fn label_value(
        &self,
        source: &EdgeLabelSource,
        [client, server]: &[LabelPairs<'a>; 2],
    ) -> &'a str {
        let of = |all: &LabelPairs<'a>, name: &str| {
            let found = all.binary_search_by_key(&name, |it| it.0);
            found.ok().map(|at| all[at].1)
        };
        match source {
            EdgeLabelSource::Client => self.client.map_or(self.peer, |it| &it.service),
            EdgeLabelSource::Server => self.server.map_or(self.peer, |it| &it.service),
            EdgeLabelSource::Connection => self.connection,
            EdgeLabelSource::Virtual if self.connection != VIRTUAL => "",
            EdgeLabelSource::Virtual => self.client.map_or("client", |_| "server"),
            EdgeLabelSource::Either(name) => of(server, name)
                .or_else(|| of(client, name))
                .unwrap_or_default(),
            EdgeLabelSource::OfClient(name) => of(client, name).unwrap_or_default(),
            EdgeLabelSource::OfServer(name) => of(server, name).unwrap_or_default(),
        }
    }

    /// Returns the seconds from the producer's end to the consumer's start, if this is a message and that time is
    /// positive.
    fn messaging_latency_seconds(&self) -> Option<f64> {
        let waited = seconds_between(self.client?.end, self.server?.start);
        (self.connection == "messaging_system" && waited > 0.0).then_some(waited)
    }
}

impl HalfEdge {
    fn sorted_label_pairs(half: Option<&Self>) -> LabelPairs<'_> {
        let Some(half) = half.filter(|it| !it.dimensions.is_empty()) else {
            return Vec::new();
        };
        let mut all: Vec<_> = labels::pairs(&half.dimensions).collect();
        all.sort_unstable();
        all
    }

    /// Returns whether this span must wait for a span from the other side of its call. A producer span waits even after
    /// a match, because a message can have several consumers.
    fn should_wait_for_counterpart(&self) -> bool {
        !self.is_matched || self.is_message && !self.is_server
    }

    fn key(&self) -> [u64; 3] {
        [self.trace_high, self.trace_low, self.call]
    }

    fn hash(&self) -> u64 {
        hash(self.key().map(u64::to_le_bytes).as_flattened())
    }

    fn trace_id(&self) -> TraceId {
        TraceId(pad_id(
            [self.trace_high, self.trace_low]
                .map(u64::to_be_bytes)
                .as_flattened(),
        ))
    }

    /// Returns the estimated memory, allowing for a hash table that is half empty.
    fn memory_bytes(&self) -> usize {
        2 * size_of::<Self>() + self.service.len() + self.peer.len() + self.dimensions.len()
    }
}

impl PendingHalfEdges {
    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn halves(&self) -> impl Iterator<Item = &HalfEdge> {
        self.halves.iter()
    }

    /// Removes the spans with a matching service, peer or attribute. Returns whether there were any.
    pub(super) fn remove_matching(
        &mut self,
        is_service: impl Fn(&str) -> bool,
        is_attribute: impl Fn(&str, &str) -> bool,
    ) -> bool {
        let before = self.halves.len();
        for half in self.halves.extract_if(|half| {
            is_service(&half.service)
                || is_service(&half.peer)
                || labels::pairs(&half.dimensions).any(|(key, value)| is_attribute(key, value))
        }) {
            self.bytes -= half.memory_bytes();
        }
        self.halves.len() < before
    }

    /// Stores a span to wait for the other side of its call. Returns false if too many spans of that call already wait.
    pub(super) fn try_insert(&mut self, half: HalfEdge) -> bool {
        let has_room = self.halves.iter_hash(half.hash()).count() < MAX_HALVES_PER_CALL;
        if has_room {
            self.bytes += half.memory_bytes();
            self.halves.insert_unique(half.hash(), half, HalfEdge::hash);
        }
        has_room
    }

    /// Calls `each` for the waiting spans on the other side of the call of `half`: all server spans for a client span,
    /// or the client span for a server span. Removes those that need not wait longer. Returns whether there were any.
    fn match_counterparts(&mut self, half: &HalfEdge, mut each: impl FnMut(&HalfEdge)) -> bool {
        let is_other = |it: &HalfEdge| it.key() == half.key() && it.is_server != half.is_server;
        let mut has_met = false;
        while let Ok(mut found) = self.halves.find_entry(half.hash(), is_other) {
            (has_met, found.get_mut().is_matched) = (true, true);
            each(found.get());
            if !found.get().should_wait_for_counterpart() {
                self.bytes -= found.remove().0.memory_bytes();
            }
            if half.is_server {
                break;
            }
        }
        has_met
    }
}
