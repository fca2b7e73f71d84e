//! API handlers with which users and their tools watch resources of any kind, and list their history.

use std::time::Duration;

use futures::stream;
use takt_domain::ResourceKey;
use takt_log::{AppliedBatch, LogHandle};
use takt_model::Revision;
use takt_views::{LogPosition, ResourceFilter, Watch};
use takt_wire::takt::admin::v1 as wire;
use tokio::time::timeout;
use tonic::Status;

use crate::audit::{audit_entry, parse_revision_token};
use crate::call::HandlerRegistry;
use crate::catch_up::{wait_for_client_revision, wait_for_revision};
use crate::errors::{invalid_argument, read_error_status};
use crate::page::{self, PageRequest};
use crate::rows::{self, RowUpdate, WatchUpdateChunk, WatchUpdateChunker, subject_to_wire};

/// Maximum interval between messages on a watch stream.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of log records to scan for one page of a filtered history.
const MAX_SCANNED: usize = 10_000;
/// Number of log records to read at once. One record can be several hundred KiB.
const SCAN_BATCH: usize = 100;

/// One page of history entries, and the revision at which the next page continues.
type HistoryPageResult = Result<(Vec<wire::AuditEntry>, Option<Revision>), Status>;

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
    methods.add_unary(|call, request: wire::ListHistoryRequest| async move {
        wait_for_revision(&call.shared.views, Revision(request.min_revision)).await?;
        let page =
            PageRequest::parse(request.page_size, &request.page_token, parse_revision_token)?;
        let before = page.after.unwrap_or_else(|| match request.max_revision {
            0 => Revision(u64::MAX),
            last => Revision(last.saturating_add(1)),
        });
        let size = match request.page_size {
            0 => 100,
            asked => page::page_size(asked),
        };
        let filter = rows::parse_filter(&request.resources, &request.tenant, String::new())?;
        let actor = request.actor.trim().to_lowercase();
        let log = &call.shared.log;
        let (entries, next) = match request.subject {
            Some(_) if filter != ResourceFilter::default() => {
                let text =
                    "specify either a single resource or a filter by kind and tenant, not both";
                return Err(invalid_argument("HISTORY_AMBIGUOUS", text));
            }
            Some(subject) => {
                resource_history(log, &rows::parse_subject(subject)?, &actor, before, size).await?
            }
            None => filtered_history(log, &filter, &actor, before, size).await?,
        };
        Ok(wire::ListHistoryResponse {
            entries,
            next_page_token: next.map(|next| next.to_string()).unwrap_or_default(),
        })
    });
}

/// Returns whether the caller that made a change contains `actor`, which must be in lower case.
fn is_made_by(recorded: &AppliedBatch, actor: &str) -> bool {
    recorded.batch.actor.to_lowercase().contains(actor)
}

/// Returns one page of the log entries that end before revision `before` and match the filters.
async fn filtered_history(
    log: &LogHandle,
    filter: &ResourceFilter,
    actor: &str,
    before: Revision,
    size: usize,
) -> HistoryPageResult {
    let mut found = Vec::new();
    let mut last = before;
    for _ in 0..MAX_SCANNED / SCAN_BATCH {
        let scanned = log.batches_before(last, SCAN_BATCH).await;
        let scanned = scanned.map_err(|error| read_error_status(&error))?;
        let end = scanned.len() < SCAN_BATCH;
        for recorded in scanned {
            if found.len() == size {
                return Ok((found, Some(last)));
            }
            last = recorded.revision;
            if is_made_by(&recorded, actor) {
                found.extend(audit_entry(recorded, filter));
            }
        }
        if end {
            return Ok((found, None));
        }
    }
    Ok((found, Some(last)))
}

/// Returns one page of the log entries about one resource.
async fn resource_history(
    log: &LogHandle,
    subject: &ResourceKey,
    actor: &str,
    before: Revision,
    size: usize,
) -> HistoryPageResult {
    let found = log.batches_about_resource(subject, before, size + 1).await;
    let mut found = found.map_err(|error| read_error_status(&error))?;
    let more = found.len() > size;
    found.truncate(size);
    let last = found.last().filter(|_| more).map(|last| last.revision);
    let whole = ResourceFilter::default();
    let entries = found
        .into_iter()
        .filter(|recorded| is_made_by(recorded, actor))
        .filter_map(|recorded| audit_entry(recorded, &whole));
    Ok((entries.collect(), last))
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
