//! Handler for `ListCosts`, which returns each tenant's costs for a month.

use std::collections::BTreeMap;

use takt_domain::ledger::budget::{RECEIVED_BYTES, forecast};
use takt_domain::ledger::invoice::{Line, Standing, compose, parts};
use takt_domain::ledger::{Bill, Book, Dimension, Labels, Ledger, Period};
use takt_kit::blocking;
use takt_model::TenantId;
use takt_wire::takt::admin::v1 as wire;

use crate::call::Methods;
use crate::ledger::{named, period};
use crate::page::Page;

pub(crate) fn methods(methods: &mut Methods) {
    methods.on(|call, request: wire::ListCostsRequest| async move {
        let page = Page::asked(request.page_size, &request.page_token, str::parse)?;
        let month = match request.period.as_str() {
            "" => Period::of(call.now()),
            text => period(text, "period")?,
        };
        let received = Dimension::new(RECEIVED_BYTES);
        let received = received.map_err(|error| named("dimension", &error))?;
        let state = call.read().await?;
        // One page can require computing a thousand invoices, so this runs on a blocking thread.
        let list = move || {
            let books = state.ledger.books.range(page.range());
            let seen = books.filter(|(tenant, _)| call.sees.tenant(tenant));
            let rows = seen.filter_map(|(tenant, book)| {
                let costs = Costs::of(&state.ledger, tenant, book, month, &received);
                let mut told = costs.to_wire(tenant, request.parts)?;
                if month == Period::of(call.now()) {
                    told.forecast =
                        forecast(&state.ledger, tenant, call.now()).map(u64::cast_signed);
                }
                Some((tenant.clone(), told))
            });
            page.cut(rows)
        };
        let (costs, next_page_token) = blocking(list).await;
        Ok(wire::ListCostsResponse {
            costs,
            next_page_token,
        })
    });
}

/// One tenant's costs for one month.
struct Costs<'a> {
    book: &'a Book,
    month: Period,
    received: &'a Dimension,
    /// The bill of the month's invoice, or else a bill computed now. `None` if that fails, for example without prices.
    bill: Option<Bill>,
}

impl<'a> Costs<'a> {
    fn of(
        ledger: &Ledger,
        tenant: &TenantId,
        book: &'a Book,
        month: Period,
        received: &'a Dimension,
    ) -> Self {
        let mut made = book.invoices.values();
        let made =
            made.find(|invoice| invoice.bill.period == month && invoice.standing != Standing::Void);
        let bill = match made {
            Some(invoice) => Some(invoice.bill.clone()),
            None => compose(ledger, tenant, month, None).ok(),
        };
        Self {
            book,
            month,
            received,
            bill,
        }
    }

    /// Converts the costs to an API message, with cost attribution if `apart` is set. Returns `None` if the month has
    /// neither received bytes nor invoice lines.
    fn to_wire(&self, tenant: &TenantId, apart: bool) -> Option<wire::Cost> {
        let used = self.book.usage.get(&self.month);
        let received = used.and_then(|used| used.get(self.received).copied());
        let bill = self.bill.as_ref();
        if received.is_none() && bill.is_none_or(|bill| bill.lines.is_empty()) {
            return None;
        }
        let lines = bill.into_iter().flat_map(|bill| &bill.lines);
        let usage = lines.filter(|line| matches!(line, Line::Usage { .. } | Line::Minimum { .. }));
        Some(wire::Cost {
            tenant: tenant.to_string(),
            received_bytes: received.unwrap_or_default(),
            currency: bill.map_or_else(String::new, |bill| bill.currency.to_string()),
            total: bill.map_or(0, |bill| bill.total),
            usage: usage.map(Line::amount).fold(0, i64::saturating_add),
            parts: if apart { self.parts() } else { Vec::new() },
            forecast: None,
        })
    }

    /// Returns the received bytes and the cost for each set of attribution labels, summed over all invoice lines.
    fn parts(&self) -> Vec<wire::CostPart> {
        let mut all: BTreeMap<Labels, (u64, i64)> = BTreeMap::new();
        for (labels, bytes) in self.book.parts(self.month, self.received) {
            all.entry(labels).or_default().0 += bytes;
        }
        let lines = self.bill.iter().flat_map(|bill| &bill.lines);
        for part in lines.flat_map(|line| parts(self.book, self.month, line)) {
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
