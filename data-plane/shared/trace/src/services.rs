//! The service model: which spans are requests, which are calls, and where failures begin (ADR 111).
//!
//! [`Rollup`](crate::rollup::Rollup) counts the results of these rules, both for stored rollups and when a query scans
//! spans. `docs/developers/service-model.md` explains each rule. Start reading at `ServiceModel::new`.

mod attributes;
mod backends;
mod calls;
mod failures;
mod messages;
mod names;
mod node;
mod own_time;
mod requests;
pub mod tokens;
mod tree;
mod urls;

pub use self::attributes::{ENVIRONMENT, NAMESPACE, columns, error_columns};
pub(crate) use self::calls::CallFailureEffect;
pub use self::calls::{CallOutcome, ServiceCall};
pub use self::failures::FailureOrigin;
pub(crate) use self::messages::mask_pattern;
pub use self::names::{ID_PATTERN, ID_PLACEHOLDER, replace_ids, uuid_length};
pub use self::node::{Node, NodeKind, NodeTable, ServiceName, UNKNOWN_SERVICE};
pub use self::own_time::HandledRequest;
pub use self::requests::SpanWorkKind;
pub use self::urls::{url_parts, without_credentials};

use self::attributes::SpanAttributes;
use self::requests::RequestClassification;
use self::tokens::LlmCall;
use self::tree::CallTree;
use crate::SpanColumns;

/// The requests, calls between services, failures and LLM calls found in a set of spans. Services and their
/// dependencies are identified by their code in `nodes`, and spans by their row.
#[derive(Debug)]
pub struct ServiceModel<'a> {
    pub nodes: NodeTable,
    /// For each resource, the code in `nodes` of its service.
    pub resource_nodes: Vec<u32>,
    pub requests: Vec<HandledRequest>,
    pub calls: Vec<ServiceCall>,
    pub failure_origins: Vec<FailureOrigin>,
    pub(crate) model_calls: Vec<LlmCall<'a>>,
    classification: RequestClassification,
}

impl<'a> ServiceModel<'a> {
    /// Builds the model of `spans`, which must have the projection that [`columns`] returns. The rows may be in any
    /// order.
    #[must_use]
    pub fn new(spans: &'a SpanColumns) -> Self {
        let mut nodes = NodeTable::default();
        let tree = CallTree::new(spans, &mut nodes);
        let attributes = SpanAttributes::new(spans);
        let requests = requests::find_requests(&tree, &attributes);
        let mut calls = calls::find_calls(&tree, &attributes, &requests, &mut nodes);
        failures::record_request_outcomes(&tree, &attributes, &requests, &mut calls);
        Self {
            failure_origins: failures::find_failure_origins(&tree, &attributes),
            model_calls: tokens::find_llm_calls(&tree, &attributes),
            requests: own_time::measure_requests(&tree, &requests),
            classification: requests,
            calls,
            nodes,
            resource_nodes: tree.resource_nodes,
        }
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
