//! Partial updates of prices and billing terms: fields that a command omits keep their previous values.
//!
//! The API replaces prices and terms as a whole. Without this module, a command that changes only the tax rate would
//! also remove the minimum charge.

use anyhow::Result;
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, ReflectMessage as _, Value};
use takt_domain::ledger::Start;
use takt_wire::takt::admin::v1 as wire;
use takt_wire::takt::admin::v1::billing_service_client::BillingServiceClient;
use takt_wire::takt::admin::v1::ledger_service_client::LedgerServiceClient;
use tonic::Code;

use super::call::Client;
use super::schema::Verb;
use super::update::{count_for, keep, part};

/// Completes a request for prices or terms with the previous values of all fields that are not in `said`. Leaves other
/// requests unchanged.
///
/// # Errors
/// Fails if the current prices or terms cannot be read.
pub(super) async fn fill(
    client: &Client,
    verb: &Verb,
    request: &mut DynamicMessage,
    said: &[Vec<FieldDescriptor>],
) -> Result<()> {
    match verb.method.full_name() {
        "takt.admin.v1.BillingService.SetTerms" => terms(client, request, said).await,
        "takt.admin.v1.BillingService.UpdateRateCard" => prices(client, request, said).await,
        _ => Ok(()),
    }
}

async fn terms(
    client: &Client,
    request: &mut DynamicMessage,
    said: &[Vec<FieldDescriptor>],
) -> Result<()> {
    let wire::SetTermsRequest { tenant, from, .. } = request.transcode_to()?;
    let mut ledger = LedgerServiceClient::new(client.channel());
    let question = client.request(wire::GetAccountRequest { tenant });
    let Some(answer) = there(ledger.get_account(question).await)? else {
        return Ok(());
    };
    let account = answer.account.unwrap_or_default();
    let mut terms = account.terms.into_iter();
    let Some(before) = terms.rfind(|dated| dated.from <= from) else {
        return Ok(());
    };
    let Some(mut terms) = before.terms else {
        return Ok(());
    };
    // The minimum and custom prices do not carry over to another rate card, which may use another currency.
    let wish: wire::SetTermsRequest = request.transcode_to()?;
    let card = wish.terms.map(|terms| terms.card).unwrap_or_default();
    if !card.is_empty() && card != terms.card {
        terms.minimum = None;
        terms.overrides.clear();
    }
    // `since` applies only to the first month of service, and an `until` before the new terms start is obsolete.
    terms.since = terms.since.filter(|_| before.from == from);
    let begin = from.parse::<Start>().map(|start| start.period().start().0);
    terms.until = terms
        .until
        .filter(|until| begin.is_ok_and(|begin| *until > begin));
    put(request, "terms", &terms, said)?;
    count_for(request, Value::U64(account.version));
    Ok(())
}

async fn prices(
    client: &Client,
    request: &mut DynamicMessage,
    said: &[Vec<FieldDescriptor>],
) -> Result<()> {
    let asked: wire::UpdateRateCardRequest = request.transcode_to()?;
    let mut billing = BillingServiceClient::new(client.channel());
    let question = client.request(wire::GetRateCardRequest { card: asked.card });
    let Some(answer) = there(billing.get_rate_card(question).await)? else {
        return Ok(());
    };
    let card = answer.card.unwrap_or_default();
    if asked.currency.is_empty() {
        request.set_field_by_name("currency", Value::String(card.currency));
    }
    let mut lists = card.prices.into_iter();
    let before = lists.rfind(|dated| dated.from <= asked.from);
    if let Some(list) = before.and_then(|dated| dated.list) {
        put(request, "list", &list, said)?;
    }
    count_for(request, Value::U64(card.version));
    Ok(())
}

/// Maps `NotFound` to `None`. The command itself then either creates the resource or is rejected.
fn there<T>(answer: Result<tonic::Response<T>, tonic::Status>) -> Result<Option<T>> {
    match answer {
        Ok(answer) => Ok(Some(answer.into_inner())),
        Err(status) if status.code() == Code::NotFound => Ok(None),
        Err(status) => Err(status.into()),
    }
}

/// Sets the request's field `name` to `before`, except for the nested fields in `said`.
fn put(
    request: &mut DynamicMessage,
    name: &str,
    before: &impl Message,
    said: &[Vec<FieldDescriptor>],
) -> Result<()> {
    if let Some(wanted) = part(request, name) {
        let mut kept = DynamicMessage::new(wanted.descriptor());
        kept.transcode_from(before)?;
        keep(request, name, kept, said);
    }
    Ok(())
}
