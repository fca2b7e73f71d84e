use std::f64::consts::TAU;
use std::ops::Range;

use super::random_numbers;
use crate::change::{Change, Comparison, Direction, Series};

const DAY: usize = 1440;
const HOUR: usize = 60;

fn find(minutes: usize, weekday: usize, factor: impl Fn(usize) -> f64) -> Option<Change> {
    noisy_series(minutes, weekday, factor).largest_change(0)
}

fn noisy_series(minutes: usize, weekday: usize, factor: impl Fn(usize) -> f64) -> Series {
    Series::new(&noisy_values(minutes, weekday, factor), DAY, weekday * DAY)
}

/// Returns minutes of noisy traffic that is low at night and on weekends. `factor`
/// scales each minute, and `weekday` is the first day of the series, counted from Monday.
fn noisy_values(minutes: usize, weekday: usize, factor: impl Fn(usize) -> f64) -> Vec<f64> {
    let mut random = random_numbers((minutes + weekday) as u64);
    let value = |minute: usize| {
        let daily = 1.0 - 0.6 * (TAU * minute as f64 / DAY as f64).cos();
        let is_weekend = (minute / DAY + weekday) % 7 >= 5;
        let weekly = if is_weekend { 0.3 } else { 1.0 };
        let burst = if random() < 0.002 { 20.0 } else { 1.0 };
        1000.0 * daily * weekly * burst * (0.7 + 0.6 * random()) * factor(minute)
    };
    (0..minutes).map(value).collect()
}

fn from(start: usize, factor: f64) -> impl Fn(usize) -> f64 {
    move |minute| if minute >= start { factor } else { 1.0 }
}

#[track_caller]
fn assert_about(actual: usize, expected: usize) {
    assert!(actual.abs_diff(expected) <= 20, "{actual} for {expected}");
}

#[test]
fn daily_and_weekly_cycles_are_no_change() {
    for weekday in 0..7 {
        for minutes in [10 * DAY + 9 * HOUR, 31 * DAY] {
            assert_eq!(find(minutes, weekday, |_| 1.0), None, "{weekday} {minutes}");
        }
    }
    assert_eq!(find(30 * HOUR, 0, |_| 1.0), None);
}

#[test]
fn early_holidays_and_a_recovered_outage_are_no_change() {
    let holidays = |minute| {
        if (2..4).contains(&(minute / DAY)) {
            0.3
        } else {
            1.0
        }
    };
    assert_eq!(find(18 * DAY, 0, holidays), None);

    let outage = 9 * DAY + 16 * HOUR..10 * DAY + 11 * HOUR;
    let factor = |minute| if outage.contains(&minute) { 0.0 } else { 1.0 };
    assert_eq!(find(outage.end + 2 * HOUR, 0, factor), None);
}

#[test]
fn a_holiday_on_any_day_is_no_change_in_the_following_weeks() {
    for holiday in 7..14 {
        let factor = |minute| if minute / DAY == holiday { 0.3 } else { 1.0 };
        for days in [holiday + 8, holiday + 22] {
            assert_eq!(find(days * DAY, 0, factor), None, "{holiday} {days}");
        }
    }
}

#[test]
fn the_weekend_may_be_on_any_days() {
    // The volume triples on the first day of a weekend that the calendar knows nothing about.
    for weekday in 1..7 {
        let start = (19 - weekday) * DAY + 9 * HOUR;
        let values = noisy_values(start + 30 * HOUR, weekday, from(start, 3.0));

        let change = Series::new(&values, DAY, 0).largest_change(0);

        assert_about(change.expect("a change").period.start, start);
    }
}

#[test]
fn an_outage_on_any_day_of_the_week_is_a_dip_as_soon_as_it_ends() {
    let outage = 16 * DAY + 7 * HOUR..17 * DAY + HOUR;
    let factor = |minute| if outage.contains(&minute) { 0.0 } else { 1.0 };
    for weekday in 0..7 {
        let series = noisy_series(outage.end + HOUR, weekday, factor);

        assert_eq!(series.largest_change(0), None, "{weekday}");
        let dip = series.dips().first().expect("a dip");
        assert_about(dip.period.start, outage.start);
        assert_about(dip.period.end, outage.end);
    }
}

#[test]
fn a_nightly_job_is_no_change() {
    let nightly = |minute| if minute % DAY < HOUR { 30.0 } else { 1.0 };
    assert_eq!(find(15 * DAY + HOUR, 0, nightly), None);
}

