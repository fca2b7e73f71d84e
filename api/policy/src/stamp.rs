//! What is forced on spans that are sent.

/// An attribute that every resource must have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stamp {
    pub key: String,
    /// Which values are right; the first is put where there is none.
    pub values: Vec<String>,
    /// Whether another value is replaced. If not, its spans are refused.
    pub overwrites: bool,
}

impl Stamp {
    /// One value, whatever was sent.
    #[must_use]
    pub fn fixed(key: &str, value: &str) -> Self {
        Self {
            key: key.to_owned(),
            values: vec![value.to_owned()],
            overwrites: true,
        }
    }
}
