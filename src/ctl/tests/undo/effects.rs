//! Tests the warnings about harmful effects, which dry runs and undo share.

use super::change;
use crate::ctl::tests::Server;

const NONE: [&str; 0] = [];
const SAMPLING_STARTS: &str = "Sampling starts for shop: traces that no policy keeps are dropped.";
const SLOW: &str = r#"policy create shop --name slow --rule {"latency":{"above_ns":"2s"}}"#;
const ERRORS: &str =
    r#"policy create shop --name errors --rule {"status_code":{"status_codes":["error"]}}"#;

async fn start_with_shop() -> Server {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    server
}

/// Returns the warnings of a command's dry run.
async fn warnings(server: &Server, words: &str) -> Vec<String> {
    let output = server.ctl(&format!("{words} --dry-run")).await;
    let lines = output.lines();
    let warnings = lines.filter_map(|line| line.strip_prefix("warning: "));
    warnings.map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_policy_that_keeps_only_some_traces_starts_sampling() {
    let server = start_with_shop().await;
    let keep_all = r#"policy create shop --name all --rule {"always_sample":{}}"#;
    assert_eq!(warnings(&server, keep_all).await, NONE);
    assert_eq!(warnings(&server, &format!("{SLOW} --shadow")).await, NONE);
    assert_eq!(warnings(&server, SLOW).await, [SAMPLING_STARTS]);

    server.ctl(SLOW).await;
    assert_eq!(warnings(&server, ERRORS).await, NONE);
    assert_eq!(warnings(&server, "policy delete shop slow").await, NONE);

    let undo = change(&server, "policy delete shop slow").await;
    assert_eq!(warnings(&server, &undo).await, [SAMPLING_STARTS]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_that_is_deleted_shadowed_or_narrowed_loses_traces() {
    let server = start_with_shop().await;
    server.ctl(ERRORS).await;
    let undo = change(&server, SLOW).await;

    let lost = ["Traces that only the policy “slow” keeps are dropped from now on."];
    let shadow = "policy update shop slow --shadow=true";
    for words in ["policy delete shop slow", shadow, undo.as_str()] {
        assert_eq!(warnings(&server, words).await, lost, "{words}");
    }

    let above = |limit: &str| {
        format!(r#"policy update shop slow --rule {{"latency":{{"above_ns":"{limit}"}}}}"#)
    };
    let narrowed =
        ["Traces that only the old version of the policy “slow” keeps are dropped from now on."];
    assert_eq!(warnings(&server, &above("1s")).await, NONE);
    assert_eq!(warnings(&server, &above("3s")).await, narrowed);

    let rate = "policy update shop slow --max-spans-per-second";
    server.ctl(&format!("{rate} 10")).await;
    assert_eq!(warnings(&server, &format!("{rate} 20")).await, NONE);
    assert_eq!(warnings(&server, &format!("{rate} 5")).await, narrowed);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drop_policy_loses_traces_once_it_leaves_shadow_mode() {
    let server = start_with_shop().await;
    let rule = r#"{"drop":{"policies":[{"span_count":{"min_spans":100}}]}}"#;
    let create = format!("policy create shop --name noise --shadow --rule {rule}");
    assert_eq!(warnings(&server, &create).await, NONE);
    server.ctl(&create).await;

    let activate = "policy update shop noise --shadow=false";
    assert_eq!(
        warnings(&server, activate).await,
        ["The policy “noise” starts to drop traces, even those that another policy keeps."]
    );
    let undo = change(&server, activate).await;
    assert_eq!(warnings(&server, &undo).await, NONE);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_traces_expire_sooner_with_a_shorter_retention() {
    let server = start_with_shop().await;
    for scope in ["--defaults", "--tenant shop"] {
        let set = format!("overrides change {scope} --set sampling.dropped_retention");
        assert_eq!(warnings(&server, &format!("{set}=48h")).await, NONE);
        assert_eq!(
            warnings(&server, &format!("{set}=1h")).await,
            [
                "Traces that sampling dropped expire after 1h instead of 24h, and then cannot be restored."
            ]
        );
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn other_terms_change_the_prices_or_end_the_billing() {
    let server = start_with_shop().await;
    for card in ["standard", "premium"] {
        let create = format!("billing create-rate-card {card} --currency EUR --from 2023-11");
        server.ctl(&format!("{create} --minimum 5.00")).await;
    }
    let set = "billing set-terms shop --from 2023-11 --card";
    assert_eq!(warnings(&server, &format!("{set} standard")).await, NONE);
    let undo = change(&server, &format!("{set} standard")).await;

    assert_eq!(
        warnings(&server, &format!("{set} premium")).await,
        ["The prices of shop change starting 2023-11, from rate card standard to premium."]
    );
    assert_eq!(
        warnings(&server, &format!("{set} standard --minimum 9.00")).await,
        ["The negotiated prices of shop change starting 2023-11."]
    );
    assert_eq!(
        warnings(&server, &undo).await,
        ["The usage of shop is no longer billed starting 2023-11."]
    );

    let deletion = server.ctl("tenant delete shop --dry-run").await;
    for expected in [
        "Billing of shop ends on 2023-11-14 at 22:13 UTC",
        "warning: The usage of shop is no longer billed once its terms have ended.",
    ] {
        assert!(deletion.contains(expected), "{deletion}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn terms_that_start_later_leave_usage_unbilled_unless_earlier_terms_apply() {
    let server = start_with_shop().await;
    server
        .ctl("billing create-rate-card standard --currency EUR --from 2023-11 --minimum 5.00")
        .await;
    let set = "billing set-terms shop --card standard --from 2023-12 --since";
    server.ctl(&format!("{set} 2023-12-05")).await;

    let later = format!("{set} 2023-12-08");
    let preview = server.ctl(&format!("{later} --dry-run")).await;
    let sentence = "shop is billed with rate card standard starting 2023-12-08 at 00:00 UTC";
    assert!(preview.contains(sentence), "{preview}");
    assert_eq!(
        warnings(&server, &later).await,
        ["The usage of shop is no longer billed before its terms begin."]
    );
    assert_eq!(warnings(&server, &format!("{set} 2023-12-02")).await, NONE);

    server
        .ctl("billing set-terms shop --card standard --from 2023-11")
        .await;
    assert_eq!(warnings(&server, &later).await, NONE);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_narrower_attribute_rule_unmasks_values() {
    let server = start_with_shop().await;
    let set = "attribute-rules set shop --name secrets --action mask";
    server.ctl(&format!("{set} --keys a.m --keys a.n")).await;

    for (keys, unmasks) in [
        ("--keys a.m --keys a.n --keys b", false),
        ("--keys a.*", false),
        ("--keys a.m", true),
        ("--keys a.* --except-keys a.n", true),
        ("--detect email", true),
    ] {
        let preview = server.ctl(&format!("{set} {keys} --dry-run")).await;
        assert_eq!(preview.contains("no longer masked"), unmasks, "{preview}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redaction_is_permanent_unless_it_only_counts() {
    let server = start_with_shop().await;
    server.ctl("attribute-rules enable shop --only card").await;

    let redact = "job redact-attributes --tenant shop --rule-names card";
    assert_eq!(
        warnings(&server, redact).await,
        ["The redaction permanently removes the matching data of shop."]
    );
    let count = format!("{redact} --count-only");
    assert_eq!(warnings(&server, &count).await, NONE);

    let mistyped = "job redact-traces --tenant shop2 --trace-ids abc";
    let output = server.ctl(mistyped).await;
    assert!(output.contains("`shop2` has not been created"), "{output}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_tenant_or_an_issuer_names_what_is_lost() {
    let server = start_with_shop().await;
    assert_eq!(
        warnings(&server, "tenant delete shop").await,
        ["All traces of shop are deleted now, and its alerts stop."]
    );
    assert_eq!(
        warnings(&server, "tenant delete shop --grace-period 7d").await,
        ["All traces of shop are deleted after the grace period, and its alerts stop."]
    );

    let create = [
        "oidc-issuer create corp --issuer https://corp.example --audiences takt",
        "--jwks-url http://127.0.0.1:1/keys --algorithms ES256",
        r#"--mappings {"claim":"groups","pattern":"takt-(.*)"}"#,
    ];
    server.ctl(&create.join(" ")).await;
    assert_eq!(
        warnings(&server, "oidc-issuer delete corp").await,
        ["Users of the issuer corp can no longer sign in."]
    );
    server.stop().await;
}
