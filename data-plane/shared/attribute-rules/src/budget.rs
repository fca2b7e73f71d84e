//! Limits the work and the memory for searching one value.
//!
//! A budget depends only on the rules and on the value's length, so every process masks a value in
//! the same way, however busy it is. Only patterns count their work. The other steps read a value a
//! fixed number of times.

use std::cell::{Cell, RefCell};

use takt_model::re2::{OverBudget, WorkBudget};

/// Steps for each byte of a value and each pattern. Most patterns need fewer than ten.
pub(crate) const STEPS_PER_BYTE: usize = 512;
/// Bytes that are added to a value's length, because a search has a fixed cost too.
const EXTRA_BYTES: usize = 16;

/// Memory for each byte of a value. It suffices for a match at every byte.
const MEMORY_PER_BYTE: usize = 128;
const MIN_MEMORY_BYTES: usize = 64 << 10;
/// Maximum memory for one value. It fits into a tenant's share beside the largest request.
const MAX_MEMORY_BYTES: usize = 32 << 20;

/// Reserves memory for a total of the given number of bytes, and returns whether it is available.
pub type ReserveMemory<'a> = &'a dyn Fn(usize) -> bool;

/// The reason why the search of a value has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The value needs more than its budget, so it must be masked as a whole.
    OverBudget,
    /// The value is within its budget, but the memory is not available now.
    NoMemory,
}

/// The budget of one value. After the first failure, it grants nothing more, and the matches that
/// were found are incomplete.
pub(crate) struct Budget<'a> {
    work: RefCell<WorkBudget>,
    max_bytes: usize,
    used_bytes: Cell<usize>,
    reserve: ReserveMemory<'a>,
    stop: Cell<Option<Stop>>,
}

impl<'a> Budget<'a> {
    pub(crate) fn new(value: &[u8], steps_per_byte: usize, reserve: ReserveMemory<'a>) -> Self {
        let steps = steps_per_byte.saturating_mul(value.len() + EXTRA_BYTES);
        let bytes = MEMORY_PER_BYTE.saturating_mul(value.len());
        Self {
            work: RefCell::new(WorkBudget::new(steps)),
            max_bytes: bytes.clamp(MIN_MEMORY_BYTES, MAX_MEMORY_BYTES),
            used_bytes: Cell::new(0),
            reserve,
            stop: Cell::new(None),
        }
    }

    /// Returns whether the caller may allocate `bytes` more.
    pub(crate) fn allocate(&self, bytes: usize) -> bool {
        if self.check().is_err() {
            return false;
        }
        let used = self.used_bytes.get() + bytes;
        self.used_bytes.set(used);
        if used > self.max_bytes {
            self.stop.set(Some(Stop::OverBudget));
        } else if !(self.reserve)(used) {
            self.stop.set(Some(Stop::NoMemory));
        }
        self.check().is_ok()
    }

    /// Appends `item` if the budget allows it. It counts twice, because a list is copied as it grows.
    pub(crate) fn push<T>(&self, list: &mut Vec<T>, item: T) -> bool {
        let fits = self.allocate(2 * size_of::<T>());
        if fits {
            list.push(item);
        }
        fits
    }

    /// Runs `search` with the remaining work, unless the budget is spent.
    pub(crate) fn search(&self, search: impl FnOnce(&mut WorkBudget) -> Result<(), OverBudget>) {
        if self.check().is_ok() && search(&mut self.work.borrow_mut()).is_err() {
            self.stop.update(|stop| stop.or(Some(Stop::OverBudget)));
        }
    }

    pub(crate) fn check(&self) -> Result<(), Stop> {
        self.stop.get().map_or(Ok(()), Err)
    }
}
