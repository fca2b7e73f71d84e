//! Live spans as readers get them.

use std::sync::Arc;

use takt_model::BlockId;
use takt_trace::SpanColumns;

use crate::open::Piece;

/// Live spans of one tenant: a piece of the open segment, or a sealed one that is being written to a
/// block. They never change, and nobody waits for who holds them.
#[derive(Debug, Clone)]
pub struct Segment {
    piece: Arc<Piece>,
    block: Option<BlockId>,
}

impl Segment {
    pub(crate) fn open(piece: &Arc<Piece>) -> Self {
        Self {
            piece: Arc::clone(piece),
            block: None,
        }
    }

    /// Wraps spans that no longer change: sealed spans, or the part of a segment that a caller may see.
    #[must_use]
    pub fn of(columns: SpanColumns) -> Self {
        let piece = Piece {
            columns,
            ..Piece::default()
        };
        Self::open(&Arc::new(piece))
    }

    /// The same as a part of what is being written to a block, if to any.
    #[must_use]
    pub fn bound_for(self, block: Option<BlockId>) -> Self {
        Self { block, ..self }
    }

    #[must_use]
    pub fn columns(&self) -> &SpanColumns {
        &self.piece.columns
    }

    /// The block this segment is being written to. When the block list already holds that block,
    /// the same spans are there: read one of the two.
    #[must_use]
    pub fn block(&self) -> Option<BlockId> {
        self.block
    }
}
