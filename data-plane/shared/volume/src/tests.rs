mod causes;
mod changes;
mod current;
mod samples;
mod storage;

use takt_follower::View;
use takt_lifecycle::{Retention, Sweep};
use takt_model::{TenantId, TimeRange, UnixNano};

use crate::{Profile, VolumeAnalysis, VolumeRecorder};

/// Monday, 4 January 2027, 00:00 UTC.
const MONDAY: u64 = 1_799_020_800;
const HOUR: u64 = 3600;

fn shop() -> TenantId {
    TenantId::new("shop").unwrap()
}

fn until(now: u64) -> TimeRange {
    TimeRange {
        start: UnixNano::MIN,
        end: at(now),
    }
}

fn analyze(recorder: &VolumeRecorder, now: u64) -> VolumeAnalysis {
    VolumeAnalysis::new(Profile::combine(recorder.unsaved(&shop())), until(now))
}

fn at(seconds: u64) -> UnixNano {
    UnixNano::from_secs(seconds)
}

/// Returns the default retention of 14 days during a full sweep.
fn retention_at(now: UnixNano) -> Retention {
    let sweep = Sweep {
        now,
        is_full: true,
        ..Sweep::default()
    };
    Retention::new(sweep, View::default().into())
}

/// Returns a function that draws numbers from 0 to 1.
fn random_numbers(seed: u64) -> impl FnMut() -> f64 {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    move || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 11) as f64 / (1_u64 << 53) as f64
    }
}

#[track_caller]
fn assert_near(actual: f64, expected: f64, tolerance: f64) {
    let error = (actual / expected - 1.0).abs();
    assert!(error <= tolerance, "{actual} is not near {expected}");
}
