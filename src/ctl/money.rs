//! Amounts of money and tax rates. The API counts both in millionths; people read and write `5.95` and `19%`.

use anyhow::{Context as _, Result, bail, ensure};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value as Reflected};
use serde_json::{Map, Value};
use takt_domain::ledger::{Currency, MAX_AMOUNT};

use super::text::{self, LeafField};
use super::update::get_nested_message;

/// Full name of the protobuf message for a budget. A budget's quantities are money if its field `of` names a currency,
/// and bytes otherwise.
const BUDGET: &str = "takt.admin.v1.Budget";
/// Name of the only override whose value is an amount of money.
const BUDGET_OVERRIDE: &str = "budget.amount";
/// Name of the only field of a sampling policy that is an amount of money.
const POLICY_BUDGET: &str = "max_amount_per_month";
/// Millionths in a currency unit.
const UNIT: i64 = 1_000_000;
const CENT: i64 = UNIT / 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BillingValueKind {
    Money,
    TaxRate,
}

impl BillingValueKind {
    /// Returns the unit of a field, if it has one. Every signed 64-bit field of the billing API is an amount of money.
    pub(super) fn for_field(field: &FieldDescriptor) -> Option<Self> {
        let file = field.parent_file();
        let is_billing = ["/ledger.proto", "/costs.proto"].map(|end| file.name().ends_with(end));
        match text::value_kind(field) {
            Kind::Uint64 if field.name() == POLICY_BUDGET => Some(Self::Money),
            Kind::Int64 if field.name() == "amount" => Some(Self::Money),
            _ if !is_billing.contains(&true) => None,
            Kind::Int64 => Some(Self::Money),
            Kind::Uint32 if field.name().ends_with("ppm") => Some(Self::TaxRate),
            _ => None,
        }
    }

    fn for_leaf(leaf: &LeafField<'_>) -> Option<Self> {
        let is_override = leaf
            .field
            .parent_file()
            .name()
            .ends_with("/overrides.proto");
        let is_budget = (is_override && leaf.name == BUDGET_OVERRIDE)
            || (*leaf.kind == Kind::Uint64 && is_cost_budget(leaf.field, leaf.currency));
        Self::for_field(leaf.field).or_else(|| is_budget.then_some(Self::Money))
    }

    pub(super) fn placeholder(self) -> &'static str {
        match self {
            Self::Money => "AMOUNT",
            Self::TaxRate => "RATE",
        }
    }

    pub(super) fn help(self) -> &'static str {
        match self {
            Self::Money => {
                "On the command line, write the amount with a decimal point, such as `5.00`."
            }
            Self::TaxRate => "On the command line, write a percentage, such as `19%`.",
        }
    }

    /// Parses an amount or a tax rate into millionths. A whole number such as `5` means five millionths; `5.0` means
    /// five units.
    ///
    /// # Errors
    /// Fails if the text is not such a value, or is more precise than a millionth.
    pub(super) fn parse(self, text: &str) -> Result<i64> {
        if let Ok(millionths) = text.parse() {
            return Ok(millionths);
        }
        match self {
            Self::Money => parse_fixed_point(text, 6).with_context(|| {
                format!("`{text}` is not an amount; write one such as `5.00`, with at most 6 decimal places")
            }),
            Self::TaxRate => {
                let percent = text.strip_suffix('%').map(str::trim_end);
                percent.and_then(|percent| parse_fixed_point(percent, 4)).with_context(|| {
                    format!("`{text}` is not a tax rate; write a percentage such as `19%`, with at most 4 decimal places")
                })
            }
        }
    }

    /// Whether a person could mean a whole number as units or as percent, rather than as millionths.
    ///
    /// That is so for a price that would be less than a cent, and for another amount that would be less than 100 cents.
    /// A currency without cents, such as the yen, has larger numbers, so its unit takes the place of the cent.
    fn is_ambiguous(self, leaf: &LeafField<'_>, number: i64) -> bool {
        let coin = leaf
            .currency
            .map_or(CENT, Currency::micros_per_minor_unit)
            .max(CENT);
        let max = match self {
            Self::Money if leaf.field.name() == "unit_price" => coin - 1,
            Self::Money => 100 * coin - 1,
            Self::TaxRate => 100,
        };
        (1..=max).contains(&number.saturating_abs())
    }

    /// Returns the error message for an ambiguous whole number, with a spelling for each of its meanings.
    fn describe_ambiguity(self, number: i64) -> String {
        let millionths = self.format_as_input(number.into(), None);
        match self {
            Self::Money => format!(
                "{number} is ambiguous; write `\"{number}.00\"` for an amount in whole units, or `\"{millionths}\"` for millionths"
            ),
            Self::TaxRate => format!(
                "{number} is ambiguous; write `{number}%` for percent, or `{millionths}` for parts per million"
            ),
        }
    }

    /// Formats a value so that a command reads it back unchanged. Even an amount in yen thus has a decimal point.
    fn format_as_input(self, millionths: i128, currency: Option<Currency>) -> String {
        match self {
            Self::Money => format_fixed_point(millionths, 6, decimal_places(currency).max(1)),
            Self::TaxRate => format_percentage(millionths),
        }
    }
}

