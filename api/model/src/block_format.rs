//! The formats in which blocks are written.

crate::named! {
    /// The format in which a tenant's blocks are written.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
    pub enum BlockFormat {
        #[default]
        Native => "native",
        Vparquet4 => "vparquet4",
        Vparquet5 => "vparquet5",
    }
}
