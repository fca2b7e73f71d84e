//! API handlers for usage and the ledger.

use std::str::FromStr as _;

use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::control::v1 as node;
use takt_domain::ledger::budget::{BudgetKind, RECEIVED_BYTES, monthly_budgets};
use takt_domain::ledger::usage::{
    OffsetRangeUsage, UnpostedUsage, has_future_month_usage, unposted_usage,
};
use takt_domain::ledger::{BillingPeriod, Command, Dimension, NameError, Source, TenantLedger};
use takt_domain::{State, overrides};
use takt_log::{Stored, stored_field};
use takt_model::{TenantId, UnixNano};
use tonic::Status;

use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::invalid_field;
use crate::page::PageRequest;
use crate::request::{parse_optional, parse_tenant};
use crate::skipped_items::SkippedItemCounter;

/// Registers the handlers with which users, as opposed to nodes, read usage and work with the billing ledger.
pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::ListAccountsRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, str::parse)?;
        let state = call.read_state().await?;
        let rows = state.ledger.books.range(page.key_range());
        let rows =
            rows.map(|(tenant, book)| (tenant.clone(), account_to_wire(&state, tenant, book)));
        let (accounts, next_page_token) = page.take_page(rows);
        Ok(wire::ListAccountsResponse {
            accounts,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::GetAccountRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let state = call.read_state().await?;
        let account = Some(account_to_wire(
            &state,
            &tenant,
            require_tenant_ledger(&state, &tenant)?,
        ));
        Ok(wire::GetAccountResponse { account })
    });
    methods.add_unary(|call, request: wire::GetUsageRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let only = parse_optional(&request.period, |text| parse_period(text, "period"))?;
        let state = call.read_state().await?;
        let book = require_tenant_ledger(&state, &tenant)?;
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
                .flat_map(|dimension| attributed_usage(book, *period, dimension))
                .collect(),
        });
        let usage = usage.collect();
        let budgets = budgets_to_wire(&call, &state, &tenant);
        Ok(wire::GetUsageResponse { usage, budgets })
    });
    methods.add_unary(|call, request: wire::ListPostingsRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let only = parse_optional(&request.period, |text| parse_period(text, "period"))?;
        let page = PageRequest::parse(request.page_size, &request.page_token, str::parse)?;
        let state = call.read_state().await?;
        let postings = require_tenant_ledger(&state, &tenant)?
            .entries
            .range(page.key_range());
        let rows = postings
            .filter(|(_, posting)| {
                only.is_none_or(|only| BillingPeriod::containing(posting.at) == only)
            })
            .map(|(number, posting)| (*number, posting.to_stored()));
        let (postings, next_page_token) = page.take_page(rows);
        Ok(wire::ListPostingsResponse {
            postings,
            next_page_token,
        })
    });
    register_mutation_handlers(methods);
}

/// Returns a tenant's budgets for the current month, with the usage so far.
pub(crate) fn budgets_to_wire(
    call: &AdminCallContext,
    state: &State,
    tenant: &TenantId,
) -> Vec<wire::Budget> {
    let limits = overrides::effective_limits(state, &call.shared.base_limits, tenant);
    let budgets = monthly_budgets(&state.ledger, tenant, &limits, call.now());
    let budgets = budgets.into_iter().map(|budget| wire::Budget {
        of: match budget.kind {
            BudgetKind::ReceivedBytes => RECEIVED_BYTES.to_owned(),
            BudgetKind::Amount(currency) => currency.to_string(),
        },
        budget: budget.budget,
        used: budget.used,
        forecast: budget.forecast,
    });
    budgets.collect()
}

/// Returns a tenant's usage of one billed quantity (`dimension`) in `period`, split by cost attribution labels.
fn attributed_usage(
    book: &TenantLedger,
    period: BillingPeriod,
    dimension: &Dimension,
) -> impl Iterator<Item = wire::UsagePart> {
    let dimension = dimension.clone();
    let parts = book.usage_by_labels(period, &dimension).into_iter();
    parts.map(move |(labels, quantity)| wire::UsagePart {
        dimension: dimension.to_string(),
        labels,
        quantity,
    })
}

fn register_mutation_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::ClosePeriodRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let command = Command::ClosePeriod {
            period: parse_period(&request.period, "period")?,
            tenant: tenant.clone(),
        };
        let account = |state: &State| find_account(state, &tenant);
        let (outcome, account) = call.execute_create(command, account).await?;
        Ok(wire::ClosePeriodResponse { outcome, account })
    });
    methods.add_unary(|call, request: wire::PostAdjustmentRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let command = Command::Adjust {
            lines: parse_stored_field("lines", request.lines)?,
            memo: request.memo,
            tenant: tenant.clone(),
        };
        let account = |state: &State| find_account(state, &tenant);
        let (outcome, account) = call.execute_create(command, account).await?;
        Ok(wire::PostAdjustmentResponse { outcome, account })
    });
    methods.add_unary(|call, request: wire::CorrectEntryRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let command = Command::Correct {
            number: request.number,
            lines: parse_stored_field("lines", request.lines)?,
            memo: request.memo,
            tenant: tenant.clone(),
        };
        let account = |state: &State| find_account(state, &tenant);
        let (outcome, account) = call.execute_create(command, account).await?;
        Ok(wire::CorrectEntryResponse { outcome, account })
    });
    methods.add_unary(|call, request: wire::RetireUsageSourceRequest| async move {
        let command = Command::RetireSource {
            source: parse_usage_source(&request.source)?,
            epoch: request.epoch,
        };
        let outcome = call.forbid_if_match()?.execute(command).await?.outcome;
        Ok(wire::RetireUsageSourceResponse { outcome })
    });
}

