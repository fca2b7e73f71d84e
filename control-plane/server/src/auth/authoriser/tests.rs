//! Tests the permissions of each role, and that cached results do not outlive a change of the access settings.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;
use crate::auth::Role;
use crate::auth::rules::all_resources;

#[tokio::test]
async fn roles_may_what_their_rules_say_within_their_domain() {
    let casbin = CasbinAuthoriser::new().await.unwrap();
    for line in [
        "admin of *: write access of *: yes",
        "admin of *: write tenant of a: yes",
        "viewer of *: read access of *: yes",
        "viewer of *: write tenant of a: no",
        "viewer of *: report job of *: no",
        "operator of *: write tenant of a: yes",
        "operator of *: read ledger of *: yes",
        "operator of *: write access of *: no",
        "operator of *: write licence of *: no",
        "operator of *: write ledger of *: no",
        "node of *: read view of *: yes",
        "node of *: report job of *: yes",
        "node of *: read tenant of *: no",
        "tenant-admin of a: write overrides of a: yes",
        "tenant-admin of a: write overrides of b: no",
        "tenant-admin of a: write overrides of *: no",
        "tenant-admin of a: write tenant of a: no",
        "tenant-admin of +: write overrides of b: yes",
        "tenant-admin of +: write overrides of *: no",
        "tenant-admin of +: read resource of *: no",
        "sampling-admin of a: write sampling of a: yes",
        "rules-writer of a: write rules of a: yes",
        "rules-writer of a: write rules of b: no",
        "rules-writer of a: read overrides of a: no",
        "usage-reader of a: read ledger of a: yes",
        "usage-reader of a: read ledger of *: no",
    ] {
        let mut parts = line.split(": ");
        let mut part = || parts.next().unwrap();
        let ((role, domain), (what, about)) = (of(part()), of(part()));
        let (verb, kind) = what.split_once(' ').unwrap();
        let grant = RoleGrant {
            role: named(role, &Role::ALL, Role::name),
            domain: match domain {
                None => GrantExtent::Installation,
                Some(EVERY_TENANT) => GrantExtent::EveryTenant,
                Some(text) => GrantExtent::Tenant(tenant(text)),
            },
            restricted_tenants: Vec::new(),
        };
        let kind = all_resources()
            .find(|it| resource_name(*it) == kind)
            .unwrap();
        let verb = named(verb, &PermissionVerb::ALL, PermissionVerb::name);
        let question = question(1, vec![grant], kind, verb, about);
        assert_eq!(
            casbin.is_allowed(&question).unwrap(),
            part() == "yes",
            "{line}"
        );
    }
}

#[tokio::test]
async fn one_of_several_parts_is_enough_and_none_is_not() {
    let casbin = CasbinAuthoriser::new().await.unwrap();
    let of_a = RoleGrant {
        role: Role::TenantAdmin,
        domain: GrantExtent::Tenant(tenant("a")),
        restricted_tenants: Vec::new(),
    };
    let several = vec![of_a, RoleGrant::for_installation(Role::Viewer)];
    let ask = |grants| {
        question(
            1,
            grants,
            PermissionResource::Overrides,
            PermissionVerb::Read,
            Some("b"),
        )
    };
    assert!(casbin.is_allowed(&ask(several)).unwrap());
    assert!(!casbin.is_allowed(&ask(Vec::new())).unwrap());
}

#[tokio::test]
async fn an_answer_is_remembered_until_access_changes() {
    let asked = Arc::new(AtomicUsize::new(0));
    let remembering = CachingAuthoriser::new(Counting(Arc::clone(&asked)));
    let ask = |since, about| {
        let question = question(
            since,
            Vec::new(),
            PermissionResource::Tenant,
            PermissionVerb::Read,
            about,
        );
        remembering.is_allowed(&question).unwrap();
        asked.load(Ordering::Relaxed)
    };
    assert_eq!((ask(1, None), ask(1, None)), (1, 1));
    assert_eq!(ask(1, Some("a")), 2, "another tenant is another question");
    assert_eq!(ask(2, None), 3, "access has changed");
}

/// Measures the cost of an authorisation check. It is not a performance test. Run it with
/// `cargo test -p takt-server --release -- --nocapture cost_of_a_decision`.
#[tokio::test]
async fn the_cost_of_a_decision_is_known() {
    let measure = |authoriser: &dyn Authoriser| {
        let grants: Arc<[RoleGrant]> = vec![RoleGrant::for_installation(Role::Operator)].into();
        let rounds = 2000_u32;
        let begun = tokio::time::Instant::now();
        for number in 0..rounds {
            let name = format!("tenant-{}", number % 10);
            let mut question = question(
                1,
                Vec::new(),
                PermissionResource::Cluster,
                PermissionVerb::Write,
                Some(&name),
            );
            question.grants = Arc::clone(&grants);
            assert!(authoriser.is_allowed(&question).unwrap());
        }
        begun.elapsed() / rounds
    };
    let plain = measure(&CasbinAuthoriser::new().await.unwrap());
    let remembered = measure(&CachingAuthoriser::new(
        CasbinAuthoriser::new().await.unwrap(),
    ));
    println!("a decision takes {plain:?}, a remembered one {remembered:?}");
    assert!(remembered < plain);
}

#[derive(Debug)]
struct Counting(Arc<AtomicUsize>);

impl Authoriser for Counting {
    fn is_allowed(&self, _: &AuthorisationRequest) -> Result<bool, RuleEvaluationError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(true)
    }
}

/// Splits text of the form `x of y` into its two parts. A `y` of `*` means everything, and becomes `None`.
fn of(text: &str) -> (&str, Option<&str>) {
    let (what, whose) = text.split_once(" of ").unwrap();
    (what, (whose != "*").then_some(whose))
}

fn named<T: Copy>(name: &str, all: &[T], of: impl Fn(T) -> &'static str) -> T {
    *all.iter().find(|one| of(**one) == name).unwrap()
}

fn tenant(text: &str) -> TenantId {
    TenantId::new(text).unwrap()
}

fn question(
    since: u64,
    grants: Vec<RoleGrant>,
    kind: PermissionResource,
    verb: PermissionVerb,
    about: Option<&str>,
) -> AuthorisationRequest {
    AuthorisationRequest {
        access_version: Revision(since),
        grants: grants.into(),
        kind,
        verb,
        tenant: about.map(tenant),
    }
}
