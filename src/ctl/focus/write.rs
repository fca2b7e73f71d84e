//! The FOCUS table: its columns, and its output as CSV or Parquet.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use arrow_array::{ArrayRef, Decimal128Array, RecordBatch, StringArray, TimestampMillisecondArray};
use chrono::{DateTime, Datelike as _, Months, NaiveDate, SecondsFormat, Utc};
use parquet::arrow::ArrowWriter;

use crate::ctl::{csv_cell, money};

/// Number of digits in a decimal, the maximum that Parquet stores in 16 bytes. `SCALE` of them follow the point: enough
/// for a price in millionths and for the quantity, so that their product is exact.
const PRECISION: u8 = 38;
const SCALE: u32 = 18;
const MILLIONTH: i128 = 10_i128.pow(SCALE - 6);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Text,
    Decimal,
    Time,
}

/// All columns of the specification, in its order. Columns that do not apply to Takt are null, such as regions,
/// capacity reservations and sub-accounts.
const COLUMNS: &[(&str, Kind)] = &[
    ("AvailabilityZone", Kind::Text),
    ("BilledCost", Kind::Decimal),
    ("BillingAccountId", Kind::Text),
    ("BillingAccountName", Kind::Text),
    ("BillingAccountType", Kind::Text),
    ("BillingCurrency", Kind::Text),
    ("BillingPeriodEnd", Kind::Time),
    ("BillingPeriodStart", Kind::Time),
    ("CapacityReservationId", Kind::Text),
    ("CapacityReservationStatus", Kind::Text),
    ("ChargeCategory", Kind::Text),
    ("ChargeClass", Kind::Text),
    ("ChargeDescription", Kind::Text),
    ("ChargeFrequency", Kind::Text),
    ("ChargePeriodEnd", Kind::Time),
    ("ChargePeriodStart", Kind::Time),
    ("CommitmentDiscountCategory", Kind::Text),
    ("CommitmentDiscountId", Kind::Text),
    ("CommitmentDiscountName", Kind::Text),
    ("CommitmentDiscountQuantity", Kind::Decimal),
    ("CommitmentDiscountStatus", Kind::Text),
    ("CommitmentDiscountType", Kind::Text),
    ("CommitmentDiscountUnit", Kind::Text),
    ("ConsumedQuantity", Kind::Decimal),
    ("ConsumedUnit", Kind::Text),
    ("ContractedCost", Kind::Decimal),
    ("ContractedUnitPrice", Kind::Decimal),
    ("EffectiveCost", Kind::Decimal),
    ("InvoiceId", Kind::Text),
    ("InvoiceIssuerName", Kind::Text),
    ("ListCost", Kind::Decimal),
    ("ListUnitPrice", Kind::Decimal),
    ("PricingCategory", Kind::Text),
    ("PricingCurrency", Kind::Text),
    ("PricingCurrencyContractedUnitPrice", Kind::Decimal),
    ("PricingCurrencyEffectiveCost", Kind::Decimal),
    ("PricingCurrencyListUnitPrice", Kind::Decimal),
    ("PricingQuantity", Kind::Decimal),
    ("PricingUnit", Kind::Text),
    ("ProviderName", Kind::Text),
    ("PublisherName", Kind::Text),
    ("RegionId", Kind::Text),
    ("RegionName", Kind::Text),
    ("ResourceId", Kind::Text),
    ("ResourceName", Kind::Text),
    ("ResourceType", Kind::Text),
    ("ServiceCategory", Kind::Text),
    ("ServiceName", Kind::Text),
    ("ServiceSubcategory", Kind::Text),
    ("SkuId", Kind::Text),
    ("SkuMeter", Kind::Text),
    ("SkuPriceDetails", Kind::Text),
    ("SkuPriceId", Kind::Text),
    ("SubAccountId", Kind::Text),
    ("SubAccountName", Kind::Text),
    ("SubAccountType", Kind::Text),
    ("Tags", Kind::Text),
    // Takt's extension: the number that is printed on the invoice.
    ("x_InvoiceNumber", Kind::Text),
];

