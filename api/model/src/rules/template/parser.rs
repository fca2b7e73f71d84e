//! Parses the structure of a template: its text, its actions, and the blocks that they form.

use super::error::{InvalidAction, TemplateError};
use super::lexer::{Action, Token};
use super::pipeline::{self, Typed};
use super::scope::{DOT, Scope, Shape};
use super::tree::{Expr, MAX_DEPTH, Node, Range, Tree};
use super::value::Type;

pub(super) fn parse(template: &str) -> Result<Tree, TemplateError> {
    let mut parser = Parser {
        template,
        rest: template,
        scope: Scope::default(),
        depth: 0,
        is_in_loop: false,
        prints_value: false,
    };
    match parser.nodes()? {
        (_, Some(closing)) => Err(invalid(&closing, unexpected(closing.tokens[0]))),
        (nodes, None) => Ok(Tree {
            nodes,
            slot_count: parser.scope.slot_count(),
            prints_value: parser.prints_value,
        }),
    }
}

struct Parser<'a> {
    template: &'a str,
    /// The part of the template that is not parsed yet.
    rest: &'a str,
    scope: Scope<'a>,
    /// Number of enclosing blocks.
    depth: usize,
    is_in_loop: bool,
    prints_value: bool,
}

impl<'a> Parser<'a> {
    /// Parses nodes up to the end of the template, or up to an `else` or `end`, which it returns.
    fn nodes(&mut self) -> Result<(Vec<Node>, Option<Action<'a>>), TemplateError> {
        let mut nodes = Vec::new();
        loop {
            let (text, action) = self.next_action()?;
            if !text.is_empty() {
                nodes.push(Node::Text(text.to_owned()));
            }
            let Some(action) = action else {
                return Ok((nodes, None));
            };

            nodes.push(match action.tokens.as_slice() {
                [Token::Comment] => continue,
                [Token::Word("else" | "end"), ..] => return Ok((nodes, Some(action))),
                [Token::Word("if" | "with"), ..] => self.choice(&action)?,
                [Token::Word("range"), ..] => self.range(&action)?,
                [Token::Word("break")] if self.is_in_loop => Node::Break,
                [Token::Word("continue")] if self.is_in_loop => Node::Continue,
                tokens => self
                    .statement(tokens)
                    .map_err(|problem| invalid(&action, problem))?,
            });
        }
    }

    /// Returns the text before the next action, and that action.
    fn next_action(&mut self) -> Result<(&'a str, Option<Action<'a>>), TemplateError> {
        let Some((text, inside)) = self.rest.split_once("{{") else {
            return Ok((std::mem::take(&mut self.rest), None));
        };
        let at = self.template.len() - self.rest.len() + text.len();
        let action = Action::read(inside).ok_or(TemplateError::Open(at))?;
        self.rest = action.after;
        match action.trims_before {
            true => Ok((text.trim_ascii_end(), Some(action))),
            false => Ok((text, Some(action))),
        }
    }

    /// Parses the body of the block that `opening` starts, and returns it with its `else` or `end`.
    fn body(&mut self, opening: &Action<'a>) -> Result<(Vec<Node>, Action<'a>), TemplateError> {
        if self.depth == MAX_DEPTH {
            return Err(invalid(opening, InvalidAction::TooDeep));
        }
        self.depth += 1;
        let (nodes, closing) = self.nodes()?;
        self.depth -= 1;
        let closing = closing.ok_or_else(|| invalid(opening, InvalidAction::MissingEnd))?;
        Ok((nodes, closing))
    }

    /// Parses the rest of a block from `closing` on: an optional `else` with its body, and `end`.
    fn otherwise(
        &mut self,
        opening: &Action<'a>,
        closing: Action<'a>,
    ) -> Result<Vec<Node>, TemplateError> {
        let (nodes, closing) = match closing.tokens.as_slice() {
            [Token::Word("else")] => self.body(opening)?,
            _ => (Vec::new(), closing),
        };
        match closing.tokens.as_slice() {
            [Token::Word("end")] => Ok(nodes),
            tokens => {
                let surplus = tokens.get(1).unwrap_or(&tokens[0]);
                Err(invalid(&closing, unexpected(*surplus)))
            }
        }
    }

    /// Parses an `if` or a `with` block, including its chain of `else if` or `else with`.
    fn choice(&mut self, opening: &Action<'a>) -> Result<Node, TemplateError> {
        let mark = self.scope.enter();
        let mut branches = Vec::new();
        let mut closing = self.branch(opening, &opening.tokens, &mut branches)?;
        while let [Token::Word("else"), Token::Word("if" | "with"), ..] = closing.tokens[..] {
            closing = self.branch(&closing, &closing.tokens[1..], &mut branches)?;
        }
        let otherwise = self.otherwise(opening, closing)?;
        self.scope.leave(mark);
        Ok(Node::Choice {
            branches,
            otherwise,
        })
    }

