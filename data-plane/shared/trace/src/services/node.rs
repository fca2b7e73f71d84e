//! The nodes of the service map.

use hashbrown::HashMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::semconv::{ENVIRONMENT, SERVICE_NAMESPACE, SERVICE_VERSION};

use super::attributes::Attribute;
use super::names::truncate_name;
use crate::SpanColumns;

/// OpenTelemetry's name for a service that has no `service.name`.
pub const UNKNOWN_SERVICE: &str = "unknown_service";

/// The identity of a service.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
pub struct ServiceName<'a> {
    #[serde(rename = "service")]
    pub name: &'a str,
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub namespace: &'a str,
}

takt_model::named! {
    /// The kind of a [`Node`]. The order is part of the stored format.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum NodeKind {
        Service => "service",
        Database => "database",
        Queue => "queue",
        /// A server that a client span calls, known only by that span's attributes. A service report may later match it
        /// to a known service.
        External => "external",
    }
}

/// A node of the service map: a service, database, queue or external server. A field is empty if its value is unknown
/// or does not apply to the node's kind.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Node {
    pub kind: NodeKind,
    /// The node's name. For an external server, this is the name that the caller has configured for it, if any.
    pub name: String,
    pub namespace: String,
    pub environment: String,
    pub version: String,
    /// The host of a database or an external node, followed by the port unless that is the default.
    pub server: String,
}

impl Node {
    #[must_use]
    pub fn new(kind: NodeKind, name: impl Into<String>) -> Self {
        Self {
            kind,
            name: name.into(),
            namespace: String::new(),
            environment: String::new(),
            version: String::new(),
            server: String::new(),
        }
    }

    #[must_use]
    pub fn service_name(&self) -> ServiceName<'_> {
        ServiceName {
            name: &self.name,
            namespace: &self.namespace,
        }
    }

    /// Returns the text fields, in the order in which they are stored.
    #[must_use]
    pub fn text_fields(&self) -> [&str; 5] {
        [
            &self.name,
            &self.namespace,
            &self.environment,
            &self.version,
            &self.server,
        ]
    }
}

/// A dictionary of service map nodes, which numbers the distinct nodes from 0.
#[derive(Debug, Clone, Default)]
pub struct NodeTable {
    nodes: Vec<Node>,
    codes: HashMap<Node, u32>,
}

impl NodeTable {
    /// Returns the code of a node, and adds the node if it is new.
    pub fn intern(&mut self, node: &Node) -> u32 {
        if let Some(code) = self.codes.get(node) {
            return *code;
        }
        let code = u32::try_from(self.nodes.len()).expect("there are fewer nodes than rows");
        self.nodes.push(node.clone());
        self.codes.insert(node.clone(), code);
        code
    }

    #[must_use]
    pub fn get(&self, code: u32) -> &Node {
        &self.nodes[code as usize]
    }

    /// Returns the nodes in the order of their codes.
    #[must_use]
    pub fn as_slice(&self) -> &[Node] {
        &self.nodes
    }

    pub(crate) fn memory(&self) -> usize {
        let texts = self.nodes.iter().flat_map(Node::text_fields).map(str::len);
        (self.nodes.capacity() + self.codes.capacity()) * size_of::<Node>()
            + 2 * texts.sum::<usize>()
    }
}

/// Adds the service of each resource to `nodes`, and returns each resource's node code. Resources that differ only in
/// attributes such as the pod name share a node.
pub(super) fn resource_nodes(spans: &SpanColumns, nodes: &mut NodeTable) -> Vec<u32> {
    let resources = &spans.resources;
    let namespace = Attribute::new(&resources.attrs, &[SERVICE_NAMESPACE]);
    let environment = Attribute::new(&resources.attrs, &ENVIRONMENT);
    let version = Attribute::new(&resources.attrs, &[SERVICE_VERSION]);

    // Most resources repeat a node, and looking one up in `nodes` allocates its texts.
    let mut known = HashMap::new();
    let node = |(resource, service): (u32, &u32)| {
        let texts = [&namespace, &environment, &version].map(|it| it.text(resource));

        *known.entry((*service, texts)).or_insert_with(|| {
            let [namespace, environment, version] =
                texts.map(|text| text.map_or("", truncate_name).to_owned());
            let name = match resources.services.text(*service) {
                "" => UNKNOWN_SERVICE,
                name => name,
            };
            nodes.intern(&Node {
                namespace,
                environment,
                version,
                ..Node::new(NodeKind::Service, name)
            })
        })
    };
    (0..).zip(&resources.service).map(node).collect()
}
