//! Reads and updates the query and rules (the *criteria*) of a redaction, which are in the store.
//!
//! A job's errors go into the control log, so they must not quote the criteria.

use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message as _;
use takt_attribute_rules::Rewriter;
use takt_follower::{ControlChannel, ViewHandle};
use takt_model::attribute_rules::AttributeRules;
use takt_model::{CriteriaReference, TenantId, TimeRange, TraceId};
use takt_store::Store;
use takt_wire::takt::control::log::v1 as log;
use takt_wire::takt::control::v1::{LeasedJob, RedactionCriteria};
use uuid::Uuid;

use crate::redaction_criteria::redaction_object_id;
use crate::select::TraceSelector;
use crate::worker::{CompactionWorker, JobError};

pub(super) struct Criteria<'a> {
    store: &'a Store,
    tenant: &'a TenantId,
    /// The ID of the job's object in the store.
    id: Uuid,
    /// `None` if the job itself has the criteria: trace IDs, or a query from an earlier release.
    reference: Option<CriteriaReference>,
    is_dry_run: bool,
    content: RedactionCriteria,
}

impl<'a> Criteria<'a> {
    pub(super) async fn load(
        store: &'a Store,
        tenant: &'a TenantId,
        id: Uuid,
        job: &log::RedactionJob,
    ) -> Result<Self, JobError> {
        let reference = CriteriaReference::parse(&job.query);
        let content = match reference {
            Some(reference) => read_object(store, tenant, reference).await?,
            // Only an earlier attempt can have written an object.
            None => decode_object(store, tenant, id)
                .await?
                .unwrap_or_else(|| RedactionCriteria {
                    query: job.query.clone(),
                    trace_ids: job.trace_ids.clone(),
                    ..RedactionCriteria::default()
                }),
        };
        Ok(Self {
            store,
            tenant,
            id,
            reference,
            is_dry_run: job.dry_run,
            content,
        })
    }

    /// Returns the result of an attempt that finished, but could not tell the control plane.
    pub(super) fn earlier_result(&self) -> Option<&log::JobResult> {
        self.content.result.as_ref()
    }

    pub(super) fn query(&self) -> &str {
        &self.content.query
    }

    /// Returns the traces that the request names, or that earlier attempts have selected.
    pub(super) fn trace_ids(&self) -> BTreeSet<TraceId> {
        let ids = self.content.trace_ids.iter();
        let ids = ids.filter_map(|id| id.as_slice().try_into().ok());
        ids.map(TraceId).collect()
    }

    /// Compiles the query, if there is one.
    pub(super) async fn selector(
        &self,
        window: TimeRange,
    ) -> Result<Option<Arc<TraceSelector>>, JobError> {
        if self.query().is_empty() {
            return Ok(None);
        }
        let selector = TraceSelector::compile(vec![self.query().to_owned()], window).await;
        let selector = selector.map_err(|_quotes_query| {
            let message = "the query is not a valid TraceQL search; try it with `takt query`";
            JobError::Permanent(message.to_owned())
        })?;
        Ok(Some(Arc::new(selector)))
    }

    /// Returns the job's rules as text, or `None` if the job deletes traces.
    pub(super) fn rules(&self) -> Option<&str> {
        let has_rules = self.reference.is_some_and(|it| it.has_rules);
        has_rules.then_some(self.content.rules.as_str())
    }

    /// Returns the rewriter for the job's rules, or `None` if the job deletes traces.
    pub(super) async fn rewriter(
        &self,
        view: &ViewHandle,
    ) -> Result<Option<Arc<Rewriter>>, JobError> {
        let Some(rules) = self.rules() else {
            return Ok(None);
        };
        let (rules, tenant) = (rules.to_owned(), self.tenant.clone());
        let secret = view.load().limits(self.tenant).hash_secret.clone();

        let compile = move || {
            let rules = rules.parse();
            let rules = rules.unwrap_or_else(|_| AttributeRules::unsupported());
            Rewriter::new(&rules, secret.as_ref(), &tenant)
        };
        let rewriter = takt_kit::blocking(compile)
            .await
            .map_err(|why| JobError::Retryable(format!("cannot apply the job's rules: {why}")))?;
        Ok(Some(Arc::new(rewriter)))
    }

