//! Test fixture: a control plane with a single voter, and its services.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::registry::Registry;
use takt_control_wire::takt::admin::v1 as admin;
use takt_control_wire::takt::admin::v1::resource_service_client::ResourceServiceClient;
use takt_control_wire::takt::control::v1 as wire;
use takt_control_wire::takt::control::v1::control_service_client::ControlServiceClient;
use takt_control_wire::takt::control::v1::subscribe_request::Said;
use takt_domain::{Command, CommandId, tenants};
use takt_kit::{ManualClock, Tasks};
use takt_log::{LogDependencies, LogHandle, Proposal};
use takt_model::{Limits, TenantId, UnixNano};
use takt_server::ControlServices;
use takt_server::auth::AuthGuard;
use takt_views::Views;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use tonic_types::StatusExt as _;
use uuid::Uuid;

pub(crate) const NOW: UnixNano = UnixNano(1_700_000_000_000_000_000);

pub(crate) struct Fixture {
    pub(crate) log: LogHandle,
    pub(crate) clock: Arc<ManualClock>,
    views: Views,
    pub(crate) services: ControlServices,
    pub(crate) guard: AuthGuard,
    tasks: Tasks,
    _dir: tempfile::TempDir,
}

pub(crate) type Told = Streaming<wire::SubscribeResponse>;

impl Fixture {
    pub(crate) async fn new() -> Self {
        Box::pin(Self::with_log_settings(|_| {})).await
    }

    pub(crate) async fn with_log_settings(adjust: fn(&mut takt_log::Settings)) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let tasks = Tasks::default();
        let clock = Arc::new(ManualClock::new(NOW));
        let mut registry = Registry::default();
        let mut settings = takt_log::Settings::new(dir.path().into());
        adjust(&mut settings);
        let log = takt_log::open(
            settings,
            LogDependencies::new(clock.clone()),
            &tasks,
            &mut registry,
        )
        .await
        .unwrap();
        let settings = takt_views::Settings::default();
        let views = Views::start(log.clone(), settings, &tasks, &mut registry)
            .await
            .unwrap();
        let guard = AuthGuard::with_anonymous_admin(log.clone(), clock.clone(), &tasks)
            .await
            .unwrap();
        Self {
            services: ControlServices::new(
                log.clone(),
                views.clone(),
                clock.clone(),
                Limits::default(),
            ),
            log,
            clock,
            views,
            guard,
            tasks,
            _dir: dir,
        }
    }

    /// Subscribes as a node that never sends a heartbeat.
    pub(crate) async fn subscribe(&self, begin: wire::Begin) -> Result<Told, Status> {
        Ok(self.say([Said::Begin(begin)]).await?.0)
    }

    pub(crate) async fn say(
        &self,
        said: impl IntoIterator<Item = Said>,
    ) -> Result<(Told, mpsc::Sender<wire::SubscribeRequest>), Status> {
        let (say, stream) = mpsc::channel(8);
        for said in said {
            let request = wire::SubscribeRequest { said: Some(said) };
            say.send(request).await.unwrap();
        }
        let mut client = ControlServiceClient::new(self.services.subscription_service());
        let told = client.subscribe(ReceiverStream::new(stream)).await?;
        Ok((told.into_inner(), say))
    }

    pub(crate) async fn change(&self, number: u64, command: tenants::Command) {
        let proposal = Proposal {
            id: CommandId(Uuid::from_u128(u128::from(number))),
            actor: "test".into(),
            fingerprint: None,
            command: Command::Tenant(command),
            dry_run: false,
        };
        let answer = self.log.propose(proposal).await.unwrap();
        self.views.wait_for_revision(answer.revision).await.unwrap();
    }

    /// Reads all pages of a history request, and returns the revisions of their entries.
    pub(crate) async fn history(&self, mut request: admin::ListHistoryRequest) -> Vec<u64> {
        let mut resources = ResourceServiceClient::new(self.services.routes(&self.guard));
        let mut found = Vec::new();
        loop {
            let page = resources.list_history(request.clone()).await.unwrap();
            let page = page.into_inner();
            assert!(page.entries.len() <= 4);
            found.extend(page.entries.iter().map(|entry| entry.revision));
            if page.next_page_token.is_empty() {
                return found;
            }
            request.page_token = page.next_page_token;
        }
    }

    pub(crate) async fn stop(self) {
        drop((self.log, self.services, self.guard));
        self.tasks.stop();
        assert_eq!(self.tasks.drain(Duration::from_secs(10)).await, [""; 0]);
    }
}

pub(crate) fn refused(status: Status, reason: &str) {
    let details = status.get_error_details();
    let found = details.error_info().map(|info| info.reason.as_str());
    assert_eq!(found, Some(reason), "{status:?}");
}

pub(crate) fn create(tenant: &str) -> tenants::Command {
    tenants::Command::create(TenantId::new(tenant).unwrap())
}

pub(crate) fn rename(tenant: &str, display_name: &str) -> tenants::Command {
    tenants::Command::Update {
        tenant: TenantId::new(tenant).unwrap(),
        change: tenants::TenantFieldChanges {
            display_name: Some(display_name.to_owned()),
            ..tenants::TenantFieldChanges::default()
        },
        clear_labels: BTreeSet::new(),
        if_match: None,
    }
}
