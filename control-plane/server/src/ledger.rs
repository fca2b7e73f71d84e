//! API handlers for usage and the ledger.

use std::str::FromStr as _;

use takt_domain::ledger::budget::{Of, RECEIVED_BYTES, budgets};
use takt_domain::ledger::usage::{Range, Unposted, is_premature, unposted};
use takt_domain::ledger::{Book, Command, Dimension, NameError, Period, Source};
use takt_domain::{State, overrides};
use takt_log::{Stored, stored_field};
use takt_model::{TenantId, UnixNano};
use takt_wire::methods::AdminMethod;
use takt_wire::takt::admin::v1 as wire;
use takt_wire::takt::control::v1 as node;
use tonic::Status;

use crate::call::Methods;
use crate::left_out::LeftOut;
use crate::page::Page;
use crate::refusal::invalid_field;
use crate::request::{optional, tenant};

/// Registers the ledger handlers for users.
pub(crate) fn methods(methods: &mut Methods) {
    methods.on(|call, request: wire::ListAccountsRequest| async move {
        let page = Page::asked(request.page_size, &request.page_token, str::parse)?;
        let state = call.read().await?;
        let rows = state.ledger.books.range(page.range());
        let rows = rows.map(|(tenant, book)| (tenant.clone(), account(tenant, book)));
        let (accounts, next_page_token) = page.cut(rows);
        Ok(wire::ListAccountsResponse {
            accounts,
            next_page_token,
        })
    });
    methods.on(|call, request: wire::GetAccountRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let state = call.read().await?;
        let account = Some(account(&tenant, known(&state, &tenant)?));
        Ok(wire::GetAccountResponse { account })
    });
    methods.on(|call, request: wire::GetUsageRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let only = optional(&request.period, |text| period(text, "period"))?;
        let state = call.read().await?;
        let book = known(&state, &tenant)?;
        let periods = book.usage.iter();
        let periods = periods.filter(|(period, _)| only.is_none_or(|only| only == **period));
        let usage = periods.map(|(period, of)| wire::Usage {
            period: period.to_string(),
            closed: Some(*period) <= book.closed_through,
            quantities: of
                .iter()
                .map(|(dimension, quantity)| (dimension.to_string(), *quantity))
                .collect(),
            parts: of
                .keys()
                .flat_map(|dimension| parts(book, *period, dimension))
                .collect(),
        });
        let usage = usage.collect();
        let limits = overrides::limits(&state, &call.shared.base, &tenant);
        let budgets = budgets(&state.ledger, &tenant, &limits, call.shared.clock.now());
        let budgets = budgets.into_iter().map(|budget| wire::Budget {
            of: match budget.of {
                Of::ReceivedBytes => RECEIVED_BYTES.to_owned(),
                Of::Amount(currency) => currency.to_string(),
            },
            budget: budget.budget,
            used: budget.used,
            forecast: budget.forecast,
        });
        let budgets = budgets.collect();
        Ok(wire::GetUsageResponse { usage, budgets })
    });
    methods.on(|call, request: wire::ListPostingsRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let only = optional(&request.period, |text| period(text, "period"))?;
        let page = Page::asked(request.page_size, &request.page_token, str::parse)?;
        let state = call.read().await?;
        let postings = known(&state, &tenant)?.entries.range(page.range());
        let rows = postings
            .filter(|(_, posting)| only.is_none_or(|only| Period::of(posting.at) == only))
            .map(|(number, posting)| (*number, posting.to_stored()));
        let (postings, next_page_token) = page.cut(rows);
        Ok(wire::ListPostingsResponse {
            postings,
            next_page_token,
        })
    });
    changes(methods);
}

/// Splits the usage of a dimension by cost attribution labels.
fn parts(
    book: &Book,
    period: Period,
    dimension: &Dimension,
) -> impl Iterator<Item = wire::UsagePart> {
    let dimension = dimension.clone();
    let parts = book.parts(period, &dimension).into_iter();
    parts.map(move |(labels, quantity)| wire::UsagePart {
        dimension: dimension.to_string(),
        labels,
        quantity,
    })
}

fn changes(methods: &mut Methods) {
    methods.on(|call, request: wire::ClosePeriodRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let command = Command::ClosePeriod {
            period: period(&request.period, "period")?,
            tenant: tenant.clone(),
        };
        let account = |state: &State| find_account(state, &tenant);
        let (outcome, account) = call.make(command, account).await?;
        Ok(wire::ClosePeriodResponse { outcome, account })
    });
    methods.on(|call, request: wire::PostAdjustmentRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let command = Command::Adjust {
            lines: given("lines", request.lines)?,
            memo: request.memo,
            tenant: tenant.clone(),
        };
        let account = |state: &State| find_account(state, &tenant);
        let (outcome, account) = call.make(command, account).await?;
        Ok(wire::PostAdjustmentResponse { outcome, account })
    });
    methods.on(|call, request: wire::CorrectEntryRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let command = Command::Correct {
            number: request.number,
            lines: given("lines", request.lines)?,
            memo: request.memo,
            tenant: tenant.clone(),
        };
        let account = |state: &State| find_account(state, &tenant);
        let (outcome, account) = call.make(command, account).await?;
        Ok(wire::CorrectEntryResponse { outcome, account })
    });
    methods.on(|call, request: wire::RetireUsageSourceRequest| async move {
        let command = Command::RetireSource {
            source: source(&request.source)?,
            epoch: request.epoch,
        };
        let outcome = call.unversioned()?.change(command).await?.outcome;
        Ok(wire::RetireUsageSourceResponse { outcome })
    });
}

