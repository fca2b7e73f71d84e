//! Amounts of money and tax rates as text. The API counts both in millionths; people read and write `5.95` and `19%`.

use anyhow::{Context as _, Result, ensure};
use takt_domain::ledger::Currency;
use takt_model::format_fixed_point;

/// Name of the only override whose value is an amount of money.
pub(crate) const BUDGET_OVERRIDE: &str = "budget.amount";
/// Millionths in a currency unit.
pub(crate) const UNIT: i64 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BillingValueKind {
    Money,
    TaxRate,
}

impl BillingValueKind {
    pub(crate) fn placeholder(self) -> &'static str {
        match self {
            Self::Money => "AMOUNT",
            Self::TaxRate => "RATE",
        }
    }

    pub(crate) fn help(self) -> &'static str {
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
    pub(crate) fn parse(self, text: &str) -> Result<i64> {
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

    /// Checks that a person cannot mean the whole number in `text` as units or as percent, rather than as millionths.
    /// Accepts all other text.
    ///
    /// # Errors
    /// Fails for every amount except 0, and for a tax rate from 1 to 100.
    pub(crate) fn check_unambiguous(self, text: &str) -> Result<()> {
        let Ok(number) = text.parse::<i64>() else {
            return Ok(());
        };
        let is_ambiguous = match self {
            Self::Money => number != 0,
            Self::TaxRate => (1..=100).contains(&number.saturating_abs()),
        };
        ensure!(!is_ambiguous, self.describe_ambiguity(number));
        Ok(())
    }

    /// Returns the error message for an ambiguous whole number, with a spelling for each of its meanings.
    pub(crate) fn describe_ambiguity(self, number: i64) -> String {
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
    pub(crate) fn format_as_input(self, millionths: i128, currency: Option<Currency>) -> String {
        match self {
            Self::Money => format_fixed_point(millionths, 6, decimal_places(currency).max(1)),
            Self::TaxRate => format_percentage(millionths),
        }
    }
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

/// Returns the decimal places of a currency, or two if it is unknown.
pub(crate) fn decimal_places(currency: Option<Currency>) -> usize {
    currency.map_or(2, Currency::decimal_places)
}

pub(crate) fn format_percentage(millionths: i128) -> String {
    format!("{}%", format_fixed_point(millionths, 4, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
