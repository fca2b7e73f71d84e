//! The sizes of blocks, stripes and partitions, and how a job divides its memory.

/// Size limits for compaction, derived from the target size of a block and the memory limit of a job.
#[derive(Debug, Clone, Copy)]
pub struct SizeLimits {
    /// Native blocks are merged until they have at least this many spans.
    pub block_spans: u64,
    pub memory_bytes: usize,
}

impl SizeLimits {
    /// Target number of spans in a stripe. A stripe may exceed it by an eighth, or by more to keep a trace whole.
    pub(crate) fn target_stripe_spans(&self) -> u64 {
        (self.block_spans / 8).clamp(4, 128 << 10)
    }

    /// Maximum number of traces in a stripe. Fetching one trace reads about 25 bytes for every trace in its stripe.
    pub(crate) fn max_stripe_traces(&self) -> u64 {
        self.target_stripe_spans() / 4
    }

    /// Maximum memory for the spans of a stripe. Encoding them takes about three times as much.
    pub(crate) fn max_stripe_bytes(&self) -> usize {
        self.memory_bytes / 5
    }

    /// Maximum memory for the parts of split traces that a merge buffers until it has read their remaining parts.
    pub(crate) fn max_pending_trace_bytes(&self) -> usize {
        self.memory_bytes / 3
    }

    /// Maximum memory for the hashes of a new index partition. Further hashes are spilled to the object store.
    pub(crate) fn max_hash_buffer_bytes(&self) -> usize {
        self.memory_bytes / 4
    }

    /// Maximum memory for the finest rollup of a block while it is built. An hour of busy traffic takes about 60 MB.
    pub(crate) fn max_rollup_bytes(&self) -> usize {
        self.memory_bytes / 2
    }

    /// Number of spans after which a step that rebuilds rollups takes no further block. Each step rewrites the whole partition.
    pub(crate) fn spans_per_rollup_rebuild(&self) -> u64 {
        self.block_spans.saturating_mul(8)
    }

    /// Maximum number of traces in a merge. The merge first compares their IDs, which takes up to 16 bytes per trace.
    pub(crate) fn max_traces_per_merge(&self) -> u64 {
        self.memory_bytes as u64 / 24
    }

    /// Maximum number of traces in one search for the other parts of split traces, during retention or a redaction.
    pub(crate) fn max_traces_per_search(&self) -> u64 {
        self.memory_bytes as u64 / 64
    }

    /// Maximum number of split traces that a partition lists.
    pub(crate) fn max_split_traces(&self) -> usize {
        self.memory_bytes / 512
    }

    /// Maximum number of bytes that a job reads in one round of lookups of rootless traces.
    pub(crate) fn max_rootless_lookup_bytes(&self) -> u64 {
        self.memory_bytes as u64 / 4
    }
}
