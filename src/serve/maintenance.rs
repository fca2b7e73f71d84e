//! Starts the background work on stored blocks: compaction, retention, and restores of dropped
//! traces.

use std::sync::Arc;

use takt_follower::ReplicaSelector;
use takt_query::Executor;
use takt_sampling_ops::DroppedTraceRestorer;

use super::records::TenantRecords;
use super::{
    ControlPlaneHandles, ControlPlaneTransport, ServerBuilder, SpanStorage, holders, wiring,
};
use crate::config::ProcessRole;

impl ServerBuilder<'_> {
    /// Starts compaction and retention, if they are enabled. Returns the progress of the planner, if
    /// this process runs one.
    pub(super) fn start_maintenance(
        &mut self,
        control: &ControlPlaneHandles,
        storage: &SpanStorage,
        records: TenantRecords,
    ) -> Option<takt_compact::PlannerProgress> {
        match control.replicas.clone() {
            ControlPlaneTransport::Local(router) => {
                let replicas = ReplicaSelector::new(vec![router]);
                self.start_compaction_and_retention(storage, records, replicas)
            }
            ControlPlaneTransport::Remote(channels) => {
                let replicas = ReplicaSelector::new(channels);
                self.start_compaction_and_retention(storage, records, replicas)
            }
        }
    }

    fn start_compaction_and_retention<S: takt_follower::ControlChannel>(
        &mut self,
        storage: &SpanStorage,
        records: TenantRecords,
        replicas: ReplicaSelector<S>,
    ) -> Option<takt_compact::PlannerProgress> {
        let tasks = &self.stages.pipeline.build;
        let settings = self.settings.compaction?;
        let parts = takt_compact::CompactorContext {
            settings,
            catalogue: storage.catalogue.clone(),
            view: storage.view.clone(),
            placement: storage.placement.clone(),
            leftovers: storage.leftovers.clone(),
            dropped: Some(takt_compact::DroppedTraceStore {
                catalogue: storage.dropped.clone(),
            }),
            holders: holders::all_holders(storage, records.clone()),
            clock: Arc::clone(&self.clock),
            metrics: takt_compact::Metrics::register(&mut self.registry),
            problems: self.problems.clone(),
        };
        let control = takt_compact::JobClient::new(replicas, wiring::node_name(self.settings));
        let is_scheduler = self.settings.target.has(ProcessRole::BackendScheduler);
        let planner = is_scheduler
            .then(|| takt_compact::spawn_planner(parts.clone(), control.clone(), tasks));
        if is_scheduler {
            tasks.spawn_until_stopped("query_log_sorter", records.query_log.run_sorter());
        }
        if self.settings.target.has(ProcessRole::BackendWorker) {
            takt_compact::spawn_worker(parts, control, tasks);
        }
        planner
    }

    /// Creates the component that restores traces that sampling has dropped. Unless the store is read-only, also starts
    /// the tasks that run pending restores and that repair partly kept traces.
    pub(super) fn start_dropped_trace_restorer(
        &mut self,
        storage: &SpanStorage,
        executor: &Executor,
    ) -> DroppedTraceRestorer {
        let lanes = storage.placement.local_lanes().clone();
        let restorer = DroppedTraceRestorer::new(
            executor,
            storage.catalogue.clone(),
            lanes,
            &mut self.registry,
        );
        if !self.settings.storage.read_only {
            let tasks = &self.stages.pipeline.sample;
            tasks.spawn(
                "reviver",
                restorer.clone().run_pending_restores(tasks.clone()),
            );
            let every = self.settings.catalogue.poll;
            let repair = takt_sampling_ops::repair_partly_kept_traces(
                restorer.clone(),
                every,
                tasks.clone(),
            );
            tasks.spawn("mender", repair);
        }
        restorer
    }
}