#[derive(Debug, Clone, PartialEq, Eq)]
enum Cell {
    Text(String),
    /// In units of 10^-18.
    Decimal(i128),
    Time(DateTime<Utc>),
}

/// A range of whole months in UTC, from the start of the first to the end of the last.
#[derive(Debug, Clone, Copy)]
pub(super) struct Period {
    start: DateTime<Utc>,
    end: DateTime<Utc>,
}

impl Period {
    /// # Errors
    /// Fails if `first` or `last` is not a month such as `2026-11`.
    pub(super) fn months(first: &str, last: &str) -> Result<Self> {
        let parse = |text: &str| {
            let day = NaiveDate::parse_from_str(&format!("{text}-01"), "%Y-%m-%d");
            let day = day.ok().filter(|day| day.year() >= 1970);
            day.with_context(|| format!("`{text}` is not a month such as `2026-11`"))
        };
        let end = parse(last)?.checked_add_months(Months::new(1));
        Ok(Self {
            start: start(parse(first)?),
            end: start(end.with_context(|| format!("month `{last}` is too far in the future"))?),
        })
    }
}

fn start(day: NaiveDate) -> DateTime<Utc> {
    day.and_time(chrono::NaiveTime::MIN).and_utc()
}

/// One charge. The methods take amounts in millionths of a currency unit.
#[derive(Debug, Clone)]
pub(super) struct Row(Vec<Option<Cell>>);

impl Row {
    fn at(column: &str) -> usize {
        let at = COLUMNS.iter().position(|(name, _)| *name == column);
        at.expect("only columns of the list are named")
    }

    pub(super) fn text(&mut self, column: &str, text: impl Into<String>) {
        self.0[Self::at(column)] = Some(Cell::Text(text.into()));
    }

    fn decimal(&mut self, column: &str, value: i128) {
        self.0[Self::at(column)] = Some(Cell::Decimal(value));
    }

    fn time(&mut self, column: &str, moment: DateTime<Utc>) {
        self.0[Self::at(column)] = Some(Cell::Time(moment));
    }

    pub(super) fn charge(&mut self, category: &str, frequency: &str, told: impl Into<String>) {
        self.text("ChargeCategory", category);
        self.text("ChargeFrequency", frequency);
        self.text("ChargeDescription", told);
    }

    /// Sets the charge period, which can differ from the billing month.
    pub(super) fn period(&mut self, period: Period) {
        self.time("ChargePeriodStart", period.start);
        self.time("ChargePeriodEnd", period.end);
    }

    /// Narrows the charge period to the dates, such as `2026-11-15`, between which its price applied. An empty date
    /// leaves that end of the period unchanged.
    ///
    /// # Errors
    /// Fails if a date is invalid.
    pub(super) fn priced(&mut self, from: &str, until: &str) -> Result<()> {
        for (column, day) in [("ChargePeriodStart", from), ("ChargePeriodEnd", until)] {
            if !day.is_empty() {
                let day = NaiveDate::parse_from_str(day, "%Y-%m-%d")
                    .with_context(|| format!("`{day}` is not a date such as `2026-11-15`"))?;
                self.time(column, start(day));
            }
        }
        Ok(())
    }

    /// Sets the consumed quantity to `quantity / one`, in `unit`.
    pub(super) fn consumed(&mut self, quantity: i128, one: u64, unit: &str) {
        let quantity = quantity * 10_i128.pow(SCALE) / i128::from(one);
        self.decimal("ConsumedQuantity", quantity);
        self.text("ConsumedUnit", unit);
    }

