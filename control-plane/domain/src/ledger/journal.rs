//! Double-entry bookkeeping: debits equal credits in each currency.
//!
//! A positive amount is a debit, and a negative one is a credit. The constructor of [`Entry`] rejects unbalanced lines,
//! so the balances of a book always sum to zero.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::names::Sku;
use super::{Currency, Rejection};

pub const MAX_MEMO_BYTES: usize = 512;
pub const MAX_ENTRY_LINES: usize = 128;

/// An account in a tenant's book.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Account {
    /// Amounts that the customer owes.
    Receivable,
    /// Revenue from one SKU.
    Revenue(Sku),
    /// Revenue from minimum charges.
    Minimum,
    /// Unused promotional and prepaid credits.
    Credits,
    /// Unused commitments.
    Commitments,
    Tax,
    /// Amounts that will never be paid.
    WriteOff,
    /// Payments received.
    Cash,
    /// Cost of promotional credits.
    Promotions,
    /// Revenue from commitments and prepaid credits that expired unused.
    Breakage,
    /// Offsetting account for manual corrections.
    Adjustments,
}

/// Why an entry was made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    CreditGranted(Uuid),
    CreditVoided(Uuid),
    CreditExpired(Uuid),
    /// Written only by older versions. A commitment is now posted by the invoice that bills it.
    CommitmentMade(Uuid),
    CommitmentLapsed(Uuid),
    InvoiceFinalised(Uuid),
    InvoiceVoided(Uuid),
    InvoicePaid(Uuid),
    InvoiceWrittenOff(Uuid),
    /// A manual entry.
    Adjusted,
    /// The reversal of the entry with this number.
    Reversed(u64),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    pub account: Account,
    pub currency: Currency,
    /// Micro-units; a debit is positive.
    pub amount: i64,
}

/// A balanced set of debits and credits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub cause: Cause,
    pub memo: String,
    pub lines: Vec<Line>,
}

impl Entry {
    /// Creates an entry, omitting lines whose amount is zero.
    ///
    /// # Errors
    /// Fails if debits and credits differ in any currency, if there are no lines or too many, if the memo is too long,
    /// or if an amount is `i64::MIN`.
    pub fn new(
        cause: Cause,
        memo: impl Into<String>,
        lines: impl IntoIterator<Item = Line>,
    ) -> Result<Self, Rejection> {
        let memo = memo.into();
        bounded_memo(&memo)?;
        let lines: Vec<Line> = lines.into_iter().filter(|line| line.amount != 0).collect();
        if lines.is_empty() {
            return Err(Rejection::EntryEmpty);
        }
        if lines.len() > MAX_ENTRY_LINES {
            return Err(Rejection::EntryTooLong(lines.len()));
        }
        // `i64::MIN` cannot be negated, so the entry could not be reversed.
        if lines.iter().any(|line| line.amount == i64::MIN) {
            return Err(Rejection::AmountTooLarge("a line".into()));
        }
        if let Some((currency, difference)) = imbalance(&lines) {
            return Err(Rejection::EntryUnbalanced {
                currency,
                difference,
            });
        }
        Ok(Self { cause, memo, lines })
    }

    /// Creates an entry that debits one account and credits another by `amount`.
    pub(super) fn transfer(
        cause: Cause,
        memo: &str,
        currency: Currency,
        debit: Account,
        credit: Account,
        amount: i64,
    ) -> Result<Self, Rejection> {
        let line = |account, amount| Line {
            account,
            currency,
            amount,
        };
        Self::new(cause, memo, [line(debit, amount), line(credit, -amount)])
    }

    /// Returns the entry that reverses this one.
    ///
    /// # Errors
    /// Fails if the memo is too long.
    pub fn reversal(&self, cause: Cause, memo: &str) -> Result<Self, Rejection> {
        let lines = self.lines.iter().map(|line| Line {
            amount: line.amount.saturating_neg(),
            ..line.clone()
        });
        Self::new(cause, memo, lines)
    }
}

/// Returns the first currency in which the lines do not sum to zero, with their sum.
#[must_use]
pub fn imbalance(lines: &[Line]) -> Option<(Currency, i128)> {
    let mut sums: BTreeMap<Currency, i128> = BTreeMap::new();
    for line in lines {
        *sums.entry(line.currency).or_default() += i128::from(line.amount);
    }
    sums.into_iter().find(|(_, sum)| *sum != 0)
}

pub(super) fn bounded_memo(memo: &str) -> Result<(), Rejection> {
    if memo.len() > MAX_MEMO_BYTES {
        return Err(Rejection::MemoTooLong(memo.len()));
    }
    Ok(())
}
