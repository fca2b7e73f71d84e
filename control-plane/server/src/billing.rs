//! API handlers for rate cards, terms, credits, commitments and invoices.

mod to_wire;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::str::FromStr;

use takt_domain::ledger::budget::supposing;
use takt_domain::ledger::credit::Promise;
use takt_domain::ledger::invoice::compose;
use takt_domain::ledger::{
    Book, CardName, Command, Currency, Dimension, Rejection, Start, to_bill,
};
use takt_domain::{Map, State};
use takt_kit::blocking;
use takt_log::Stored as _;
use takt_model::TenantId;
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;
use uuid::Uuid;

use crate::call::Methods;
use crate::ledger::{find_account, given, known, named, period};
use crate::page::Page;
use crate::refusal::{found, invalid_field, rejected};
use crate::request::{maybe_tenant, optional, tenant};
use to_wire::{bill, tell_apart};
pub(crate) use to_wire::{card, commitment, credit, invoice};

pub(crate) fn methods(methods: &mut Methods) {
    cards(methods);
    credits(methods);
    invoices(methods);
    invoice_standing(methods);
}

fn cards(methods: &mut Methods) {
    methods.on(|call, request: wire::ListRateCardsRequest| async move {
        let page = Page::asked(request.page_size, &request.page_token, CardName::new)?;
        let state = call.read().await?;
        let names = state.ledger.cards.range(page.range()).map(|(name, _)| name);
        let rows = names.filter_map(|name| Some((name.clone(), card(&state, name)?)));
        let (cards, next_page_token) = page.cut(rows);
        Ok(wire::ListRateCardsResponse {
            cards,
            next_page_token,
        })
    });
    methods.on(|call, request: wire::GetRateCardRequest| async move {
        let name = card_name(&request.card)?;
        let state = call.read().await?;
        let card = found(card(&state, &name), Rejection::CardUnknown(name))?;
        Ok(wire::GetRateCardResponse { card })
    });
    methods.on(|call, request: wire::UpdateRateCardRequest| async move {
        let name = card_name(&request.card)?;
        let command = Command::PutPrices {
            card: name.clone(),
            currency: currency(&request.currency)?,
            from: start(&request.from)?,
            list: given("list", request.list)?,
            if_match: call.if_match(),
        };
        let (outcome, card) = call.change_one(command, |state| card(state, &name)).await?;
        Ok(wire::UpdateRateCardResponse { outcome, card })
    });
    methods.on(|call, request: wire::DeleteRateCardRequest| async move {
        let command = Command::DeleteCard {
            card: card_name(&request.card)?,
            if_match: call.if_match(),
        };
        let outcome = call.change(command).await?.outcome;
        Ok(wire::DeleteRateCardResponse { outcome })
    });
    methods.on(|call, request: wire::SetTermsRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let command = Command::SetTerms {
            tenant: tenant.clone(),
            from: period(&request.from, "from")?,
            terms: given("terms", request.terms)?,
            if_match: call.if_match(),
        };
        let account = |state: &State| find_account(state, &tenant);
        let now = call.now();
        let said = |state: &State| {
            let months = to_bill(state, &tenant, now).into_iter();
            let months = months.map(|month| month.to_string()).collect();
            Some((account(state)?, months))
        };
        let (outcome, said) = call.change_one(command, said).await?;
        let (account, to_bill) = said.unzip();
        Ok(wire::SetTermsResponse {
            outcome,
            account,
            to_bill: to_bill.unwrap_or_default(),
        })
    });
}

