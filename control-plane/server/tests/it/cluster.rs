//! Tests with three nodes on an in-memory network and a paused clock. Whichever node receives a change, the leader executes it.
#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests stop at the first surprise"
)]

mod levels;

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use prometheus_client::registry::Registry;
use takt_control_wire::levels::{LevelMark, MARKS};
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::access_policy_service_client::AccessPolicyServiceClient;
use takt_control_wire::takt::admin::v1::attribute_rule_service_client::AttributeRuleServiceClient;
use takt_control_wire::takt::admin::v1::cluster_service_client::ClusterServiceClient;
use takt_control_wire::takt::admin::v1::overrides_service_client::OverridesServiceClient;
use takt_control_wire::takt::admin::v1::session_service_client::SessionServiceClient;
use takt_control_wire::takt::admin::v1::tenant_service_client::TenantServiceClient;
use takt_control_wire::takt::admin::v1::token_service_client::TokenServiceClient;
use takt_control_wire::takt::control::v1::usage_service_client::UsageServiceClient;
use takt_control_wire::takt::control::v1::{PostUsageRequest, UsageRange};
use takt_domain::CommandId;
use takt_domain::ledger::rate_card::{BillingTerms, RateCardPrices};
use takt_domain::ledger::{self, BillingPeriod, CLOSE_AFTER, CardName, FINAL_AFTER};
use takt_domain::tenants::{self, TenantFieldChanges};
use takt_domain::time::DAY;
use takt_http::Peer;
use takt_kit::{Clock as _, ManualClock, Tasks};
use takt_log::{
    Dialer as _, HistoryPage, LogDependencies, LogHandle, Proposal, Settings, StartMode,
};
use takt_model::{Limits, NodeId, Revision, TenantId, UnixNano};
use takt_reconcile::Reconciler;
use takt_server::auth::AuthGuard;
use takt_server::{ControlServices, VoterAllowlist};
use takt_test_network::{Host, Link};
use takt_views::Views;
use tokio::time::Instant;
use tonic::Code;
use tonic::service::Routes;
use tonic_types::StatusExt as _;

#[tokio::test(start_paused = true)]
async fn a_change_is_carried_out_whichever_node_is_asked() {
    let nodes = cluster(3).await;
    for (number, node) in nodes.iter().enumerate() {
        let name = format!("t{number}");
        let created = node.tenants().create_tenant(create(&name)).await.unwrap();
        assert_eq!(created.into_inner().tenant.unwrap().tenant, name);
        for other in &nodes {
            let asked = wire::GetTenantRequest {
                tenant: name.clone(),
            };
            other.tenants().get_tenant(asked).await.unwrap();
        }
    }
    let again = nodes[1].tenants().create_tenant(create("t0")).await;
    let refused = again.unwrap_err();
    let details = refused.get_error_details();
    assert_eq!(details.error_info().unwrap().reason, "TENANT_EXISTS");
}

