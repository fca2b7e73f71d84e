//! The hash chain of a tenant's postings. Each posting contains the hash of the previous one, so changing, removing or
//! inserting a posting changes every later hash.
//!
//! The hash of a posting is the SHA-256 of the bytes below. Numbers are big-endian, a text is a four-byte length
//! followed by UTF-8, a UUID has 16 bytes, and a currency has three letters.
//!
//! | bytes | what |
//! |---|---|
//! | 14 | `takt-posting-1` |
//! | 32 | hash of the previous posting; zeros for the first posting |
//! | text | tenant |
//! | 8 | number of the posting, from 1 |
//! | 8 | time of the posting, Unix nanoseconds |
//! | 1 | 1 usage, 2 entry, 3 usage with its time |
//!
//! A usage posting continues with: source (text), epoch (8), start of its prices (4, see
//! [`EffectiveDate::to_stored_number`](super::EffectiveDate::to_stored_number)), the period it is late for (4, see
//! `BillingPeriod::to_month_number`, or 0), number of lines (4), and for each line dimension (text), from (8), to (8),
//! quantity (8). If any line has labels, the labels of each line follow: their number (4), and for each label its name
//! (text) and value (text). Usage with its time has the first (8) and the last (8) time of use before all of that.
//!
//! An entry continues with: cause (1), the cause's subject, memo (text), number of lines (4), and for each line account
//! (1), the SKU (text) if the account is revenue, currency (3), amount (8, two's complement).
//!
//! Causes whose subject is a UUID: 1 credit granted, 2 voided, 3 expired, 4 commitment made, 5 lapsed, 6 invoice
//! finalised, 7 voided, 8 paid, 9 written off. Cause 10, a manual entry, has no subject. The subject of cause 11, a
//! reversal, is the number (8) of a posting.
//!
//! Accounts: 1 receivable, 2 revenue, 3 credits, 4 commitments, 5 tax, 6 write-off, 7 cash, 8 promotions, 9 breakage,
//! 10 adjustments, 11 minimum.

use std::fmt;

use sha2::{Digest as _, Sha256};
use takt_model::{TenantId, TimeRange, UnixNano, debug_with_name};

use super::effective_date::EffectiveDate;
use super::entry::{Account, EntryCause, LedgerEntry};
use super::names::{Dimension, Labels, Source};
use super::period::BillingPeriod;

const DOMAIN: &[u8] = b"takt-posting-1";

/// The content of a usage posting: the usage that one source reported for one tenant and period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UsagePosting {
    pub source: Source,
    pub epoch: u64,
    /// The first day of the usage's billing month. For usage without a `time`, it can also be a later day of that
    /// month, on which its price list started.
    pub since: EffectiveDate,
    /// For usage that was reported late, the already closed month in which it occurred. It is billed in a later month.
    pub late_for: Option<BillingPeriod>,
    /// The first and the last time of use. Postings that release 0.3.0 must be able to read have none.
    pub time: Option<TimeRange>,
    pub lines: Vec<UsageLine>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UsageLine {
    pub dimension: Dimension,
    pub from: u64,
    pub to: u64,
    pub quantity: u64,
    pub labels: Labels,
}

/// A SHA-256 hash.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct PostingHash(pub [u8; 32]);

impl fmt::Display for PostingHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

debug_with_name!(PostingHash);

/// The sequence number and hash of the last record (posting) in a tenant's hash chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HashChainHead {
    pub number: u64,
    pub hash: PostingHash,
}

/// One record in a tenant's hash chain: reported usage or a bookkeeping entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Posting {
    /// Sequence number, starting at 1 and without gaps.
    pub number: u64,
    pub at: UnixNano,
    /// Hash of the previous posting.
    pub previous: PostingHash,
    pub hash: PostingHash,
    pub content: PostingContent,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PostingContent {
    Usage(UsagePosting),
    Entry(LedgerEntry),
}

/// The reason why a sequence of postings fails verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HashChainError {
    #[error("found ledger posting `{found}` where posting `{expected}` was expected")]
    Number { expected: u64, found: u64 },
    #[error("ledger posting `{0}` does not link to the hash of the previous posting")]
    Previous(u64),
    #[error("the content of ledger posting `{0}` does not match its hash")]
    Hash(u64),
}

impl HashChainHead {
    /// Creates the next posting of the chain, and advances the head to it.
    pub(super) fn append(
        &mut self,
        tenant: &TenantId,
        at: UnixNano,
        content: PostingContent,
    ) -> Posting {
        let number = self.number + 1;
        let hash = hash_posting(tenant, self.hash, number, at, &content);
        let posting = Posting {
            number,
            at,
            previous: self.hash,
            hash,
            content,
        };
        *self = Self { number, hash };
        posting
    }
}

