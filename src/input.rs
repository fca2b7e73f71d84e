//! Reads the files that users write, in the same way for every command.

pub(crate) mod amount;
pub(crate) mod encoding;
pub(crate) mod scalar;
pub(crate) mod yaml;
