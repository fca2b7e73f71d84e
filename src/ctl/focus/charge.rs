//! Converts invoice lines to charges in FOCUS, the FinOps cost format. A line becomes one charge for each combination
//! of cost attribution labels and payment source (a prepaid commitment, or the invoice itself).
//!
//! The purchase of a commitment has its full amount as `BilledCost`, and no `EffectiveCost`. What
//! the commitment pays for is the reverse, with the category `Usage`. Its status is `Used` for
//! usage, and `Unused` for the rest of a minimum charge or the balance of the last month. The rest
//! of a minimum charge that no commitment pays is an `Adjustment`.
//!
//! `ListCost` and `ContractedCost` are price times quantity, without rounding. Both use a tenant's
//! custom price if it has one.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use takt_control_wire::takt::admin::v1 as wire;

use super::write::{ChargeRow, FocusTable, MonthRange};

/// One second in nanoseconds, the unit in which time is metered.
const SECOND: u64 = 1_000_000_000;

/// Byte units with their FOCUS names.
const SIZES: [(u64, &str); 13] = [
    (1, "B"),
    (1_000, "KB"),
    (1_000_000, "MB"),
    (1_000_000_000, "GB"),
    (1_000_000_000_000, "TB"),
    (1_000_000_000_000_000, "PB"),
    (1_000_000_000_000_000_000, "EB"),
    (1 << 10, "KiB"),
    (1 << 20, "MiB"),
    (1 << 30, "GiB"),
    (1 << 40, "TiB"),
    (1 << 50, "PiB"),
    (1 << 60, "EiB"),
];

/// Adds the charges of an invoice to `table`. Their billed costs add up to the invoice's total.
///
/// # Errors
/// Fails if an invoice line has an invalid date, or a kind that this version does not know. Skipping such a line
/// could make the total wrong.
pub(super) fn add_invoice_charges(
    table: &mut FocusTable,
    invoice: &wire::Invoice,
    commitments: &[wire::Commitment],
) -> Result<()> {
    use wire::InvoiceLineKind as Kind;
    let mut payers = PaymentAllocator::for_invoice(invoice);
    for line in &invoice.lines {
        match line.kind() {
            Kind::Usage => add_usage_charges(table, invoice, line, &mut payers)?,
            Kind::Minimum => add_shortfall_charges(table, invoice, line, &mut payers),
            Kind::Credit => {
                let mut row = new_invoice_row(table, invoice);
                row.set_charge_details("Credit", "One-Time", format!("Credit {}", line.name));
                row.set_flat_cost(line.amount);
                table.push(row);
            }
            Kind::Tax => {
                let mut row = new_invoice_row(table, invoice);
                row.set_charge_details("Tax", "Recurring", "Tax");
                row.set_flat_cost(line.amount);
                table.push(row);
            }
            Kind::Purchase => {
                let mut made = commitments.iter();
                let made = made.find(|made| made.commitment == line.name);
                add_commitment_purchase_charge(table, invoice, line, made)?;
            }
            // A commitment's payments appear on the rows that it pays for.
            Kind::Commitment => {}
            Kind::Unspecified => bail!(
                "an invoice of `{}` has a line type that this version does not support; upgrade `takt` to the server's version",
                invoice.tenant
            ),
        }
    }
    Ok(())
}

/// Adds the charge for buying a commitment, an amount that the tenant pays in advance. The usage that the commitment
/// later pays for is not billed again.
fn add_commitment_purchase_charge(
    table: &mut FocusTable,
    invoice: &wire::Invoice,
    line: &wire::InvoiceLine,
    made: Option<&wire::Commitment>,
) -> Result<()> {
    let (id, amount) = (&line.name, line.amount);
    let mut row = new_invoice_row(table, invoice);
    let mut description = "Commitment".to_owned();
    // A commitment that ended long ago is no longer listed, so only its invoice line is available.
    if let Some(made) = made {
        row.set_charge_period(MonthRange::parse(&made.from, &made.through)?);
        description = format!("Commitment through {}", made.through);
    }
    row.set_charge_details("Purchase", "One-Time", description);
    row.set_commitment_pricing(id, amount, &invoice.currency);
    row.set_commitment_discount(id, amount, &invoice.currency);
    row.set_costs(amount, 0);
    table.push(row);
    Ok(())
}

