//! API handlers for rate cards, terms, credits, commitments and invoices.

mod to_wire;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::str::FromStr;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::ledger::budget::ledger_with_replaced_usage;
use takt_domain::ledger::credit::SpendCommitmentSpec;
use takt_domain::ledger::invoice::compute_bill;
use takt_domain::ledger::{
    CardName, Command, Currency, Dimension, EffectiveDate, LedgerError, TenantLedger,
    periods_to_bill,
};
use takt_domain::{Map, State};
use takt_kit::blocking;
use takt_log::Stored as _;
use takt_model::TenantId;
use tonic::Status;
use uuid::Uuid;

use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::{command_rejection_status, invalid_field, require_found};
use crate::ledger::{
    find_account, invalid_name_error, parse_period, parse_stored_field, require_tenant_ledger,
};
use crate::page::PageRequest;
use crate::request::{parse_optional, parse_optional_tenant, parse_tenant};
use to_wire::{add_cost_attribution, bill_to_wire};
pub(crate) use to_wire::{find_commitment, find_credit, find_invoice, find_rate_card};

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    register_rate_card_handlers(methods);
    register_credit_handlers(methods);
    register_invoice_handlers(methods);
    register_invoice_status_handlers(methods);
}

fn register_rate_card_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::ListRateCardsRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, CardName::new)?;
        let state = call.read_state().await?;
        let names = state
            .ledger
            .cards
            .range(page.key_range())
            .map(|(name, _)| name);
        let rows = names.filter_map(|name| Some((name.clone(), find_rate_card(&state, name)?)));
        let (cards, next_page_token) = page.take_page(rows);
        Ok(wire::ListRateCardsResponse {
            cards,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::GetRateCardRequest| async move {
        let name = parse_card_name(&request.card)?;
        let state = call.read_state().await?;
        let card = require_found(
            find_rate_card(&state, &name),
            LedgerError::CardUnknown(name),
        )?;
        Ok(wire::GetRateCardResponse { card })
    });
    methods.add_unary(create_rate_card);
    methods.add_unary(|call, request: wire::UpdateRateCardRequest| async move {
        let name = parse_card_name(&request.card)?;
        let command = Command::PutPrices {
            card: name.clone(),
            currency: parse_currency(&request.currency)?,
            from: parse_start_date(&request.from)?,
            list: parse_stored_field("list", request.list)?,
            if_match: call.expected_version(),
        };
        let (outcome, card) = call
            .execute_and_get(command, |state| find_rate_card(state, &name))
            .await?;
        Ok(wire::UpdateRateCardResponse { outcome, card })
    });
    methods.add_unary(|call, request: wire::DeleteRateCardRequest| async move {
        let command = Command::DeleteCard {
            card: parse_card_name(&request.card)?,
            if_match: call.expected_version(),
        };
        let outcome = call.execute(command).await?.outcome;
        Ok(wire::DeleteRateCardResponse { outcome })
    });
    methods.add_unary(|call, request: wire::SetTermsRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let command = Command::SetTerms {
            tenant: tenant.clone(),
            from: parse_period(&request.from, "from")?,
            terms: parse_stored_field("terms", request.terms)?,
            if_match: call.expected_version(),
        };
        let account = |state: &State| find_account(state, &tenant);
        let now = call.now();
        let result = |state: &State| {
            let months = periods_to_bill(state, &tenant, now).into_iter();
            let months = months.map(|month| month.to_string()).collect();
            Some((account(state)?, months))
        };
        let (outcome, result) = call.execute_and_get(command, result).await?;
        let (account, to_bill) = result.unzip();
        Ok(wire::SetTermsResponse {
            outcome,
            account,
            to_bill: to_bill.unwrap_or_default(),
        })
    });
}

async fn create_rate_card(
    call: AdminCallContext,
    request: wire::CreateRateCardRequest,
) -> Result<wire::CreateRateCardResponse, Status> {
    let name = parse_card_name(&request.card)?;
    let command = Command::CreateCard {
        card: name.clone(),
        currency: parse_currency(&request.currency)?,
        from: parse_start_date(&request.from)?,
        list: parse_stored_field("list", request.list)?,
    };
    let (outcome, card) = call
        .execute_create(command, |state| find_rate_card(state, &name))
        .await?;
    Ok(wire::CreateRateCardResponse { outcome, card })
}

