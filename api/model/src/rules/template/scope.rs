//! The variables that are visible while a template is parsed.

use super::error::InvalidAction;
use super::tree::{Expr, Slot};
use super::value::Type;

/// The name under which `with` and `range` declare their current value.
pub(super) const DOT: &str = ".";

/// The parser's knowledge of a value.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) kind: Type,
    /// Whether the value is the value of the series, or a formatted form of it.
    pub(super) shows_value: bool,
}

#[derive(Debug, Default)]
pub(super) struct Scope<'a> {
    /// The visible variables. A later one hides an earlier one of the same name.
    visible: Vec<(&'a str, Slot)>,
    slots: Vec<Shape>,
}

impl Shape {
    /// Returns the shape of a value that does not show the value of the series.
    pub(super) fn of(kind: Type) -> Self {
        Self {
            kind,
            shows_value: false,
        }
    }
}

impl<'a> Scope<'a> {
    pub(super) fn declare(&mut self, name: &'a str, shape: Shape) -> Slot {
        let slot = self.slots.len();
        self.slots.push(shape);
        self.visible.push((name, slot));
        slot
    }

    /// Returns the slot of a variable that gets a new value, which must be of the same type.
    pub(super) fn assign(&mut self, name: &str, shape: Shape) -> Result<Slot, InvalidAction> {
        let slot = self.slot(name);
        let slot = slot.ok_or_else(|| InvalidAction::UnknownVariable(name.to_owned()))?;
        let declared = &mut self.slots[slot];
        if declared.kind != shape.kind && declared.kind != Type::Mixed {
            return Err(InvalidAction::Types {
                name: name.to_owned(),
                expected: declared.kind.description(),
                actual: shape.kind.description().to_owned(),
            });
        }
        declared.shows_value |= shape.shows_value;
        Ok(slot)
    }

    /// Returns the expression that reads a declared variable.
    pub(super) fn read(&self, name: &str) -> Option<(Expr, Shape)> {
        let slot = self.slot(name)?;
        Some((Expr::Variable(slot), self.slots[slot]))
    }

    fn slot(&self, name: &str) -> Option<Slot> {
        let found = self.visible.iter().rfind(|(visible, _)| *visible == name);
        found.map(|(_, slot)| *slot)
    }

    /// Returns a mark for [`leave`](Self::leave).
    pub(super) fn enter(&self) -> usize {
        self.visible.len()
    }

    /// Hides the variables that were declared after `mark`.
    pub(super) fn leave(&mut self, mark: usize) {
        self.visible.truncate(mark);
    }

    pub(super) fn slot_count(&self) -> usize {
        self.slots.len()
    }
}