/// Verifies that `postings` continue a tenant's hash chain from `before`, and returns the new head of the chain. To
/// verify a chain from its start, pass `HashChainHead::default()`.
///
/// # Errors
/// Fails at the first posting whose number, previous hash or own hash is wrong.
pub fn verify<'a>(
    tenant: &TenantId,
    before: HashChainHead,
    postings: impl IntoIterator<Item = &'a Posting>,
) -> Result<HashChainHead, HashChainError> {
    let mut head = before;
    for posting in postings {
        let expected = head.number + 1;
        if posting.number != expected {
            return Err(HashChainError::Number {
                expected,
                found: posting.number,
            });
        }
        if posting.previous != head.hash {
            return Err(HashChainError::Previous(expected));
        }
        let hash = hash_posting(tenant, head.hash, expected, posting.at, &posting.content);
        if hash != posting.hash {
            return Err(HashChainError::Hash(expected));
        }
        head = HashChainHead {
            number: expected,
            hash,
        };
    }
    Ok(head)
}

fn hash_posting(
    tenant: &TenantId,
    previous: PostingHash,
    number: u64,
    at: UnixNano,
    what: &PostingContent,
) -> PostingHash {
    let mut bytes = PostingEncoder(Vec::with_capacity(256));
    bytes.0.extend(DOMAIN);
    bytes.0.extend(previous.0);
    bytes.write_text(tenant.as_str());
    bytes.write_number(number);
    bytes.write_number(at.0);
    match what {
        PostingContent::Usage(usage) => bytes.write_usage(usage),
        PostingContent::Entry(entry) => bytes.write_entry(entry),
    }
    PostingHash(Sha256::digest(&bytes.0).into())
}

struct PostingEncoder(Vec<u8>);

impl PostingEncoder {
    fn write_number(&mut self, number: u64) {
        self.0.extend(number.to_be_bytes());
    }

    fn write_count(&mut self, count: usize) {
        // The lists and texts of a posting are limited to far less than `u32::MAX`.
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        self.0.extend(count.to_be_bytes());
    }

    fn write_text(&mut self, text: &str) {
        self.write_count(text.len());
        self.0.extend(text.as_bytes());
    }

    fn write_usage(&mut self, usage: &UsagePosting) {
        match usage.time {
            None => self.0.push(1),
            Some(time) => {
                self.0.push(3);
                self.write_number(time.start.0);
                self.write_number(time.end.0);
            }
        }
        self.write_text(usage.source.as_str());
        self.write_number(usage.epoch);
        self.0.extend(usage.since.to_stored_number().to_be_bytes());
        let late_for = usage.late_for.map_or(0, BillingPeriod::to_month_number);
        self.0.extend(late_for.to_be_bytes());
        self.write_count(usage.lines.len());
        for line in &usage.lines {
            self.write_text(line.dimension.as_str());
            self.write_number(line.from);
            self.write_number(line.to);
            self.write_number(line.quantity);
        }
        // Without labels, add nothing, so that hashes from earlier versions stay valid.
        if usage.lines.iter().all(|line| line.labels.is_empty()) {
            return;
        }
        for line in &usage.lines {
            self.write_count(line.labels.len());
            for (name, value) in &line.labels {
                self.write_text(name);
                self.write_text(value);
            }
        }
    }

    fn write_entry(&mut self, entry: &LedgerEntry) {
        self.0.push(2);
        self.write_cause(&entry.cause);
        self.write_text(&entry.memo);
        self.write_count(entry.lines.len());
        for line in &entry.lines {
            self.write_account(&line.account);
            self.0.extend(line.currency.bytes());
            self.0.extend(line.amount.to_be_bytes());
        }
    }

    fn write_cause(&mut self, cause: &EntryCause) {
        let (code, about) = match cause {
            EntryCause::CreditGranted(id) => (1, id),
            EntryCause::CreditVoided(id) => (2, id),
            EntryCause::CreditExpired(id) => (3, id),
            EntryCause::CommitmentMade(id) => (4, id),
            EntryCause::CommitmentLapsed(id) => (5, id),
            EntryCause::InvoiceFinalised(id) => (6, id),
            EntryCause::InvoiceVoided(id) => (7, id),
            EntryCause::InvoicePaid(id) => (8, id),
            EntryCause::InvoiceWrittenOff(id) => (9, id),
            EntryCause::Adjusted => return self.0.push(10),
            EntryCause::Reversed(number) => {
                self.0.push(11);
                return self.write_number(*number);
            }
        };
        self.0.push(code);
        self.0.extend(about.as_bytes());
    }

    fn write_account(&mut self, account: &Account) {
        let code = match account {
            Account::Receivable => 1,
            Account::Revenue(sku) => {
                self.0.push(2);
                return self.write_text(sku.as_str());
            }
            Account::Credits => 3,
            Account::Commitments => 4,
            Account::Tax => 5,
            Account::WriteOff => 6,
            Account::Cash => 7,
            Account::Promotions => 8,
            Account::Breakage => 9,
            Account::Adjustments => 10,
            Account::Minimum => 11,
        };
        self.0.push(code);
    }
}
