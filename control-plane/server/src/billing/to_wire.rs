//! Converts rate cards, credits, commitments and invoices to API messages.

use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::State;
use takt_domain::ledger::invoice::{LineItem, split_by_labels};
use takt_domain::ledger::{CardName, ItemisedCharges, TenantLedger};
use takt_log::{Row as _, Stored as _};
use takt_model::TenantId;
use uuid::Uuid;

pub(crate) fn find_rate_card(state: &State, name: &CardName) -> Option<wire::RateCard> {
    let card = state.ledger.cards.get(name)?;
    let prices = card.lists.iter().map(|(from, list)| wire::DatedPrices {
        from: from.to_string(),
        list: list.to_stored(),
    });
    Some(wire::RateCard {
        card: name.to_string(),
        currency: card.currency.to_string(),
        prices: prices.collect(),
        version: card.version.0,
    })
}

pub(crate) fn find_credit(state: &State, tenant: &TenantId, id: Uuid) -> Option<wire::Credit> {
    let credit = state.ledger.tenant_ledger(tenant).credits.get(&id)?;
    let stored: stored::Credit = credit.to_row(&id);
    Some(wire::Credit {
        credit: id.to_string(),
        tenant: tenant.to_string(),
        grant: stored.grant,
        remaining: stored.remaining,
        granted_at: stored.granted_at,
        standing: stored.standing,
        version: stored.version,
    })
}

pub(crate) fn find_commitment(
    state: &State,
    tenant: &TenantId,
    id: Uuid,
) -> Option<wire::Commitment> {
    let commitment = state.ledger.tenant_ledger(tenant).commitments.get(&id)?;
    let promise = &commitment.promise;
    Some(wire::Commitment {
        commitment: id.to_string(),
        tenant: tenant.to_string(),
        currency: promise.currency.to_string(),
        amount: promise.amount,
        remaining: commitment.remaining,
        from: promise.from.to_string(),
        through: promise.through.to_string(),
        reason: promise.reason.clone(),
        version: commitment.version.0,
        unbilled: commitment.unbilled,
    })
}

pub(crate) fn find_invoice(state: &State, tenant: &TenantId, id: Uuid) -> Option<wire::Invoice> {
    let invoice = state.ledger.tenant_ledger(tenant).invoices.get(&id)?;
    let stored: stored::Invoice = invoice.to_row(&id);
    Some(wire::Invoice {
        invoice: id.to_string(),
        standing: stored.standing,
        number: stored.number.unwrap_or_default(),
        drafted_at: stored.drafted_at,
        finalised_at: stored.finalised_at.unwrap_or_default(),
        due_at: invoice.due_at().map_or(0, |due| due.0),
        settled_at: stored.settled_at.unwrap_or_default(),
        reference: stored.reference,
        version: stored.version,
        ..bill_to_wire(tenant, &invoice.bill)
    })
}

/// Converts a bill to an invoice message without an ID, status or dates, as used for previews.
pub(crate) fn bill_to_wire(tenant: &TenantId, bill: &ItemisedCharges) -> wire::Invoice {
    wire::Invoice {
        tenant: tenant.to_string(),
        period: bill.period.to_string(),
        currency: bill.currency.to_string(),
        card: bill.card.to_string(),
        lines: bill.lines.iter().map(invoice_line_to_wire).collect(),
        total: bill.total,
        net: bill.total.saturating_sub(bill.tax()),
        tax: bill.tax(),
        issuer: bill.details.issuer.clone(),
        recipient: bill.details.recipient.clone(),
        cost_centre: bill.details.cost_centre.clone(),
        payment_days: bill.details.payment_days,
        ..wire::Invoice::default()
    }
}

/// Adds to each line of `invoice` its breakdown by cost attribution labels. This is a separate step because the
/// breakdown can be large, and lists of invoices omit it.
pub(super) fn add_cost_attribution(
    invoice: &mut wire::Invoice,
    book: &TenantLedger,
    bill: &ItemisedCharges,
) {
    for (message, line) in invoice.lines.iter_mut().zip(&bill.lines) {
        let parts = split_by_labels(book, bill.period, line).into_iter();
        let parts = parts.map(|part| wire::InvoicePart {
            labels: part.labels,
            quantity: part.quantity,
            amount: part.amount,
        });
        message.parts = parts.collect();
    }
}

fn invoice_line_to_wire(line: &LineItem) -> wire::InvoiceLine {
    use wire::InvoiceLineKind as Kind;
    let of = |kind: Kind, name: String| wire::InvoiceLine {
        kind: kind.into(),
        name,
        amount: line.amount(),
        ..wire::InvoiceLine::default()
    };
    match line {
        LineItem::Usage {
            sku,
            dimension,
            unit,
            tier,
            quantity,
            unit_price,
            from,
            ..
        } => wire::InvoiceLine {
            dimension: dimension.to_string(),
            tier: *tier,
            quantity: *quantity,
            unit: *unit,
            unit_price: *unit_price,
            from: from.map_or_else(String::new, |from| from.to_string()),
            ..of(Kind::Usage, sku.to_string())
        },
        LineItem::Minimum { .. } => of(Kind::Minimum, String::new()),
        LineItem::Purchase { commitment, .. } => of(Kind::Purchase, commitment.to_string()),
        LineItem::Credit { credit, .. } => of(Kind::Credit, credit.to_string()),
        LineItem::Commitment { commitment, .. } => of(Kind::Commitment, commitment.to_string()),
        LineItem::Tax { ppm, base, .. } => wire::InvoiceLine {
            tax_ppm: *ppm,
            tax_base: *base,
            ..of(Kind::Tax, String::new())
        },
    }
}
