//! Tests that Takt prints no token, whether it has created the token or a user has misplaced it.

use std::fs;
use std::process::Command;

use takt_testkit::Server;

use super::marker_token;
use crate::access::CLOSED;
use crate::terminal::output_of;
use crate::{binary, ctl, directory, start};

#[tokio::test]
async fn the_log_names_the_file_of_a_new_admin_token_but_not_the_token() {
    for format in ["text", "json"] {
        let dir = directory();
        let config = format!("telemetry: {{ log: {{ format: {format} }} }}");
        let server = Server::start(binary(), dir.path(), &config).await.unwrap();

        let token = fs::read_to_string(server.data_path("control/admin.token")).unwrap();
        let log = server.log();
        assert!(log.contains("admin.token"), "{log}");
        assert!(!log.contains(token.trim()), "{log}");
    }
}

#[test]
fn a_mistyped_command_does_not_print_a_credential() {
    let (dir, token) = (directory(), marker_token());
    let token = token.reveal();
    fs::write(dir.path().join("takt.yaml"), format!("auth: {token}")).unwrap();

    for command in [
        "{token}",
        "ctl {token}",
        "ctl --output {token} tenant list",
        "ctl --token-file {token} tenant list",
        "ready --token-file {token}",
        "serve --config {token}",
        "check-config --config takt.yaml",
        "doctor --config takt.yaml",
        "version https://user:hunter2@takt.example",
    ] {
        let command = command.replace("{token}", token);
        let mut takt = Command::new(binary());
        takt.args(command.split(' ')).current_dir(dir.path());

        let printed = output_of(&mut takt).unwrap_err();
        assert!(printed.contains("<secret>"), "{command}: {printed}");
        assert!(
            !printed.contains(token) && !printed.contains("hunter2"),
            "{command}: {printed}"
        );
    }
}

#[test]
fn the_help_does_not_print_a_token_from_the_environment() {
    let token = marker_token();
    let mut takt = Command::new(binary());
    takt.args(["ready", "--help"]);

    let printed = output_of(takt.env("TAKT_TOKEN_FILE", token.reveal())).unwrap();
    assert!(printed.contains("TAKT_TOKEN_FILE=<secret>"), "{printed}");
}

#[tokio::test]
async fn a_token_in_the_place_of_a_tenant_is_in_no_response_and_no_log() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let admin = server.admin();
    let token = admin.grant("reader", &["traces:read"], "shop").await;
    let token = token.unwrap();
    server.settle().await.unwrap();

    let client = server.client().with_token(&token).with_tenant(&token);
    let response = client.get("/api/search").await.unwrap();
    assert_eq!(response.status, 403);
    for printed in [response.text(), server.log()] {
        assert!(!printed.contains(&token), "{printed}");
    }
}

#[tokio::test]
async fn a_token_in_the_place_of_a_name_is_in_no_output_and_no_refusal() {
    let (dir, token) = (directory(), marker_token());
    let server = start(&dir, "").await;
    ctl(&server, &["tenant", "create", "shop"]);

    for command in [
        "tenant create {token} --dry-run",
        "attribute-rules set shop --name {token} --action drop --keys a --dry-run",
        // Only this command reaches the server.
        "tenant delete {token}",
    ] {
        let command = command.replace("{token}", token.reveal());
        let printed = output_of(server.ctl().args(command.split(' '))).unwrap_err();
        assert!(printed.contains("<secret>"), "{printed}");
        assert!(!printed.contains(token.reveal()), "{printed}");
    }

    let refusals = ctl(&server, &["audit", "list-refusals", "-o", "json"]);
    assert!(refusals.contains("NAME_INVALID"), "{refusals}");
    for printed in [refusals, server.log()] {
        assert!(!printed.contains(token.reveal()), "{printed}");
    }
}
