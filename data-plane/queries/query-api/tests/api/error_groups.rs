//! Error groups, statements and the incidents that name them. Each test checks spans in memory and
//! in a rollup.

use bytes::Bytes;
use opentelemetry_proto::tonic::trace::v1::TracesData;
use prost::Message as _;
use serde_json::{Value, json};
use takt_model::TenantId;
use takt_query::Settings;

use crate::fixture::{Fixture, Span, encode, span};
use crate::queries::escaped;
use crate::services::roll_up;

const START: u64 = 6000;
const ONSET: u64 = 7800;
const END: u64 = 8400;
const SERVER: i32 = 2;
const CLIENT: i32 = 3;
const NULL_POINTER: &str = "java.lang.NullPointerException";

/// Returns the response of each route, and checks that a rollup gives the same one.
async fn responses<const N: usize>(request: Bytes, routes: [&str; N]) -> [Value; N] {
    let paths = routes.map(|it| format!("/api/{it}?start={START}&end={END}"));
    let fixture = Fixture::open(Settings::default());
    // Later spans make the block large enough to get a rollup.
    let later = (0..4000).map(|n| span(&format!("f{n:08x}"), 1).at(20_000, 1));
    fixture.send(TenantId::SINGLE, &Vec::from_iter(later)).await;
    fixture.send_request(request).await;
    let mut live = Vec::new();
    for path in &paths {
        let response = fixture.get(path).await.json();
        assert_eq!(response["status"], "COMPLETE", "{response}");
        live.push(response);
    }

    fixture.store_live(TenantId::SINGLE).await;
    roll_up(&fixture).await;
    for (path, live) in paths.iter().zip(&live) {
        let process = fixture.start_process(Settings::default());
        assert_eq!(&process.get(path).await.json(), live, "{path}");
        if path.starts_with("/api/errors") {
            assert_eq!(process.opened_stripes(), 0);
        }
    }
    fixture.close().await;
    live.try_into().unwrap()
}

/// Returns the groups of a file in `tests/data/errors`, whose spans are moved into the time range.
async fn groups_of_file(name: &str) -> Vec<String> {
    let root = env!("CARGO_MANIFEST_DIR");
    let json = std::fs::read(format!("{root}/../../../tests/data/errors/{name}.json")).unwrap();
    let mut data: TracesData = serde_json::from_slice(&json).unwrap();
    let resources = data.resource_spans.iter_mut();
    let scopes = resources.flat_map(|it| &mut it.scope_spans);
    for span in scopes.flat_map(|it| &mut it.spans) {
        span.start_time_unix_nano = ONSET * 1_000_000_000;
        span.end_time_unix_nano = span.start_time_unix_nano + 1_000_000;
    }
    let [errors] = responses(data.encode_to_vec().into(), ["errors"]).await;
    groups(&errors)
}

/// Describes each group as `service type: message at frame`, in alphabetical order.
fn groups(report: &Value) -> Vec<String> {
    let describe = |group: &Value| {
        let [service, kind, message] =
            ["service", "type", "message"].map(|key| group[key].as_str().unwrap());
        let frame = group["frames"][0].as_str();
        let frame = frame.map(|it| format!(" at {it}")).unwrap_or_default();
        let new = if group["isNew"] == true { " (new)" } else { "" };
        format!("{service} {kind}: {message}{frame}{new}")
    };
    let mut groups = Vec::from_iter(report["groups"].as_array().unwrap().iter().map(describe));
    groups.sort();
    groups
}

fn request(second: u64) -> Span {
    let span = span(&format!("{second:x}"), 1).of("app").kind(SERVER);
    span.named("POST /order").at(second, 20)
}

/// Returns a request every four seconds. `change` gets each with its second and its number.
fn traffic(change: impl Fn(Span, u64, u64) -> Span) -> Bytes {
    let seconds = (START + 1..END).step_by(4).zip(0..);
    let spans = seconds.map(|(second, number)| change(request(second), second, number));
    encode(&Vec::from_iter(spans))
}

fn throwing(span: Span, kind: &str, message: &str) -> Span {
    let span = span.failed("").event("exception");
    span.saying("exception.type", kind)
        .saying("exception.message", message)
}

fn null_pointer(span: Span, function: &str, line: u64) -> Span {
    let stack_trace = format!("{NULL_POINTER}\n\tat {function}(Shop.java:{line})");
    throwing(span, NULL_POINTER, "\"it\" is null").saying("exception.stacktrace", &*stack_trace)
}

fn summaries(report: &Value) -> Vec<&str> {
    let incidents = report["incidents"].as_array().unwrap().iter();
    Vec::from_iter(incidents.map(|it| it["summary"].as_str().unwrap()))
}

