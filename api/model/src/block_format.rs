//! The formats in which blocks are written.

/// In which format a tenant's blocks are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BlockFormat {
    #[default]
    Native,
    Vparquet4,
    Vparquet5,
}

impl BlockFormat {
    pub const ALL: [Self; 3] = [Self::Native, Self::Vparquet4, Self::Vparquet5];

    /// As people write it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::Vparquet4 => "vparquet4",
            Self::Vparquet5 => "vparquet5",
        }
    }
}
