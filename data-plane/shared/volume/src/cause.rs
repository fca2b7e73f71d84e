//! Divides a change of the volume among its causes.
//!
//! The samples of two windows are compared: the *low* one and the *high* one. Each step explains
//! some of the difference, and leaves the rest to the next: new services, then spans that are new or
//! more frequent per request, then attributes that are new or larger per span, and then requests. A
//! decrease has the same causes, with the windows exchanged.

use std::collections::BTreeMap;
use std::ops::Range;

use takt_wire::takt::admin::v1::VolumeCauseKind as Kind;

use crate::profile::{NO_NAME, NameCode, Origin, Part, Profile};

/// Minimum fraction of the difference that a cause must explain.
const MIN_EXPLAINED: f64 = 0.1;
/// Something is new if it had less than this fraction of its high volume in the low window.
const NEW_BELOW: f64 = 0.02;
/// New spans that are this many times as large as the usual ones are explained by their attributes.
/// They may not even be new, because a profile omits the names of spans with few bytes.
const OVERSIZED: f64 = 5.0;
/// Fraction of a cause that one service or version must have to be named.
const DOMINANT: f64 = 0.7;

/// A part of a change.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Cause {
    pub(crate) kind: Kind,
    /// Whether the service, span or attribute exists only in the high window.
    pub(crate) is_new: bool,
    /// The service, if one has most of the cause.
    pub(crate) service: NameCode,
    /// The version of that service, if the cause exists only together with it.
    pub(crate) version: NameCode,
    /// The span name or the attribute key.
    pub(crate) name: NameCode,
    /// The fraction of the difference that the cause explains.
    pub(crate) share_of_change: f64,
    /// The additional bytes, as a fraction of all bytes in the high window.
    pub(crate) share_of_bytes: f64,
}

/// A rate in both windows.
#[derive(Debug, Clone, Copy, Default)]
struct Rates {
    low: f64,
    high: f64,
}

impl Rates {
    fn add(&mut self, other: Self) {
        self.low += other.low;
        self.high += other.high;
    }

    fn difference(self) -> f64 {
        self.high - self.low
    }

    fn growth(self) -> Option<f64> {
        (self.low > 0.0).then(|| self.high / self.low)
    }

    fn is_new(self) -> bool {
        self.low < NEW_BELOW * self.high
    }
}

/// The bytes and spans of one origin, whatever its time.
#[derive(Debug, Clone, Copy)]
struct Source {
    origin: Origin<NameCode>,
    bytes: Rates,
    spans: Rates,
}

/// Returns the causes of the difference between two windows of ticks, the largest first.
pub(crate) fn find_causes(profile: &Profile, low: Range<u32>, high: Range<u32>) -> Vec<Cause> {
    let sources = read_sources(profile, low, high);
    let total = sum(&sources, |source| source.bytes);
    let mut search = CauseSearch {
        all: sources.clone(),
        unexplained: sources,
        total,
        causes: Vec::new(),
    };

    search.explain_by_new_services();
    search.explain_by_spans();
    search.explain_by_attributes();
    search.explain_by_requests();

    let mut causes = search.causes;
    causes.sort_by(|a, b| b.share_of_change.total_cmp(&a.share_of_change));
    causes
}

fn read_sources(profile: &Profile, low: Range<u32>, high: Range<u32>) -> Vec<Source> {
    // If only the earlier window lacked its names, every span and version would look new.
    let has_names = low.start.min(high.start) >= profile.expired_before;
    let unless_expired = |name: NameCode| if has_names { name } else { NO_NAME };

    let mut sources = BTreeMap::new();
    for (window, is_high) in [(low, false), (high, true)] {
        let rates = |amount: f32| {
            let rate = f64::from(amount) / window.len() as f64;
            Rates {
                low: if is_high { 0.0 } else { rate },
                high: if is_high { rate } else { 0.0 },
            }
        };
        for row in profile.rows_in(window.clone()) {
            let origin = Origin {
                tick: 0,
                is_tail: false,
                span: unless_expired(row.origin.span),
                version: unless_expired(row.origin.version),
                ..row.origin
            };
            let source = sources.entry(origin).or_insert_with(|| Source {
                origin,
                bytes: Rates::default(),
                spans: Rates::default(),
            });
            source.bytes.add(rates(row.bytes));
            source.spans.add(rates(row.spans));
        }
    }
    sources.into_values().collect()
}

