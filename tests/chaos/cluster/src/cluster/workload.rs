//! Clients that send commands through all nodes, and retry each until its outcome is known.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::control::log::v1 as log;
use takt_control_wire::takt::control::v1 as node;
use tonic::{Response, Status};
use uuid::Uuid;

use super::client::{CallFailure, NodeClient};
use super::history::{OperationKind, OperationResult};
use super::world::World;
use crate::random::Random;

/// Number of tenants that all clients change.
pub(super) const SHARED: u64 = 3;
/// Maximum time for which a client retries a command.
const TIMEOUT: Duration = Duration::from_secs(120);
const LEASE_MILLISECONDS: u64 = 3_000;

/// One client, with a tenant of its own beside those it shares.
#[derive(Debug)]
pub(super) struct WorkloadClient {
    world: Arc<World>,
    random: Random,
    own: String,
    numbers: u64,
    /// The nodes to send requests to. Empty means any current member.
    nodes: Vec<u64>,
    expected: ExpectedState,
}

/// The acknowledged state that only this client changes, and that the cluster must therefore have at the end.
#[derive(Debug, Default, Clone)]
pub(super) struct ExpectedState {
    pub(super) tenant: String,
    pub(super) display_name: String,
    pub(super) used: u64,
    /// The job that each fencing token was issued for.
    pub(super) fences: BTreeMap<u64, String>,
}

pub(super) fn shared_tenant(number: u64) -> String {
    format!("shared-{number}")
}

impl WorkloadClient {
    pub(super) fn new(world: Arc<World>, name: &str, random: Random) -> Self {
        Self {
            world,
            random,
            own: format!("own-{name}"),
            numbers: 0,
            nodes: Vec::new(),
            expected: ExpectedState::default(),
        }
    }

    /// Asks these nodes only.
    pub(super) fn with_nodes(mut self, nodes: &[u64]) -> Self {
        self.nodes = nodes.to_vec();
        self
    }

    fn pick_node_client(&mut self) -> NodeClient {
        let node = self.random.pick(&self.nodes);
        let node = node.unwrap_or_else(|| self.world.random_member(&mut self.random));
        self.world.client(node).clone()
    }

    /// Runs random operations until the clients are stopped, and returns the expected state.
    ///
    /// # Errors
    /// Fails if a command times out or two jobs get the same fencing token.
    pub(super) async fn run(mut self) -> anyhow::Result<ExpectedState> {
        let own = self.own.clone();
        self.create_tenant(&own).await?;
        while !self.world.are_clients_stopped() {
            self.run_random_operation().await?;
            let pause = self
                .random
                .between(Duration::ZERO, Duration::from_millis(40));
            tokio::time::sleep(pause).await;
        }
        self.expected.tenant = own;
        Ok(self.expected)
    }

    async fn run_random_operation(&mut self) -> anyhow::Result<()> {
        match self.random.below(20) {
            0..5 => self.rename_tenant().await,
            5..9 => self.update_shared_tenant().await,
            9..12 => self.read_tenant().await,
            12..14 => self.set_rate_limit().await,
            14 => {
                let number = self.next_number();
                let tenant = format!("{}-{number}", self.own);
                self.create_tenant(&tenant).await
            }
            15..17 => self.run_job().await,
            17..19 => self.post_usage().await,
            _ => self.post_adjustment().await,
        }
    }

    fn next_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    fn random_id(&mut self) -> Uuid {
        let halves = [self.random.next(), self.random.next()];
        Uuid::from_u64_pair(halves[0], halves[1])
    }

    /// Retries a command on random nodes until its outcome is known, and records it. Returns `None` if it is rejected.
    async fn send_until_answered<T>(
        &mut self,
        tenant: Option<&str>,
        if_match: Option<u64>,
        send: impl AsyncFn(NodeClient, String) -> Result<Response<T>, Status>,
        heard: impl Fn(&T) -> OperationResult,
    ) -> anyhow::Result<Option<T>> {
        let id = self.random_id();
        let number = self.world.history.record_call(OperationKind::Command {
            id,
            tenant: tenant.map(str::to_owned),
            if_match,
        });
        let asked = tokio::time::timeout(TIMEOUT, async {
            loop {
                let client = self.pick_node_client();
                self.world.history.count_attempt();
                match send(client, id.to_string()).await {
                    Ok(answer) => return Ok(answer.into_inner()),
                    Err(status) => match CallFailure::from(&status) {
                        CallFailure::Rejected(reason) => return Err(reason),
                        CallFailure::Unknown => {}
                    },
                }
                let pause = self
                    .random
                    .between(Duration::from_millis(10), Duration::from_millis(100));
                tokio::time::sleep(pause).await;
            }
        });
        let answer = asked
            .await
            .with_context(|| format!("nobody answered command {id} for {TIMEOUT:?}"))?;
        match answer {
            Ok(answer) => {
                self.world.history.record_result(number, heard(&answer));
                Ok(Some(answer))
            }
            Err(reason) => {
                self.world
                    .history
                    .record_result(number, OperationResult::Rejected(reason));
                Ok(None)
            }
        }
    }

