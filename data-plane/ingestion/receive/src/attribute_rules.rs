//! Applies a tenant's attribute rules to a request, before any other component sees its spans.

use bytes::Bytes;
use takt_attribute_rules::{ResultTooLarge, Rewriter};
use takt_distributor::{Distributor, RETRY_AFTER};
use takt_kit::{ApiError, ErrorCode, FairReservation};
use takt_model::TenantId;
use takt_policy::enforced_attribute::EnforcedAttribute;
use takt_trace::stamp::{max_len_after_enforcement, restore_required_attributes};

use crate::error::ReceiveError;

/// A longer request is rewritten on a blocking thread.
const MAX_INLINE_BYTES: usize = 256 << 10;

/// Bytes by which a request may grow before it needs more than the usual reservation.
const USUAL_GROWTH: usize = 16 << 10;

/// Returns the rewriter for a tenant's rules, or `None` if the tenant has no rules.
pub(crate) fn rewriter_for(
    distributor: &Distributor,
    tenant: &TenantId,
) -> Result<Option<Rewriter>, ReceiveError> {
    let limits = distributor.limits(tenant).map_err(ReceiveError::Rejected)?;
    if limits.attribute_rules.is_empty() {
        return Ok(None);
    }

    let rewriter = Rewriter::new(&limits.attribute_rules, limits.hash_secret.as_ref(), tenant);
    rewriter.map(Some).map_err(|why| {
        let message = format!("cannot apply the attribute rules of tenant `{tenant}`: {why}");
        let error = ApiError::new(
            ErrorCode::Unavailable,
            "ATTRIBUTE_RULES_UNSUPPORTED",
            message,
        );
        ReceiveError::Rejected(error.with_retry_after(RETRY_AFTER))
    })
}

/// Returns the rewritten request, and `reservation` adjusted to its size. The resource attributes
/// in `protected` keep their values. Fails if the result is longer than `limit` bytes.
pub(crate) async fn apply_rules(
    rewriter: Rewriter,
    protected: Vec<EnforcedAttribute>,
    request: Bytes,
    mut reservation: FairReservation,
    limit: usize,
) -> Result<(Bytes, FairReservation), ReceiveError> {
    let is_short = request.len() <= MAX_INLINE_BYTES;
    let work = move || {
        let request = match rewrite(&rewriter, &request, &mut reservation, limit)? {
            None => request,
            Some(rewritten) if protected.is_empty() => rewritten.into(),
            Some(rewritten) => {
                let longest = max_len_after_enforcement(&rewritten, &protected);
                if longest > limit {
                    return Err(ReceiveError::DecompressedTooLarge { limit });
                }
                reservation.grow(longest).map_err(ReceiveError::Busy)?;
                let restored = restore_required_attributes(&rewritten, &request, &protected);
                restored.map_err(ReceiveError::Malformed)?.into()
            }
        };
        reservation.shrink(reservation.bytes().saturating_sub(request.len()));
        Ok((request, reservation))
    };
    match is_short {
        true => work(),
        false => takt_kit::blocking(work).await,
    }
}

/// Rewrites a request, or returns `None` if nothing changes. Few requests grow, so it reserves more
/// memory only after an attempt has failed.
fn rewrite(
    rewriter: &Rewriter,
    request: &[u8],
    reservation: &mut FairReservation,
    limit: usize,
) -> Result<Option<Vec<u8>>, ReceiveError> {
    let mut max_bytes = limit.min(request.len() + USUAL_GROWTH);
    loop {
        let missing = (request.len() + max_bytes).saturating_sub(reservation.bytes());
        reservation.grow(missing).map_err(ReceiveError::Busy)?;
        match rewriter.rewrite_request(request, max_bytes) {
            Ok(rewritten) => return Ok(rewritten),
            Err(ResultTooLarge) if max_bytes < limit => max_bytes = limit.min(2 * max_bytes),
            Err(ResultTooLarge) => {
                let message = format!(
                    "request is larger than {limit} bytes after attribute rules have replaced its values; \
                     send smaller batches or raise `receivers.otlp.max_decompressed_bytes`"
                );
                let error = ApiError::new(ErrorCode::Invalid, "REQUEST_TOO_LARGE", message);
                return Err(ReceiveError::Rejected(error));
            }
        }
    }
}

/// Replaces a parser's message, which may quote the request, with the position that it ends with.
/// Rules cannot be applied to such a quote, because it lacks its key and may be incomplete.
pub(crate) fn without_quotes(message: &str) -> String {
    const WITHHELD: &str = "details are withheld because the tenant has attribute rules";
    let position = message.rsplit_once(" at line ").and_then(|(_, position)| {
        let (line, column) = position.split_once(" column ")?;
        Some((line.parse::<u32>().ok()?, column.parse::<u32>().ok()?))
    });
    match position {
        Some((line, column)) => format!("error at line {line} column {column}; {WITHHELD}"),
        None => WITHHELD.to_owned(),
    }
}
