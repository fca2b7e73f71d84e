//! Invoices as CSV, in the format of the console's download (`web-admin/src/pages/invoices/csv.ts`).

use std::collections::BTreeMap;

use anyhow::Result;
use takt_control_wire::takt::admin::v1::Invoice;
use takt_control_wire::takt::control::log::v1::InvoiceStanding;
use takt_domain::ledger::Currency;

use crate::ctl::escape_csv_cell;
use crate::ctl::money::format_amount;
use crate::ctl::text::format_date;

/// Other programs read the columns by position, so add new ones at the end.
const HEADER: &str = "number,tenant,name,month,currency,total,standing,rate card,drafted,final,\
    settled,reference,invoice,net,tax,cost centre,due";

/// Formats invoices as CSV. `names` has the tenants' display names.
pub(super) fn format_csv(invoices: &[Invoice], names: &BTreeMap<String, String>) -> Result<String> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record(HEADER.split(','))?;

    for invoice in invoices {
        let number = match invoice.number {
            0 => String::new(),
            number => number.to_string(),
        };
        let name = names.get(&invoice.tenant).map_or("", String::as_str);
        let currency = Currency::new(&invoice.currency).ok();
        writer.write_record([
            number,
            escape_csv_cell(&invoice.tenant),
            escape_csv_cell(name),
            invoice.period.clone(),
            invoice.currency.clone(),
            format_amount(invoice.total.into(), currency),
            standing_label(invoice.standing()).to_owned(),
            escape_csv_cell(&invoice.card),
            format_date(invoice.drafted_at),
            format_date(invoice.finalised_at),
            format_date(invoice.settled_at),
            escape_csv_cell(&invoice.reference),
            invoice.invoice.clone(),
            format_amount(invoice.net.into(), currency),
            format_amount(invoice.tax.into(), currency),
            escape_csv_cell(&invoice.cost_centre),
            format_date(invoice.due_at),
        ])?;
    }
    Ok(String::from_utf8(writer.into_inner()?)?)
}

/// Other programs match on these values, so they must not change.
fn standing_label(standing: InvoiceStanding) -> &'static str {
    match standing {
        InvoiceStanding::Unspecified => "Unknown",
        InvoiceStanding::Draft => "Draft",
        InvoiceStanding::Final => "To be paid",
        InvoiceStanding::Paid => "Paid",
        InvoiceStanding::Void => "Taken back",
        InvoiceStanding::WrittenOff => "Written off",
    }
}
