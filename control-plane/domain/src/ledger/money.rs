//! Money, as whole numbers of micro-units (millionths of a currency unit). The ledger uses no floating point.
//!
//! A price may be finer than the smallest payable amount, such as a cent. An amount owed is always a multiple of the
//! smallest payable amount.

use std::str::FromStr;

use derive_more::Display;
use takt_model::debug_with_name;

/// Upper limit of any amount, price or minimum charge: one billion currency units, expressed in millionths. Thousands
/// of such amounts can be summed without overflowing an `i64`.
pub const MAX_AMOUNT: i64 = 1_000_000_000_000_000;

/// A currency code of three capital letters, as in ISO 4217.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
#[display("{}", self.as_str())]
pub struct Currency([u8; 3]);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a currency code; use three capital letters, such as `EUR`")]
pub struct CurrencyError(String);

impl Currency {
    /// Parses a currency code, such as `EUR`.
    ///
    /// # Errors
    /// Fails if the text is not three capital letters.
    pub fn new(text: &str) -> Result<Self, CurrencyError> {
        match <[u8; 3]>::try_from(text.as_bytes()) {
            Ok(code) if code.iter().all(u8::is_ascii_uppercase) => Ok(Self(code)),
            Ok(_) | Err(_) => Err(CurrencyError(text.chars().take(16).collect())),
        }
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }

    /// Returns the smallest payable amount in micro-units, such as a cent or a yen. It follows ISO 4217, where most
    /// currencies have two decimals. Codes that are not money, such as the test code `XTS`, are not rounded.
    #[must_use]
    pub fn micros_per_minor_unit(self) -> i64 {
        match &self.0 {
            b"BIF" | b"CLP" | b"DJF" | b"GNF" | b"ISK" | b"JPY" | b"KMF" | b"KRW" | b"PYG"
            | b"RWF" | b"UGX" | b"UYI" | b"VND" | b"VUV" | b"XAF" | b"XOF" | b"XPF" => 1_000_000,
            b"BHD" | b"IQD" | b"JOD" | b"KWD" | b"LYD" | b"OMR" | b"TND" => 1_000,
            b"CLF" | b"UYW" => 100,
            b"XAG" | b"XAU" | b"XBA" | b"XBB" | b"XBC" | b"XBD" | b"XDR" | b"XPD" | b"XPT"
            | b"XSU" | b"XTS" | b"XUA" | b"XXX" => 1,
            _ => 10_000,
        }
    }

    /// Returns the number of decimal places with which amounts are shown. Codes that are not money have two.
    #[must_use]
    pub fn decimal_places(self) -> usize {
        match self.micros_per_minor_unit() {
            1 => 2,
            micros => 6 - micros.ilog10() as usize,
        }
    }

    pub(super) fn bytes(self) -> [u8; 3] {
        self.0
    }
}

impl FromStr for Currency {
    type Err = CurrencyError;
    fn from_str(text: &str) -> Result<Self, CurrencyError> {
        Self::new(text)
    }
}

debug_with_name!(Currency);

/// A fraction from 0 to 1, used for prorating by time and for tax rates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ratio {
    part: u64,
    whole: u64,
}

impl Ratio {
    pub const ALL: Self = Self { part: 1, whole: 1 };

    /// Returns the fraction `part / whole`, capped at 1.
    #[must_use]
    pub fn new(part: u64, whole: u64) -> Self {
        let whole = whole.max(1);
        Self {
            part: part.min(whole),
            whole,
        }
    }

    /// Returns this fraction of a non-negative `amount`, rounded to a multiple of `smallest`, the smallest payable
    /// amount, such as a cent.
    #[must_use]
    pub fn scale_amount(self, amount: i64, smallest: i64) -> i64 {
        let exact = u128::from(amount.max(0).unsigned_abs()) * u128::from(self.part);
        let smallest = u128::from(smallest.unsigned_abs());
        let count = div_round_half_up(exact, u128::from(self.whole) * smallest);
        i64::try_from(count * smallest).unwrap_or(i64::MAX)
    }

