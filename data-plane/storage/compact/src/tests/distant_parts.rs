//! The index job reports a tenant whose traces have distant parts that the split hints have missed.

use takt_wire::takt::control::log::v1::IndexJob;
use takt_wire::takt::control::log::v1::job_payload::Kind;

use super::{HOUR, Tenant, spans};
use crate::fixture::control;
use crate::worker::CompactionWorker;

#[tokio::test]
async fn a_missed_distant_part_is_a_problem_for_two_days() {
    // The hints find a child without its parent, but not a second root.
    for (distant_span, is_missed) in [(2, false), (0, true)] {
        let (tenant, dir) = (Tenant::new(), tempfile::tempdir().unwrap());
        tenant.put_indexed(0, &spans(0..400, 1)).await;
        tenant.put_indexed(50, &spans(0..1, distant_span)).await;
        tenant.clock.advance(25 * HOUR);
        let context = tenant.context(dir.path().to_owned());
        let problems = context.problems.clone();
        let worker = CompactionWorker::new(context, control());
        let run_job = || worker.run_job_without_lease(&tenant.id, Kind::Index(IndexJob {}));

        Box::pin(run_job()).await;
        assert!(tenant.checked().await.is_complete());
        let reported = problems.local_problems();
        assert_eq!(reported.len(), usize::from(is_missed), "{reported:?}");
        for problem in reported {
            assert!(problem.detail.contains(tenant.id.as_str()), "{problem:?}");
        }

        tenant.clock.advance(49 * HOUR);
        Box::pin(run_job()).await;
        assert_eq!(problems.local_problems(), []);
    }
}
