//! `ingest.kafka`: the journal of roles apart. Names are Tempo's where it has the same.

use std::path::PathBuf;
use std::time::Duration;

use takt_kafka::{Connection, Sasl, Settings, Tls};
use takt_model::ByteSize;

use super::Server;
use crate::config::Secret;
use crate::config::fields::Fields;
use crate::config::value::{Value as _, words};

/// Kafka takes 249, and the name of the second topic is longer.
const TOPIC_BYTES: usize = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mechanism {
    Plain,
    Scram256,
    Scram512,
}

words!(Mechanism, "`PLAIN`, `SCRAM-SHA-256` or `SCRAM-SHA-512`": Mechanism::Plain = "PLAIN", Mechanism::Scram256 = "SCRAM-SHA-256", Mechanism::Scram512 = "SCRAM-SHA-512");

/// Nothing where the journal is elsewhere. The rack is the process's zone, which is not known here.
pub(super) fn read(fields: &mut Fields<'_, '_, '_>, server: &Server) -> Option<Settings> {
    fields.section("kafka", "Kafka as the journal of a cluster, which lets each process have other roles; see docs/kafka.md.", |fields| {
        let brokers: Option<Vec<String>> = fields.optional("address", "none: the journal is on the disk, or in the bucket", "Some of the brokers, such as `kafka-1:9092,kafka-2:9092`.");
        let topic: String = fields.value("topic", "takt-ingest", "One for all tenants; it may be Tempo's. Spans that wait for a sampler are in a second one, with `-arrivals` behind this name.");
        let client_id = client_id(fields);
        let consumer_group = fields.value("consumer_group", "takt", "Under which it is committed what is in blocks, and where a partition begins that Takt has no notes of. `block-builder` goes on where Tempo's block builders have stopped; never while they run.");
        let write_timeout: Duration = fields.value("write_timeout", "8s", "How long spans wait for brokers until their sender is told to come again. Exporters give up after ten seconds.");
        let longest: ByteSize = fields.value("producer_max_record_size_bytes", "15983616", "Longer pieces of a request are cut between traces; the topic's `max.message.bytes` must allow for it.");
        let buffered: ByteSize = fields.value_or("producer_max_buffered_bytes", server.share(8), "an eighth of `server.max_memory`", "How much may wait for brokers before writes are refused with a retry hint.");
        let tempo_records = fields.value("tempo_records", "false", "Writes an entry for each trace, which is all that Tempo can read. It costs more, so set it as long as anything of Tempo reads the topic. Takt reads both forms.");
        let creates: bool = fields.value("auto_create_topic_enabled", "true", "Whether topics are made, and get more partitions when the ring has more. Replicas and retention are the brokers' defaults.");
        let partitions: u32 = fields.value("auto_create_topic_default_partitions", "1", "How many a topic is made with at least.");
        let is_name = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if !topic.chars().all(is_name) || topic.len() > TOPIC_BYTES {
            fields.refuse("topic", format!("is up to {TOPIC_BYTES} letters, digits, `.`, `_` and `-`"));
        }
        if !(Duration::from_millis(100)..=Duration::from_secs(300)).contains(&write_timeout) {
            fields.refuse("write_timeout", "must be from 100ms to 5m");
        }
        if !(ByteSize(64 << 10)..=ByteSize::mib(64)).contains(&longest) {
            fields.refuse("producer_max_record_size_bytes", "must be from 64KiB to 64MiB");
        }
        if buffered < ByteSize::mib(1) {
            fields.refuse("producer_max_buffered_bytes", "must be 1MiB or more: what waits is always bounded");
        }
        Some(Settings {
            connection: connection(fields, ("address", brokers), client_id)?,
            topic,
            consumer_group,
            write_timeout,
            max_record_bytes: longest.as_usize(),
            max_buffered_bytes: buffered.as_usize(),
            tempo_records,
            create_partitions: creates.then_some(partitions),
        })
    })
}

pub(super) fn client_id(fields: &mut Fields<'_, '_, '_>) -> String {
    fields.value(
        "client_id",
        "takt",
        "What brokers call this process in their logs and quotas.",
    )
}

/// With the fields of SASL and TLS. Nothing where the `field` of the brokers is left out.
pub(super) fn connection(
    fields: &mut Fields<'_, '_, '_>,
    (field, brokers): (&'static str, Option<Vec<String>>),
    client_id: String,
) -> Option<Connection> {
    if brokers.as_ref().is_some_and(Vec::is_empty) {
        fields.refuse(field, "names no broker: give `host:port`");
    }
    let (sasl, tls, rack) = (sasl(fields), tls(fields), String::new());
    Some(Connection {
        brokers: brokers?,
        client_id,
        rack,
        tls,
        sasl,
    })
}

fn sasl(fields: &mut Fields<'_, '_, '_>) -> Option<Sasl> {
    let mechanism: Mechanism = fields.value(
        "sasl_mechanism",
        "PLAIN",
        "How name and password are shown; `PLAIN` sends the password itself, so it is for TLS.",
    );
    let username: Option<String> = fields.optional(
        "sasl_username",
        "none: no SASL",
        "Who this process is to the brokers.",
    );
    let password: Option<Secret> = fields.optional(
        "sasl_password",
        "none",
        "Its password; best as `${VARIABLE}`.",
    );
    if username.is_some() != password.is_some() {
        fields.refuse(
            "sasl_username",
            "`sasl_username` and `sasl_password` go together",
        );
    }
    Some(Sasl {
        mechanism: mechanism.print(),
        username: username?,
        password: password?.reveal().to_owned(),
    })
}

fn tls(fields: &mut Fields<'_, '_, '_>) -> Option<Tls> {
    let enabled: bool = fields.value(
        "tls_enabled",
        "false",
        "Whether brokers are reached by TLS; their certificates must have their names.",
    );
    let authority: Option<PathBuf> = fields.optional(
        "tls_ca_path",
        "those of the system",
        "PEM of the authority that signs the brokers' certificates.",
    );
    let certificate: Option<PathBuf> = fields.optional(
        "tls_cert_path",
        "none",
        "PEM of the certificate of this process, for brokers that ask for one.",
    );
    let key: Option<PathBuf> = fields.optional("tls_key_path", "none", "PEM of its key.");
    if certificate.is_some() != key.is_some() {
        fields.refuse(
            "tls_cert_path",
            "`tls_cert_path` and `tls_key_path` go together",
        );
    }
    if !enabled && (authority.is_some() || certificate.is_some()) {
        fields.refuse(
            "tls_enabled",
            "is off, though certificates are named: set it, or take them out",
        );
    }
    enabled.then_some(Tls {
        authority,
        identity: certificate.zip(key),
    })
}
