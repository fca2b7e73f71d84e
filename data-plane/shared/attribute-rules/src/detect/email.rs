//! Recognises e-mail addresses.
//!
//! Most at signs in spans belong to something else: versions, object hashes, image names, Git
//! remotes and the users of URLs.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::ops::Range;

use super::{
    first_bytes, is_one_of, last_bytes, prefix_while, strip_leading_word, strip_trailing_word,
    suffix_while,
};
use crate::unescape::Unescaped;

/// Extensions of files and systemd units. None of them is a top-level domain for e-mail.
const FILE_EXTENSIONS: &str = "avif bmp bundle cjs class css csv dart dll exe gif go gz hbc htm \
    html ico jar java jpeg jpg js jsbundle json jsx kt lock log map mjs patch pdf php png rb scope \
    service slice socket svg swift tar tgz timer toml ts tsx txt vue wasm webp xml yaml yml";
const COMMON_TOP_LEVEL_DOMAINS: &str = "com edu gov info net org";
/// Users of servers that stand for no person.
const SERVICE_ACCOUNTS: &str = "ansible azureuser backup centos debian deploy deployer ec2-user git \
    gitea gitlab hg jenkins postgres root rsync svn ubuntu vagrant www-data";

const MAX_USER_INFO_BYTES: usize = 256;
const MAX_QUOTED_BYTES: usize = 64;

/// Finds the addresses in `source.text`.
pub(crate) fn find<'a>(source: &'a Unescaped<'_>) -> impl Iterator<Item = Range<usize>> + 'a {
    let positions = source.text.iter().enumerate();
    positions
        .filter(|(_, byte)| **byte == b'@')
        .filter_map(|(at, _)| address_around(source, at))
}

/// Returns the address whose at sign is at offset `at`, if there is one.
fn address_around(source: &Unescaped<'_>, at: usize) -> Option<Range<usize>> {
    let text = &*source.text;
    let domain = address_literal_len(&text[at + 1..]).or_else(|| domain_len(source, at + 1));
    let end = at + 1 + domain?;
    if let Some(quoted) = quoted_local_part(&text[..at]) {
        return Some(quoted);
    }

    let start = local_part_start(source, at, end)?;
    let local_part = &text[start..at];
    let is_other = is_url_user(&text[..start], &text[end..])
        || is_oracle_login(&text[..start])
        || is_ssh_login(&text[..start])
        || is_kerberos_service(&text[..start], local_part, &text[at + 1..end])
        || is_java_object(local_part, &text[at + 1..end])
        || is_remote_path(local_part, &text[end..])
        || is_technical_name(local_part, &text[at + 1..end]);
    (!is_other).then_some(start..end)
}

/// Returns the start of the part before the at sign. `end` is the end of the domain.
fn local_part_start(source: &Unescaped<'_>, at: usize, end: usize) -> Option<usize> {
    let text = &*source.text;
    // Microsoft Entra appends a marker to the address of a guest.
    let before = strip_trailing_word(&text[..at], "#EXT#").unwrap_or(&text[..at]);
    let last = last_char(before).filter(|last| is_letter(*last) || "_.".contains(*last))?;

    let mut start = before.len();
    while let Some(character) = last_char(&text[..start]) {
        let belongs = match character {
            '.' => text[start] != b'.',
            '_' | '-' | '+' | '\'' | '’' => true,
            // An escape that is not UTF-8, such as the Latin-1 `%F6`.
            '%' => matches!(text[start..at], [b'C'..=b'F', low, ..] if low.is_ascii_hexdigit()),
            _ => is_letter(character) && is_unspaced(character) == is_unspaced(last),
        };
        if !belongs {
            break;
        }
        start -= character.len_utf8();
    }

    start = start_before_ampersand(&text[..start]).unwrap_or(start);

    // A form writes spaces as plus signs. A single one may still be part of the address.
    let is_space = |it: &usize| text[*it] == b'+' && source.spelling(*it) == b"+";
    let mut spaces = (start..at).rev().filter(is_space);
    if source.spelling(at).starts_with(b"%")
        && let (Some(last_space), Some(_)) = (spaces.next(), spaces.next())
    {
        start = last_space;
    }

    // The prefix of a string literal, as in Python's `b'…'` or SQL's `N'…'`.
    if let [b'b' | b'f' | b'r' | b'u' | b'E' | b'N', b'\'', ..] = text[start..at]
        && text.get(end) == Some(&b'\'')
    {
        start += 1;
    }

    let local_part = str::from_utf8(&text[start..at]).ok()?;
    let first = local_part.find(|character| is_letter(character) || character == '_')?;
    Some(start + first)
}