/// Registers the handler for usage reports from nodes.
pub(crate) fn reports(methods: &mut Methods) {
    methods.on(|call, request: node::PostUsageRequest| async move {
        let (source, epoch) = (source(&request.source)?, request.epoch);
        let ranges = request.ranges.into_iter().map(range);
        let ranges: Vec<Range> = ranges.collect::<Result<_, _>>()?;
        if is_premature(&call.shared.log.state(), &ranges, call.now()) {
            return Err(crate::refusal::clock_unconfirmed());
        }
        let command = Command::PostUsage {
            source: source.clone(),
            epoch,
            ranges: ranges.clone(),
        };
        let changed = call.change(command).await?;
        let unposted = unposted(&changed.state, &source, epoch, &ranges, call.now()).into_iter();
        let left_out = &call.shared.left_out;
        Ok(node::PostUsageResponse {
            revision: changed.outcome.map_or(0, |outcome| outcome.revision),
            unposted: unposted.map(|part| unposted_to(left_out, part)).collect(),
        })
    });
}

fn unposted_to(left_out: &LeftOut, unposted: Unposted) -> node::UnpostedUsage {
    let (tenant, ranges) = (&unposted.tenant, unposted.ranges);
    let reason = unposted.why.map(|why| why.details().reason);
    node::UnpostedUsage {
        tenant: tenant.to_string(),
        // A report has far fewer than `u32::MAX` ranges.
        ranges: u32::try_from(ranges).unwrap_or(u32::MAX),
        reason: left_out.record(AdminMethod::UsagePostUsage, tenant, ranges, reason),
    }
}

fn range(range: node::UsageRange) -> Result<Range, Status> {
    Ok(Range {
        tenant: tenant(&range.tenant)?,
        dimension: Dimension::new(&range.dimension).map_err(|error| named("dimension", &error))?,
        from: range.from,
        to: range.to,
        quantity: range.quantity,
        used_at: UnixNano(range.used_at),
        labels: range.labels,
    })
}

fn source(text: &str) -> Result<Source, Status> {
    Source::new(text).map_err(|error| named("source", &error))
}

/// Returns a tenant's ledger book, which may be empty. Fails if the tenant is unknown.
pub(crate) fn known<'a>(state: &'a State, tenant: &TenantId) -> Result<&'a Book, Status> {
    let is_known = state.tenants.contains_key(tenant) || tenant.as_str() == TenantId::SINGLE;
    if is_known || state.ledger.books.contains_key(tenant) {
        return Ok(state.ledger.book(tenant));
    }
    let unknown = takt_domain::Rejection::TenantUnknown(tenant.clone());
    Err(crate::refusal::rejected(&unknown))
}

/// Returns a tenant's account as an API message. Always returns `Some`, even if the account is empty.
pub(crate) fn find_account(state: &State, tenant: &TenantId) -> Option<wire::Account> {
    Some(account(tenant, state.ledger.book(tenant)))
}

pub(crate) fn account(tenant: &TenantId, book: &Book) -> wire::Account {
    let terms = book.terms.iter().map(|(from, terms)| wire::DatedTerms {
        from: from.to_string(),
        terms: terms.to_stored(),
    });
    let closed = book.closed_through;
    wire::Account {
        tenant: tenant.to_string(),
        postings: book.head.number,
        hash: book.head.hash.to_string(),
        balances: book.balances.to_stored(),
        closed_through: closed.map_or_else(String::new, |period| period.to_string()),
        terms: terms.collect(),
        version: book.version.0,
    }
}

/// Parses a request field that uses the control log's storage format.
pub(crate) fn given<T: Stored<S>, S>(field: &'static str, stored: S) -> Result<T, Status> {
    stored_field(field, stored)
        .map_err(|error| invalid_field(error.field().unwrap_or(field), "VALUE_INVALID", error))
}

pub(crate) fn named(field: &'static str, error: &NameError) -> Status {
    invalid_field(field, "NAME_INVALID", error)
}

pub(crate) fn period(text: &str, field: &'static str) -> Result<Period, Status> {
    Period::from_str(text).map_err(|error| invalid_field(field, "PERIOD_INVALID", error))
}