#[tokio::test]
async fn bugs_in_two_functions_are_two_groups_in_every_language() {
    let groups = groups_of_file("seven-languages").await;
    let frames = groups.iter().map(|it| it.rsplit_once(" at ").unwrap().1);
    assert_eq!(
        Vec::from_iter(frames),
        [
            "Shop.Orders.price",
            "Shop.Orders.street",
            "main.price",
            "main.street",
            "shop.Billing.charge",
            "shop.Shipping.label",
            "price (price.js)",
            "street (street.js)",
            "price (price.php)",
            "street (street.php)",
            "price (price.py)",
            "street (street.py)",
            "price (price.rb)",
            "street (street.rb)",
        ]
    );
}

#[tokio::test]
async fn wrapped_exceptions_are_grouped_by_their_cause() {
    assert_eq!(
        groups_of_file("wrapped-causes").await,
        [
            "dotnet System.InvalidCastException: not a date at Shop.Dates.Write",
            "dotnet System.TimeoutException: no answer at Shop.Pool.Take",
            "java java.io.IOException: disk is full at shop.Files.write",
            "java java.text.ParseException: bad date at shop.Dates.read",
            "python TimeoutError: no answer at pay (pay.py)",
            "python ValueError: no stock at stock (stock.py)",
        ]
    );
}

#[tokio::test]
async fn one_cause_in_several_wrappers_is_one_group() {
    let stack_trace = "Failed\nCaused by: Full: no space\n\tat shop.Files.write(Files.java:3)";
    let spans = [(ONSET, "Failed"), (ONSET + 1, "Aborted")].map(|(second, wrapper)| {
        throwing(request(second), wrapper, "").saying("exception.stacktrace", stack_trace)
    });
    let [errors] = responses(encode(&spans), ["errors"]).await;
    assert_eq!(groups(&errors), ["app Full: no space at shop.Files.write"]);
    assert_eq!(
        errors["groups"][0]["wrappers"],
        json!(["Aborted", "Failed"])
    );
}

#[tokio::test]
async fn a_search_for_a_group_finds_the_spans_that_the_group_counts() {
    let thrown_in = |second: u64, functions: [&str; 3]| {
        let frames = functions.map(|it| format!("\n\tat shop.Cart.{it}(Cart.java:1)"));
        let stack_trace = format!("Full{}", frames.concat());
        throwing(request(second), "Full", "disk").saying("exception.stacktrace", &*stack_trace)
    };
    let callee = span(&format!("{:x}", ONSET + 5), 2).of("stock").under(1);
    let spans = [
        thrown_in(ONSET, ["save", "add", "post"]),
        thrown_in(ONSET + 1, ["write", "save", "add"]),
        throwing(throwing(request(ONSET + 2), "Full", "disk"), "Closed", ""),
        throwing(request(ONSET + 3), "Closed", "by the peer"),
        request(ONSET + 4).failed(""),
        request(ONSET + 5).failed(""),
        callee.at(ONSET + 5, 10).failed("empty"),
    ];
    let groups = [
        "Full\ndisk\nshop.Cart.save\tshop.Cart.add",
        "Full\ndisk\nshop.Cart.write\tshop.Cart.save",
        "Closed\n",
        "Closed\nby the peer",
        "\n",
        "\nempty",
    ];

    let fixture = Fixture::open(Settings::default());
    fixture.send_request(encode(&spans)).await;
    for is_stored in [false, true] {
        if is_stored {
            fixture.store_live(TenantId::SINGLE).await;
        }
        for (second, group) in (ONSET..).zip(groups) {
            let query = escaped(&format!("{{ span:errorGroup = {group:?} }}"));
            let path = format!("/api/search?start={START}&end={END}&q={query}");
            let found = fixture.get(&path).await.json();
            assert_eq!(found["traces"].as_array().unwrap().len(), 1, "{found}");
            assert_eq!(found["traces"][0]["traceID"], format!("{second:x}"));
            assert_eq!(found["traces"][0]["spanSets"][0]["matched"], 1);
        }
    }
    fixture.close().await;
}

#[tokio::test]
async fn codes_tell_failures_apart() {
    assert_eq!(
        groups_of_file("codes").await,
        [
            "axios ERR_BAD_REQUEST: Request failed with status code 401",
            "axios ERR_BAD_REQUEST: Request failed with status code 429",
            "mysql MySQLdb.OperationalError: (1040, ?",
            "mysql MySQLdb.OperationalError: (1213, ?",
        ]
    );
}

#[tokio::test]
async fn groups_and_summaries_have_no_quoted_values() {
    let spans = traffic(|span, second, number| {
        let name = ["Alpha Tester", "Beta Tester"][usize::from(number % 2 == 0)];
        let message = match number / 2 {
            _ if second > ONSET => format!("cannot open Account(user='{name}', password='word')"),
            0 => format!("undefined method `greet' for #<struct Member name=\"{name}\">"),
            1 => format!("cannot bill Member(name='{name}')"),
            2 => format!("rejected {{\"name\":\"{name}\"}}"),
            _ => return span,
        };
        span.failed(&message)
    });
    let [errors, incidents] = responses(spans, ["errors", "incidents"]).await;
    assert_eq!(
        groups(&errors),
        [
            "app : cannot bill Member(name=?)",
            "app : cannot open Account(user=?, password=?) (new)",
            "app : rejected {?:?}",
            "app : undefined method ? for #<struct Member name=?>",
        ]
    );
    let text = incidents.to_string();
    assert!(
        text.contains("password=?") && !text.contains("Tester"),
        "{text}"
    );
}

