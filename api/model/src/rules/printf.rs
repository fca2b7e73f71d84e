//! The format strings of `printf` in alert templates. The output is the same as in Go.

use crate::format_float;

/// Maximum width and precision of a verb.
const MAX_WIDTH: usize = 100;
/// The precision of `%e` and `%f` if none is given.
const DEFAULT_PRECISION: usize = 6;

/// The reason why a call of `printf` is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PrintfError {
    #[error(
        "`{0}` is not supported: use `%f`, `%e`, `%g`, `%d`, `%s`, `%q`, `%t` or `%v` with a width and precision of at most {MAX_WIDTH}, or `%%` for a percent sign"
    )]
    Verb(String),
    #[error(
        "`%{0}` cannot format `$value`, which is a float: use `%f`, or `%.0f` for a whole number"
    )]
    Number(char),
    #[error("`%{letter}` cannot format {argument}: use `%{replacement}`")]
    Type {
        letter: char,
        argument: &'static str,
        replacement: &'static str,
    },
    #[error("the format must have one verb for each argument")]
    ArgumentCount,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FormatPart {
    Text(String),
    Verb(Verb),
}

/// A placeholder with its options, such as `%+8.2f`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Verb {
    letter: char,
    /// Any of `+`, `-`, `0` and a space.
    flags: String,
    width: usize,
    precision: Option<usize>,
}

/// Splits a format string into text and verbs.
pub(super) fn parse_format(mut format: &str) -> Result<Vec<FormatPart>, PrintfError> {
    let mut parts = Vec::new();
    while let Some((text, rest)) = format.split_once('%') {
        parts.push(FormatPart::Text(text.to_owned()));

        let mut after = rest
            .trim_start_matches(|c: char| c.is_ascii_digit() || "+-#. ".contains(c))
            .chars();
        let options = &rest[..rest.len() - after.as_str().len()];
        let part = match after.next() {
            Some('%') => Some(FormatPart::Text("%".to_owned())),
            Some(letter) => Verb::parse(options, letter).map(FormatPart::Verb),
            None => None,
        };
        format = after.as_str();
        let written = &rest[..rest.len() - format.len()];
        parts.push(part.ok_or_else(|| PrintfError::Verb(format!("%{written}")))?);
    }
    parts.push(FormatPart::Text(format.to_owned()));
    Ok(parts)
}

impl Verb {
    /// Parses the flags, width and precision in `options`.
    fn parse(options: &str, letter: char) -> Option<Self> {
        let parse_size = |digits: &str| match digits {
            "" => Some(0),
            _ if digits.starts_with('+') => None,
            _ => digits
                .parse::<usize>()
                .ok()
                .filter(|size| *size <= MAX_WIDTH),
        };
        let sizes = options.trim_start_matches(['+', '-', '0', ' ']);
        let (width, precision) = match sizes.split_once('.') {
            Some((width, precision)) => (width, Some(parse_size(precision)?)),
            None => (sizes, None),
        };
        "dfFeEgGqstv".contains(letter).then_some(Self {
            letter,
            flags: options[..options.len() - sizes.len()].to_owned(),
            width: parse_size(width)?,
            precision,
        })
    }

    /// Fails unless the verb can format a float.
    pub(super) fn check_number(&self) -> Result<(), PrintfError> {
        match self.letter {
            'd' | 'q' | 's' | 't' => Err(PrintfError::Number(self.letter)),
            _ => Ok(()),
        }
    }

    /// Fails unless the verb is one of `letters`, which are those that can format `argument`.
    pub(super) fn check(
        &self,
        letters: &'static str,
        argument: &'static str,
    ) -> Result<(), PrintfError> {
        match letters.contains(self.letter) {
            true => Ok(()),
            false => Err(PrintfError::Type {
                letter: self.letter,
                argument,
                replacement: &letters[..1],
            }),
        }
    }

    pub(super) fn format_bool(&self, value: bool) -> String {
        self.pad("", &value.to_string(), true)
    }

    pub(super) fn format_integer(&self, value: i64) -> String {
        let min_digits = self.precision.unwrap_or(1);
        if value == 0 && min_digits == 0 {
            return " ".repeat(self.width);
        }
        let digits = format!("{:0min_digits$}", value.unsigned_abs());
        self.pad(self.sign(value < 0), &digits, self.precision.is_none())
    }

