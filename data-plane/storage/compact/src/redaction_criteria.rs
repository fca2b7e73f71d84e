//! Deletes the objects with the query, rules and ledger of a redaction that no job needs any more.
//!
//! Workers and the control plane delete them when a job ends. This cleanup covers crashes, rejected
//! requests, and failed jobs that have left the history.

use std::collections::BTreeMap;
use std::time::Duration;

use takt_model::{CriteriaReference, UnixNano};
use takt_store::Store;
use takt_wire::takt::admin::v1::{Job, JobState};
use takt_wire::takt::control::log::v1::job_payload::Kind;
use takt_wire::takt::control::log::v1::{JobPayload, RedactionJob};
use uuid::Uuid;

/// How much later than its object a job can appear in the control log, including clock skew.
const MAX_JOB_DELAY: Duration = Duration::from_hours(1);

/// Returns the ID of the objects of a redaction whose job has the ID `job`.
pub(crate) fn object_id(job: &str, redaction: &RedactionJob) -> Uuid {
    match CriteriaReference::parse(&redaction.query) {
        Some(reference) => reference.id,
        None => Uuid::new_v5(&Uuid::NAMESPACE_OID, job.as_bytes()),
    }
}

/// Returns the ID of a job's objects, if it is a redaction.
pub(crate) fn redaction_object_id(job: &str, payload: Option<&JobPayload>) -> Option<Uuid> {
    let Kind::Redaction(redaction) = payload?.kind.as_ref()? else {
        return None;
    };
    Some(object_id(job, redaction))
}

/// Returns the state of each redaction, by the ID of its objects.
pub(crate) fn job_states(jobs: impl Iterator<Item = Job>) -> BTreeMap<Uuid, JobState> {
    let entry = |job: Job| {
        Some((
            redaction_object_id(&job.job, job.payload.as_ref())?,
            job.state(),
        ))
    };
    jobs.filter_map(entry).collect()
}

/// Deletes the criteria that no job can use. `jobs` are those that the control log had at
/// `log_time`.
pub(crate) async fn delete_unused(
    store: &Store,
    jobs: &BTreeMap<Uuid, JobState>,
    log_time: UnixNano,
) -> Result<(), takt_store::Error> {
    for object in store.list_redaction_criteria().await? {
        let is_unused = match jobs.get(&object.id) {
            Some(state) => matches!(state, JobState::Done | JobState::Cancelled),
            None => log_time.since(object.modified) > MAX_JOB_DELAY,
        };
        if is_unused {
            store
                .delete_redaction_criteria(&object.tenant, object.id)
                .await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use takt_kit::{Clock as _, SystemClock};

    use super::*;
    use crate::fixture::Fixture;

    #[tokio::test]
    async fn criteria_stay_while_a_job_can_run_or_may_still_appear() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let store = fixture.parts.catalogue.store();
        let ids = [0, 1, 2, 3, 4].map(Uuid::from_u128);
        for id in ids {
            let stored = store.put_redaction_criteria(&fixture.tenant, id, "query".into());
            stored.await.unwrap();
        }
        let states = [
            JobState::Waiting,
            JobState::Poisoned,
            JobState::Done,
            JobState::Cancelled,
        ];
        let jobs = ids.into_iter().zip(states).collect();

        let remaining_at = async |log_time| {
            delete_unused(store, &jobs, log_time).await.unwrap();
            let listed = store.list_redaction_criteria().await.unwrap();
            let mut remaining = Vec::from_iter(listed.iter().map(|it| it.id.as_u128()));
            remaining.sort_unstable();
            remaining
        };
        let now = SystemClock.now();
        assert_eq!(remaining_at(now).await, [0, 1, 4]);
        assert_eq!(remaining_at(now.plus(2 * MAX_JOB_DELAY)).await, [0, 1]);
    }
}