    pub(super) async fn create_tenant(&mut self, tenant: &str) -> anyhow::Result<()> {
        self.send_until_answered(
            Some(tenant),
            None,
            async |client: NodeClient, id| {
                let request = wire::CreateTenantRequest {
                    change: change_options(id, None),
                    tenant: tenant.to_owned(),
                    ..wire::CreateTenantRequest::default()
                };
                client.tenants().create_tenant(request).await
            },
            |answer| done_result(answer.outcome.as_ref()),
        )
        .await?;
        Ok(())
    }

    async fn update_tenant(
        &mut self,
        tenant: &str,
        name: &str,
        if_match: Option<u64>,
    ) -> anyhow::Result<bool> {
        let answer = self
            .send_until_answered(
                Some(tenant),
                if_match,
                async |client: NodeClient, id| {
                    let request = wire::UpdateTenantRequest {
                        change: change_options(id, if_match),
                        tenant: tenant.to_owned(),
                        display_name: Some(name.to_owned()),
                        ..wire::UpdateTenantRequest::default()
                    };
                    client.tenants().update_tenant(request).await
                },
                |answer| done_result(answer.outcome.as_ref()),
            )
            .await?;
        Ok(answer.is_some())
    }

    async fn rename_tenant(&mut self) -> anyhow::Result<()> {
        let (own, name) = (self.own.clone(), self.next_number().to_string());
        if self.update_tenant(&own, &name, None).await? {
            self.expected.display_name = name;
        }
        Ok(())
    }

    /// Reads a shared tenant's version, and updates the tenant on condition that the version is unchanged.
    async fn update_shared_tenant(&mut self) -> anyhow::Result<()> {
        let tenant = shared_tenant(self.random.below(SHARED));
        let Some(version) = self.fetch_version(&tenant).await else {
            return Ok(());
        };
        let number = self.next_number();
        let name = format!("{} {number}", self.own);
        self.update_tenant(&tenant, &name, Some(version)).await?;
        Ok(())
    }

    async fn read_tenant(&mut self) -> anyhow::Result<()> {
        let tenant = match self.random.below(SHARED + 1) {
            SHARED => self.own.clone(),
            number => shared_tenant(number),
        };
        let _unanswered = self.fetch_version(&tenant).await;
        Ok(())
    }

    /// Reads a tenant's version from a random node. Returns `None` if the request fails.
    async fn fetch_version(&mut self, tenant: &str) -> Option<u64> {
        let number = self.world.history.record_call(OperationKind::Read {
            tenant: tenant.to_owned(),
        });
        let client = self.pick_node_client();
        let request = wire::GetTenantRequest {
            tenant: tenant.to_owned(),
        };
        let answer = client.tenants().get_tenant(request).await.ok()?;
        let version = answer.into_inner().tenant?.version;
        self.world
            .history
            .record_result(number, OperationResult::Version(version));
        Some(version)
    }

    async fn set_rate_limit(&mut self) -> anyhow::Result<()> {
        let scope = wire::Scope {
            scope: Some(wire::scope::Scope::Tenant(self.own.clone())),
        };
        let limit = 1_000_000 + self.next_number();
        self.send_until_answered(
            None,
            None,
            async |client: NodeClient, id| {
                let set = [("ingestion.rate_limit_bytes".to_owned(), limit.to_string())];
                let request = wire::ChangeOverridesRequest {
                    change: change_options(id, None),
                    scope: Some(scope.clone()),
                    set: set.into(),
                    clear: Vec::new(),
                };
                client.overrides().change_overrides(request).await
            },
            |answer| done_result(answer.outcome.as_ref()),
        )
        .await?;
        Ok(())
    }