/// Registers the handlers for credits and commitments. Each gets the ID of the command that creates it.
fn credits(methods: &mut Methods) {
    methods.on(|call, request: wire::GrantCreditRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let command = Command::GrantCredit {
            tenant: tenant.clone(),
            grant: given("grant", request.grant)?,
        };
        let credit = |state: &State| credit(state, &tenant, call.command.0);
        let (outcome, credit) = call.make(command, credit).await?;
        Ok(wire::GrantCreditResponse { outcome, credit })
    });
    methods.on(|call, request: wire::ListCreditsRequest| async move {
        let page = Page::asked(request.page_size, &request.page_token, str::parse)?;
        let state = call.read().await?;
        let rows = of_books(&state, &request.tenant, &page, |book| &book.credits)?;
        let rows = rows.filter_map(|place| {
            let credit = credit(&state, &place.tenant, place.id)?;
            Some((place, credit))
        });
        let (credits, next_page_token) = page.cut(rows);
        Ok(wire::ListCreditsResponse {
            credits,
            next_page_token,
        })
    });
    methods.on(|call, request: wire::VoidCreditRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let id = uuid(&request.credit, "credit")?;
        let command = Command::VoidCredit {
            tenant: tenant.clone(),
            credit: id,
            reason: request.reason,
            if_match: call.if_match(),
        };
        let credit = |state: &State| credit(state, &tenant, id);
        let (outcome, credit) = call.change_one(command, credit).await?;
        Ok(wire::VoidCreditResponse { outcome, credit })
    });
    methods.on(|call, request: wire::CreateCommitmentRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let command = Command::Commit {
            tenant: tenant.clone(),
            promise: Promise {
                currency: currency(&request.currency)?,
                amount: request.amount,
                from: period(&request.from, "from")?,
                through: period(&request.through, "through")?,
                reason: request.reason,
            },
        };
        let commitment = |state: &State| commitment(state, &tenant, call.command.0);
        let (outcome, commitment) = call.make(command, commitment).await?;
        Ok(wire::CreateCommitmentResponse {
            outcome,
            commitment,
        })
    });
    methods.on(|call, request: wire::VoidCommitmentRequest| async move {
        let command = Command::VoidCommitment {
            tenant: tenant(&request.tenant)?,
            commitment: uuid(&request.commitment, "commitment")?,
            reason: request.reason,
            if_match: call.if_match(),
        };
        let outcome = call.change(command).await?.outcome;
        Ok(wire::VoidCommitmentResponse { outcome })
    });
    methods.on(|call, request: wire::ListCommitmentsRequest| async move {
        let page = Page::asked(request.page_size, &request.page_token, str::parse)?;
        let state = call.read().await?;
        let rows = of_books(&state, &request.tenant, &page, |book| &book.commitments)?;
        let rows = rows.filter_map(|place| {
            let commitment = commitment(&state, &place.tenant, place.id)?;
            Some((place, commitment))
        });
        let (commitments, next_page_token) = page.cut(rows);
        Ok(wire::ListCommitmentsResponse {
            commitments,
            next_page_token,
        })
    });
}

fn invoices(methods: &mut Methods) {
    methods.on(|call, request: wire::ListInvoicesRequest| async move {
        let state = call.read().await?;
        blocking(move || list_invoices(&state, &request)).await
    });
    methods.on(|call, request: wire::GetInvoiceRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let id = uuid(&request.invoice, "invoice")?;
        let state = call.read().await?;
        known(&state, &tenant)?;
        let mut invoice = found(invoice(&state, &tenant, id), Rejection::InvoiceUnknown(id))?;
        let book = state.ledger.book(&tenant);
        if let Some((shown, made)) = invoice.as_mut().zip(book.invoices.get(&id)) {
            tell_apart(shown, book, &made.bill);
        }
        Ok(wire::GetInvoiceResponse { invoice })
    });
    methods.on(|call, request: wire::PreviewInvoiceRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let period = period(&request.period, "period")?;
        let instead = optional(&request.card, card_name)?;
        let state = call.read().await?;
        known(&state, &tenant)?;
        let ledger = match usage(request.usage)? {
            usage if usage.is_empty() => state.ledger.clone(),
            usage => supposing(&state.ledger, &tenant, period, usage),
        };
        let composed = compose(&ledger, &tenant, period, instead.as_ref());
        let composed = composed.map_err(|rejection| rejected(&rejection.into()))?;
        let mut invoice = bill(&tenant, &composed);
        tell_apart(&mut invoice, ledger.book(&tenant), &composed);
        let invoice = Some(invoice);
        Ok(wire::PreviewInvoiceResponse { invoice })
    });
    methods.on(|call, request: wire::DraftInvoiceRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let period = period(&request.period, "period")?;
        let command = Command::DraftInvoice {
            tenant: tenant.clone(),
            period,
        };
        let drafted = |state: &State| {
            // If the existing draft is identical, the command creates no invoice, so return that draft.
            let drafted = invoice(state, &tenant, call.command.0);
            drafted
                .or_else(|| invoice(state, &tenant, state.ledger.book(&tenant).draft_of(period)?))
        };
        let (outcome, invoice) = call.make(command, drafted).await?;
        Ok(wire::DraftInvoiceResponse { outcome, invoice })
    });
}

