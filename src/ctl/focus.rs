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
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::billing_service_client::BillingServiceClient;
use takt_control_wire::takt::admin::v1::ledger_service_client::LedgerServiceClient;
use takt_control_wire::takt::control::log::v1::InvoiceStanding;
use tonic::Code;
use tonic_types::StatusExt as _;

use super::call::AdminClient;
use write::{FocusTable, MonthRange};

/// Export a month's charges for FinOps tools, one row per charge, in FOCUS 1.2 format
#[derive(Debug, clap::Args)]
pub(super) struct FocusCommand {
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

impl FocusCommand {
    pub(super) async fn run(self, client: AdminClient) -> Result<String> {
        let month = MonthRange::parse(&self.month, &self.month)?;
        let mut table = FocusTable::new(month, &self.provider);
        let (mut unpriced, mut missing) = (BTreeSet::new(), Vec::new());
        let mut voided = Vec::new();
        for tenant in list_tenants(&client, self.tenant).await? {
            let invoice = match fetch_invoice(&client, &tenant, &self.month).await? {
                InvoiceLookup::Invoice(invoice) => invoice,
                InvoiceLookup::Voided => {
                    voided.push(tenant);
                    continue;
                }
                InvoiceLookup::NoPrices => {
                    unpriced.insert(tenant);
                    continue;
                }
                InvoiceLookup::Rejected(reason) => {
                    missing.push(format!("`{tenant}`: {reason}"));
                    continue;
                }
            };
            let commitments = fetch_commitments(&client, &tenant).await?;
            charge::add_invoice_charges(&mut table, &invoice, &commitments)?;
        }
        if !unpriced.is_empty() {
            let tenants = unpriced.into_iter().collect::<Vec<_>>().join(", ");
            let month = &self.month;
            let warning = format!(
                "these tenants have no prices for {month}: {tenants}; see `takt ctl billing set-terms`\n"
            );
            // Use standard error, because a program may be parsing the charges on standard output.
            std::io::stderr().write_all(warning.as_bytes())?;
        }
        if !voided.is_empty() {
            let tenants = voided.join(", ");
            let month = &self.month;
            let warning = format!(
                "these tenants have no charges for {month}, because their invoices are void: {tenants}; to bill them again, run `takt ctl billing draft-invoice`\n"
            );
            std::io::stderr().write_all(warning.as_bytes())?;
        }
        let written = write_charges(&table, self.file.as_deref())?;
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
fn write_charges(table: &FocusTable, file: Option<&Path>) -> Result<String> {
    let Some(file) = file else {
        return Ok(String::from_utf8(table.to_csv()?)?);
    };
    let is_parquet = file.extension().is_some_and(|kind| kind == "parquet");
    let bytes = if is_parquet {
        table.to_parquet()?
    } else {
        table.to_csv()?
    };
    std::fs::write(file, bytes).with_context(|| format!("cannot write `{}`", file.display()))?;
    Ok(format!(
        "wrote {} charges to `{}`\n",
        table.len(),
        file.display()
    ))
}

/// Returns `only` if it is set, and otherwise all tenants that have an account.
async fn list_tenants(client: &AdminClient, only: Option<String>) -> Result<Vec<String>> {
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
        let response = ledger
            .list_accounts(client.request_with_auth_header(request))
            .await?;
        let page = response.into_inner();
        tenants.extend(page.accounts.into_iter().map(|account| account.tenant));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(tenants);
        }
    }
}

const EMPTY: &str = "the server's response contains no invoice";

/// Result of looking up a tenant's invoice for a month.
enum InvoiceLookup {
    Invoice(Box<wire::Invoice>),
    /// The month's invoice was voided and has no replacement, so nothing is billed.
    Voided,
    /// The tenant has no billing terms, or its rate card has no prices yet.
    NoPrices,
    /// The server cannot compute the invoice, for the given reason. The other tenants' charges are still exported.
    Rejected(String),
}

/// Fetches a tenant's invoice for a month, ignoring void invoices. If the month never had an invoice, fetches a preview.
async fn fetch_invoice(client: &AdminClient, tenant: &str, month: &str) -> Result<InvoiceLookup> {
    let mut billing = BillingServiceClient::new(client.channel());
    // A month's invoices fit on one page.
    let request = wire::ListInvoicesRequest {
        tenant: tenant.to_owned(),
        period: month.to_owned(),
        ..wire::ListInvoicesRequest::default()
    };
    let response = billing
        .list_invoices(client.request_with_auth_header(request))
        .await?;
    let mut invoices = response.into_inner().invoices.into_iter();
    let was_invoiced = invoices.len() > 0;
    let found = invoices.find(|invoice| invoice.standing() != InvoiceStanding::Void);
    if let Some(found) = found {
        // The list omits the cost attribution of each line, so fetch the full invoice.
        let request = wire::GetInvoiceRequest {
            tenant: found.tenant,
            invoice: found.invoice,
        };
        let response = billing
            .get_invoice(client.request_with_auth_header(request))
            .await?;
        return Ok(InvoiceLookup::Invoice(Box::new(
            response.into_inner().invoice.context(EMPTY)?,
        )));
    }
    if was_invoiced {
        return Ok(InvoiceLookup::Voided);
    }
    let request = wire::PreviewInvoiceRequest {
        usage: [].into(),
        tenant: tenant.to_owned(),
        period: month.to_owned(),
        card: String::new(),
    };
    match billing
        .preview_invoice(client.request_with_auth_header(request))
        .await
    {
        Ok(response) => Ok(InvoiceLookup::Invoice(Box::new(
            response.into_inner().invoice.context(EMPTY)?,
        ))),
        Err(status) if status.code() == Code::FailedPrecondition => {
            let details = status.get_error_details();
            let reason = details.error_info().map(|info| info.reason.as_str());
            Ok(match reason {
                Some("TERMS_MISSING" | "PRICES_MISSING") => InvoiceLookup::NoPrices,
                Some(_) | None => InvoiceLookup::Rejected(status.message().to_owned()),
            })
        }
        Err(status) => Err(status.into()),
    }
}

async fn fetch_commitments(client: &AdminClient, tenant: &str) -> Result<Vec<wire::Commitment>> {
    let mut billing = BillingServiceClient::new(client.channel());
    // A tenant's commitments fit on one page.
    let request = wire::ListCommitmentsRequest {
        tenant: tenant.to_owned(),
        ..wire::ListCommitmentsRequest::default()
    };
    let response = billing
        .list_commitments(client.request_with_auth_header(request))
        .await?;
    Ok(response.into_inner().commitments)
}
