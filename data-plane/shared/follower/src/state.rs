//! Applies the control plane's updates to this process's copy of the resources, and derives the view from that copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use takt_model::{
    BlockFormat, IdError, Limits, OverridesPatch, Revision, TenantId, UnixNano, is_rule_field,
};
use takt_wire::takt::admin::v1 as admin;
use takt_wire::takt::admin::v1::row::Row;
use takt_wire::takt::admin::v1::{Resource, TenantState as Told};
use takt_wire::takt::control::log::v1::job_payload::Kind;
use takt_wire::takt::control::v1 as wire;

use crate::access::decode_row;
use crate::account::service_boundaries;
use crate::rows::RowKey;
use crate::rules::{RULE_RESOURCES, add_rules, has_rules, is_migrated};
use crate::{Member, Partition, Role, Tenant, TenantState, UnknownTenantPolicy, View};

/// Maximum number of resources in one message of the file in which the view is saved.
const PART_ROWS: usize = 1000;

/// Whether a job is a redaction that only counts.
fn is_dry_run(job: &admin::Job) -> bool {
    let kind = job.payload.as_ref().and_then(|it| it.kind.as_ref());
    matches!(kind, Some(Kind::Redaction(redaction)) if redaction.dry_run)
}

/// Reason why an update is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UpdateError {
    #[error("the update contains an invalid tenant id")]
    Tenant(#[from] IdError),
    #[error(
        "the update goes back from revision {from} to {to}, but is not marked as a reset of the control plane's state"
    )]
    Backwards { from: Revision, to: Revision },
    #[error("the control plane's update does not specify its resource or revision")]
    Incomplete,
    #[error("a record in the control plane's update cannot be decoded")]
    Row(#[from] prost::DecodeError),
}

/// The view, together with what is needed to apply further updates to it. It is cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct ViewState {
    pub(crate) view: View,
    /// ID of the command that produced the view's revision.
    command: Vec<u8>,
    base: Arc<Limits>,
}

impl ViewState {
    /// Creates an empty state. `base` contains the configured limits, to which overrides are applied.
    pub(crate) fn new(base: Limits, unknown: UnknownTenantPolicy) -> Self {
        let base = Arc::new(base);
        let defaults = Arc::clone(&base);
        Self {
            view: View {
                defaults,
                unknown,
                ..View::default()
            },
            command: Vec::new(),
            base,
        }
    }

    pub(crate) fn position(&self) -> wire::Position {
        wire::Position {
            revision: self.view.revision.0,
            command: self.command.clone(),
        }
    }

    /// Applies an update. After an error, the state may be partly updated and must be discarded.
    ///
    /// A row that cannot be decoded is not an error. Rejecting the update would keep the previous
    /// permissions, and block all later revocations.
    pub(crate) fn apply(&mut self, update: wire::SubscribeResponse) -> Result<(), UpdateError> {
        let position = update.position.ok_or(UpdateError::Incomplete)?;
        if update.reset {
            let default_block_format = self.view.default_block_format;
            *self = Self::new(Limits::clone(&self.base), self.view.unknown);
            self.view.default_block_format = default_block_format;
        }
        let (from, to) = (self.view.revision, Revision(position.revision));
        if to < from {
            return Err(UpdateError::Backwards { from, to });
        }
        self.view.revision = to;
        self.view.decided_at = UnixNano(update.decided_at);
        self.command = position.command;
        let (mut touched, mut moved, mut seated) = (BTreeSet::new(), false, false);
        for change in update.changes {
            let key = RowKey::from(change.subject.ok_or(UpdateError::Incomplete)?);
            if change.row.as_ref().is_some_and(|row| must_skip(&key, row)) {
                if key.resource == i32::from(Resource::Job) {
                    // The job may be a redaction that has just finished.
                    self.view.redacted_at = self.view.redacted_at.max(self.view.decided_at);
                }
                continue;
            }
            if affects_limits(&key) {
                touched.insert(key.tenant.clone());
            }
            moved |= key.resource == i32::from(Resource::Node);
            seated |= key.resource == i32::from(Resource::Partition);
            // These two indexes can ignore `change.all`, because their rows are never deleted in bulk by tenant.
            let view = &mut self.view;
            if let Err(error) = view.access.apply_row(&view.rows, &key, change.row.as_ref()) {
                tracing::warn!(
                    name = key.name,
                    %error,
                    "cannot decode a token, access policy or issuer, so it grants no access; upgrade this process"
                );
            }
            self.view.sampling.apply_row(&key, change.row.as_ref())?;
            if key.resource == i32::from(Resource::Account) {
                self.update_service_boundaries(&key.tenant, change.row.as_ref());
            }
            if key.resource == i32::from(Resource::Job)
                && let Some(row) = &change.row
                && let Some(Row::Job(job)) = decode_row(row)?
                && job.kind == "redaction"
                && job.state() == admin::JobState::Done
                && !is_dry_run(&job)
            {
                self.view.redacted_at = self.view.redacted_at.max(UnixNano(job.since));
                if let Ok(tenant) = TenantId::new(&job.tenant) {
                    let latest = self.view.redacted_tenants.entry(tenant).or_default();
                    *latest = UnixNano(job.since).max(*latest);
                }
            }
            match change.row {
                _ if change.all => self.view.rows.remove_tenant_rows(&key),
                Some(row) => drop(self.view.rows.0.insert(key, row)),
                None => drop(self.view.rows.0.remove(&key)),
            }
        }
        if moved {
            self.rebuild_nodes()?;
        }
        if seated {
            self.view.partitions = Partition::decode_all(&self.view.rows)?;
        }
        // Overrides with an empty tenant ID are the defaults, which affect every tenant.
        if touched.remove("") {
            self.view.defaults = self.limits_of("", &self.base);
            let everybody = self.view.tenants.keys();
            touched.extend(everybody.map(TenantId::to_string));
        }
        touched
            .iter()
            .try_for_each(|tenant| self.rebuild_tenant(tenant))
    }