    /// Sets the pricing quantity to `quantity / one`, in `unit`, and the `price` per unit. The list and contracted
    /// costs are their exact product, unlike the billed cost, which is rounded.
    pub(super) fn price(&mut self, quantity: i128, one: u64, unit: &str, price: i64) {
        let quantity = quantity * MILLIONTH / i128::from(one.max(1));
        self.decimal(
            "PricingQuantity",
            quantity * (10_i128.pow(SCALE) / MILLIONTH),
        );
        self.text("PricingUnit", unit);
        self.text("PricingCategory", "Standard");
        for column in ["ListUnitPrice", "ContractedUnitPrice"] {
            self.decimal(column, i128::from(price) * MILLIONTH);
        }
        for column in ["ListCost", "ContractedCost"] {
            self.decimal(column, quantity * i128::from(price));
        }
    }

    pub(super) fn sku(&mut self, sku: &str, meter: &str, price: String) {
        self.text("SkuId", sku);
        self.text("SkuMeter", meter);
        self.text("SkuPriceId", price);
    }

    /// Prices the row as spend on the commitment itself: the quantity is an amount of money with a unit price of one.
    pub(super) fn spend(&mut self, id: &str, amount: i64, currency: &str) {
        self.price(i128::from(amount), 1_000_000, currency, 1_000_000);
        self.sku("commitment", "Spend", format!("commitment/{currency}"));
        self.text("ResourceId", id);
        self.text("ResourceType", "Commitment");
    }

    /// Sets the billed cost, which is on the invoice, and the effective cost, which counts prepayments
    /// when they are used.
    pub(super) fn paid(&mut self, billed: i64, effective: i64) {
        self.decimal("BilledCost", i128::from(billed) * MILLIONTH);
        self.decimal("EffectiveCost", i128::from(effective) * MILLIONTH);
    }

    /// Sets all costs to `amount`, for a charge without a unit price.
    pub(super) fn unpriced(&mut self, amount: i64) {
        self.paid(amount, amount);
        for column in ["ListCost", "ContractedCost"] {
            self.decimal(column, i128::from(amount) * MILLIONTH);
        }
    }

    /// Sets the commitment to which the charge relates. A commitment is an amount of money, so its unit
    /// is the currency.
    pub(super) fn commitment(&mut self, id: &str, amount: i64, currency: &str) {
        self.text("CommitmentDiscountId", id);
        self.text("CommitmentDiscountCategory", "Spend");
        self.text("CommitmentDiscountType", "Commitment");
        let amount = i128::from(amount) * MILLIONTH;
        self.decimal("CommitmentDiscountQuantity", amount);
        self.text("CommitmentDiscountUnit", currency);
    }

    /// Marks the charge as paid by a commitment, so that nothing is billed. `status` is `Used` or `Unused`.
    pub(super) fn drawn(&mut self, id: &str, amount: i64, currency: &str, status: &str) {
        self.commitment(id, amount, currency);
        self.text("CommitmentDiscountStatus", status);
        self.text("PricingCategory", "Committed");
        self.paid(0, amount);
    }
}

#[derive(Debug)]
pub(super) struct Table {
    month: Period,
    provider: String,
    rows: Vec<Row>,
}

