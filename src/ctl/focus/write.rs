//! The FOCUS table: its columns, and its output as CSV or Parquet.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use arrow_array::{ArrayRef, Decimal128Array, RecordBatch, StringArray, TimestampMillisecondArray};
use chrono::{DateTime, Datelike as _, Months, NaiveDate, SecondsFormat, Utc};
use parquet::arrow::ArrowWriter;

use crate::ctl::escape_csv_cell;

/// Total number of digits in a decimal value: the maximum that Parquet stores in 16 bytes. Of these digits, `SCALE`
/// follow the decimal point. That is enough to store a quantity multiplied by a price in millionths exactly.
const PRECISION: u8 = 38;
const SCALE: u32 = 18;
const MILLIONTH: i128 = 10_i128.pow(SCALE - 6);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FocusColumnType {
    Text,
    Decimal,
    Time,
}

/// All columns of the specification, in its order. Columns that do not apply to Takt are null, such as regions,
/// capacity reservations and sub-accounts.
const COLUMNS: &[(&str, FocusColumnType)] = &[
    ("AvailabilityZone", FocusColumnType::Text),
    ("BilledCost", FocusColumnType::Decimal),
    ("BillingAccountId", FocusColumnType::Text),
    ("BillingAccountName", FocusColumnType::Text),
    ("BillingAccountType", FocusColumnType::Text),
    ("BillingCurrency", FocusColumnType::Text),
    ("BillingPeriodEnd", FocusColumnType::Time),
    ("BillingPeriodStart", FocusColumnType::Time),
    ("CapacityReservationId", FocusColumnType::Text),
    ("CapacityReservationStatus", FocusColumnType::Text),
    ("ChargeCategory", FocusColumnType::Text),
    ("ChargeClass", FocusColumnType::Text),
    ("ChargeDescription", FocusColumnType::Text),
    ("ChargeFrequency", FocusColumnType::Text),
    ("ChargePeriodEnd", FocusColumnType::Time),
    ("ChargePeriodStart", FocusColumnType::Time),
    ("CommitmentDiscountCategory", FocusColumnType::Text),
    ("CommitmentDiscountId", FocusColumnType::Text),
    ("CommitmentDiscountName", FocusColumnType::Text),
    ("CommitmentDiscountQuantity", FocusColumnType::Decimal),
    ("CommitmentDiscountStatus", FocusColumnType::Text),
    ("CommitmentDiscountType", FocusColumnType::Text),
    ("CommitmentDiscountUnit", FocusColumnType::Text),
    ("ConsumedQuantity", FocusColumnType::Decimal),
    ("ConsumedUnit", FocusColumnType::Text),
    ("ContractedCost", FocusColumnType::Decimal),
    ("ContractedUnitPrice", FocusColumnType::Decimal),
    ("EffectiveCost", FocusColumnType::Decimal),
    ("InvoiceId", FocusColumnType::Text),
    ("InvoiceIssuerName", FocusColumnType::Text),
    ("ListCost", FocusColumnType::Decimal),
    ("ListUnitPrice", FocusColumnType::Decimal),
    ("PricingCategory", FocusColumnType::Text),
    ("PricingCurrency", FocusColumnType::Text),
    (
        "PricingCurrencyContractedUnitPrice",
        FocusColumnType::Decimal,
    ),
    ("PricingCurrencyEffectiveCost", FocusColumnType::Decimal),
    ("PricingCurrencyListUnitPrice", FocusColumnType::Decimal),
    ("PricingQuantity", FocusColumnType::Decimal),
    ("PricingUnit", FocusColumnType::Text),
    ("ProviderName", FocusColumnType::Text),
    ("PublisherName", FocusColumnType::Text),
    ("RegionId", FocusColumnType::Text),
    ("RegionName", FocusColumnType::Text),
    ("ResourceId", FocusColumnType::Text),
    ("ResourceName", FocusColumnType::Text),
    ("ResourceType", FocusColumnType::Text),
    ("ServiceCategory", FocusColumnType::Text),
    ("ServiceName", FocusColumnType::Text),
    ("ServiceSubcategory", FocusColumnType::Text),
    ("SkuId", FocusColumnType::Text),
    ("SkuMeter", FocusColumnType::Text),
    ("SkuPriceDetails", FocusColumnType::Text),
    ("SkuPriceId", FocusColumnType::Text),
    ("SubAccountId", FocusColumnType::Text),
    ("SubAccountName", FocusColumnType::Text),
    ("SubAccountType", FocusColumnType::Text),
    ("Tags", FocusColumnType::Text),
    // Takt's extension: the number that is printed on the invoice.
    ("x_InvoiceNumber", FocusColumnType::Text),
];

