//! Starts the control plane in this process, or connects to a remote one.

use std::sync::Arc;

use anyhow::Result;
use object_store::path::Path;
use takt_reconcile::budgets::Budgets;
use takt_reconcile::installation;
use takt_server::auth::{Guard, HttpKeys};

use super::{Admin, Control, Nodes, Server, auth, nodes, wire};

impl Server<'_> {
    pub(super) async fn control(
        &mut self,
        log: takt_log::Settings,
        cluster_backup: Option<Path>,
    ) -> Result<(Control, takt_log::Handle)> {
        let (settings, tasks) = (self.settings, &self.stages.control);
        let clock = || Arc::clone(&self.clock);
        let parts = takt_log::Parts {
            dial: Arc::clone(&self.dial),
            archive: nodes::archive(settings.control.audit_archive.as_deref())?,
            problems: self.problems.clone(),
            ..takt_log::Parts::new(clock())
        };
        let log = takt_log::open(log, parts, tasks, &mut self.registry).await?;
        let replica = installation::Control::Replica {
            log: log.clone(),
            cluster_backup,
        };
        self.stores.monitor(replica, &self.stages.cluster).await;
        let registry = &mut self.registry;
        let views = takt_views::Settings::default();
        let views = takt_views::Views::start(log.clone(), views, tasks, registry).await?;
        let settled = settings.control.reconciler;
        let (reconciler, presence, _) =
            takt_reconcile::Reconciler::new(settled, log.clone(), clock(), registry);
        tasks.spawn("reconciler", reconciler.run(tasks.clone()));
        if let Some(budgets) = settings.control.budgets.clone() {
            let base = settings.overrides.clone();
            let budgets = Budgets::new(budgets, log.clone(), clock(), base)?;
            tasks.spawn("budgets", budgets.run(tasks.clone()));
        }
        let tls = settings.server.tls.as_ref();
        let asked = tls.is_some_and(|tls| tls.client_authority.is_some());
        let auth = auth::settings(&settings.control.auth, asked)?;
        let keys = Arc::new(HttpKeys::new()?);
        let api = &self.stages.api;
        let guard = Guard::start(auth, keys, log.clone(), clock(), api, registry).await?;
        let admin =
            takt_server::Services::new(log.clone(), views, clock(), settings.overrides.clone())
                .checking(|query| {
                    takt_traceql::parse_search(query)
                        .map(drop)
                        .map_err(|error| error.to_string())
                })
                .checking_policies(takt_sampling::check)
                .with_presence(presence)
                .with_problems(self.problems.clone())
                .with_default_block_format(settings.default_block_format)
                .with_read_only(settings.storage.read_only)
                .with_retention_preview(super::retention_preview::new(
                    self.stores.kept.clone(),
                    settings,
                    clock(),
                ))
                .with_cells(
                    settings.routing.name.clone(),
                    settings.routing.others.keys().cloned(),
                )
                .trusting(settings.control.trust.clone())
                .named(&settings.control.cluster_name)
                .multitenant(settings.multitenancy.enabled)
                .counting(registry);
        let follower = wire::follower(settings, self.started);
        let sources = vec![admin.control()];
        let replicas = Nodes::Here(admin.within(wire::node(settings)));
        let following = takt_follower::follow(follower, sources, clock(), tasks, registry)?;
        let admin = Some(Admin {
            services: admin,
            guard,
            following: following.clone(),
        });
        let control = Control {
            admin,
            following,
            replicas,
        };
        Ok((control, log))
    }

    /// Follows the control plane of other processes.
    pub(super) async fn control_elsewhere(&mut self) -> Result<Control> {
        let (settings, tasks) = (self.settings, &self.stages.control);
        let sources = wire::replicas(&settings.control.addresses, &*self.dial)?;
        let replicas = Nodes::Elsewhere(sources.clone());
        let clock = Arc::clone(&self.clock);
        let follower = wire::follower(settings, self.started);
        let registry = &mut self.registry;
        let following = takt_follower::follow(follower, sources, clock, tasks, registry)?;
        let view = following.view().clone();
        let identity = move || {
            let view = view.load();
            Some((view.installation()?, view.revision))
        };
        let control = installation::Control::View(Box::new(identity));
        self.stores.monitor(control, &self.stages.cluster).await;
        Ok(Control {
            admin: None,
            following,
            replicas,
        })
    }
}
