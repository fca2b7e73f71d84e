//! Tests that forged usage reports and ledger entries are rejected.

use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::v1 as control;
use takt_domain::ledger::MAX_AMOUNT;
use takt_log::HistoryPage;
use takt_model::{Revision, TenantId};
use tonic::Code;

use super::node::{NOW, Node};

const POST: AdminMethod = AdminMethod::UsagePostUsage;

#[tokio::test(start_paused = true)]
async fn usage_is_told_by_nodes_alone() {
    let node = Node::start().await;
    let report = encoded(&report("mine", 0, 10, 1));
    for token in [&node.viewer, &node.tenant_admin] {
        let authorization = format!("Bearer {token}");
        let answer = node
            .unchanged(node.call(POST, &authorization, &report))
            .await;
        assert_eq!(answer.code, Code::PermissionDenied, "{answer:?}");
        node.recorded(POST, Code::PermissionDenied, "NOT_ALLOWED")
            .await;
    }
    let authorization = format!("Bearer {}", node.node);
    assert_eq!(
        node.call(POST, &authorization, &report).await.code,
        Code::Ok
    );
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn what_is_decided_for_several_tenants_at_once_is_shown_to_each_in_its_part() {
    let node = Node::start().await;
    let both = control::PostUsageRequest {
        ranges: vec![range("mine", 0, 10, 1), range("other", 0, 10, 7)],
        ..report("mine", 0, 10, 1)
    };
    let authorization = format!("Bearer {}", node.node);
    let posted = node.call(POST, &authorization, &encoded(&both)).await;
    assert_eq!(posted.code, Code::Ok, "{posted:?}");
    let newest = node.log.history(Revision(0), 1000).await.unwrap();
    let HistoryPage::Batches(batches) = newest else {
        panic!("everything is kept");
    };
    assert_eq!(batches.last().unwrap().batch.events.len(), 2);

    let authorization = format!("Bearer {}", node.tenant_admin);
    let asked = wire::ListHistoryRequest {
        tenant: "mine".into(),
        ..wire::ListHistoryRequest::default()
    };
    let method = AdminMethod::ResourceListHistory;
    let listed = node.call(method, &authorization, &encoded(&asked)).await;
    let listed = listed.read::<wire::ListHistoryResponse>().entries;
    let asked = wire::ShowLogRequest {
        tenant: "mine".into(),
        ..wire::ShowLogRequest::default()
    };
    let method = AdminMethod::LogShowLog;
    let shown = node.call(method, &authorization, &encoded(&asked)).await;
    let shown = shown.read_all::<wire::ShowLogResponse>();
    let shown: Vec<_> = shown.into_iter().filter_map(|told| told.entry).collect();
    for entries in [listed, shown] {
        let of_usage =
            |entry: &&wire::AuditEntry| entry.revision == node.log.local_state().revision.0;
        let entry = entries.iter().find(of_usage).unwrap();
        assert_eq!(entry.events.len(), 1);
        assert!(!format!("{entries:?}").contains("other"), "{entries:?}");
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn usage_is_posted_once_and_in_its_place() {
    let node = Node::start().await;
    let post = async |request: &control::PostUsageRequest| {
        let authorization = format!("Bearer {}", node.node);
        node.call(POST, &authorization, &encoded(request)).await
    };
    let first = report("mine", 0, 10, 5);
    assert_eq!(post(&first).await.code, Code::Ok);
    let again = node.unchanged(post(&first)).await;
    assert_eq!(
        again.code,
        Code::Ok,
        "a report may be sent again, and counts once"
    );

    let twice = control::PostUsageRequest {
        ranges: [range("mine", 10, 20, 1), range("mine", 10, 20, 2)].into(),
        ..report("mine", 10, 20, 1)
    };
    let tomorrow = control::PostUsageRequest {
        ranges: vec![control::UsageRange {
            used_at: NOW.0 + 2 * 86_400_000_000_000,
            ..range("mine", 10, 20, 1)
        }],
        ..report("mine", 10, 20, 1)
    };
    for (forged, reason) in [
        // The same range with a different quantity or end, or a range that overlaps it.
        (report("mine", 0, 10, 6), "USAGE_RANGE_DIFFERS"),
        (report("mine", 0, 11, 5), "USAGE_RANGE_MISPLACED"),
        (report("mine", 5, 15, 5), "USAGE_RANGE_MISPLACED"),
        (report("mine", 11, 20, 5), "USAGE_RANGE_MISPLACED"),
        (report("mine", 20, 10, 5), "USAGE_RANGE_EMPTY"),
        (report("mine", 10, 10, 5), "USAGE_RANGE_EMPTY"),
        (twice, "USAGE_RANGE_DIFFERS"),
        (tomorrow, "USAGE_FROM_THE_FUTURE"),
    ] {
        let answer = node.unchanged(post(&forged)).await;
        assert_eq!(answer.reason, reason, "{forged:?} {answer:?}");
        node.recorded(POST, answer.code, reason).await;
    }
    let too_large = node
        .unchanged(post(&report("mine", 10, 20, u64::MAX)))
        .await;
    let unposted = too_large.read::<control::PostUsageResponse>().unposted;
    assert_eq!(unposted[0].reason, "USAGE_QUANTITY_TOO_LARGE");
    // Once a newer epoch has started, reports for the old epoch are rejected.
    let next = control::PostUsageRequest {
        epoch: 2,
        ..report("mine", 0, 10, 1)
    };
    assert_eq!(post(&next).await.code, Code::Ok);
    let late = node.unchanged(post(&report("mine", 10, 20, 1))).await;
    assert_eq!(late.reason, "USAGE_EPOCH_CLOSED", "{late:?}");
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn usage_of_nobody_is_named_until_it_is_posted() {
    let node = Node::start().await;
    let post = async |command_id: &str| {
        let request = control::PostUsageRequest {
            command_id: command_id.into(),
            ranges: vec![range("mine", 0, 10, 1), range("late", 0, 10, 7)],
            ..report("mine", 0, 10, 1)
        };
        let authorization = format!("Bearer {}", node.node);
        let posted = node.call(POST, &authorization, &encoded(&request)).await;
        posted.read::<control::PostUsageResponse>().unposted
    };
    let late = |reason: &str| control::UnpostedUsage {
        tenant: "late".into(),
        ranges: 1,
        reason: reason.into(),
    };
    let first = "6d0f6a8e-4b5f-4a55-9d0e-0a3c3f0f8a11";
    assert_eq!(post(first).await, [late("TENANT_UNKNOWN")]);
    let create = AdminMethod::TenantCreateTenant;
    let authorization = format!("Bearer {}", node.admin);
    let created = node
        .call(create, &authorization, &node.about(create, "late"))
        .await;
    assert_eq!(created.code, Code::Ok);
    // A retry with the same command ID posts nothing more, and its response still lists the usage as unposted.
    assert_eq!(node.log.local_state().ledger.books.len(), 1);
    assert_eq!(post(first).await, [late("")]);
    assert_eq!(post("").await, []);
    assert_eq!(post("").await, []);
    let state = node.log.local_state();
    for (tenant, quantity) in [("mine", 1), ("late", 7)] {
        let book = state.ledger.tenant_ledger(&TenantId::new(tenant).unwrap());
        let used: u64 = book.usage.values().flat_map(|of| of.values()).sum();
        assert_eq!(used, quantity, "{tenant}");
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn what_others_pay_is_not_told_by_a_preview() {
    let node = Node::start().await;
    node.stock().await;
    let preview = async |token: &str, card: &str| {
        let request = wire::PreviewInvoiceRequest {
            usage: [].into(),
            tenant: "mine".into(),
            period: "2023-11".into(),
            card: card.into(),
        };
        let authorization = format!("Bearer {token}");
        let method = AdminMethod::BillingPreviewInvoice;
        node.call(method, &authorization, &encoded(&request))
            .await
            .code
    };
    assert_eq!(preview(&node.tenant_admin, "").await, Code::Ok);
    for card in ["standard", "no-such"] {
        let answer = preview(&node.tenant_admin, card).await;
        assert_eq!(answer, Code::PermissionDenied, "{card}");
    }
    assert_eq!(preview(&node.viewer, "standard").await, Code::Ok);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_entry_balances_or_is_none() {
    let node = Node::start().await;
    let method = AdminMethod::LedgerPostAdjustment;
    let post = async |lines: &[(stored::LedgerAccount, i64)]| {
        let line = |(account, amount): &(stored::LedgerAccount, i64)| stored::EntryLine {
            account: (*account).into(),
            currency: "XTS".into(),
            amount: *amount,
            ..stored::EntryLine::default()
        };
        let request = wire::PostAdjustmentRequest {
            tenant: "mine".into(),
            lines: lines.iter().map(line).collect(),
            ..wire::PostAdjustmentRequest::default()
        };
        node.ask(method, &request).await
    };
    let (cash, receivable) = (
        stored::LedgerAccount::Cash,
        stored::LedgerAccount::Receivable,
    );
    for lines in [
        &[][..],
        &[(cash, 5)],
        &[(cash, 5), (receivable, -4)],
        &[(cash, i64::MAX), (receivable, -i64::MAX)],
        &[(cash, i64::MIN), (receivable, i64::MIN)],
        &[(stored::LedgerAccount::Unspecified, 5), (cash, -5)],
    ] {
        let answer = node.unchanged(post(lines)).await;
        assert_eq!(answer.code, Code::InvalidArgument, "{lines:?} {answer:?}");
        node.recorded(method, answer.code, &answer.reason).await;
    }
    // The maximum amount is accepted, and one unit more is rejected.
    let all = post(&[(cash, MAX_AMOUNT), (receivable, -MAX_AMOUNT)]).await;
    assert_eq!(all.code, Code::Ok, "{all:?}");
    let more = [(cash, MAX_AMOUNT + 1), (receivable, -MAX_AMOUNT - 1)];
    let more = node.unchanged(post(&more)).await;
    assert_eq!(more.reason, "AMOUNT_OUT_OF_BOUNDS", "{more:?}");
    node.recorded(method, more.code, &more.reason).await;
    let negative = wire::GrantCreditRequest {
        tenant: "mine".into(),
        grant: Some(stored::CreditGrant {
            currency: "XTS".into(),
            amount: -5,
            ..stored::CreditGrant::default()
        }),
        ..wire::GrantCreditRequest::default()
    };
    let method = AdminMethod::BillingGrantCredit;
    let negative = node.unchanged(node.ask(method, &negative)).await;
    assert_eq!(negative.reason, "AMOUNT_NOT_POSITIVE", "{negative:?}");
    // A tenant's admin cannot post adjustments, either for its own tenant or for another.
    for tenant in ["mine", "other"] {
        let request = node.about(AdminMethod::LedgerPostAdjustment, tenant);
        let authorization = format!("Bearer {}", node.tenant_admin);
        let own = node.call(AdminMethod::LedgerPostAdjustment, &authorization, &request);
        let own = node.unchanged(own).await;
        assert_eq!(own.code, Code::PermissionDenied, "{own:?}");
    }
    node.stop().await;
}

fn report(tenant: &str, from: u64, to: u64, quantity: u64) -> control::PostUsageRequest {
    control::PostUsageRequest {
        source: "ingester-1".into(),
        epoch: 1,
        ranges: vec![range(tenant, from, to, quantity)],
        ..control::PostUsageRequest::default()
    }
}

fn range(tenant: &str, from: u64, to: u64, quantity: u64) -> control::UsageRange {
    control::UsageRange {
        tenant: tenant.into(),
        dimension: "bytes".into(),
        from,
        to,
        quantity,
        used_at: NOW.0,
        last_used_at: None,
        labels: [].into(),
    }
}

fn encoded(message: &impl prost::Message) -> Vec<u8> {
    message.encode_to_vec()
}
