use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::response::Response;
use futures::FutureExt as _;
use futures::StreamExt as _;
use http::header::CONTENT_TYPE;
use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use parking_lot::Mutex;
use prost::Message as _;
use takt_follower::{AccessIndex, ResourceRows, RowKey, View};
use takt_kit::{ManualClock, SystemClock};
use takt_policy::access_filter::RedactionLevel;
use takt_policy::secret::TokenSecret;
use takt_wire::takt::admin::v1 as admin;
use takt_wire::takt::admin::v1::Resource;
use takt_wire::takt::control::v1 as wire;
use takt_wire::takt::control::v1::node_row::Row;
use tokio::time::Instant;
use tower::ServiceExt as _;

use super::caller::BURST_SECONDS;
use super::*;

/// Builds a view with one token for each access policy. The token's secret is derived from the policy's number.
fn view(policies: &[(u8, admin::AccessPolicySpec)]) -> View {
    let (mut access, rows) = (AccessIndex::default(), ResourceRows::default());
    let mut tell = |resource, name: &str, row| {
        let row = wire::NodeRow { row: Some(row) }.encode_to_vec().into();
        let key = RowKey::new(resource, "", name);
        access.apply_row(&rows, &key, Some(&row)).unwrap();
    };
    for (number, spec) in policies {
        let name = format!("policy-{number}");
        let policy = admin::AccessPolicy {
            name: name.clone(),
            spec: Some(spec.clone()),
            ..admin::AccessPolicy::default()
        };
        let policy = admin::Row {
            row: Some(admin::row::Row::AccessPolicy(policy)),
        };
        tell(Resource::AccessPolicy, &name, Row::Shown(policy));
        let token = wire::NodeToken {
            token: Some(admin::Token {
                policy: name.clone(),
                ..admin::Token::default()
            }),
            hash: secret(*number).hash().0.to_vec(),
        };
        tell(Resource::Token, &name, Row::Token(token));
    }
    View {
        access,
        ..View::default()
    }
}

fn secret(number: u8) -> TokenSecret {
    TokenSecret::from_random_bytes([number; 32])
}

fn spec(scopes: &[Scope], tenants: &[&str]) -> admin::AccessPolicySpec {
    let realm = |tenant: &&str| admin::Realm {
        tenant: (*tenant).to_owned(),
        ..admin::Realm::default()
    };
    admin::AccessPolicySpec {
        scopes: scopes.iter().map(ToString::to_string).collect(),
        realms: tenants.iter().map(realm).collect(),
        ..admin::AccessPolicySpec::default()
    }
}

fn gateway(view: View) -> Gateway {
    with_issuer(
        view,
        Arc::new(takt_oidc::NullIssuerClient),
        Arc::new(SystemClock),
    )
}

fn with_issuer(
    view: View,
    issuer: Arc<dyn takt_oidc::IssuerClient>,
    clock: Arc<dyn Clock>,
) -> Gateway {
    built(view, issuer, clock, None)
}

fn built(
    view: View,
    issuer: Arc<dyn takt_oidc::IssuerClient>,
    clock: Arc<dyn Clock>,
    forward: Option<forward_auth::Settings>,
) -> Gateway {
    let settings = Settings {
        forward,
        auth: AuthMode::Required,
        multitenancy: true,
        certificates: vec![CertificateNameRule {
            name: "CN=read*".into(),
            value: "policy-6".into(),
        }],
        ..Settings::default()
    };
    let mut registry = Registry::default();
    let keys = KeyCache::new(issuer, Arc::clone(&clock));
    Gateway::new(settings, ViewHandle::new(view), clock, keys, &mut registry).unwrap()
}

/// Passes a request to the gateway. Returns its authorised tenants, or the reason code of its rejection.
fn ask(gateway: &Gateway, shown: &str, header: &str, scope: Scope) -> Result<String, &'static str> {
    let mut headers = HeaderMap::new();
    if !shown.is_empty() {
        headers.insert(AUTHORIZATION, format!("Bearer {shown}").parse().unwrap());
    }
    if !header.is_empty() {
        headers.insert(TENANT, header.parse().unwrap());
    }
    let address = "10.0.0.1".parse().unwrap();
    let peer = Peer::new(address, ["CN=reader".to_owned()]);
    let admitted = gateway.admit(&mut headers, Some(&peer), scope);
    // The gateway waits only for the keys of OIDC issuers, which these requests do not need.
    let admitted = admitted.now_or_never().expect("decided without a call");
    admitted.map_err(|reject| reject.reason)?;
    assert!(!headers.contains_key(AUTHORIZATION), "it goes no further");
    Ok(headers[TENANT].to_str().unwrap().to_owned())
}

