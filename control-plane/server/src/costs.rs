//! Handler for `ListCosts`, which returns each tenant's costs for a month.

use std::collections::BTreeMap;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::State;
use takt_domain::ledger::budget::{RECEIVED_BYTES, forecast_cost};
use takt_domain::ledger::invoice::{InvoiceStatus, LineItem, compute_bill, split_by_labels};
use takt_domain::ledger::{
    BillingPeriod, Dimension, ItemisedCharges, Labels, Ledger, TenantLedger,
};
use takt_kit::blocking;
use takt_model::{TenantId, UnixNano};
use tonic::Status;

use crate::call::HandlerRegistry;
use crate::ledger::{invalid_name_error, parse_period};
use crate::page::PageRequest;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::ListCostsRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, str::parse)?;
        let month = match request.period.as_str() {
            "" => BillingPeriod::containing(call.now()),
            text => parse_period(text, "period")?,
        };
        let received = received_bytes_dimension()?;
        let state = call.read_state().await?;
        // One page can require computing a thousand invoices, so this runs on a blocking thread.
        let list = move || {
            let books = state.ledger.books.range(page.key_range());
            let visible = books.filter(|(tenant, _)| call.visible_tenants.contains(tenant));
            let rows = visible.filter_map(|(tenant, book)| {
                let costs = MonthlyCosts::new(&state.ledger, tenant, book, month, &received);
                let mut cost = costs.to_wire(tenant, request.parts)?;
                if month == BillingPeriod::containing(call.now()) {
                    cost.forecast =
                        forecast_cost(&state.ledger, tenant, call.now()).map(u64::cast_signed);
                }
                Some((tenant.clone(), cost))
            });
            page.take_page(rows)
        };
        let (costs, next_page_token) = blocking(list).await;
        Ok(wire::ListCostsResponse {
            costs,
            next_page_token,
        })
    });
}

/// Returns a tenant's cost for the current month, or `None` if it has neither usage nor charges.
pub(crate) fn current_cost(
    state: &State,
    tenant: &TenantId,
    now: UnixNano,
) -> Result<Option<wire::Cost>, Status> {
    let ledger = &state.ledger;
    let month = BillingPeriod::containing(now);
    let received = received_bytes_dimension()?;
    let costs = MonthlyCosts::new(
        ledger,
        tenant,
        ledger.tenant_ledger(tenant),
        month,
        &received,
    );

    Ok(costs.to_wire(tenant, false).map(|cost| wire::Cost {
        forecast: forecast_cost(ledger, tenant, now).map(u64::cast_signed),
        ..cost
    }))
}

fn received_bytes_dimension() -> Result<Dimension, Status> {
    Dimension::new(RECEIVED_BYTES).map_err(|error| invalid_name_error("dimension", &error))
}

/// One tenant's costs for one month.
struct MonthlyCosts<'a> {
    book: &'a TenantLedger,
    month: BillingPeriod,
    received: &'a Dimension,
    /// The bill from the month's invoice or, without an invoice, a bill computed now. It is `None` if no bill can be
    /// computed, for example because the tenant has no prices.
    bill: Option<ItemisedCharges>,
    /// Whether the month has invoices, and all of them are void.
    is_voided: bool,
}

impl<'a> MonthlyCosts<'a> {
    fn new(
        ledger: &Ledger,
        tenant: &TenantId,
        book: &'a TenantLedger,
        month: BillingPeriod,
        received: &'a Dimension,
    ) -> Self {
        let mut made = book.invoices.values();
        let made = made
            .find(|invoice| invoice.bill.period == month && invoice.status != InvoiceStatus::Void);
        let mut invoices = book.invoices.values();
        let is_voided = made.is_none() && invoices.any(|invoice| invoice.bill.period == month);
        let bill = match made {
            Some(invoice) => Some(invoice.bill.clone()),
            None => compute_bill(ledger, tenant, month, None).ok(),
        };
        Self {
            book,
            month,
            received,
            bill,
            is_voided,
        }
    }

    /// Converts the costs to an API message, with cost attribution if `with_attribution` is set. Returns `None` if the
    /// month has neither received bytes nor invoice lines.
    fn to_wire(&self, tenant: &TenantId, with_attribution: bool) -> Option<wire::Cost> {
        let used = self.book.usage.get(&self.month);
        let received = used.and_then(|used| used.get(self.received).copied());
        let bill = self.bill.as_ref();
        if received.is_none() && bill.is_none_or(|bill| bill.lines.is_empty()) {
            return None;
        }
        let lines = bill.into_iter().flat_map(|bill| &bill.lines);
        let usage =
            lines.filter(|line| matches!(line, LineItem::Usage { .. } | LineItem::Minimum { .. }));
        Some(wire::Cost {
            tenant: tenant.to_string(),
            received_bytes: received.unwrap_or_default(),
            currency: bill.map_or_else(String::new, |bill| bill.currency.to_string()),
            total: bill
                .filter(|_| !self.is_voided)
                .map_or(0, |bill| bill.total),
            usage: usage.map(LineItem::amount).fold(0, i64::saturating_add),
            parts: if with_attribution {
                self.attributed_costs()
            } else {
                Vec::new()
            },
            forecast: None,
            invoice_voided: self.is_voided,
        })
    }

    /// Returns the received bytes and the cost for each set of attribution labels, summed over all invoice lines.
    fn attributed_costs(&self) -> Vec<wire::CostPart> {
        let mut all: BTreeMap<Labels, (u64, i64)> = BTreeMap::new();
        for (labels, bytes) in self.book.usage_by_labels(self.month, self.received) {
            all.entry(labels).or_default().0 += bytes;
        }
        let lines = self.bill.iter().flat_map(|bill| &bill.lines);
        for part in lines.flat_map(|line| split_by_labels(self.book, self.month, line)) {
            let amount = &mut all.entry(part.labels).or_default().1;
            *amount = amount.saturating_add(part.amount);
        }
        let parts = all.into_iter();
        let parts = parts.map(|(labels, (received_bytes, amount))| wire::CostPart {
            labels,
            received_bytes,
            amount,
        });
        parts.collect()
    }
}
