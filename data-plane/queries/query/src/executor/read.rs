//! The steps that every caller's read passes: the query log, admission, the timeout and
//! cancellation.

use http::StatusCode;
use takt_model::TenantId;
use takt_query_log::{ReadOutcome, ReadRequest, RunningRead};

use super::context::RequestContext;
use crate::base::error::QueryError;
use crate::base::work::{Deadline, QueryPermit};

/// A read that is listed as running, and logged when it ends. If it is dropped before
/// [`finish`](Self::finish), its caller has disconnected.
#[derive(Debug)]
pub struct TrackedRead {
    context: RequestContext,
    tenants: Vec<TenantId>,
    record: RunningRead,
    deadline: Deadline,
    permit: Option<QueryPermit>,
}

impl TrackedRead {
    /// Records that the caller of `context` has begun to read `tenants`, which must not be empty.
    #[must_use]
    pub fn begin(context: &RequestContext, tenants: Vec<TenantId>, request: ReadRequest) -> Self {
        let recorder = context.executor().recorder();
        let record = recorder.begin(context.reader(), context.api(), &tenants, request);
        Self {
            context: context.clone().with_byte_counter(record.byte_counter()),
            tenants,
            record,
            deadline: Deadline::NONE,
            permit: None,
        }
    }

    /// Returns the context for the work, which counts the bytes of this read.
    #[must_use]
    pub fn context(&self) -> &RequestContext {
        &self.context
    }

    #[must_use]
    pub fn tenants(&self) -> &[TenantId] {
        &self.tenants
    }

    /// Counts the read toward the limit on its first tenant's queries, and starts `api_timeout`.
    ///
    /// # Errors
    /// When the tenant or the caller already runs too many queries.
    pub fn admit(&mut self) -> Result<(), QueryError> {
        let permit = self.context.admit_query(&self.tenants[0]);
        self.permit = Some(self.check(permit)?);
        self.deadline = Deadline::after(self.context.settings().api_timeout);
        Ok(())
    }

    /// Runs one step of the read. If the read times out or is cancelled, this drops `work`, which
    /// stops its jobs in all processes.
    ///
    /// # Errors
    /// An error ends the read.
    pub async fn run<T>(
        &self,
        work: impl Future<Output = Result<T, QueryError>>,
    ) -> Result<T, QueryError> {
        let result = tokio::select! {
            biased;
            () = self.record.cancelled() => Err(QueryError::CancelledByAuditor(self.record.id())),
            result = self.deadline.run(work) => result,
        };
        self.check(result)
    }

    /// Ends the read if `result` is an error.
    ///
    /// # Errors
    /// Returns `result` unchanged.
    pub fn check<T>(&self, result: Result<T, QueryError>) -> Result<T, QueryError> {
        result.inspect_err(|error| self.record.finish(outcome_of(error), &error.to_string()))
    }

    /// Ends the read with the outcome of `result`.
    ///
    /// # Errors
    /// Returns `result` unchanged.
    pub fn finish<T>(&self, result: Result<T, QueryError>) -> Result<T, QueryError> {
        self.check(result)
            .inspect(|_| self.record.finish(ReadOutcome::Succeeded, ""))
    }

    /// Ends the read as failed, for a failure that is not a [`QueryError`].
    pub fn fail(&self, message: &str) {
        self.record.finish(ReadOutcome::Failed, message);
    }
}

fn outcome_of(error: &QueryError) -> ReadOutcome {
    match (error, error.status()) {
        (QueryError::TimedOut, _) => ReadOutcome::TimedOut,
        (QueryError::Cancelled, _) => ReadOutcome::Disconnected,
        (QueryError::CancelledByAuditor(_), _) => ReadOutcome::Cancelled,
        (_, StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND) => ReadOutcome::Invalid,
        (_, status) if status.is_client_error() => ReadOutcome::Rejected,
        _ => ReadOutcome::Failed,
    }
}