#[test]
fn the_tenant_follows_from_the_token_and_the_header_only_chooses() {
    let read = Scope::TracesRead;
    let gateway = gateway(view(&[
        (1, spec(&[read], &["a"])),
        (2, spec(&[read], &["a", "b"])),
        (3, spec(&[read], &["*"])),
    ]));
    let [one, two, all] = [1, 2, 3].map(|number| secret(number).reveal().to_owned());
    let ask = |shown: &str, header: &str| ask(&gateway, shown, header, read);
    assert_eq!(ask(&one, ""), Ok("a".to_owned()));
    assert_eq!(ask(&one, "a"), Ok("a".to_owned()));
    assert_eq!(ask(&one, "b"), Err("TENANT_OUT_OF_REALM"));
    assert_eq!(ask(&one, "a|b"), Err("TENANT_OUT_OF_REALM"));
    assert_eq!(ask(&two, ""), Err("TENANT_MISSING"));
    assert_eq!(ask(&two, "a|b"), Ok("a|b".to_owned()));
    assert_eq!(ask(&format!("b:{two}"), ""), Ok("b".to_owned()));
    assert_eq!(ask(&format!("b:{two}"), "a"), Err("TENANT_OUT_OF_REALM"));
    assert_eq!(ask(&all, "whoever"), Ok("whoever".to_owned()));
    assert_eq!(ask(&all, "no/tenant"), Err("TENANT_INVALID"));
    assert_eq!(ask("", "a"), Err("POLICY_MISSING"), "of the certificate");
    assert_eq!(ask("a.b.c", "a"), Err("JWT_MALFORMED"));
    assert_eq!(ask(secret(9).reveal(), "a"), Err("TOKEN_UNKNOWN"));
    assert_eq!(ask(&one[..20], "a"), Err("CREDENTIALS_MALFORMED"));
}

#[test]
fn what_a_policy_asks_for_and_is_not_enforced_lets_nobody_in() {
    let (read, write) = (Scope::TracesRead, Scope::TracesWrite);
    let mut partial = spec(&[read, write, Scope::RulesRead], &["a"]);
    partial.realms[0].allow = vec!["{ resource.team = \"a\" }".to_owned()];
    let mut everywhere = spec(&[Scope::ControlRead], &["*"]);
    everywhere.realms[0].allow = vec!["{ resource.team = \"a\" }".to_owned()];
    let mut stamped = spec(&[read, write], &["a"]);
    stamped.stamps = vec![admin::Stamp::default()];
    let mut elsewhere = spec(&[read], &["a"]);
    elsewhere.networks = vec!["192.168.0.0/16".to_owned()];
    let mut odd = spec(&[read], &["a"]);
    odd.networks = vec!["everywhere".to_owned()];
    let mut over = spec(&[read], &["a"]);
    over.expires_at = Some(1);
    let gateway = gateway(view(&[
        (1, partial),
        (2, stamped),
        (3, elsewhere),
        (4, odd),
        (5, over),
        (6, spec(&[read], &["a", "b"])),
        (7, everywhere),
    ]));
    let by_certificate = |tenant| ask(&gateway, "", tenant, read);
    let ask = |number, scope| ask(&gateway, secret(number).reveal(), "", scope);
    assert_eq!(ask(1, read), Ok("a".to_owned()));
    assert_eq!(ask(1, Scope::RulesRead), Err("SELECTORS_UNFIT"));
    assert_eq!(ask(7, Scope::ControlRead), Err("SELECTORS_UNFIT"));
    assert_eq!(ask(1, write), Ok("a".to_owned()));
    assert_eq!(ask(2, read), Ok("a".to_owned()));
    assert_eq!(ask(2, write), Err("STAMPS_UNSUPPORTED"));
    assert_eq!(ask(3, read), Err("ADDRESS_REFUSED"));
    assert_eq!(ask(4, read), Err("POLICY_INACTIVE"));
    assert_eq!(ask(5, read), Err("POLICY_EXPIRED"));
    assert_eq!(ask(6, write), Err("SCOPE_MISSING"));
    assert_eq!(by_certificate("b"), Ok("b".to_owned()));
    assert_eq!(by_certificate("c"), Err("TENANT_OUT_OF_REALM"));
}