fn new_invoice_row(table: &FocusTable, invoice: &wire::Invoice) -> ChargeRow {
    let mut row = table.new_row(&invoice.tenant, &invoice.currency);
    // A preview has no invoice ID, and a draft has no number yet.
    if !invoice.invoice.is_empty() {
        row.set_text("InvoiceId", &invoice.invoice);
    }
    if invoice.number > 0 {
        row.set_text("x_InvoiceNumber", invoice.number.to_string());
    }
    row
}

fn add_usage_charges(
    table: &mut FocusTable,
    invoice: &wire::Invoice,
    line: &wire::InvoiceLine,
    payers: &mut PaymentAllocator<'_>,
) -> Result<()> {
    // This price ends within the month if the SKU has a later one.
    let prices = invoice.lines.iter().filter(|other| other.name == line.name);
    let until = prices.map(|other| &other.from);
    let until = until.filter(|from| **from > line.from).min();
    let until = until.map_or("", String::as_str);
    let whole = [wire::InvoicePart {
        labels: BTreeMap::new(),
        quantity: line.quantity,
        amount: line.amount,
    }];
    let parts = match line.parts.as_slice() {
        [] => &whole,
        parts => parts,
    };
    let units = FocusUnits::for_dimension(&line.dimension, line.unit);
    // Free usage needs its own price ID, because the first tier has another price.
    let (tier, tier_name) = if line.tier == 0 && line.unit_price == 0 {
        (0, "free".to_owned())
    } else {
        (line.tier + 1, format!("tier {}", line.tier + 1))
    };
    let mut description = format!("{}: {}, {tier_name}", line.name, line.dimension);
    let mut price = format!("{}/{}/{tier}", invoice.card, line.name);
    if !line.from.is_empty() {
        description = format!("{description}, from {}", line.from);
        price = format!("{price}/{}", line.from);
    }
    for part in parts {
        let (mut paid, mut used) = (0, 0);
        for (commitment, amount) in payers.allocate(part.amount) {
            paid += amount;
            let through = prorate_quantity(part.quantity, paid, part.amount);
            let quantity = i128::from(through - used);
            used = through;
            let mut row = new_invoice_row(table, invoice);
            row.set_charge_details("Usage", "Usage-Based", &description);
            row.narrow_charge_period(&line.from, until)?;
            row.set_consumed_quantity(quantity, units.one, &units.counted);
            row.set_pricing(quantity, line.unit, &units.priced, line.unit_price);
            row.set_sku(&line.name, &line.dimension, price.clone());
            if !part.labels.is_empty() {
                row.set_text("Tags", serde_json::json!(part.labels).to_string());
            }
            row.set_costs(amount, amount);
            if let Some(id) = commitment {
                row.mark_paid_by_commitment(id, amount, &invoice.currency, "Used");
            }
            table.push(row);
        }
    }
    Ok(())
}

/// Adds the charges for an invoice line that is not backed by usage. Such a line is either the difference between the
/// usage and the minimum charge, or the unused part of a prepaid commitment that ends.
fn add_shortfall_charges(
    table: &mut FocusTable,
    invoice: &wire::Invoice,
    line: &wire::InvoiceLine,
    payers: &mut PaymentAllocator<'_>,
) {
    for (commitment, amount) in payers.allocate(line.amount) {
        let mut row = new_invoice_row(table, invoice);
        if let Some(id) = commitment {
            row.set_charge_details("Usage", "Usage-Based", "Unused commitment");
            row.set_commitment_pricing(id, amount, &invoice.currency);
            row.mark_paid_by_commitment(id, amount, &invoice.currency, "Unused");
        } else {
            let description = "Shortfall against the minimum charge";
            row.set_charge_details("Adjustment", "Recurring", description);
            row.set_flat_cost(amount);
        }
        table.push(row);
    }
}

