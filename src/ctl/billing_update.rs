//! Partial updates of prices and billing terms: fields that a command omits keep their previous values.
//!
//! The API replaces prices and terms as a whole. Without this module, a command that changes only the tax rate would
//! also remove the minimum charge.

use anyhow::Result;
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, ReflectMessage as _, Value};
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::billing_service_client::BillingServiceClient;
use takt_control_wire::takt::admin::v1::ledger_service_client::LedgerServiceClient;
use takt_domain::ledger::EffectiveDate;
use tonic::Code;

use super::call::AdminClient;
use super::schema::MethodCommand;
use super::update::{get_nested_message, merge_with_current, set_version_precondition};

/// Completes a `SetTerms` or `UpdateRateCard` request: each field that the user has not set gets its previous value.
/// `explicit` has the paths of the fields that the user has set. Leaves other requests unchanged.
///
/// Some terms do not carry over: the minimum and custom prices if the rate card changes, `since` if the terms start on
/// another date, and an `until` that is obsolete.
///
/// # Errors
/// Fails if the current prices or terms cannot be read.
pub(super) async fn fill_omitted_fields(
    client: &AdminClient,
    verb: &MethodCommand,
    request: &mut DynamicMessage,
    explicit: &[Vec<FieldDescriptor>],
) -> Result<()> {
    match verb.method.full_name() {
        "takt.admin.v1.BillingService.SetTerms" => {
            fill_omitted_terms(client, request, explicit).await
        }
        "takt.admin.v1.BillingService.UpdateRateCard" => {
            fill_omitted_prices(client, request, explicit).await
        }
        _ => Ok(()),
    }
}

async fn fill_omitted_terms(
    client: &AdminClient,
    request: &mut DynamicMessage,
    explicit: &[Vec<FieldDescriptor>],
) -> Result<()> {
    let wire::SetTermsRequest { tenant, from, .. } = request.transcode_to()?;
    let mut ledger = LedgerServiceClient::new(client.channel());
    let lookup = client.request_with_auth_header(wire::GetAccountRequest { tenant });
    let Some(response) = not_found_as_none(ledger.get_account(lookup).await)? else {
        return Ok(());
    };
    let account = response.account.unwrap_or_default();
    let mut terms = account.terms.into_iter();
    let Some(before) = terms.rfind(|dated| dated.from <= from) else {
        return Ok(());
    };
    let Some(mut terms) = before.terms else {
        return Ok(());
    };
    // The minimum and custom prices do not carry over to another rate card, which may use another currency.
    let command: wire::SetTermsRequest = request.transcode_to()?;
    let wanted = command.terms.unwrap_or_default();
    let card = wanted.card;
    if !card.is_empty() && card != terms.card {
        terms.minimum = None;
        terms.overrides.clear();
    }
    // `since` applies only to the first month of service, and an `until` before the new terms start is obsolete.
    terms.since = terms.since.filter(|_| before.from == from);
    let begin = from
        .parse::<EffectiveDate>()
        .map(|start| wanted.since.unwrap_or_else(|| start.period().start().0));
    terms.until = terms
        .until
        .filter(|until| begin.is_ok_and(|begin| *until > begin));
    fill_from_previous_value(request, "terms", &terms, explicit)?;
    set_version_precondition(request, Value::U64(account.version));
    Ok(())
}

async fn fill_omitted_prices(
    client: &AdminClient,
    request: &mut DynamicMessage,
    explicit: &[Vec<FieldDescriptor>],
) -> Result<()> {
    let update: wire::UpdateRateCardRequest = request.transcode_to()?;
    let mut billing = BillingServiceClient::new(client.channel());
    let lookup = client.request_with_auth_header(wire::GetRateCardRequest { card: update.card });
    let Some(response) = not_found_as_none(billing.get_rate_card(lookup).await)? else {
        return Ok(());
    };
    let card = response.card.unwrap_or_default();
    if update.currency.is_empty() {
        request.set_field_by_name("currency", Value::String(card.currency));
    }
    let mut lists = card.prices.into_iter();
    let before = lists.rfind(|dated| dated.from <= update.from);
    if let Some(list) = before.and_then(|dated| dated.list) {
        fill_from_previous_value(request, "list", &list, explicit)?;
    }
    set_version_precondition(request, Value::U64(card.version));
    Ok(())
}

/// Returns the message of a gRPC response, or `None` if the status is `NotFound`. A missing resource is not an error
/// yet: the update that follows either creates the resource or is rejected by the server.
fn not_found_as_none<T>(response: Result<tonic::Response<T>, tonic::Status>) -> Result<Option<T>> {
    match response {
        Ok(response) => Ok(Some(response.into_inner())),
        Err(status) if status.code() == Code::NotFound => Ok(None),
        Err(status) => Err(status.into()),
    }
}

/// Fills the nested message `name` of `request` from `before`, its previous value on the server. The fields that the
/// user has set, whose paths are in `explicit`, stay unchanged.
fn fill_from_previous_value(
    request: &mut DynamicMessage,
    name: &str,
    before: &impl Message,
    explicit: &[Vec<FieldDescriptor>],
) -> Result<()> {
    if let Some(wanted) = get_nested_message(request, name) {
        let mut kept = DynamicMessage::new(wanted.descriptor());
        kept.transcode_from(before)?;
        merge_with_current(request, name, kept, explicit);
    }
    Ok(())
}