impl Table {
    pub(super) fn new(month: Period, provider: &str) -> Self {
        Self {
            month,
            provider: provider.to_owned(),
            rows: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns a new row with the columns that all of a tenant's charges share.
    pub(super) fn row(&self, tenant: &str, currency: &str) -> Row {
        let mut row = Row(vec![None; COLUMNS.len()]);
        for (column, text) in [
            ("BillingAccountId", tenant),
            ("BillingAccountName", tenant),
            ("BillingAccountType", "Tenant"),
            ("BillingCurrency", currency),
            ("InvoiceIssuerName", &self.provider),
            ("PricingCurrency", currency),
            ("ProviderName", &self.provider),
            ("PublisherName", &self.provider),
            ("ServiceCategory", "Management and Governance"),
            ("ServiceName", "Tracing"),
            ("ServiceSubcategory", "Observability"),
        ] {
            row.text(column, text);
        }
        row.time("BillingPeriodStart", self.month.start);
        row.time("BillingPeriodEnd", self.month.end);
        row.period(self.month);
        row
    }

    pub(super) fn push(&mut self, mut row: Row) {
        // The pricing currency is always the billing currency.
        for column in ["ContractedUnitPrice", "EffectiveCost", "ListUnitPrice"] {
            let priced = Row::at(&format!("PricingCurrency{column}"));
            row.0[priced] = row.0[Row::at(column)].clone();
        }
        self.rows.push(row);
    }

    pub(super) fn csv(&self) -> Result<Vec<u8>> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(COLUMNS.iter().map(|(name, _)| name))?;
        for row in &self.rows {
            writer.write_record(row.0.iter().map(|cell| match cell {
                Some(Cell::Text(text)) => csv_cell(text),
                Some(cell) => written(cell),
                None => String::new(),
            }))?;
        }
        Ok(writer.into_inner()?)
    }

    pub(super) fn parquet(&self) -> Result<Vec<u8>> {
        let columns = COLUMNS.iter().enumerate().map(|(at, (name, kind))| {
            let cells = self.rows.iter().map(|row| row.0[at].as_ref());
            let array: ArrayRef = match kind {
                Kind::Text => Arc::new(StringArray::from_iter(cells.map(|cell| cell.map(written)))),
                Kind::Decimal => {
                    let values = cells.map(|cell| match cell {
                        Some(Cell::Decimal(value)) => Some(*value),
                        _ => None,
                    });
                    let array = Decimal128Array::from_iter(values);
                    let scale = i8::try_from(SCALE)?;
                    Arc::new(array.with_precision_and_scale(PRECISION, scale)?)
                }
                Kind::Time => {
                    let values = cells.map(|cell| match cell {
                        Some(Cell::Time(moment)) => Some(moment.timestamp_millis()),
                        _ => None,
                    });
                    Arc::new(TimestampMillisecondArray::from_iter(values).with_timezone("UTC"))
                }
            };
            Ok((*name, array, true))
        });
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let batch = RecordBatch::try_from_iter_with_nullable(columns)?;
        let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), None)?;
        writer.write(&batch)?;
        Ok(writer.into_inner()?)
    }
}

fn written(cell: &Cell) -> String {
    match cell {
        Cell::Text(text) => text.clone(),
        Cell::Time(moment) => moment.to_rfc3339_opts(SecondsFormat::Secs, true),
        Cell::Decimal(value) => money::decimal(*value, SCALE as usize, 1),
    }
}

/// The cells of a Parquet file, as they are written in CSV.
#[cfg(test)]
pub(super) fn read_back(file: Vec<u8>) -> Vec<Vec<String>> {
    use arrow_array::Array as _;
    use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

    fn cell(column: &ArrayRef, row: usize) -> Option<Cell> {
        let column = column.as_any();
        if let Some(texts) = column.downcast_ref::<StringArray>() {
            return Some(Cell::Text(texts.value(row).to_owned()));
        }
        if let Some(decimals) = column.downcast_ref::<Decimal128Array>() {
            assert_eq!(u32::try_from(decimals.scale()), Ok(SCALE));
            return Some(Cell::Decimal(decimals.value(row)));
        }
        let moments = column.downcast_ref::<TimestampMillisecondArray>()?;
        DateTime::from_timestamp_millis(moments.value(row)).map(Cell::Time)
    }

    let reader = ParquetRecordBatchReaderBuilder::try_new(bytes::Bytes::from(file)).unwrap();
    let batches = reader.build().unwrap().map(|batch| batch.unwrap());
    let rows = batches.flat_map(|batch| {
        let count = batch.num_rows();
        let of = move |row| {
            let columns = batch.columns().iter();
            let cells = columns.map(|column| match column.is_null(row) {
                true => String::new(),
                false => written(&cell(column, row).expect("a type that is written")),
            });
            cells.collect()
        };
        (0..count).map(of).collect::<Vec<_>>()
    });
    rows.collect()
}