    pub(super) fn format_number(&self, value: f64) -> String {
        let magnitude = value.abs();
        let precision = self.precision.unwrap_or(DEFAULT_PRECISION);
        let mut digits = match self.letter {
            _ if value.is_nan() => "NaN".to_owned(),
            _ if value.is_infinite() => "Inf".to_owned(),
            'f' | 'F' => format!("{magnitude:.precision$}"),
            'e' | 'E' => {
                let (mantissa, exponent) = to_scientific(magnitude, Some(precision));
                format!("{mantissa}e{exponent:+03}")
            }
            _ => format_general(magnitude, self.precision),
        };
        if self.letter.is_ascii_uppercase() {
            digits = digits.replace('e', "E");
        }

        let sign = match self.sign(value.is_sign_negative() && !value.is_nan()) {
            "" if value.is_infinite() => "+",
            sign => sign,
        };
        self.pad(sign, &digits, value.is_finite())
    }

    pub(super) fn format_text(&self, text: &str) -> String {
        let length = self.precision.unwrap_or(usize::MAX);
        let text: String = text.chars().take(length).collect();
        match self.letter {
            'q' => self.pad("", &quote(&text), true),
            _ => self.pad("", &text, true),
        }
    }

    fn sign(&self, is_negative: bool) -> &'static str {
        if is_negative {
            "-"
        } else if self.flags.contains('+') && self.letter != 'v' {
            "+"
        } else if self.flags.contains(' ') {
            " "
        } else {
            ""
        }
    }

    fn pad(&self, sign: &str, text: &str, allows_zeros: bool) -> String {
        let missing = self.width.saturating_sub(sign.len() + text.chars().count());
        if self.flags.contains('-') {
            format!("{sign}{text}{}", " ".repeat(missing))
        } else if self.flags.contains('0') && allows_zeros {
            format!("{sign}{}{text}", "0".repeat(missing))
        } else {
            format!("{}{sign}{text}", " ".repeat(missing))
        }
    }
}

/// Returns `text` as a string literal of Go, in which control characters and unusual spaces are
/// escaped.
fn quote(text: &str) -> String {
    let escaped = text.chars().map(|c| match c {
        '"' | '\\' | '\n' | '\r' | '\t' => c.escape_default().to_string(),
        '\x07' => r"\a".to_owned(),
        '\x08' => r"\b".to_owned(),
        '\x0b' => r"\v".to_owned(),
        '\x0c' => r"\f".to_owned(),
        _ if c.is_ascii_control() => format!(r"\x{:02x}", u32::from(c)),
        _ if c.is_control() || (c.is_whitespace() && c != ' ') => {
            format!(r"\u{:04x}", u32::from(c))
        }
        _ => c.to_string(),
    });
    format!("\"{}\"", String::from_iter(escaped))
}

/// Formats a number like `%g`: with at most `digits` significant digits, or with as many as are
/// needed to identify it. Very large and very small numbers get an exponent.
pub(super) fn format_general(value: f64, digits: Option<usize>) -> String {
    if !value.is_finite() {
        return format_float(value);
    }
    let digits = digits.map(|digits| digits.max(1));
    let (mantissa, exponent) = to_scientific(value, digits.map(|digits| digits - 1));
    let limit = digits.unwrap_or(DEFAULT_PRECISION).cast_signed();
    if exponent < -4 || exponent >= limit {
        return format!("{}e{exponent:+03}", trim_fraction(&mantissa));
    }
    if digits.is_none() {
        return value.to_string();
    }
    let decimals = (limit - 1 - exponent).unsigned_abs();
    trim_fraction(&format!("{value:.decimals$}")).to_owned()
}

/// Returns the mantissa and the decimal exponent of a finite number.
fn to_scientific(value: f64, decimals: Option<usize>) -> (String, isize) {
    let text = match decimals {
        Some(decimals) => format!("{value:.decimals$e}"),
        None => format!("{value:e}"),
    };
    let (mantissa, exponent) = text
        .split_once('e')
        .expect("a finite number has an exponent");
    let exponent = exponent.parse().expect("an exponent is an integer");
    (mantissa.to_owned(), exponent)
}

/// Removes the trailing zeros after a decimal point, and then the point if no digit follows it.
pub(super) fn trim_fraction(number: &str) -> &str {
    match number.contains('.') {
        true => number.trim_end_matches('0').trim_end_matches('.'),
        false => number,
    }
}