    /// Returns the messages that rebuild this state when they are passed to [`apply`](Self::apply) in order.
    pub(crate) fn to_snapshot_updates(&self) -> impl Iterator<Item = wire::SubscribeResponse> {
        let mut rows = self.view.rows.0.iter().peekable();
        let mut first = true;
        std::iter::from_fn(move || {
            let reset = std::mem::replace(&mut first, false);
            if rows.peek().is_none() && !reset {
                return None;
            }
            let changes = rows.by_ref().take(PART_ROWS).map(|(key, row)| {
                let (subject, row) = (Some(key.clone().into()), Some(row.clone()));
                let all = false;
                wire::RowChange { subject, row, all }
            });
            Some(wire::SubscribeResponse {
                position: Some(self.position()),
                decided_at: self.view.decided_at.0,
                reset,
                changes: changes.collect(),
                more: rows.peek().is_some(),
                ..wire::SubscribeResponse::default()
            })
        })
    }

    /// Reads the times at which a tenant's terms start or end from the row of its account.
    fn update_service_boundaries(&mut self, tenant: &str, row: Option<&Bytes>) {
        let times = match row.map(decode_row) {
            Some(Ok(Some(Row::Account(account)))) => {
                service_boundaries(&account).unwrap_or_default()
            }
            _ => Vec::new(),
        };

        let boundaries = &mut self.view.service_boundaries;
        if times.is_empty() {
            boundaries.remove(tenant);
        } else {
            boundaries.insert(tenant.to_owned(), times);
        }
    }

    /// Recomputes a tenant's entry in the view from its tenant resource and limit overrides, or removes the entry.
    fn rebuild_tenant(&mut self, tenant: &str) -> Result<(), UpdateError> {
        let id = TenantId::new(tenant)?;
        let Some(row) = self.view.rows.get(Resource::Tenant, tenant, "") else {
            self.view.tenants.remove(&id);
            return Ok(());
        };
        // A tenant that cannot be decoded has no state, which denies access. Without an entry, it
        // might be accepted.
        let proto = match decode_row(row) {
            Ok(Some(Row::Tenant(proto))) => proto,
            _ => admin::Tenant::default(),
        };
        let limits = self.limits_of(tenant, &self.view.defaults);
        let tenant = Tenant {
            state: tenant_state(&id, &proto),
            limits,
            block_format: block_format(&proto),
            cell: proto.cell,
        };
        self.view.tenants.insert(id, tenant);
        Ok(())
    }

    /// Returns the `inherited` limits with the overrides and rules of `tenant`, which is empty for the defaults.
    fn limits_of(&self, tenant: &str, inherited: &Arc<Limits>) -> Arc<Limits> {
        let rows = &self.view.rows;
        let has_own_rules = has_rules(rows, tenant);
        let mut limits = match self.merged_overrides(tenant) {
            Some(own) => own.apply_to(inherited),
            None if has_own_rules => Limits::clone(inherited),
            None => return Arc::clone(inherited),
        };
        if has_own_rules {
            add_rules(rows, tenant, &mut limits);
        }
        Arc::new(limits)
    }

