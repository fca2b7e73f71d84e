//! Span names without the parts that vary (ADR 73).
//!
//! Words that look like ids go by a rule, from the first span on. Others are learned from traffic: a *place* is what stands after the same
//! words in names of as many words of one service, and it varies while many different words come there.

use std::borrow::Cow;
use std::hash::BuildHasher as _;

use foldhash::quality::FixedState;
use hashbrown::HashMap;

const PLACEHOLDER: &str = "<_>";
const UUID_BYTES: usize = 36;
/// A place begins to vary with one word more than these in a period, and goes on while each has more than half as many.
const MOST_WORDS: usize = 100;
/// In milliseconds. As long as a series stays by default, so a place that does not vary has few of them.
const PERIOD: u64 = 15 * 60 * 1000;
/// Of a name, no more words are looked at.
const LONGEST: usize = 32;
const SEPARATORS: &[u8] = b" \t\n/.:;,=?&()'\"";
/// With the slack of its table and of its list.
const PLACE_BYTES: usize = 2 * size_of::<(u64, Place)>();
const WORD_BYTES: usize = 2 * size_of::<u32>();

/// What one tenant's names have taught.
#[derive(Debug, Default)]
pub(super) struct Names {
    places: HashMap<u64, Place>,
    /// Counted from the Unix epoch.
    period: u64,
    bytes: usize,
    /// No place is added while it takes as many bytes.
    pub(super) room: usize,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Place {
    /// Hashes of those that came in this period, in order; one more than [`MOST_WORDS`] at most.
    #[prost(fixed32, repeated, tag = "1")]
    words: Vec<u32>,
    #[prost(bool, tag = "2")]
    varies: bool,
}

/// [`Names`] in a checkpoint: spans that are counted again after a crash get the names that they had.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Learned {
    #[prost(map = "fixed64, message", tag = "1")]
    places: std::collections::HashMap<u64, Place>,
    #[prost(uint64, tag = "2")]
    period: u64,
}

impl Names {
    pub(super) fn new(learned: Learned) -> Self {
        Self {
            bytes: learned.places.values().map(Place::bytes).sum(),
            places: learned.places.into_iter().collect(),
            period: learned.period,
            room: 0,
        }
    }

    pub(super) fn save(&self) -> Learned {
        let places = self.places.iter().map(|(id, place)| (*id, place.clone()));
        Learned {
            places: places.collect(),
            period: self.period,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// It is `now`, in milliseconds since the Unix epoch. Whether that has changed anything.
    pub(super) fn pass(&mut self, now: u64) -> bool {
        let period = now / PERIOD;
        // Two logs are not read to the same moment; further back, a clock was wrong.
        if period == self.period || period + 1 == self.period {
            return false;
        }
        self.period = period;
        let had_any = !self.places.is_empty();
        self.places.retain(|_, place| {
            std::mem::take(&mut place.words).len() > MOST_WORDS / 2 && place.varies
        });
        self.places.shrink_to_fit();
        self.bytes = self.places.len() * PLACE_BYTES;
        had_any
    }

    /// A name with placeholders for what varies; it learns from it, too. The first word stays unless it looks like an id.
    pub(super) fn clustered<'a>(&mut self, service: &str, name: &'a str) -> Cow<'a, str> {
        let name = without_ids(name);
        let (hasher, mut clustered, mut copied) = (FixedState::default(), String::new(), 0);
        let mut place = hasher.hash_one((service, words(&name).count() as u64));
        for (number, (at, mut word)) in words(&name).enumerate() {
            if number > 0 && word != PLACEHOLDER && self.varies(place, hasher.hash_one(word)) {
                clustered.extend([&name[copied..at], PLACEHOLDER]);
                (copied, word) = (at + word.len(), PLACEHOLDER);
            }
            place = hasher.hash_one((place, word));
        }
        match copied {
            0 => name,
            _ => Cow::Owned(clustered + &name[copied..]),
        }
    }

    /// Notes a word at a place.
    fn varies(&mut self, place: u64, word: u64) -> bool {
        let place = match self.places.get_mut(&place) {
            Some(place) => place,
            None if self.bytes < self.room => {
                self.bytes += PLACE_BYTES;
                self.places.entry(place).or_default()
            }
            None => return false,
        };
        let word = (word >> 32) as u32;
        if place.words.len() <= MOST_WORDS
            && let Err(at) = place.words.binary_search(&word)
            // One that varies has to show that it still does, whatever fills the room.
            && (self.bytes < self.room || place.varies)
        {
            place.words.insert(at, word);
            place.varies |= place.words.len() > MOST_WORDS;
            self.bytes += WORD_BYTES;
        }
        place.varies
    }
}

impl Place {
    fn bytes(&self) -> usize {
        PLACE_BYTES + self.words.len() * WORD_BYTES
    }
}

/// Each with where it begins.
fn words(name: &str) -> impl Iterator<Item = (usize, &str)> {
    let parts = name.as_bytes().split(|it| SEPARATORS.contains(it));
    let parts = parts.scan(0, |next, part| {
        let at = std::mem::replace(next, *next + part.len() + 1);
        Some((at, &name[at..at + part.len()]))
    });
    parts.filter(|(_, word)| !word.is_empty()).take(LONGEST)
}

