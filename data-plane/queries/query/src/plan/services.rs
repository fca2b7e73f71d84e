//! The query of a service report, and the counter that evaluates it (ADR 111).

mod count;
pub(crate) mod report_key;

pub(crate) use self::count::ServiceSpanCounter;