/// Returns the start of the word, if `before` ends like the start of `tom&kim@example.com`. After any
/// other character, the ampersand separates the parameters of a URL.
fn start_before_ampersand(before: &[u8]) -> Option<usize> {
    let before = before.strip_suffix(b"&")?;
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || b"._-".contains(byte);
    let word = suffix_while(last_bytes(before, MAX_QUOTED_BYTES), is_word);
    let start = before.len() - word.len();
    let starts_word = before[..start]
        .last()
        .is_none_or(|byte| b" <\"'".contains(byte));
    (starts_word && !word.is_empty()).then_some(start)
}

/// Returns the length of a domain such as `[192.0.2.1]` or `[IPv6:2001:db8::1]`, if `text` starts
/// with one.
fn address_literal_len(text: &[u8]) -> Option<usize> {
    let content = first_bytes(text.strip_prefix(b"[")?, MAX_QUOTED_BYTES);
    let content = &content[..content.iter().position(|byte| *byte == b']')?];
    let is_address = match strip_leading_word(content, "IPv6:") {
        Some(address) => str::from_utf8(address).ok()?.parse::<Ipv6Addr>().is_ok(),
        None => str::from_utf8(content).ok()?.parse::<Ipv4Addr>().is_ok(),
    };
    is_address.then_some(content.len() + 2)
}

/// Returns the range between the quotes, if `before` ends with a local part such as `"jo doe"`.
fn quoted_local_part(before: &[u8]) -> Option<Range<usize>> {
    let before = before.strip_suffix(b"\"")?;
    let is_content = |byte: &u8| byte.is_ascii_alphanumeric() || b" ._-+".contains(byte);
    let content = suffix_while(last_bytes(before, MAX_QUOTED_BYTES), is_content);
    let start = before.len() - content.len();
    let is_quoted = before[..start].ends_with(b"\"") && content.first()?.is_ascii_alphanumeric();
    is_quoted.then_some(start..before.len())
}

/// Returns the length of the domain at offset `start`, if there is one.
fn domain_len(source: &Unescaped<'_>, start: usize) -> Option<usize> {
    let text = &source.text[start..];
    if is_version_or_scale(text) {
        return None;
    }

    // The domain ends with the last label that can be a top-level domain.
    let mut end = None;
    let mut certain_end = None;
    let mut position = label_at(text)?.len();
    // A regular expression escapes every dot. Otherwise `\.` continues a Windows path.
    let first_dot = position;
    let has_backslash = |dot| source.spelling(start + dot).ends_with(b"\\.");
    while text.get(position) == Some(&b'.')
        && (has_backslash(first_dot) || !has_backslash(position))
        && let Some(label) = label_at(&text[position + 1..])
    {
        match top_level_domain(label) {
            Some(name) if is_one_of(name, FILE_EXTENSIONS) => end = certain_end,
            Some(name) => {
                end = Some(position + 1 + name.len());
                if name.len() == 2 || is_one_of(name, COMMON_TOP_LEVEL_DOMAINS) {
                    certain_end = end;
                }
            }
            None => {}
        }
        position += 1 + label.len();
    }
    end
}

