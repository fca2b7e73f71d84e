//! The parser's entry points, and the top level of a query: its body, `order by` and hints.

use crate::error::ParseError;
use crate::names::{ORDER, WITH, find_named};
use crate::parser::Parser;
use crate::pipeline::PipelineExpr;
use crate::query::{
    Hint, Order, OrderKey, Pipeline, Query, QueryBody, SPAN_TIME_HINT, SpansetExpr, Stage,
};
use crate::token::{Token, lex};
use crate::tree::{Expr, Filter, Static};
use crate::validate;

/// Parses and validates a query.
///
/// # Errors
/// Fails if the query has a syntax or type error, or uses an unsupported feature.
pub fn parse(query: &str) -> Result<Query, ParseError> {
    parse_with_warnings(query).map(|(query, _)| query)
}

/// Parses a query that selects traces.
///
/// # Errors
/// Fails if the query is invalid or is a metrics query.
pub fn parse_search(query: &str) -> Result<Pipeline, ParseError> {
    match parse(query)?.body {
        QueryBody::Search(pipeline) => Ok(pipeline),
        QueryBody::Metrics(_) => Err(ParseError::Unsupported(
            "metrics queries in place of a trace search are".to_owned(),
        )),
    }
}

/// Parses a query of one spanset filter and nothing else.
///
/// # Errors
/// Fails if the query is invalid or is more than a single filter.
pub fn parse_filter(query: &str) -> Result<Filter, ParseError> {
    let Query { body, order, hints } = parse(query)?;
    let more = |what: &str| Err(ParseError::Unsupported(what.to_owned()));
    let mut stages = match body {
        QueryBody::Metrics(_) => return more("metrics queries in place of a span filter are"),
        QueryBody::Search(Pipeline { stages }) => stages,
    };
    if order.is_some() || !hints.is_empty() {
        return more("hints and `order by` in a span filter are");
    }
    match (stages.pop(), stages.is_empty()) {
        (Some(Stage::Spansets(SpansetExpr::Filter(filter))), true) => Ok(filter),
        (Some(Stage::Spansets(_)), true) => more("spanset operators in a span filter are"),
        _ => more("pipelines in a span filter are"),
    }
}

/// Checks the types in a filter that was built as a tree.
///
/// # Errors
/// Fails if [`parse_filter`] would report a type error for the filter's text.
pub fn check_filter(filter: &Filter) -> Result<(), ParseError> {
    filter
        .expr
        .as_ref()
        .map_or(Ok(()), validate::check_condition)
}

/// Returns warnings about constructs that are valid but probably unintended. Returns none for an invalid query.
#[must_use]
pub fn warnings(query: &str) -> Vec<String> {
    parse_with_warnings(query).map_or_else(|_| Vec::new(), |(_, warnings)| warnings)
}

/// Parses a query, and returns it with its [`warnings`].
///
/// # Errors
/// Fails in the same cases as [`parse`].
pub fn parse_with_warnings(text: &str) -> Result<(Query, Vec<String>), ParseError> {
    let lexemes = lex(text)?;
    let mut parser = Parser::new(text, &lexemes);
    let query = parser.parse_query()?;
    if parser.is_near_depth_limit() {
        // Check that the canonical text also parses within the limits, because other nodes and caches rely on that.
        let canonical = query.to_string();
        Parser::new(&canonical, &lex(&canonical)?).parse_query()?;
    }
    validate::check_query(&query)?;
    Ok((query, parser.warnings.0))
}

impl Parser<'_> {
    pub(crate) fn parse_query(&mut self) -> Result<Query, ParseError> {
        let body = match self.parse_pipeline()? {
            PipelineExpr::Spansets(spansets) => QueryBody::Search(Pipeline {
                stages: vec![Stage::Spansets(spansets)],
            }),
            PipelineExpr::Stage(stage) => QueryBody::Search(Pipeline {
                stages: vec![stage],
            }),
            PipelineExpr::Pipeline(pipeline) => QueryBody::Search(pipeline),
            PipelineExpr::Metrics(expr) => QueryBody::Metrics(expr),
            PipelineExpr::Number(_) | PipelineExpr::Scalar(_) | PipelineExpr::ScalarPipeline => {
                return Err(
                    self.expected_input_error("a comparison, to turn the expression into a filter")
                );
            }
        };
        let mut query = Query {
            body,
            order: None,
            hints: Vec::new(),
        };
        let searches = matches!(query.body, QueryBody::Search(_));
        if searches && self.peek().token == Token::Pipe {
            self.advance();
            query.order = Some(self.parse_order()?);
        }
        // If there are several `with` clauses, the last one wins.
        while self.eat_word(WITH) {
            query.hints = self.parse_parenthesised(Self::parse_hints)?;
        }
        if self.peek().token != Token::End {
            return Err(self.expected_input_error("`|`, `with` or the end of the query"));
        }
        Ok(query)
    }

    /// Parses an `order by` clause, such as `order by duration` or `order by start asc`.
    fn parse_order(&mut self) -> Result<Order, ParseError> {
        if !self.eat_word(ORDER) || !self.eat_word("by") {
            return Err(self.expected_input_error("`order by`"));
        }
        let Some(key) = find_named(OrderKey::ALL, OrderKey::name, self.peek().text) else {
            return Err(self.expected_tokens_error(&OrderKey::ALL.map(OrderKey::name)));
        };
        self.advance();
        let ascending = self.eat_word("asc");
        if !ascending {
            self.eat_word("desc");
        }
        Ok(Order { key, ascending })
    }

    /// Parses comma-separated hints of the form `name = literal`.
    fn parse_hints(&mut self) -> Result<Vec<Hint>, ParseError> {
        let mut hints = Vec::new();
        loop {
            let name = self.peek();
            self.expect(Token::Word, "IDENTIFIER")?;
            self.expect(Token::Eq, "=")?;
            let value = self.parse_hint_value(name.text)?;
            let name = name.text.to_owned();
            hints.push(Hint { name, value });
            if !self.eat(Token::Comma) {
                return Ok(hints);
            }
            self.count_operator_against_limit()?;
        }
    }

    fn parse_hint_value(&mut self, name: &str) -> Result<Static, ParseError> {
        if name == SPAN_TIME_HINT {
            let word = ["start", "end"]
                .into_iter()
                .find(|word| self.eat_word(word));
            let word =
                word.ok_or_else(|| self.expected_input_error("`start` or `end`, without quotes"))?;
            return Ok(Static::String(word.to_owned()));
        }
        let Expr::Static(value) = self.parse_operand()? else {
            return Err(self.expected_input_error("a literal"));
        };
        Ok(value)
    }
}
