//! API handlers for the control plane's status.

use std::collections::BTreeSet;

use futures::stream;
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::ResourceKind;
use takt_views::{LogPosition, ResourceFilter, WatchUpdate};
use tokio::time::timeout;

use crate::call::HandlerRegistry;
use crate::resources::KEEP_ALIVE_INTERVAL;
use crate::rows::resource_to_wire;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    // Use only this node's own state, because the method must work without a leader.
    methods.add_unary(|call, _: wire::GetStatusRequest| async move {
        let status = call.shared.log.status();
        Ok(wire::GetStatusResponse {
            node: status.node.0,
            revision: status.revision.0,
            term: status.term.0,
            leader: status.leader.map(|leader| leader.0),
            voters: status.voters.iter().map(|voter| voter.0).collect(),
            decided_at: status.decided_at.0,
        })
    });
    methods.add_streaming(|call, _: wire::WatchStatusRequest| async move {
        let views = &call.shared.views;
        let now = LogPosition::from_state(&views.state());
        let watch = views.watch(now, ResourceFilter::default());
        let watch = watch.map_err(|reject| reject.to_grpc_status())?;
        Ok(stream::unfold(watch, |mut watch| async {
            let changed: BTreeSet<ResourceKind> =
                match timeout(KEEP_ALIVE_INTERVAL, watch.next()).await {
                    Ok(Some(WatchUpdate::Changed { subjects, .. })) => {
                        subjects.iter().map(|subject| subject.resource).collect()
                    }
                    // The individual changes are no longer known, so report every kind.
                    Ok(Some(WatchUpdate::Reset(_))) => ResourceKind::ALL.into_iter().collect(),
                    Ok(None) => return None,
                    Err(_quiet) => BTreeSet::new(),
                };
            let changed = changed.into_iter();
            let response = wire::WatchStatusResponse {
                revision: watch.position().revision.0,
                changed: changed.map(|kind| resource_to_wire(kind).into()).collect(),
            };
            Some((Ok(response), watch))
        }))
    });
}