#[test]
fn a_new_nightly_job_lasts_for_as_long_as_it_runs() {
    let start = 9 * DAY + HOUR;
    let job = |days: Range<usize>, weekdays: usize| {
        move |minute: usize| {
            let day = minute / DAY;
            let runs = days.contains(&day) && day % 7 < weekdays && minute % DAY / HOUR == 1;
            if runs { 100.0 } else { 1.0 }
        }
    };

    // The second series ends on a Sunday, and its job does not run on weekends.
    for (minutes, weekdays) in [(16 * DAY + 14 * HOUR, 7), (20 * DAY + 15 * HOUR, 5)] {
        let change = find(minutes, 0, job(9..99, weekdays)).expect("a change");
        assert_about(change.period.start, start);
        assert_eq!(change.period.end, minutes);
        assert_eq!(change.comparison.after.len(), DAY);
    }

    let change = find(18 * DAY, 0, job(9..12, 7)).expect("a change");
    assert_about(change.period.start, start);
    assert_about(change.period.end, start + 2 * DAY + HOUR);
}

#[test]
fn a_lasting_increase_is_found_with_its_start() {
    let cases = [
        (31 * DAY, 22 * DAY + 14 * HOUR, 3.0),
        // This series ends on a Sunday, when even the tripled volume is below a weekday's.
        (28 * DAY, 22 * DAY + 14 * HOUR, 3.0),
        // This increase begins on a Saturday, and stays below the volume of the Friday.
        (13 * DAY + 15 * HOUR, 12 * DAY + 10 * HOUR, 3.0),
        (31 * DAY, 15 * DAY + 10 * HOUR, 1.5),
        (3 * DAY + 15 * HOUR, 3 * DAY + 14 * HOUR, 9.0),
        (3 * DAY, DAY + 14 * HOUR, 2.0),
    ];
    for (minutes, start, factor) in cases {
        let change = find(minutes, 0, from(start, factor)).expect("a change");
        assert_eq!(change.direction, Direction::Up);
        assert_about(change.period.start, start);
        assert_eq!(change.period.end, minutes, "{start}");
    }
}

#[test]
fn an_increase_that_has_ended_has_both_times() {
    let start = 9 * DAY + 10 * HOUR;
    for end in [start + 3 * HOUR, start + 2 * DAY] {
        let factor = |minute| match (start..end).contains(&minute) {
            true => 9.0,
            false => 1.0,
        };
        let change = find(20 * DAY, 0, factor).expect("a change");
        assert_about(change.period.start, start);
        assert_about(change.period.end, end);
    }
}

#[test]
fn growth_in_steps_or_over_many_days_is_found_whole() {
    let steps = |minute| from(4 * DAY, 3.0)(minute) * from(9 * DAY, 3.0)(minute);
    let change = find(14 * DAY, 0, steps).expect("a change");
    assert_eq!(change.period.end, 14 * DAY);

    let gradual = |minute: usize| 1.15_f64.powf(minute as f64 / DAY as f64);
    let change = find(18 * DAY, 0, gradual).expect("a change");
    assert!(change.period.start < 9 * DAY, "{change:?}");
    assert_eq!(change.period.end, 18 * DAY);
    let Comparison { before, after } = change.comparison;
    assert_eq!(after.start - before.start, 14 * DAY);
}

#[test]
fn a_long_increase_is_larger_than_a_steeper_short_one() {
    let start = 9 * DAY + 12 * HOUR;
    let factor = |minute| match minute / DAY {
        4 => 4.0,
        _ => from(start, 2.0)(minute),
    };
    assert_about(find(18 * DAY, 0, factor).unwrap().period.start, start);
}

#[test]
fn a_new_job_at_a_time_without_traffic_is_found() {
    let value = |minute: usize| match (minute / DAY, minute % DAY / HOUR) {
        (_, 9..17) => 1.0,
        (4, 1..5) => 30.0,
        _ => 0.0,
    };
    let values: Vec<f64> = (0..5 * DAY).map(value).collect();
    let change = Series::new(&values, DAY, 0).largest_change(0).unwrap();
    assert_eq!(change.period, 4 * DAY + HOUR..4 * DAY + 5 * HOUR);
}

#[test]
fn an_increase_that_began_in_a_quiet_night_is_found_before_the_day() {
    let start = 3 * DAY + HOUR;
    let value = |minute: usize| match minute % DAY / HOUR {
        9..17 => 100.0,
        _ => from(start, 4.0)(minute),
    };
    let values: Vec<f64> = (0..start + 3 * HOUR).map(value).collect();
    let change = Series::new(&values, DAY, 0).largest_change(0).unwrap();
    assert_eq!(change.period, start..values.len());
}

#[test]
fn a_decrease_is_found_if_there_is_no_increase() {
    let start = 2 * DAY + 12 * HOUR;
    let change = find(4 * DAY, 0, from(start, 0.4)).expect("a change");
    assert_eq!(change.direction, Direction::Down);
    assert_about(change.period.start, start);
}

#[test]
fn short_and_empty_series_have_no_change() {
    for values in [&[][..], &[5.0], &[0.0; 100], &[1.0, 100.0, 100.0]] {
        assert_eq!(Series::new(values, DAY, 0).largest_change(0), None);
    }
}