/// Decides how each line of an invoice is paid: first from credits, then from prepaid commitments. The rest is billed.
struct PaymentAllocator<'a> {
    credits: i64,
    /// The ID of each commitment, with the amount that it has left to pay on this invoice.
    commitments: Vec<(&'a str, i64)>,
}

impl<'a> PaymentAllocator<'a> {
    fn for_invoice(invoice: &'a wire::Invoice) -> Self {
        use wire::InvoiceLineKind as Kind;
        let of = |kind| {
            let lines = invoice.lines.iter();
            lines.filter(move |line| line.kind() == kind)
        };
        let commitments = of(Kind::Commitment).map(|line| (line.name.as_str(), -line.amount));
        Self {
            credits: of(Kind::Credit).fold(0, |sum: i64, line| sum.saturating_sub(line.amount)),
            commitments: commitments.collect(),
        }
    }

    /// Splits the cost `amount` by how it is paid. Returns a part for each prepaid commitment that pays, with its ID,
    /// and the billed part with `None`. The billed part includes what credits pay, because credits are separate
    /// charges.
    fn allocate(&mut self, amount: i64) -> Vec<(Option<&'a str>, i64)> {
        let credited = amount.min(self.credits);
        self.credits -= credited;
        let mut open = amount - credited;
        let mut paid = Vec::new();
        for (id, left) in &mut self.commitments {
            let part = open.min(*left);
            if part > 0 {
                (open, *left) = (open - part, *left - part);
                paid.push((Some(*id), part));
            }
        }
        let billed = credited + open;
        if billed > 0 || paid.is_empty() {
            paid.push((None, billed));
        }
        paid
    }
}

/// Returns `quantity * paid / amount`: the part of a used quantity that `paid` covers, if all of it costs `amount`.
fn prorate_quantity(quantity: u64, paid: i64, amount: i64) -> u64 {
    if paid == amount {
        return quantity;
    }
    let [paid, amount] = [paid, amount].map(|cost| u128::from(cost.unsigned_abs()));
    // The result is less than `quantity`, so it fits.
    u64::try_from(u128::from(quantity) * paid / amount).unwrap_or(quantity)
}

/// The units in which a FOCUS export reports one kind of usage, such as ingested bytes.
#[derive(Debug, PartialEq, Eq)]
struct FocusUnits {
    counted: String,
    /// Size of the unit `counted` in the units that Takt meters, such as bytes or nanoseconds.
    one: u64,
    /// Name of the unit to which the price applies.
    priced: String,
}

impl FocusUnits {
    fn for_dimension(dimension: &str, unit: u64) -> Self {
        if dimension.ends_with("nanoseconds") {
            let priced = match unit {
                SECOND => "Seconds".to_owned(),
                60_000_000_000 => "Minutes".to_owned(),
                3_600_000_000_000 => "Hours".to_owned(),
                unit if unit.is_multiple_of(SECOND) => format!("{} Seconds", unit / SECOND),
                unit => format!("{unit} Nanoseconds"),
            };
            return Self {
                counted: "Seconds".to_owned(),
                one: SECOND,
                priced,
            };
        }
        let (thing, hours) = match dimension.strip_suffix("_hours") {
            Some(thing) => (thing, "-Hours"),
            None => (dimension, ""),
        };
        let thing = thing.rsplit('_').next().unwrap_or(thing);
        let (counted, known) = match thing {
            "byte" | "bytes" => ("B".to_owned(), SIZES.as_slice()),
            thing => (capitalize(thing), &SIZES[..0]),
        };
        let priced = match known.iter().find(|(size, _)| *size == unit) {
            Some((_, size)) => (*size).to_owned(),
            None if unit == 1 => counted.clone(),
            None => format!("{unit} {counted}"),
        };
        Self {
            counted: format!("{counted}{hours}"),
            one: 1,
            priced: format!("{priced}{hours}"),
        }
    }
}

/// Capitalizes the first letter, as FOCUS does for units.
fn capitalize(word: &str) -> String {
    let mut letters = word.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}

#[cfg(test)]
mod tests;