#[derive(Debug, Clone, PartialEq, Eq)]
enum FocusValue {
    Text(String),
    /// A decimal number, in units of 10^-18.
    Decimal(i128),
    Time(DateTime<Utc>),
}

/// A range of whole months in UTC, from the start of the first to the end of the last.
#[derive(Debug, Clone, Copy)]
pub(super) struct MonthRange {
    start: DateTime<Utc>,
    end: DateTime<Utc>,
}

impl MonthRange {
    /// Parses the range from the month `first` to the month `last`, both included.
    ///
    /// # Errors
    /// Fails if `first` or `last` is not a month such as `2026-11`.
    pub(super) fn parse(first: &str, last: &str) -> Result<Self> {
        let parse = |text: &str| {
            let day = NaiveDate::parse_from_str(&format!("{text}-01"), "%Y-%m-%d");
            let day = day.ok().filter(|day| day.year() >= 1970);
            day.with_context(|| format!("`{text}` is not a month such as `2026-11`"))
        };
        let end = parse(last)?.checked_add_months(Months::new(1));
        Ok(Self {
            start: start_of_day(parse(first)?),
            end: start_of_day(
                end.with_context(|| format!("month `{last}` is too far in the future"))?,
            ),
        })
    }
}

fn start_of_day(day: NaiveDate) -> DateTime<Utc> {
    day.and_time(chrono::NaiveTime::MIN).and_utc()
}

/// One row of the FOCUS table, which describes one charge. Its methods take money in millionths of a currency unit.
#[derive(Debug, Clone)]
pub(super) struct ChargeRow(Vec<Option<FocusValue>>);

impl ChargeRow {
    fn column_index(column: &str) -> usize {
        let at = COLUMNS.iter().position(|(name, _)| *name == column);
        at.expect("only columns of the list are named")
    }

    pub(super) fn set_text(&mut self, column: &str, text: impl Into<String>) {
        self.0[Self::column_index(column)] = Some(FocusValue::Text(text.into()));
    }

    fn set_decimal(&mut self, column: &str, value: i128) {
        self.0[Self::column_index(column)] = Some(FocusValue::Decimal(value));
    }

    fn set_time(&mut self, column: &str, moment: DateTime<Utc>) {
        self.0[Self::column_index(column)] = Some(FocusValue::Time(moment));
    }

    pub(super) fn set_charge_details(
        &mut self,
        category: &str,
        frequency: &str,
        description: impl Into<String>,
    ) {
        self.set_text("ChargeCategory", category);
        self.set_text("ChargeFrequency", frequency);
        self.set_text("ChargeDescription", description);
    }

    /// Sets the charge period, which can differ from the billing month.
    pub(super) fn set_charge_period(&mut self, period: MonthRange) {
        self.set_time("ChargePeriodStart", period.start);
        self.set_time("ChargePeriodEnd", period.end);
    }

    /// Narrows the charge period to the dates, such as `2026-11-15`, between which its price applied. An empty date
    /// leaves that end of the period unchanged.
    ///
    /// # Errors
    /// Fails if a date is invalid.
    pub(super) fn narrow_charge_period(&mut self, from: &str, until: &str) -> Result<()> {
        for (column, day) in [("ChargePeriodStart", from), ("ChargePeriodEnd", until)] {
            if !day.is_empty() {
                let day = NaiveDate::parse_from_str(day, "%Y-%m-%d")
                    .with_context(|| format!("`{day}` is not a date such as `2026-11-15`"))?;
                self.set_time(column, start_of_day(day));
            }
        }
        Ok(())
    }

