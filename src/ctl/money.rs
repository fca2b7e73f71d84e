//! Converts the amounts of money and the tax rates in requests and responses, which the API counts in millionths.

use anyhow::{Result, anyhow, bail, ensure};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value as Reflected};
use serde_json::{Map, Value};
use takt_control_wire::billing_units::{BillingUnit, unit_of};
use takt_domain::ledger::{Currency, MAX_AMOUNT};
use takt_model::format_fixed_point;

use super::show::message_to_json;
use super::text::{self, LeafField};
use crate::input::amount::{
    BUDGET_OVERRIDE, BillingValueKind, UNIT, decimal_places, format_percentage,
};

/// Returns the kind of a field's values if the protos mark them as money or as a tax rate. `currency` is the one that
/// the field's message names.
pub(super) fn kind_of_field(
    field: &FieldDescriptor,
    currency: Option<Currency>,
) -> Option<BillingValueKind> {
    match unit_of(field.full_name())? {
        BillingUnit::Amount | BillingUnit::Price => Some(BillingValueKind::Money),
        BillingUnit::AmountOrBytes => currency.and(Some(BillingValueKind::Money)),
        BillingUnit::TaxRate => Some(BillingValueKind::TaxRate),
        BillingUnit::Unspecified => None,
    }
}

fn kind_of_leaf(leaf: &LeafField<'_>) -> Option<BillingValueKind> {
    if leaf.name == BUDGET_OVERRIDE && text::is_overrides_map(leaf.field) {
        return Some(BillingValueKind::Money);
    }
    kind_of_field(leaf.field, leaf.currency)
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
    let (Some(unit), Some(text)) = (kind_of_leaf(leaf), scalar_text(value)) else {
        return Ok(());
    };
    // The server checks overrides.
    if *leaf.kind == Kind::String && !text.contains('.') {
        return Ok(());
    }
    let millionths = unit.parse(&text)?;
    // Programs write whole numbers of millionths as `5.0`, and people write amounts as `5.00`.
    if unit != BillingValueKind::TaxRate && value.is_f64() && !text.contains('.') {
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

/// Checks the amounts and tax rates in a document that a person may have written.
///
/// # Errors
/// Fails if one is a whole number that could mean millionths as well as units or percent.
pub(super) fn reject_ambiguous_numbers(
    message: &MessageDescriptor,
    document: &Value,
) -> Result<()> {
    text::for_each_leaf(message, &mut document.clone(), &mut |leaf, value| {
        let (Some(unit), Some(text)) = (kind_of_leaf(leaf), scalar_text(value)) else {
            return Ok(());
        };
        unit.check_unambiguous(&text)
            .map_err(|error| anyhow!("`{}`: {error}", leaf.name))
    })
}

/// Rewrites the millionths in a document as decimals and percentages, which are never ambiguous.
pub(super) fn convert_to_decimals(message: &MessageDescriptor, document: &mut Value) {
    let _infallible = text::for_each_leaf(message, document, &mut |leaf, value| {
        if let Some(unit) = kind_of_leaf(leaf)
            && let Some(number) = scalar_text(value).and_then(|text| text.parse::<i64>().ok())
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
    match kind_of_field(field, currency)? {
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
    currency_in(message_to_json(message).ok()?.as_object()?)
}

/// Returns the currency that the `fields` of a message in JSON name.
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
    kind_of_field(field, currency)?;
    let millionths = match *message.get_field(field) {
        Reflected::I64(number) => i128::from(number),
        Reflected::U64(number) => i128::from(number),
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
        let pool = prost_reflect::DescriptorPool::decode(takt_control_wire::DESCRIPTORS).unwrap();
        let found = pool.get_message_by_name(&format!("takt.admin.v1.{name}"));
        found.unwrap()
    }

    #[test]
    fn every_signed_number_of_the_billing_api_is_marked_as_money() {
        let pool = prost_reflect::DescriptorPool::decode(takt_control_wire::DESCRIPTORS).unwrap();
        let messages = pool.all_messages().filter(|message| {
            let file = message.parent_file();
            let ends = ["/ledger.proto", "/costs.proto"];
            !message.is_map_entry() && ends.iter().any(|end| file.name().ends_with(end))
        });
        let signed: Vec<_> = messages
            .flat_map(|message| Vec::from_iter(message.fields()))
            .filter(|field| text::value_kind(field) == Kind::Int64)
            .collect();

        assert!(!signed.is_empty());
        for field in signed {
            let name = field.full_name();
            assert!(unit_of(name).is_some(), "`{name}` needs a `billing_unit`");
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
        let card = |minimum: i64, price: i64| {
            let prices = json!({ "a": { "tiers": [{ "unitPrice": price }] } });
            let card = json!({ "list": { "minimum": minimum, "prices": prices } });
            reject_ambiguous_numbers(&request("UpdateRateCardRequest"), &card).is_ok()
        };
        assert!(card(0, 0));
        for number in [1, -5, 10_000, 1_000_000, 2_000_000_000] {
            assert!(!card(number, 0) && !card(0, number), "{number}");
        }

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
