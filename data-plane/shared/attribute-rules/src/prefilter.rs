//! Finds out in one pass whether a text can contain a sensitive value.
//!
//! It uses the shift-and algorithm. Each bit of the state stands for one position in a short
//! pattern, and is set if the text so far ends with the pattern up to that position. All patterns
//! fit into one word, so each byte costs one table lookup and no branch.

use takt_model::attribute_rules::SensitiveValue;

/// A pattern, as the bytes that each position accepts. Letters match in either case.
type Pattern = &'static [&'static [u8]];

const DIGIT: &[u8] = b"0123456789";
const ALPHANUMERIC: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";
const HEX: &[u8] = b"0123456789abcdef";
/// Digits, and the bytes of every separator in a card number.
const CARD: &[u8] = b"0123456789 \t-+._\xc2\xa0\xe2\x80\x87\x89\x90\x91\x92\x93\x94\xaf";

const EMAIL_PATTERNS: &[Pattern] = &[&[b"@"]];
const BEARER_PATTERNS: &[Pattern] = &[
    &[b"b", b"e", b"a", b"r", b"e", b"r"],
    &[b"s_-. ", b"t", b"o", b"k", b"e", b"n"],
];
const CARD_PATTERNS: &[Pattern] = &[&[
    b"234569", DIGIT, DIGIT, DIGIT, CARD, CARD, CARD, CARD, CARD, CARD, CARD, CARD, CARD,
]];
/// The escapes that can hide one of the other patterns.
const ESCAPE_PATTERNS: &[Pattern] = &[
    &[b"%", HEX, HEX],
    &[b"\\", b"ux"],
    &[b"&", b"#c"],
    &[b"&", b"n", b"b", b"s"],
    &[b"\xef", b"\xbc\xbd"],
];
/// Base64 of ASCII text rarely has other digits than these.
const BASE64_PATTERNS: &[Pattern] = &[&[ALPHANUMERIC; 12]];

const AUTOMATON: Automaton = Automaton::new([
    EMAIL_PATTERNS,
    BEARER_PATTERNS,
    CARD_PATTERNS,
    ESCAPE_PATTERNS,
    BASE64_PATTERNS,
]);
static ACCEPTING_POSITIONS: [u64; 256] = AUTOMATON.accepting_positions;

struct Automaton {
    /// For each byte, the positions that accept it.
    accepting_positions: [u64; 256],
    first_positions: u64,
    /// For each group of patterns, their last positions.
    last_positions: [u64; 5],
    next_position: u32,
}

impl Automaton {
    const fn new(groups: [&[Pattern]; 5]) -> Self {
        let mut automaton = Self {
            accepting_positions: [0; 256],
            first_positions: 0,
            last_positions: [0; 5],
            next_position: 0,
        };
        let mut group = 0;
        while group < groups.len() {
            let mut patterns = groups[group];
            while let [pattern, rest @ ..] = patterns {
                automaton.last_positions[group] |= automaton.add_pattern(pattern);
                patterns = rest;
            }
            group += 1;
        }
        automaton
    }

    /// Adds a pattern, and returns the bit of its last position.
    const fn add_pattern(&mut self, mut pattern: Pattern) -> u64 {
        self.first_positions |= 1 << self.next_position;
        while let [class, rest @ ..] = pattern {
            let bit = 1 << self.next_position;
            let mut bytes = *class;
            while let [byte, others @ ..] = bytes {
                self.accepting_positions[*byte as usize] |= bit;
                self.accepting_positions[byte.to_ascii_uppercase() as usize] |= bit;
                bytes = others;
            }
            self.next_position += 1;
            pattern = rest;
        }

        // An unused bit follows each pattern, so that the addition in `Hints::find` never carries.
        let last = 1 << (self.next_position - 1);
        self.next_position += 1;
        last
    }
}

/// The patterns that occur in a text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Hints(u64);

impl Hints {
    #[inline]
    pub(crate) fn find(text: &[u8]) -> Self {
        let mut state = 0_u64;
        let mut reached = 0;
        for byte in text {
            let advanced = (state << 1).wrapping_add(AUTOMATON.first_positions);
            state = advanced & ACCEPTING_POSITIONS[usize::from(*byte)];
            reached |= state;
        }
        Self(reached)
    }

    /// Whether the text can contain a sensitive value, with or without escapes.
    pub(crate) fn suggests_any(self) -> bool {
        let [email, bearer, card, escape, _] = AUTOMATON.last_positions;
        self.0 & (email | bearer | card | escape) != 0
    }

    pub(crate) fn suggests_base64(self) -> bool {
        let [.., base64] = AUTOMATON.last_positions;
        self.0 & base64 != 0
    }

    /// Whether the text can contain a value of this kind without unescaping.
    pub(crate) fn suggests(self, kind: SensitiveValue) -> bool {
        let [email, bearer, card, ..] = AUTOMATON.last_positions;
        let positions = match kind {
            SensitiveValue::Email => email,
            SensitiveValue::Bearer => bearer,
            SensitiveValue::Card => card,
        };
        self.0 & positions != 0
    }
}