    /// Saves the selected traces for later attempts. After some of its blocks were rewritten, a trace
    /// may no longer match the query.
    pub(super) async fn save_trace_ids(&self, traces: &BTreeSet<TraceId>) -> Result<(), JobError> {
        if self.is_dry_run || traces.len() == self.content.trace_ids.len() {
            return Ok(());
        }
        self.save(RedactionCriteria {
            trace_ids: traces.iter().map(|id| id.0.to_vec()).collect(),
            ..self.content.clone()
        })
        .await
    }

    /// Erases the criteria, so that they are gone when the job is reported as done.
    pub(super) async fn replace_with_result(
        &self,
        result: &log::JobResult,
    ) -> Result<(), JobError> {
        self.save(RedactionCriteria {
            result: Some(result.clone()),
            ..RedactionCriteria::default()
        })
        .await
    }

    async fn save(&self, content: RedactionCriteria) -> Result<(), JobError> {
        let encoded = content.encode_to_vec().into();
        let stored = self
            .store
            .put_redaction_criteria(self.tenant, self.id, encoded);
        Ok(stored.await?)
    }
}

/// Returns `None` if the object is missing or cannot be decoded.
async fn decode_object(
    store: &Store,
    tenant: &TenantId,
    id: Uuid,
) -> Result<Option<RedactionCriteria>, JobError> {
    let object = store.read_redaction_criteria(tenant, id).await?;
    let object = object.filter(|bytes| !bytes.is_empty());
    Ok(object.and_then(|bytes| RedactionCriteria::decode(bytes).ok()))
}

async fn read_object(
    store: &Store,
    tenant: &TenantId,
    reference: CriteriaReference,
) -> Result<RedactionCriteria, JobError> {
    let content = decode_object(store, tenant, reference.id).await?;

    // A truncated object can still be decoded.
    let is_complete = |content: &RedactionCriteria| match reference.has_rules {
        _ if content.result.is_some() => true,
        true => !content.rules.is_empty(),
        false => !content.query.is_empty(),
    };
    content.filter(is_complete).ok_or_else(|| {
        JobError::Permanent(format!(
            "the object `@redactions/{tenant}/{}` with the job's query and rules is missing or \
             damaged; submit the redaction again",
            reference.id
        ))
    })
}

