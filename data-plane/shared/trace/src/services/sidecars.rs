//! Assigns the spans of Istio's sidecars to the applications beside which they run.
//!
//! A sidecar reports as a service of its own, `APP.NAMESPACE`, without the application's version.

use std::borrow::Cow;

use super::attributes::SpanAttributes;
use crate::{NO_ROW, SpanColumns, SpanKind};

/// Returns the resource of each span. A sidecar's server span gets the resource of its child, and
/// its client span that of its parent, if that span is from the service that the sidecar names.
pub(super) fn application_resources<'a>(
    spans: &'a SpanColumns,
    parents: &[u32],
    attributes: &SpanAttributes<'_>,
) -> Cow<'a, [u32]> {
    let mut resources = Cow::Borrowed(&spans.resource[..]);
    if attributes.sidecar_of.has_no_columns() {
        return resources;
    }

    let is_sidecar_of = |sidecar: u32, kind: SpanKind, application: u32| {
        let service = spans.resources.service[spans.resource[application as usize] as usize];
        spans.kind[sidecar as usize] == kind.0
            && attributes.sidecar_of.text(sidecar) == Some(spans.resources.services.text(service))
            && attributes.sidecar_of.text(application).is_none()
    };
    let mut pairs = Vec::new();
    for (row, &parent) in (0..).zip(parents).filter(|(_, it)| **it != NO_ROW) {
        if is_sidecar_of(parent, SpanKind::SERVER, row) {
            pairs.push((parent, row));
        } else if is_sidecar_of(row, SpanKind::CLIENT, parent) {
            pairs.push((row, parent));
        }
    }

    // If a span has several children, the result must not depend on the order of the rows.
    pairs.sort_unstable_by_key(|(_, application)| spans.span_id[*application as usize]);
    for (sidecar, application) in pairs {
        resources.to_mut()[sidecar as usize] = spans.resource[application as usize];
    }
    resources
}