/// Whether `text` starts like the version in `grpc@v1.64.0` or `main@2027-01-04.build`, or the scale
/// in `logo@2x.png`.
fn is_version_or_scale(text: &[u8]) -> bool {
    let text = text.strip_prefix(b"v").unwrap_or(text);
    let number = prefix_while(text, u8::is_ascii_digit);
    match &text[number.len()..] {
        _ if number.is_empty() => false,
        [b'.', b'0'..=b'9', ..] => true,
        [
            b'-',
            b'0'..=b'1',
            b'0'..=b'9',
            b'-',
            b'0'..=b'3',
            b'0'..=b'9',
            ..,
        ] => number.len() == 4,
        [b'.', b'x', rest @ ..] => !rest.first().is_some_and(u8::is_ascii_alphabetic),
        [b'x', b'.' | b'-', ..] => number.len() == 1,
        _ => false,
    }
}

/// Returns the label (the part of a domain between two dots) with which `text` starts.
fn label_at(text: &[u8]) -> Option<&[u8]> {
    let first = first_char(text).filter(|first| is_letter(*first))?;
    let mut length = 0;
    while let Some(character) = first_char(&text[length..])
        && (character == '-' || is_letter(character))
        && is_unspaced(character) == is_unspaced(first)
    {
        length += character.len_utf8();
    }
    Some(&text[..length])
}

/// Returns the start of `label` that can be a top-level domain, such as `com` in `com-42`.
fn top_level_domain(label: &[u8]) -> Option<&[u8]> {
    if strip_leading_word(label, "xn--").is_some() {
        return Some(label);
    }
    let name = prefix_while(label, |byte| !byte.is_ascii_digit() && *byte != b'-');
    let is_valid = match label.get(name.len()) {
        Some(b'0'..=b'9') => is_one_of(name, COMMON_TOP_LEVEL_DOMAINS),
        _ => name.len() >= 2,
    };
    is_valid.then_some(name)
}

/// Whether the candidate between `before` and `after` is the user (or password) and host of a URL.
fn is_url_user(before: &[u8], after: &[u8]) -> bool {
    let is_user_info = |byte: &u8| byte.is_ascii_alphanumeric() || b"._-+~:!$*^%@".contains(byte);
    let user_info = suffix_while(last_bytes(before, MAX_USER_INFO_BYTES), is_user_info);
    let Some(scheme) = before[..before.len() - user_info.len()].strip_suffix(b"://") else {
        return false;
    };

    // If another at sign follows, the user's name is itself an address.
    let after = first_bytes(after, MAX_USER_INFO_BYTES);
    let is_address = prefix_while(after, is_user_info).contains(&b'@');
    !is_address && strip_trailing_word(scheme, "mailto").is_none()
}

/// Whether `before` ends like `jdbc:oracle:thin:scott/`, which a password and a host follow.
fn is_oracle_login(before: &[u8]) -> bool {
    let Some(before) = last_bytes(before, MAX_USER_INFO_BYTES).strip_suffix(b"/") else {
        return false;
    };
    let user = suffix_while(before, |byte| *byte != b':' && byte.is_ascii_graphic());
    let scheme = &before[..before.len() - user.len()];
    let mut drivers = ["oracle:thin:", "oracle:oci:"].into_iter();
    drivers.any(|driver| strip_trailing_word(scheme, driver).is_some())
}

/// Whether `before` ends with a command whose argument is a user and a host.
fn is_ssh_login(before: &[u8]) -> bool {
    let Some(before) = before.strip_suffix(b" ") else {
        return false;
    };
    let command = suffix_while(last_bytes(before, 5), u8::is_ascii_alphanumeric);
    matches!(command, b"ssh" | b"sftp")
}

