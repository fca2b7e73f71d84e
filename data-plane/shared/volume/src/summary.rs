//! Describes a change of the volume in one sentence.

use std::time::Duration;

use chrono::{DateTime, FixedOffset};
use takt_model::UnixNano;
use takt_wire::takt::admin::v1::{VolumeCause, VolumeCauseKind as Kind, VolumeChange};

/// A time is named by its weekday if it is more recent than this.
const RECENT: Duration = Duration::from_hours(6 * 24);

/// The reader's present time, and time zone if it is not UTC.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReaderClock {
    pub(crate) now: UnixNano,
    pub(crate) zone: Option<FixedOffset>,
}

/// `with_names` tells whether the causes have their names.
pub(crate) fn describe_change(
    change: &VolumeChange,
    clock: ReaderClock,
    with_names: bool,
) -> String {
    let since = format_time(UnixNano(change.since), clock);
    let mut sentence = match change.until {
        None => format!("Volume has {} since {since}", describe_ratio(change.ratio)),
        Some(until) => format!(
            "Volume was {:.1} times the usual from {since} to {}",
            change.ratio,
            format_time(UnixNano(until), clock)
        ),
    };
    if let Some(cause) = change.causes.first() {
        sentence += &describe_cause(cause, change.ratio > 1.0, with_names);
    }
    if change.causes.len() > 1 {
        sentence += ", among other causes";
    }
    sentence + "."
}

pub(crate) fn describe_silence(since: UnixNano, clock: ReaderClock) -> String {
    format!("No spans have arrived since {}.", format_time(since, clock))
}

fn describe_ratio(ratio: f64) -> String {
    match ratio {
        ..0.45 | 0.55..1.0 => format!("fallen by {:.0} %", 100.0 * (1.0 - ratio)),
        ..0.55 => "halved".to_owned(),
        ..1.9 => format!("grown by {:.0} %", 100.0 * (ratio - 1.0)),
        ..2.1 => "doubled".to_owned(),
        2.85..3.15 => "tripled".to_owned(),
        ..9.95 => format!("grown to {ratio:.1} times its size"),
        _ => format!("grown to {ratio:.0} times its size"),
    }
}

fn describe_cause(cause: &VolumeCause, is_increase: bool, with_names: bool) -> String {
    let service = match (cause.service.as_str(), cause.version.as_str()) {
        ("", _) => None,
        (service, "") => Some(service.to_owned()),
        (service, version) => Some(format!("{service} {version}")),
    };
    let sender = match (&service, with_names || cause.kind() == Kind::Requests) {
        (Some(service), _) => service,
        (None, true) => "services",
        (None, false) => "a service",
    };
    let quote = |name: &str, unnamed: &str| match name {
        "" => unnamed.to_owned(),
        name => format!("`{}`", name.replace('`', "'")),
    };
    let attribute = quote(&cause.attribute, "an attribute");
    let spans = match cause.span_name.as_str() {
        "" => "spans".to_owned(),
        name => quote(name, "") + " spans",
    };
    let (more, larger) = match is_increase {
        true => ("more", "larger"),
        false => ("fewer", "smaller"),
    };

    let reason = match (cause.kind(), cause.is_new, is_increase) {
        (Kind::Service, _, true) => match service {
            Some(service) => format!("the new service {service} began to send spans"),
            None => "a new service began to send spans".to_owned(),
        },
        (Kind::Service, _, false) => {
            let service = service.as_deref().unwrap_or("a service");
            format!("{service} stopped sending spans")
        }
        (Kind::Span, true, true) => format!("{sender} added {spans}"),
        (Kind::Span, true, false) => format!("{sender} removed {spans}"),
        (Kind::Span, false, _) => format!("{sender} sent {more} {spans} per request"),
        (Kind::Attribute, true, true) => format!("{sender} added {attribute}"),
        (Kind::Attribute, true, false) => format!("{attribute} was removed from {sender}"),
        (Kind::Attribute, false, _) => format!("{attribute} became {larger} in {sender}"),
        (Kind::Requests, ..) => format!("{sender} handled {more} requests"),
        (Kind::Other | Kind::Unspecified, ..) => return ", with no single cause".to_owned(),
    };
    match (cause.kind(), is_increase) {
        (Kind::Requests, _) | (_, false) => format!(", because {reason}"),
        (_, true) => {
            let percent = 100.0 * cause.share_of_bytes;
            format!(", because {reason} ({percent:.0} % of all bytes)")
        }
    }
}

fn format_time(time: UnixNano, clock: ReaderClock) -> String {
    let pattern = match clock.now.since(time) < RECENT {
        true => "%A %H:%M",
        false => "%-d %B %H:%M",
    };
    let utc = DateTime::from_timestamp_nanos(time.0.cast_signed());
    match clock.zone {
        Some(zone) => utc.with_timezone(&zone).format(pattern).to_string(),
        None => format!("{} UTC", utc.format(pattern)),
    }
}
