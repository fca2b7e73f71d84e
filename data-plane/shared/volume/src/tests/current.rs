//! Tests the current volume, on which the savings of remedies are based.

use std::ops::Range;

use takt_model::TimeRange;
use takt_test_spans::{SpanExt as _, WithAttributes as _, encode, service, span};

use super::causes::{USUAL, WITH_BODY, request};
use super::{HOUR, MONDAY, analyze, assert_near, at, shop};
use crate::{Profile, VolumeAnalysis, VolumeRecorder};

const BODY: &str = "http.request.body";
/// The encoded size of the attribute [`BODY`] in [`WITH_BODY`].
const BODY_BYTES: f64 = 1428.0;
const STEP_SECONDS: u32 = 60;
/// Some of the rates rest on a few hundred samples.
const TOLERANCE: f64 = 0.08;

/// Returns the number of requests in each minute of an hour, which is counted from [`MONDAY`].
fn usual_requests(hour: u64) -> u32 {
    match (hour / 24 % 7, hour % 24) {
        (0..5, 8..20) => 3,
        _ => 1,
    }
}

fn analyze_hours(hours: u64, deployed: u64, outage: &Range<u64>) -> VolumeAnalysis {
    analyze(
        &record_hours(hours, deployed, outage),
        MONDAY + hours * HOUR,
    )
}

/// Records `hours` of traffic, with the attribute [`BODY`] from the hour `deployed`. No spans
/// arrive in the hours of `outage`.
fn record_hours(hours: u64, deployed: u64, outage: &Range<u64>) -> VolumeRecorder {
    let recorder = VolumeRecorder::default();
    let now = MONDAY + hours * HOUR;
    for second in (MONDAY..now).step_by(STEP_SECONDS as usize) {
        let hour = (second - MONDAY) / HOUR;
        if outage.contains(&hour) {
            continue;
        }

        let traffic = if hour < deployed { USUAL } else { WITH_BODY };
        let requests = request(traffic, second).repeat(usual_requests(hour) as usize);
        recorder.record(&shop(), true, at(now), &requests);
    }
    recorder
}

#[track_caller]
fn assert_weekly_average(analysis: &VolumeAnalysis) {
    let per_step = f64::from((0..7 * 24).map(usual_requests).sum::<u32>()) / (7.0 * 24.0);
    let expected = BODY_BYTES * per_step / f64::from(STEP_SECONDS);
    assert_near(
        analysis.attribute_volume(BODY).bytes_per_second,
        expected,
        TOLERANCE,
    );
}

#[test]
fn a_recent_outage_does_not_lower_the_current_volume() {
    let now = 10 * 24 + 13;
    for outage in [now - 21..now - 2, now - 4..now - 1, now - 52..now - 3] {
        assert_weekly_average(&analyze_hours(now, 0, &outage));
    }
}

#[test]
fn an_outage_neither_ends_a_change_nor_lowers_its_volume() {
    let now = 11 * 24 + 13;
    let outage = now - 21..now - 2;
    let analysis = analyze_hours(now, 10 * 24 + 11, &outage);
    assert_weekly_average(&analysis);

    let report = analysis.report(at(MONDAY + now * HOUR), None, true);
    let change = report.change.unwrap();
    let ratio = request(WITH_BODY, MONDAY).len() as f64 / request(USUAL, MONDAY).len() as f64;
    assert_eq!(change.until, None);
    assert_near(change.ratio, ratio, 0.05);
    assert_eq!(change.causes[0].attribute, BODY);
}

#[test]
fn an_outage_in_the_week_before_a_change_is_no_part_of_the_cycle() {
    let now = 16 * 24 + 15;
    let outage = 9 * 24 + 9..9 * 24 + 14;
    assert_weekly_average(&analyze_hours(now, now - 4, &outage));
}

#[test]
fn a_long_outage_in_the_first_week_is_left_out() {
    let now = 4 * 24 + 20;
    let analysis = analyze_hours(now, 0, &(now - 30..now - 3));

    let expected = BODY_BYTES * 2.0 / f64::from(STEP_SECONDS);
    assert_near(
        analysis.attribute_volume(BODY).bytes_per_second,
        expected,
        TOLERANCE,
    );
}

