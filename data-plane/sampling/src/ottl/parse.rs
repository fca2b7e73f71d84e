//! OTTL's grammar of conditions, by recursive descent: `or` over `and` over `not` over comparisons.

use std::cmp::Ordering;

use takt_model::{KINDS, STATUSES};

use super::{Condition, Context, Expr, Path};
use crate::matching::pattern;

const MOST_DEPTH: usize = 32;

type Holds = fn(Option<Ordering>) -> bool;
const COMPARISONS: [(&str, Holds); 6] = [
    ("==", |order| order.is_some_and(Ordering::is_eq)),
    ("!=", |order| !order.is_some_and(Ordering::is_eq)),
    ("<=", |order| order.is_some_and(Ordering::is_le)),
    (">=", |order| order.is_some_and(Ordering::is_ge)),
    ("<", |order| order.is_some_and(Ordering::is_lt)),
    (">", |order| order.is_some_and(Ordering::is_gt)),
];

/// # Errors
/// In words, when it is no condition, or has a path or function that is not known here.
pub(crate) fn parse(text: &str, context: Context) -> Result<Condition, String> {
    let mut parser = Parser {
        rest: text.trim(),
        context,
        depth: 0,
    };
    let whole = parser.any().and_then(|expr| match parser.rest {
        "" => boolean(expr),
        _ => Err(parser.expected("a comparison, `and`, `or` or the end")),
    });
    let whole = whole.map_err(|why| format!("OTTL `{text}`: {why}"))?;
    Ok(Condition(context, whole))
}

struct Parser<'a> {
    /// Without space before it.
    rest: &'a str,
    context: Context,
    depth: usize,
}

type Parsed = Result<Expr, String>;

impl<'a> Parser<'a> {
    fn any(&mut self) -> Parsed {
        self.depth += 1;
        if self.depth > MOST_DEPTH {
            return Err(format!("it is nested more than {MOST_DEPTH} deep"));
        }
        let any = self.chain("or", Expr::Any, |parser| {
            parser.chain("and", Expr::All, Self::negation)
        });
        self.depth -= 1;
        any
    }

    fn chain(
        &mut self,
        word: &str,
        join: fn(Vec<Expr>) -> Expr,
        one: fn(&mut Self) -> Parsed,
    ) -> Parsed {
        let first = one(self)?;
        if self.word() != word {
            return Ok(first);
        }
        let mut all = vec![boolean(first)?];
        while self.word() == word && self.eat(word) {
            all.push(boolean(one(self)?)?);
        }
        Ok(join(all))
    }

    fn negation(&mut self) -> Parsed {
        let is_negated = self.word() == "not" && self.eat("not");
        let mut expr = self.difference()?;
        if let Some((_, holds)) = COMPARISONS.iter().find(|(sign, _)| self.eat(sign)) {
            expr = Expr::Compare(*holds, Box::new([expr, self.difference()?]));
        }
        Ok(if is_negated {
            Expr::Not(Box::new(boolean(expr)?))
        } else {
            expr
        })
    }

    fn difference(&mut self) -> Parsed {
        let left = self.value()?;
        Ok(if self.eat("-") {
            Expr::Minus(Box::new([left, self.value()?]))
        } else {
            left
        })
    }

