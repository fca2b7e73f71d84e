//! `service-graphs`: a client's span and the server's span under it are one call, an edge between their services.
//!
//! The half that comes first waits for the other. A database sends no spans, nor does a user: those are known from one half.

use std::collections::BTreeMap;
use std::time::Duration;

use hashbrown::HashTable;
use takt_model::TraceId;
use takt_trace::Status;
use takt_trace::dict::hash;
use takt_trace::walk::padded;

use super::attributes::{Key, Keys, Span, seconds};
use super::filter::Filter;
use super::plan::{Multiplier, Section};
use crate::histogram::Observed;
use crate::labels;
use crate::series::{Metric, Table};

const DATABASE: [&str; 4] = ["db.namespace", "db.name", "db.system", "db.system.name"];
/// So many servers wait for one client at most: they are looked through.
const MAX_OF_CALL: usize = 256;
const VIRTUAL: &str = "virtual_node";

#[derive(Debug)]
pub(super) struct GraphPlan {
    metrics: Vec<Metric>,
    /// In the order of their names.
    labels: Vec<(String, Source)>,
    dimensions: Vec<(String, Key)>,
    pub(super) filter: Filter,
    multiplier: Multiplier,
    service: Key,
    /// Of a server whose span has the id of its client's, as Zipkin has them.
    shared: Key,
    peer: Vec<Key>,
    database: Vec<Key>,
    /// What a database is called by before its own name: `peer.service`, `server.address`, and the network's peer with its port.
    host: [Key; 4],
    /// Milliseconds.
    wait: u64,
}

#[derive(Debug)]
enum Source {
    Client,
    Server,
    Connection,
    /// Which side has no span.
    Virtual,
    /// An attribute of the server, or else of the client.
    Either(String),
    OfClient(String),
    OfServer(String),
}

/// One side of a call. It is saved as it is.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Half {
    #[prost(fixed64, tag = "1")]
    trace_high: u64,
    #[prost(fixed64, tag = "2")]
    trace_low: u64,
    /// The id of the client's span.
    #[prost(fixed64, tag = "3")]
    call: u64,
    #[prost(bool, tag = "4")]
    is_server: bool,
    #[prost(bool, tag = "5")]
    is_message: bool,
    #[prost(bool, tag = "6")]
    has_failed: bool,
    /// It only waits to take the other half with it.
    #[prost(bool, tag = "7")]
    is_filtered: bool,
    #[prost(string, tag = "8")]
    service: String,
    /// What it calls the other side.
    #[prost(string, tag = "9")]
    peer: String,
    /// As a set of labels, by the names of the attributes.
    #[prost(string, tag = "10")]
    dimensions: String,
    /// Nanoseconds since the Unix epoch.
    #[prost(fixed64, tag = "11")]
    start: u64,
    #[prost(fixed64, tag = "12")]
    end: u64,
    #[prost(double, tag = "13")]
    weight: f64,
    /// Milliseconds since the Unix epoch.
    #[prost(uint64, tag = "14")]
    came: u64,
    /// Whether it has met another half.
    #[prost(bool, tag = "15")]
    is_matched: bool,
}

/// The halves that wait.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// None is added while they take as many bytes.
    pub(super) room: usize,
    halves: HashTable<Half>,
    bytes: usize,
}

/// Those of a half, in the order of their names: there may be hundreds, and each is looked for.
type Dimensions<'a> = Vec<(&'a str, &'a str)>;

/// A call, as much as is known of it.
struct Edge<'a> {
    client: Option<&'a Half>,
    server: Option<&'a Half>,
    /// Of the side without a span.
    peer: &'a str,
    connection: &'static str,
    at: u64,
}

impl GraphPlan {
    pub(super) fn new(
        metrics: Vec<Metric>,
        own: Section<'_>,
        wait: Duration,
        keys: &mut Keys,
    ) -> Result<Self, String> {
        let mut labels = BTreeMap::from([
            ("client", Source::Client),
            ("server", Source::Server),
            ("connection_type", Source::Connection),
        ]);
        labels.extend(
            own.flag("enable_virtual_node_label")
                .then_some((VIRTUAL, Source::Virtual)),
        );
        let taken = own.taken(&labels.keys().copied().collect::<Vec<_>>());
        let label = |name: &str| labels::name(name, |it| taken.iter().any(|taken| taken == it));
        let mut labels: BTreeMap<_, _> = labels
            .into_iter()
            .map(|(name, it)| (name.to_owned(), it))
            .collect();
        let mut dimensions = Vec::new();
        for attribute in own.list("dimensions") {
            let name = labels::value(attribute.as_bytes()).into_owned();
            if own.flag("enable_client_server_prefix") {
                labels.insert(
                    label(&format!("client_{name}")),
                    Source::OfClient(name.clone()),
                );
                labels.insert(
                    label(&format!("server_{name}")),
                    Source::OfServer(name.clone()),
                );
            } else {
                labels.insert(label(&name), Source::Either(name.clone()));
            }
            dimensions.push((name, keys.key(attribute)));
        }
        Ok(Self {
            metrics,
            labels: labels.into_iter().collect(),
            dimensions,
            filter: own.filter(keys)?,
            multiplier: own.multiplier(keys),
            service: keys.key("service.name"),
            shared: keys.key("zipkin.shared"),
            peer: keys.all(own.list("peer_attributes")),
            database: keys.all(DATABASE),
            host: [
                "peer.service",
                "server.address",
                "network.peer.address",
                "network.peer.port",
            ]
            .map(|it| keys.key(it)),
            wait: super::whole_milliseconds(wait),
        })
    }

