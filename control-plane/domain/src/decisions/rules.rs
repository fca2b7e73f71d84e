//! Validates decision segment commands and turns them into events.

use takt_model::{Revision, TenantId, UnixNano};

use super::{
    Command, Event, Index, MAX_AT_ONCE, MAX_LIVE, MAX_SEGMENTS, Rejection, RetireReason, Row,
    Segment, SegmentId, index,
};
use crate::precondition::{known, matches, present};
use crate::{Decided, Facts, Map, State};

pub(crate) fn decide(state: &State, command: &Command, facts: &Facts) -> Decided<Event> {
    Ok(match command {
        Command::Register { segments } => register(state, segments, facts.at)?,
        Command::Supersede {
            tenant,
            replaced,
            by,
        } => {
            present(state, tenant, None)?;
            supersede(&index(state, tenant), tenant, replaced, by, facts.at)?
        }
        Command::Retire {
            tenant,
            segment,
            if_match,
        } => {
            present(state, tenant, None)?;
            let index = index(state, tenant);
            let row = get(&index, tenant, *segment)?;
            matches(*if_match, row.version)?;
            retire(tenant, row)
        }
        Command::Expire { tenant } => {
            // Also allowed while the tenant is being deleted.
            known(state, tenant)?;
            expire(&index(state, tenant), tenant, state.now(facts.at))
        }
        Command::Forget { tenant, segments } => {
            present(state, tenant, None)?;
            forget(&index(state, tenant), tenant, segments)?
        }
    })
}

/// Returns an `Expire` command for each tenant with expired segments. One call examines at most `MAX_AT_ONCE`
/// segments, and later calls find the rest.
#[must_use]
pub fn due(state: &State, now: UnixNano) -> Vec<Command> {
    let expiring = state.decisions.expiring.iter();
    let over = expiring.take_while(|(expires, _, _)| *expires <= now);
    let mut tenants: Vec<&TenantId> = over
        .take(MAX_AT_ONCE)
        .map(|(_, tenant, _)| tenant)
        .collect();
    tenants.sort_unstable();
    tenants.dedup();
    let expire = |tenant: &TenantId| Command::Expire {
        tenant: tenant.clone(),
    };
    tenants.into_iter().map(expire).collect()
}

/// Returns the event that clears the segments of a deleted tenant, if the tenant has an index.
pub(crate) fn farewell(state: &State, tenant: &TenantId) -> Option<crate::Event> {
    state.decisions.of(tenant)?;
    let tenant = tenant.clone();
    Some(Event::Cleared { tenant }.into())
}

/// Returns a copy of the tenant's index. The copy is cheap, because it shares its contents.
fn index(state: &State, tenant: &TenantId) -> Index {
    state.decisions.of(tenant).cloned().unwrap_or_default()
}

fn get<'a>(index: &'a Index, tenant: &TenantId, segment: SegmentId) -> Result<&'a Row, Rejection> {
    index.get(segment).ok_or_else(|| Rejection::SegmentUnknown {
        tenant: tenant.clone(),
        segment,
    })
}

/// Registers the new segments. Skips a segment that has expired, or whose tenant is unknown, deleted or at its limit,
/// so that it does not block the others. [`unregistered`] reports skipped segments to the sampler.
fn register(state: &State, segments: &[(TenantId, Segment)], now: UnixNano) -> Decided<Event> {
    if segments.len() > MAX_AT_ONCE {
        return Err(Rejection::TooMany(segments.len()).into());
    }
    let mut scratch: Map<TenantId, Index> = Map::new();
    let mut events = Vec::new();
    for (tenant, segment) in segments {
        let mut within = scratch
            .get(tenant)
            .cloned()
            .unwrap_or_else(|| index(state, tenant));
        match admit(state, &within, tenant, segment, now) {
            Ok(true) => {}
            Ok(false) => continue,
            Err(why) if is_left_out(&why) => continue,
            Err(why) => return Err(why),
        }
        within.insert(Row::new(segment.clone(), now, Revision(0)));
        scratch.insert(tenant.clone(), within);
        events.push(Event::Registered {
            tenant: tenant.clone(),
            segment: Box::new(segment.clone()),
        });
    }
    Ok(events)
}

/// Returns the segments of a completed request that are not in the index, each with the reason. The reason is `None`
/// if the segment would be accepted now. The result comes from the current index, so it is also correct for a request
/// that is retried with the same ID.
#[must_use]
pub fn unregistered<'a>(
    state: &State,
    segments: &'a [(TenantId, Segment)],
    now: UnixNano,
) -> Vec<(&'a TenantId, SegmentId, Option<crate::Rejection>)> {
    let unregistered = segments.iter().filter_map(|(tenant, segment)| {
        let why = match admit(state, &index(state, tenant), tenant, segment, now) {
            Ok(false) => return None,
            Ok(true) => None,
            Err(why) => Some(why),
        };
        Some((tenant, segment.id, why))
    });
    unregistered.collect()
}