fn sum(sources: &[Source], rates: impl Fn(&Source) -> Rates) -> Rates {
    let mut total = Rates::default();
    sources.iter().for_each(|source| total.add(rates(source)));
    total
}

/// Sums the rates that `entry` returns, by their keys.
fn sum_by<K: Ord>(
    sources: &[Source],
    entry: impl Fn(&Source) -> Option<(K, Rates)>,
) -> BTreeMap<K, Rates> {
    let mut sums = BTreeMap::<K, Rates>::new();
    for (key, rates) in sources.iter().filter_map(entry) {
        sums.entry(key).or_default().add(rates);
    }
    sums
}

fn requests_of(source: &Source) -> Rates {
    match source.origin.part {
        Part::EntrySpan => source.spans,
        Part::OtherSpan | Part::Resource => Rates::default(),
    }
}

/// Returns the key with most of the total, if there is one.
fn dominant(amounts: impl IntoIterator<Item = (NameCode, f64)>) -> Option<NameCode> {
    let amounts: Vec<_> = amounts.into_iter().collect();
    let total: f64 = amounts.iter().map(|(_, amount)| amount.max(0.0)).sum();
    let found = amounts
        .iter()
        .find(|(_, amount)| *amount > DOMINANT * total);
    found.map(|(key, _)| *key)
}

/// What one span name or key has in one service.
#[derive(Clone, Copy)]
struct Excess {
    bytes: Rates,
    /// The bytes beyond those that the growth of the service's requests or spans explains.
    additional: f64,
}

/// The excesses by span name or key, and then by service.
type Excesses = BTreeMap<NameCode, BTreeMap<NameCode, Excess>>;

struct CauseSearch {
    all: Vec<Source>,
    /// The sources, without the bytes that the causes so far explain.
    unexplained: Vec<Source>,
    total: Rates,
    causes: Vec<Cause>,
}

impl CauseSearch {
    fn is_large(&self, bytes: f64) -> bool {
        bytes >= MIN_EXPLAINED * self.total.difference()
    }

    fn new_cause(&self, kind: Kind, bytes: f64) -> Cause {
        Cause {
            kind,
            is_new: false,
            service: NO_NAME,
            version: NO_NAME,
            name: NO_NAME,
            share_of_change: (bytes / self.total.difference()).min(1.0),
            share_of_bytes: bytes / self.total.high,
        }
    }

    fn explain_by_new_services(&mut self) {
        let services = sum_by(&self.unexplained, |it| Some((it.origin.service, it.bytes)));
        let spans = sum_by(&self.unexplained, |it| Some((it.origin.service, it.spans)));
        for (service, bytes) in services {
            if spans[&service].is_new() && self.is_large(bytes.difference()) {
                self.causes.push(Cause {
                    is_new: true,
                    service,
                    ..self.new_cause(Kind::Service, bytes.difference())
                });
                self.unexplained.retain(|it| it.origin.service != service);
            }
        }
    }

    fn explain_by_spans(&mut self) {
        let sources = &self.unexplained;
        let requests = sum_by(sources, |it| Some((it.origin.service, requests_of(it))));
        let of_span = |it: &Source| {
            let is_span = it.origin.part != Part::Resource;
            is_span.then_some((it.origin.span, it.origin.service))
        };
        let bytes = sum_by(sources, |it| Some((of_span(it)?, it.bytes)));
        let spans = sum_by(sources, |it| Some((of_span(it)?, it.spans)));
        let entries = sum_by(sources, |it| Some((of_span(it)?, requests_of(it))));

        let low_bytes: f64 = bytes.values().map(|it| it.low).sum();
        let usual_size = low_bytes / spans.values().map(|it| it.low).sum::<f64>();

        let mut excesses = Excesses::new();
        for (key @ (name, service), bytes) in bytes {
            let is_new = spans[&key].is_new();
            let is_oversized = bytes.high > OVERSIZED * usual_size * spans[&key].high;
            let is_entry = entries[&key].high > spans[&key].high / 2.0;
            let additional = match spans[&key].growth() {
                _ if is_new && is_oversized => 0.0,
                _ if is_new => bytes.difference(),
                // More entry spans are more requests.
                Some(growth) if !is_entry => {
                    bytes.low * (growth - requests[&service].growth().unwrap_or(1.0))
                }
                _ => 0.0,
            };
            let excess = Excess { bytes, additional };
            excesses.entry(name).or_default().insert(service, excess);
        }
        self.add_large_excesses(Kind::Span, excesses, |origin| {
            (origin.part != Part::Resource).then_some(origin.span)
        });
    }

