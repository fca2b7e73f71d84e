//! The parties and the payment term that an invoice states.

use crate::ledger::rate_card::RateCardPrices;
use crate::ledger::{BillingTerms, LedgerError};

const MAX_ADDRESS_BYTES: usize = 1024;
const MAX_COST_CENTRE_BYTES: usize = 128;
const MAX_PAYMENT_DAYS: u32 = 365;

/// Copies of values from the rate card and the terms, so that a later change of those cannot change
/// a final invoice. Empty text means that a value is not set.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InvoiceDetails {
    pub issuer: String,
    pub recipient: String,
    pub cost_centre: String,
    /// Number of days from finalisation to the due date.
    pub payment_days: Option<u32>,
}

impl InvoiceDetails {
    pub(super) fn new(list: &RateCardPrices, terms: &BillingTerms) -> Self {
        Self {
            issuer: list.issuer.clone(),
            recipient: terms.recipient.clone(),
            cost_centre: terms.cost_centre.clone(),
            payment_days: terms.payment_days.or(list.payment_days),
        }
    }
}

pub(in crate::ledger) fn check_address(field: &'static str, text: &str) -> Result<(), LedgerError> {
    let has_control_character = text.chars().any(|it| it.is_control() && it != '\n');
    if text.len() > MAX_ADDRESS_BYTES || has_control_character {
        let rule = format!(
            "have at most {MAX_ADDRESS_BYTES} bytes, and no control character except line feeds"
        );
        return Err(LedgerError::DetailInvalid { field, rule });
    }
    Ok(())
}

pub(in crate::ledger) fn check_cost_centre(text: &str) -> Result<(), LedgerError> {
    if text.len() > MAX_COST_CENTRE_BYTES || text.chars().any(char::is_control) {
        return Err(LedgerError::DetailInvalid {
            field: "terms.cost_centre",
            rule: format!("be one line of at most {MAX_COST_CENTRE_BYTES} bytes"),
        });
    }
    Ok(())
}

pub(in crate::ledger) fn check_payment_days(
    field: &'static str,
    days: Option<u32>,
) -> Result<(), LedgerError> {
    if days.is_some_and(|days| days > MAX_PAYMENT_DAYS) {
        let rule = format!("be at most {MAX_PAYMENT_DAYS}");
        return Err(LedgerError::DetailInvalid { field, rule });
    }
    Ok(())
}
