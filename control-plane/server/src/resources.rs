//! API handlers with which users and their tools watch resources of any kind.

use std::time::Duration;

use futures::stream;
use takt_control_wire::takt::admin::v1 as wire;
use takt_model::Revision;
use takt_views::{LogPosition, ResourceFilter, Watch};
use tokio::time::timeout;

use crate::call::HandlerRegistry;
use crate::catch_up::wait_for_client_revision;
use crate::errors::invalid_argument;
use crate::rows::{self, RowUpdate, WatchUpdateChunk, WatchUpdateChunker, subject_to_wire};

/// Maximum interval between messages on a watch stream.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_streaming(|call, request: wire::WatchRequest| async move {
        let (log, views) = (&call.shared.log, &call.shared.views);
        let filter = rows::parse_filter(&request.resources, &request.tenant, request.name)?;
        let after = match (request.from_now, Revision(request.after_revision)) {
            (true, Revision(0)) => LogPosition::from_state(&views.state()),
            (true, _) => {
                let text = "specify either `from_now` or `after_revision`, not both";
                return Err(invalid_argument("WATCH_AMBIGUOUS", text));
            }
            (false, after) => {
                wait_for_client_revision(log, views, after).await?;
                views.position_at(after).unwrap_or_else(|| LogPosition {
                    revision: after,
                    ..LogPosition::default()
                })
            }
        };
        let watch = views.watch(after, filter.clone());
        let state = WatchStream {
            filter,
            watch: watch.map_err(|reject| reject.to_grpc_status())?,
            parts: None,
            last: wire::WatchResponse::default(),
        };
        Ok(stream::unfold(state, |mut state| async {
            let response = state.next().await?;
            Some((Ok(response), state))
        }))
    });
}

/// The state of a `Watch` stream.
struct WatchStream {
    filter: ResourceFilter,
    watch: Watch,
    parts: Option<WatchUpdateChunker>,
    /// A copy of the last message without its resources, which is sent as a keep-alive.
    last: wire::WatchResponse,
}

impl WatchStream {
    /// Returns the next message, or `None` when the control plane stops.
    async fn next(&mut self) -> Option<wire::WatchResponse> {
        if self.parts.is_none() {
            match timeout(KEEP_ALIVE_INTERVAL, self.watch.next()).await {
                Ok(Some(heard)) => {
                    self.parts = Some(WatchUpdateChunker::new(
                        heard,
                        self.watch.position(),
                        &self.filter,
                    ));
                }
                Ok(None) => return None,
                Err(_quiet) => return Some(self.last.clone()),
            }
        }
        let response = next_watch_response(self.parts.as_mut()?);
        if !response.more {
            self.parts = None;
        }
        self.last = wire::WatchResponse {
            revision: response.revision,
            decided_at: response.decided_at,
            ..wire::WatchResponse::default()
        };
        Some(response)
    }
}

fn next_watch_response(parts: &mut WatchUpdateChunker) -> wire::WatchResponse {
    let WatchUpdateChunk { reset, more, rows } = parts.next(rows::find_row_with_size);
    wire::WatchResponse {
        revision: parts.log_position.revision.0,
        decided_at: parts.state.at.0,
        reset,
        more,
        changes: rows
            .into_iter()
            .map(|(subject, stands)| wire::ResourceChange {
                subject: Some(subject_to_wire(&subject)),
                all: matches!(stands, RowUpdate::DeleteAll),
                row: stands.into_row(),
            })
            .collect(),
    }
}