#[test]
fn constant_traffic_does_not_follow_the_cycle_of_the_tenant() {
    // The traffic ends on a Wednesday afternoon, and on a Sunday night.
    for hours in [16 * 24 + 15, 20 * 24 + 23] {
        let recorder = VolumeRecorder::default();
        let now = MONDAY + hours * HOUR;
        for second in (MONDAY..now).step_by(STEP_SECONDS as usize) {
            let count = usual_requests((second - MONDAY) / HOUR) as usize;
            let probe = span(1, 2).named("GET /healthz").starting_at(at(second).0);
            let probe = probe.with_attribute(BODY, "x".repeat(1400));
            let requests = [
                request(USUAL, second).repeat(8 * count),
                encode([service("web", [probe])]),
            ];
            recorder.record(&shop(), true, at(now), &requests.concat());
        }

        let analysis = analyze(&recorder, now);

        let expected = BODY_BYTES / f64::from(STEP_SECONDS);
        assert_near(
            analysis.attribute_volume(BODY).bytes_per_second,
            expected,
            TOLERANCE,
        );
        let uncorrected = analysis.bytes_per_second_of(&[BODY.to_owned()]);
        let correction = analysis.cycle_correction("web", "GET /healthz");
        assert_near(uncorrected * correction, expected, 0.05);
    }
}

#[test]
fn a_range_that_begins_on_a_weekend_is_compared_with_the_week_before() {
    let recorder = record_hours(14 * 24 + 18, 0, &(0..0));
    let range = TimeRange {
        start: at(MONDAY + 12 * 24 * HOUR),
        end: at(MONDAY + (14 * 24 + 18) * HOUR),
    };

    let analysis = VolumeAnalysis::new(Profile::combine(recorder.unsaved(&shop())), range);

    let report = analysis.report(range.end, None, true);
    assert_eq!(report.summary, "Volume is steady.");
    assert_eq!(report.hours[0].start, range.start.0);
}

#[test]
fn the_only_weekend_is_no_outage() {
    assert_weekly_average(&analyze_hours(7 * 24 + 13, 0, &(0..0)));
}

#[test]
fn the_current_volume_of_an_attribute_is_its_average_over_a_week() {
    let is_busy = |second: u64| {
        let hour = (second - MONDAY) / HOUR;
        hour / 24 % 7 < 5 && (9..18).contains(&(hour % 24))
    };
    let is_sent = |second: &u64| is_busy(*second) || second.is_multiple_of(600);
    let week = (MONDAY..MONDAY + 7 * 24 * HOUR).step_by(120);
    let requests_per_second = week.filter(is_sent).count() as f64 / (7 * 24 * HOUR) as f64;

    // The attribute is three hours old on a Wednesday, and five days on a Sunday.
    for (deployed, now) in [(9 * 24 + 11, 9 * 24 + 14), (8 * 24 + 12, 13 * 24 + 23)] {
        let recorder = VolumeRecorder::default();
        let now = MONDAY + now * HOUR;
        for second in (MONDAY..now).step_by(120).filter(is_sent) {
            let traffic = match second < MONDAY + deployed * HOUR {
                true => USUAL,
                false => WITH_BODY,
            };
            recorder.record(&shop(), true, at(now), &request(traffic, second));
        }

        let volume = analyze(&recorder, now).attribute_volume(BODY);
        assert_near(
            volume.bytes_per_second,
            BODY_BYTES * requests_per_second,
            0.1,
        );
    }
}

#[test]
fn growth_during_the_last_week_is_not_averaged_like_a_cycle() {
    let recorder = VolumeRecorder::default();
    let now = MONDAY + 18 * 24 * HOUR;
    for second in (MONDAY..now).step_by(300) {
        let day = usize::try_from((second - MONDAY) / (24 * HOUR)).unwrap();
        let traffic = USUAL.with_body(200 * (day + 1));
        recorder.record(&shop(), true, at(now), &request(traffic, second));
    }

    let volume = analyze(&recorder, now).attribute_volume(BODY);
    assert_near(volume.bytes_per_second, 3600.0 / 300.0, 0.05);
}
