//! The API handler that lists past changes, and says for each whether it can be undone.

mod access;
mod scan;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::access::{RealmTenants, TeamLead};
use takt_domain::jobs::{self, JobKind};
use takt_domain::undo::{Obstacle, Reversal, Status as UndoStatus};
use takt_domain::{Event, ResourceKey};
use takt_log::{AppliedBatch, LogHandle};
use takt_model::Revision;
use takt_views::ResourceFilter;
use tonic::Status;

pub(crate) use access::find_access_policy;
pub(crate) use scan::{MAX_SCANNED, scan_resource};

use crate::audit::{audit_entry, parse_revision_token};
use crate::auth::{AuthGuard, PermissionResource, PermissionVerb};
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::catch_up::wait_for_revision;
use crate::errors::{invalid_argument, read_error_status};
use crate::page::{self, PageRequest};
use crate::{rows, undo};

/// Number of log records to read at once. One record can be several hundred KiB.
const SCAN_BATCH: usize = 100;

/// One page of history entries, and the revision at which the next page continues.
type HistoryPageResult = Result<(Vec<wire::AuditEntry>, Option<Revision>), Status>;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry, guard: AuthGuard) {
    methods.add_unary(move |call, request| list_history(call, guard.clone(), request));
}

async fn list_history(
    call: AdminCallContext,
    guard: AuthGuard,
    request: wire::ListHistoryRequest,
) -> Result<wire::ListHistoryResponse, Status> {
    wait_for_revision(&call.shared.views, Revision(request.min_revision)).await?;
    let page = PageRequest::parse(request.page_size, &request.page_token, parse_revision_token)?;
    let filter = rows::parse_filter(&request.resources, &request.tenant, String::new())?;
    let query = HistoryQuery {
        log: &call.shared.log,
        may_see_jobs: may_see_jobs(&call, &guard, &filter)?,
        filter,
        actor: request.actor.trim().to_lowercase(),
        visible_access: VisibleAccess::of(&call, &guard)?,
        before: page.after.unwrap_or_else(|| match request.max_revision {
            0 => Revision(u64::MAX),
            last => Revision(last.saturating_add(1)),
        }),
        size: match request.page_size {
            0 => 100,
            asked => page::page_size(asked),
        },
    };

    let (entries, next) = match request.subject {
        Some(_) if query.filter != ResourceFilter::default() => {
            let text = "specify either a single resource or a filter by kind and tenant, not both";
            return Err(invalid_argument("HISTORY_AMBIGUOUS", text));
        }
        Some(subject) => query.of_resource(&rows::parse_subject(subject)?).await?,
        None => query.of_all_resources().await?,
    };
    Ok(wire::ListHistoryResponse {
        entries,
        next_page_token: next.map(|next| next.to_string()).unwrap_or_default(),
    })
}

/// Returns whether the caller may read the jobs of the tenant in `filter`. The event of a redaction
/// has trace IDs, and in earlier releases also the query.
fn may_see_jobs(
    call: &AdminCallContext,
    guard: &AuthGuard,
    filter: &ResourceFilter,
) -> Result<bool, Status> {
    let (Some(caller), Some(tenant)) = (&call.caller, &filter.tenant) else {
        return Ok(false);
    };
    let kind = PermissionResource::Job;
    guard.has_permission(caller, PermissionVerb::Read, kind, Some(tenant))
}

/// The access policies that a tenant's history may show to the caller, with their tokens.
enum VisibleAccess {
    Nothing,
    AsLead(TeamLead),
    All,
}

impl VisibleAccess {
    fn of(call: &AdminCallContext, guard: &AuthGuard) -> Result<Self, Status> {
        let Some(caller) = &call.caller else {
            return Ok(Self::Nothing);
        };
        let kind = PermissionResource::Access;
        if guard.has_permission(caller, PermissionVerb::Read, kind, None)? {
            return Ok(Self::All);
        }
        Ok(caller.lead.clone().map_or(Self::Nothing, Self::AsLead))
    }
}

/// A request for one page of the history.
struct HistoryQuery<'a> {
    log: &'a LogHandle,
    filter: ResourceFilter,
    /// Text that the caller of a change must contain, in lower case.
    actor: String,
    visible_access: VisibleAccess,
    /// Whether a tenant's history may show its redactions and its purge.
    may_see_jobs: bool,
    /// The page has only changes that end before this revision.
    before: Revision,
    size: usize,
}