#[tokio::test(start_paused = true)]
async fn who_asks_too_often_is_told_to_come_back() {
    let read = Scope::TracesRead;
    let mut gateway = gateway(view(&[
        (1, spec(&[read], &["*"])),
        (2, spec(&[read], &["a"])),
    ]));
    Arc::get_mut(&mut gateway.0)
        .unwrap()
        .settings
        .requests_per_second = 1;
    let [one, two] = [1, 2].map(|number| secret(number).reveal().to_owned());
    for number in 0..BURST_SECONDS {
        // The limit applies to the token, whichever tenant name is sent with it.
        let shown = format!("tenant-{number}:{one}");
        assert!(ask(&gateway, &shown, "", read).is_ok());
    }
    assert_eq!(
        ask(&gateway, &one, "a", read),
        Err("CREDENTIAL_RATE_LIMITED")
    );
    assert_eq!(ask(&gateway, &two, "", read), Ok("a".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn one_sender_does_not_use_up_what_a_tenant_may_send() {
    let write = spec(&[Scope::TracesWrite], &["a"]);
    let mut view = view(&[(1, write.clone()), (2, write)]);
    let limits = takt_model::Limits {
        credential_rate_limit: takt_model::ByteSize(10),
        ..takt_model::Limits::default()
    };
    view.defaults = Arc::new(limits);
    let gateway = gateway(view);
    let [a, b] = ["a", "b"].map(|name| TenantId::new(name).unwrap());
    let charge = |number: Option<u8>, tenant, bytes| {
        let admitted = number.map_or_else(AuthorizedCaller::default, |number| {
            let_in(&gateway, number, "a", Scope::TracesWrite)
        });
        let told = |error: ApiError| (error.reason, error.retry_after.is_some());
        let checked = gateway
            .check_byte_rate_limit(&admitted, tenant, bytes)
            .map_err(told);
        let charged = gateway
            .charge_byte_rate_limit(&admitted, tenant, bytes)
            .map_err(told);
        assert_eq!(checked, charged);
        charged
    };
    let refused = |may_retry| Err(("CREDENTIAL_RATE_LIMITED", may_retry));
    assert_eq!(charge(Some(1), &a, 101), refused(false));
    assert_eq!(charge(Some(1), &a, 100), Ok(()));
    assert_eq!(charge(Some(1), &a, 50), refused(true));
    assert_eq!(charge(Some(2), &a, 100), Ok(()), "somebody else");
    assert_eq!(charge(Some(1), &b, 100), Ok(()), "another tenant");
    assert_eq!(charge(None, &a, 1000), Ok(()), "nobody is asked");
}

/// Returns the accepted caller for a request with the token `number`. Panics if the gateway rejects the request.
fn let_in(gateway: &Gateway, number: u8, tenant: &str, scope: Scope) -> AuthorizedCaller {
    let bearer = format!("Bearer {}", secret(number).reveal());
    let mut headers = HeaderMap::new();
    headers.insert(AUTHORIZATION, bearer.parse().unwrap());
    headers.insert(TENANT, tenant.parse().unwrap());
    let admitted = gateway.admit(&mut headers, None, scope).now_or_never();
    admitted.unwrap().unwrap()
}

#[test]
fn who_was_let_in_is_held_to_what_is_decided_meanwhile() {
    let read = Scope::TracesRead;
    let before = spec(&[read], &["a", "b"]);
    let mut part = before.clone();
    part.realms[0].allow = vec!["{ resource.team = \"a\" }".to_owned()];
    let mut inactive = before.clone();
    inactive.inactive = true;
    let mut elsewhere = before.clone();
    elsewhere.networks = vec!["192.168.0.0/16".to_owned()];
    for (after, expected) in [
        (Some(before.clone()), Ok(())),
        (None, Err("TOKEN_UNKNOWN")),
        (Some(inactive), Err("POLICY_INACTIVE")),
        (Some(elsewhere), Err("ADDRESS_REFUSED")),
        (Some(spec(&[read], &["b"])), Err("TENANT_OUT_OF_REALM")),
        (Some(spec(&[], &["a"])), Err("SCOPE_MISSING")),
        (Some(part), Err("ACCESS_CHANGED")),
    ] {
        let gateway = gateway(view(&[(1, before.clone())]));
        let admitted = let_in(&gateway, 1, "a", read);
        let check = || {
            let checked = gateway.recheck_access(&admitted).now_or_never();
            checked.unwrap().map_err(|reject| reject.reason)
        };
        assert_eq!(check(), Ok(()));
        let after: Vec<_> = after.into_iter().map(|spec| (1, spec)).collect();
        gateway.0.view.publish(view(&after));
        assert_eq!(check(), expected);
    }
}

/// Slow requests and long responses end when the caller loses access, over both HTTP and gRPC.
#[tokio::test(start_paused = true)]
async fn what_takes_its_time_ends_when_it_would_be_refused() {
    use axum::body::{Body, Bytes};
    use http_body_util::BodyExt as _;
    let read = Scope::TracesRead;
    let never = || std::future::pending::<Response<Body>>();
    let endless = async || {
        let pieces = tokio::time::sleep(Duration::from_millis(100));
        let pieces = futures::stream::once(pieces.map(|()| Ok::<_, Infallible>(Bytes::from("a"))));
        Response::new(Body::from_stream(pieces.chain(futures::stream::pending())))
    };
    let pages = axum::Router::new()
        .route("/api/search", axum::routing::get(never))
        .route("/api/search/tags", axum::routing::get(endless))
        .route(
            "/tempopb.StreamingQuerier/Search",
            axum::routing::get(endless),
        );
    for (path, content, status, end) in [
        ("/api/search", "", 401, "token is not accepted here"),
        ("/api/search/tags", "", 200, "no longer authorized"),
        (
            "/tempopb.StreamingQuerier/Search",
            "application/grpc",
            200,
            "16",
        ),
    ] {
        let gateway = gateway(view(&[(1, spec(&[read], &["a"]))]));
        let (door, bearer) = (gateway.clone(), format!("Bearer {}", secret(1).reveal()));
        let door = axum::middleware::from_fn(move |request, next| {
            auth_middleware(door.clone(), request, next)
        });
        let request = http::Request::get(path)
            .header(AUTHORIZATION, bearer)
            .header(CONTENT_TYPE, content);
        let asking = async {
            let request = request.body(Body::empty()).unwrap();
            let answer = pages.clone().layer(door).oneshot(request).await.unwrap();
            let (head, mut body) = answer.into_parts();
            let mut told = String::new();
            while let Some(frame) = body.frame().await {
                told += &match frame.map(|frame| frame.into_data()) {
                    Ok(Ok(data)) => String::from_utf8_lossy(&data).into_owned(),
                    Ok(Err(frame)) => {
                        format!("{:?}", frame.into_trailers().unwrap()["grpc-status"])
                    }
                    Err(error) => error.to_string(),
                };
            }
            (head.status.as_u16(), told)
        };
        let revoking = async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            gateway.0.view.publish(view(&[]));
            Instant::now()
        };
        let ((answered, told), revoked) = tokio::join!(asking, revoking);
        assert!(revoked.elapsed() < Duration::from_secs(1), "{path}");
        assert_eq!(answered, status, "{path}: {told}");
        assert!(told.contains(end), "{path}: {told}");
    }
}

#[test]
fn what_a_caller_sees_is_what_their_policies_show_together() {
    let read = Scope::TracesRead;
    let partial = |selector: &str, tenants: &[&str], mode| {
        let mut spec = spec(&[read], tenants);
        spec.realms[0].allow = vec![selector.to_owned()];
        spec.redaction = Some(admin::Redaction {
            mode,
            reveal: vec!["resource.service.name".into()],
        });
        spec
    };
    let (red, blue) = (
        "{ resource.team = \"red\" }",
        "{ resource.team = \"blue\" }",
    );
    let mut unread = partial(red, &["a"], 0);
    unread.realms[0].deny = vec!["{ of a newer version }".into()];
    let mut stood_in = unread.clone();
    stood_in.realms.extend(spec(&[read], &["*"]).realms);
    let view = view(&[
        (1, partial(red, &["*", "b"], 0)),
        (2, partial(blue, &["a"], 3)),
        (3, unread),
        (4, stood_in),
    ]);
    let policy = |number| {
        let found = view
            .access
            .policy(&format!("policy-{number}"), SystemClock.now());
        found.expect("it is in force").clone()
    };
    let [all, own, unread, stood_in] = [1, 2, 3, 4].map(policy);
    let [a, b] = ["a", "b"].map(|name| TenantId::new(name).unwrap());
    let seen = combined_access_filter(&[&all, &own], &[a.clone(), b.clone()]).unwrap();
    assert_eq!(seen.rules[&a].len(), 2, "a span is seen by either");
    assert!(
        !seen.rules.contains_key(&b),
        "a realm of its own shows all of it"
    );
    assert_eq!(
        seen.redaction.mode,
        RedactionLevel::Hide,
        "the stricter one"
    );
    assert!(combined_access_filter(&[&all], std::slice::from_ref(&b)).is_none());
    assert!(
        unread.visibility_rule(&a).is_none(),
        "what is not understood allows nothing"
    );
    assert!(
        stood_in.visibility_rule(&a).is_none(),
        "nor does another realm stand in for it"
    );
    assert!(stood_in.visibility_rule(&b).is_some());
}

#[test]
fn hidden_spans_are_omitted_for_a_caller_that_can_write_to_their_tenant() {
    let (read, write) = (Scope::TracesRead, Scope::TracesWrite);
    let mut reader = spec(&[read], &["a"]);
    reader.realms[0].allow = vec!["{ resource.team = \"red\" }".to_owned()];
    let mut both = reader.clone();
    both.scopes.push(write.to_string());
    let writer = |tenant| spec(&[write], &[tenant]);
    for (policies, expected) in [
        (vec![(1, reader.clone())], RedactionLevel::Attributes),
        (vec![(1, both)], RedactionLevel::Spans),
        (
            vec![(1, reader.clone()), (2, writer("*"))],
            RedactionLevel::Spans,
        ),
        (
            vec![(1, reader), (2, writer("b"))],
            RedactionLevel::Attributes,
        ),
    ] {
        let mut view = view(&policies);
        register_issuer(&mut view, 1, false);
        let clock = ManualClock::new(SystemClock.now());
        let (issuer, token) = issuer_and_token(&clock);
        let gateway = with_issuer(view, issuer, Arc::new(clock));
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, format!("Bearer {token}").parse().unwrap());
        let admitted = gateway.admit(&mut headers, None, read).now_or_never();
        let filter = admitted.unwrap().unwrap().access_filter.unwrap();
        assert_eq!(filter.redaction.mode, expected, "{policies:?}");
    }
}

#[test]
fn hidden_spans_are_omitted_if_their_outline_would_show_why_they_are_hidden() {
    for (deny, expected) in [
        (r#"{ span:name = "pay" }"#, RedactionLevel::Attributes),
        (r#"{ span.status = "error" }"#, RedactionLevel::Attributes),
        (r#"{ span:status = "error" }"#, RedactionLevel::Spans),
        (r#"{ span:kind = "client" }"#, RedactionLevel::Spans),
    ] {
        let mut reader = spec(&[Scope::TracesRead], &["a"]);
        reader.realms[0].deny = vec![deny.to_owned()];
        let gateway = gateway(view(&[(1, reader)]));

        let mut headers = HeaderMap::new();
        let bearer = format!("Bearer {}", secret(1).reveal());
        headers.insert(AUTHORIZATION, bearer.parse().unwrap());
        let admitted = gateway.admit(&mut headers, None, Scope::TracesRead);
        let filter = admitted.now_or_never().unwrap().unwrap().access_filter;
        assert_eq!(filter.unwrap().redaction.mode, expected, "{deny}");
    }
}

#[test]
fn a_policy_expires_by_the_time_of_the_control_log_if_the_local_clock_is_behind() {
    let read = Scope::TracesRead;
    let expiry = SystemClock.now().plus(Duration::from_secs(3600));
    let mut policy = spec(&[read], &["a"]);
    policy.expires_at = Some(expiry.0);
    let mut view = view(&[(1, policy)]);
    let gateway = gateway(view.clone());
    let ask = || ask(&gateway, secret(1).reveal(), "", read);
    assert_eq!(ask(), Ok("a".to_owned()));
    view.decided_at = expiry;
    gateway.0.view.publish(view.clone());
    assert_eq!(ask(), Err("POLICY_EXPIRED"));
    // A leader's clock was once a year ahead.
    view.decided_at = expiry.plus(Duration::from_hours(365 * 24));
    gateway.0.view.publish(view);
    assert_eq!(ask(), Ok("a".to_owned()));
}

/// A mock forward authentication service. It accepts Ada, rejects Eve, and responds with 502 to any other caller.
fn company(asked: &AtomicU64, headers: &HeaderMap) -> (http::StatusCode, HeaderMap) {
    asked.fetch_add(1, Ordering::Relaxed);
    assert!(headers.contains_key("x-forwarded-for"));
    let mut told = HeaderMap::new();
    let status = match headers[COOKIE].as_bytes() {
        b"session=ada" => {
            told.insert("groups", "policy-1, nothing-of-ours".parse().unwrap());
            told.insert("user", "ada".parse().unwrap());
            http::StatusCode::OK
        }
        b"session=eve" => http::StatusCode::UNAUTHORIZED,
        _ => http::StatusCode::BAD_GATEWAY,
    };
    (status, told)
}

#[tokio::test]
async fn forward_authentication_identifies_callers_and_never_receives_a_token() {
    let asked = Arc::new(AtomicU64::new(0));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/who", listener.local_addr().unwrap());
    let counter = Arc::clone(&asked);
    let page = axum::routing::get(move |headers: HeaderMap| {
        std::future::ready(company(&counter, &headers))
    });
    let pages = axum::Router::new().route("/who", page);
    let serving = axum::serve(listener, pages).into_future();

    let read = Scope::TracesRead;
    let forward = forward_auth::Settings {
        url: url.parse().unwrap(),
        policies: HeaderName::from_static("groups"),
        name: Some(HeaderName::from_static("user")),
        cache_ttl: Duration::from_secs(60),
        timeout: Duration::from_secs(5),
    };
    let view = view(&[(1, spec(&[read], &["a"]))]);
    let gateway = built(
        view,
        Arc::new(takt_oidc::NullIssuerClient),
        Arc::new(SystemClock),
        Some(forward),
    );
    let peer = Peer::new("10.0.0.1".parse().unwrap(), []);
    let enter = async |cookie: &str, scope| {
        let mut headers = HeaderMap::new();
        if !cookie.is_empty() {
            headers.insert(COOKIE, format!("session={cookie}").parse().unwrap());
        }
        let admitted = gateway.admit(&mut headers, Some(&peer), scope).await;
        admitted
            .map(|_| headers[TENANT].clone())
            .map_err(|reject| reject.reason)
    };
    let asking = async {
        for _ in 0..3 {
            assert_eq!(enter("ada", read).await, Ok(HeaderValue::from_static("a")));
            assert_eq!(enter("eve", read).await, Err(MISSING));
        }
        assert_eq!(enter("ada", Scope::TracesWrite).await, Err("SCOPE_MISSING"));
        assert_eq!(enter("", read).await, Err(MISSING));
        let with_token = format!("ada; token={}", secret(1).reveal());
        assert_eq!(enter(&with_token, read).await, Err(MISSING));
        let mut repeated = HeaderMap::new();
        // The second value is `takt_aB3dE6gH9jK` in Base64.
        for value in ["Negotiate abc", "Basic dGFrdF9hQjNkRTZnSDlqSw"] {
            repeated.append(AUTHORIZATION, HeaderValue::from_static(value));
        }
        let rejected = gateway.admit(&mut repeated, Some(&peer), read).await;
        assert_eq!(rejected.unwrap_err().reason, "CREDENTIALS_MALFORMED");
        assert_eq!(asked.load(Ordering::Relaxed), 2, "once for each of them");
        for _ in 0..2 {
            assert_eq!(enter("bob", read).await, Err("FORWARD_AUTH_UNAVAILABLE"));
        }
        assert_eq!(
            asked.load(Ordering::Relaxed),
            4,
            "that it failed is not kept"
        );
        let credential = async |address: &str| {
            let peer = Peer::new(address.parse().unwrap(), []);
            let mut headers = HeaderMap::new();
            headers.insert(COOKIE, HeaderValue::from_static("session=ada"));
            let admitted = gateway.admit(&mut headers, Some(&peer), read).await;
            admitted.unwrap().credential
        };
        let home = credential("10.0.0.1").await;
        assert_eq!(home, credential("10.0.0.2").await, "wherever she is");
    };
    tokio::select! {
        () = asking => {}
        ended = serving => panic!("{ended:?}"),
    }
}

#[test]
fn who_may_ask_for_metrics_alone_gets_no_traces() {
    let (read, metrics) = (Scope::TracesRead, Scope::MetricsRead);
    let mut partial = spec(&[metrics], &["a"]);
    partial.realms[0].allow = vec!["{ resource.team = \"a\" }".to_owned()];
    let gateway = gateway(view(&[
        (1, spec(&[read], &["a"])),
        (2, spec(&[metrics], &["a"])),
        (3, partial),
    ]));
    let ask = |number, scope| ask(&gateway, secret(number).reveal(), "", scope);
    for number in 1..=3 {
        assert_eq!(ask(number, metrics), Ok("a".to_owned()));
    }
    assert_eq!(ask(2, read), Err("SCOPE_MISSING"));
}

/// Handlers behind the gateway receive a key that identifies the caller, so that they can share resources fairly.
#[tokio::test]
async fn pages_are_told_callers_apart() {
    let read = Scope::TracesRead;
    let gateway = gateway(view(&[
        (1, spec(&[read], &["a"])),
        (2, spec(&[read], &["a"])),
    ]));
    let page = async |request: axum::extract::Request| {
        let credential = request.extensions().get::<CredentialKey>();
        credential.map_or_else(String::new, |credential| credential.0.to_string())
    };
    let door = axum::middleware::from_fn(move |request, next| {
        auth_middleware(gateway.clone(), request, next)
    });
    let pages = axum::Router::new().route("/api/search", axum::routing::get(page));
    let pages = pages.layer(door);
    let ask = async |number| {
        let bearer = format!("Bearer {}", secret(number).reveal());
        let request = http::Request::get("/api/search").header(AUTHORIZATION, bearer);
        let request = request.body(axum::body::Body::empty()).unwrap();
        let answer = pages.clone().oneshot(request).await.unwrap();
        let body = axum::body::to_bytes(answer.into_body(), 99).await.unwrap();
        assert!(!body.is_empty());
        body
    };
    assert_eq!(ask(1).await, ask(1).await);
    assert_ne!(ask(1).await, ask(2).await);
}

#[tokio::test]
async fn who_is_refused_before_all_was_sent_hears_that_the_connection_ends() {
    use axum::body::Body;
    let gateway = gateway(view(&[]));
    let door = axum::middleware::from_fn(move |request, next| {
        auth_middleware(gateway.clone(), request, next)
    });
    let pages = axum::Router::new().layer(door);
    for (body, ends) in [(Body::from("{}"), true), (Body::empty(), false)] {
        let request = http::Request::post("/api/mcp").body(body).unwrap();
        let answer = pages.clone().oneshot(request).await.unwrap();
        assert_eq!(answer.status(), 401);
        assert_eq!(answer.headers().contains_key("connection"), ends);
    }
}

#[test]
fn a_path_that_nobody_entered_is_none() {
    use routes::{RouteAccess, required_access};
    let read = Some(RouteAccess::RequiresScope(Scope::TracesRead));
    assert_eq!(required_access("/api/v2/search/tags", false), read);
    assert_eq!(
        required_access("/api/echo", false),
        Some(RouteAccess::Public)
    );
    assert_eq!(
        required_access("/tempopb.StreamingQuerier/Search", true),
        read
    );
    for unknown in [
        "/new",
        "/api/new",
        "/api/traces/",
        "/api/search/",
        "/Status",
    ] {
        assert_eq!(required_access(unknown, false), None, "{unknown}");
    }
    assert_eq!(required_access("/tempopb.StreamingQuerier/New", true), None);
    assert_eq!(required_access("/api/search", true), None);
}

/// A mock OIDC issuer: its encoded key set, and the number of times that it was fetched.
#[derive(Debug)]
struct Issues(Mutex<Vec<u8>>, AtomicU64);

#[tonic::async_trait]
impl takt_oidc::IssuerClient for Issues {
    async fn fetch(&self, _: &str) -> Result<(Vec<u8>, Option<Duration>), takt_oidc::FetchError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        Ok((self.0.lock().clone(), None))
    }
}

/// Registers the issuer `corp`, whose `groups` claim names access policies.
fn register_issuer(view: &mut View, version: u64, inactive: bool) {
    let spec = admin::OidcIssuerSpec {
        issuer: "https://accounts.example".into(),
        audiences: vec!["takt".into()],
        algorithms: vec!["ES256".into()],
        mappings: vec![admin::ClaimMapping {
            claim: "groups".into(),
            pattern: "(.*)".into(),
            policy: String::new(),
        }],
        inactive,
        ..admin::OidcIssuerSpec::default()
    };
    let issuer = admin::OidcIssuer {
        name: "corp".into(),
        spec: Some(spec),
        version,
        ..admin::OidcIssuer::default()
    };
    let shown = admin::Row {
        row: Some(admin::row::Row::OidcIssuer(issuer)),
    };
    let row = wire::NodeRow {
        row: Some(Row::Shown(shown)),
    };
    let row = row.encode_to_vec().into();
    let key = RowKey::new(Resource::OidcIssuer, "", "corp");
    view.access
        .apply_row(&ResourceRows::default(), &key, Some(&row))
        .unwrap();
}

/// Returns the issuer `corp`, and a token from it that is valid for two hours.
fn issuer_and_token(clock: &ManualClock) -> (Arc<Issues>, String) {
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let key = EncodingKey::from_ec_pem(pair.serialize_pem().as_bytes()).unwrap();
    let mut public = Jwk::from_encoding_key(&key, Algorithm::ES256).unwrap();
    public.common.key_id = Some("one".into());
    let keys = serde_json::to_vec(&JwkSet { keys: vec![public] }).unwrap();
    let issuer = Arc::new(Issues(Mutex::new(keys), AtomicU64::new(0)));

    let now = clock.now().as_secs();
    let claims = serde_json::json!({
        "iss": "https://accounts.example", "sub": "ada", "aud": "takt", "iat": now, "exp": now + 7200,
        "groups": ["policy-1", "policy-2", "policy-3"],
    });
    let mut header = Header::new(Algorithm::ES256);
    header.kid = Some("one".into());
    let token = jsonwebtoken::encode(&header, &claims, &key).unwrap();
    (issuer, token)
}

#[test]
fn whom_an_issuer_vouches_for_may_do_what_the_policies_of_the_claims_say() {
    let (read, write) = (Scope::TracesRead, Scope::TracesWrite);
    let mut view = view(&[(1, spec(&[read], &["a"])), (2, spec(&[write], &["b"]))]);
    register_issuer(&mut view, 1, false);
    let clock = ManualClock::new(SystemClock.now());
    let (issuer, token) = issuer_and_token(&clock);
    let keys = Arc::<Issues>::clone(&issuer);
    let gateway = with_issuer(view.clone(), keys, Arc::new(clock.clone()));

    for _ in 0..3 {
        assert_eq!(ask(&gateway, &token, "", read), Ok("a".to_owned()));
    }
    assert_eq!(ask(&gateway, &token, "", write), Ok("b".to_owned()));
    assert_eq!(ask(&gateway, &token, "b", read), Err("TENANT_OUT_OF_REALM"));
    assert_eq!(
        ask(&gateway, &token, "", Scope::RulesRead),
        Err("SCOPE_MISSING")
    );
    assert_eq!(issuer.1.load(Ordering::Relaxed), 1);
    *issuer.0.lock() = br#"{ "keys": [] }"#.to_vec();
    assert_eq!(ask(&gateway, &token, "", read), Ok("a".to_owned()));
    clock.advance(Duration::from_secs(3600));
    assert_eq!(
        ask(&gateway, &token, "", read),
        Err("JWT_KEYS_UNAVAILABLE"),
        "withdrawn"
    );

    register_issuer(&mut view, 2, true);
    gateway.0.view.publish(view);
    assert_eq!(ask(&gateway, &token, "", read), Err("JWT_ISSUER_UNKNOWN"));
}

#[tokio::test]
async fn a_token_is_retryable_while_the_keys_of_its_issuer_are_unavailable() {
    let write = Scope::TracesWrite;
    let mut view = view(&[(1, spec(&[write], &["a"]))]);
    register_issuer(&mut view, 1, false);
    let clock = ManualClock::new(SystemClock.now());
    let (issuer, token) = issuer_and_token(&clock);
    let key_set = std::mem::take(&mut *issuer.0.lock());
    let keys = Arc::<Issues>::clone(&issuer);
    let gateway = with_issuer(view, keys, Arc::new(clock.clone()));
    let bearer: HeaderValue = format!("Bearer {token}").parse().unwrap();
    let send = async || {
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, bearer.clone());
        gateway
            .admit(&mut headers, None, write)
            .await
            .map_err(mask_auth_failure_reason)
    };
    let reject = send().await.unwrap_err();
    assert_eq!(reject.code, ErrorCode::Unavailable);
    assert_eq!(reject.reason, "JWT_KEYS_UNAVAILABLE");

    let door = gateway.clone();
    let door = axum::middleware::from_fn(move |request, next| {
        auth_middleware(door.clone(), request, next)
    });
    let pages = axum::Router::new().layer(door);
    let query = async |path: &str, content: &str| {
        let request = http::Request::get(path)
            .header(AUTHORIZATION, bearer.clone())
            .header(CONTENT_TYPE, content);
        let request = request.body(axum::body::Body::empty()).unwrap();
        pages.clone().oneshot(request).await.unwrap()
    };
    let over_http = query("/api/search", "").await;
    assert_eq!(over_http.status(), 503);
    assert_eq!(over_http.headers()["retry-after"], "5");
    let over_grpc = query("/tempopb.StreamingQuerier/Search", "application/grpc").await;
    assert_eq!(over_grpc.headers()["grpc-status"], "14");

    *issuer.0.lock() = key_set;
    clock.advance(reject.retry_after.unwrap());
    let admitted = send().await.unwrap();

    // The cached keys expire, and so does the token of the request in progress.
    issuer.0.lock().clear();
    clock.advance(Duration::from_secs(25 * 3600));
    assert_eq!(gateway.recheck_access(&admitted).await, Err(reject));
}