/// Whether the candidate is the host and realm of a principal such as `HTTP/web.corp.com@CORP.COM`.
fn is_kerberos_service(before: &[u8], host: &[u8], realm: &[u8]) -> bool {
    let subdomain = host
        .len()
        .checked_sub(realm.len())
        .map(|at| host.split_at(at));
    before.ends_with(b"/")
        && !realm.iter().any(u8::is_ascii_lowercase)
        && subdomain.is_some_and(|(name, domain)| {
            name.ends_with(b".") && domain.eq_ignore_ascii_case(realm)
        })
}

/// Whether the candidate is a Java object with its hash code, as in `com.shop.Cart@4e50df2e.items`.
fn is_java_object(local_part: &[u8], domain: &[u8]) -> bool {
    let class = suffix_while(local_part, |byte| *byte != b'.');
    let hash = prefix_while(domain, |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let is_hash = (7..=8).contains(&hash.len()) && hash.iter().any(u8::is_ascii_digit);
    let Some(field) = domain[hash.len()..].strip_prefix(b".") else {
        return false;
    };
    let is_field = field.len() > 2 && !is_one_of(field, COMMON_TOP_LEVEL_DOMAINS);
    is_hash && is_field && class.first().is_some_and(u8::is_ascii_uppercase)
}

/// Whether the candidate is a name that a protocol or a language writes with an at sign.
fn is_technical_name(local_part: &[u8], domain: &[u8]) -> bool {
    let is_odata_annotation = domain.starts_with(b"microsoft.graph.")
        || domain
            .strip_prefix(b"odata.")
            .is_some_and(|term| !is_one_of(term, COMMON_TOP_LEVEL_DOMAINS));
    let is_ssh_extension = is_one_of(domain, "openssh.com libssh.org")
        && (local_part.contains(&b'-') || is_one_of(local_part, "fsync keepalive statvfs zlib"));
    let is_kotlin_label =
        matches!(local_part, b"this" | b"return" | b"super") && domain[0].is_ascii_uppercase();
    // The backslash of a Windows path looks like an escape.
    let is_package_scope = local_part.ends_with(b"_modules");
    is_odata_annotation || is_ssh_extension || is_kotlin_label || is_package_scope
}

/// Whether the candidate is the login of a remote path, as in `git@host:team/app.git`. A
/// person's address can precede a path too, as in `limit:ada@example.com:/login`, so the user decides.
fn is_remote_path(user: &[u8], after: &[u8]) -> bool {
    let has_path = match after {
        [b':' | b'/', ..] if is_one_of(user, "git hg") => true,
        [b':', b'/' | b'~', ..] => true,
        [b':', path @ ..] => {
            let is_path = |byte: &u8| byte.is_ascii_alphanumeric() || b"._-/".contains(byte);
            prefix_while(path, is_path).ends_with(b".git")
        }
        _ => false,
    };
    has_path && is_one_of(user, SERVICE_ACCOUNTS)
}

/// Whether `character` is a letter, a digit or a combining mark.
fn is_letter(character: char) -> bool {
    character.is_alphanumeric()
        || matches!(character, '\u{300}'..='\u{36f}' | '\u{900}'..='\u{dff}')
}

/// Whether `character` belongs to a script such as Chinese or Thai, in which no space separates an
/// address from the words around it.
fn is_unspaced(character: char) -> bool {
    matches!(character, '\u{e00}'..='\u{eff}' | '\u{2e80}'..)
}

fn first_char(text: &[u8]) -> Option<char> {
    match *text.first()? {
        byte @ ..0x80 => Some(char::from(byte)),
        _ => {
            let start = text[..text.len().min(4)].utf8_chunks().next()?;
            start.valid().chars().next()
        }
    }
}

fn last_char(text: &[u8]) -> Option<char> {
    match *text.last()? {
        byte @ ..0x80 => Some(char::from(byte)),
        _ => {
            let end = last_bytes(text, 4).utf8_chunks().last()?;
            let last = end.valid().chars().next_back();
            last.filter(|_| end.invalid().is_empty())
        }
    }
}
