//! Codec tests for usage and billing.

use std::collections::BTreeMap;

use takt_domain::ledger::chain::{
    HashChainHead, Posting, PostingContent, PostingHash, UsageLine, UsagePosting, verify,
};
use takt_domain::ledger::credit::{CreditSpec, SpendCommitmentSpec};
use takt_domain::ledger::entry::{Account, EntryCause, EntryLine, LedgerEntry};
use takt_domain::ledger::invoice::{InvoiceDetails, ItemisedCharges, LineItem as BillLine};
use takt_domain::ledger::rate_card::{Price, PricingTier, RateCardPrices, TieredPricingModel};
use takt_domain::ledger::usage::OffsetRangeUsage;
use takt_domain::ledger::{
    BillingPeriod, BillingTerms, CardName, Command, Currency, Dimension, EffectiveDate, Event, Sku,
    Source,
};
use takt_domain::{CommandContext, decide};

use super::*;

type Corpus = Vec<(&'static str, crate::codec::Event)>;

pub(super) fn corpus() -> Corpus {
    [postings(), terms_and_prices(), credits(), invoices()].concat()
}

fn posting(number: u64, content: PostingContent) -> Event {
    Event::Posted {
        tenant: tenant(),
        posting: Posting {
            number,
            at: UnixNano(1_700_000_000_000_000_001),
            previous: PostingHash([1; 32]),
            hash: PostingHash([2; 32]),
            content,
        },
    }
}

fn measured(labels: BTreeMap<String, String>) -> PostingContent {
    PostingContent::Usage(UsagePosting {
        source: source(),
        epoch: 3,
        since: period("2026-11").into(),
        late_for: Some(period("2026-10")),
        time: None,
        lines: vec![UsageLine {
            dimension: dimension(),
            from: 10,
            to: 20,
            quantity: 4096,
            labels,
        }],
    })
}

/// Returns an example of a usage posting with cost attribution labels.
pub(super) fn attributed() -> Corpus {
    let labels = [("service", "cart"), ("team", "__missing__")];
    let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let event = posting(1, measured(labels.into()));
    vec![("ledger-0001-posted-attributed", event.into())]
}

/// Returns an example of a usage posting with the time of its usage.
pub(super) fn timed() -> Corpus {
    let PostingContent::Usage(usage) = measured(BTreeMap::new()) else {
        unreachable!()
    };
    let time = Some(takt_model::TimeRange {
        start: UnixNano::from_secs(1_792_000_000),
        end: UnixNano::from_secs(1_792_003_600),
    });
    let event = posting(1, PostingContent::Usage(UsagePosting { time, ..usage }));
    vec![("ledger-0001-posted-timed", event.into())]
}

#[test]
fn the_times_of_usage_survive_a_snapshot() {
    let mut state = State::default();
    fold(&mut state, 0, vec![timed().remove(0).1]);
    assert_eq!(state.ledger.tenant_ledger(&tenant()).timelines.len(), 1);

    let sealed = encode_snapshot(&state, &AppliedRaftPosition::default());
    assert_eq!(decode_snapshot(&sealed).unwrap().0, state);
}

/// Returns example events with mid-month prices, and with a commitment that is charged on an invoice.
pub(super) fn repriced() -> Corpus {
    let since: EffectiveDate = "2026-11-15".parse().unwrap();
    let PostingContent::Usage(usage) = measured(BTreeMap::new()) else {
        unreachable!()
    };
    let put = Event::PricesPut {
        card: card(),
        currency: eur(),
        from: since,
        list: RateCardPrices {
            prices: [(sku(), price())].into(),
            minimum: 0,
            issuer: String::new(),
            payment_days: None,
        },
    };
    let mut bill = bill();
    if let BillLine::Usage { from, .. } = &mut bill.lines[0] {
        *from = Some(since);
    }
    bill.lines.push(BillLine::Purchase {
        commitment: id(6),
        amount: 900,
    });
    bill.total += 900;
    let drafted = Event::InvoiceDrafted {
        tenant: tenant(),
        invoice: id(7),
        bill,
    };
    let made = Event::CommitmentMade {
        tenant: tenant(),
        commitment: id(6),
        promise: promise(),
        unbilled: true,
    };
    let used = posting(1, PostingContent::Usage(UsagePosting { since, ..usage }));
    vec![
        ("ledger-0001-posted-repriced", used.into()),
        ("ledger-0004-prices-put-within", put.into()),
        ("ledger-0011-commitment-made-unbilled", made.into()),
        ("ledger-0013-invoice-drafted-purchase", drafted.into()),
    ]
}

/// Returns the `CommitmentVoided` example, which was added after the level 8 snapshot but before the first release.
pub(super) fn taken_back() -> Corpus {
    let voided = Event::CommitmentVoided {
        tenant: tenant(),
        commitment: id(6),
        reason: "mistake".into(),
    };
    vec![("ledger-0019-commitment-voided", voided.into())]
}

/// Returns the examples of the events that undo the first prices or terms for a date.
pub(super) fn deletions() -> Corpus {
    let from = period("2026-11");
    let prices = Event::PricesDeleted {
        card: card(),
        from: from.into(),
    };
    let tenant = tenant();
    let terms = Event::TermsDeleted { tenant, from };
    vec![
        ("ledger-0020-prices-deleted", prices.into()),
        ("ledger-0021-terms-deleted", terms.into()),
    ]
}

fn postings() -> Corpus {
    let accounts = [
        Account::Receivable,
        Account::Revenue(sku()),
        Account::Credits,
        Account::Commitments,
        Account::Tax,
        Account::WriteOff,
        Account::Cash,
        Account::Promotions,
        Account::Breakage,
        Account::Adjustments,
        Account::Minimum,
    ];
    let lines = accounts.into_iter().zip(-5..);
    let entry = LedgerEntry {
        cause: EntryCause::InvoiceFinalised(id(5)),
        memo: "every account".into(),
        lines: lines
            .map(|(account, amount)| line(account, amount))
            .collect(),
    };
    let reversal = LedgerEntry {
        cause: EntryCause::Reversed(7),
        memo: String::new(),
        lines: vec![line(Account::Cash, 1), line(Account::Receivable, -1)],
    };
    vec![
        (
            "ledger-0001-posted-usage",
            posting(1, measured(BTreeMap::new())).into(),
        ),
        (
            "ledger-0001-posted-entry",
            posting(2, PostingContent::Entry(entry)).into(),
        ),
        (
            "ledger-0001-posted-reversal",
            posting(3, PostingContent::Entry(reversal)).into(),
        ),
        (
            "ledger-0002-source-retired",
            Event::SourceRetired {
                source: source(),
                epoch: 4,
            }
            .into(),
        ),
        (
            "ledger-0003-period-closed",
            Event::PeriodClosed {
                tenant: tenant(),
                period: period("2026-11"),
            }
            .into(),
        ),
    ]
}

fn terms_and_prices() -> Corpus {
    vec![
        (
            "ledger-0004-prices-put",
            Event::PricesPut {
                card: card(),
                currency: eur(),
                from: period("2026-11").into(),
                list: RateCardPrices {
                    prices: [(sku(), price())].into(),
                    minimum: 5_000_000,
                    issuer: String::new(),
                    payment_days: None,
                },
            }
            .into(),
        ),
        (
            "ledger-0005-card-deleted",
            Event::CardDeleted { card: card() }.into(),
        ),
        (
            "ledger-0006-terms-set",
            Event::TermsSet {
                tenant: tenant(),
                from: period("2026-11"),
                terms: BillingTerms {
                    card: card(),
                    overrides: [(
                        sku(),
                        Price {
                            scheme: TieredPricingModel::Volume,
                            ..price()
                        },
                    )]
                    .into(),
                    minimum: Some(0),
                    tax_ppm: 190_000,
                    since: Some(UnixNano(1_793_500_000_000_000_000)),
                    until: None,
                    recipient: String::new(),
                    cost_centre: String::new(),
                    payment_days: None,
                },
            }
            .into(),
        ),
    ]
}

fn credits() -> Corpus {
    let (tenant, credit, commitment) = (tenant(), id(5), id(6));
    vec![
        (
            "ledger-0007-credit-granted",
            Event::CreditGranted {
                tenant: tenant.clone(),
                credit,
                grant: grant(),
            }
            .into(),
        ),
        (
            "ledger-0008-credit-voided",
            Event::CreditVoided {
                tenant: tenant.clone(),
                credit,
                reason: "mistake".into(),
            }
            .into(),
        ),
        (
            "ledger-0009-credit-expired",
            Event::CreditExpired {
                tenant: tenant.clone(),
                credit,
            }
            .into(),
        ),
        (
            "ledger-0010-credit-forgotten",
            Event::CreditForgotten {
                tenant: tenant.clone(),
                credit,
            }
            .into(),
        ),
        (
            "ledger-0011-commitment-made",
            Event::CommitmentMade {
                tenant: tenant.clone(),
                commitment,
                promise: promise(),
                unbilled: false,
            }
            .into(),
        ),
        (
            "ledger-0012-commitment-lapsed",
            Event::CommitmentLapsed { tenant, commitment }.into(),
        ),
    ]
}

fn invoices() -> Corpus {
    let (tenant, invoice) = (tenant(), id(7));
    let reason = || "mistake".to_owned();
    vec![
        (
            "ledger-0013-invoice-drafted",
            Event::InvoiceDrafted {
                tenant: tenant.clone(),
                invoice,
                bill: bill(),
            }
            .into(),
        ),
        (
            "ledger-0014-invoice-discarded",
            Event::InvoiceDiscarded {
                tenant: tenant.clone(),
                invoice,
            }
            .into(),
        ),
        (
            "ledger-0015-invoice-finalised",
            Event::InvoiceFinalised {
                tenant: tenant.clone(),
                invoice,
                number: 42,
            }
            .into(),
        ),
        (
            "ledger-0016-invoice-paid",
            Event::InvoicePaid {
                tenant: tenant.clone(),
                invoice,
                reference: "wire 7".into(),
            }
            .into(),
        ),
        (
            "ledger-0017-invoice-written-off",
            Event::InvoiceWrittenOff {
                tenant: tenant.clone(),
                invoice,
                reason: reason(),
            }
            .into(),
        ),
        (
            "ledger-0018-invoice-voided",
            Event::InvoiceVoided {
                tenant,
                invoice,
                reason: reason(),
            }
            .into(),
        ),
    ]
}

fn bill() -> ItemisedCharges {
    ItemisedCharges {
        period: period("2026-11"),
        currency: eur(),
        card: card(),
        list: period("2026-01").into(),
        lines: vec![
            BillLine::Usage {
                sku: sku(),
                dimension: dimension(),
                unit: 1000,
                tier: 1,
                quantity: 4096,
                unit_price: 50,
                amount: 205,
                from: None,
            },
            BillLine::Minimum { amount: 795 },
            BillLine::Credit {
                credit: id(5),
                amount: 100,
            },
            BillLine::Commitment {
                commitment: id(6),
                amount: 200,
            },
            BillLine::Tax {
                ppm: 190_000,
                base: 700,
                amount: 133,
            },
        ],
        total: 833,
        details: InvoiceDetails::default(),
    }
}

fn price() -> Price {
    let tiers = vec![
        PricingTier {
            up_to: Some(100),
            unit_price: 50,
        },
        PricingTier {
            up_to: None,
            unit_price: 40,
        },
    ];
    Price {
        dimension: dimension(),
        unit: 7,
        included: 20,
        scheme: TieredPricingModel::Graduated,
        tiers,
    }
}

fn grant() -> CreditSpec {
    CreditSpec {
        currency: eur(),
        amount: 500,
        priority: 3,
        expires: Some(UnixNano(1_800_000_000_000_000_000)),
        scope: [sku()].into(),
        prepaid: true,
        reason: "welcome".into(),
    }
}

fn promise() -> SpendCommitmentSpec {
    SpendCommitmentSpec {
        currency: eur(),
        amount: 900,
        from: period("2026-11"),
        through: period("2027-10"),
        reason: "contract".into(),
    }
}

/// Returns a sequence of billing commands for one tenant, one per day. A run executes only those that are allowed.
#[expect(clippy::too_many_lines, reason = "one command after another")]
fn commands() -> Vec<Command> {
    let tenant = tenant;
    let close = |text| Command::ClosePeriod {
        tenant: tenant(),
        period: period(text),
    };
    let draft = |text| Command::DraftInvoice {
        tenant: tenant(),
        period: period(text),
    };
    let if_match = None;
    // The ID of a credit, commitment or invoice is the position of its command in the run.
    let about = |n| id(n);
    vec![
        Command::PutPrices {
            card: card(),
            currency: coin(),
            from: period("2026-10").into(),
            list: RateCardPrices {
                prices: [(sku(), price())].into(),
                minimum: 3000,
                issuer: String::new(),
                payment_days: None,
            },
            if_match,
        },
        Command::SetTerms {
            tenant: tenant(),
            from: period("2026-10"),
            terms: BillingTerms {
                card: card(),
                overrides: BTreeMap::new(),
                minimum: None,
                tax_ppm: 70_000,
                since: None,
                until: None,
                recipient: String::new(),
                cost_centre: String::new(),
                payment_days: None,
            },
            if_match,
        },
        usage(1, 0, "2026-10"),
        Command::GrantCredit {
            tenant: tenant(),
            grant: CreditSpec {
                currency: coin(),
                ..grant()
            },
        },
        Command::Commit {
            tenant: tenant(),
            promise: SpendCommitmentSpec {
                currency: coin(),
                ..promise()
            },
        },
        usage(1, 5, "2026-11"),
        close("2026-10"),
        draft("2026-10"),
        Command::FinaliseInvoice {
            tenant: tenant(),
            invoice: about(7),
            if_match,
        },
        usage(2, 0, "2026-10"),
        Command::VoidInvoice {
            tenant: tenant(),
            invoice: about(7),
            reason: "no".into(),
            if_match,
        },
        draft("2026-10"),
        Command::FinaliseInvoice {
            tenant: tenant(),
            invoice: about(11),
            if_match,
        },
        Command::PayInvoice {
            tenant: tenant(),
            invoice: about(11),
            reference: "wire".into(),
            if_match,
        },
        close("2026-11"),
        draft("2026-11"),
        Command::GrantCredit {
            tenant: tenant(),
            grant: CreditSpec {
                currency: coin(),
                prepaid: false,
                ..grant()
            },
        },
        Command::VoidCredit {
            tenant: tenant(),
            credit: about(16),
            reason: "oh".into(),
            if_match,
        },
        Command::Adjust {
            tenant: tenant(),
            lines: vec![line(Account::Cash, 1), line(Account::Adjustments, -1)],
            memo: "found".into(),
        },
        Command::Correct {
            tenant: tenant(),
            number: 11,
            lines: vec![],
            memo: "lost".into(),
        },
        Command::RetireSource {
            source: source(),
            epoch: 2,
        },
        // The last credit discarded this period's draft invoice.
        draft("2026-11"),
    ]
}

fn usage(epoch: u64, from: u64, text: &str) -> Command {
    Command::PostUsage {
        source: source(),
        epoch,
        ranges: vec![OffsetRangeUsage {
            tenant: tenant(),
            dimension: dimension(),
            from,
            to: from + 5,
            quantity: 1000,
            used_at: period(text).start(),
            last_used_at: None,
            labels: BTreeMap::new(),
        }],
    }
}

/// Runs the billing commands except those in `skip`, and returns the resulting state and all postings.
fn run(skip: &[usize]) -> (State, Vec<Posting>) {
    let mut state = State::default();
    let mut postings = Vec::new();
    let created = takt_domain::tenants::Event::Created {
        tenant: tenant(),
        display_name: String::new(),
    };
    state.apply(&batch_of_at(0, &state, vec![created.into()]));
    for (number, command) in commands().into_iter().enumerate() {
        if skip.contains(&number) {
            continue;
        }
        let at = period("2027-01").start();
        let facts = CommandContext {
            at,
            command: CommandId(id(number as u128)),
        };
        let Ok(events) = decide(&state, &command.into(), &facts) else {
            continue;
        };
        for event in &events {
            if let crate::codec::Event::Ledger(Event::Posted { posting, .. }) = event {
                postings.push(posting.clone());
            }
        }
        state.apply(&batch_of_at(number as u128 + 1, &state, events));
    }
    (state, postings)
}

fn batch_of_at(number: u128, state: &State, events: Vec<crate::codec::Event>) -> EventBatch {
    EventBatch {
        command: CommandId(Uuid::from_u128(number)),
        decided_at: state.revision,
        ..batch_of(events)
    }
}

#[test]
fn the_year_is_carried_out_to_its_end() {
    let (state, postings) = run(&[]);
    let book = state.ledger.tenant_ledger(&tenant());
    assert_eq!(state.ledger.last_invoice, 2);
    assert_eq!(
        (
            book.invoices.len(),
            book.credits.len(),
            book.commitments.len()
        ),
        (3, 2, 1)
    );
    assert_eq!(
        (
            book.reversed.len(),
            state.ledger.retired.len(),
            postings.len()
        ),
        (1, 1, 12)
    );
}

proptest! {
    #[test]
    fn a_ledger_survives_its_snapshot(skip in prop::collection::vec(0_usize..21, 0..8)) {
        let (state, _) = run(&skip);
        let sealed = encode_snapshot(&state, &AppliedRaftPosition::default());
        let (opened, applied) = decode_snapshot(&sealed).unwrap();
        prop_assert_eq!(encode_snapshot(&opened, &applied), sealed);
        prop_assert_eq!(opened, state);
    }

    /// After any bit flip, a stored posting either fails to decode, fails verification, or has the same meaning.
    #[test]
    fn any_flipped_bit_of_a_stored_posting_is_noticed(
        which in any::<prop::sample::Index>(), bit in any::<prop::sample::Index>(),
    ) {
        let (_, mut postings) = run(&[]);
        let index = which.index(postings.len());
        let mut bytes = Stored::<stored::Posting>::to_stored(&postings[index]).encode_to_vec();
        let bit = bit.index(bytes.len() * 8);
        bytes[bit / 8] ^= 1 << (bit % 8);
        let read = stored::Posting::decode(bytes.as_slice()).ok().and_then(|posting| Posting::from_stored(posting).ok());
        if let Some(read) = read && read != postings[index] {
            postings[index] = read;
            prop_assert!(verify(&tenant(), HashChainHead::default(), &postings).is_err());
        }
    }
}

fn tenant() -> TenantId {
    TenantId::new("team-1").unwrap()
}

fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

fn period(text: &str) -> BillingPeriod {
    text.parse().unwrap()
}

/// Returns the test currency `XTS`, whose amounts are not rounded.
fn coin() -> Currency {
    Currency::new("XTS").unwrap()
}

fn eur() -> Currency {
    Currency::new("EUR").unwrap()
}

fn sku() -> Sku {
    Sku::new("ingest").unwrap()
}

fn card() -> CardName {
    CardName::new("standard").unwrap()
}

fn dimension() -> Dimension {
    Dimension::new("received_bytes").unwrap()
}

fn source() -> Source {
    Source::new("ingester-1").unwrap()
}

fn line(account: Account, amount: i64) -> EntryLine {
    EntryLine {
        account,
        currency: eur(),
        amount,
    }
}
