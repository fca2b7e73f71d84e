//! API handlers for the control log: its entries, the state at past revisions, diffs and backups.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use futures::{TryStreamExt as _, stream};
use takt_domain::{Event, State, Subject};
use takt_kit::{Code, Reject};
use takt_log::{Handle, History, PastError, Recorded};
use takt_model::Revision;
use takt_views::{Filter, Heard, Moment};
use takt_wire::takt::admin::v1 as wire;
use tokio::sync::watch;
use tonic::Status;

use crate::audit::entry;
use crate::call::Methods;
use crate::refusal::{invalid, past, reading};
use crate::rows::{self, Parts, page, subject_to_wire};

/// Maximum number of log records to read at once.
const READ_MAX: usize = 256;
/// Number of resources to list at once.
const PAGE: usize = 1000;
/// Maximum number of changed resources in a diff. A larger diff is rejected.
const CHANGED_MAX: usize = 1_000_000;

pub(crate) fn methods(methods: &mut Methods) {
    methods.on_stream(|call, request: wire::ShowLogRequest| async move {
        let log = &call.shared.log;
        let showing = Showing {
            filter: rows::filter(&request.resources, &request.tenant, String::new())?,
            after: end_of(log, Revision(request.after_revision)).await?,
            applied: log.applied(),
            log: log.clone(),
            follow: request.follow,
            read: VecDeque::new(),
        };
        Ok(stream::try_unfold(showing, |mut showing| async move {
            let next = showing.next().await?;
            Ok(next.map(|entry| (wire::ShowLogResponse { entry: Some(entry) }, showing)))
        }))
    });
    methods.on_stream(|call, request: wire::AtRequest| async move {
        let filter = rows::filter(&request.resources, &request.tenant, request.name)?;
        let state = state_at(&call.shared.log, Revision(request.revision)).await?;
        let parts = Parts::new(Heard::Reset(state), Moment::default(), &filter);
        Ok(stream::unfold(Some(parts), |parts| async {
            let mut parts = parts?;
            let part = parts.next(rows::find_sized);
            let things = part.rows.into_iter().map(|(subject, stands)| wire::Thing {
                subject: Some(subject_to_wire(&subject)),
                row: stands.here(),
            });
            let told = wire::AtResponse {
                revision: parts.state.revision.0,
                decided_at: parts.state.at.0,
                things: things.collect(),
            };
            Some((Ok(told), part.more.then_some(parts)))
        }))
    });
    methods.on_stream(|call, request: wire::DiffRequest| async move {
        let log = &call.shared.log;
        let filter = rows::filter(&request.resources, &request.tenant, request.name)?;
        let from = Revision(request.from_revision);
        let to = match request.to_revision {
            0 => log.state().revision,
            to => Revision(to),
        };
        if to < from {
            let text = format!("`to_revision` {to} is before `from_revision` {from}");
            return Err(invalid("REVISIONS_REVERSED", text));
        }
        let (before, after) = (state_at(log, from).await?, state_at(log, to).await?);
        let changed = changed(log, before.revision, after.revision, &filter).await?;
        Ok(stream::iter(changed.into_iter().flat_map(move |subject| {
            let subjects = if subject.is_all() {
                all_of(&subject, &filter, [&before, &after])
            } else {
                [subject].into()
            };
            let (before, after) = (Arc::clone(&before), Arc::clone(&after));
            subjects.into_iter().filter_map(move |subject| {
                let (before, after) = (rows::find(&before, &subject), rows::find(&after, &subject));
                (before != after).then(|| {
                    Ok(wire::DiffResponse {
                        subject: Some(subject_to_wire(&subject)),
                        before,
                        after,
                    })
                })
            })
        })))
    });
    methods.on_stream(|call, _: wire::BackupRequest| async move {
        let pieces = call.shared.log.backup();
        let pieces = pieces.map_ok(|piece| wire::BackupResponse {
            piece: piece.into(),
        });
        let failed = |error| Status::internal(format!("cannot read the control log file: {error}"));
        Ok(pieces.map_err(failed))
    });
}