/// Registers the handlers for credits and commitments. A new credit or commitment takes the ID of the command that
/// creates it.
fn register_credit_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GrantCreditRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let command = Command::GrantCredit {
            tenant: tenant.clone(),
            grant: parse_stored_field("grant", request.grant)?,
        };
        let credit = |state: &State| find_credit(state, &tenant, call.command.0);
        let (outcome, credit) = call.execute_create(command, credit).await?;
        Ok(wire::GrantCreditResponse { outcome, credit })
    });
    methods.add_unary(|call, request: wire::ListCreditsRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, str::parse)?;
        let state = call.read_state().await?;
        let rows = keys_after_page_token(&state, &request.tenant, &page, |book| &book.credits)?;
        let rows = rows.filter_map(|key| {
            let credit = find_credit(&state, &key.tenant, key.id)?;
            Some((key, credit))
        });
        let (credits, next_page_token) = page.take_page(rows);
        Ok(wire::ListCreditsResponse {
            credits,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::VoidCreditRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let id = parse_uuid(&request.credit, "credit")?;
        let command = Command::VoidCredit {
            tenant: tenant.clone(),
            credit: id,
            reason: request.reason,
            if_match: call.expected_version(),
        };
        let credit = |state: &State| find_credit(state, &tenant, id);
        let (outcome, credit) = call.execute_and_get(command, credit).await?;
        Ok(wire::VoidCreditResponse { outcome, credit })
    });
    methods.add_unary(|call, request: wire::CreateCommitmentRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let command = Command::Commit {
            tenant: tenant.clone(),
            promise: SpendCommitmentSpec {
                currency: parse_currency(&request.currency)?,
                amount: request.amount,
                from: parse_period(&request.from, "from")?,
                through: parse_period(&request.through, "through")?,
                reason: request.reason,
            },
        };
        let commitment = |state: &State| find_commitment(state, &tenant, call.command.0);
        let (outcome, commitment) = call.execute_create(command, commitment).await?;
        Ok(wire::CreateCommitmentResponse {
            outcome,
            commitment,
        })
    });
    methods.add_unary(|call, request: wire::VoidCommitmentRequest| async move {
        let command = Command::VoidCommitment {
            tenant: parse_tenant(&request.tenant)?,
            commitment: parse_uuid(&request.commitment, "commitment")?,
            reason: request.reason,
            if_match: call.expected_version(),
        };
        let outcome = call.execute(command).await?.outcome;
        Ok(wire::VoidCommitmentResponse { outcome })
    });
    methods.add_unary(|call, request: wire::ListCommitmentsRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, str::parse)?;
        let state = call.read_state().await?;
        let rows = keys_after_page_token(&state, &request.tenant, &page, |book| &book.commitments)?;
        let rows = rows.filter_map(|key| {
            let commitment = find_commitment(&state, &key.tenant, key.id)?;
            Some((key, commitment))
        });
        let (commitments, next_page_token) = page.take_page(rows);
        Ok(wire::ListCommitmentsResponse {
            commitments,
            next_page_token,
        })
    });
}

