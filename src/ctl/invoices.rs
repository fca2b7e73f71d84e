//! The commands of `takt ctl billing` that export invoices as CSV and print one as a document.

mod document;
mod export;

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::billing_service_client::BillingServiceClient;
use takt_control_wire::takt::admin::v1::tenant_service_client::TenantServiceClient;
use takt_control_wire::takt::control::log::v1::InvoiceStanding;
use tonic::Code;

use super::call::AdminClient;

pub(super) const NOUN: &str = "billing";

// A doc comment here would replace the help text of `billing`.
#[derive(Debug, clap::Subcommand)]
pub(super) enum InvoiceCommand {
    /// Print invoices as CSV, with net amount, tax, cost centre and due date
    ///
    /// The columns are the same as in the console's download. The column `name` is empty unless you
    /// may view tenants.
    ExportInvoices {
        /// Export only this tenant's invoices
        #[arg(long)]
        tenant: Option<String>,
        /// Export only the invoices for this month, such as `2026-11`
        #[arg(long)]
        period: Option<String>,
        /// Export only the invoices with one of these statuses: draft, final, paid, void, written-off
        #[arg(long, value_delimiter = ',', value_parser = parse_standing)]
        standings: Vec<InvoiceStanding>,
    },
    /// Print an invoice as its recipient reads it, with issuer, addresses and due date
    PrintInvoice {
        /// Tenant ID
        tenant: String,
        /// UUID of the invoice, from `list-invoices`
        invoice: String,
    },
}

impl InvoiceCommand {
    pub(super) async fn run(self, client: &AdminClient) -> Result<String> {
        match self {
            Self::ExportInvoices {
                tenant,
                period,
                standings,
            } => {
                let request = wire::ListInvoicesRequest {
                    tenant: tenant.unwrap_or_default(),
                    period: period.unwrap_or_default(),
                    standings: standings.into_iter().map(i32::from).collect(),
                    ..wire::ListInvoicesRequest::default()
                };
                let names = fetch_display_names(client, &request.tenant).await?;
                export::format_csv(&fetch_invoices(client, request).await?, &names)
            }
            Self::PrintInvoice { tenant, invoice } => {
                let request = wire::GetInvoiceRequest { tenant, invoice };
                let response = BillingServiceClient::new(client.channel())
                    .get_invoice(client.request_with_auth_header(request))
                    .await?;
                let invoice = response.into_inner().invoice;
                let invoice = invoice.context("the server's response contains no invoice")?;
                Ok(document::format_invoice(&invoice))
            }
        }
    }
}

fn parse_standing(text: &str) -> Result<InvoiceStanding, &'static str> {
    let name = format!("INVOICE_STANDING_{}", text.to_uppercase().replace('-', "_"));
    InvoiceStanding::from_str_name(&name)
        .filter(|standing| *standing != InvoiceStanding::Unspecified)
        .ok_or("use draft, final, paid, void or written-off")
}

/// Fetches all pages of a list of invoices, and sorts them by month and tenant.
async fn fetch_invoices(
    client: &AdminClient,
    mut request: wire::ListInvoicesRequest,
) -> Result<Vec<wire::Invoice>> {
    let mut billing = BillingServiceClient::new(client.channel());
    let mut invoices = Vec::new();
    loop {
        let call = client.request_with_auth_header(request.clone());
        let page = billing.list_invoices(call).await?.into_inner();
        invoices.extend(page.invoices);
        if page.next_page_token.is_empty() {
            invoices.sort_by(|a, b| (&a.period, &a.tenant).cmp(&(&b.period, &b.tenant)));
            return Ok(invoices);
        }
        request.page_token = page.next_page_token;
    }
}

/// Fetches the display names of the tenants whose ID starts with `prefix`. Returns none to a caller
/// that may read invoices but not tenants.
async fn fetch_display_names(
    client: &AdminClient,
    prefix: &str,
) -> Result<BTreeMap<String, String>> {
    let mut service = TenantServiceClient::new(client.channel());
    let mut request = wire::ListTenantsRequest {
        prefix: prefix.to_owned(),
        ..wire::ListTenantsRequest::default()
    };

    let mut names = BTreeMap::new();
    loop {
        let call = client.request_with_auth_header(request.clone());
        let page = match service.list_tenants(call).await {
            Err(status) if status.code() == Code::PermissionDenied => return Ok(names),
            response => response?.into_inner(),
        };
        let tenants = page.tenants.into_iter();
        names.extend(tenants.map(|tenant| (tenant.tenant, tenant.display_name)));
        if page.next_page_token.is_empty() {
            return Ok(names);
        }
        request.page_token = page.next_page_token;
    }
}
