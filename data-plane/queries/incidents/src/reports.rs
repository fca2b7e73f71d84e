//! The operations of the API: reports, single records and acceptance.
//!
//! Records describe all spans of one tenant and environment. Every other report is computed on
//! request, and takes from them only what it cannot know. A reader with a label policy never learns
//! that they exist.

use std::collections::BTreeSet;

use takt_analysis::{
    AcceptError, Acceptance, IncidentRecords, IncidentReport, MinorChanges, TimelineRequest,
    continue_unrecorded, find_incidents,
};
use takt_kit::{ApiError, ErrorCode};
use takt_model::{TenantId, UnixNano};
use takt_query::{QueryError, QueryResponse, RequestContext};

use crate::Incidents;
use crate::detection::WINDOW;
use crate::owner::{OwnerRequest, OwnerResponse, Snapshot};
use crate::store::RecordError;

/// A report for a person can be older than its time range by this many intervals of detection.
pub(crate) const MAX_AGE_INTERVALS: u32 = 3;

impl Incidents {
    /// Returns the incidents and the minor changes that overlap a time range.
    ///
    /// # Errors
    /// As [`find_incidents`].
    pub async fn report(
        &self,
        context: &RequestContext,
        tenants: &[TenantId],
        request: &TimelineRequest,
    ) -> Result<QueryResponse<IncidentReport>, QueryError> {
        let end = request.window.end.min(self.0.executor.now());
        let needed = end.minus(self.0.settings.interval * MAX_AGE_INTERVALS);
        let report = self.find(context, tenants, request, needed, MinorChanges::Listed, &[]);
        Box::pin(report).await
    }

    /// Returns a report for an alerting rule, which must consider all spans of its time range.
    /// Call [`examine_until`](Self::examine_until) first, so that the records do.
    ///
    /// `alerting` has the starts in Unix seconds of the incidents for which the rule has alerts,
    /// and the IDs of their records. They concern the rule's filter, so they stay in the report
    /// until their symptoms recover and their records end.
    ///
    /// # Errors
    /// As [`find_incidents`].
    pub async fn report_for_rule(
        &self,
        context: &RequestContext,
        tenants: &[TenantId],
        request: &TimelineRequest,
        alerting: &[String],
    ) -> Result<QueryResponse<IncidentReport>, QueryError> {
        let needed = request.window.end;
        let report = self.find(
            context,
            tenants,
            request,
            needed,
            MinorChanges::Omitted,
            alerting,
        );
        Box::pin(report).await
    }

    /// Reads the records if a round has begun since the time `needed`, and has seen the spans of
    /// the request. Otherwise computes the report, and adds the records to it.
    async fn find(
        &self,
        context: &RequestContext,
        tenants: &[TenantId],
        request: &TimelineRequest,
        needed: UnixNano,
        minor_changes: MinorChanges,
        alerting: &[String],
    ) -> Result<QueryResponse<IncidentReport>, QueryError> {
        let is_enabled = self.0.settings.is_enabled;
        let Some(tenant) = recorded_tenant(context, tenants).filter(|_| is_enabled) else {
            return find_incidents(context, tenants, request, minor_changes).await;
        };
        if request.filter.is_some() {
            let computed = find_incidents(context, tenants, request, minor_changes);
            let mut response = Box::pin(computed).await?;
            let starts: BTreeSet<u64> = alerting.iter().filter_map(|it| it.parse().ok()).collect();
            for start in starts {
                let continued =
                    continue_unrecorded(context, tenants, request, start, &mut response);
                Box::pin(continued).await?;
            }

            if !(response.message.incidents.is_empty() && alerting.is_empty()) {
                match self.0.store.load(tenant).await {
                    Ok(records) => {
                        let report = &mut response.message;
                        report.identify(&records);
                        report.add_undetected_records(&records, &request.selection, alerting);
                    }
                    Err(error) => warn_of_missing_records(&mut response, &error),
                }
            }
            return Ok(response);
        }

        let snapshot = match self.call_owner(tenant, OwnerRequest::Snapshot).await {
            OwnerResponse::Snapshot(snapshot) => Some(snapshot),
            _ => None,
        };
        let snapshot = snapshot.filter(|it| it.since <= request.window.start.as_secs());
        if let Some(snapshot) = snapshot.as_deref()
            && snapshot.examined_at >= needed.max(UnixNano(1))
            && is_covered(snapshot, context, tenant, request).await?
        {
            let mut detected = QueryResponse::new(&snapshot.minor_changes[..], Vec::new());
            if request.window.end > snapshot.examined_at.minus(WINDOW) {
                detected.add_partial_reasons(snapshot.partial_reasons.clone());
                detected.add_warnings(snapshot.warnings.clone());
            }
            return IncidentReport::from_records(context, request, &snapshot.records, detected);
        }

        self.0.metrics.computed.inc();
        let computed = find_incidents(context, tenants, request, minor_changes);
        let mut response = Box::pin(computed).await?;
        let records = match snapshot {
            Some(snapshot) => Ok(snapshot.records),
            None => self.0.store.load(tenant).await,
        };
        match records {
            Ok(records) => response.message.add_records(&records, &request.selection),
            Err(error) => warn_of_missing_records(&mut response, &error),
        }
        Ok(response)
    }