#[tokio::test]
async fn a_deploy_with_a_second_null_pointer_has_a_new_error_wherever_in_a_minute_it_begins() {
    for deploy in [ONSET, ONSET + 8, ONSET + 30, ONSET + 52] {
        let spans = traffic(|span, second, number| {
            let (version, line) = if second > deploy {
                ("2.0", 9)
            } else {
                ("1.0", 4)
            };
            let span = span.with_resource("service.version", version);
            match number {
                _ if number % 50 == 0 => null_pointer(span, "shop.Billing.charge", line),
                _ if number % 3 == 0 && second > deploy => {
                    null_pointer(span, "shop.Mail.send", line)
                }
                _ => span,
            }
        });
        let [errors, incidents] = responses(spans, ["errors", "incidents"]).await;
        assert_eq!(
            groups(&errors),
            [
                format!("app {NULL_POINTER}: ? is null at shop.Billing.charge"),
                format!("app {NULL_POINTER}: ? is null at shop.Mail.send (new)"),
            ]
        );
        let summaries = summaries(&incidents);
        let expected = "because app 2.0 throws a new NullPointerException.";
        assert!(
            matches!(summaries[..], [only] if only.ends_with(expected)),
            "{deploy}: {summaries:?}"
        );
    }
}

#[tokio::test]
async fn an_error_that_gains_or_loses_its_frames_is_not_new_and_no_incident() {
    for has_frames_later in [true, false] {
        let spans = traffic(|span, second, number| {
            let span = match number % 5 {
                0 => throwing(span, NULL_POINTER, "it is null"),
                1 => throwing(span, "Failed", "cannot save"),
                _ => return span,
            };
            if (second > ONSET) != has_frames_later {
                return span;
            }
            let cause = if number % 5 == 1 {
                "Caused by: Full"
            } else {
                ""
            };
            let stack_trace = format!("Error\n{cause}\n\tat shop.Files.write(Files.java:3)");
            span.saying("exception.stacktrace", &*stack_trace)
        });
        let [errors, incidents] = responses(spans, ["errors", "incidents"]).await;
        let groups = groups(&errors);
        assert_eq!(groups.len(), 4);
        assert!(groups.iter().all(|it| !it.ends_with("(new)")), "{groups:?}");
        assert_eq!(summaries(&incidents), [""; 0]);
    }
}

#[tokio::test]
async fn long_statements_are_told_apart_by_their_conditions() {
    let columns = "\"auth_user\".\"first_name\", ".repeat(15);
    let select = format!("SELECT {columns}\"id\" FROM \"auth_user\" WHERE");
    let spans = (ONSET..ONSET + 25).flat_map(|second| {
        let (condition, millis) = match second {
            ONSET => ("email LIKE %s", 2000),
            _ => ("id = %s", 1),
        };
        let query = span(&format!("{second:x}"), 2).of("app").kind(CLIENT);
        let query = query.under(1).at(second, millis);
        let query = query.with("db.system.name", "postgresql");
        let statement = format!("{select} {condition}");
        [request(second), query.with("db.query.text", &*statement)]
    });
    let [report] = responses(encode(&Vec::from_iter(spans)), ["statements"]).await;
    let rows = report["statements"].as_array().unwrap().iter().map(|row| {
        let [calls, mean] = ["calls", "meanSeconds"].map(|key| row[key].as_f64().unwrap());
        let condition = row["statement"].as_str().unwrap().strip_prefix(&select);
        format!("{calls:.0} of {mean:.3} s:{}", condition.unwrap())
    });
    assert_eq!(
        Vec::from_iter(rows),
        ["1 of 2.000 s: email LIKE ?", "24 of 0.001 s: id = ?"]
    );
}

#[tokio::test]
async fn a_sender_that_starts_to_sample_is_no_incident() {
    let before = (START + 1..ONSET).map(request);
    let after = (ONSET + 1..END).step_by(16);
    let spans = before.chain(after.map(|second| request(second).state("ot=th:f")));
    let routes = ["incidents", "services"];
    let [incidents, services] = responses(encode(&Vec::from_iter(spans)), routes).await;
    assert_eq!(summaries(&incidents), [""; 0]);
    assert_eq!(services["services"][0]["current"]["requests"], 2407.0);
}

#[tokio::test]
async fn a_proxy_that_sets_no_status_can_have_an_incident() {
    let spans = traffic(|span, second, _| {
        span.with(
            "http.status_code",
            if second > ONSET { "503" } else { "200" },
        )
    });
    let [incidents] = responses(spans, ["incidents"]).await;
    let summaries = summaries(&incidents);
    assert!(
        matches!(summaries[..], [only] if only.starts_with("app fails 100 % of requests")),
        "{summaries:?}"
    );
}
