//! The service model: which spans are requests, which are calls, and where failures begin (ADR 111).
//!
//! [`Rollup`](crate::rollup::Rollup) counts the results of these rules, both for stored rollups and when a query scans
//! spans. `docs/developers/service-model.md` explains each rule. Start reading at `ServiceModel::new`.

mod attributes;
mod backends;
mod calls;
mod error_description;
mod exceptions;
mod failures;
mod messages;
mod names;
mod node;
mod own_time;
mod rejections;
mod requests;
mod sidecars;
mod stack_trace;
pub mod tokens;
mod tree;
mod urls;

pub use self::attributes::{
    DATABASE_NAME_KEYS, EXTERNAL_NAME_KEYS, IP_ADDRESS_KEYS, QUEUE_NAME_KEYS, columns,
    error_columns,
};
pub(crate) use self::calls::CallFailureEffect;
pub use self::calls::{CallOutcome, ServiceCall};
pub use self::error_description::ErrorDescription;
pub use self::failures::FailureOrigin;
pub use self::names::{
    ID_PATTERN, ID_PLACEHOLDER, may_be_truncated_name, replace_ids, uuid_length,
};
pub use self::node::{Node, NodeKind, NodeTable, ServiceName, UNKNOWN_SERVICE};
pub use self::own_time::HandledRequest;
pub use self::requests::SpanWorkKind;
pub use self::urls::{host_without_port, url_parts, without_credentials};
pub use takt_model::semconv::ENVIRONMENT;

use std::borrow::Cow;

use self::attributes::SpanAttributes;
use self::requests::RequestClassification;
use self::tokens::LlmCall;
use self::tree::CallTree;
use crate::{SpanColumns, SpanKind, SpanStatusCode};

/// The requests, calls between services, failures and LLM calls found in a set of spans. Services and their
/// dependencies are identified by their code in `nodes`, and spans by their row.
#[derive(Debug)]
pub struct ServiceModel<'a> {
    pub nodes: NodeTable,
    /// For each resource, the code in `nodes` of its service.
    resource_nodes: Vec<u32>,
    /// For each span, the resource of the application that it belongs to.
    resources: Cow<'a, [u32]>,
    /// The rows of the [unmarked failures](Self::is_unmarked_failure), in ascending order.
    unmarked_failures: Vec<u32>,
    pub requests: Vec<HandledRequest>,
    pub calls: Vec<ServiceCall>,
    pub failure_origins: Vec<FailureOrigin>,
    pub(crate) model_calls: Vec<LlmCall<'a>>,
    classification: RequestClassification,
}

/// Returns the [failure origins](ServiceModel::failure_origins) of `spans`, without the cost of the rest of the model.
#[must_use]
pub fn failure_origins(spans: &SpanColumns) -> Vec<FailureOrigin> {
    let attributes = SpanAttributes::new(spans);
    let tree = CallTree::new(spans, &attributes, &mut NodeTable::default());
    failures::find_failure_origins(&tree, &attributes)
}

impl<'a> ServiceModel<'a> {
    /// Builds the model of `spans`, which must have the projection that [`columns`] returns. The rows may be in any
    /// order.
    #[must_use]
    pub fn new(spans: &'a SpanColumns) -> Self {
        let mut nodes = NodeTable::default();
        let attributes = SpanAttributes::new(spans);
        let tree = CallTree::new(spans, &attributes, &mut nodes);
        let requests = requests::find_requests(&tree, &attributes);
        let mut calls = calls::find_calls(&tree, &attributes, &requests, &mut nodes);
        failures::record_request_outcomes(&tree, &attributes, &requests, &mut calls);
        let mut handled = own_time::measure_requests(&tree, &requests);
        rejections::mark_rejections(&tree, &attributes, &requests, &calls, &mut handled);

        let unmarked_failures = (0..).take(spans.len()).filter(|&row| {
            tree.has_failed(row)
                && spans.status[row as usize] != SpanStatusCode::ERROR.0
                && tree.kind(row) == SpanKind::SERVER
                && requests.roles[row as usize] == SpanWorkKind::Request
        });
        Self {
            unmarked_failures: unmarked_failures.collect(),
            failure_origins: failures::find_failure_origins(&tree, &attributes),
            model_calls: tokens::find_llm_calls(&tree, &attributes),
            requests: handled,
            classification: requests,
            calls,
            nodes,
            resource_nodes: tree.resource_nodes,
            resources: tree.resources,
        }
    }

    /// Returns the resource of the span at `row`. For a span of a sidecar, that is the resource of
    /// its application.
    #[must_use]
    pub fn resource(&self, row: u32) -> u32 {
        self.resources[row as usize]
    }

    /// Returns the code in `nodes` of the service of the span at `row`.
    #[must_use]
    pub fn service_node(&self, row: u32) -> u32 {
        self.resource_nodes[self.resource(row) as usize]
    }

    /// Whether the span at `row` is a request to a server that failed, although only its attributes
    /// say so. A rollup's cells miss these failures, because they count by status.
    pub(crate) fn is_unmarked_failure(&self, row: u32) -> bool {
        self.unmarked_failures.binary_search(&row).is_ok()
    }

    /// Returns whether the span at `row` is a request, background work or neither.
    pub(crate) fn role(&self, row: usize) -> SpanWorkKind {
        self.classification.roles[row]
    }

    /// Returns the request in the same service that the span at `row` is part of. That can be the span itself.
    #[must_use]
    pub fn enclosing_request(&self, row: u32) -> Option<u32> {
        self.classification.enclosing_request(row)
    }
}
