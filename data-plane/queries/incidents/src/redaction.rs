//! Removes redacted data from a tenant's records.
//!
//! A record's sentences repeat its names and values. A record that has one is shortened to its first
//! symptom and the names of its causes, so that it keeps its ID and its acceptance. If even those
//! have the value, the record is deleted. Reports then compute its incident from the redacted spans.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use takt_analysis::{
    AffectedEndpoint, Cause, CauseDetails, CauseKind, Incident, IncidentRecords, Symptom,
    SymptomKind, WatchedName,
};
use takt_lifecycle::Erasure;
use takt_lifecycle::ValueSubject::{self, AnyAttribute, Attribute, Field, Text};
use takt_model::{TenantId, TraceId, semconv};
use takt_trace::services::{
    DATABASE_NAME_KEYS, EXTERNAL_NAME_KEYS, ErrorDescription, IP_ADDRESS_KEYS, QUEUE_NAME_KEYS,
    host_without_port, may_be_truncated_name,
};

use crate::Incidents;
use crate::owner::{OwnerRequest, OwnerResponse};
use crate::store::{RecordError, RecordWriter};

/// Number of times that a redaction checks the records, which a running round can still change.
const MAX_ATTEMPTS: usize = 4;

/// The parts of a span from which each detail of a cause can come.
const EXCEPTION: [ValueSubject<'_>; 5] = [
    Attribute(semconv::EXCEPTION_STACKTRACE),
    Attribute(semconv::EXCEPTION_MESSAGE),
    Attribute(semconv::EXCEPTION_TYPE),
    Attribute(semconv::ERROR_TYPE),
    Field("span:statusMessage"),
];
const SERVICE: [ValueSubject<'_>; 1] = [Attribute("service.name")];
const ENDPOINT: [ValueSubject<'_>; 1] = [Field("span:name")];
const NAMESPACE: [ValueSubject<'_>; 1] = [Attribute(semconv::SERVICE_NAMESPACE)];

impl Incidents {
    /// Removes redacted data from a tenant's stored records, and from the memory of all frontends.
    /// Call it after the spans are redacted.
    ///
    /// # Errors
    /// Fails if the store or a frontend is unavailable.
    pub async fn erase_records(&self, tenant: &TenantId, erasure: &Erasure) -> Result<(), String> {
        for _ in 0..MAX_ATTEMPTS {
            self.forget(tenant)
                .await
                .map_err(|error| error.to_string())?;
            // A frontend of release 0.3.0 has no local holders.
            if let Some(frontends) = &self.0.frontends
                && !frontends.call_all(tenant, &OwnerRequest::Forget).await
            {
                return Err("a process has not discarded its copy of the incidents".to_owned());
            }

            if !self.erase_stored(tenant, erasure).await? {
                return Ok(());
            }
        }
        Err("the incident records keep changing".to_owned())
    }

    /// Returns whether the stored records have changed, and must be checked again.
    async fn erase_stored(&self, tenant: &TenantId, erasure: &Erasure) -> Result<bool, String> {
        let store = &self.0.store;
        let stored = store.read(tenant).await.map_err(|it| it.to_string())?;
        let records = match stored.records {
            Ok(records) => records,
            // An object that cannot be decoded may contain the data. The owner never writes it.
            Err(RecordError::Damaged(_)) => IncidentRecords::default(),
            Err(error) => return Err(error.to_string()),
        };
        let removal = Removal::new(&records, erasure);
        if removal == Removal::default() {
            // The new revision makes the write of a paused process fail.
            let mut writer = RecordWriter::default();
            let saved = writer.save(store, tenant, stored.next, records).await;
            let is_saved = saved.map_err(|it| it.to_string())?;
            let current = store.delete_copies(tenant).await;
            return Ok(!is_saved || current.map_err(|it| it.to_string())? != stored.next.next());
        }

        match self.call_owner(tenant, OwnerRequest::Remove(removal)).await {
            OwnerResponse::Unavailable(reason) => Err(reason),
            _ => Ok(true),
        }
    }
}

/// The IDs of the records and of the example traces that a redaction removes. The owner applies
/// it, so that it cannot overwrite a new record or an acceptance.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    incidents: BTreeSet<String>,
    shortened: BTreeSet<String>,
    examples: BTreeSet<String>,
}

impl Removal {
    fn new(records: &IncidentRecords, erasure: &Erasure) -> Self {
        let is_erased = |id: &&String| TraceId::parse(id).is_ok_and(|id| erasure.has_trace(id));
        let affects = |subjects: &[ValueSubject<'_>], text: &str| {
            !text.is_empty() && subjects.iter().any(|it| erasure.affects_name(*it, text))
        };

        let mut removal = Self::default();
        for (incident, watched) in records.with_watched_names() {
            let examples = incident.causes.iter().flat_map(|it| &it.examples);
            removal.examples.extend(examples.filter(is_erased).cloned());

            let is_watched = watched.iter().any(|it| is_in_watched_name(*it, affects));
            let first = incident.symptoms.first();
            let is_first_symptom = first.is_some_and(|it| is_in_symptom(it, affects));
            let is_cause = incident.causes.iter().any(|it| is_in_cause(it, affects));
            let is_truncated = may_be_in_truncated_name(incident, &watched, erasure);
            // The details of a cause can come from any of its examples, whichever values the query names.
            let mut examples = incident.causes.iter().flat_map(|it| &it.examples);
            let has_lost_example = examples.any(|id| is_erased(&id));
            if is_watched || is_first_symptom || is_cause || is_truncated {
                removal.incidents.extend(incident.id.clone());
            } else if has_lost_example || is_in_description(incident, affects) {
                removal.shortened.extend(incident.id.clone());
            }
        }
        removal
    }

    pub(crate) fn apply(&self, records: &mut IncidentRecords) {
        records.retain(|incident| {
            for cause in &mut incident.causes {
                cause.examples.retain(|id| !self.examples.contains(id));
            }

            let id = incident.id.clone().unwrap_or_default();
            if self.shortened.contains(&id) {
                shorten(incident);
            }
            !self.incidents.contains(&id)
        });
    }
}

fn shorten(incident: &mut Incident) {
    for cause in &mut incident.causes {
        cause.summary.clone_from(&cause.name);
        cause.details = CauseDetails::default();
        cause.evidence.clear();
    }
    incident.endpoints.clear();
    incident.symptoms.truncate(1);

    let first = incident.symptoms.first();
    incident.summary = first.map_or_else(String::new, |it| format!("{}.", it.summary));
}

/// Whether a record has a truncated name or message that may end with the start of an erased value.
/// These identify what the record watches, so they cannot lose their last word.
fn may_be_in_truncated_name(
    incident: &Incident,
    watched: &[WatchedName<'_>],
    erasure: &Erasure,
) -> bool {
    let is_suspect = |name: &str| may_be_truncated_name(name) && erasure.searches(AnyAttribute);
    let is_watched = watched.iter().any(|name| match *name {
        WatchedName::Dependency(_, name) => is_suspect(name),
        WatchedName::Error(description) => {
            ErrorDescription::parse(description).may_have_truncated_message()
                && EXCEPTION.iter().any(|it| erasure.searches(*it))
        }
        WatchedName::Environment(_)
        | WatchedName::Service(_)
        | WatchedName::Namespace(_)
        | WatchedName::Endpoint(_) => false,
    });
    let mut dependencies = incident
        .symptoms
        .iter()
        .filter_map(|it| it.dependency.as_deref());

    is_watched
        || incident.causes.iter().any(|it| is_suspect(&it.name))
        || dependencies.any(is_suspect)
}

fn is_in_watched_name(
    name: WatchedName<'_>,
    affects: impl Fn(&[ValueSubject<'_>], &str) -> bool + Copy,
) -> bool {
    match name {
        WatchedName::Environment(name) => affects(&semconv::ENVIRONMENT.map(Attribute), name),
        WatchedName::Service(name) => affects(&SERVICE, name),
        WatchedName::Namespace(name) => affects(&NAMESPACE, name),
        WatchedName::Endpoint(name) => affects(&ENDPOINT, name),
        WatchedName::Dependency(kind, name) => is_in_dependency(kind, name, affects),
        WatchedName::Error(description) => description.lines().any(|it| affects(&EXCEPTION, it)),
    }
}

fn is_in_description(
    incident: &Incident,
    affects: impl Fn(&[ValueSubject<'_>], &str) -> bool + Copy,
) -> bool {
    let is_in_endpoint = |it: &AffectedEndpoint| {
        affects(&SERVICE, &it.service)
            || affects(&NAMESPACE, &it.namespace)
            || affects(&ENDPOINT, &it.name)
    };

    incident.causes.iter().any(|it| is_in_details(it, affects))
        || incident
            .symptoms
            .iter()
            .any(|it| is_in_symptom(it, affects))
        || incident.endpoints.iter().any(is_in_endpoint)
}

fn is_in_symptom(
    symptom: &Symptom,
    affects: impl Fn(&[ValueSubject<'_>], &str) -> bool + Copy,
) -> bool {
    let dependency = symptom.dependency.as_deref();

    affects(&SERVICE, &symptom.service)
        || dependency.is_some_and(|it| is_in_dependency(symptom.dependency_kind, it, affects))
        || affects(&NAMESPACE, &symptom.namespace)
        || affects(&ENDPOINT, symptom.endpoint.as_deref().unwrap_or_default())
        || affects(&[Text], &symptom.summary)
        || (symptom.kind == SymptomKind::Errors && affects(&EXCEPTION, &symptom.summary))
}

fn is_in_cause(cause: &Cause, affects: impl Fn(&[ValueSubject<'_>], &str) -> bool + Copy) -> bool {
    is_in_name(cause.kind, &cause.name, affects)
        || affects(&[Text], &cause.name)
        || affects(&NAMESPACE, &cause.namespace)
}

/// A dependency without a stored kind is checked as every kind that it can have.
fn is_in_dependency(
    kind: Option<CauseKind>,
    name: &str,
    affects: impl Fn(&[ValueSubject<'_>], &str) -> bool + Copy,
) -> bool {
    if let Some(kind) = kind {
        return is_in_name(kind, name, affects);
    }
    let kinds = [
        CauseKind::Service,
        CauseKind::Database,
        CauseKind::Queue,
        CauseKind::External,
    ];
    kinds.into_iter().any(|kind| {
        is_in_name(kind, name, affects) || is_in_name(kind, without_system(name), affects)
    })
}

/// Whether a redaction affects the attributes from which a name of this kind comes.
fn is_in_name(
    kind: CauseKind,
    name: &str,
    affects: impl Fn(&[ValueSubject<'_>], &str) -> bool,
) -> bool {
    // An attribute has either the whole name, or the name without its system or port.
    let is_in_keys = |keys: &[&[&str]], part: &str| {
        let subjects = Vec::from_iter(keys.concat().into_iter().map(Attribute));
        affects(&subjects, name) || affects(&subjects, part)
    };

    match kind {
        CauseKind::Service | CauseKind::Consumer | CauseKind::Telemetry => affects(&SERVICE, name),
        CauseKind::Database => is_in_keys(DATABASE_NAME_KEYS, without_system(name)),
        CauseKind::Queue => is_in_keys(QUEUE_NAME_KEYS, without_system(name)),
        CauseKind::External => {
            let host = host_without_port(name);
            is_in_keys(EXTERNAL_NAME_KEYS, host)
                || is_in_keys(&[&semconv::URL], host)
                || (host.parse::<IpAddr>().is_ok() && is_in_keys(IP_ADDRESS_KEYS, host))
        }
        CauseKind::Node | CauseKind::Zone => is_in_keys(&[&semconv::NODE, &semconv::ZONE], name),
    }
}

/// The name of a database or queue can have its system as a prefix, as in `postgresql/shop`.
fn without_system(name: &str) -> &str {
    name.split_once('/').map_or(name, |(_system, rest)| rest)
}

fn is_in_details(cause: &Cause, affects: impl Fn(&[ValueSubject<'_>], &str) -> bool) -> bool {
    let details = &cause.details;
    let in_detail = |subjects: &[ValueSubject<'_>], detail: &Option<String>| {
        detail.as_ref().is_some_and(|it| affects(subjects, it))
    };
    // The sentences can name operations and backends, and those of a failure quote its message.
    let backends = [DATABASE_NAME_KEYS, QUEUE_NAME_KEYS, EXTERNAL_NAME_KEYS].concat();
    let mut in_sentences = Vec::from_iter(backends.concat().into_iter().map(Attribute));
    in_sentences.extend(ENDPOINT);
    if details.exception.is_some() {
        in_sentences.extend(EXCEPTION);
    }
    let mut sentences = cause.evidence.iter().chain([&cause.summary]);
    let mut conditions = details.conditions.iter();

    in_detail(&[Attribute(semconv::SERVICE_VERSION)], &details.version)
        || in_detail(&semconv::POD.map(Attribute), &details.pod)
        || in_detail(&ENDPOINT, &details.endpoint)
        || in_detail(&semconv::DB_STATEMENT.map(Attribute), &details.statement)
        || in_detail(&EXCEPTION, &details.exception)
        || sentences.any(|it| affects(&in_sentences, it))
        || conditions.any(|it| {
            let (_scope, key) = it.key.split_once('.').unwrap_or_default();
            affects(&[Attribute(key)], &it.value)
        })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns the JSON of the example record after `change` and a redaction of the host `bank7`.
    fn redact_host(change: impl FnOnce(&mut Value)) -> String {
        redact(r#"{ span.server.address =~ "[a-z]{4}[0-9]" }"#, change)
    }

    fn redact(query: &str, change: impl FnOnce(&mut Value)) -> String {
        erase(&Erasure::new(query, [].into(), None), change)
    }

    fn erase(erasure: &Erasure, change: impl FnOnce(&mut Value)) -> String {
        let mut document: Value = include_str!("../tests/records-1.json").parse().unwrap();
        change(&mut document["records"][0]);
        let mut records: IncidentRecords =
            serde_json::from_value(document["records"].take()).unwrap();

        Removal::new(&records, erasure).apply(&mut records);
        serde_json::to_string(&records).unwrap()
    }

    /// Makes the example record watch the calls to a dependency.
    fn watch(record: &mut Value, kind: &str, name: &str) {
        record["baselines"][1]["dependency_kind"] = json!(kind);
        record["baselines"][1]["part"] = json!(name);
    }

    #[test]
    fn a_cause_loses_its_details_with_any_of_its_examples() {
        let deletion = Erasure::new("", [TraceId::parse("1e79").unwrap()].into(), None);

        let with_another = erase(&deletion, |record| {
            record["incident"]["causes"][0]["examples"] = json!(["1e79", "2f8a"]);
        });
        assert!(with_another.contains("2f8a"));
        assert!(!with_another.contains("IOException"));

        let unrelated = erase(&deletion, |record| {
            record["incident"]["causes"][0]["examples"] = json!(["2f8a"]);
        });
        assert!(unrelated.contains("IOException"));

        let without_examples = erase(&deletion, |_| {});
        assert!(without_examples.contains("20270105-0630-3fa9c1"));
        for detail in ["IOException", "west", "1e79"] {
            assert!(!without_examples.contains(detail), "{detail}");
        }
    }

    #[test]
    fn a_host_is_removed_from_baselines_and_symptoms() {
        assert!(redact_host(|_| {}).contains("IOException"));
        assert_eq!(
            redact_host(|record| watch(record, "external", "bank7")),
            "[]"
        );

        let in_symptom = redact_host(|record| {
            let symptoms = record["incident"]["symptoms"].as_array_mut().unwrap();
            symptoms.push(json!({
                "kind": "latency",
                "service": "web",
                "dependency": "bank7",
                "dependencyKind": "external",
                "summary": "web waits 2 s instead of 5 ms for bank7",
                "baseline": 0.005,
                "current": 2.0,
            }));
        });
        assert!(in_symptom.contains("20270105-0630-3fa9c1"));
        assert!(!in_symptom.contains("bank7"));
    }

    #[test]
    fn an_error_group_is_removed_with_any_part_of_its_description() {
        for key in ["exception.message", "exception.stacktrace"] {
            let query = format!(r#"{{ event.{key} =~ "[a-z]{{4}}[0-9]" }}"#);
            let in_baseline = redact(&query, |record| {
                record["baselines"][1]["signal"] = json!("errorGroup");
                record["baselines"][1]["part"] = json!("Error\nbank7");
            });
            assert_eq!(in_baseline, "[]", "{key}");
        }
    }

    #[test]
    fn a_truncated_message_or_name_is_removed_if_its_attribute_is_searched() {
        let watch_error = |record: &mut Value| {
            record["baselines"][1]["signal"] = json!("errorGroup");
            record["baselines"][1]["part"] = json!(format!("Error\n{}ada.b", "no ".repeat(65)));
        };
        let by_message = r#"{ event.exception.message =~ ".*ada.byron.*" }"#;
        assert_eq!(redact(by_message, watch_error), "[]");
        assert!(redact_host(watch_error).contains("ada.b"));

        let host = format!("{}.ban", "x".repeat(252));
        assert_eq!(redact_host(|it| watch(it, "external", &host)), "[]");
    }

    #[test]
    fn an_expired_record_keeps_only_times_counts_and_services() {
        let mut document: Value = include_str!("../tests/records-1.json").parse().unwrap();
        let mut records: IncidentRecords =
            serde_json::from_value(document["records"].take()).unwrap();

        records.expire(|_| true);

        let text = serde_json::to_string(&records).unwrap();
        for expired in ["GET /", "IOException", "3.2.0", "west", "1e79"] {
            assert!(!text.contains(expired), "{expired}: {text}");
        }
        for kept in ["20270105-0630-3fa9c1", "web has more errors", "api", "120"] {
            assert!(text.contains(kept), "{kept}: {text}");
        }
        let once = records.clone();
        records.expire(|_| true);
        assert_eq!(records, once);
    }

    #[test]
    fn an_environment_is_redacted_and_expires() {
        let in_preview = |record: &mut Value| record["incident"]["environment"] = json!("demo7");
        let query = r#"{ resource.deployment.environment.name =~ "[a-z]{4}[0-9]" }"#;
        assert_eq!(redact(query, in_preview), "[]");

        let kept = redact_host(in_preview);
        assert!(kept.contains("demo7"), "{kept}");
        let mut records: IncidentRecords = serde_json::from_str(&kept).unwrap();
        records.expire(|_| true);
        assert!(!serde_json::to_string(&records).unwrap().contains("demo7"));
    }

    #[test]
    fn a_dependency_without_a_kind_is_removed_too() {
        for name in ["bank7", "redis/bank7"] {
            let in_baseline = redact_host(|record| record["baselines"][1]["part"] = json!(name));
            assert_eq!(in_baseline, "[]");
        }
    }

    #[test]
    fn a_dependency_is_removed_with_its_system_or_port() {
        let cases = [
            ("db.namespace", "database", "redis/bank7"),
            ("messaging.destination.name", "queue", "kafka/bank7"),
            ("messaging.rabbitmq.routing_key", "queue", "rabbitmq/bank7"),
            ("network.peer.address", "external", "10.0.0.7"),
            ("network.peer.address", "external", "10.0.0.7:8443"),
        ];
        for (key, kind, name) in cases {
            let query = format!(r#"{{ span.{key} =~ "[a-z]{{4}}[0-9]|10[.]0[.]0[.][0-9]" }}"#);
            assert_eq!(redact(&query, |it| watch(it, kind, name)), "[]", "{name}");
        }
    }

    #[test]
    fn a_dependency_that_is_only_named_like_a_host_keeps_its_record() {
        for kind in ["service", "database", "queue"] {
            let record = redact_host(|record| {
                watch(record, kind, "cart2");
                record["incident"]["symptoms"][0]["dependency"] = json!("cart2");
                record["incident"]["symptoms"][0]["dependencyKind"] = json!(kind);
            });
            assert!(record.contains("IOException"), "{kind}: {record}");
        }
    }
}
