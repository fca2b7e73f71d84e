//! An invoice as a text document for its recipient.

use takt_control_wire::takt::admin::v1::{Invoice, InvoiceLine, InvoiceLineKind};
use takt_control_wire::takt::control::log::v1::InvoiceStanding;
use takt_domain::ledger::Currency;
use takt_model::format_fixed_point;

use crate::ctl::money::format_amount;
use crate::ctl::text::format_date;
use crate::input::amount::format_percentage;
use crate::terminal::table::format_table;

/// Units of bytes, each with its power of ten.
const BYTE_UNITS: [(u32, &str); 4] = [(3, "kB"), (6, "MB"), (9, "GB"), (12, "TB")];

pub(super) fn format_invoice(invoice: &Invoice) -> String {
    let title = match invoice.number {
        0 => "Draft invoice".to_owned(),
        number => format!("Invoice No. {number}"),
    };
    let voided = match invoice.standing() {
        InvoiceStanding::Void => ", voided",
        _ => "",
    };

    let details = format_details(invoice);
    let charges = format_charges(invoice);
    format!("{title}{voided}\n\n{details}\n{charges}")
}

/// Lists the parties and the dates. An address keeps its lines, and empty details are omitted.
fn format_details(invoice: &Invoice) -> String {
    let recipient = match invoice.recipient.as_str() {
        "" => &invoice.tenant,
        _ => &invoice.recipient,
    };
    let due = match (invoice.due_at, invoice.payment_days) {
        (0, Some(1)) => "1 day after the invoice date".to_owned(),
        (0, Some(days)) => format!("{days} days after the invoice date"),
        (due_at, _) => format_date(due_at),
    };
    let date = format_date(invoice.finalised_at);

    let mut rows = Vec::new();
    for (mut label, text) in [
        ("From", &invoice.issuer),
        ("To", recipient),
        ("Cost centre", &invoice.cost_centre),
        ("Period", &invoice.period),
        ("Date", &date),
        ("Due", &due),
    ] {
        for line in text.lines() {
            rows.push([label.to_owned(), line.to_owned()]);
            label = "";
        }
    }
    format_table(&rows)
}

/// Lists the charges, the subtotal, the tax and the total, in that order.
fn format_charges(invoice: &Invoice) -> String {
    let lines = invoice.lines.iter();
    let (taxes, charges): (Vec<_>, Vec<_>) =
        lines.partition(|line| line.kind() == InvoiceLineKind::Tax);

    let currency = Currency::new(&invoice.currency).ok();
    let headings = ["Item", "Quantity", "Price", invoice.currency.as_str()];
    let mut rows = vec![headings.map(str::to_owned)];
    rows.extend(charges.into_iter().map(|line| line_row(line, currency)));
    rows.push(Default::default());
    if !taxes.is_empty() {
        rows.push(amount_row("Total without tax", invoice.net, currency));
        rows.extend(taxes.into_iter().map(|line| line_row(line, currency)));
    }
    rows.push(amount_row("Total", invoice.total, currency));

    let width = rows.iter().map(|[.., amount]| amount.len()).max();
    let width = width.unwrap_or_default();
    for [.., amount] in &mut rows {
        *amount = format!("{amount:>width$}");
    }
    format_table(&rows)
}

fn line_row(line: &InvoiceLine, currency: Option<Currency>) -> [String; 4] {
    let title = match line.kind() {
        InvoiceLineKind::Usage => return usage_row(line, currency),
        InvoiceLineKind::Tax => &format!(
            "Tax, {} of {}",
            format_percentage(line.tax_ppm.into()),
            format_amount(line.tax_base.into(), currency)
        ),
        InvoiceLineKind::Minimum => "Minimum charge top-up",
        InvoiceLineKind::Credit => "Credit",
        InvoiceLineKind::Commitment => "Prepaid commitment",
        InvoiceLineKind::Purchase => "Commitment",
        InvoiceLineKind::Unspecified => "Other",
    };
    amount_row(title, line.amount, currency)
}

fn amount_row(title: &str, amount: i64, currency: Option<Currency>) -> [String; 4] {
    let amount = format_amount(amount.into(), currency);
    [title.to_owned(), String::new(), String::new(), amount]
}

fn usage_row(line: &InvoiceLine, currency: Option<Currency>) -> [String; 4] {
    let mut title = format!("{} ({})", line.name, line.dimension.replace('_', " "));
    if line.tier > 0 {
        title = format!("{title}, tier {}", line.tier + 1);
    } else if line.unit_price == 0 {
        title = format!("{title}, free");
    }
    if !line.from.is_empty() {
        title = format!("{title}, from {}", line.from);
    }

    let price = format_amount(line.unit_price.into(), currency);
    [
        title,
        format_quantity(line, line.quantity),
        format!("{price} per {}", format_quantity(line, line.unit)),
        format_amount(line.amount.into(), currency),
    ]
}

/// Formats a quantity exactly. Bytes are shown in the unit of the line's price, such as GB.
fn format_quantity(line: &InvoiceLine, quantity: u64) -> String {
    let mut units = BYTE_UNITS.into_iter();
    let unit = units.find(|(power, _)| 10_u64.pow(*power) == line.unit);
    let Some((power, symbol)) = unit.filter(|_| line.dimension.contains("byte")) else {
        return quantity.to_string();
    };

    let number = format_fixed_point(quantity.into(), power as usize, 0);
    match line.dimension.ends_with("byte_hours") {
        true => format!("{number} {symbol}·h"),
        false => format!("{number} {symbol}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_have_the_digits_of_their_currency() {
        for (currency, total) in [("JPY", " 11000\n"), ("KWD", " 11000.000\n")] {
            let text = format_invoice(&Invoice {
                currency: currency.to_owned(),
                total: 11_000_000_000,
                ..Invoice::default()
            });
            assert!(text.ends_with(total), "{text}");
        }
    }

    #[test]
    fn usage_is_shown_exactly_in_the_unit_of_its_price() {
        let line = InvoiceLine {
            name: "ingest".to_owned(),
            dimension: "received_bytes".to_owned(),
            tier: 1,
            quantity: 1_500_000_001,
            unit: 1_000_000_000,
            unit_price: 400_000,
            amount: 600_000,
            ..InvoiceLine::default()
        };
        let title = "ingest (received bytes), tier 2";
        assert_eq!(
            usage_row(&line, None),
            [title, "1.500000001 GB", "0.40 per 1 GB", "0.60"]
        );

        let free = InvoiceLine {
            tier: 0,
            unit_price: 0,
            ..line.clone()
        };
        assert_eq!(usage_row(&free, None)[0], "ingest (received bytes), free");

        let storage = InvoiceLine {
            dimension: "stored_byte_hours".to_owned(),
            ..line
        };
        assert_eq!(format_quantity(&storage, 2_500_000_000), "2.5 GB·h");
    }
}