/// Whether a field belongs to a budget for money, rather than for bytes.
fn is_cost_budget(field: &FieldDescriptor, currency: Option<Currency>) -> bool {
    field.parent_message().full_name() == BUDGET && currency.is_some()
}

/// Multiplies a decimal number by ten to the power of `places`. Returns `None` unless the result is a whole number.
fn parse_fixed_point(text: &str, places: usize) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    let is_number = is_digits(whole.strip_prefix('-').unwrap_or(whole)) && is_digits(fraction);
    let fraction = fraction.trim_end_matches('0');
    (is_number && fraction.len() <= places).then_some(())?;
    format!("{whole}{fraction:0<places$}").parse().ok()
}

/// Divides by ten to the power of `places`, and shows at least `min_places` decimal places.
pub(super) fn format_fixed_point(number: i128, places: usize, min_places: usize) -> String {
    let digits = format!("{:0width$}", number.unsigned_abs(), width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    let (sign, fraction) = (
        if number < 0 { "-" } else { "" },
        fraction.trim_end_matches('0'),
    );
    let text = format!("{sign}{whole}.{fraction:0<min_places$}");
    text.trim_end_matches('.').to_owned()
}

/// Returns the decimal places of a currency, or two if it is unknown.
fn decimal_places(currency: Option<Currency>) -> usize {
    currency.map_or(2, Currency::decimal_places)
}

/// Formats an amount without rounding, and with at least the decimal places of its currency.
pub(super) fn format_amount(millionths: i128, currency: Option<Currency>) -> String {
    format_fixed_point(millionths, 6, decimal_places(currency))
}

/// Formats an estimate after its currency `code`, rounded to that currency's decimal places.
pub(super) fn format_estimate(millionths: i64, code: &str) -> String {
    let places = decimal_places(Currency::new(code).ok());
    let step: i128 = std::iter::repeat_n(10_i128, 6 - places).product();
    let rounded = (i128::from(millionths) + step / 2) / step;
    format!("{code} {}", format_fixed_point(rounded, places, places))
}

pub(super) fn format_percentage(millionths: i128) -> String {
    format!("{}%", format_fixed_point(millionths, 4, 0))
}

/// Returns a JSON string or number as text. A float loses its trailing zeros, so `5.00` becomes `5`.
fn scalar_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) if number.is_f64() => number.as_f64().map(|it| it.to_string()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

/// Converts `value` to millionths if its field, `leaf`, is an amount of money or a tax rate. Other values stay as they
/// are.
///
/// # Errors
/// Fails if the value is invalid or ambiguous.
pub(super) fn convert_to_millionths(leaf: &LeafField<'_>, value: &mut Value) -> Result<()> {
    let (Some(unit), Some(text)) = (BillingValueKind::for_leaf(leaf), scalar_text(value)) else {
        return Ok(());
    };
    // The server checks overrides.
    if *leaf.kind == Kind::String && !text.contains('.') {
        return Ok(());
    }
    let millionths = unit.parse(&text)?;
    // Programs write whole numbers of millionths as `5.0`, and people write amounts as `5.00`.
    if unit == BillingValueKind::Money && value.is_f64() && !text.contains('.') {
        ensure!(
            !(1..=MAX_AMOUNT / UNIT).contains(&millionths.saturating_abs()),
            "without quotes, {}",
            unit.describe_ambiguity(millionths)
        );
    }
    if millionths < 0 && *leaf.kind != Kind::Int64 {
        bail!("`{text}` must not be negative");
    }
    *value = millionths.to_string().into();
    Ok(())
}

/// Returns the kind and the number of a value that is an amount or a tax rate, written as a whole number.
fn whole_number(leaf: &LeafField<'_>, value: &Value) -> Option<(BillingValueKind, i64)> {
    let unit = BillingValueKind::for_leaf(leaf)?;
    Some((unit, scalar_text(value)?.parse().ok()?))
}

/// Checks the amounts and tax rates in a document that a person may have written.
///
/// # Errors
/// Fails if one is a whole number that could mean millionths as well as units or percent.
pub(super) fn reject_ambiguous_numbers(
    message: &MessageDescriptor,
    document: &Value,
) -> Result<()> {
    text::for_each_leaf(
        message,
        &mut document.clone(),
        &mut |leaf, value| match whole_number(leaf, value) {
            Some((unit, number)) if unit.is_ambiguous(leaf, number) => {
                bail!("`{}`: {}", leaf.name, unit.describe_ambiguity(number))
            }
            _ => Ok(()),
        },
    )
}

/// Rewrites the millionths in a document as decimals and percentages, which are never ambiguous.
pub(super) fn convert_to_decimals(message: &MessageDescriptor, document: &mut Value) {
    let _infallible = text::for_each_leaf(message, document, &mut |leaf, value| {
        if let Some((unit, number)) = whole_number(leaf, value)
            && !value.is_f64()
        {
            *value = unit.format_as_input(number.into(), leaf.currency).into();
        }
        Ok(())
    });
}

/// Formats a tax rate, or an amount without its currency. Returns `None` for other values.
pub(super) fn format_value(
    field: &FieldDescriptor,
    value: &Reflected,
    currency: Option<Currency>,
) -> Option<String> {
    match BillingValueKind::for_field(field)? {
        BillingValueKind::Money => {
            let signed = value.as_i64().map(i128::from);
            let millionths = signed.or_else(|| value.as_u64().map(i128::from))?;
            Some(format_amount(millionths, currency))
        }
        BillingValueKind::TaxRate => Some(format_percentage(value.as_u32()?.into())),
    }
}

/// Returns the currency of a message's amounts, if the message names it.
pub(super) fn currency_of(message: &DynamicMessage) -> Option<Currency> {
    let named = |name| Currency::new(message.get_field_by_name(name)?.as_str()?).ok();
    let own = named("currency").or_else(|| named("of"));
    own.or_else(|| currency_of(&get_nested_message(message, "grant")?))
}

/// Like [`currency_of`], for the `fields` of a message in JSON.
pub(super) fn currency_in(fields: &Map<String, Value>) -> Option<Currency> {
    let named = |name: &str| Currency::new(fields.get(name)?.as_str()?).ok();
    let own = named("currency").or_else(|| named("of"));
    own.or_else(|| currency_in(fields.get("grant")?.as_object()?))
}

/// Formats a field that is an amount of money, such as `EUR 5.95`. Returns `None` for other fields.
pub(super) fn format_with_currency(
    message: &DynamicMessage,
    field: &FieldDescriptor,
    currency: Option<Currency>,
) -> Option<String> {
    let is_budget = is_cost_budget(field, currency);
    let millionths = match *message.get_field(field) {
        Reflected::I64(number)
            if BillingValueKind::for_field(field) == Some(BillingValueKind::Money) =>
        {
            i128::from(number)
        }
        Reflected::U64(number) if is_budget => i128::from(number),
        _ => return None,
    };
    Some(match currency {
        _ if field.supports_presence() && !message.has_field(field) => String::new(),
        Some(currency) => format!("{currency} {}", format_amount(millionths, Some(currency))),
        None => format_amount(millionths, None),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn request(name: &str) -> MessageDescriptor {
        let pool = prost_reflect::DescriptorPool::decode(takt_wire::DESCRIPTORS).unwrap();
        let found = pool.get_message_by_name(&format!("takt.admin.v1.{name}"));
        found.unwrap()
    }

    #[test]
    fn amounts_and_percentages_are_read_exactly() {
        for (unit, text, millionths) in [
            (BillingValueKind::Money, "5", Some(5)),
            (BillingValueKind::Money, "5.00", Some(5_000_000)),
            (BillingValueKind::Money, "-0.07", Some(-70_000)),
            (BillingValueKind::Money, "0.0000010", Some(1)),
            (
                BillingValueKind::Money,
                "999999999.999999",
                Some(999_999_999_999_999),
            ),
            (BillingValueKind::Money, "0.0000001", None),
            (BillingValueKind::Money, "99999999999999999999", None),
            (BillingValueKind::Money, "5,00", None),
            (BillingValueKind::Money, "5.", None),
            (BillingValueKind::Money, "", None),
            (BillingValueKind::Money, "5%", None),
            (BillingValueKind::TaxRate, "19", Some(19)),
            (BillingValueKind::TaxRate, "19%", Some(190_000)),
            (BillingValueKind::TaxRate, "8.875 %", Some(88_750)),
            (BillingValueKind::TaxRate, "0.19", None),
        ] {
            assert_eq!(unit.parse(text).ok(), millionths, "{text}");
        }
    }

    #[test]
    fn what_is_shown_reads_back_as_the_same_value() {
        let amounts = [0, 5, -70_000, 5_950_000, 500_000_000];
        let shown = amounts.map(|it: i64| format_amount(it.into(), None));
        assert_eq!(shown, ["0.00", "0.000005", "-0.07", "5.95", "500.00"]);
        assert_eq!(
            shown.map(|it| BillingValueKind::Money.parse(&it).unwrap()),
            amounts
        );
        assert_eq!(
            [0, 88_750, 100_000].map(format_percentage),
            ["0%", "8.875%", "10%"]
        );
    }

    #[test]
    fn an_estimate_is_rounded_to_the_digits_of_its_currency() {
        assert_eq!(
            ["JPY", "EUR", "KWD"].map(|code| format_estimate(10_504_600, code)),
            ["JPY 11", "EUR 10.50", "KWD 10.505"]
        );
    }

    #[test]
    fn only_whole_numbers_that_could_mean_either_are_rejected() {
        let card = |currency: &str, minimum: i64, price: i64| {
            let prices = json!({ "a": { "tiers": [{ "unitPrice": price }] } });
            let list = json!({ "minimum": minimum, "prices": prices });
            let card = json!({ "currency": currency, "list": list });
            reject_ambiguous_numbers(&request("UpdateRateCardRequest"), &card).is_ok()
        };
        assert!(card("EUR", 0, 0) && card("EUR", 1_000_000, 10_000));
        assert!(!card("EUR", 999_999, 0) && !card("EUR", -5, 0) && !card("EUR", 0, 9_999));
        assert!(card("JPY", 100_000_000, 1_000_000));
        assert!(!card("JPY", 5_000_000, 0) && !card("JPY", 0, 15_000));

        let tax = |rate: Value| {
            let terms = json!({ "terms": { "tax_ppm": rate } });
            reject_ambiguous_numbers(&request("SetTermsRequest"), &terms).is_ok()
        };
        assert!(tax(json!(0)) && tax(json!(190_000)) && tax(json!("0.0019%")));
        assert!(!tax(json!(19)) && !tax(json!("100")));
    }

    #[test]
    fn a_number_in_a_file_never_changes_its_meaning() {
        let commitment = request("CreateCommitmentRequest");
        let read = |amount: Value| {
            let mut document = json!({ "amount": amount });
            text::expand_shorthands(&commitment, &mut document).map(|()| document["amount"].take())
        };
        assert_eq!(read(json!(5)).unwrap(), "5");
        assert_eq!(read(json!(5.95)).unwrap(), "5950000");
        assert_eq!(read(json!(5_950_000_000.0)).unwrap(), "5950000000");
        assert!(read(json!(5_950_000.0)).is_err());
        assert_eq!(read(json!("5.00")).unwrap(), "5000000");
        let error = format!("{:#}", read(json!(5.0)).unwrap_err());
        assert!(error.contains("write `\"5.00\"` for an amount"), "{error}");
    }
}
