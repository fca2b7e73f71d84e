//! Recognises the status and error codes in a message, which tell failures apart.
//!
//! Any other number may be an ID or a secret, so a number counts only where its context shows that
//! it is a code.

/// Words that are followed by a code.
const CODE_KEYS: &str = "errcode errno error_code errorcode exit_code exitcode hresult http \
    http_status response_code responsecode sqlcode sqlstate status status_code statuscode winerror";
/// The words before `code` that make it an error's code, unlike those in `zip code`.
const CODE_QUALIFIERS: &str =
    "close error exit failed grpc http reason response result return sql status vendor with";
/// Words that are followed by an HTTP status or by a quantity.
const RESPONSE_KEYS: &str = "got received responded response returned with";
/// The letters with which the codes of some products start, as in `ORA-00942` and `E11000`.
const CODE_PREFIXES: &str = "AADSTS E ERR IDX ORA P PLS SQL TNS";
/// The first words of HTTP's reason phrases, and of those that Python's `requests` writes.
const REASONS: &str = "Bad Client Conflict Forbidden Gateway Gone Internal Method Not Payload \
    Payment Precondition Request Server Service Too Unauthorized Unprocessable Unsupported";
const MAX_CODE_DIGITS: usize = 5;

/// Whether the word at `position` has a code, and no other value.
pub(super) fn has_code(words: &[&str], position: usize) -> bool {
    let word = words[position];
    if !word.is_ascii() || word.contains(['@', '/']) {
        return false;
    }
    let mut own_terms = terms(word);
    let Some(value) = own_terms.next_back().filter(|it| has_digit(it)) else {
        return false;
    };
    if own_terms.clone().any(has_digit) {
        return false;
    }

    let earlier = words[..position].iter().flat_map(|it| terms(it));
    let mut keys = earlier.chain(own_terms).rev();
    let key = keys.next().unwrap_or_default();
    let next = words.get(position + 1).copied().unwrap_or_default();
    // In `error: 404 rows are missing`, the number is a quantity.
    let is_quantity = word.ends_with(value) && next.starts_with(char::is_lowercase);

    let follows_key = is_in(CODE_KEYS, key)
        || (is_in("code", key) && keys.next().is_none_or(|it| is_in(CODE_QUALIFIERS, it)))
        || (is_in("error", key) && !is_quantity);
    if follows_key && (is_number(value) || is_sql_state(value) || is_hresult(value)) {
        return true;
    }
    if is_http_error(value) {
        let reason = terms(next).next().unwrap_or_default();
        let is_announced = key.is_empty() || is_in(RESPONSE_KEYS, key) || key.starts_with("HTTP/");
        let has_reason = REASONS.split_ascii_whitespace().any(|it| it == reason);
        if has_reason || (is_announced && !is_quantity) {
            return true;
        }
    }

    // Python's database drivers report `(1213, 'Deadlock found')`.
    let starts_tuple = position == 0 && word.starts_with('(') && word.ends_with(',');
    let starts_clause = position == 0 || words[position - 1].ends_with(':');
    (starts_tuple && is_number(value) && next.starts_with(super::VALUE))
        || ((starts_clause || follows_key) && is_product_code(value))
}

/// Splits a word at punctuation that cannot be part of a key or a number.
fn terms(word: &str) -> impl DoubleEndedIterator<Item = &str> + Clone {
    let is_separator = |it: char| !it.is_alphanumeric() && !matches!(it, '_' | '-' | '.' | '/');
    let terms = word.split(is_separator).map(|it| it.trim_end_matches('.'));
    terms.filter(|it| !it.is_empty())
}

fn is_in(list: &str, term: &str) -> bool {
    let mut entries = list.split_ascii_whitespace();
    entries.any(|it| it.eq_ignore_ascii_case(term))
}

fn has_digit(text: &str) -> bool {
    text.contains(|it: char| it.is_ascii_digit())
}

fn is_number(value: &str) -> bool {
    let digits = value.strip_prefix('-').unwrap_or(value);
    (1..=MAX_CODE_DIGITS).contains(&digits.len()) && digits.bytes().all(|it| it.is_ascii_digit())
}

fn is_http_error(value: &str) -> bool {
    matches!(value.parse(), Ok(400..=431_u16 | 451 | 499..=511))
}

fn is_sql_state(value: &str) -> bool {
    let is_allowed = |it: u8| it.is_ascii_digit() || it.is_ascii_uppercase();
    value.len() == 5 && value.bytes().all(is_allowed)
}

fn is_hresult(value: &str) -> bool {
    let digits = value.strip_prefix("0x8");
    digits.is_some_and(|it| it.len() == 7 && it.bytes().all(|it| it.is_ascii_hexdigit()))
}

fn is_product_code(value: &str) -> bool {
    let number = value.trim_start_matches(|it: char| it.is_ascii_uppercase());
    let prefix = &value[..value.len() - number.len()];
    is_in(CODE_PREFIXES, prefix) && number.len() >= 3 && is_number(number)
}
