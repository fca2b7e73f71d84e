//! Parses a pipeline, such as `$value | humanize`, into an expression, and checks its types.

use super::attribute_to_label_name;
use super::error::InvalidAction;
use super::functions::Function;
use super::lexer::{Token, unquote};
use super::regexp::Regexp;
use super::scope::{DOT, Scope, Shape};
use super::tree::{Expr, MAX_DEPTH};
use super::value::Type;
use crate::rules::printf::{FormatPart, PrintfError, parse_format};

/// An expression with the parser's knowledge of its result.
#[derive(Debug)]
pub(super) struct Typed {
    pub(super) expr: Expr,
    pub(super) shape: Shape,
    /// Number of nested function calls.
    pub(super) depth: usize,
}

/// Parses `tokens`, all of which must belong to the pipeline.
pub(super) fn parse(tokens: &[Token<'_>], scope: &Scope<'_>) -> Result<Typed, InvalidAction> {
    let mut parser = PipelineParser { tokens, scope };
    let pipeline = parser.pipeline(0)?;
    match parser.tokens.first() {
        Some(token) => Err(InvalidAction::Unexpected(token.to_string())),
        None => Ok(pipeline),
    }
}

struct PipelineParser<'a> {
    /// The tokens that are not parsed yet.
    tokens: &'a [Token<'a>],
    scope: &'a Scope<'a>,
}

impl PipelineParser<'_> {
    /// Parses commands. The result of each one is the last argument of the next one.
    fn pipeline(&mut self, parentheses: usize) -> Result<Typed, InvalidAction> {
        if parentheses > MAX_DEPTH {
            return Err(InvalidAction::TooDeep);
        }
        let mut result = self.command(None, parentheses)?;
        while self.skip("|") {
            result = self.command(Some(result), parentheses)?;
        }
        Ok(result)
    }

    fn command(
        &mut self,
        piped: Option<Typed>,
        parentheses: usize,
    ) -> Result<Typed, InvalidAction> {
        let function = match self.tokens {
            [Token::Word(word), rest @ ..] if is_function_name(word) => {
                self.tokens = rest;
                Some(*word)
            }
            _ => None,
        };

        let mut operands = Vec::new();
        while let [token, rest @ ..] = self.tokens
            && !matches!(token, Token::Symbol("|" | ")"))
        {
            self.tokens = rest;
            operands.push(self.operand(*token, parentheses)?);
        }

        if let Some(function) = function {
            operands.extend(piped);
            return call(function, operands);
        }
        let operand = operands.pop().ok_or(InvalidAction::MissingValue)?;
        match operands.is_empty() && piped.is_none() {
            true => Ok(operand),
            false => Err(InvalidAction::NotFunction),
        }
    }

    fn operand(&mut self, token: Token<'_>, parentheses: usize) -> Result<Typed, InvalidAction> {
        let text = |text| Typed::leaf(Expr::Text(text), Type::Text);
        match token {
            Token::Quoted(literal) => unquote(literal)
                .map(text)
                .ok_or_else(|| InvalidAction::Escape(literal.to_owned())),
            Token::Raw(contents) => Ok(text(contents.to_owned())),
            Token::Word("true") => Ok(Typed::leaf(Expr::Bool(true), Type::Bool)),
            Token::Word("false") => Ok(Typed::leaf(Expr::Bool(false), Type::Bool)),
            Token::Word(word) if is_function_name(word) => call(word, Vec::new()),
            Token::Word(word) if is_number(word) => number(word),
            Token::Word(word) if word.starts_with(['$', '.']) => self.variable(word),
            Token::Symbol("(") => self.parenthesized(parentheses + 1),
            _ => Err(InvalidAction::Unexpected(token.to_string())),
        }
    }

    fn parenthesized(&mut self, parentheses: usize) -> Result<Typed, InvalidAction> {
        let inner = self.pipeline(parentheses)?;
        if !self.skip(")") {
            return Err(InvalidAction::MissingParenthesis);
        }
        let [Token::Fields(fields), rest @ ..] = self.tokens else {
            return Ok(inner);
        };
        self.tokens = rest;
        inner.select(Some(fields))
    }

    /// Parses a variable or `.`, with the fields that follow it.
    fn variable(&self, word: &str) -> Result<Typed, InvalidAction> {
        let (name, fields) = match split_fields(word) {
            _ if word == DOT => (DOT, None),
            ("", fields) => (DOT, fields),
            split => split,
        };
        if let Some((expr, shape)) = self.scope.read(name) {
            let depth = 0;
            return Typed { expr, shape, depth }.select(fields);
        }

        let (field, fields) = match name {
            "$" | DOT => split_fields(fields.ok_or(InvalidAction::WholeAlert)?),
            "$value" => ("Value", fields),
            "$labels" => ("Labels", fields),
            "$externalLabels" => ("ExternalLabels", fields),
            _ => {
                check_supported(name)?;
                return Err(InvalidAction::UnknownVariable(name.to_owned()));
            }
        };
        alert_field(field)?.select(fields)
    }

    /// Removes the next token if it is `symbol`.
    fn skip(&mut self, symbol: &str) -> bool {
        let is_next = self.tokens.first() == Some(&Token::Symbol(symbol));
        if is_next {
            self.tokens = &self.tokens[1..];
        }
        is_next
    }
}

