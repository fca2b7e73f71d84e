//! Detection on generated timelines, which stand in for the rollups of a large system.

use std::f64::consts::TAU;

use takt_model::{TimeRange, UnixNano};
use takt_query::scan::{CELLS_PER_SLOT, FIRST_TALLY, STORED_COUNT, ServiceMapNodeId};
use takt_trace::services::NodeKind;
use takt_trace::span_groups::{MINUTE, mix_bits};

use super::episodes::{Episode, build_episodes};
use super::symptoms::find_symptoms;
use super::{HISTORY_MINUTES, SymptomKind};
use crate::timeline::{Series, Steps, Timeline};

const DAY: u64 = 24 * 60;

struct Random(u64);

impl Random {
    fn uniform(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(1);
        ((mix_bits(self.0) >> 11) as f64 + 0.5) / (1_u64 << 53) as f64
    }

    fn normal(&mut self) -> f64 {
        (-2.0 * self.uniform().ln()).sqrt() * (TAU * self.uniform()).cos()
    }

    fn poisson(&mut self, mean: f64) -> f64 {
        if mean > 20.0 {
            return (mean + mean.sqrt() * self.normal()).round().max(0.0);
        }
        let (mut count, mut product) = (0.0, self.uniform());
        while product > (-mean).exp() {
            (count, product) = (count + 1.0, product * self.uniform());
        }
        count
    }
}

/// The factors by which a fault multiplies the traffic, the durations and the errors of the first service.
type Fault<'a> = &'a dyn Fn(u64) -> [f64; 3];

/// Generates the counts of one endpoint, which has 1 to 3,000 requests a minute at noon, and a tenth of that at night.
/// Its requests take 40 % longer at noon, and their speed drifts by about 5 %. Every tenth endpoint fails 2 % of them.
fn generate(number: u64, steps: Steps, fault: Fault<'_>) -> [Vec<(u32, f64)>; 2] {
    let random = &mut Random(number << 40);
    let (peak, median) = (
        3000_f64.powf(random.uniform()),
        2e6 * 100_f64.powf(random.uniform()),
    );
    let error_ratio = if number.is_multiple_of(10) {
        0.02
    } else {
        0.0005
    };
    random.0 += steps.start_of(0) << 8;
    let (mut requests, mut failures, mut drift) = (Vec::new(), Vec::new(), 0.0);
    for (step, slot) in (0..steps.count()).zip(1..) {
        let minute = steps.start_of(step) / 60;
        let [traffic, slowdown, errors] = if number == 0 { fault(minute) } else { [1.0; 3] };
        let load = 0.55 - 0.45 * (TAU * minute as f64 / DAY as f64).cos();
        drift = 0.8 * drift + 0.03 * random.normal();
        let expected =
            traffic * load * f64::from(steps.minutes) * if number == 0 { 100.0 } else { peak };
        let centre = (median * slowdown * (1.0 + 0.4 * load)).ln() + drift;
        let (first, mut total) = (slot * CELLS_PER_SLOT, 0.0);
        for bucket in (280..560).step_by(4) {
            let width = 2_f64.ln() / 4.0 / 0.5;
            let deviation = (f64::from(bucket - 2) / 16.0 * 2_f64.ln() - centre) / 0.5;
            if deviation.abs() < 3.5 {
                let count = random
                    .poisson(expected * width * (-deviation * deviation / 2.0).exp() / TAU.sqrt());
                requests.extend((count > 0.0).then_some((first + bucket, count)));
                total += count;
            }
        }
        let failed = random.poisson(total * error_ratio * errors).min(total);
        requests.extend([(first + FIRST_TALLY, failed), (first + STORED_COUNT, total)]);
        failures.extend([(first, failed), (first + STORED_COUNT, failed)]);
    }
    [requests, failures]
}

/// Returns the episodes of `services` services from minute `start` to `end`.
///
/// A service has one to three endpoints. Its second one calls a database, and its third one consumes a queue.
fn episodes(services: usize, start: u64, end: u64, fault: Fault<'_>) -> Vec<Episode> {
    let [start, end] = [start, end].map(|it| UnixNano(it * MINUTE));
    let steps = Steps::new(
        TimeRange { start, end },
        HISTORY_MINUTES,
        UnixNano(100 * DAY * MINUTE),
    )
    .unwrap();
    let counts = Vec::from_iter((0..services).map(|service| {
        let numbers = (0..=service % 3).map(|endpoint| (1000 * endpoint + service) as u64);
        let endpoints = Vec::from_iter(numbers.map(|it| generate(it, steps, fault)));
        (format!("service-{service}"), endpoints)
    }));
    let mut timeline = Timeline::empty(steps);
    for (name, endpoints) in &counts {
        let node = |kind| ServiceMapNodeId {
            kind,
            name,
            namespace: "",
            server: "",
        };
        let service = node(NodeKind::Service);
        for ([requests, failures], endpoint) in endpoints.iter().zip(["GET /", "POST /", "process"])
        {
            let series = Series::new(requests);
            timeline.requests.entry(service).or_default().add(&series);
            timeline
                .endpoints
                .insert((service, endpoint), series.clone());
            timeline
                .own_times
                .insert((service, endpoint), series.clone());
            let group = timeline
                .failures
                .entry((service, "Declined\n"))
                .or_default();
            group.all.add(&Series::new(failures));
            match endpoint {
                "POST /" => timeline
                    .calls
                    .insert((service, node(NodeKind::Database)), series),
                "process" => timeline
                    .queue_delays
                    .insert((node(NodeKind::Queue), service), series),
                _ => None,
            };
        }
    }
    build_episodes(&timeline, find_symptoms(&timeline))
}