    /// Creates a job, then leases a job and tries to complete it.
    async fn run_job(&mut self) -> anyhow::Result<()> {
        let blocks = vec![
            self.random_id().into_bytes().into(),
            self.random_id().into_bytes().into(),
        ];
        let tenant = self.own.clone();
        self.send_until_answered(
            None,
            None,
            async |client: NodeClient, id| {
                let blocks = blocks.clone();
                let compaction = log::job_payload::Kind::Compaction(log::CompactionJob {
                    blocks,
                    ..log::CompactionJob::default()
                });
                let job = wire::JobDraft {
                    tenant: tenant.clone(),
                    payload: Some(log::JobPayload {
                        kind: Some(compaction),
                    }),
                    ..wire::JobDraft::default()
                };
                let request = wire::CreateJobsRequest {
                    change: change_options(id, None),
                    jobs: vec![job],
                };
                client.jobs().create_jobs(request).await
            },
            |answer| done_result(answer.outcome.as_ref()),
        )
        .await?;
        for leased in self.lease_jobs().await? {
            let fenced = self
                .expected
                .fences
                .insert(leased.fence, leased.job.clone());
            ensure!(
                fenced.is_none_or(|job| job == leased.job),
                "two jobs have the fencing token {}",
                leased.fence
            );
            self.complete_job(&leased).await?;
        }
        Ok(())
    }

    async fn lease_jobs(&mut self) -> anyhow::Result<Vec<node::LeasedJob>> {
        let worker = self.own.clone();
        let answer = self
            .send_until_answered(
                None,
                None,
                async |client: NodeClient, id| {
                    let request = node::LeaseJobsRequest {
                        command_id: id,
                        worker: worker.clone(),
                        kinds: Vec::new(),
                        count: 1,
                        ttl_milliseconds: LEASE_MILLISECONDS,
                    };
                    client.worker().lease_jobs(request).await
                },
                // An empty list may also mean that an earlier attempt leased a job and its response was lost.
                |answer| match answer.jobs.is_empty() {
                    true => OperationResult::Indeterminate,
                    false => OperationResult::Done(None),
                },
            )
            .await?;
        Ok(answer.map(|answer| answer.jobs).unwrap_or_default())
    }

    async fn complete_job(&mut self, leased: &node::LeasedJob) -> anyhow::Result<()> {
        self.send_until_answered(
            None,
            None,
            async |client: NodeClient, id| {
                let request = node::CompleteJobRequest {
                    command_id: id,
                    job: leased.job.clone(),
                    fence: leased.fence,
                    result: Some(log::JobResult::default()),
                };
                client.worker().complete_job(request).await
            },
            |_| OperationResult::Done(None),
        )
        .await?;
        Ok(())
    }

    /// Reports a usage range that starts where the previous one ended.
    async fn post_usage(&mut self) -> anyhow::Result<()> {
        let (tenant, from) = (self.own.clone(), self.expected.used);
        let quantity = 1 + self.random.below(1000);
        let used_at = self.world.started_at();
        let posted = self
            .send_until_answered(
                None,
                None,
                async |client: NodeClient, id| {
                    let range = node::UsageRange {
                        tenant: tenant.clone(),
                        dimension: "received_bytes".into(),
                        from,
                        to: from + quantity,
                        quantity,
                        used_at,
                        last_used_at: None,
                        labels: [].into(),
                    };
                    let request = node::PostUsageRequest {
                        command_id: id,
                        source: tenant.clone(),
                        epoch: 1,
                        ranges: vec![range],
                    };
                    client.usage().post_usage(request).await
                },
                |answer| OperationResult::Done(Some(answer.revision)),
            )
            .await?;
        if posted.is_some() {
            self.expected.used += quantity;
        }
        Ok(())
    }

    /// Moves money from one account to another.
    async fn post_adjustment(&mut self) -> anyhow::Result<()> {
        let tenant = self.own.clone();
        let amount = 1 + i64::try_from(self.random.below(1_000_000))?;
        self.send_until_answered(
            None,
            None,
            async |client: NodeClient, id| {
                let line = |account: log::LedgerAccount, amount| log::EntryLine {
                    account: account.into(),
                    currency: "EUR".into(),
                    amount,
                    ..log::EntryLine::default()
                };
                let request = wire::PostAdjustmentRequest {
                    change: change_options(id, None),
                    tenant: tenant.clone(),
                    lines: vec![
                        line(log::LedgerAccount::Receivable, amount),
                        line(log::LedgerAccount::Tax, -amount),
                    ],
                    memo: "chaos".into(),
                };
                client.ledger().post_adjustment(request).await
            },
            |answer| done_result(answer.outcome.as_ref()),
        )
        .await?;
        Ok(())
    }
}

fn change_options(command_id: String, if_match: Option<u64>) -> Option<wire::Change> {
    Some(wire::Change {
        command_id,
        dry_run: false,
        if_match,
    })
}

fn done_result(outcome: Option<&wire::Outcome>) -> OperationResult {
    OperationResult::Done(outcome.map(|outcome| outcome.revision))
}
