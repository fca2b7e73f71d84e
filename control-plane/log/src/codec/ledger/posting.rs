//! Stored form of postings, the records of a tenant's billing ledger, which are chained together by their hashes.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::ledger::chain::{Posting, PostingContent, UsageLine, UsagePosting};
use takt_domain::ledger::entry::{Account, EntryCause, EntryLine, LedgerEntry};
use takt_model::TimeRange;

use crate::codec::DecodeError;
use crate::codec::mapping::{Row, Stored, field, message, required};

message! { Posting = Posting { number, at, previous, hash; content = what } }
message! { UsagePosting = PostedUsage { source, epoch, late_for, time, lines; since = period } }
message! { TimeRange = UsageTime { start, end } }
message! { UsageLine = UsageLine { dimension, from, to, quantity, labels } }

impl Row<stored::Posting> for Posting {
    type Key = u64;

    fn to_row(&self, _: &u64) -> stored::Posting {
        self.to_stored()
    }

    fn from_row(row: stored::Posting) -> Result<(u64, Self), DecodeError> {
        let posting = Self::from_stored(row)?;
        Ok((posting.number, posting))
    }
}

impl Stored<Option<stored::posting::What>> for PostingContent {
    fn to_stored(&self) -> Option<stored::posting::What> {
        use stored::posting::What as To;
        Some(match self {
            Self::Usage(usage) => To::Usage(usage.to_stored()),
            Self::Entry(entry) => To::Entry(entry.to_stored()),
        })
    }

    fn from_stored(what: Option<stored::posting::What>) -> Result<Self, DecodeError> {
        use stored::posting::What as From;
        Ok(match what.ok_or(DecodeError::Missing(""))? {
            From::Usage(usage) => Self::Usage(Stored::from_stored(usage)?),
            From::Entry(entry) => Self::Entry(Stored::from_stored(entry)?),
        })
    }
}

impl Stored<stored::PostedEntry> for LedgerEntry {
    fn to_stored(&self) -> stored::PostedEntry {
        use stored::EntryCause as To;
        let (cause, about, reversed) = match self.cause {
            EntryCause::CreditGranted(id) => (To::CreditGranted, Some(id), 0),
            EntryCause::CreditVoided(id) => (To::CreditVoided, Some(id), 0),
            EntryCause::CreditExpired(id) => (To::CreditExpired, Some(id), 0),
            EntryCause::CommitmentMade(id) => (To::CommitmentMade, Some(id), 0),
            EntryCause::CommitmentLapsed(id) => (To::CommitmentLapsed, Some(id), 0),
            EntryCause::InvoiceFinalised(id) => (To::InvoiceFinalised, Some(id), 0),
            EntryCause::InvoiceVoided(id) => (To::InvoiceVoided, Some(id), 0),
            EntryCause::InvoicePaid(id) => (To::InvoicePaid, Some(id), 0),
            EntryCause::InvoiceWrittenOff(id) => (To::InvoiceWrittenOff, Some(id), 0),
            EntryCause::Adjusted => (To::Adjusted, None, 0),
            EntryCause::Reversed(number) => (To::Reversed, None, number),
        };
        stored::PostedEntry {
            cause: cause.into(),
            about: about.to_stored(),
            reversed,
            memo: self.memo.clone(),
            lines: self.lines.to_stored(),
        }
    }

    fn from_stored(entry: stored::PostedEntry) -> Result<Self, DecodeError> {
        use stored::EntryCause as From;
        let about = || field("about", entry.about.clone());
        let cause = match entry.cause() {
            From::CreditGranted => EntryCause::CreditGranted(about()?),
            From::CreditVoided => EntryCause::CreditVoided(about()?),
            From::CreditExpired => EntryCause::CreditExpired(about()?),
            From::CommitmentMade => EntryCause::CommitmentMade(about()?),
            From::CommitmentLapsed => EntryCause::CommitmentLapsed(about()?),
            From::InvoiceFinalised => EntryCause::InvoiceFinalised(about()?),
            From::InvoiceVoided => EntryCause::InvoiceVoided(about()?),
            From::InvoicePaid => EntryCause::InvoicePaid(about()?),
            From::InvoiceWrittenOff => EntryCause::InvoiceWrittenOff(about()?),
            From::Adjusted => EntryCause::Adjusted,
            From::Reversed => EntryCause::Reversed(entry.reversed),
            From::Unspecified => return Err(DecodeError::Missing("cause")),
        };
        Ok(Self {
            cause,
            memo: entry.memo,
            lines: field("lines", entry.lines)?,
        })
    }
}

impl Stored<stored::EntryLine> for EntryLine {
    fn to_stored(&self) -> stored::EntryLine {
        use stored::LedgerAccount as To;
        let (account, sku) = match &self.account {
            Account::Receivable => (To::Receivable, String::new()),
            Account::Revenue(sku) => (To::Revenue, sku.to_string()),
            Account::Credits => (To::Credits, String::new()),
            Account::Commitments => (To::Commitments, String::new()),
            Account::Tax => (To::Tax, String::new()),
            Account::WriteOff => (To::WriteOff, String::new()),
            Account::Cash => (To::Cash, String::new()),
            Account::Promotions => (To::Promotions, String::new()),
            Account::Breakage => (To::Breakage, String::new()),
            Account::Adjustments => (To::Adjustments, String::new()),
            Account::Minimum => (To::Minimum, String::new()),
        };
        stored::EntryLine {
            account: account.into(),
            sku,
            currency: self.currency.to_stored(),
            amount: self.amount,
        }
    }

    fn from_stored(line: stored::EntryLine) -> Result<Self, DecodeError> {
        use stored::LedgerAccount as From;
        let account = match line.account() {
            From::Receivable => Account::Receivable,
            From::Revenue => Account::Revenue(field("sku", line.sku)?),
            From::Credits => Account::Credits,
            From::Commitments => Account::Commitments,
            From::Tax => Account::Tax,
            From::WriteOff => Account::WriteOff,
            From::Cash => Account::Cash,
            From::Promotions => Account::Promotions,
            From::Breakage => Account::Breakage,
            From::Adjustments => Account::Adjustments,
            From::Minimum => Account::Minimum,
            From::Unspecified => return Err(DecodeError::Missing("account")),
        };
        Ok(Self {
            account,
            currency: field("currency", line.currency)?,
            amount: line.amount,
        })
    }
}
