//! Defines how a service report's counts are encoded as the groups and cells of a metrics result.
//!
//! The counts are the [`PartialMetrics`](takt_engine::PartialMetrics) of a metrics query, so they can be merged, cached and sent
//! between processes. Each [`ServiceReportKey`] is a group. The index of a cell is `slot * CELLS_PER_SLOT + offset`. Slot 0 is the
//! previous period, and the others are the steps. The offset is a duration bucket, or [`FIRST_TALLY`] plus a counter's index.

use std::cmp::Ordering;

use takt_engine::{MetricsGroup, Value, cmp_texts};
use takt_trace::rollup::{ActivityKind, MAX_FINE, TALLIES};
use takt_trace::services::{Node, NodeKind, ServiceName};

pub const CELLS_PER_SLOT: u32 = 1024;
pub const FIRST_TALLY: u32 = MAX_FINE as u32 + 1;
/// The offset at which a timeline has the number of stored spans, which ignores their sample weights.
pub const STORED_COUNT: u32 = CELLS_PER_SLOT - 1;
const _: () = assert!(FIRST_TALLY as usize + TALLIES <= STORED_COUNT as usize);

/// Identifies a node of the service map, regardless of environment and version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ServiceMapNodeId<'a> {
    pub kind: NodeKind,
    pub name: &'a str,
    pub namespace: &'a str,
    pub server: &'a str,
}

/// Orders nodes by their fields, with a fast path for the empty strings that most nodes have.
impl Ord for ServiceMapNodeId<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.kind
            .cmp(&other.kind)
            .then_with(|| cmp_texts(self.name, other.name))
            .then_with(|| cmp_texts(self.namespace, other.namespace))
            .then_with(|| cmp_texts(self.server, other.server))
    }
}