    /// Merges a tenant's named sets (layers) of limit overrides, if it has any. If several layers set one limit, the
    /// layer whose name sorts last wins.
    fn merged_overrides(&self, tenant: &str) -> Option<OverridesPatch> {
        let mut values = BTreeMap::new();
        let mut is_complete = true;
        let rows = &self.view.rows;
        for (key, row) in rows.by_tenant(Resource::Overrides, tenant) {
            match decode_row(row) {
                Ok(Some(Row::Overrides(mut layer))) => {
                    // The old rules stay in the layer for processes of release 0.3.0.
                    if is_migrated(rows, tenant, &key.name) {
                        layer.values.retain(|name, _| !is_rule_field(name));
                    }
                    values.extend(layer.values);
                }
                _ => is_complete = false,
            }
        }
        if is_complete {
            return (!values.is_empty()).then(|| parse_overrides(tenant, &values));
        }

        // The missing layer may set a longer retention, and deleted blocks cannot be restored.
        tracing::warn!(
            tenant,
            "ignoring overrides that cannot be decoded, and suspending retention; upgrade this process"
        );
        let mut patch = parse_overrides(tenant, &values);
        patch.block_retention = Some(Duration::ZERO);
        Some(patch)
    }

    fn rebuild_nodes(&mut self) -> Result<(), UpdateError> {
        let mut nodes = Vec::new();
        for (_, row) in self.view.rows.by_resource(Resource::Node) {
            if let Some(Row::Node(node)) = decode_row(row)? {
                nodes.extend(Member::from_node(&node));
            }
        }
        let with = |role| nodes.iter().filter(move |it: &&Member| it.has_role(role));
        let distributors = with(Role::Distributor).filter(|it| !it.is_draining);
        self.view.distributors = distributors.count() as u64;
        self.view.members = with(Role::LiveStore).cloned().collect();
        self.view.nodes = nodes.into();
        Ok(())
    }
}

/// Whether the limits of the key's tenant must be computed again when its row changes.
fn affects_limits(key: &RowKey) -> bool {
    Resource::try_from(key.resource).is_ok_and(|kind| {
        matches!(kind, Resource::Tenant | Resource::Overrides) || RULE_RESOURCES.contains(&kind)
    })
}

/// Whether `row` cannot be decoded, and its previous version should stay in effect. That is safe
/// only for resources that grant no access and cannot cause data to be deleted. Logs the reason.
fn must_skip(key: &RowKey, row: &Bytes) -> bool {
    let Ok(resource @ (Resource::Node | Resource::Partition | Resource::Job | Resource::PolicySet)) =
        Resource::try_from(key.resource)
    else {
        return false;
    };
    let Err(error) = decode_row(row) else {
        return false;
    };
    tracing::warn!(
        ?resource,
        tenant = key.tenant,
        name = key.name,
        %error,
        "ignoring a change that cannot be decoded; upgrade this process"
    );
    true
}

fn tenant_state(id: &TenantId, proto: &admin::Tenant) -> TenantState {
    match Told::try_from(proto.state) {
        Ok(Told::Active) => TenantState::Active,
        Ok(Told::Suspended) => TenantState::Suspended,
        Ok(Told::Deleting) => TenantState::Deleting,
        Ok(Told::Deleted) => TenantState::Deleted,
        Ok(Told::Unspecified) | Err(_) => {
            tracing::warn!(
                tenant = %id,
                state = proto.state,
                "this version does not support the tenant's state, and rejects its requests; upgrade this process"
            );
            TenantState::Unsupported
        }
    }
}

fn block_format(proto: &admin::Tenant) -> BlockFormat {
    match admin::BlockFormat::try_from(proto.block_format) {
        Ok(admin::BlockFormat::Unspecified | admin::BlockFormat::Native) => BlockFormat::Native,
        Ok(admin::BlockFormat::Vparquet4) => BlockFormat::Vparquet4,
        Ok(admin::BlockFormat::Vparquet5) => BlockFormat::Vparquet5,
        Err(_) => {
            let (tenant, format) = (&proto.tenant, proto.block_format);
            tracing::warn!(
                tenant,
                format,
                "this version does not support the tenant's block format; writing native blocks instead"
            );
            BlockFormat::Native
        }
    }
}

/// Parses a tenant's limit overrides. Logs and skips any field that this version of Takt cannot parse, because a newer
/// control plane may have set that field.
fn parse_overrides(tenant: &str, values: &BTreeMap<String, String>) -> OverridesPatch {
    let mut patch = OverridesPatch::default();
    for (name, value) in values {
        if let Err(error) = patch.set_stored(name, value) {
            tracing::warn!(tenant, name, %error, "ignoring an override that this process cannot apply");
        }
    }
    patch
}

#[cfg(test)]
pub(crate) mod tests;