fn register_invoice_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::ListInvoicesRequest| async move {
        let state = call.read_state().await?;
        blocking(move || list_invoices(&state, &request)).await
    });
    methods.add_unary(|call, request: wire::GetInvoiceRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let id = parse_uuid(&request.invoice, "invoice")?;
        let state = call.read_state().await?;
        require_tenant_ledger(&state, &tenant)?;
        let mut invoice = require_found(
            find_invoice(&state, &tenant, id),
            LedgerError::InvoiceUnknown(id),
        )?;
        let book = state.ledger.tenant_ledger(&tenant);
        if let Some((message, made)) = invoice.as_mut().zip(book.invoices.get(&id)) {
            add_cost_attribution(message, book, &made.bill);
        }
        Ok(wire::GetInvoiceResponse { invoice })
    });
    methods.add_unary(|call, request: wire::PreviewInvoiceRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let period = parse_period(&request.period, "period")?;
        let instead = parse_optional(&request.card, parse_card_name)?;
        let state = call.read_state().await?;
        require_tenant_ledger(&state, &tenant)?;
        let ledger = match parse_usage(request.usage)? {
            usage if usage.is_empty() => state.ledger.clone(),
            usage => ledger_with_replaced_usage(&state.ledger, &tenant, period, usage),
        };
        let composed = compute_bill(&ledger, &tenant, period, instead.as_ref());
        let composed = composed.map_err(|rejection| command_rejection_status(&rejection.into()))?;
        let mut invoice = bill_to_wire(&tenant, &composed);
        add_cost_attribution(&mut invoice, ledger.tenant_ledger(&tenant), &composed);
        let invoice = Some(invoice);
        Ok(wire::PreviewInvoiceResponse { invoice })
    });
    methods.add_unary(|call, request: wire::DraftInvoiceRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let period = parse_period(&request.period, "period")?;
        let command = Command::DraftInvoice {
            tenant: tenant.clone(),
            period,
        };
        let drafted = |state: &State| {
            // If the existing draft is identical, the command creates no invoice, so return that draft.
            let drafted = find_invoice(state, &tenant, call.command.0);
            drafted.or_else(|| {
                find_invoice(
                    state,
                    &tenant,
                    state
                        .ledger
                        .tenant_ledger(&tenant)
                        .draft_for_period(period)?,
                )
            })
        };
        let (outcome, invoice) = call.execute_create(command, drafted).await?;
        Ok(wire::DraftInvoiceResponse { outcome, invoice })
    });
}

/// Registers the handlers that change an invoice's status.
fn register_invoice_status_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::FinaliseInvoiceRequest| async move {
        let command = |tenant, invoice| Command::FinaliseInvoice {
            tenant,
            invoice,
            if_match: call.expected_version(),
        };
        let (outcome, invoice) =
            change_invoice(&call, &request.tenant, &request.invoice, command).await?;
        Ok(wire::FinaliseInvoiceResponse { outcome, invoice })
    });
    methods.add_unary(|call, request: wire::PayInvoiceRequest| async move {
        let command = |tenant, invoice| Command::PayInvoice {
            tenant,
            invoice,
            reference: request.reference,
            if_match: call.expected_version(),
        };
        let (outcome, invoice) =
            change_invoice(&call, &request.tenant, &request.invoice, command).await?;
        Ok(wire::PayInvoiceResponse { outcome, invoice })
    });
    methods.add_unary(|call, request: wire::WriteOffInvoiceRequest| async move {
        let command = |tenant, invoice| Command::WriteOffInvoice {
            tenant,
            invoice,
            reason: request.reason,
            if_match: call.expected_version(),
        };
        let (outcome, invoice) =
            change_invoice(&call, &request.tenant, &request.invoice, command).await?;
        Ok(wire::WriteOffInvoiceResponse { outcome, invoice })
    });
    methods.add_unary(|call, request: wire::VoidInvoiceRequest| async move {
        let command = |tenant, invoice| Command::VoidInvoice {
            tenant,
            invoice,
            reason: request.reason,
            if_match: call.expected_version(),
        };
        let (outcome, invoice) =
            change_invoice(&call, &request.tenant, &request.invoice, command).await?;
        Ok(wire::VoidInvoiceResponse { outcome, invoice })
    });
}

/// Executes a command on an invoice, and returns the changed invoice.
async fn change_invoice(
    call: &AdminCallContext,
    tenant: &str,
    invoice: &str,
    command: impl FnOnce(TenantId, Uuid) -> Command,
) -> Result<(Option<wire::Outcome>, Option<wire::Invoice>), Status> {
    let tenant = parse_tenant(tenant)?;
    let id = parse_uuid(invoice, "invoice")?;
    let find = |state: &State| find_invoice(state, &tenant, id);
    call.execute_and_get(command(tenant.clone(), id), find)
        .await
}

/// The sort key and page token of a credit, commitment or invoice, in a list that can span several tenants.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{tenant}/{id}")]
struct BillingPageKey {
    tenant: TenantId,
    id: Uuid,
}

impl FromStr for BillingPageKey {
    type Err = InvalidPageToken;
    fn from_str(text: &str) -> Result<Self, InvalidPageToken> {
        let (tenant, id) = text.rsplit_once('/').ok_or(InvalidPageToken)?;
        Ok(Self {
            tenant: TenantId::new(tenant).map_err(|_| InvalidPageToken)?,
            id: Uuid::parse_str(id).map_err(|_| InvalidPageToken)?,
        })
    }
}