    /// Adds the branch whose keyword and condition are `tokens`. Returns its `else` or `end`.
    fn branch(
        &mut self,
        action: &Action<'a>,
        tokens: &[Token<'a>],
        branches: &mut Vec<(Expr, Vec<Node>)>,
    ) -> Result<Action<'a>, TemplateError> {
        let condition = self.assignment_or_pipeline(&tokens[1..]);
        let condition = condition.map_err(|problem| invalid(action, problem))?;

        let mark = self.scope.enter();
        let mut expr = condition.expr;
        if tokens[0] == Token::Word("with") {
            expr = Expr::Store(self.scope.declare(DOT, condition.shape), Box::new(expr));
        }
        let (body, closing) = self.body(action)?;
        self.scope.leave(mark);

        branches.push((expr, body));
        Ok(closing)
    }

    fn range(&mut self, opening: &Action<'a>) -> Result<Node, TemplateError> {
        let mark = self.scope.enter();
        let range = self.range_head(&opening.tokens[1..]);
        let mut range = range.map_err(|problem| invalid(opening, problem))?;

        let was_in_loop = std::mem::replace(&mut self.is_in_loop, true);
        let (body, closing) = self.body(opening)?;
        self.is_in_loop = was_in_loop;
        self.scope.leave(mark);

        range.body = body;
        range.otherwise = self.otherwise(opening, closing)?;
        self.scope.leave(mark);
        Ok(Node::Range(Box::new(range)))
    }

    /// Parses the tokens after `range`, and declares the variables of the loop.
    fn range_head(&mut self, tokens: &[Token<'a>]) -> Result<Range, InvalidAction> {
        use Token::{Symbol, Word};
        let (name, value, tokens) = match tokens {
            [
                Word(name),
                Symbol(","),
                Word(value),
                Symbol(":="),
                rest @ ..,
            ] => (
                Some(variable_name(name)?),
                Some(variable_name(value)?),
                rest,
            ),
            [Word(value), Symbol(":="), rest @ ..] => (None, Some(variable_name(value)?), rest),
            _ => (None, None, tokens),
        };

        let labels = pipeline::parse(tokens, &self.scope)?;
        if labels.shape.kind != Type::Labels {
            return Err(InvalidAction::Types {
                name: "range".to_owned(),
                expected: Type::Labels.description(),
                actual: labels.shape.kind.description().to_owned(),
            });
        }

        let mut declare = |name| self.scope.declare(name, Shape::of(Type::Text));
        Ok(Range {
            labels: labels.expr,
            name_slot: name.map(&mut declare),
            value_slots: value.into_iter().chain([DOT]).map(declare).collect(),
            body: Vec::new(),
            otherwise: Vec::new(),
        })
    }

    /// Parses an action that is not part of a block.
    fn statement(&mut self, tokens: &[Token<'a>]) -> Result<Node, InvalidAction> {
        let Typed { expr, shape, .. } = self.assignment_or_pipeline(tokens)?;
        if matches!(expr, Expr::Store(..)) {
            return Ok(Node::Evaluate(expr));
        }
        self.prints_value |= shape.shows_value;
        Ok(Node::Print(expr))
    }

    fn assignment_or_pipeline(&mut self, tokens: &[Token<'a>]) -> Result<Typed, InvalidAction> {
        let [
            Token::Word(name),
            Token::Symbol(operator @ (":=" | "=")),
            rest @ ..,
        ] = tokens
        else {
            return pipeline::parse(tokens, &self.scope);
        };
        let name = variable_name(name)?;
        let value = pipeline::parse(rest, &self.scope)?;
        let slot = match *operator {
            ":=" => self.scope.declare(name, value.shape),
            _ => self.scope.assign(name, value.shape)?,
        };
        Ok(Typed {
            expr: Expr::Store(slot, Box::new(value.expr)),
            ..value
        })
    }
}

/// Fails unless `word` can be the name of a variable.
fn variable_name(word: &str) -> Result<&str, InvalidAction> {
    let is_legal = |c: char| c.is_alphanumeric() || c == '_';
    match word.strip_prefix('$') {
        Some(name) if name.chars().all(is_legal) => Ok(word),
        _ => Err(unexpected(Token::Word(word))),
    }
}

fn unexpected(token: Token<'_>) -> InvalidAction {
    InvalidAction::Unexpected(token.to_string())
}

fn invalid(action: &Action<'_>, problem: InvalidAction) -> TemplateError {
    TemplateError::Action {
        action: action.text.to_owned(),
        problem,
    }
}
