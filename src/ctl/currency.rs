//! Finds the currency of a request that has amounts but names none, such as billing terms or a tenant's budget.
//!
//! The currency decides which whole numbers are ambiguous: 5000000 is an unlikely minimum in euros, but not in yen.

use anyhow::Result;
use prost_reflect::MessageDescriptor;
use serde_json::Value;
use takt_domain::ledger::Currency;
use takt_wire::takt::admin::v1 as wire;
use takt_wire::takt::admin::v1::billing_service_client::BillingServiceClient;
use takt_wire::takt::admin::v1::ledger_service_client::LedgerServiceClient;
use tonic::{Code, Response, Status};

use super::call::AdminClient;
use super::money;

/// Returns the currency of the rate card that `request` names, or else of its tenant's rate card. `planned` are the
/// requests that will be sent before it, which may create that card or assign it.
///
/// Returns `None` if no number in the request depends on the currency, or if the caller can see no such card.
///
/// # Errors
/// Fails if the server cannot be queried.
pub(super) async fn look_up(
    client: &AdminClient,
    (message, request): (&MessageDescriptor, &Value),
    planned: &[&Value],
) -> Result<Option<Currency>> {
    if !money::depends_on_currency(message, request) {
        return Ok(None);
    }
    let Some(card) = find_card(client, request, planned).await? else {
        return Ok(None);
    };

    let mut updates = planned.iter().filter(|it| it["card"] == card.as_str());
    if let Some(currency) = updates.find_map(|it| money::currency_in(it.as_object()?)) {
        return Ok(Some(currency));
    }

    let lookup = client.request_with_auth_header(wire::GetRateCardRequest { card });
    let mut billing = BillingServiceClient::new(client.channel());
    let card = if_visible(billing.get_rate_card(lookup).await)?.and_then(|found| found.card);
    Ok(card.and_then(|card| Currency::new(&card.currency).ok()))
}

async fn find_card(
    client: &AdminClient,
    request: &Value,
    planned: &[&Value],
) -> Result<Option<String>> {
    if let Some(card) = card_named_in(request) {
        return Ok(Some(card.to_owned()));
    }
    let Some(tenant) = request["tenant"]
        .as_str()
        .or_else(|| request["scope"]["tenant"].as_str())
    else {
        return Ok(None);
    };

    let mut changes = planned.iter().rev().filter(|it| it["tenant"] == tenant);
    if let Some(card) = changes.find_map(|it| card_named_in(it)) {
        return Ok(Some(card.to_owned()));
    }

    let tenant = tenant.to_owned();
    let lookup = client.request_with_auth_header(wire::GetAccountRequest { tenant });
    let mut ledger = LedgerServiceClient::new(client.channel());
    let account = if_visible(ledger.get_account(lookup).await)?.and_then(|found| found.account);

    let from = request["from"].as_str();
    let mut all = account.unwrap_or_default().terms.into_iter();
    let dated = all.rfind(|dated| from.is_none_or(|from| dated.from.as_str() <= from));
    Ok(dated.and_then(|dated| dated.terms).map(|terms| terms.card))
}

fn card_named_in(request: &Value) -> Option<&str> {
    let card = request["card"].as_str();
    card.or_else(|| request["terms"]["card"].as_str())
}

/// Returns the message of a response, or `None` if the resource does not exist or the caller may not read it. The
/// request that follows gets its own error if that matters.
fn if_visible<T>(response: Result<Response<T>, Status>) -> Result<Option<T>> {
    match response {
        Ok(response) => Ok(Some(response.into_inner())),
        Err(status) => match status.code() {
            Code::NotFound | Code::InvalidArgument | Code::PermissionDenied => Ok(None),
            _ => Err(status.into()),
        },
    }
}