impl<S: ControlChannel> CompactionWorker<S> {
    /// Deletes what remains of a completed job's objects, if it is a redaction.
    pub(in crate::worker) async fn delete_criteria(&self, job: &LeasedJob) {
        let store = self.parts.catalogue.store();
        if let Some(id) = redaction_object_id(&job.job, job.payload.as_ref())
            && let Ok(tenant) = TenantId::new(&job.tenant)
            && let Err(error) = store.delete_redaction_criteria(&tenant, id).await
        {
            tracing::warn!(job = job.job, %error, "cannot delete the object of a completed redaction; the compaction planner will delete it");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt as _;

    use super::*;
    use crate::fixture::{Fixture, control};
    use crate::worker::ProgressCounter;
    use crate::worker::redact::tests::{FIRST_ATTEMPT, result_of_retry};

    /// Stores `criteria`, and returns a job that refers to them.
    async fn job_with(
        fixture: &Fixture,
        has_rules: bool,
        criteria: &RedactionCriteria,
    ) -> log::RedactionJob {
        let id = Uuid::nil();
        let store = fixture.parts.catalogue.store();
        let stored =
            store.put_redaction_criteria(&fixture.tenant, id, criteria.encode_to_vec().into());
        stored.await.unwrap();
        log::RedactionJob {
            query: CriteriaReference { id, has_rules }.to_string(),
            ..log::RedactionJob::default()
        }
    }

    async fn run(fixture: &Fixture, job: &log::RedactionJob) -> Result<log::JobResult, JobError> {
        let worker = CompactionWorker::new(fixture.parts.clone(), control());
        let progress = ProgressCounter::default();
        Box::pin(worker.run_redaction(&fixture.tenant, job, FIRST_ATTEMPT, &progress)).await
    }

    #[tokio::test]
    async fn a_later_attempt_uses_the_traces_and_the_result_of_an_earlier_one() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let criteria = RedactionCriteria {
            query: r#"{ name = "already masked" }"#.to_owned(),
            rules: r#"[{"name": "names", "action": "mask", "keys": ["span:name"]}]"#.to_owned(),
            trace_ids: vec![vec![1; 16]],
            result: None,
        };
        let job = job_with(&fixture, true, &criteria).await;

        let result = run(&fixture, &job).await.unwrap();
        assert_eq!((result.traces, result.blocks.len()), (1, 1));

        let store = fixture.parts.catalogue.store();
        let left = Criteria::load(store, &fixture.tenant, Uuid::nil(), &job)
            .await
            .unwrap();
        assert_eq!((left.query(), &*left.content.rules), ("", ""));
        assert_eq!(run(&fixture, &job).await.unwrap(), result);
    }

    #[tokio::test]
    async fn a_retry_counts_the_traces_that_an_earlier_attempt_has_masked() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let criteria = RedactionCriteria {
            rules: r#"[{"name": "names", "action": "mask", "pattern": "kept"}]"#.to_owned(),
            ..RedactionCriteria::default()
        };
        let job = job_with(&fixture, true, &criteria).await;

        let result = Box::pin(result_of_retry(&fixture, &job)).await;

        assert_eq!((result.traces, result.blocks.len()), (1, 1));
    }

    #[test]
    fn patterns_are_compiled_outside_the_async_threads() {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime
            .enable_all()
            .max_blocking_threads(1)
            .build()
            .unwrap();
        runtime.block_on(Box::pin(async {
            let fixture = Fixture::new(Duration::ZERO).await;
            let content = RedactionCriteria {
                query: r#"{ name =~ "kep+t" }"#.to_owned(),
                rules: r#"[{"name": "names", "action": "mask", "pattern": "kep+t"}]"#.to_owned(),
                ..RedactionCriteria::default()
            };
            let job = job_with(&fixture, true, &content).await;
            let (store, view) = (fixture.parts.catalogue.store(), &fixture.parts.view);
            let criteria = Criteria::load(store, &fixture.tenant, Uuid::nil(), &job);
            let criteria = criteria.await.unwrap();

            // Nothing can be compiled while the only blocking thread is busy.
            let (release, released) = tokio::sync::oneshot::channel::<()>();
            let busy = takt_kit::spawn_blocking(move || released.blocking_recv().is_ok());
            assert!(criteria.rewriter(view).now_or_never().is_none());
            assert!(criteria.selector(TimeRange::ALL).now_or_never().is_none());

            release.send(()).unwrap();
            assert!(busy.await.unwrap());
            assert!(criteria.rewriter(view).await.unwrap().is_some());
            assert!(criteria.selector(TimeRange::ALL).await.unwrap().is_some());
        }));
    }

    #[tokio::test]
    async fn a_job_whose_rules_are_lost_deletes_nothing() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let truncated = RedactionCriteria {
            query: "{ true }".to_owned(),
            ..RedactionCriteria::default()
        };
        let job = job_with(&fixture, true, &truncated).await;

        let error = run(&fixture, &job).await.unwrap_err();
        assert!(matches!(error, JobError::Permanent(_)), "{error}");
        assert_eq!(fixture.blocks().await.metas[0].block, fixture.block);
        // The reference can never pass for a query.
        assert!(TraceSelector::new(&[&job.query], TimeRange::ALL).is_err());
    }
}
