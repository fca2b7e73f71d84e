//! Reads a view's installation ID and jobs, and loads the saved view for commands that run without a server.

use std::path::Path;

use takt_model::{Limits, TenantId};
use takt_wire::takt::admin::v1::row::Row;
use takt_wire::takt::admin::v1::{Job, JobState, Purge, Resource};

use crate::access::decode_row;
use crate::disk::{self, DiskError, LoadedView};
use crate::state::ViewState;
use crate::{TenantState, UnknownTenantPolicy, View};

impl View {
    /// Returns the cluster ID of the control plane that this view comes from, if it has one yet.
    #[must_use]
    pub fn installation_id(&self) -> Option<String> {
        match decode_row(self.rows.get(Resource::Cluster, "", "")?) {
            Ok(Some(Row::Cluster(founding))) => Some(founding.cluster),
            _ => None,
        }
    }

    /// Returns all jobs, including the history of finished ones.
    pub fn jobs(&self) -> impl Iterator<Item = Job> {
        let job = |(_, row)| match decode_row(row) {
            Ok(Some(Row::Job(job))) => Some(job),
            _ => None,
        };
        self.rows.by_resource(Resource::Job).filter_map(job)
    }

    /// Returns the jobs that are waiting or running, except purges that wait for the end of a grace
    /// period.
    #[must_use]
    pub fn unfinished_jobs(&self) -> Vec<Job> {
        self.jobs()
            .filter(|it| matches!(it.state(), JobState::Waiting | JobState::Leased))
            .filter(|it| it.kind != "tenant_purge" || !self.is_in_grace_period(&it.tenant))
            .collect()
    }

    /// Returns whether a tenant is deleted, and its purge is queued for the end of a grace period.
    #[must_use]
    pub fn is_in_grace_period(&self, tenant: &str) -> bool {
        self.purge(tenant)
            .is_some_and(|purge| purge.starts_at > self.decided_at.0)
    }

    /// Returns whether a tenant may read its spans now, or could after its deletion is undone.
    #[must_use]
    pub fn may_need_spans(&self, tenant: &TenantId) -> bool {
        self.ensure_tenant_may_read(tenant).is_ok()
            || self
                .purge(tenant.as_str())
                .is_some_and(|purge| purge.blocks_purged == 0)
    }

    /// Returns the schedule and progress of the purge of each tenant that is being deleted.
    #[must_use]
    pub fn purges(&self) -> Vec<Purge> {
        self.tenants
            .iter()
            .filter(|(_, tenant)| tenant.state == TenantState::Deleting)
            .filter_map(|(id, _)| self.purge(id.as_str()))
            .collect()
    }

    fn purge(&self, tenant: &str) -> Option<Purge> {
        match decode_row(self.rows.get(Resource::Tenant, tenant, "")?) {
            Ok(Some(Row::Tenant(tenant))) => tenant.purge,
            _ => None,
        }
    }

    /// Returns the redaction jobs that are waiting or running.
    #[must_use]
    pub fn unfinished_redactions(&self) -> Vec<Job> {
        let mut jobs = self.unfinished_jobs();
        jobs.retain(|job| job.kind == "redaction");
        jobs
    }
}

/// Reads the view that a server last saved in `dir`, or returns `None` if it is missing or damaged. `base` contains
/// the default limits from the server's configuration.
///
/// # Errors
/// Fails if the file cannot be opened, or is damaged and cannot be quarantined.
pub fn load_saved_view(dir: &Path, base: Limits) -> Result<Option<View>, DiskError> {
    Ok(
        match disk::load(dir, ViewState::new(base, UnknownTenantPolicy::Accept))? {
            LoadedView::View(held, _) => Some(held.view),
            LoadedView::Missing | LoadedView::Damaged { .. } => None,
        },
    )
}
