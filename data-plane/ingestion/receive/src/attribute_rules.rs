//! Applies a tenant's attribute rules to a request, before any other component sees its spans.

use std::cell::{Cell, RefCell};

use bytes::Bytes;
use takt_attribute_rules::{ResultTooLarge, Rewriter, RewrittenRequest};
use takt_distributor::{Distributor, RETRY_AFTER};
use takt_kit::fair_budget::TenantBudgetHandle;
use takt_kit::{ApiError, ErrorCode, FairPermit, FairReservation, FairSemaphore};
use takt_model::TenantId;
use takt_policy::enforced_attribute::EnforcedAttribute;
use takt_trace::stamp::{max_len_after_enforcement, restore_required_attributes};
use tokio::runtime::Handle;

use crate::error::ReceiveError;

/// The limit on the threads that apply rules. A tenant that has no thread may borrow one beyond it.
const MAX_THREADS: usize = 64;

/// Memory is reserved in multiples of this, because each reservation locks the shared budget.
const RESERVATION_STEP_BYTES: usize = 16 << 10;

/// The permits for the threads that apply rules.
///
/// A request can keep its thread for seconds, so tenants must not wait for each other's threads.
/// There are more threads than processors, and each of several tenants may occupy half of the
/// processors.
#[derive(Debug)]
pub(crate) struct RuleThreads(FairSemaphore);

impl RuleThreads {
    pub(crate) fn new(multitenancy: bool) -> Self {
        let processors = Handle::try_current().map_or(1, |it| it.metrics().num_workers());
        let per_tenant = match multitenancy {
            true => processors.div_ceil(2),
            false => processors,
        };
        Self(FairSemaphore::with_tenant_limit(MAX_THREADS, per_tenant))
    }

    pub(crate) async fn acquire(&self, sender: &TenantBudgetHandle) -> FairPermit {
        self.0.acquire(sender.tenant(), sender.credential()).await
    }
}

/// A request after the rules.
pub(crate) struct RequestAfterRules {
    pub(crate) request: Bytes,
    /// The memory of `request`.
    pub(crate) reservation: FairReservation,
    pub(crate) values_over_budget: u64,
}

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

/// Rewrites a request on a blocking thread, for which `permit` comes from the [`RuleThreads`]. The
/// resource attributes in `protected` keep their values. Fails if the result is longer than `limit`
/// bytes.
pub(crate) async fn apply_rules(
    rewriter: Rewriter,
    protected: Vec<EnforcedAttribute>,
    request: Bytes,
    mut reservation: FairReservation,
    limit: usize,
    permit: FairPermit,
) -> Result<RequestAfterRules, ReceiveError> {
    takt_kit::blocking(move || {
        // The work continues if the sender disconnects, so the permit must stay with it.
        let _permit = permit;
        let rewritten = rewrite(&rewriter, &request, &mut reservation, limit)?;
        let request = match rewritten.request {
            None => request,
            Some(rewritten) if protected.is_empty() => rewritten.into(),
            Some(rewritten) => {
                let longest = max_len_after_enforcement(&rewritten, &protected);
                if longest > limit {
                    return Err(ReceiveError::DecompressedTooLarge { limit });
                }
                let needed = request.len() + rewritten.len() + longest;
                let missing = needed.saturating_sub(reservation.bytes());
                reservation.grow(missing).map_err(ReceiveError::Busy)?;
                let restored = restore_required_attributes(&rewritten, &request, &protected);
                restored.map_err(ReceiveError::Malformed)?.into()
            }
        };
        reservation.shrink(reservation.bytes().saturating_sub(request.len()));
        Ok(RequestAfterRules {
            request,
            reservation,
            values_over_budget: rewritten.values_over_budget,
        })
    })
    .await
}

/// Rewrites a request, and adds the memory for that to the sender's `reservation`.
fn rewrite(
    rewriter: &Rewriter,
    request: &[u8],
    reservation: &mut FairReservation,
    limit: usize,
) -> Result<RewrittenRequest, ReceiveError> {
    let reservation = RefCell::new(reservation);
    let rejection = Cell::new(None);
    let reserve = |bytes: usize| {
        let mut reservation = reservation.borrow_mut();
        let needed = request.len() + bytes.next_multiple_of(RESERVATION_STEP_BYTES);
        let missing = needed.saturating_sub(reservation.bytes());
        if missing > 0
            && let Err(why) = reservation.grow(missing)
        {
            rejection.set(Some(why));
            return false;
        }
        true
    };

    let rewritten = rewriter.rewrite_request_within(request, limit, &reserve);
    rewritten.map_err(|ResultTooLarge| match rejection.get() {
        Some(why) => ReceiveError::Busy(why),
        None => {
            let message = format!(
                "request is larger than {limit} bytes after attribute rules have replaced its values; \
                 send smaller batches or raise `receivers.otlp.max_decompressed_bytes`"
            );
            let error = ApiError::new(ErrorCode::Invalid, "REQUEST_TOO_LARGE", message);
            ReceiveError::Rejected(error)
        }
    })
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

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::{Arc, Barrier};

    use futures::FutureExt as _;
    use takt_kit::FairBudget;

    use super::*;

    fn sender(tenant: &str) -> Arc<TenantBudgetHandle> {
        FairBudget::new(1 << 20, 0).register_active_tenant(TenantId::new(tenant).unwrap(), None)
    }

    #[tokio::test]
    async fn busy_tenants_leave_a_thread_for_the_next_one() {
        let threads = RuleThreads::new(true);
        let mut held = Vec::new();
        for number in 0..20 {
            let sender = sender(&format!("team-{number}"));
            held.push(threads.acquire(&sender).now_or_never().unwrap());
            assert!(threads.acquire(&sender).now_or_never().is_none());
        }
    }

    #[test]
    fn even_a_short_request_is_rewritten_off_the_async_thread() {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.max_blocking_threads(1).build().unwrap();
        let barrier = Arc::new(Barrier::new(2));
        let blocked = Arc::clone(&barrier);
        let _only_thread = runtime.spawn_blocking(move || blocked.wait());

        let shop = sender("shop");
        let rules = r#"[{"name":"a","action":"mask","pattern":"x"}]"#.parse().unwrap();
        let rewriter = Rewriter::new(&rules, None, shop.tenant()).unwrap();
        runtime.block_on(async {
            let permit = RuleThreads::new(true).acquire(&shop).await;
            let (request, memory) = (Bytes::new(), shop.new_reservation());
            let mut applied = pin!(apply_rules(
                rewriter,
                Vec::new(),
                request,
                memory,
                0,
                permit
            ));

            let has_waited = (&mut applied).now_or_never().is_none();
            barrier.wait();
            assert!(has_waited);
            assert!(applied.await.is_ok());
        });
    }
}