impl Typed {
    fn leaf(expr: Expr, kind: Type) -> Self {
        Self {
            expr,
            shape: Shape::of(kind),
            depth: 0,
        }
    }

    /// Selects a label. All of `fields` is one name, so that it can be the name of an attribute.
    fn select(self, fields: Option<&str>) -> Result<Self, InvalidAction> {
        let Some(name) = fields else {
            return Ok(self);
        };
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "_.-:".contains(c);
        if self.shape.kind != Type::Labels || name.is_empty() || !name.chars().all(is_legal) {
            return Err(InvalidAction::UnknownField {
                owner: self.shape.kind.description(),
                field: name.to_owned(),
            });
        }
        Ok(Self {
            expr: Expr::Label(Box::new(self.expr), attribute_to_label_name(name)),
            shape: Shape::of(Type::Text),
            depth: self.depth,
        })
    }
}

fn is_function_name(word: &str) -> bool {
    word.starts_with(char::is_alphabetic) && !matches!(word, "true" | "false")
}

fn is_number(word: &str) -> bool {
    let digits = word.trim_start_matches(['+', '-', '.']);
    digits.starts_with(|c: char| c.is_ascii_digit())
}

fn number(word: &str) -> Result<Typed, InvalidAction> {
    let digits = word.trim_start_matches(['+', '-']);
    let number = if digits.contains(['.', 'e', 'E']) {
        let float = word.parse().ok();
        float.map(|float| Typed::leaf(Expr::Float(float), Type::Float))
    } else {
        // Go reads an integer with a leading zero as octal.
        let is_decimal = digits == "0" || !digits.starts_with('0');
        let integer = word.parse().ok().filter(|_| is_decimal);
        integer.map(|integer| Typed::leaf(Expr::Integer(integer), Type::Integer))
    };
    number.ok_or_else(|| InvalidAction::Number(word.to_owned()))
}

/// Splits `path` at its first dot.
fn split_fields(path: &str) -> (&str, Option<&str>) {
    match path.split_once('.') {
        Some((first, rest)) => (first, Some(rest)),
        None => (path, None),
    }
}

fn alert_field(field: &str) -> Result<Typed, InvalidAction> {
    check_supported(field)?;
    match field {
        "Labels" => Ok(Typed::leaf(Expr::Labels, Type::Labels)),
        "ExternalLabels" => Ok(Typed::leaf(Expr::ExternalLabels, Type::Labels)),
        "Value" => {
            let mut value = Typed::leaf(Expr::Value, Type::Float);
            value.shape.shows_value = true;
            Ok(value)
        }
        _ => Err(InvalidAction::UnknownField {
            owner: "the alert",
            field: field.to_owned(),
        }),
    }
}