/// With a placeholder for each UUID, and for each word that is a number or looks like an id.
fn without_ids(name: &str) -> Cow<'_, str> {
    let (mut clustered, mut copied, mut at) = (String::new(), 0, 0);
    while at < name.len() {
        let rest = &name.as_bytes()[at..];
        let word = rest
            .iter()
            .take_while(|it| it.is_ascii_alphanumeric())
            .count();
        let varies = match word {
            8 if begins_with_uuid(rest) => Some(UUID_BYTES),
            _ => is_id(&rest[..word]).then_some(word),
        };
        if let Some(length) = varies {
            clustered.extend([&name[copied..at], PLACEHOLDER]);
            copied = at + length;
        }
        at += varies.unwrap_or(word).max(1);
    }
    match copied {
        0 => Cow::Borrowed(name),
        _ => Cow::Owned(clustered + &name[copied..]),
    }
}

fn begins_with_uuid(text: &[u8]) -> bool {
    let fits = |(at, it): (usize, &u8)| match at {
        8 | 13 | 18 | 23 => *it == b'-',
        _ => it.is_ascii_hexdigit(),
    };
    text.get(..UUID_BYTES)
        .is_some_and(|it| it.iter().enumerate().all(fits))
}

/// Not `v2`, `oauth2` or `sha256`.
fn is_id(word: &[u8]) -> bool {
    let digits = word.iter().filter(|it| it.is_ascii_digit()).count();
    let is_hex = word.iter().all(u8::is_ascii_hexdigit);
    digits > 0 && (digits == word.len() || digits >= 4 || is_hex && word.len() >= 8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_go_and_words_stay() {
        for (name, expected) in [
            (
                "GET /api/v2/users/42/orders/7",
                "GET /api/v2/users/<_>/orders/<_>",
            ),
            (
                "job-f47ac10b-58cc-4372-a567-0e02b2c3d479:run",
                "job-<_>:run",
            ),
            ("größe 12 deadbeef0 ord_K81x29z", "größe <_> <_> ord_<_>"),
            ("oauth2.sha256 s3 facade", "oauth2.sha256 s3 facade"),
            ("7", "<_>"),
            ("", ""),
        ] {
            assert_eq!(without_ids(name), expected);
        }
    }

    /// Another one for each number, and none that looks like an id.
    fn word(number: usize) -> String {
        let letter = |digit: u8| char::from(digit - b'0' + b'k');
        number.to_string().bytes().map(letter).collect()
    }

    fn roomy() -> Names {
        Names {
            room: 1 << 20,
            ..Names::default()
        }
    }

    /// The last of so many names that have another word for each `*`.
    fn last_of(names: &mut Names, pattern: &str, count: usize) -> String {
        let each = (0..count).map(|it| pattern.replace('*', &word(it)));
        let all: Vec<_> = each
            .map(|it| names.clustered("shop", &it).into_owned())
            .collect();
        all[count - 1].clone()
    }

    #[test]
    fn a_place_with_many_words_varies_and_no_other() {
        let mut names = roomy();
        assert_eq!(
            last_of(&mut names, "GET /users/*/cart", 100),
            "GET /users/tt/cart"
        );
        assert_eq!(
            last_of(&mut names, "GET /users/*/cart", 101),
            "GET /users/<_>/cart"
        );
        for (service, name, expected) in [
            ("shop", "GET /users/größe/orders", "GET /users/<_>/orders"),
            ("shop", "GET /users/7/orders", "GET /users/<_>/orders"),
            ("shop", "GET /users/me", "GET /users/me"),
            ("shop", "GET /teams/red/cart", "GET /teams/red/cart"),
            ("bank", "GET /users/ann/cart", "GET /users/ann/cart"),
        ] {
            assert_eq!(names.clustered(service, name), expected);
        }
        assert_eq!(
            last_of(&mut names, "copy * to *.txt", 202),
            "copy <_> to <_>.txt"
        );
        assert_eq!(last_of(&mut names, "*", 500), "ott");
    }

    #[test]
    fn names_come_back_after_a_flood() {
        let mut names = roomy();
        last_of(&mut names, "GET /*", 101);
        for (period, words, expected) in
            [(1, 51, "GET /<_>"), (2, 50, "GET /<_>"), (3, 1, "GET /k")]
        {
            names.pass(period * PERIOD);
            // The other log is a moment behind.
            names.pass(period * PERIOD - 1);
            assert_eq!(last_of(&mut names, "GET /*", words), expected);
        }
        names.pass(4 * PERIOD);
        assert_eq!(names.bytes(), 0);
    }

    #[test]
    fn what_is_learned_outlasts_a_full_room() {
        let mut names = roomy();
        last_of(&mut names, "GET /*", 101);
        for period in 1..3 {
            names.pass(period * PERIOD);
            last_of(&mut names, "* has logged in", 20_000);
            assert!(names.bytes() < names.room + 1000, "{}", names.bytes());
            assert_eq!(last_of(&mut names, "GET /*", 60), "GET /<_>");
        }
    }
}