    /// Returns this fraction of a quantity, rounded down.
    #[must_use]
    pub fn scale_quantity(self, quantity: u64) -> u64 {
        let exact = u128::from(quantity) * u128::from(self.part) / u128::from(self.whole);
        u64::try_from(exact).unwrap_or(u64::MAX)
    }
}

/// Divides each of `parts` by `unit`, and rounds the results so that their sum equals the exact sum rounded half up.
///
/// This is the largest remainder method. Each result is rounded down, and then the results with the largest remainders
/// get 1 more. On a tie, the earlier part gets it.
pub(super) fn divide_preserving_sum(parts: &[u128], unit: u128) -> Vec<u128> {
    let mut whole: Vec<u128> = parts.iter().map(|part| part / unit).collect();
    let missing = div_round_half_up(parts.iter().sum(), unit) - whole.iter().sum::<u128>();
    let mut order: Vec<usize> = (0..parts.len()).collect();
    order.sort_by_key(|at| std::cmp::Reverse(parts[*at] % unit));
    // `missing` is at most the number of parts.
    let missing = usize::try_from(missing).unwrap_or(usize::MAX);
    for at in order.into_iter().take(missing) {
        whole[at] += 1;
    }
    whole
}

/// Divides and rounds half up, which is the ledger's rounding rule. `denominator` must not be zero.
pub(super) fn div_round_half_up(numerator: u128, denominator: u128) -> u128 {
    let (whole, rest) = (numerator / denominator, numerator % denominator);
    // `rest * 2` could overflow, `denominator - rest` cannot.
    if rest >= denominator - rest {
        whole + 1
    } else {
        whole
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_currency_is_three_capital_letters() {
        assert_eq!(Currency::new("EUR").unwrap().to_string(), "EUR");
        for wrong in ["", "eur", "EURO", "E1R", "€"] {
            assert!(Currency::new(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn halves_are_rounded_up() {
        for (numerator, denominator, rounded) in
            [(0, 3, 0), (1, 3, 0), (1, 2, 1), (5, 3, 2), (7, 2, 4)]
        {
            assert_eq!(
                div_round_half_up(numerator, denominator),
                rounded,
                "{numerator}/{denominator}"
            );
        }
        assert_eq!(div_round_half_up(u128::MAX, u128::MAX), 1);
    }

    #[test]
    fn a_share_is_at_most_all() {
        assert_eq!(Ratio::new(5, 3).scale_amount(100, 1), 100);
        assert_eq!(Ratio::new(1, 3).scale_amount(100, 1), 33);
        assert_eq!(Ratio::new(2, 3).scale_amount(100, 1), 67);
        assert_eq!(Ratio::new(2, 3).scale_quantity(100), 66);
        assert_eq!(Ratio::new(0, 0).scale_amount(100, 1), 0);
    }

    #[test]
    fn what_is_owed_can_be_paid() {
        let third = |currency: &str| {
            let smallest = Currency::new(currency).unwrap().micros_per_minor_unit();
            Ratio::new(1, 3).scale_amount(10_000_000, smallest)
        };
        assert_eq!(third("EUR"), 3_330_000);
        assert_eq!(third("JPY"), 3_000_000);
        assert_eq!(third("KWD"), 3_333_000);
        assert_eq!(third("XTS"), 3_333_333);
        // The result is rounded only once. Rounding to the nearest micro-unit first would give one cent.
        assert_eq!(Ratio::new(1, 3).scale_amount(14_999, 10_000), 0);
    }

    #[test]
    fn parts_sum_to_the_whole() {
        assert_eq!(divide_preserving_sum(&[1, 1, 1], 3), [1, 0, 0]);
        assert_eq!(divide_preserving_sum(&[5, 9, 6], 10), [0, 1, 1]);
        assert_eq!(divide_preserving_sum(&[], 10), [0; 0]);
    }
}