/// Returns the kind, the first minute and the end of each episode.
fn periods(episodes: &[Episode]) -> Vec<(SymptomKind, u64, Option<u64>)> {
    let period = |it: &Episode| {
        let [start, end] =
            [it.steps.start, it.steps.end].map(|step| it.timeline_steps.start_of(step) / 60);
        (
            it.symptoms[0].description.kind,
            start,
            (!it.is_ongoing).then_some(end),
        )
    };
    let mut periods = Vec::from_iter(episodes.iter().map(period));
    periods.sort_by_key(|it| it.1);
    periods
}

#[test]
fn each_change_gets_its_start_and_end() {
    let fault = |minute| match minute {
        590..620 => [1.0, 3.0, 1.0],
        650..660 => [1.0, 1.0, 20.0],
        700.. => [0.0, 1.0, 1.0],
        _ => [1.0; 3],
    };
    let expected = [
        (SymptomKind::Latency, 590, Some(620)),
        (SymptomKind::Errors, 650, Some(660)),
        (SymptomKind::Traffic, 700, None),
    ];
    assert_eq!(periods(&episodes(5, 600, 720, &fault)), expected);
    assert_eq!(periods(&episodes(5, 630, 720, &fault)), expected[1..]);
    // A whole day has steps of ten minutes.
    let slow_afternoon = |minute| {
        [
            1.0,
            if (2220..2340).contains(&minute) {
                3.0
            } else {
                1.0
            },
            1.0,
        ]
    };
    let found = periods(&episodes(5, DAY, 2 * DAY, &slow_afternoon));
    assert_eq!(found, [(SymptomKind::Latency, 2220, Some(2340))]);
}

#[test]
fn two_faults_with_a_quarter_of_an_hour_between_them_are_separate() {
    let fault = |minute| {
        [
            1.0,
            1.0,
            if matches!(minute, 640..645 | 660..) {
                25.0
            } else {
                1.0
            },
        ]
    };
    let expected = [
        (SymptomKind::Errors, 640, Some(645)),
        (SymptomKind::Errors, 660, None),
    ];
    assert_eq!(periods(&episodes(5, 600, 720, &fault)), expected);
}

#[test]
fn more_load_faster_requests_and_a_single_bad_minute_are_no_incidents() {
    let faults: [Fault<'_>; 3] = [
        &|minute| [if minute < 660 { 1.0 } else { 3.0 }, 1.0, 1.0],
        &|minute| [1.0, if minute < 660 { 1.0 } else { 0.3 }, 1.0],
        &|minute| [1.0, if minute == 660 { 10.0 } else { 1.0 }, 1.0],
    ];
    for fault in faults {
        assert_eq!(periods(&episodes(5, 600, 720, fault)), []);
    }
}

#[test]
fn a_batch_job_that_finishes_is_no_incident() {
    let faults: [Fault<'_>; 2] = [
        &|minute| [f64::from(minute % 15 < 7), 1.0, 1.0],
        &|minute| [f64::from((640..672).contains(&minute)), 1.0, 1.0],
    ];
    for fault in faults {
        assert_eq!(periods(&episodes(5, 600, 720, fault)), []);
    }
}

#[test]
fn a_late_symptom_is_not_taken_for_an_effect_of_an_old_one() {
    let fault = |minute| {
        [
            1.0,
            if minute < 620 { 1.0 } else { 4.0 },
            if minute < 690 { 1.0 } else { 5.0 },
        ]
    };
    let expected = [
        (SymptomKind::Latency, 620, None),
        (SymptomKind::Errors, 690, None),
    ];
    assert_eq!(periods(&episodes(5, 600, 720, &fault)), expected);
}

#[test]
#[ignore = "takes a minute; run by make test-all"]
fn seven_healthy_days_of_200_services_raise_at_most_one_incident_a_day() {
    let healthy = |start, end| {
        let found = episodes(200, start, end, &|_| [1.0; 3]);
        let describe = |it: &Episode| {
            let minute = it.timeline_steps.start_of(it.steps.start) / 60;
            format!("minute {minute}: {}", it.symptoms[0].description.summary)
        };
        Vec::from_iter(found.iter().map(describe))
    };
    let has_all_hours = std::env::var_os("TAKT_ALL_HOURS").is_some();
    for day in 1..=7 {
        // The whole day, and by the minute all of its hours, or three that are different ones each day.
        let mut found = healthy(day * DAY, (day + 1) * DAY);
        for part in (0..8).filter(|it| has_all_hours || *it == day) {
            let start = day * DAY + part * 180;
            found.extend(healthy(start, start + 180));
        }
        println!("day {day}: {found:?}");
        assert!(found.len() <= 1, "day {day}: {found:?}");
    }
    let found = healthy(DAY, 8 * DAY);
    println!("the week by the hour: {found:?}");
    assert!(found.len() <= 7, "{found:?}");
}