    fn value(&mut self) -> Parsed {
        if self.rest.starts_with('"') {
            return self.text().map(Expr::Text);
        }
        let sign = if self.eat("-") { "-" } else { "" };
        let word = self.word();
        self.eat(word);
        if !sign.is_empty() || word.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
            let number = format!("{sign}{word}");
            let read = number
                .parse()
                .map(Expr::Int)
                .or_else(|_| number.parse().map(Expr::Float));
            return read.map_err(|_| format!("`{number}` is no number"));
        }
        if self.eat("(") {
            let inner = if word.is_empty() {
                self.any()?
            } else {
                self.call(word)?
            };
            return self.expect(")").map(|()| inner);
        }
        match word {
            "" => Err(self.expected("a value")),
            "nil" => Ok(Expr::Nil),
            "true" | "false" => Ok(Expr::Bool(word == "true")),
            _ => constant(word).map_or_else(|| self.path(word).map(Expr::Path), Ok),
        }
    }

    /// What stands between the parentheses.
    fn call(&mut self, function: &str) -> Parsed {
        match function {
            "IsRootSpan" => Ok(Expr::Path(Path::IsRoot)),
            "Duration" => {
                let text = self.text()?;
                let nanos = takt_traceql::parse_duration(&text);
                nanos
                    .map(Expr::Int)
                    .ok_or_else(|| format!("`{text}` is no duration"))
            }
            "IsMatch" | "HasPrefix" | "HasSuffix" => {
                let target = self.any()?;
                self.expect(",")?;
                let text = match (function, self.text()?) {
                    ("HasPrefix", text) => format!("^{}", regex::escape(&text)),
                    ("HasSuffix", text) => format!("{}$", regex::escape(&text)),
                    (_, text) => text,
                };
                Ok(Expr::IsMatch(Box::new(target), pattern(&text)?))
            }
            _ => Err(format!(
                "`{function}` is none of the functions IsMatch, HasPrefix, HasSuffix, IsRootSpan, Duration"
            )),
        }
    }

    fn path(&mut self, word: &str) -> Result<Path, String> {
        let (context, name) = match word.strip_prefix("span.") {
            Some(name) => (Context::Span, name),
            None if self.context == Context::Event => {
                (Context::Event, word.trim_start_matches("spanevent."))
            }
            None => (Context::Span, word),
        };
        Ok(match (context, name) {
            (_, "resource.attributes") => Path::Resource(self.key()?),
            (_, "instrumentation_scope.name" | "scope.name") => Path::ScopeName,
            (Context::Event, "name") => Path::EventName,
            (Context::Event, "attributes") => Path::EventAttribute(self.key()?),
            (Context::Span, "name") => Path::Name,
            (Context::Span, "attributes") => Path::Attribute(self.key()?),
            (Context::Span, "trace_state") => Path::State(self.key()?),
            (Context::Span, "kind") => Path::Kind,
            (Context::Span, "status.code") => Path::Status,
            (Context::Span, "status.message") => Path::Message,
            (Context::Span, "start_time" | "start_time_unix_nano") => Path::Start,
            (Context::Span, "end_time" | "end_time_unix_nano") => Path::End,
            _ => {
                return Err(format!(
                    "`{word}` is none of the paths name, attributes, resource.attributes, scope.name, and of spans kind, status.code, \
                     status.message, start_time, end_time, trace_state"
                ));
            }
        })
    }

    fn key(&mut self) -> Result<String, String> {
        self.expect("[")?;
        let key = self.text()?;
        self.expect("]").map(|()| key)
    }

    fn text(&mut self) -> Result<String, String> {
        let mut texts = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
        let text = texts.next().and_then(Result::ok);
        let text = text
            .ok_or_else(|| self.expected("a text in double quotes, with `\\\\` for a backslash"))?;
        self.rest = self.rest[texts.byte_offset()..].trim_start();
        Ok(text)
    }

    /// The name or number that comes next; empty if none does.
    fn word(&self) -> &'a str {
        let mut words = self
            .rest
            .split(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c));
        words.next().unwrap_or_default()
    }

    fn eat(&mut self, token: &str) -> bool {
        let rest = self.rest.strip_prefix(token);
        self.rest = rest.map_or(self.rest, str::trim_start);
        rest.is_some()
    }

    fn expect(&mut self, token: &str) -> Result<(), String> {
        if self.eat(token) {
            Ok(())
        } else {
            Err(self.expected(&format!("`{token}`")))
        }
    }

    fn expected(&self, what: &str) -> String {
        match self.rest {
            "" => format!("expected {what} at its end"),
            rest => format!("expected {what} at `{rest}`"),
        }
    }
}

fn boolean(expr: Expr) -> Parsed {
    match expr {
        Expr::Bool(_)
        | Expr::Path(Path::IsRoot)
        | Expr::Compare(..)
        | Expr::IsMatch(..)
        | Expr::Not(_)
        | Expr::All(_)
        | Expr::Any(_) => Ok(expr),
        Expr::Nil
        | Expr::Int(_)
        | Expr::Float(_)
        | Expr::Text(_)
        | Expr::Path(_)
        | Expr::Minus(_) => {
            Err("a value stands where a condition should: compare it with something".to_owned())
        }
    }
}

/// `SPAN_KIND_SERVER`, `STATUS_CODE_ERROR` and their like.
fn constant(word: &str) -> Option<Expr> {
    let (names, name) = match word.strip_prefix("SPAN_KIND_") {
        Some(kind) => (&KINDS[..], kind),
        None => (&STATUSES[..], word.strip_prefix("STATUS_CODE_")?),
    };
    let (number, _) = (0..)
        .zip(names)
        .find(|(_, known)| known.eq_ignore_ascii_case(name))?;
    Some(Expr::Int(number))
}
