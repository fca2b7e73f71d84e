//! Attribute rules: a rewritten request has the same spans, and no valid span becomes malformed.

use std::path::Path;
use std::sync::LazyLock;

use takt_attribute_rules::Rewriter;
use takt_model::TenantId;
use takt_trace::scan::scan;
use takt_trace::wire::put_bytes;

use super::{Effect, FuzzTarget, hash_effect, otlp};

const RULES: &str = r#"[
    {"name": "email", "action": "mask", "detect": "email", "except_keys": ["*.name"]},
    {"name": "bearer", "action": "hash", "detect": "bearer"},
    {"name": "card", "action": "mask", "detect": "card"},
    {"name": "digits", "action": "truncate", "pattern": "é\\w+|9\\d+", "max_bytes": 2},
    {"name": "secrets", "action": "drop", "pattern": "key=(\\S+)", "group": 1},
    {"name": "hosts", "action": "hash", "keys": ["host.*", "event:name"]},
    {"name": "urls", "action": "truncate", "keys": ["url.*"], "max_bytes": 20}
]"#;

const MAX_BYTES: usize = 64 << 20;

static REWRITER: LazyLock<Rewriter> = LazyLock::new(|| {
    let rules = RULES.parse().expect("the rules are valid");
    let tenant = TenantId::new("shop").expect("the ID is valid");
    Rewriter::new(&rules, Some(&"secret".into()), &tenant).expect("there is a secret")
});

pub(super) fn target(golden: &Path) -> anyhow::Result<FuzzTarget> {
    let mut seeds = otlp::target(golden)?.seeds;
    seeds.extend([
        br#"{"to":"s\u00f8ren\u0040example.com","n":[4111111111111111]}"#.to_vec(),
        b"next=%2Fa%3Faccess_token%3Dq7%252F&auth=Bearer+q7Rk2mXw9".to_vec(),
    ]);
    Ok(FuzzTarget {
        name: "attribute-rules",
        seeds,
        words: &[
            b"ada@example.com",
            b"Bearer ",
            b"access_token\":\"",
            b"4111 1111 1111 1111",
            b"%C3%A9",
            b"%25",
            b"\\\\\\\"",
            b"\\u00e9",
            b"&#64;",
            b"\xef\xbc\xa0",
        ],
        run,
    })
}

/// Uses the input as a request, and as a span's name. Few mutations of text would survive inside a
/// request, because they change its length.
fn run(input: &[u8]) -> Effect {
    let mut named = input.to_vec();
    for field in [5, 2, 2, 1] {
        let content = std::mem::take(&mut named);
        put_bytes(&mut named, field, &content);
    }
    hash_effect(&(check(input) + &check(&named)))
}

fn check(request: &[u8]) -> String {
    let Ok(Some(rewritten)) = REWRITER.rewrite_request(request, MAX_BYTES) else {
        return String::new();
    };
    let count = |request| {
        let found = scan(request, |span| span.malformed.is_none());
        found.ok().map(|found| (found.spans, found.rejected))
    };

    let before = count(request);
    let after = count(&rewritten);
    assert_eq!(
        before.map(|(spans, _)| spans),
        after.map(|(spans, _)| spans),
        "rules neither add nor remove spans"
    );
    assert!(after <= before, "rules do not make a span malformed");
    format!("{after:?} {}", rewritten.len().abs_diff(request.len()))
}