    /// Sets the consumed quantity and its `unit`. `quantity` is in metered units, such as bytes, and `one` is the
    /// number of metered units in one `unit`.
    pub(super) fn set_consumed_quantity(&mut self, quantity: i128, one: u64, unit: &str) {
        let quantity = quantity * 10_i128.pow(SCALE) / i128::from(one);
        self.set_decimal("ConsumedQuantity", quantity);
        self.set_text("ConsumedUnit", unit);
    }

    /// Sets the priced quantity, its `unit` and the `price` per `unit`. `quantity` is in metered units, and `one` is
    /// the number of metered units in one `unit`. The list cost and the contracted cost become the priced quantity, cut
    /// to six decimal places, times the price. Unlike the billed cost, that product is not rounded.
    pub(super) fn set_pricing(&mut self, quantity: i128, one: u64, unit: &str, price: i64) {
        let quantity = quantity * MILLIONTH / i128::from(one.max(1));
        self.set_decimal(
            "PricingQuantity",
            quantity * (10_i128.pow(SCALE) / MILLIONTH),
        );
        self.set_text("PricingUnit", unit);
        self.set_text("PricingCategory", "Standard");
        for column in ["ListUnitPrice", "ContractedUnitPrice"] {
            self.set_decimal(column, i128::from(price) * MILLIONTH);
        }
        for column in ["ListCost", "ContractedCost"] {
            self.set_decimal(column, quantity * i128::from(price));
        }
    }

    pub(super) fn set_sku(&mut self, sku: &str, meter: &str, price: String) {
        self.set_text("SkuId", sku);
        self.set_text("SkuMeter", meter);
        self.set_text("SkuPriceId", price);
    }

    /// Sets the pricing columns of a charge for the prepaid commitment `id` itself, such as its purchase. The quantity
    /// is the money `amount`, in `currency`, and the unit price is one.
    pub(super) fn set_commitment_pricing(&mut self, id: &str, amount: i64, currency: &str) {
        self.set_pricing(i128::from(amount), 1_000_000, currency, 1_000_000);
        self.set_sku("commitment", "Spend", format!("commitment/{currency}"));
        self.set_text("ResourceId", id);
        self.set_text("ResourceType", "Commitment");
    }

    /// Sets the billed cost, which is on the invoice, and the effective cost, which counts prepayments
    /// when they are used.
    pub(super) fn set_costs(&mut self, billed: i64, effective: i64) {
        self.set_decimal("BilledCost", i128::from(billed) * MILLIONTH);
        self.set_decimal("EffectiveCost", i128::from(effective) * MILLIONTH);
    }

    /// Sets all costs to `amount`, for a charge without a unit price.
    pub(super) fn set_flat_cost(&mut self, amount: i64) {
        self.set_costs(amount, amount);
        for column in ["ListCost", "ContractedCost"] {
            self.set_decimal(column, i128::from(amount) * MILLIONTH);
        }
    }

    /// Sets the `CommitmentDiscount…` columns to the prepaid commitment `id` and the money `amount`, in `currency`.
    pub(super) fn set_commitment_discount(&mut self, id: &str, amount: i64, currency: &str) {
        self.set_text("CommitmentDiscountId", id);
        self.set_text("CommitmentDiscountCategory", "Spend");
        self.set_text("CommitmentDiscountType", "Commitment");
        let amount = i128::from(amount) * MILLIONTH;
        self.set_decimal("CommitmentDiscountQuantity", amount);
        self.set_text("CommitmentDiscountUnit", currency);
    }

    /// Marks the charge as paid by a commitment, so that nothing is billed. `status` is `Used` or `Unused`.
    pub(super) fn mark_paid_by_commitment(
        &mut self,
        id: &str,
        amount: i64,
        currency: &str,
        status: &str,
    ) {
        self.set_commitment_discount(id, amount, currency);
        self.set_text("CommitmentDiscountStatus", status);
        self.set_text("PricingCategory", "Committed");
        self.set_costs(0, amount);
    }
}

#[derive(Debug)]
pub(super) struct FocusTable {
    month: MonthRange,
    provider: String,
    rows: Vec<ChargeRow>,
}