impl PartialOrd for ServiceMapNodeId<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The key of one group of a service report's counts. It says which spans or calls the group counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ServiceReportKey<'a> {
    /// Marks that the report lacks spans, because a rollup cannot represent them.
    Uncountable,
    /// The spans of an environment, even if the report is about another one.
    Environment(&'a str),
    Requests(ServiceMapNodeId<'a>),
    /// The spans of a service that are neither requests nor background work.
    OtherSpans(ServiceMapNodeId<'a>),
    BackgroundSpans(ServiceMapNodeId<'a>),
    Calls {
        caller: ServiceMapNodeId<'a>,
        callee: ServiceMapNodeId<'a>,
        is_batch: bool,
    },
    /// The calls to the address of `peer` that `service` answered.
    Address {
        peer: ServiceMapNodeId<'a>,
        service: ServiceMapNodeId<'a>,
    },
    QueueDelay {
        queue: ServiceMapNodeId<'a>,
        consumer: ServiceMapNodeId<'a>,
    },
    Model {
        service: ServiceMapNodeId<'a>,
        model: &'a str,
    },
    /// A service's requests in one environment. Counted only if the report covers all environments.
    RequestsInEnvironment {
        service: ServiceMapNodeId<'a>,
        environment: &'a str,
    },
    /// The failed requests of `caller` that were affected by a failed call to `callee`, in one environment and in the current
    /// period. Counted only if the report covers all environments.
    AffectedRequests {
        caller: ServiceMapNodeId<'a>,
        callee: ServiceMapNodeId<'a>,
        environment: &'a str,
    },
    /// The requests of one version. This variant and the next two are counted only for the selected service.
    Version(&'a str),
    Errors {
        operation: &'a str,
        description: &'a str,
    },
    Operation {
        name: &'a str,
        kind: &'a str,
    },
    /// The requests with one span name. This variant and the following ones are counted only in a timeline.
    Endpoint {
        service: ServiceMapNodeId<'a>,
        name: &'a str,
    },
    /// The time that an endpoint's requests spent outside their calls.
    OwnTime {
        service: ServiceMapNodeId<'a>,
        name: &'a str,
    },
    /// The failures that began in one operation of a service.
    Failures {
        service: ServiceMapNodeId<'a>,
        version: &'a str,
        operation: &'a str,
        description: &'a str,
    },
}

impl<'a> ServiceMapNodeId<'a> {
    #[must_use]
    pub fn new(node: &'a Node) -> Self {
        Self {
            kind: node.kind,
            name: &node.name,
            namespace: &node.namespace,
            server: &node.server,
        }
    }

    #[must_use]
    pub fn service_name(self) -> ServiceName<'a> {
        let Self {
            name, namespace, ..
        } = self;
        ServiceName { name, namespace }
    }

    fn key_parts(self) -> [&'a str; 4] {
        [self.kind.name(), self.name, self.namespace, self.server]
    }

    fn from_key_parts(texts: &[&'a str]) -> Option<Self> {
        let &[kind, name, namespace, server] = texts else {
            return None;
        };
        let kind = NodeKind::ALL.into_iter().find(|it| it.name() == kind)?;
        Some(Self {
            kind,
            name,
            namespace,
            server,
        })
    }
}

impl<'a> ServiceReportKey<'a> {
    /// Returns the key of an activity that connects two nodes, or `None` for any other activity.
    pub(super) fn from_edge(
        activity: ActivityKind,
        id: impl Fn(u32) -> ServiceMapNodeId<'a>,
    ) -> Option<Self> {
        Some(match activity {
            ActivityKind::Calls {
                caller,
                callee,
                is_batch,
            } => Self::Calls {
                caller: id(caller),
                callee: id(callee),
                is_batch,
            },
            ActivityKind::QueueDelay { queue, consumer } => Self::QueueDelay {
                queue: id(queue),
                consumer: id(consumer),
            },
            ActivityKind::Address { peer, service } => Self::Address {
                peer: id(peer),
                service: id(service),
            },
            _ => return None,
        })
    }

    /// Encodes the key as a metrics group key. The group limit keeps the smallest keys, so the most important variants sort first.
    /// An `environment` that is not empty follows the nodes.
    pub(super) fn to_group_key(self, environment: &'a str) -> Vec<&'a str> {
        let (tag, nodes, texts): (_, &[ServiceMapNodeId<'a>], &[&'a str]) = match self {
            Self::Uncountable => ("a", &[], &[]),
            Self::Environment(name) => ("b", &[], &[name]),
            Self::Requests(service) => ("c", &[service], &[]),
            Self::OtherSpans(service) => ("d", &[service], &[]),
            Self::BackgroundSpans(service) => ("e", &[service], &[]),
            Self::Calls {
                caller,
                callee,
                is_batch,
            } => (if is_batch { "g" } else { "f" }, &[caller, callee], &[]),
            Self::Address { peer, service } => ("h", &[peer, service], &[]),
            Self::QueueDelay { queue, consumer } => ("i", &[queue, consumer], &[]),
            Self::Model { service, model } => ("j", &[service], &[model]),
            Self::AffectedRequests {
                caller,
                callee,
                environment,
            } => ("k", &[caller, callee], &[environment]),
            Self::RequestsInEnvironment {
                service,
                environment,
            } => ("l", &[service], &[environment]),
            Self::Version(version) => ("m", &[], &[version]),
            Self::Errors {
                operation,
                description,
            } => ("n", &[], &[operation, description]),
            Self::Operation { name, kind } => ("o", &[], &[name, kind]),
            Self::Endpoint { service, name } => ("q", &[service], &[name]),
            Self::OwnTime { service, name } => ("r", &[service], &[name]),
            Self::Failures {
                service,
                version,
                operation,
                description,
            } => ("p", &[service], &[version, operation, description]),
        };
        let nodes = nodes.iter().flat_map(|node| node.key_parts());
        [tag]
            .into_iter()
            .chain(nodes)
            .chain(Some(environment).filter(|it| !it.is_empty()))
            .chain(texts.iter().copied())
            .collect()
    }

    /// Returns the environment of the group from which this key was decoded. It is empty unless the
    /// group belongs to a [timeline by environment](super::ReportContent::TimelineByEnvironment).
    #[must_use]
    pub fn environment_of(self, group: &'a MetricsGroup) -> &'a str {
        let has_environment = group.key.len() > self.to_group_key("").len();
        let nodes = match self {
            Self::Calls { .. } | Self::Address { .. } | Self::QueueDelay { .. } => 2,
            _ => 1,
        };
        match group.key.get(1 + 4 * nodes) {
            Some(Some(Value::String(name))) if has_environment => name.as_str(),
            _ => "",
        }
    }

    /// Decodes the key of a metrics group. Returns `None` for an unknown key, as sent by another version of Takt.
    #[must_use]
    pub fn from_group(group: &'a MetricsGroup) -> Option<Self> {
        let texts = group.key.iter().map(|part| match part {
            Some(Value::String(text)) => Some(text.as_str()),
            _ => None,
        });
        let texts: Vec<&str> = texts.collect::<Option<_>>()?;
        let node = |at: usize| ServiceMapNodeId::from_key_parts(texts.get(1 + 4 * at..5 + 4 * at)?);
        Some(match texts[..] {
            ["a"] => Self::Uncountable,
            ["b", name] => Self::Environment(name),
            ["c", ..] => Self::Requests(node(0)?),
            ["d", ..] => Self::OtherSpans(node(0)?),
            ["e", ..] => Self::BackgroundSpans(node(0)?),
            [tag @ ("f" | "g"), ..] => Self::Calls {
                caller: node(0)?,
                callee: node(1)?,
                is_batch: tag == "g",
            },
            ["h", ..] => Self::Address {
                peer: node(0)?,
                service: node(1)?,
            },
            ["i", ..] => Self::QueueDelay {
                queue: node(0)?,
                consumer: node(1)?,
            },
            ["j", .., model] => Self::Model {
                service: node(0)?,
                model,
            },
            ["k", .., environment] => Self::AffectedRequests {
                caller: node(0)?,
                callee: node(1)?,
                environment,
            },
            ["l", .., environment] => Self::RequestsInEnvironment {
                service: node(0)?,
                environment,
            },
            ["m", version] => Self::Version(version),
            ["n", operation, description] => Self::Errors {
                operation,
                description,
            },
            ["o", name, kind] => Self::Operation { name, kind },
            ["p", .., version, operation, description] => Self::Failures {
                service: node(0)?,
                version,
                operation,
                description,
            },
            ["q", .., name] => Self::Endpoint {
                service: node(0)?,
                name,
            },
            ["r", .., name] => Self::OwnTime {
                service: node(0)?,
                name,
            },
            _ => return None,
        })
    }
}