/// Fails with the reason if `name` exists in Prometheus, but not here.
fn check_supported(name: &str) -> Result<(), InvalidAction> {
    let reason = match name {
        "query" | "first" | "label" | "value" | "strvalue" | "sortByLabel" => {
            "a template cannot run PromQL; add what you need to the `by` of the rule's query"
        }
        "$externalURL" | "ExternalURL" | "externalURL" | "pathPrefix" | "graphLink"
        | "tableLink" => {
            "it links to Prometheus; write out the URL, or use the alert's own link to the console"
        }
        "define" | "template" | "block" | "args" | "call" => {
            "templates cannot call each other; use a variable for text that repeats"
        }
        "now" => "a template sees only its series; the alert itself has its start time",
        "js" => "alerts contain no scripts; use `printf \"%q\"` to quote text",
        _ => return Ok(()),
    };
    let name = name.to_owned();
    Err(InvalidAction::Unsupported { name, reason })
}

fn call(name: &str, arguments: Vec<Typed>) -> Result<Typed, InvalidAction> {
    let depth = arguments.iter().map(|argument| argument.depth).max();
    let depth = depth.unwrap_or(0) + 1;
    if depth > MAX_DEPTH {
        return Err(InvalidAction::TooDeep);
    }

    let shows_value = arguments.iter().any(|argument| argument.shape.shows_value);
    let types = Vec::from_iter(arguments.iter().map(|argument| argument.shape.kind));
    let arguments = Vec::from_iter(arguments.into_iter().map(|argument| argument.expr));
    let (expr, kind) = match name {
        "and" => (Expr::And(arguments), common_type(&types)?),
        "or" => (Expr::Or(arguments), common_type(&types)?),
        "printf" => (printf(arguments, &types)?, Type::Text),
        _ => plain_call(name, arguments, &types)?,
    };

    let shows_value = shows_value && kind != Type::Bool;
    let shape = Shape { kind, shows_value };
    Ok(Typed { expr, shape, depth })
}

/// Checks the call of a function that gets the values of all its arguments.
fn plain_call(
    name: &str,
    arguments: Vec<Expr>,
    types: &[Type],
) -> Result<(Expr, Type), InvalidAction> {
    check_supported(name)?;
    let function = Function::from_name(name).ok_or_else(|| match name {
        "break" | "continue" | "else" | "end" | "if" | "nil" | "range" | "with" => {
            InvalidAction::Unexpected(name.to_owned())
        }
        _ => InvalidAction::UnknownFunction(name.to_owned()),
    })?;

    let kind = function.result_type(types).map_err(|expected| {
        let actual = Vec::from_iter(types.iter().map(|kind| kind.description()));
        InvalidAction::Types {
            name: name.to_owned(),
            expected,
            actual: match actual.is_empty() {
                true => "nothing".to_owned(),
                false => actual.join(" and "),
            },
        }
    })?;

    if let (Function::Match | Function::ReplaceAll, [Expr::Text(pattern), ..]) =
        (function, arguments.as_slice())
    {
        Regexp::new(pattern)?;
    }
    Ok((Expr::Call(function, arguments), kind))
}

/// Returns the type of an expression that has the value of any one of its arguments.
fn common_type(types: &[Type]) -> Result<Type, InvalidAction> {
    let first = *types.first().ok_or(InvalidAction::MissingValue)?;
    match types.iter().all(|kind| *kind == first) {
        true => Ok(first),
        false => Ok(Type::Mixed),
    }
}

fn printf(arguments: Vec<Expr>, types: &[Type]) -> Result<Expr, InvalidAction> {
    let mut arguments = arguments.into_iter().zip(types);
    let Some((Expr::Text(format), _)) = arguments.next() else {
        return Err(InvalidAction::MissingFormat);
    };

    let mut parts = Vec::new();
    for part in parse_format(&format)? {
        parts.push(match part {
            FormatPart::Text(text) => Expr::Text(text),
            FormatPart::Verb(verb) => {
                let (argument, kind) = arguments.next().ok_or(PrintfError::ArgumentCount)?;
                match kind {
                    Type::Float => verb.check_number()?,
                    Type::Integer => verb.check("dv", kind.description())?,
                    Type::Bool => verb.check("tv", kind.description())?,
                    Type::Text => verb.check("sqv", kind.description())?,
                    Type::Labels => verb.check("sv", kind.description())?,
                    Type::Mixed => verb.check("v", kind.description())?,
                }
                Expr::Format(verb, Box::new(argument))
            }
        });
    }
    match arguments.next() {
        Some(_) => Err(PrintfError::ArgumentCount.into()),
        None => Ok(Expr::Call(Function::Print, parts)),
    }
}
