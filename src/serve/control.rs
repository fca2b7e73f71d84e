//! Starts the control plane in this process, or connects to a remote one.

use std::sync::Arc;

use anyhow::Result;
use object_store::path::Path;
use takt_reconcile::budgets::BudgetNotifier;
use takt_reconcile::installation;
use takt_server::auth::{AuthGuard, HttpIssuerClient};

use super::{
    ControlPlaneHandles, ControlPlaneTransport, LocalControlPlane, ServerBuilder, auth, nodes,
    wiring,
};

impl ServerBuilder<'_> {
    async fn open_control_log(&mut self, log: takt_log::Settings) -> Result<takt_log::LogHandle> {
        let settings = self.settings;
        let parts = takt_log::LogDependencies {
            dial: Arc::clone(&self.dial),
            archive: nodes::open_audit_archive(settings.control.audit_archive.as_deref())?,
            problems: self.problems.clone(),
            configured_rules: settings.overrides.attribute_rules.to_vec(),
            ..takt_log::LogDependencies::new(Arc::clone(&self.clock))
        };
        Ok(takt_log::open(log, parts, &self.stages.control, &mut self.registry).await?)
    }

    pub(super) async fn start_control_plane(
        &mut self,
        log: takt_log::Settings,
        cluster_backup: Option<Path>,
    ) -> Result<(ControlPlaneHandles, takt_log::LogHandle)> {
        let log = self.open_control_log(log).await?;
        let (settings, tasks) = (self.settings, &self.stages.control);
        let clock = || Arc::clone(&self.clock);
        // The first view must already contain the ID.
        log.record_cluster_id().await;
        let registry = &mut self.registry;
        let views = takt_views::Settings::default();
        let views = takt_views::Views::start(log.clone(), views, tasks, registry).await?;
        let settled = settings.control.reconciler;
        let (reconciler, presence, _) =
            takt_reconcile::Reconciler::new(settled, log.clone(), clock(), registry);
        tasks.spawn("reconciler", reconciler.run(tasks.clone()));
        if let Some(budgets) = settings.control.budgets.clone() {
            let base = settings.overrides.clone();
            let budgets = BudgetNotifier::new(budgets, log.clone(), clock(), base)?;
            tasks.spawn("budgets", budgets.run(settings.report_every, tasks.clone()));
        }
        let auth =
            auth::build_auth_settings(settings, &self.reloader, self.stores.freshness.clone())?;
        let keys = Arc::new(HttpIssuerClient::new()?);
        let api = &self.stages.api;
        let guard = AuthGuard::start(auth, keys, log.clone(), clock(), api, registry).await?;
        let overrides = settings.overrides.clone();
        let admin = takt_server::ControlServices::new(log.clone(), views, clock(), overrides)
            .with_query_validator(|query| {
                takt_traceql::parse_search(query)
                    .map(drop)
                    .map_err(|error| error.to_string())
            })
            .with_policy_validator(takt_sampling::check_policy)
            .with_heartbeat_tracker(presence)
            .with_problem_registry(self.problems.clone())
            .with_default_block_format(settings.default_block_format)
            .with_read_only(settings.storage.read_only)
            .with_retention_preview(super::retention_preview::build_preview(
                self.stores.kept.clone(),
                settings,
                clock(),
            ))
            .with_redaction_criteria(Arc::new(super::redaction_criteria::CriteriaObjects(
                self.stores.kept.store().clone(),
            )))
            .with_cells(
                settings.routing.name.clone(),
                settings.routing.others.keys().cloned(),
            )
            .with_licence_trust_anchors(settings.control.trust.clone())
            .with_installation_name(&settings.control.cluster_name)
            .with_multitenancy(settings.multitenancy.enabled)
            .with_metrics(registry);
        let follower = wiring::follower_settings(settings, self.started);
        let sources = vec![admin.subscription_service()];
        let replicas =
            ControlPlaneTransport::Local(admin.in_process_router(wiring::node_name(settings)));
        let following = takt_follower::start_follower(follower, sources, clock(), tasks, registry)?;
        self.stores.set_saved_view(following.saved_revision());
        let admin = Some(LocalControlPlane {
            log: log.clone(),
            services: admin,
            guard,
            following: following.clone(),
        });
        let control = ControlPlaneHandles {
            admin,
            following,
            replicas,
        };
        let replica = installation::ControlStateSource::Replica {
            log: log.clone(),
            cluster_backup,
        };
        Box::pin(
            self.stores
                .start_ownership_monitor(replica, &self.stages.cluster),
        )
        .await;
        Ok((control, log))
    }

    /// Connects to a remote control plane, and starts the follower that copies its settings into this process's view.
    pub(super) async fn connect_control_plane(&mut self) -> Result<ControlPlaneHandles> {
        let (settings, tasks) = (self.settings, &self.stages.control);
        let sources = wiring::control_channels(&settings.control.addresses, &*self.dial)?;
        let replicas = ControlPlaneTransport::Remote(sources.clone());
        let clock = Arc::clone(&self.clock);
        let follower = wiring::follower_settings(settings, self.started);
        let registry = &mut self.registry;
        let following = takt_follower::start_follower(follower, sources, clock, tasks, registry)?;
        let view = following.view().clone();
        let identity = move || {
            let view = view.load();
            Some((view.installation_id()?, view.revision))
        };
        let control = installation::ControlStateSource::View(Box::new(identity));
        self.stores
            .start_ownership_monitor(control, &self.stages.cluster)
            .await;
        Ok(ControlPlaneHandles {
            admin: None,
            following,
            replicas,
        })
    }
}