    /// Returns a report with the incident `id`.
    ///
    /// # Errors
    /// Fails if there is no such record, or the records cannot be read.
    pub async fn get(
        &self,
        context: &RequestContext,
        tenants: &[TenantId],
        id: &str,
    ) -> Result<IncidentReport, QueryError> {
        let records = match recorded_tenant(context, tenants) {
            Some(tenant) => self.0.store.load(tenant).await.map_err(unavailable)?,
            None => IncidentRecords::default(),
        };
        let incident = records.incidents().find(|it| it.id.as_deref() == Some(id));
        let incident = incident.ok_or_else(|| not_found(id))?;
        Ok(IncidentReport::of_record(incident.clone()))
    }

    /// Accepts the symptoms of the incident `id` as normal, which ends it.
    ///
    /// # Errors
    /// Fails if there is no such record, the incident has ended, or the owner cannot save it.
    pub async fn accept(
        &self,
        context: &RequestContext,
        tenants: &[TenantId],
        id: &str,
    ) -> Result<Acceptance, QueryError> {
        let tenant = recorded_tenant(context, tenants).ok_or_else(|| not_found(id))?;
        let request = OwnerRequest::Accept {
            id: id.to_owned(),
            acceptance: Acceptance {
                by: context.reader().name.clone(),
                at: self.0.executor.now().as_secs(),
            },
        };

        match self.call_owner(tenant, request).await {
            OwnerResponse::Accepted(result) => result.map_err(|it| rejection(id, it).into()),
            other => Err(unexpected(other).into()),
        }
    }

    /// Undoes the acceptance of the incident `id`, which then lasts until its symptoms recover.
    /// Changes nothing if the incident is not accepted.
    ///
    /// # Errors
    /// Fails if there is no such record, or the owner cannot save it.
    pub async fn undo_acceptance(
        &self,
        context: &RequestContext,
        tenants: &[TenantId],
        id: &str,
    ) -> Result<(), QueryError> {
        let tenant = recorded_tenant(context, tenants).ok_or_else(|| not_found(id))?;
        let request = OwnerRequest::UndoAcceptance { id: id.to_owned() };

        match self.call_owner(tenant, request).await {
            OwnerResponse::Undone(result) => result.map_err(|it| rejection(id, it).into()),
            other => Err(unexpected(other).into()),
        }
    }
}

/// Returns the tenant whose records the caller may read.
fn recorded_tenant<'a>(context: &RequestContext, tenants: &'a [TenantId]) -> Option<&'a TenantId> {
    match tenants {
        [tenant] if context.has_full_access(tenants) => Some(tenant),
        _ => None,
    }
}

fn warn_of_missing_records(response: &mut QueryResponse<IncidentReport>, error: &RecordError) {
    let warning = format!("long or accepted incidents may be wrong: {error}");
    response.message.add_warning(&warning);
    response.add_warnings(vec![warning]);
}

async fn is_covered(
    snapshot: &Snapshot,
    context: &RequestContext,
    tenant: &TenantId,
    request: &TimelineRequest,
) -> Result<bool, QueryError> {
    // A computed report says whether an unknown service exists at all.
    let service = request.selection.service.as_ref();
    let is_known = service.is_none_or(|it| snapshot.services.contains(it));
    let coverage = &snapshot.coverage;
    let covers = coverage.covers(context, tenant, request.window, snapshot.examined_at);
    Ok(is_known && covers.await?)
}

fn rejection(id: &str, error: AcceptError) -> ApiError {
    match error {
        AcceptError::NotFound => not_found(id),
        AcceptError::HasEnded => {
            let message = format!("incident `{id}` has already ended");
            ApiError::new(ErrorCode::Conflict, "INCIDENT_ENDED", message)
        }
    }
}

fn unexpected(response: OwnerResponse) -> ApiError {
    match response {
        OwnerResponse::Unavailable(reason) => unavailable(reason),
        _ => unavailable("another process sent an unexpected response"),
    }
}

fn not_found(id: &str) -> ApiError {
    let message = format!(
        "there is no incident `{id}`; only a reader of one tenant without a label policy can open an incident by its ID"
    );
    ApiError::new(ErrorCode::NotFound, "INCIDENT_NOT_FOUND", message)
}

fn unavailable(reason: impl std::fmt::Display) -> ApiError {
    ApiError::new(
        ErrorCode::Unavailable,
        "INCIDENTS_UNAVAILABLE",
        reason.to_string(),
    )
}
