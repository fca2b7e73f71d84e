//! API handlers for the control log: its entries, the state at past revisions, diffs and backups.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use futures::{Stream, TryStreamExt as _, stream};
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::access::TeamLead;
use takt_domain::{Event, ResourceKey, ResourceKind, State};
use takt_kit::{ApiError, ErrorCode};
use takt_log::{AppliedBatch, HistoryPage, LogHandle, PastStateError};
use takt_model::Revision;
use takt_views::{LogPosition, ResourceFilter, WatchUpdate};
use tokio::sync::watch;
use tonic::Status;

use crate::access::is_visible_to_lead;
use crate::audit::audit_entry;
use crate::call::HandlerRegistry;
use crate::errors::{invalid_argument, past_state_error_status, read_error_status};
use crate::overrides::is_default_inherited;
use crate::rows::{self, RowUpdate, WatchUpdateChunker, list_resource_keys, subject_to_wire};

/// Maximum number of log records to read at once.
const READ_MAX: usize = 256;
/// Number of resources to list at once.
const PAGE: usize = 1000;
/// Maximum number of changed resources in a diff. A larger diff is rejected.
const CHANGED_MAX: usize = 1_000_000;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_streaming(|call, request: wire::ShowLogRequest| async move {
        let log = &call.shared.log;
        let entries = LogEntryStream {
            filter: rows::parse_filter(&request.resources, &request.tenant, String::new())?,
            after: resolve_start_revision(log, Revision(request.after_revision)).await?,
            applied: log.watch_revision(),
            log: log.clone(),
            follow: request.follow,
            read: VecDeque::new(),
        };
        Ok(stream::try_unfold(entries, |mut entries| async move {
            let next = entries.next().await?;
            Ok(next.map(|entry| (wire::ShowLogResponse { entry: Some(entry) }, entries)))
        }))
    });
    methods.add_streaming(|call, request: wire::AtRequest| async move {
        let filter = rows::parse_filter(&request.resources, &request.tenant, request.name)?;
        let state = state_at(&call.shared.log, Revision(request.revision)).await?;
        let parts =
            WatchUpdateChunker::new(WatchUpdate::Reset(state), LogPosition::default(), &filter);
        Ok(stream_resources(parts, call.lead.clone()))
    });
    methods.add_streaming(|call, request: wire::DiffRequest| async move {
        let log = &call.shared.log;
        let filter = rows::parse_filter(&request.resources, &request.tenant, request.name)?;
        let from = Revision(request.from_revision);
        let to = match request.to_revision {
            0 => log.local_state().revision,
            to => Revision(to),
        };
        if to < from {
            let text = format!("`to_revision` {to} is before `from_revision` {from}");
            return Err(invalid_argument("REVISIONS_REVERSED", text));
        }
        let (before, after) = (state_at(log, from).await?, state_at(log, to).await?);
        let changed = changed_resources(log, before.revision, after.revision, &filter).await?;
        Ok(stream::iter(changed.into_iter().flat_map(move |subject| {
            let subjects = if subject.is_wildcard() {
                expand_wildcard_key(&subject, &filter, [&before, &after])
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
    methods.add_streaming(|call, _: wire::BackupRequest| async move {
        let chunks = call.shared.log.backup();
        let chunks = chunks.map_ok(|chunk| wire::BackupResponse {
            piece: chunk.into(),
        });
        let failed = |error| Status::internal(format!("cannot read the control log file: {error}"));
        Ok(chunks.map_err(failed))
    });
}

/// Sends a snapshot in parts. With `lead`, omits what that team lead may not see.
fn stream_resources(
    parts: WatchUpdateChunker,
    lead: Option<TeamLead>,
) -> impl Stream<Item = Result<wire::AtResponse, Status>> {
    stream::unfold(Some((parts, lead)), |next| async move {
        let (mut parts, lead) = next?;
        let mut part = parts.next(rows::find_row_with_size);
        if let Some(lead) = &lead {
            part.rows
                .retain_mut(|(key, row)| restrict_to_lead(&parts.state, lead, key, row));
        }

        let things = part.rows.into_iter().map(|(subject, stands)| wire::Thing {
            subject: Some(subject_to_wire(&subject)),
            row: stands.into_row(),
        });
        let response = wire::AtResponse {
            revision: parts.state.revision.0,
            decided_at: parts.state.at.0,
            things: things.collect(),
        };
        Some((Ok(response), part.more.then_some((parts, lead))))
    })
}

/// Removes from `row` what `lead` may not see. Returns `false` if that is all of it.
fn restrict_to_lead(
    state: &State,
    lead: &TeamLead,
    key: &ResourceKey,
    row: &mut RowUpdate<wire::Row>,
) -> bool {
    if key.resource != ResourceKind::Overrides {
        return is_visible_to_lead(&state.access, lead, key);
    }
    if let Some(tenant) = &key.tenant {
        return lead.leads(tenant);
    }

    // As in the current state, a lead sees a default only as the effective value of a tenant.
    if let RowUpdate::Upsert(stored) = row
        && let Some(wire::row::Row::Overrides(defaults)) = &mut stored.row
    {
        let led = Vec::from_iter(state.tenants.keys().filter(|tenant| lead.leads(tenant)));
        defaults.values.retain(|name, _| {
            led.iter()
                .any(|tenant| is_default_inherited(state, tenant, name))
        });
    }
    true
}

async fn state_at(log: &LogHandle, revision: Revision) -> Result<Arc<State>, Status> {
    log.state_at(revision)
        .await
        .map_err(|error| past_state_error_status(&error))
}

/// Returns the revision from which to read the log when a client requests `asked`. A revision within the events of one
/// command is rounded down to before that command. 0 means the start of the retained history.
async fn resolve_start_revision(log: &LogHandle, asked: Revision) -> Result<Revision, Status> {
    let current = log.local_state().revision;
    if asked > current {
        return Err(past_state_error_status(&PastStateError::Future {
            asked,
            current,
        }));
    }
    let oldest = log
        .history_start_revision()
        .await
        .map_err(|error| read_error_status(&error))?;
    if asked == Revision(0) || asked == oldest {
        return Ok(oldest);
    }
    let last = log.batches_before(Revision(asked.0 + 1), 1).await;
    match last.map_err(|error| read_error_status(&error))?.pop() {
        Some(last) if asked > oldest => Ok(last.revision),
        Some(_) | None => Err(past_state_error_status(&PastStateError::Trimmed {
            asked,
            oldest,
        })),
    }
}

/// Returns the resources that may differ between two revisions, according to the events between them.
async fn changed_resources(
    log: &LogHandle,
    from: Revision,
    to: Revision,
    filter: &ResourceFilter,
) -> Result<BTreeSet<ResourceKey>, Status> {
    let mut changed = BTreeSet::new();
    let mut after = from;
    while after < to {
        for recorded in read_batches(log, after).await? {
            after = recorded.revision;
            if after > to {
                break;
            }
            let changes = recorded
                .batch
                .events
                .iter()
                .flat_map(Event::changed_resources);
            changed.extend(changes.filter(|subject| filter.matches(subject)));
        }
        if changed.len() > CHANGED_MAX {
            let text = "too many changes between the two revisions; choose closer revisions, or filter by kind or tenant";
            return Err(
                ApiError::new(ErrorCode::Exhausted, "DIFF_TOO_LARGE", text).to_grpc_status()
            );
        }
    }
    Ok(changed)
}

/// The state of a `ShowLog` stream.
struct LogEntryStream {
    log: LogHandle,
    applied: watch::Receiver<Revision>,
    after: Revision,
    filter: ResourceFilter,
    follow: bool,
    read: VecDeque<AppliedBatch>,
}

impl LogEntryStream {
    async fn next(&mut self) -> Result<Option<wire::AuditEntry>, Status> {
        loop {
            while let Some(recorded) = self.read.pop_front() {
                self.after = recorded.revision;
                if let Some(entry) = audit_entry(recorded, &self.filter) {
                    return Ok(Some(entry));
                }
            }
            let newest = *self.applied.borrow_and_update();
            if self.after < newest {
                self.read = read_batches(&self.log, self.after).await?.into();
            } else if !self.follow || self.applied.changed().await.is_err() {
                return Ok(None);
            }
        }
    }
}

async fn read_batches(log: &LogHandle, asked: Revision) -> Result<Vec<AppliedBatch>, Status> {
    match log.history(asked, READ_MAX).await {
        Ok(HistoryPage::Batches(batches)) => Ok(batches),
        // The log discarded these records while they were being read.
        Ok(HistoryPage::TooOld(_)) => {
            let oldest = log
                .history_start_revision()
                .await
                .map_err(|error| read_error_status(&error))?;
            Err(past_state_error_status(&PastStateError::Trimmed {
                asked,
                oldest,
            }))
        }
        Err(error) => Err(read_error_status(&error)),
    }
}

/// Lists the resources that have the kind and tenant of the wildcard key `all`, match `filter`, and exist in at least
/// one of `states`.
fn expand_wildcard_key<const N: usize>(
    all: &ResourceKey,
    filter: &ResourceFilter,
    states: [&Arc<State>; N],
) -> BTreeSet<ResourceKey> {
    let mut found = BTreeSet::new();
    for state in states {
        let mut last = None;
        loop {
            let page = list_resource_keys(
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
            found.extend(page.into_iter().filter(|subject| filter.matches(subject)));
        }
    }
    found
}