/// Registers the handlers that change an invoice's status.
fn invoice_standing(methods: &mut Methods) {
    methods.on(|call, request: wire::FinaliseInvoiceRequest| async move {
        let (tenant, id) = (tenant(&request.tenant)?, uuid(&request.invoice, "invoice")?);
        let command = Command::FinaliseInvoice {
            tenant: tenant.clone(),
            invoice: id,
            if_match: call.if_match(),
        };
        let invoice = |state: &State| invoice(state, &tenant, id);
        let (outcome, invoice) = call.change_one(command, invoice).await?;
        Ok(wire::FinaliseInvoiceResponse { outcome, invoice })
    });
    methods.on(|call, request: wire::PayInvoiceRequest| async move {
        let (tenant, id) = (tenant(&request.tenant)?, uuid(&request.invoice, "invoice")?);
        let command = Command::PayInvoice {
            tenant: tenant.clone(),
            invoice: id,
            reference: request.reference,
            if_match: call.if_match(),
        };
        let invoice = |state: &State| invoice(state, &tenant, id);
        let (outcome, invoice) = call.change_one(command, invoice).await?;
        Ok(wire::PayInvoiceResponse { outcome, invoice })
    });
    methods.on(|call, request: wire::WriteOffInvoiceRequest| async move {
        let (tenant, id) = (tenant(&request.tenant)?, uuid(&request.invoice, "invoice")?);
        let command = Command::WriteOffInvoice {
            tenant: tenant.clone(),
            invoice: id,
            reason: request.reason,
            if_match: call.if_match(),
        };
        let invoice = |state: &State| invoice(state, &tenant, id);
        let (outcome, invoice) = call.change_one(command, invoice).await?;
        Ok(wire::WriteOffInvoiceResponse { outcome, invoice })
    });
    methods.on(|call, request: wire::VoidInvoiceRequest| async move {
        let (tenant, id) = (tenant(&request.tenant)?, uuid(&request.invoice, "invoice")?);
        let command = Command::VoidInvoice {
            tenant: tenant.clone(),
            invoice: id,
            reason: request.reason,
            if_match: call.if_match(),
        };
        let invoice = |state: &State| invoice(state, &tenant, id);
        let (outcome, invoice) = call.change_one(command, invoice).await?;
        Ok(wire::VoidInvoiceResponse { outcome, invoice })
    });
}

/// The sort key and page token of a credit, commitment or invoice, in a list that can span several tenants.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{tenant}/{id}")]
struct Place {
    tenant: TenantId,
    id: Uuid,
}

impl FromStr for Place {
    type Err = Malformed;
    fn from_str(text: &str) -> Result<Self, Malformed> {
        let (tenant, id) = text.rsplit_once('/').ok_or(Malformed)?;
        Ok(Self {
            tenant: TenantId::new(tenant).map_err(|_| Malformed)?,
            id: Uuid::parse_str(id).map_err(|_| Malformed)?,
        })
    }
}

/// A page token could not be parsed.
struct Malformed;

/// Returns the keys that follow the previous page, for one tenant or, if `tenant` is empty, for all tenants.
fn of_books<'a, T: Clone + 'a>(
    state: &'a State,
    tenant: &str,
    page: &Page<Place>,
    things: impl Fn(&Book) -> &Map<Uuid, T> + 'a,
) -> Result<impl Iterator<Item = Place> + 'a, Status> {
    let only = maybe_tenant(tenant)?;
    if let Some(tenant) = &only {
        known(state, tenant)?;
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
        let rest = things(book).range((first, Bound::Unbounded));
        rest.map(move |(id, _)| Place {
            tenant: tenant.clone(),
            id: *id,
        })
    }))
}

fn list_invoices(
    state: &State,
    request: &wire::ListInvoicesRequest,
) -> Result<wire::ListInvoicesResponse, Status> {
    let wanted = |place: &Place| {
        let invoice = state.ledger.book(&place.tenant).invoices.get(&place.id)?;
        let fits = (request.period.is_empty() || request.period == invoice.bill.period.to_string())
            && (request.standings.is_empty()
                || request.standings.contains(&invoice.standing.to_stored()));
        fits.then_some(&invoice.bill)
    };
    let mut page = Page::asked(request.page_size, &request.page_token, str::parse)?;
    let rows = of_books(state, &request.tenant, &page, |book| &book.invoices)?;
    let rows = rows.filter(|place| wanted(place).is_some());
    let rows = rows.filter_map(|place| {
        invoice(state, &place.tenant, place.id).map(|invoice| (place, invoice))
    });
    let mut list = wire::ListInvoicesResponse::default();
    (list.invoices, list.next_page_token) = page.cut(rows);
    page.after = None;
    let all = of_books(state, &request.tenant, &page, |book| &book.invoices)?;
    for bill in all.filter_map(|place| wanted(&place)) {
        list.total += 1;
        let sum = list.sums.entry(bill.currency.to_string()).or_default();
        *sum = sum.saturating_add(bill.total);
    }
    Ok(list)
}

fn usage(quantities: BTreeMap<String, u64>) -> Result<BTreeMap<Dimension, u64>, Status> {
    let usage = quantities.into_iter().map(|(name, quantity)| {
        Ok((
            Dimension::new(&name).map_err(|error| named("usage", &error))?,
            quantity,
        ))
    });
    usage.collect()
}

fn card_name(text: &str) -> Result<CardName, Status> {
    CardName::new(text).map_err(|error| named("card", &error))
}

fn start(text: &str) -> Result<Start, Status> {
    Start::from_str(text).map_err(|error| invalid_field("from", "PERIOD_INVALID", error))
}

fn currency(text: &str) -> Result<Currency, Status> {
    Currency::new(text).map_err(|error| invalid_field("currency", "CURRENCY_INVALID", error))
}

fn uuid(text: &str, field: &'static str) -> Result<Uuid, Status> {
    Uuid::parse_str(text).map_err(|_| {
        let message = format!("`{text:.64}` is not a valid id; expected a UUID");
        invalid_field(field, "ID_INVALID", message)
    })
}