#[tokio::test(start_paused = true)]
async fn every_node_limits_a_team_lead_before_it_forwards_a_change() {
    let nodes = cluster(3).await;
    let mut policies = AccessPolicyServiceClient::new(nodes[0].routes.clone());
    for request in [
        create_policy("lead", "tenant:lead", "a"),
        create_policy("stronger", "tenant:admin", "a"),
    ] {
        policies.create_access_policy(request).await.unwrap();
    }
    let token = |name: &str, policy: &str| wire::CreateTokenRequest {
        name: name.into(),
        policy: policy.into(),
        ..wire::CreateTokenRequest::default()
    };
    let mut tokens = TokenServiceClient::new(nodes[0].routes.clone());
    let lead = tokens.create_token(token("lead", "lead")).await.unwrap();
    let authorization = format!("Bearer {}", lead.into_inner().secret);

    for (number, node) in nodes.iter().enumerate() {
        node.log.read_state().await.unwrap();
        let create_as_lead = async |policy| {
            let mut request = tonic::Request::new(token(&format!("new-{number}"), policy));
            let headers = request.metadata_mut();
            headers.insert("authorization", authorization.parse().unwrap());
            headers.insert("takt-forwarded-by", "1".parse().unwrap());
            headers.insert("takt-forwarded-for", "admin".parse().unwrap());
            let mut tokens = TokenServiceClient::new(node.routes.clone());
            tokens.create_token(request).await
        };
        let error = create_as_lead("stronger").await.unwrap_err();
        assert_eq!(error.code(), Code::PermissionDenied, "{error}");
        create_as_lead("lead").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_anonymous_admin_may_audit_queries() {
    let nodes = cluster(1).await;
    let mut session = SessionServiceClient::new(nodes[0].routes.clone());
    let who = session.who_am_i(wire::WhoAmIRequest {}).await.unwrap();
    assert!(who.into_inner().may.contains(&"queries:write".into()));
}

fn create_policy(name: &str, scope: &str, tenant: &str) -> wire::CreateAccessPolicyRequest {
    let spec = wire::AccessPolicySpec {
        scopes: vec![scope.into()],
        realms: vec![wire::Realm {
            tenant: tenant.into(),
            ..wire::Realm::default()
        }],
        ..wire::AccessPolicySpec::default()
    };
    wire::CreateAccessPolicyRequest {
        name: name.into(),
        spec: Some(spec),
        change: None,
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_that_states_its_length_is_forwarded() {
    let nodes = cluster(3).await;
    // A gRPC message has a prefix of five bytes.
    let length = 5 + prost::Message::encoded_len(&create("a"));
    let mut request = tonic::Request::new(create("a"));
    request
        .metadata_mut()
        .insert("content-length", length.into());

    let mut tenants = follower(&nodes).await.tenants();
    tenants.create_tenant(request).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_log_knows_where_a_call_came_from_that_was_passed_on() {
    let nodes = cluster(3).await;
    let follower = follower(&nodes).await;
    let mut request = tonic::Request::new(create("a"));
    let peer = Peer::new("192.0.2.7".parse().unwrap(), []);
    request.extensions_mut().insert(peer);
    follower.tenants().create_tenant(request).await.unwrap();
    assert_eq!(newest_actor(follower).await, "anonymous@192.0.2.7");
}

#[tokio::test(start_paused = true)]
async fn the_leader_omits_other_overrides_from_a_forwarded_rules_only_call() {
    let nodes = cluster(3).await;
    let follower = follower(&nodes).await;
    follower.tenants().create_tenant(create("a")).await.unwrap();
    let mut overrides = OverridesServiceClient::new(follower.routes.clone());
    let set = |name: &str, value: &str| {
        let scope = Some(wire::scope::Scope::UserConfigurable("a".into()));
        tonic::Request::new(wire::ChangeOverridesRequest {
            scope: Some(wire::Scope { scope }),
            set: [(name.into(), value.into())].into(),
            ..wire::ChangeOverridesRequest::default()
        })
    };
    let other = set("metrics_generator.processors", "span-metrics");
    overrides.change_overrides(other).await.unwrap();
    // Release 0.3.0 adds this header for a caller that has only `rules:write`.
    let mut no_change = set("", "");
    no_change.get_mut().set.clear();
    let marker = "true".parse().unwrap();
    no_change.metadata_mut().insert("takt-rules-only", marker);
    let changed = overrides.change_overrides(no_change).await.unwrap();
    assert!(changed.into_inner().overrides.unwrap().fields.is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_leader_protects_an_operators_rule_from_a_leads_forwarded_call() {
    let nodes = cluster(3).await;
    let follower = follower(&nodes).await;
    follower.tenants().create_tenant(create("a")).await.unwrap();
    eventually("the feature level", || async {
        follower.log.local_state().cluster.level == takt_log::LEVEL
    })
    .await;
    let mut rules = AttributeRuleServiceClient::new(follower.routes.clone());
    let replace = |definitions: Vec<String>| {
        let scope = Some(wire::scope::Scope::Tenant("a".into()));
        tonic::Request::new(wire::ReplaceAttributeRulesRequest {
            change: None,
            scope: Some(wire::Scope { scope }),
            definitions,
        })
    };
    let card = r#"{"name":"card","action":"mask","detect":"card"}"#;
    rules
        .replace_attribute_rules(replace(vec![card.into()]))
        .await
        .unwrap();

    // The guard adds this header for a team lead.
    let mut removal = replace(Vec::new());
    removal
        .metadata_mut()
        .insert("takt-as-lead", "true".parse().unwrap());
    let error = rules.replace_attribute_rules(removal).await.unwrap_err();
    assert_eq!(
        error.get_details_error_info().unwrap().reason,
        "RULE_PROTECTED"
    );
}

#[tokio::test(start_paused = true)]
async fn the_port_between_nodes_takes_only_what_was_passed_on_and_only_where_somebody_leads() {
    let nodes = cluster(3).await;
    let follower = follower(&nodes).await;
    let channel = Host::add().dial(&follower.address).unwrap();
    let mut tenants = TenantServiceClient::new(channel);
    let refused = tenants.create_tenant(create("a")).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);

    // A request is forwarded only once, even if the first node was wrong about the leader.
    let mut twice = tonic::Request::new(create("a"));
    twice.metadata_mut().insert("takt-forwarded-by", 9.into());
    let refused = tenants.create_tenant(twice).await.unwrap_err();
    let details = refused.get_error_details();
    assert_eq!(details.error_info().unwrap().reason, "CONTROL_NO_LEADER");
    assert!(details.retry_info().is_some());

    // A caller cannot bypass the checks of a public port by claiming to be a node.
    let mut claimed = tonic::Request::new(create("b"));
    claimed.metadata_mut().insert("takt-forwarded-by", 9.into());
    let other = "admin@203.0.113.1".parse().unwrap();
    claimed.metadata_mut().insert("takt-forwarded-for", other);
    follower.tenants().create_tenant(claimed).await.unwrap();
    assert_eq!(newest_actor(follower).await, "anonymous");
}

#[tokio::test(start_paused = true)]
async fn what_a_node_reports_where_it_follows_reaches_the_leader() {
    let nodes = cluster(3).await;
    let follower = follower(&nodes).await;
    follower.tenants().create_tenant(create("a")).await.unwrap();
    let channel = Host::add().dial(&follower.address).unwrap();
    let mut report = tonic::Request::new(PostUsageRequest {
        source: "ingester-1".into(),
        epoch: 1,
        ranges: vec![UsageRange {
            tenant: "a".into(),
            dimension: "bytes".into(),
            from: 0,
            to: 10,
            quantity: 1,
            used_at: 1_700_000_000_000_000_000,
            last_used_at: None,
            labels: [].into(),
        }],
        ..PostUsageRequest::default()
    });
    // The caller that the node names in `takt-forwarded-for` is ignored.
    let other = "admin@203.0.113.1".parse().unwrap();
    report.metadata_mut().insert("takt-forwarded-for", other);
    let mut usage = UsageServiceClient::new(channel);
    usage.post_usage(report).await.unwrap();
    assert_eq!(newest_actor(follower).await, "anonymous@127.0.0.1");
}

#[tokio::test(start_paused = true)]
async fn changes_wait_at_the_others_when_the_leader_dies_and_one_of_them_takes_over() {
    let nodes = cluster(3).await;
    assert_eq!(nodes[1].log.status().leader, Some(NodeId(1)));
    nodes[0].crash();
    let creating = nodes[1..].iter().zip(["a", "b"]).map(async |(node, name)| {
        let created = node.tenants().create_tenant(create(name)).await.unwrap();
        assert_eq!(created.into_inner().outcome.unwrap().events.len(), 1);
    });
    futures::future::join_all(creating).await;
}

#[tokio::test(start_paused = true)]
async fn a_token_gets_a_secret_from_the_next_leader_when_the_first_died_with_it() {
    let nodes = cluster(3).await;
    let policy = wire::CreateAccessPolicyRequest {
        name: "viewer".into(),
        spec: Some(wire::AccessPolicySpec {
            scopes: vec!["control:read".into()],
            realms: vec![wire::Realm {
                tenant: "*".into(),
                ..wire::Realm::default()
            }],
            ..wire::AccessPolicySpec::default()
        }),
        ..wire::CreateAccessPolicyRequest::default()
    };
    let mut policies = AccessPolicyServiceClient::new(nodes[1].routes.clone());
    policies.create_access_policy(policy).await.unwrap();
    let request = wire::CreateTokenRequest {
        change: Some(wire::Change {
            command_id: "6d0f6a8e-4b5f-4a55-9d0e-0a3c3f0f8a11".into(),
            ..wire::Change::default()
        }),
        name: "build".into(),
        policy: "viewer".into(),
        ..wire::CreateTokenRequest::default()
    };
    let mut tokens = TokenServiceClient::new(nodes[1].routes.clone());
    let lost = tokens.create_token(request.clone()).await.unwrap();
    assert_eq!(nodes[1].log.status().leader, Some(NodeId(1)));
    nodes[0].crash();

    let asking = async {
        loop {
            match tokens.create_token(request.clone()).await {
                Ok(made) => return made.into_inner(),
                Err(refused) => assert_eq!(refused.code(), Code::Unavailable, "{refused}"),
            }
        }
    };
    let again = tokio::time::timeout(Duration::from_secs(20), asking).await;
    let again = again.unwrap();
    assert!(again.outcome.unwrap().repeated);
    assert!(!again.secret.is_empty());
    assert_ne!(again.secret, lost.into_inner().secret);
    let state = nodes[1].log.read_state().await.unwrap();
    assert_eq!(state.access.tokens().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_month_is_billed_once_though_who_bills_is_lost_meanwhile() {
    const TENANTS: usize = 50;
    let nodes = cluster(3).await;
    agree(&nodes[0].log, TENANTS).await;
    let invoices = async || {
        let state = nodes[1].log.read_state().await.unwrap();
        let books = state.ledger.books.values();
        let invoices = books.flat_map(|book| book.invoices.values().cloned());
        invoices.collect::<Vec<_>>()
    };

    // November's usage is accepted for three more days, and invoices stay drafts for another three.
    let due = "2023-12".parse::<BillingPeriod>().unwrap().start();
    let due = due.plus(CLOSE_AFTER);
    while nodes[0].clock.now() < due {
        let next = nodes[0].clock.now().plus(DAY).min(due);
        nodes.iter().for_each(|node| node.clock.set(next));
        ask(&nodes[0].log, takt_domain::cluster::Command::RecordTime).await;
    }
    let mut revision = nodes[0].log.watch_revision();
    nodes.iter().for_each(Node::reconcile);
    let billed_tenants = || {
        let state = nodes[0].log.local_state();
        let books = state.ledger.books.values();
        books.filter(|book| !book.invoices.is_empty()).count()
    };
    revision.wait_for(|_| billed_tenants() > 0).await.unwrap();
    assert!(billed_tenants() < TENANTS, "the leader must fail halfway");
    nodes[0].crash();
    eventually("all invoices", async || invoices().await.len() == TENANTS).await;
    assert_ne!(nodes[1].log.status().leader, Some(NodeId(1)));
    for _ in 0..FINAL_AFTER.as_secs() / DAY.as_secs() {
        nodes.iter().for_each(|node| node.clock.advance(DAY));
        let now = nodes[1].clock.now();
        eventually("a note of the time", async || {
            nodes[1].log.read_state().await.unwrap().at == now
        })
        .await;
    }
    eventually("final ones", async || {
        let invoices = invoices().await;
        invoices.iter().all(|invoice| invoice.number.is_some())
    })
    .await;
    let invoices = invoices().await;
    let mut numbers: Vec<_> = invoices.iter().filter_map(|made| made.number).collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(1..=TENANTS as u64));
    assert!(invoices.iter().all(|made| made.bill.total == 5_000_000));
}

async fn ask(log: &LogHandle, command: impl Into<takt_domain::Command>) {
    let proposal = Proposal {
        id: CommandId(takt_kit::ids::random_uuid()),
        actor: "test".to_owned(),
        fingerprint: None,
        command: command.into(),
        dry_run: false,
    };
    log.propose(proposal).await.unwrap();
}

/// Creates `tenants` tenants, each with a minimum charge from November 2023 on.
async fn agree(log: &LogHandle, tenants: usize) {
    let card = CardName::new("basic").unwrap();
    let prices = ledger::Command::PutPrices {
        card: card.clone(),
        currency: "EUR".parse().unwrap(),
        from: "2023-11".parse().unwrap(),
        list: RateCardPrices {
            prices: BTreeMap::new(),
            minimum: 5_000_000,
            issuer: String::new(),
            payment_days: None,
        },
        if_match: None,
    };
    ask(log, prices).await;
    let agreeing = (0..tenants).map(async |number| {
        let tenant = TenantId::new(&format!("t{number}")).unwrap();
        let create = tenants::Command::Create {
            tenant: tenant.clone(),
            profile: TenantFieldChanges::default(),
        };
        ask(log, create).await;
        let terms = ledger::Command::SetTerms {
            tenant,
            from: "2023-11".parse().unwrap(),
            terms: BillingTerms {
                card: card.clone(),
                overrides: BTreeMap::new(),
                minimum: None,
                tax_ppm: 0,
                since: None,
                until: None,
                recipient: String::new(),
                cost_centre: String::new(),
                payment_days: None,
            },
            if_match: None,
        };
        ask(log, terms).await;
    });
    let agreeing = futures::stream::iter(agreeing).buffer_unordered(50);
    agreeing.collect::<()>().await;
}

#[tokio::test(start_paused = true)]
async fn without_a_majority_a_change_is_refused_with_a_hint_to_retry() {
    let mut nodes = cluster(3).await;
    let last = nodes.remove(0);
    for node in nodes {
        node.stop().await;
    }
    let mut request = tonic::Request::new(create("a"));
    request.set_timeout(Duration::from_millis(500));
    let refused = last.tenants().create_tenant(request).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");
    assert!(refused.get_error_details().retry_info().is_some());
}

#[tokio::test(start_paused = true)]
async fn who_is_left_alone_does_not_say_that_it_is_current_whether_it_led_or_followed() {
    let left_alone = async |leads: bool| {
        let mut nodes = cluster(3).await;
        for node in &nodes {
            eventually("all are led", || async { node.log.has_leader_contact() }).await;
        }
        let is_it = |node: &Node| (node.log.leader() == takt_log::Leader::Here) == leads;
        let last = nodes.remove(nodes.iter().position(is_it).unwrap());
        // Stop the leader last, so that it has no running voter to hand over to.
        nodes.sort_by_key(|node| node.log.leader() == takt_log::Leader::Here);
        for node in nodes {
            node.stop().await;
        }
        eventually("it notices", || async { !last.log.has_leader_contact() }).await;
    };
    tokio::join!(left_alone(true), left_alone(false));
}

#[tokio::test(start_paused = true)]
async fn the_members_can_be_seen_and_changed_from_any_node() {
    let nodes = cluster(3).await;
    let follower = follower(&nodes).await;
    let fourth = Node::start(4, &[]).await;
    let blank = fourth
        .cluster()
        .get_cluster(wire::GetClusterRequest {})
        .await;
    let blank = blank.unwrap().into_inner().cluster.unwrap();
    assert_eq!((blank.cluster.as_str(), blank.members.len()), ("", 0));

    let address = fourth.address.clone();
    let mut asked = follower.cluster();
    asked
        .add_member(wire::AddMemberRequest { address })
        .await
        .unwrap();
    let promoted = asked
        .promote_member(wire::PromoteMemberRequest { node: 4 })
        .await;
    let cluster = promoted.unwrap().into_inner().cluster.unwrap();
    assert_eq!(cluster.members.len(), 4);
    let leading = cluster.leader.unwrap();
    let next = (1..=4).find(|node| *node != leading).unwrap();
    // Raft sends a transfer only once, so it can fail if the next leader is slow.
    eventually("the next leader", || async {
        let transfer = wire::TransferLeaderRequest { node: next };
        let moved = follower.cluster().transfer_leader(transfer).await;
        moved.is_ok_and(|moved| moved.into_inner().cluster.unwrap().leader == Some(next))
    })
    .await;
    asked
        .remove_member(wire::RemoveMemberRequest { node: 4 })
        .await
        .unwrap();
    let unknown = asked
        .remove_member(wire::RemoveMemberRequest { node: 4 })
        .await;
    let unknown = unknown.unwrap_err();
    let details = unknown.get_error_details();
    assert_eq!(details.error_info().unwrap().reason, "MEMBER_UNKNOWN");

    let twice = follower
        .cluster()
        .bootstrap_cluster(wire::BootstrapClusterRequest {})
        .await;
    let details = twice.unwrap_err().get_error_details();
    assert_eq!(details.error_info().unwrap().reason, "CLUSTER_FOUNDED");
}

struct Node {
    log: LogHandle,
    host: Host,
    address: String,
    routes: Routes,
    clock: Arc<ManualClock>,
    tasks: Tasks,
    _dir: tempfile::TempDir,
}

/// The version of Takt that a node runs.
#[derive(Clone, Copy)]
struct Build {
    level: u32,
    marks: &'static [LevelMark],
}

const THIS_BUILD: Build = Build {
    level: takt_log::LEVEL,
    marks: MARKS,
};

impl Node {
    async fn start(node: u64, join: &[&str]) -> Self {
        Self::start_build(THIS_BUILD, node, join).await
    }

    async fn start_build(build: Build, node: u64, join: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let tasks = Tasks::default();
        let clock = Arc::new(ManualClock::new(UnixNano(1_700_000_000_000_000_000)));
        let host = Host::add();
        let address = host.address().to_owned();
        let settings = Settings {
            node: NodeId(node),
            address: Some(address.clone()),
            start: StartMode::Wait {
                join: join.iter().map(|&at| at.to_owned()).collect(),
            },
            ..Settings::new(dir.path().into())
        };
        let registry = &mut Registry::default();
        let log = takt_log::open(
            settings,
            LogDependencies {
                dial: Arc::new(host.clone()),
                seed: node,
                level: build.level,
                marks: build.marks,
                ..LogDependencies::new(clock.clone())
            },
            &tasks,
            registry,
        )
        .await;
        let log = log.unwrap();
        let views = Views::start(
            log.clone(),
            takt_views::Settings::default(),
            &tasks,
            &mut Registry::default(),
        )
        .await
        .unwrap();
        let guard = AuthGuard::with_anonymous_admin(log.clone(), clock.clone(), &tasks).await;
        let services = ControlServices::new(log.clone(), views, clock.clone(), Limits::default());
        let peer_routes = services.peer_routes(VoterAllowlist::default(), |routes| routes);
        host.serve(peer_routes, &tasks);
        Self {
            log,
            host,
            address,
            routes: services.routes(&guard.unwrap()),
            clock,
            tasks,
            _dir: dir,
        }
    }

    fn reconcile(&self) {
        let (reconciler, ..) = Reconciler::new(
            takt_reconcile::Settings::default(),
            self.log.clone(),
            self.clock.clone(),
            &mut Registry::default(),
        );
        self.tasks
            .spawn("reconciler", reconciler.run(self.tasks.clone()));
    }

    fn tenants(&self) -> TenantServiceClient<Routes> {
        TenantServiceClient::new(self.routes.clone())
    }

    fn cluster(&self) -> ClusterServiceClient<Routes> {
        ClusterServiceClient::new(self.routes.clone())
    }

    /// Disconnects the node before it stops, so that it cannot hand over its leadership.
    fn crash(&self) {
        self.host.set_link(Link::Down);
        self.tasks.stop();
    }

    async fn stop(self) {
        self.tasks.stop();
        drop(self.routes);
        drop(self.log);
        self.tasks.drain(Duration::from_secs(10)).await;
    }
}

async fn cluster(count: usize) -> Vec<Node> {
    cluster_of(&vec![THIS_BUILD; count]).await
}

/// Starts a voter of each build. The first is the leader.
async fn cluster_of(builds: &[Build]) -> Vec<Node> {
    let count = builds.len() as u64;
    let first = Node::start_build(builds[0], 1, &[]).await;
    let founded = first
        .cluster()
        .bootstrap_cluster(wire::BootstrapClusterRequest {})
        .await;
    assert!(
        !founded
            .unwrap()
            .into_inner()
            .cluster
            .unwrap()
            .cluster
            .is_empty()
    );
    let at = first.address.clone();
    let mut nodes = vec![first];
    for (node, build) in (2..).zip(&builds[1..]) {
        nodes.push(Node::start_build(*build, node, &[&at]).await);
    }
    for node in &nodes {
        eventually("all voters", || async {
            node.log.status().voters.len() as u64 == count
        })
        .await;
    }
    if count > 1 {
        // All nodes see the last node as a voter, but that change may not be committed yet. It is committed once
        // another membership change succeeds.
        eventually("the last change of members", || async {
            nodes[0].log.promote_member(NodeId(count)).await.is_ok()
        })
        .await;
    }
    nodes
}

async fn follower(nodes: &[Node]) -> &Node {
    let mut found = None;
    eventually("a follower that knows the leader", || {
        found = nodes.iter().find(|node| {
            let status = node.log.status();
            status.leader.is_some_and(|leader| leader != status.node)
        });
        std::future::ready(found.is_some())
    })
    .await;
    found.unwrap()
}

async fn eventually<F: Future<Output = bool>>(what: &str, mut holds: impl FnMut() -> F) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !holds().await {
        assert!(Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Returns the actor of the latest change. Skips the control plane's own changes, which can happen at any time.
async fn newest_actor(node: &Node) -> String {
    node.log.read_state().await.unwrap();
    let HistoryPage::Batches(batches) = node.log.history(Revision(0), 100).await.unwrap() else {
        panic!("everything is kept");
    };
    let mut actors = batches.into_iter().rev().map(|known| known.batch.actor);
    actors.find(|actor| actor != "control-plane").unwrap()
}

fn create(tenant: &str) -> wire::CreateTenantRequest {
    wire::CreateTenantRequest {
        tenant: tenant.into(),
        ..wire::CreateTenantRequest::default()
    }
}