async fn state_at(log: &Handle, revision: Revision) -> Result<Arc<State>, Status> {
    log.state_at(revision).await.map_err(|error| past(&error))
}

/// Returns the last revision of the newest record that ends at or before `asked`. For 0, returns the revision after
/// which the retained log starts.
async fn end_of(log: &Handle, asked: Revision) -> Result<Revision, Status> {
    let current = log.state().revision;
    if asked > current {
        return Err(past(&PastError::Future { asked, current }));
    }
    let oldest = log.kept_after().await.map_err(|error| reading(&error))?;
    if asked == Revision(0) || asked == oldest {
        return Ok(oldest);
    }
    let last = log.before(Revision(asked.0 + 1), 1).await;
    match last.map_err(|error| reading(&error))?.pop() {
        Some(last) if asked > oldest => Ok(last.revision),
        Some(_) | None => Err(past(&PastError::Forgotten { asked, oldest })),
    }
}

/// Returns the resources that may differ between two revisions, according to the events between them.
async fn changed(
    log: &Handle,
    from: Revision,
    to: Revision,
    filter: &Filter,
) -> Result<BTreeSet<Subject>, Status> {
    let mut changed = BTreeSet::new();
    let mut after = from;
    while after < to {
        for recorded in read(log, after).await? {
            after = recorded.revision;
            if after > to {
                break;
            }
            let changes = recorded.batch.events.iter().flat_map(Event::changes);
            changed.extend(changes.filter(|subject| filter.admits(subject)));
        }
        if changed.len() > CHANGED_MAX {
            let text = "too many changes between the two revisions; choose closer revisions, or filter by kind or tenant";
            return Err(Reject::new(Code::Exhausted, "DIFF_TOO_LARGE", text).status());
        }
    }
    Ok(changed)
}

/// The state of a `ShowLog` stream.
struct Showing {
    log: Handle,
    applied: watch::Receiver<Revision>,
    after: Revision,
    filter: Filter,
    follow: bool,
    read: VecDeque<Recorded>,
}

impl Showing {
    async fn next(&mut self) -> Result<Option<wire::AuditEntry>, Status> {
        loop {
            while let Some(recorded) = self.read.pop_front() {
                self.after = recorded.revision;
                if let Some(entry) = entry(recorded, &self.filter) {
                    return Ok(Some(entry));
                }
            }
            let newest = *self.applied.borrow_and_update();
            if self.after < newest {
                self.read = read(&self.log, self.after).await?.into();
            } else if !self.follow || self.applied.changed().await.is_err() {
                return Ok(None);
            }
        }
    }
}

async fn read(log: &Handle, asked: Revision) -> Result<Vec<Recorded>, Status> {
    match log.history(asked, READ_MAX).await {
        Ok(History::Batches(batches)) => Ok(batches),
        // The log discarded these records while they were being read.
        Ok(History::TooOld(_)) => {
            let oldest = log.kept_after().await.map_err(|error| reading(&error))?;
            Err(past(&PastError::Forgotten { asked, oldest }))
        }
        Err(error) => Err(reading(&error)),
    }
}

/// Returns the resources of `all`'s kind and tenant that match the filter and exist in any of the states.
fn all_of<const N: usize>(
    all: &Subject,
    filter: &Filter,
    states: [&Arc<State>; N],
) -> BTreeSet<Subject> {
    let mut found = BTreeSet::new();
    for state in states {
        let mut last = None;
        loop {
            let page = page(
                state,
                all.resource,
                all.tenant.as_ref(),
                last.as_ref(),
                PAGE,
            );
            last = page.last().cloned();
            if last.is_none() {
                break;
            }
            found.extend(page.into_iter().filter(|subject| filter.admits(subject)));
        }
    }
    found
}