impl HistoryQuery<'_> {
    async fn of_all_resources(&self) -> HistoryPageResult {
        let mut found = Vec::new();
        let mut last = self.before;
        for _ in 0..MAX_SCANNED / SCAN_BATCH {
            let scanned = self.log.batches_before(last, SCAN_BATCH).await;
            let scanned = scanned.map_err(|error| read_error_status(&error))?;
            let is_last = scanned.len() < SCAN_BATCH;

            for change in scanned {
                if found.len() == self.size {
                    return Ok((found, Some(last)));
                }
                last = change.revision;
                found.extend(self.entry(change).await?);
            }
            if is_last {
                return Ok((found, None));
            }
        }
        Ok((found, Some(last)))
    }

    async fn of_resource(&self, resource: &ResourceKey) -> HistoryPageResult {
        let (before, size) = (self.before, self.size);
        let found = self.log.batches_about_resource(resource, before, size + 1);
        let mut found = found.await.map_err(|error| read_error_status(&error))?;
        let has_more = found.len() > size;
        found.truncate(size);
        let last = found.last().filter(|_| has_more).map(|last| last.revision);

        let mut entries = Vec::new();
        for change in found {
            entries.extend(self.entry(change).await?);
        }
        Ok((entries, last))
    }

    /// Returns the entry for a change, with the events that match the query, if there are any.
    async fn entry(&self, mut change: AppliedBatch) -> Result<Option<wire::AuditEntry>, Status> {
        if !change.batch.actor.to_lowercase().contains(&self.actor) {
            return Ok(None);
        }
        let mut shown = Vec::new();
        for event in &change.batch.events {
            if self.shows(event, change.revision).await? {
                shown.push(event.clone());
            }
        }
        if shown.is_empty() {
            return Ok(None);
        }

        let status = match Reversal::of(&change.batch) {
            Ok(reversal) if restores_any(&reversal, &shown) => {
                undo::quick_status(self.log, reversal, change.revision).await?
            }
            // For example, a tenant's history shows only the invoice that new prices discarded.
            Ok(_) => UndoStatus::Impossible(Obstacle::AUTOMATIC),
            Err(obstacle) => UndoStatus::Impossible(obstacle),
        };

        change.batch.events = shown;
        let entry = audit_entry(change, &ResourceFilter::default());
        Ok(entry.map(|entry| wire::AuditEntry {
            undo: Some(undo::status_to_wire(&status)),
            ..entry
        }))
    }

    /// Returns whether the query includes an event of the change that ends at `revision`.
    async fn shows(&self, event: &Event, revision: Revision) -> Result<bool, Status> {
        let resource = event.affected_resource();
        if let Event::Job(jobs::Event::Planned { draft, .. }) = event
            && self.filter.tenant.as_ref() == Some(&draft.tenant)
        {
            let removes_data = [JobKind::Redaction, JobKind::TenantPurge];
            return Ok(self.may_see_jobs
                && removes_data.contains(&draft.payload.kind())
                && self.filter.matches_kind(resource.resource));
        }
        let (Event::Access(event), Some(tenant)) = (event, &self.filter.tenant) else {
            return Ok(self.filter.matches(&resource));
        };
        let lead = match &self.visible_access {
            VisibleAccess::Nothing => return Ok(false),
            VisibleAccess::AsLead(lead) => Some(lead),
            VisibleAccess::All => None,
        };
        if !self.filter.matches_kind(resource.resource) {
            return Ok(false);
        }

        let Some(policy) = find_access_policy(self.log, event, revision).await? else {
            return Ok(false);
        };
        let named = RealmTenants::One(tenant.clone());
        let names_tenant = policy.realms.iter().any(|realm| realm.tenants == named);
        Ok(names_tenant && lead.is_none_or(|lead| lead.can_see(&policy)))
    }
}

/// Returns whether `reversal` restores a resource that one of `events` is about.
fn restores_any(reversal: &Reversal, events: &[Event]) -> bool {
    events.iter().map(Event::affected_resource).any(|resource| {
        let mut steps = reversal.steps.iter();
        steps.any(|step| step.resource == resource)
    })
}