    fn explain_by_attributes(&mut self) {
        let sources = &self.unexplained;
        let spans = sum_by(sources, |it| Some((it.origin.service, it.spans)));
        let bytes = sum_by(sources, |it| {
            let origin = it.origin;
            (origin.key != NO_NAME).then_some(((origin.key, origin.service), it.bytes))
        });

        let mut excesses = Excesses::new();
        for ((key, service), bytes) in bytes {
            let additional = bytes.high - bytes.low * spans[&service].growth().unwrap_or(1.0);
            let excess = Excess { bytes, additional };
            excesses.entry(key).or_default().insert(service, excess);
        }
        self.add_large_excesses(Kind::Attribute, excesses, |origin| Some(origin.key));
    }

    /// Adds a cause for each name whose excess is large, and removes that excess from the sources.
    fn add_large_excesses(
        &mut self,
        kind: Kind,
        excesses: Excesses,
        name_of: impl Fn(&Origin<NameCode>) -> Option<NameCode>,
    ) {
        for (name, by_service) in excesses {
            // The empty name stands for many rare ones, and which of them are rare varies.
            let bytes: f64 = by_service.values().map(|excess| excess.additional).sum();
            let is_large = match name {
                NO_NAME => bytes >= DOMINANT * self.total.difference(),
                _ => self.is_large(bytes),
            };
            if !is_large {
                continue;
            }

            let services = by_service.iter();
            let service = dominant(services.map(|(id, excess)| (*id, excess.additional)));
            let excesses = by_service.values();
            let new = excesses.filter(|excess| excess.bytes.is_new());
            let new_bytes: f64 = new.map(|excess| excess.additional).sum();
            let version = service.and_then(|service| {
                self.new_version(service, |origin| name_of(origin) == Some(name))
            });
            self.causes.push(Cause {
                is_new: new_bytes > DOMINANT * bytes,
                service: service.unwrap_or(NO_NAME),
                version: version.unwrap_or(NO_NAME),
                name,
                ..self.new_cause(kind, bytes)
            });

            for source in &mut self.unexplained {
                if name_of(&source.origin) == Some(name)
                    && let Some(excess) = by_service.get(&source.origin.service)
                    && excess.bytes.high > 0.0
                {
                    let remaining = 1.0 - excess.additional / excess.bytes.high;
                    source.bytes.high *= remaining;
                    // A larger attribute leaves the number of spans as it is.
                    if kind == Kind::Span {
                        source.spans.high *= remaining;
                    }
                }
            }
        }
    }

    /// Returns the version of `service` that sends most of the selected bytes, if it is new.
    fn new_version(
        &self,
        service: NameCode,
        is_selected: impl Fn(&Origin<NameCode>) -> bool,
    ) -> Option<NameCode> {
        let of_version =
            |it: &Source| (it.origin.service == service).then_some((it.origin.version, it.bytes));
        let selected = sum_by(&self.all, |it| {
            of_version(it).filter(|_| is_selected(&it.origin))
        });
        let version = dominant(selected.into_iter().map(|(id, bytes)| (id, bytes.high)))?;

        let versions = sum_by(&self.all, of_version);
        let low: f64 = versions.values().map(|bytes| bytes.low).sum();
        (versions[&version].low < (1.0 - DOMINANT) * low).then_some(version)
    }

    fn explain_by_requests(&mut self) {
        let bytes = sum(&self.unexplained, |it| it.bytes);
        if !self.is_large(bytes.difference()) {
            return;
        }
        let services = sum_by(&self.unexplained, |it| Some((it.origin.service, it.bytes)));
        let service = dominant(services.iter().map(|(id, it)| (*id, it.difference())));
        if let Some(service) = service {
            self.unexplained.retain(|it| it.origin.service == service);
        }

        // Requests differ in size, so their number can grow by much less than their bytes.
        let growth_of = |rates: fn(&Source) -> Rates| sum(&self.unexplained, rates).growth();
        let kind = match (growth_of(requests_of), growth_of(|it| it.bytes)) {
            (Some(requests), Some(bytes)) if requests - 1.0 >= (bytes - 1.0) / 4.0 => {
                Kind::Requests
            }
            _ => Kind::Other,
        };
        self.causes.push(Cause {
            service: service.unwrap_or(NO_NAME),
            ..self.new_cause(kind, bytes.difference())
        });
    }
}
