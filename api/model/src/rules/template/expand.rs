//! Produces the text of a parsed template for one series.

use std::collections::BTreeMap;

use super::budget::{Budget, STEP};
use super::error::ExpandError;
use super::tree::{Expr, Node, Range, Tree};
use super::value::Value;

/// The value of `$externalLabels`. Takt has none, like a Prometheus that is configured without any.
static EXTERNAL_LABELS: BTreeMap<String, String> = BTreeMap::new();

pub(super) fn expand(
    tree: &Tree,
    value: f64,
    labels: &BTreeMap<String, String>,
    budget: Budget,
) -> Result<String, ExpandError> {
    let mut expansion = Expansion {
        value,
        labels,
        variables: vec![Value::from(""); tree.slot_count],
        output: String::new(),
        budget,
    };
    expansion.run(&tree.nodes)?;
    Ok(expansion.output)
}

struct Expansion<'a> {
    value: f64,
    labels: &'a BTreeMap<String, String>,
    variables: Vec<Value<'a>>,
    output: String,
    budget: Budget,
}

/// The way in which a list of nodes ended.
#[derive(PartialEq, Eq)]
enum Flow {
    Completed,
    Break,
    Continue,
}

impl<'a> Expansion<'a> {
    fn run(&mut self, nodes: &'a [Node]) -> Result<Flow, ExpandError> {
        for node in nodes {
            let flow = self.run_node(node)?;
            if flow != Flow::Completed {
                return Ok(flow);
            }
        }
        Ok(Flow::Completed)
    }

    fn run_node(&mut self, node: &'a Node) -> Result<Flow, ExpandError> {
        match node {
            Node::Text(text) => self.write(text)?,
            Node::Print(expr) => {
                let value = self.evaluate(expr)?;
                self.write(&value.to_output())?;
            }
            Node::Evaluate(expr) => {
                self.evaluate(expr)?;
            }
            Node::Choice {
                branches,
                otherwise,
            } => {
                for (condition, body) in branches {
                    if self.evaluate(condition)?.is_true() {
                        return self.run(body);
                    }
                }
                return self.run(otherwise);
            }
            Node::Range(range) => return self.run_range(range),
            Node::Break => return Ok(Flow::Break),
            Node::Continue => return Ok(Flow::Continue),
        }
        Ok(Flow::Completed)
    }

    fn run_range(&mut self, range: &'a Range) -> Result<Flow, ExpandError> {
        let labels = match self.evaluate(&range.labels)? {
            Value::Labels(labels) if !labels.is_empty() => labels,
            _ => return self.run(&range.otherwise),
        };
        for (name, value) in labels {
            self.budget.spend(STEP)?;
            if let Some(slot) = range.name_slot {
                self.variables[slot] = name.as_str().into();
            }
            for slot in &range.value_slots {
                self.variables[*slot] = value.as_str().into();
            }
            if self.run(&range.body)? == Flow::Break {
                break;
            }
        }
        Ok(Flow::Completed)
    }

    fn write(&mut self, text: &str) -> Result<(), ExpandError> {
        self.budget.check_output(self.output.len() + text.len())?;
        self.output.push_str(text);
        Ok(())
    }

    /// Returns the value of `expr`, and pays for its text. A function's result is only a few times
    /// larger than its arguments, or the function pays in advance, so this also limits memory.
    fn evaluate(&mut self, expr: &'a Expr) -> Result<Value<'a>, ExpandError> {
        let value = self.evaluate_unpaid(expr)?;
        self.budget.spend(STEP + value.text_bytes())?;
        Ok(value)
    }

    fn evaluate_unpaid(&mut self, expr: &'a Expr) -> Result<Value<'a>, ExpandError> {
        Ok(match expr {
            Expr::Bool(value) => Value::Bool(*value),
            Expr::Integer(number) => Value::Integer(*number),
            Expr::Float(number) => Value::Float(*number),
            Expr::Text(text) => text.as_str().into(),
            Expr::Value => Value::Float(self.value),
            Expr::Labels => Value::Labels(self.labels),
            Expr::ExternalLabels => Value::Labels(&EXTERNAL_LABELS),
            Expr::Variable(slot) => self.variables[*slot].clone(),
            Expr::Store(slot, expr) => {
                let value = self.evaluate(expr)?;
                self.variables[*slot] = value.clone();
                value
            }
            // Reading one label does not handle the text of the others.
            Expr::Label(labels, name) => self.evaluate_unpaid(labels)?.label(name),
            Expr::And(operands) => self.first_with_truth(false, operands)?,
            Expr::Or(operands) => self.first_with_truth(true, operands)?,
            Expr::Call(function, arguments) => {
                let arguments = arguments.iter().map(|argument| self.evaluate(argument));
                let arguments = arguments.collect::<Result<Vec<_>, _>>()?;
                function.call(&arguments, &mut self.budget)?
            }
            Expr::Format(verb, argument) => self.evaluate(argument)?.format(verb).into(),
        })
    }

    /// Returns the first operand that is as true as `truth`, or else the last one.
    fn first_with_truth(
        &mut self,
        truth: bool,
        operands: &'a [Expr],
    ) -> Result<Value<'a>, ExpandError> {
        let mut value = Value::Bool(!truth);
        for operand in operands {
            value = self.evaluate(operand)?;
            if value.is_true() == truth {
                break;
            }
        }
        Ok(value)
    }
}
