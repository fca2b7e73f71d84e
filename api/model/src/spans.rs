//! The names of span kinds and statuses in TraceQL and selectors, indexed by their OTLP numbers.

pub const KINDS: [&str; 6] = [
    "unspecified",
    "internal",
    "server",
    "client",
    "producer",
    "consumer",
];

pub const STATUSES: [&str; 3] = ["unset", "ok", "error"];
