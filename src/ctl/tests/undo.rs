//! Tests `takt ctl undo`, and the effects that previews name.

mod effects;
mod history;
mod random_changes;

use super::*;

/// Runs a command, and returns the command that undoes it.
async fn change(server: &Server, words: &str) -> String {
    server.ctl(words).await;
    format!("undo {} --yes", server.log.local_state().revision)
}

async fn rejection(server: &Server, words: &str) -> String {
    let error = server.try_ctl(words).await.unwrap_err();
    assert_eq!(exit_code(&error), EXIT_REJECTED, "{error}");
    error.to_string()
}

/// Asserts that the preview of `undo` and the undo itself both give `remedy`.
async fn assert_impossible(server: &Server, undo: &str, remedy: &str) {
    // The command words a declined preview differently from the server's error.
    let preview = rejection(server, &format!("{undo} --dry-run")).await;
    assert!(preview.contains("cannot undo this change. "), "{preview}");

    let revision = undo.split(' ').nth(1).unwrap();
    let direct = rejection(
        server,
        &format!("resource undo-change --revision {revision}"),
    )
    .await;
    for error in [preview, direct] {
        assert!(error.contains(remedy), "{error}");
        assert!(error.ends_with("(UNDO_IMPOSSIBLE)"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn undoing_the_first_limit_keeps_the_tenant_and_its_later_masking() {
    let server = Server::start().await;
    let set = "overrides change --tenant single-tenant --set ingestion.rate_limit_bytes";
    let first = change(&server, &format!("{set}=1MB")).await;
    let second = change(&server, &format!("{set}=2MB")).await;
    let masking = change(&server, "attribute-rules enable single-tenant --only card").await;

    let history = server
        .ctl("resource list-history --tenant single-tenant")
        .await;
    let statuses = history.lines().map(|line| line.split_whitespace());
    let statuses =
        statuses.filter_map(|mut words| words.find(|it| ["possible", "conflict"].contains(it)));
    assert_eq!(
        Vec::from_iter(statuses),
        ["possible", "possible", "conflict"]
    );
    assert!(
        rejection(&server, &first)
            .await
            .ends_with("(UNDO_CONFLICT)")
    );

    server.ctl(&second).await;
    let undone = server.ctl(&first).await;
    let deletion = "ingestion.rate_limit_bytes of single-tenant is deleted";
    assert!(undone.contains(deletion), "{undone}");
    assert!(server.ctl(&first).await.contains("already have the values"));

    let preview = server.ctl(&format!("{masking} --dry-run")).await;
    assert!(preview.contains("no longer masked"), "{preview}");
    let rules = server.ctl("attribute-rules list single-tenant").await;
    assert!(rules.contains("card numbers"), "{rules}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rate_card_is_never_replaced_and_a_final_invoice_keeps_its_prices() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let card = "rate-card standard --currency EUR --from 2023-10 --minimum";
    let created = change(&server, &format!("billing create-{card} 5.00")).await;
    let replaced = rejection(&server, &format!("billing create-{card} 9.00")).await;
    assert!(replaced.ends_with("(RATE_CARD_EXISTS)"), "{replaced}");

    let terms = change(
        &server,
        "billing set-terms shop --from 2023-10 --card standard",
    )
    .await;
    let revision = |undo: &str| undo.split(' ').nth(1).unwrap().to_owned();
    let without_preview = format!("resource undo-change --revision {}", revision(&created));
    let conflict = rejection(&server, &without_preview).await;
    let later = format!("revision {};", revision(&terms));
    assert!(conflict.contains(&later), "{conflict}");

    let raised = change(&server, &format!("billing update-{card} 7.00")).await;
    server.ctl("ledger close-period shop 2023-10").await;
    server
        .ctl("billing draft-invoice shop --period 2023-10")
        .await;
    let preview = server.ctl(&format!("{raised} --dry-run")).await;
    expect_test::expect![[r"
        Rate card standard has new prices starting 2023-10: the minimum is EUR 5.00
        An invoice of shop is discarded
        warning: Tenants whose prices change starting 2023-10: shop.
        warning: Draft invoices that are discarded: shop for 2023-10.
    "]]
    .assert_eq(&preview);

    let state = server.log.local_state();
    let book = state.ledger.books.values().next().unwrap();
    let invoice = book.invoices.keys().next().unwrap();
    let finalised = change(&server, &format!("billing finalise-invoice shop {invoice}")).await;
    assert!(
        rejection(&server, &finalised)
            .await
            .contains("Void the invoice")
    );
    for undo in [raised, terms] {
        assert_impossible(&server, &undo, "Void that invoice first").await;
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn prices_within_a_month_can_be_undone_until_they_begin() {
    let server = Server::start().await;
    let card = "rate-card standard --currency EUR --minimum";
    server
        .ctl(&format!("billing create-{card} 5.00 --from 2023-10"))
        .await;
    let raised = change(
        &server,
        &format!("billing update-{card} 7.00 --from 2023-11-20"),
    )
    .await;
    server.ctl(&format!("{raised} --dry-run")).await;

    server.clock.advance(Duration::from_hours(7 * 24));
    assert_impossible(&server, &raised, "Set them to the earlier amounts").await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn swapping_the_names_of_two_sampling_policies_has_a_remedy() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let rule = r#"{"always_sample":{}}"#;
    for name in ["first", "second"] {
        server
            .ctl(&format!("policy create shop --name {name} --rule {rule}"))
            .await;
    }
    let renamed = |id: u32, name: &str| {
        format!(r#"--policies {{"id":{id},"spec":{{"name":"{name}","rule":{rule}}}}}"#)
    };
    let policies = [renamed(1, "second"), renamed(2, "first")].join(" ");
    let swap = change(
        &server,
        &format!("policy replace-policy-set shop {policies}"),
    )
    .await;

    assert_impossible(&server, &swap, "Rename the policies directly").await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn undoing_a_new_access_policy_never_deletes_its_tokens() {
    let server = Server::start().await;
    let create = r#"access-policy create ci-jobs --scopes traces:read --realms {"tenant":"shop"}"#;
    let policy = change(&server, create).await;
    let token = change(&server, "token create nightly --policy ci-jobs").await;
    assert!(
        rejection(&server, &policy)
            .await
            .ends_with("(UNDO_CONFLICT)")
    );

    let undone = server.ctl(&token).await;
    let warning = "warning: Tokens that stop working: nightly.";
    assert!(undone.contains(warning), "{undone}");
    assert!(server.ctl(&policy).await.contains("ci-jobs is deleted"));
    server.stop().await;
}