/// Validates a segment for registration. Returns `false` if it is already registered.
fn admit(
    state: &State,
    within: &Index,
    tenant: &TenantId,
    segment: &Segment,
    now: UnixNano,
) -> Result<bool, crate::Rejection> {
    present(state, tenant, None)?;
    if !is_new(within, segment)? {
        return Ok(false);
    }
    sound(segment, now)?;
    room(within, tenant, 0)?;
    free(within, segment, &[])?;
    Ok(true)
}

/// Returns whether a rejection is not the caller's fault, so that the segment is skipped and the command succeeds.
fn is_left_out(why: &crate::Rejection) -> bool {
    matches!(
        why,
        crate::Rejection::TenantUnknown(_)
            | crate::Rejection::TenantDeleted(_)
            | crate::Rejection::Decision(Rejection::Full(_) | Rejection::Expired(_))
    )
}

fn supersede(
    index: &Index,
    tenant: &TenantId,
    replaced: &[SegmentId],
    by: &Segment,
    now: UnixNano,
) -> Result<Vec<Event>, Rejection> {
    if !is_new(index, by)? {
        return Ok(Vec::new());
    }
    if replaced.is_empty() {
        return Err(Rejection::ReplacesNothing(by.id));
    }
    if replaced.len() > MAX_AT_ONCE {
        return Err(Rejection::TooMany(replaced.len()));
    }
    sound(by, now)?;
    let mut replaced = replaced.to_vec();
    replaced.sort_unstable();
    if let Some(twice) = replaced.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(Rejection::NamedTwice(twice[0]));
    }
    let mut rows = Vec::new();
    for id in &replaced {
        let row = get(index, tenant, *id)?;
        if row.retired.is_some() {
            return Err(Rejection::Retired(*id));
        }
        rows.push(row);
    }
    room(index, tenant, replaced.len())?;
    free(index, by, &replaced)?;
    if let Some(what) = index::difference(&rows, by) {
        return Err(Rejection::NotTheSame { by: by.id, what });
    }
    Ok(vec![Event::Superseded {
        tenant: tenant.clone(),
        replaced,
        by: Box::new(by.clone()),
    }])
}

fn retire(tenant: &TenantId, row: &Row) -> Vec<Event> {
    if row.retired.is_some() {
        return Vec::new();
    }
    vec![Event::Retired {
        tenant: tenant.clone(),
        segment: row.segment.id,
        reason: RetireReason::Asked,
    }]
}

fn expire(index: &Index, tenant: &TenantId, now: UnixNano) -> Vec<Event> {
    let over = |row: &&Row| row.retired.is_none() && row.segment.expires_at <= now;
    let rows = index.rows().filter(over).take(MAX_AT_ONCE);
    rows.map(|row| Event::Retired {
        tenant: tenant.clone(),
        segment: row.segment.id,
        reason: RetireReason::Expired,
    })
    .collect()
}

/// Removes segments from the index, ignoring those that are already gone.
fn forget(
    index: &Index,
    tenant: &TenantId,
    segments: &[SegmentId],
) -> Result<Vec<Event>, Rejection> {
    if segments.len() > MAX_AT_ONCE {
        return Err(Rejection::TooMany(segments.len()));
    }
    let mut events = Vec::new();
    let mut sorted = segments.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    for segment in sorted {
        match index.get(segment) {
            None => {}
            // A segment without offsets is built from blocks, so its deletion loses no decision.
            Some(row) if row.retired.is_none() && !row.segment.ranges.is_empty() => {
                return Err(Rejection::Live(segment));
            }
            Some(_) => events.push(Event::Forgotten {
                tenant: tenant.clone(),
                segment,
            }),
        }
    }
    Ok(events)
}

/// Returns `false` if an identical segment is registered, even a retired one. Fails if a different segment has the ID.
fn is_new(index: &Index, segment: &Segment) -> Result<bool, Rejection> {
    match index.get(segment.id) {
        None => Ok(true),
        Some(row) if row.segment == *segment => Ok(false),
        Some(_) => Err(Rejection::SegmentDiffers(segment.id)),
    }
}

fn sound(segment: &Segment, now: UnixNano) -> Result<(), Rejection> {
    segment.check().map_err(|flaw| Rejection::Invalid {
        segment: segment.id,
        flaw,
    })?;
    if segment.expires_at <= now {
        return Err(Rejection::Expired(segment.id));
    }
    Ok(())
}

/// Checks that the tenant can have one more segment after `retiring` live segments are retired.
fn room(index: &Index, tenant: &TenantId, retiring: usize) -> Result<(), Rejection> {
    let live = index.live().saturating_sub(retiring);
    if live >= MAX_LIVE || index.len() >= MAX_SEGMENTS {
        return Err(Rejection::Full(tenant.clone()));
    }
    Ok(())
}

/// Checks that the segment's offsets overlap no live segment, except those in the sorted list `but`.
fn free(index: &Index, segment: &Segment, but: &[SegmentId]) -> Result<(), Rejection> {
    for range in &segment.ranges {
        for by in index.overlapping(range) {
            if but.binary_search(&by).is_err() {
                return Err(Rejection::Overlaps { range: *range, by });
            }
        }
    }
    Ok(())
}
