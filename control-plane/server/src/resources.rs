//! API handlers with which users and their tools watch resources of any kind, and list their history.

use std::time::Duration;

use futures::stream;
use takt_domain::Subject;
use takt_log::Handle;
use takt_model::Revision;
use takt_views::{Filter, Moment, Watch};
use takt_wire::takt::admin::v1 as wire;
use tokio::time::timeout;
use tonic::Status;

use crate::audit::{entry, revision};
use crate::behind::{caught_up, reached};
use crate::call::Methods;
use crate::page::{self, Page};
use crate::refusal::{invalid, reading};
use crate::rows::{self, Part, Parts, Stands, subject_to_wire};

/// Maximum interval between messages on a watch stream.
pub(crate) const QUIET_MAX: Duration = Duration::from_secs(2);
/// Maximum number of log records to scan for one page of a filtered history.
const LOOK_AT_MAX: usize = 10_000;
/// Number of log records to read at once. One record can be several hundred KiB.
const LOOK_AT: usize = 100;

/// One page of history entries, and the revision at which the next page continues.
type History = Result<(Vec<wire::AuditEntry>, Option<Revision>), Status>;

pub(crate) fn methods(methods: &mut Methods) {
    methods.on_stream(|call, request: wire::WatchRequest| async move {
        let (log, views) = (&call.shared.log, &call.shared.views);
        let filter = rows::filter(&request.resources, &request.tenant, request.name)?;
        let after = match (request.from_now, Revision(request.after_revision)) {
            (true, Revision(0)) => Moment::of(&views.state()),
            (true, _) => {
                let text = "specify either `from_now` or `after_revision`, not both";
                return Err(invalid("WATCH_AMBIGUOUS", text));
            }
            (false, after) => {
                caught_up(log, views, after).await?;
                views.moment(after).unwrap_or_else(|| Moment {
                    revision: after,
                    ..Moment::default()
                })
            }
        };
        let watch = views.watch(after, filter.clone());
        let telling = Telling {
            filter,
            watch: watch.map_err(|reject| reject.status())?,
            parts: None,
            last: wire::WatchResponse::default(),
        };
        Ok(stream::unfold(telling, |mut telling| async {
            let told = telling.next().await?;
            Some((Ok(told), telling))
        }))
    });
    methods.on(|call, request: wire::ListHistoryRequest| async move {
        reached(&call.shared.views, Revision(request.min_revision)).await?;
        let page = Page::asked(request.page_size, &request.page_token, revision)?;
        let before = page.after.unwrap_or_else(|| match request.max_revision {
            0 => Revision(u64::MAX),
            last => Revision(last.saturating_add(1)),
        });
        let size = match request.page_size {
            0 => 100,
            asked => page::size(asked),
        };
        let filter = rows::filter(&request.resources, &request.tenant, String::new())?;
        let log = &call.shared.log;
        let (entries, next) = match request.subject {
            Some(_) if filter != Filter::default() => {
                let text =
                    "specify either a single resource or a filter by kind and tenant, not both";
                return Err(invalid("HISTORY_AMBIGUOUS", text));
            }
            Some(subject) => about(log, &rows::subject(subject)?, before, size).await?,
            None => matching(log, &filter, before, size).await?,
        };
        Ok(wire::ListHistoryResponse {
            entries,
            next_page_token: next.map(|next| next.to_string()).unwrap_or_default(),
        })
    });
}

/// Returns one page of the log entries that end before revision `before` and match the filter.
async fn matching(log: &Handle, filter: &Filter, before: Revision, size: usize) -> History {
    let mut found = Vec::new();
    let mut last = before;
    for _ in 0..LOOK_AT_MAX / LOOK_AT {
        let looked_at = log.before(last, LOOK_AT).await;
        let looked_at = looked_at.map_err(|error| reading(&error))?;
        let end = looked_at.len() < LOOK_AT;
        for recorded in looked_at {
            if found.len() == size {
                return Ok((found, Some(last)));
            }
            last = recorded.revision;
            found.extend(entry(recorded, filter));
        }
        if end {
            return Ok((found, None));
        }
    }
    Ok((found, Some(last)))
}

/// Returns one page of the log entries about one resource.
async fn about(log: &Handle, subject: &Subject, before: Revision, size: usize) -> History {
    let found = log.about(subject, before, size + 1).await;
    let mut found = found.map_err(|error| reading(&error))?;
    let more = found.len() > size;
    found.truncate(size);
    let last = found.last().filter(|_| more).map(|last| last.revision);
    let (found, whole) = (found.into_iter(), Filter::default());
    let entries = found.filter_map(|recorded| entry(recorded, &whole));
    Ok((entries.collect(), last))
}

/// The state of a `Watch` stream.
struct Telling {
    filter: Filter,
    watch: Watch,
    parts: Option<Parts>,
    /// The last message without its rows, which is sent as a keep-alive.
    last: wire::WatchResponse,
}

impl Telling {
    /// Returns the next message, or `None` when the control plane stops.
    async fn next(&mut self) -> Option<wire::WatchResponse> {
        if self.parts.is_none() {
            match timeout(QUIET_MAX, self.watch.next()).await {
                Ok(Some(heard)) => {
                    self.parts = Some(Parts::new(heard, self.watch.after(), &self.filter));
                }
                Ok(None) => return None,
                Err(_quiet) => return Some(self.last.clone()),
            }
        }
        let told = part(self.parts.as_mut()?);
        if !told.more {
            self.parts = None;
        }
        self.last = wire::WatchResponse {
            revision: told.revision,
            decided_at: told.decided_at,
            ..wire::WatchResponse::default()
        };
        Some(told)
    }
}

fn part(parts: &mut Parts) -> wire::WatchResponse {
    let Part { reset, more, rows } = parts.next(rows::find_sized);
    wire::WatchResponse {
        revision: parts.moment.revision.0,
        decided_at: parts.state.at.0,
        reset,
        more,
        changes: rows
            .into_iter()
            .map(|(subject, stands)| wire::ResourceChange {
                subject: Some(subject_to_wire(&subject)),
                all: matches!(stands, Stands::AllGone),
                row: stands.here(),
            })
            .collect(),
    }
}
