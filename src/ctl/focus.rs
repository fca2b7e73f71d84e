//! `takt ctl focus`: exports a month's charges for FinOps tools.
//!
//! The format is the FinOps Open Cost and Usage Specification (FOCUS) 1.2, from `focus.finops.org`. A tenant's billed
//! costs add up to the total of its invoice.

mod charge;
mod write;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use takt_wire::takt::admin::v1 as wire;
use takt_wire::takt::admin::v1::billing_service_client::BillingServiceClient;
use takt_wire::takt::admin::v1::ledger_service_client::LedgerServiceClient;
use takt_wire::takt::control::log::v1::InvoiceStanding;
use tonic::Code;
use tonic_types::StatusExt as _;

use super::call::Client;
use write::{Period, Table};

/// Export a month's charges for FinOps tools, one row per charge, in FOCUS 1.2 format
#[derive(Debug, clap::Args)]
pub(super) struct Command {
    /// Month in UTC, such as `2026-11`. For an open month, the charges so far are exported.
    month: String,
    /// Export only this tenant's charges.
    #[arg(long)]
    tenant: Option<String>,
    /// Output file: Parquet if the name ends in `.parquet`, otherwise CSV. By default, CSV is printed to standard output.
    #[arg(long, short)]
    file: Option<PathBuf>,
    /// Name of the provider that runs the service and issues the invoices.
    #[arg(long, default_value = "Takt")]
    provider: String,
}

impl Command {
    pub(super) async fn run(self, client: Client) -> Result<String> {
        let month = Period::months(&self.month, &self.month)?;
        let mut table = Table::new(month, &self.provider);
        let (mut unpriced, mut missing) = (BTreeSet::new(), Vec::new());
        for tenant in tenants(&client, self.tenant).await? {
            let invoice = match invoice(&client, &tenant, &self.month).await? {
                Found::Invoice(invoice) => invoice,
                Found::NoPrices => {
                    unpriced.insert(tenant);
                    continue;
                }
                Found::Refused(why) => {
                    missing.push(format!("`{tenant}`: {why}"));
                    continue;
                }
            };
            let commitments = commitments(&client, &tenant).await?;
            charge::invoice(&mut table, &invoice, &commitments)?;
        }
        if !unpriced.is_empty() {
            let tenants = unpriced.into_iter().collect::<Vec<_>>().join(", ");
            let month = &self.month;
            let told = format!(
                "these tenants have no prices for {month}: {tenants}; see `takt ctl billing set-terms`\n"
            );
            // Use standard error, because a program may be parsing the charges on standard output.
            std::io::stderr().write_all(told.as_bytes())?;
        }
        let written = write(&table, self.file.as_deref())?;
        if missing.is_empty() {
            return Ok(written);
        }
        // Print the charges but still fail, so that the user does not sum an incomplete export unknowingly.
        std::io::stdout().write_all(written.as_bytes())?;
        bail!(
            "the export is incomplete; it omits the charges of {}",
            missing.join("; ")
        )
    }
}

/// Writes the charges to `file` and returns a summary to print. Without a file, returns the charges as CSV.
fn write(table: &Table, file: Option<&Path>) -> Result<String> {
    let Some(file) = file else {
        return Ok(String::from_utf8(table.csv()?)?);
    };
    let is_parquet = file.extension().is_some_and(|kind| kind == "parquet");
    let bytes = if is_parquet {
        table.parquet()?
    } else {
        table.csv()?
    };
    std::fs::write(file, bytes).with_context(|| format!("cannot write `{}`", file.display()))?;
    Ok(format!(
        "wrote {} charges to `{}`\n",
        table.len(),
        file.display()
    ))
}

/// Returns `only` if it is set, and otherwise all tenants that have an account.
async fn tenants(client: &Client, only: Option<String>) -> Result<Vec<String>> {
    if let Some(only) = only {
        return Ok(vec![only]);
    }
    let mut ledger = LedgerServiceClient::new(client.channel());
    let (mut tenants, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = wire::ListAccountsRequest {
            page_size: 0,
            page_token,
        };
        let answer = ledger.list_accounts(client.request(request)).await?;
        let page = answer.into_inner();
        tenants.extend(page.accounts.into_iter().map(|account| account.tenant));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(tenants);
        }
    }
}

const EMPTY: &str = "the server's response contains no invoice";

/// Result of looking up a tenant's invoice for a month.
enum Found {
    Invoice(wire::Invoice),
    /// The tenant has no terms, or its rate card has no prices yet.
    NoPrices,
    /// The server cannot compute the invoice, for the given reason. The other tenants' charges are still exported.
    Refused(String),
}

/// Fetches a tenant's invoice for a month, or a preview if it has none that is not void.
async fn invoice(client: &Client, tenant: &str, month: &str) -> Result<Found> {
    let mut billing = BillingServiceClient::new(client.channel());
    // A month's invoices fit on one page.
    let request = wire::ListInvoicesRequest {
        tenant: tenant.to_owned(),
        period: month.to_owned(),
        ..wire::ListInvoicesRequest::default()
    };
    let answer = billing.list_invoices(client.request(request)).await?;
    let mut invoices = answer.into_inner().invoices.into_iter();
    let found = invoices.find(|invoice| invoice.standing() != InvoiceStanding::Void);
    if let Some(found) = found {
        // The list omits the cost attribution of each line, so fetch the full invoice.
        let request = wire::GetInvoiceRequest {
            tenant: found.tenant,
            invoice: found.invoice,
        };
        let answer = billing.get_invoice(client.request(request)).await?;
        return Ok(Found::Invoice(answer.into_inner().invoice.context(EMPTY)?));
    }
    let request = wire::PreviewInvoiceRequest {
        usage: [].into(),
        tenant: tenant.to_owned(),
        period: month.to_owned(),
        card: String::new(),
    };
    match billing.preview_invoice(client.request(request)).await {
        Ok(answer) => Ok(Found::Invoice(answer.into_inner().invoice.context(EMPTY)?)),
        Err(status) if status.code() == Code::FailedPrecondition => {
            let details = status.get_error_details();
            let reason = details.error_info().map(|info| info.reason.as_str());
            Ok(match reason {
                Some("TERMS_MISSING" | "PRICES_MISSING") => Found::NoPrices,
                Some(_) | None => Found::Refused(status.message().to_owned()),
            })
        }
        Err(status) => Err(status.into()),
    }
}

async fn commitments(client: &Client, tenant: &str) -> Result<Vec<wire::Commitment>> {
    let mut billing = BillingServiceClient::new(client.channel());
    // A tenant's commitments fit on one page.
    let request = wire::ListCommitmentsRequest {
        tenant: tenant.to_owned(),
        ..wire::ListCommitmentsRequest::default()
    };
    let answer = billing.list_commitments(client.request(request)).await?;
    Ok(answer.into_inner().commitments)
}