    /// `scratch` is anybody's afterwards.
    pub(super) fn count(
        &self,
        span: &Span<'_, '_>,
        waiting: &mut Waiting,
        table: &mut Table,
        scratch: &mut String,
    ) {
        let Some(half) = self.half(span) else {
            return;
        };
        table
            .counters
            .filtered_halves
            .inc_by(half.is_filtered.into());
        let mut record = |edge: &Edge<'_>| self.record(edge, table, scratch);
        let alone = Edge::of(&half, span.at);
        if half.is_server && half.call == 0 {
            let peer = Some(alone.peer).filter(|it| !it.is_empty());
            return record(&Edge {
                peer: peer.unwrap_or("user"),
                ..alone
            });
        }
        if let Some(database) = &self.database(span, &half) {
            return record(&Edge {
                peer: database,
                connection: "database",
                ..alone
            });
        }
        let is_matched = waiting.meet(&half, |other| record(&alone.with(other)));
        let half = Half { is_matched, ..half };
        if half.waits() && !(waiting.bytes < waiting.room && waiting.put(half)) {
            table.counters.dropped_halves.inc_by((!is_matched).into());
        }
    }

    /// Ends the wait of those for which it is over. Whether there were any.
    pub(super) fn expire(&self, now: u64, waiting: &mut Waiting, table: &mut Table) -> bool {
        let (before, mut scratch) = (waiting.halves.len(), String::new());
        let latest = now.saturating_add(super::MAX_AHEAD);
        for half in waiting
            .halves
            .extract_if(|it| it.came.saturating_add(self.wait) <= now || it.came > latest)
        {
            waiting.bytes -= half.bytes();
            if half.is_matched || half.is_filtered {
                continue;
            }
            if half.is_server || half.peer.is_empty() {
                table.counters.expired_halves.inc();
            } else {
                self.record(
                    &Edge::of(&half, half.came.saturating_add(self.wait).min(now)),
                    table,
                    &mut scratch,
                );
            }
        }
        waiting.halves.shrink_to(before, Half::hash);
        waiting.halves.len() < before
    }

    fn half(&self, span: &Span<'_, '_>) -> Option<Half> {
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
            labels::push(&mut dimensions, name, span.text(*key));
        }
        let trace: [u8; 16] = padded(head.trace_id);
        Some(Half {
            trace_high: u64::from_be_bytes(padded(&trace[..8])),
            trace_low: u64::from_be_bytes(padded(&trace[8..])),
            call: u64::from_be_bytes(padded(
                if is_server && span.own.text(self.shared) != "true" {
                    head.parent_id
                } else {
                    head.span_id
                },
            )),
            is_server,
            is_message,
            has_failed: head.status == Status::ERROR.0,
            is_filtered: !self.filter.keeps(span),
            service: service.to_owned(),
            peer: span.first(&self.peer).to_owned(),
            dimensions,
            start: head.start,
            end: head.end,
            weight: self.multiplier.of(span),
            came: span.at,
            is_matched: false,
        })
    }

    /// What the database is called, if the span is a call to one.
    fn database(&self, span: &Span<'_, '_>, half: &Half) -> Option<String> {
        let name =
            Some(span.first(&self.database)).filter(|it| !it.is_empty() && !half.is_server)?;
        Some(match self.host.map(|key| span.text(key)) {
            ["", "", "", _] => name.to_owned(),
            ["", "", address, ""] => address.to_owned(),
            ["", "", address, port] => {
                labels::value(format!("{address}:{port}").as_bytes()).into_owned()
            }
            ["", host, ..] | [host, ..] => host.to_owned(),
        })
    }

    fn record(&self, edge: &Edge<'_>, table: &mut Table, scratch: &mut String) {
        let halves = || edge.server.into_iter().chain(edge.client);
        let Some(first) = halves()
            .next()
            .filter(|_| halves().all(|it| !it.is_filtered))
        else {
            return;
        };
        scratch.clear();
        let dimensions = [edge.client, edge.server].map(Half::by_name);
        for (name, source) in &self.labels {
            if scratch.len() <= labels::MAX_BYTES {
                labels::push(scratch, name, edge.value(source, &dimensions));
            }
        }
        let taken = |half: Option<&Half>| half.map_or(0.0, |it| seconds(it.start, it.end));
        let (mut updates, mut count) = ([(Metric::Requests, 0.0); 6], 0);
        for metric in self.metrics.iter().copied() {
            let value = match metric {
                Metric::Requests => Some(first.weight),
                Metric::FailedRequests => halves().any(|it| it.has_failed).then_some(first.weight),
                Metric::ServerSeconds if edge.connection == "database" => Some(taken(edge.client)),
                Metric::ServerSeconds => Some(taken(edge.server)),
                Metric::ClientSeconds => Some(taken(edge.client)),
                Metric::MessagingSeconds => edge.in_queue(),
                _ => Some(1.0),
            };
            if let Some(value) = value {
                updates[count] = (metric, value);
                count += 1;
            }
        }
        table.counters.edges.inc();
        let of = Observed {
            trace: first.trace(),
            weight: first.weight,
            at: edge.at,
        };
        table.record(scratch, &updates[..count], of);
    }
}