impl FocusTable {
    pub(super) fn new(month: MonthRange, provider: &str) -> Self {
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
    pub(super) fn new_row(&self, tenant: &str, currency: &str) -> ChargeRow {
        let mut row = ChargeRow(vec![None; COLUMNS.len()]);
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
            row.set_text(column, text);
        }
        row.set_time("BillingPeriodStart", self.month.start);
        row.set_time("BillingPeriodEnd", self.month.end);
        row.set_charge_period(self.month);
        row
    }

    pub(super) fn push(&mut self, mut row: ChargeRow) {
        // The pricing currency is always the billing currency.
        for column in ["ContractedUnitPrice", "EffectiveCost", "ListUnitPrice"] {
            let priced = ChargeRow::column_index(&format!("PricingCurrency{column}"));
            row.0[priced] = row.0[ChargeRow::column_index(column)].clone();
        }
        self.rows.push(row);
    }

    pub(super) fn to_csv(&self) -> Result<Vec<u8>> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(COLUMNS.iter().map(|(name, _)| name))?;
        for row in &self.rows {
            writer.write_record(row.0.iter().map(|cell| match cell {
                Some(FocusValue::Text(text)) => escape_csv_cell(text),
                Some(cell) => format_cell(cell),
                None => String::new(),
            }))?;
        }
        Ok(writer.into_inner()?)
    }

    pub(super) fn to_parquet(&self) -> Result<Vec<u8>> {
        let columns = COLUMNS.iter().enumerate().map(|(at, (name, kind))| {
            let cells = self.rows.iter().map(|row| row.0[at].as_ref());
            let array: ArrayRef = match kind {
                FocusColumnType::Text => Arc::new(StringArray::from_iter(
                    cells.map(|cell| cell.map(format_cell)),
                )),
                FocusColumnType::Decimal => {
                    let values = cells.map(|cell| match cell {
                        Some(FocusValue::Decimal(value)) => Some(*value),
                        _ => None,
                    });
                    let array = Decimal128Array::from_iter(values);
                    let scale = i8::try_from(SCALE)?;
                    Arc::new(array.with_precision_and_scale(PRECISION, scale)?)
                }
                FocusColumnType::Time => {
                    let values = cells.map(|cell| match cell {
                        Some(FocusValue::Time(moment)) => Some(moment.timestamp_millis()),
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

fn format_cell(cell: &FocusValue) -> String {
    match cell {
        FocusValue::Text(text) => text.clone(),
        FocusValue::Time(moment) => moment.to_rfc3339_opts(SecondsFormat::Secs, true),
        FocusValue::Decimal(value) => takt_model::format_fixed_point(*value, SCALE as usize, 1),
    }
}

/// Returns the cells of a Parquet file, formatted as in the CSV output.
#[cfg(test)]
pub(super) fn read_parquet_cells(file: Vec<u8>) -> Vec<Vec<String>> {
    use arrow_array::Array as _;
    use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

    fn read_cell(column: &ArrayRef, row: usize) -> Option<FocusValue> {
        let column = column.as_any();
        if let Some(texts) = column.downcast_ref::<StringArray>() {
            return Some(FocusValue::Text(texts.value(row).to_owned()));
        }
        if let Some(decimals) = column.downcast_ref::<Decimal128Array>() {
            assert_eq!(u32::try_from(decimals.scale()), Ok(SCALE));
            return Some(FocusValue::Decimal(decimals.value(row)));
        }
        let moments = column.downcast_ref::<TimestampMillisecondArray>()?;
        DateTime::from_timestamp_millis(moments.value(row)).map(FocusValue::Time)
    }

    let reader = ParquetRecordBatchReaderBuilder::try_new(bytes::Bytes::from(file)).unwrap();
    let batches = reader.build().unwrap().map(|batch| batch.unwrap());
    let rows = batches.flat_map(|batch| {
        let count = batch.num_rows();
        let of = move |row| {
            let columns = batch.columns().iter();
            let cells = columns.map(|column| match column.is_null(row) {
                true => String::new(),
                false => format_cell(&read_cell(column, row).expect("a type that is written")),
            });
            cells.collect()
        };
        (0..count).map(of).collect::<Vec<_>>()
    });
    rows.collect()
}
