//! Tests that a `Matcher` agrees with the `regex` crate, and that its work is linear.
#![cfg(test)]

use std::ops::Range;

use takt_model::re2::{OverBudget, Re2Expression, SharedMatcher, WorkBudget};

const MAX_BYTES: usize = 1 << 20;

/// An alternative that never matches here, and whose DFA is too large.
const WITHOUT_DFA: &str = "|#[ab]*a[ab]{20}#";
/// An alternative that never matches here, and whose reverse DFA is too large.
const WITHOUT_REVERSE_DFA: &str = "|#[ab]{20}a[ab]*#";

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        usize::try_from(self.0 >> 33).unwrap() % end
    }

    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.below(choices.len())]
    }

    fn text(&mut self, parts: &[&str], count: usize) -> String {
        (0..count).map(|_| self.pick(parts)).collect()
    }

    fn pattern(&mut self, depth: u32) -> String {
        const ATOMS: [&str; 11] = [
            "a", "b", "ab", "1", "é", ".", r"\w", "[^a]", r"\b", "^", "$",
        ];
        let atom = match self.below(if depth == 0 { 1 } else { 4 }) {
            0 => self.pick(&ATOMS).to_owned(),
            1 => format!("({})", self.pattern(depth - 1)),
            2 => format!("{}|{}", self.pattern(depth - 1), self.pattern(depth - 1)),
            _ => self.pattern(depth - 1) + &self.pattern(depth - 1),
        };
        let repetition = self.pick(&["", "", "", "+", "*", "?", "+?", "{2,3}"]);
        format!("(?:{atom}){repetition}")
    }
}

/// Returns the matches, and the steps that it took to find them.
fn find_all(matcher: &SharedMatcher, text: &str, group: usize) -> (Vec<Range<usize>>, usize) {
    let mut budget = WorkBudget::new(usize::MAX);
    let found = matcher.find_iter(text, group, &mut budget);
    let found = found.collect::<Result<_, _>>().unwrap();
    (found, usize::MAX - budget.remaining_steps())
}

fn assert_same_matches(pattern: &str, texts: &[String]) {
    let expression = Re2Expression::new(pattern).unwrap();
    let regex = expression.compile_unanchored(MAX_BYTES).unwrap();
    let matcher = SharedMatcher::compile(pattern, MAX_BYTES).unwrap();

    for text in texts {
        let is_match = matcher.is_match(text, &mut WorkBudget::new(usize::MAX));
        assert_eq!(is_match, Ok(regex.is_match(text)), "{pattern} in {text}");

        for group in 0..regex.captures_len() {
            let expected = regex.captures_iter(text);
            let expected = expected.filter_map(|captures| Some(captures.get(group)?.range()));
            let expected = Vec::from_iter(expected.filter(|range| !range.is_empty()));
            let (mut found, _) = find_all(&matcher, text, group);
            found.retain(|range| !range.is_empty());
            assert_eq!(found, expected, "group {group} of {pattern} in {text}");
        }
    }
}

#[test]
fn every_engine_finds_the_same_matches_as_the_regex_crate() {
    let mut random = Random(139);
    for round in 0..120 {
        let engine = match round % 8 {
            0 => WITHOUT_DFA,
            1 => WITHOUT_REVERSE_DFA,
            _ => "",
        };
        let pattern = random.pattern(3) + engine;
        let texts = [0, 1, 5, 20, 150].into_iter().flat_map(|length| {
            [&["a", "b", "1", "é", " "][..], &["a", "b"]].map(|parts| random.text(parts, length))
        });
        assert_same_matches(&pattern, &Vec::from_iter(texts));
    }
}

#[test]
fn a_search_that_stops_at_a_dead_end_misses_no_match() {
    let mut random = Random(139);
    let ends = ["", "@", " ", "@ ", "a@"];
    let texts = ends.map(|end| random.text(&["a", "1", "11"], 100) + end);
    let texts = [texts.concat(), texts.join("1")];
    for pattern in [r"\w+@|\d", r"(?:\w\w\w)+@|(\d)", r"1(\w*@)?"] {
        for engine in ["", WITHOUT_DFA, WITHOUT_REVERSE_DFA] {
            assert_same_matches(&format!("{pattern}{engine}"), &texts);
        }
    }
}

#[test]
fn ten_times_the_bytes_take_at_most_eleven_times_the_steps() {
    for (pattern, group, parts) in [
        (r"[\w.+-]+@[\w.-]+|\d{4}", 0, &["1", "2", "f"][..]),
        (r"(?:\w\w\w)+@|(\d)", 1, &["1"]),
        (r"\w+@|\d|#[ab]*a[ab]{20}#", 0, &["1", "a"]),
        (r"[01]*1[01]{30}[^01]|0", 0, &["0", "1"]),
        (r"\pL+@|(\pL{3})", 1, &["é", "ж", "a"]),
        (r"key=.*;|key", 0, &["key="]),
    ] {
        let matcher = SharedMatcher::compile(pattern, MAX_BYTES).unwrap();
        let steps = |length| find_all(&matcher, &Random(139).text(parts, length), group).1;
        let (short, long) = (steps(1000), steps(10_000));
        assert!(long <= 11 * short, "{pattern}: {short} and {long} steps");
    }
}

#[test]
fn a_search_needs_the_same_steps_each_time_and_fails_with_fewer() {
    let text = Random(139).text(&["0", "1"], 1000);
    for pattern in ["[01]*1[01]{30}[^01]", "(0)1"] {
        let matcher = SharedMatcher::compile(pattern, MAX_BYTES).unwrap();
        let (_, steps) = find_all(&matcher, &text, 0);
        assert_eq!(find_all(&matcher, &text, 0).1, steps);

        let mut budget = WorkBudget::new(steps - 1);
        let last = matcher.find_iter(&text, 0, &mut budget).last();
        assert_eq!(last, Some(Err(OverBudget)));
    }
}