impl<'a> Edge<'a> {
    /// With a virtual node on its other side.
    fn of(half: &'a Half, at: u64) -> Self {
        Self {
            client: Some(half).filter(|it| !it.is_server),
            server: Some(half).filter(|it| it.is_server),
            peer: &half.peer,
            connection: VIRTUAL,
            at,
        }
    }

    /// With the half that it lacks.
    fn with(&self, other: &'a Half) -> Self {
        let (client, server) = (self.client.unwrap_or(other), self.server.unwrap_or(other));
        let is_message = client.is_message || server.is_message;
        Self {
            client: Some(client),
            server: Some(server),
            connection: if is_message { "messaging_system" } else { "" },
            ..*self
        }
    }

    fn value(&self, source: &Source, [client, server]: &[Dimensions<'a>; 2]) -> &'a str {
        let of = |all: &Dimensions<'a>, name: &str| {
            let found = all.binary_search_by_key(&name, |it| it.0);
            found.ok().map(|at| all[at].1)
        };
        match source {
            Source::Client => self.client.map_or(self.peer, |it| &it.service),
            Source::Server => self.server.map_or(self.peer, |it| &it.service),
            Source::Connection => self.connection,
            Source::Virtual if self.connection != VIRTUAL => "",
            Source::Virtual => self.client.map_or("client", |_| "server"),
            Source::Either(name) => of(server, name)
                .or_else(|| of(client, name))
                .unwrap_or_default(),
            Source::OfClient(name) => of(client, name).unwrap_or_default(),
            Source::OfServer(name) => of(server, name).unwrap_or_default(),
        }
    }

    /// Seconds from the producer's end to the consumer's start, if they are any.
    fn in_queue(&self) -> Option<f64> {
        let waited = seconds(self.client?.end, self.server?.start);
        (self.connection == "messaging_system" && waited > 0.0).then_some(waited)
    }
}

impl Half {
    fn by_name(half: Option<&Self>) -> Dimensions<'_> {
        let Some(half) = half.filter(|it| !it.dimensions.is_empty()) else {
            return Vec::new();
        };
        let mut all: Vec<_> = labels::pairs(&half.dimensions).collect();
        all.sort_unstable();
        all
    }

    /// A message may have more consumers.
    fn waits(&self) -> bool {
        !self.is_matched || self.is_message && !self.is_server
    }

    fn key(&self) -> [u64; 3] {
        [self.trace_high, self.trace_low, self.call]
    }

    fn hash(&self) -> u64 {
        hash(self.key().map(u64::to_le_bytes).as_flattened())
    }

    fn trace(&self) -> TraceId {
        TraceId(padded(
            [self.trace_high, self.trace_low]
                .map(u64::to_be_bytes)
                .as_flattened(),
        ))
    }

    /// A hash table is half empty at times.
    fn bytes(&self) -> usize {
        2 * size_of::<Self>() + self.service.len() + self.peer.len() + self.dimensions.len()
    }
}

impl Waiting {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn halves(&self) -> impl Iterator<Item = &Half> {
        self.halves.iter()
    }

    /// False where too many of its call wait.
    pub(super) fn put(&mut self, half: Half) -> bool {
        let has_room = self.halves.iter_hash(half.hash()).count() < MAX_OF_CALL;
        if has_room {
            self.bytes += half.bytes();
            self.halves.insert_unique(half.hash(), half, Half::hash);
        }
        has_room
    }

    /// Shows `each` the other sides of a call: all its servers, or its client. Whether there are any.
    fn meet(&mut self, half: &Half, mut each: impl FnMut(&Half)) -> bool {
        let is_other = |it: &Half| it.key() == half.key() && it.is_server != half.is_server;
        let mut has_met = false;
        while let Ok(mut found) = self.halves.find_entry(half.hash(), is_other) {
            (has_met, found.get_mut().is_matched) = (true, true);
            each(found.get());
            if !found.get().waits() {
                self.bytes -= found.remove().0.bytes();
            }
            if half.is_server {
                break;
            }
        }
        has_met
    }
}
