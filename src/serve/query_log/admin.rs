//! Serves the admin API's `QueryService` from the queries of all processes.

use std::collections::BTreeMap;

use takt_control_wire::takt::admin::v1 as wire;
use takt_follower::ViewHandle;
use takt_model::{TenantId, UnixNano};
use takt_query_log::{
    EntryFilter, EntryKey, QueryLogEntry, ReadApi, ReadOutcome, apply_attribute_rules,
};
use takt_query_log_store::QueryLogStore;
use takt_server::{QueryLogError, QueryLogReader};
use uuid::Uuid;

use super::cluster::{CancelRequest, RemoteQueries, running_here};

const MAX_RUNNING: usize = 1000;
/// Maximum size of the listed running queries. gRPC clients accept 4 MiB by default.
const MAX_RUNNING_BYTES: usize = 2 << 20;

const OUTCOMES: [(ReadOutcome, wire::QueryOutcome); 8] = [
    (ReadOutcome::Running, wire::QueryOutcome::Running),
    (ReadOutcome::Succeeded, wire::QueryOutcome::Succeeded),
    (ReadOutcome::Invalid, wire::QueryOutcome::Invalid),
    (ReadOutcome::Rejected, wire::QueryOutcome::Rejected),
    (ReadOutcome::Failed, wire::QueryOutcome::Failed),
    (ReadOutcome::TimedOut, wire::QueryOutcome::TimedOut),
    (ReadOutcome::Cancelled, wire::QueryOutcome::Cancelled),
    (ReadOutcome::Disconnected, wire::QueryOutcome::Disconnected),
];

#[derive(Debug)]
pub(super) struct AdminQueryLog {
    pub(super) log: QueryLogStore,
    pub(super) others: RemoteQueries,
    pub(super) view: ViewHandle,
}

impl AdminQueryLog {
    /// Converts an entry that may be older than its tenant's attribute rules.
    fn mask_to_wire(&self, mut entry: QueryLogEntry, tenant: &TenantId) -> wire::QueryRecord {
        apply_attribute_rules(&mut entry, &self.view.load());
        entry_to_wire(entry, tenant)
    }
}

#[tonic::async_trait]
impl QueryLogReader for AdminQueryLog {
    async fn list(
        &self,
        tenant: TenantId,
        request: wire::ListQueriesRequest,
        page_size: usize,
    ) -> Result<wire::ListQueriesResponse, QueryLogError> {
        let filter = parse_filter(EntryFilter::new(tenant, page_size), request)?;
        let mut remote = self.others.unflushed(&filter).await;
        remote
            .entries
            .extend(self.log.recorder().unflushed(&filter));

        let page = self.log.list(&filter, remote.entries).await;
        let page = page.map_err(|error| {
            tracing::warn!(tenant = %filter.tenant, %error, "cannot read the query log");
            QueryLogError::StoreUnavailable
        })?;
        let entries = page.entries.into_iter();
        let queries = entries.map(|entry| entry_to_wire(entry, &filter.tenant));
        Ok(wire::ListQueriesResponse {
            queries: queries.collect(),
            next_page_token: page.next.map(|key| key.to_string()).unwrap_or_default(),
            missing_nodes: remote.missing_nodes,
            unreadable_objects: page.unreadable_objects,
        })
    }

    async fn list_running(
        &self,
        tenant: Option<&TenantId>,
        is_visible: &(dyn for<'a> Fn(&'a TenantId) -> bool + Sync),
    ) -> wire::ListRunningQueriesResponse {
        let remote = self.others.running(tenant).await;
        let mut entries = remote.entries;
        entries.extend(running_here(&self.log, tenant));
        entries.sort_by_key(QueryLogEntry::key);

        let mut response = wire::ListRunningQueriesResponse {
            missing_nodes: remote.missing_nodes,
            ..wire::ListRunningQueriesResponse::default()
        };
        let mut bytes = 0;
        for entry in entries {
            let Some(tenant) = entry.tenants.iter().find(|it| is_visible(it)).cloned() else {
                continue;
            };
            bytes += entry.size();
            match response.queries.len() < MAX_RUNNING && bytes <= MAX_RUNNING_BYTES {
                true => response.queries.push(self.mask_to_wire(entry, &tenant)),
                false => response.omitted += 1,
            }
        }
        response
    }

    async fn cancel(
        &self,
        tenant: TenantId,
        id: Uuid,
        auditor: String,
    ) -> Result<wire::QueryRecord, QueryLogError> {
        if let Some(entry) = self.log.recorder().cancel(&tenant, id, &auditor) {
            return Ok(self.mask_to_wire(entry, &tenant));
        }

        let request = CancelRequest {
            tenant,
            id,
            auditor,
        };
        let mut remote = self.others.cancel(&request).await;
        match remote.entries.pop() {
            Some(entry) => Ok(self.mask_to_wire(entry, &request.tenant)),
            None if remote.missing_nodes.is_empty() => Err(QueryLogError::NotRunning),
            None => Err(QueryLogError::ProcessMissing),
        }
    }
}

fn parse_filter(
    mut filter: EntryFilter,
    request: wire::ListQueriesRequest,
) -> Result<EntryFilter, QueryLogError> {
    if let Some(to) = request.to {
        filter.before = EntryKey::first_at(UnixNano(to));
    }
    if !request.page_token.is_empty() {
        let last = request.page_token.parse::<EntryKey>();
        let last = last.map_err(|()| QueryLogError::InvalidPageToken)?;
        filter.before = filter.before.min(last);
    }

    let outcome = OUTCOMES.iter().find(|(_, it)| *it == request.outcome());
    Ok(EntryFilter {
        outcome: outcome.map(|(outcome, _)| *outcome),
        caller: Some(request.caller).filter(|caller| !caller.is_empty()),
        include_rules: request.include_rules,
        from: UnixNano(request.from.unwrap_or(0)),
        ..filter
    })
}

fn entry_to_wire(entry: QueryLogEntry, tenant: &TenantId) -> wire::QueryRecord {
    let mut parameters = BTreeMap::<String, Vec<String>>::new();
    for (name, value) in entry.request.parameters {
        parameters.entry(name).or_default().push(value);
    }
    let parameters = parameters.into_iter();

    let outcome = OUTCOMES.iter().find(|(it, _)| *it == entry.outcome);
    let api = match entry.api {
        ReadApi::Http => wire::QueryApi::Http,
        ReadApi::Grpc => wire::QueryApi::Grpc,
        ReadApi::Mcp => wire::QueryApi::Mcp,
        ReadApi::Admin => wire::QueryApi::Admin,
        ReadApi::Rule => wire::QueryApi::Rule,
    };
    wire::QueryRecord {
        id: entry.id.to_string(),
        started_at: entry.started_at.0,
        duration_ns: entry.duration_nanos,
        caller: entry.caller,
        address: entry.address.map(|it| it.to_string()).unwrap_or_default(),
        api: api.into(),
        operation: entry.request.operation,
        query: entry.request.query,
        parameters: parameters
            .map(|(name, values)| (name, values.join(",")))
            .collect(),
        masked: entry.is_masked,
        bytes_read: entry.bytes_read,
        outcome: outcome.map_or(0, |(_, outcome)| (*outcome).into()),
        message: entry.message,
        tenant_count: entry.tenant_count,
        count: entry.count,
        tenant: tenant.to_string(),
    }
}
