//! Finds the literals in the text of a query, and the fields with which they are compared.
//!
//! It reads tokens and not the syntax tree, because it needs positions and must accept invalid text.

use std::ops::Range;

use crate::expression::parse_single_field;
use crate::literal::{parse_integer, unquote_string};
use crate::names::is_keyword;
use crate::token::{Lexeme, Token, lex};
use crate::tree::Field;

/// The literals of a query.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct QueryLiterals {
    pub literals: Vec<QueryLiteral>,
    /// Whether the rest of the text cannot contain a value. It can, for example, if it has a
    /// comment, an unquoted word, or a string without a field.
    pub is_complete: bool,
}

/// A string or a number in a query.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryLiteral {
    /// The position in the query, including any quotes.
    pub range: Range<usize>,
    /// The string without quotes and escapes, or the number in decimal.
    pub value: String,
    /// The fields of the same condition.
    pub fields: Vec<Field>,
    pub comparison: LiteralComparison,
}

/// The operator of a literal's condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LiteralComparison {
    Equal,
    /// `=~`.
    Regex,
    Other,
}

/// Maximum number of fields in a condition. Each literal has a copy of them.
const MAX_FIELDS: usize = 8;

/// The words of TraceQL that are not keywords.
const UNRESERVED_WORDS: [&str; 6] = ["anyAttribute", "order", "asc", "desc", "minInt", "maxInt"];

/// Returns the strings and numbers of `query`, which need not be valid.
#[must_use]
pub fn find_literals(query: &str) -> QueryLiterals {
    let Ok(lexemes) = lex(query) else {
        return QueryLiterals::default();
    };
    let mut found = QueryLiterals {
        literals: Vec::new(),
        is_complete: !has_comment(query, &lexemes),
    };

    let mut is_in_filter = false;
    for condition in lexemes.split_inclusive(|lexeme| ends_condition(lexeme.token)) {
        found.add_condition(query, condition, is_in_filter);
        match condition.last().map(|lexeme| lexeme.token) {
            Some(Token::OpenBrace) => is_in_filter = true,
            Some(Token::CloseBrace) => is_in_filter = false,
            _ => {}
        }
    }
    found
}

impl QueryLiterals {
    fn add_condition(&mut self, query: &str, condition: &[Lexeme<'_>], is_in_filter: bool) {
        let mut fields = fields_of(query, condition);
        self.is_complete &= fields.len() <= MAX_FIELDS;
        fields.truncate(MAX_FIELDS);

        let has = |token| condition.iter().any(|lexeme| lexeme.token == token);
        let comparison = match (has(Token::Eq), has(Token::Match)) {
            (true, _) => LiteralComparison::Equal,
            (false, true) => LiteralComparison::Regex,
            (false, false) => LiteralComparison::Other,
        };

        for (at, lexeme) in condition.iter().enumerate() {
            let value = match lexeme.token {
                Token::Quoted | Token::Raw => unquote_string(lexeme.text),
                Token::Integer => parse_integer(lexeme.text).map(|number| number.to_string()),
                Token::Float => Some(lexeme.text.to_owned()),
                // Outside a filter, the word before `=` is the name of a hint.
                Token::Word => {
                    let is_hint = !is_in_filter
                        && condition
                            .get(at + 1)
                            .is_some_and(|it| it.token == Token::Eq);
                    self.is_complete &= is_hint || is_known_word(lexeme.text);
                    continue;
                }
                _ => continue,
            };

            let is_string = matches!(lexeme.token, Token::Quoted | Token::Raw);
            let lacks_field = fields.is_empty() && (is_string || is_in_filter);
            self.is_complete &= value.is_some() && !lacks_field;
            self.literals.extend(value.map(|value| QueryLiteral {
                range: lexeme.at..lexeme.at + lexeme.text.len(),
                value,
                fields: fields.clone(),
                comparison,
            }));
        }
    }
}

fn is_known_word(word: &str) -> bool {
    is_keyword(word) || UNRESERVED_WORDS.contains(&word)
}

fn ends_condition(token: Token) -> bool {
    matches!(
        token,
        Token::OpenBrace | Token::CloseBrace | Token::And | Token::Or | Token::Pipe | Token::Comma
    )
}

fn fields_of(query: &str, condition: &[Lexeme<'_>]) -> Vec<Field> {
    let mut fields = Vec::new();
    let mut lexemes = condition.iter();
    while let Some(lexeme) = lexemes.next() {
        let text = match lexeme.token {
            Token::Attribute | Token::Word => lexeme.text,
            Token::Colon => match lexemes.clone().next() {
                Some(name) if name.token == Token::Word => {
                    lexemes.next();
                    &query[lexeme.at..name.at + name.text.len()]
                }
                _ => continue,
            },
            _ => continue,
        };
        // `span.id: 7` is the syntax of other query languages.
        fields.extend(parse_single_field(text.trim_end_matches(':')));
    }
    fields
}

fn has_comment(query: &str, lexemes: &[Lexeme<'_>]) -> bool {
    let mut end = 0;
    lexemes.iter().any(|lexeme| {
        let gap = &query[end..lexeme.at];
        end = lexeme.at + lexeme.text.len();
        !gap.trim().is_empty()
    })
}