/// Registers the handler for usage reports from nodes.
pub(crate) fn register_usage_report_handler(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: node::PostUsageRequest| async move {
        let (source, epoch) = (parse_usage_source(&request.source)?, request.epoch);
        let ranges = request.ranges.into_iter().map(parse_usage_range);
        let ranges: Vec<OffsetRangeUsage> = ranges.collect::<Result<_, _>>()?;
        if has_future_month_usage(&call.shared.log.local_state(), &ranges, call.now()) {
            return Err(crate::errors::untrusted_clock_error());
        }
        let command = Command::PostUsage {
            source: source.clone(),
            epoch,
            ranges: ranges.clone(),
        };
        let changed = call.execute(command).await?;
        let unposted =
            unposted_usage(&changed.state, &source, epoch, &ranges, call.now()).into_iter();
        let skipped_counter = &call.shared.skipped_items;
        Ok(node::PostUsageResponse {
            revision: changed.outcome.map_or(0, |outcome| outcome.revision),
            unposted: unposted
                .map(|part| unposted_usage_to_wire(skipped_counter, part))
                .collect(),
        })
    });
}

fn unposted_usage_to_wire(
    skipped_counter: &SkippedItemCounter,
    unposted: UnpostedUsage,
) -> node::UnpostedUsage {
    let (tenant, ranges) = (&unposted.tenant, unposted.ranges);
    let reason = unposted.reason.map(|why| why.details().reason);
    node::UnpostedUsage {
        tenant: tenant.to_string(),
        // A report has far fewer than `u32::MAX` ranges.
        ranges: u32::try_from(ranges).unwrap_or(u32::MAX),
        reason: skipped_counter.record(AdminMethod::UsagePostUsage, tenant, ranges, reason),
    }
}

fn parse_usage_range(range: node::UsageRange) -> Result<OffsetRangeUsage, Status> {
    Ok(OffsetRangeUsage {
        tenant: parse_tenant(&range.tenant)?,
        dimension: Dimension::new(&range.dimension)
            .map_err(|error| invalid_name_error("dimension", &error))?,
        from: range.from,
        to: range.to,
        quantity: range.quantity,
        used_at: UnixNano(range.used_at),
        last_used_at: range.last_used_at.map(UnixNano),
        labels: range.labels,
    })
}

fn parse_usage_source(text: &str) -> Result<Source, Status> {
    Source::new(text).map_err(|error| invalid_name_error("source", &error))
}

/// Returns a tenant's billing records, which may be empty. Fails if the tenant is unknown.
pub(crate) fn require_tenant_ledger<'a>(
    state: &'a State,
    tenant: &TenantId,
) -> Result<&'a TenantLedger, Status> {
    let is_known = state.tenants.contains_key(tenant) || tenant.as_str() == TenantId::SINGLE;
    if is_known || state.ledger.books.contains_key(tenant) {
        return Ok(state.ledger.tenant_ledger(tenant));
    }
    let unknown = takt_domain::CommandError::TenantUnknown(tenant.clone());
    Err(crate::errors::command_rejection_status(&unknown))
}

/// Returns a tenant's account as an API message. Always returns `Some`, even if the account is empty.
pub(crate) fn find_account(state: &State, tenant: &TenantId) -> Option<wire::Account> {
    Some(account_to_wire(
        state,
        tenant,
        state.ledger.tenant_ledger(tenant),
    ))
}

pub(crate) fn account_to_wire(
    state: &State,
    tenant: &TenantId,
    book: &TenantLedger,
) -> wire::Account {
    let terms = book.terms.iter().map(|(from, terms)| wire::DatedTerms {
        from: from.to_string(),
        terms: terms.to_stored(),
        currency: state
            .ledger
            .cards
            .get(&terms.card)
            .map_or_else(String::new, |card| card.currency.to_string()),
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

/// Converts a request field to its domain type, for fields that reuse a protobuf type of the control log. `field` is
/// the name to report if the value is invalid.
pub(crate) fn parse_stored_field<T: Stored<S>, S>(
    field: &'static str,
    stored: S,
) -> Result<T, Status> {
    stored_field(field, stored)
        .map_err(|error| invalid_field(error.field().unwrap_or(field), "VALUE_INVALID", error))
}

pub(crate) fn invalid_name_error(field: &'static str, error: &NameError) -> Status {
    invalid_field(field, "NAME_INVALID", error)
}

pub(crate) fn parse_period(text: &str, field: &'static str) -> Result<BillingPeriod, Status> {
    BillingPeriod::from_str(text).map_err(|error| invalid_field(field, "PERIOD_INVALID", error))
}