/// A page token could not be parsed.
struct InvalidPageToken;

/// Returns the sort keys of the credits, commitments or invoices that come after the token in `page`. `items` selects
/// which of these to list from a tenant's ledger. If `tenant` is empty, lists those of all tenants.
fn keys_after_page_token<'a, T: Clone + 'a>(
    state: &'a State,
    tenant: &str,
    page: &PageRequest<BillingPageKey>,
    items: impl Fn(&TenantLedger) -> &Map<Uuid, T> + 'a,
) -> Result<impl Iterator<Item = BillingPageKey> + 'a, Status> {
    let only = parse_optional_tenant(tenant)?;
    if let Some(tenant) = &only {
        require_tenant_ledger(state, tenant)?;
    }
    let after = page.after.clone();
    let first = only.as_ref().or_else(|| Some(&after.as_ref()?.tenant));
    let books = match first {
        Some(first) => state.ledger.books.range(first.clone()..),
        None => state.ledger.books.range::<_, TenantId>(..),
    };
    let books =
        books.take_while(move |(tenant, _)| only.as_ref().is_none_or(|only| only == *tenant));
    Ok(books.flat_map(move |(tenant, book)| {
        let last = after.as_ref().filter(|after| after.tenant == *tenant);
        let first = last.map_or(Bound::Unbounded, |last| Bound::Excluded(last.id));
        let rest = items(book).range((first, Bound::Unbounded));
        rest.map(move |(id, _)| BillingPageKey {
            tenant: tenant.clone(),
            id: *id,
        })
    }))
}

fn list_invoices(
    state: &State,
    request: &wire::ListInvoicesRequest,
) -> Result<wire::ListInvoicesResponse, Status> {
    let matching_bill = |key: &BillingPageKey| {
        let invoice = state
            .ledger
            .tenant_ledger(&key.tenant)
            .invoices
            .get(&key.id)?;
        let fits = (request.period.is_empty() || request.period == invoice.bill.period.to_string())
            && (request.standings.is_empty()
                || request.standings.contains(&invoice.status.to_stored()));
        fits.then_some(&invoice.bill)
    };
    let mut page = PageRequest::parse(request.page_size, &request.page_token, str::parse)?;
    let rows = keys_after_page_token(state, &request.tenant, &page, |book| &book.invoices)?;
    let rows = rows.filter(|key| matching_bill(key).is_some());
    let rows = rows
        .filter_map(|key| find_invoice(state, &key.tenant, key.id).map(|invoice| (key, invoice)));
    let mut list = wire::ListInvoicesResponse::default();
    (list.invoices, list.next_page_token) = page.take_page(rows);
    page.after = None;
    let all = keys_after_page_token(state, &request.tenant, &page, |book| &book.invoices)?;
    for bill in all.filter_map(|key| matching_bill(&key)) {
        list.total += 1;
        let sum = list.sums.entry(bill.currency.to_string()).or_default();
        *sum = sum.saturating_add(bill.total);
    }
    Ok(list)
}

fn parse_usage(quantities: BTreeMap<String, u64>) -> Result<BTreeMap<Dimension, u64>, Status> {
    let usage = quantities.into_iter().map(|(name, quantity)| {
        Ok((
            Dimension::new(&name).map_err(|error| invalid_name_error("usage", &error))?,
            quantity,
        ))
    });
    usage.collect()
}

fn parse_card_name(text: &str) -> Result<CardName, Status> {
    CardName::new(text).map_err(|error| invalid_name_error("card", &error))
}

fn parse_start_date(text: &str) -> Result<EffectiveDate, Status> {
    EffectiveDate::from_str(text).map_err(|error| invalid_field("from", "PERIOD_INVALID", error))
}

fn parse_currency(text: &str) -> Result<Currency, Status> {
    Currency::new(text).map_err(|error| invalid_field("currency", "CURRENCY_INVALID", error))
}

fn parse_uuid(text: &str, field: &'static str) -> Result<Uuid, Status> {
    Uuid::parse_str(text).map_err(|_| {
        let message = format!("`{text:.64}` is not a valid id; expected a UUID");
        invalid_field(field, "ID_INVALID", message)
    })
}
