//! `ingest.kafka`: Kafka as the journal, which lets roles run in separate processes. Keys use Tempo's names where Tempo
//! has the same setting.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use takt_kafka::{Connection, OAuthClient, Sasl, Settings, Tls};
use takt_model::{ByteSize, Secret, SecretUrl};

use super::ServerConfig;
use crate::config::fields::SectionReader;
use crate::config::secrets::{PublicAddresses, SecretMap};
use crate::config::value::{Value as _, words};

/// Maximum length of the topic name. Kafka allows 249 bytes, and the second topic adds a suffix to the name.
const MAX_TOPIC_BYTES: usize = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SaslMechanism {
    Plain,
    Scram256,
    Scram512,
    OAuthBearer,
    MskIam,
}

words!(SaslMechanism, "`PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER` or `AWS_MSK_IAM`": SaslMechanism::Plain => "PLAIN", SaslMechanism::Scram256 => "SCRAM-SHA-256", SaslMechanism::Scram512 => "SCRAM-SHA-512", SaslMechanism::OAuthBearer => "OAUTHBEARER", SaslMechanism::MskIam => "AWS_MSK_IAM");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProducerCompression {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

words!(ProducerCompression, "`none`, `gzip`, `snappy`, `lz4` or `zstd`": ProducerCompression::None => "none", ProducerCompression::Gzip => "gzip", ProducerCompression::Snappy => "snappy", ProducerCompression::Lz4 => "lz4", ProducerCompression::Zstd => "zstd");

/// Reads the `kafka` section. Returns `None` if no brokers are set. The Kafka client's rack (its availability zone)
/// stays empty, because the process's zone is not known here.
pub(super) fn read_kafka(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
) -> Option<Settings> {
    fields.section("kafka", "Uses Kafka as the cluster's journal, which lets roles run in separate processes. See docs/kafka.md.", |fields| {
        let brokers = fields.optional_value("address", "none: the journal is on disk or in the bucket", "Bootstrap brokers, such as `kafka-1:9092,kafka-2:9092`.");
        let topic: String = fields.value("topic", "takt-ingest", "Topic for the spans of all tenants. It can be Tempo's topic. Spans waiting for a sampling decision use a second topic, with the suffix `-arrivals`.");
        let client_id = read_client_id(fields);
        let consumer_group = fields.value("consumer_group", "takt", "Consumer group in which Takt commits the offsets of spans stored in blocks. If Takt has no saved position for a partition, it starts reading at this group's offset. To continue where Tempo's block builders ended, stop them first and then set this to `block-builder`.");
        let write_timeout: Duration = fields.value("write_timeout", "8s", "Timeout for a write to the brokers, after which the client is told to retry. Exporters typically time out after ten seconds.");
        let longest: ByteSize = fields.value("producer_max_record_size_bytes", "15983616", "Maximum size of a record. Large batches are split, so only a single span needs a record above 8 MiB. The topic's `max.message.bytes` should allow this size.");
        let buffered: ByteSize = fields.value_or("producer_max_buffered_bytes", server.memory_divided_by(8), "an eighth of `server.max_memory`", "Maximum size of the data waiting to be sent to the brokers. Above it, writes are rejected with a retry hint. Tenants within their fair share get a quarter more.");
        let compression: ProducerCompression = fields.value("producer_compression", "zstd", "Compression of the records that Takt writes. Takt reads all codecs. Azure Event Hubs accepts only `none`, and `gzip` in its Premium and Dedicated tiers.");
        let tempo_records = fields.value("tempo_records", "false", "Whether to write one entry per trace, the only format that Tempo can read. It is less efficient, so enable it only while a Tempo component reads the topic. Takt reads both formats.");
        let creates: bool = fields.value("auto_create_topic_enabled", "true", "Whether Takt creates its topics and adds Kafka partitions when you increase the number of partitions in Takt. A new topic gets three replicas if there are enough brokers, and the brokers' default retention.");
        let partitions: u32 = fields.value("auto_create_topic_default_partitions", "1", "Minimum number of partitions for a new topic.");
        let is_replicated_by_service = fields.value("replicated_by_service", "false", "Whether a managed service keeps the records durable in its own way. Takt then does not report the number of replicas as a problem.");
        let is_name = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if !topic.chars().all(is_name) || topic.len() > MAX_TOPIC_BYTES {
            fields.reject_field("topic", format!("must be at most {MAX_TOPIC_BYTES} characters long and contain only letters, digits, `.`, `_` and `-`"));
        }
        if !(Duration::from_millis(100)..=Duration::from_secs(300)).contains(&write_timeout) {
            fields.reject_field("write_timeout", "must be from 100ms to 5m");
        }
        if !(ByteSize(64 << 10)..=ByteSize::mib(64)).contains(&longest) {
            fields.reject_field("producer_max_record_size_bytes", "must be from 64KiB to 64MiB");
        }
        if buffered < ByteSize::mib(1) {
            fields.reject_field("producer_max_buffered_bytes", "must be at least 1MiB; the buffer cannot be unlimited");
        }
        Some(Settings {
            connection: read_connection(fields, ("address", brokers), client_id)?,
            topic,
            consumer_group,
            write_timeout,
            max_record_bytes: longest.as_usize(),
            max_buffered_bytes: buffered.as_usize(),
            compression: compression.print(),
            tempo_records,
            create_partitions: creates.then_some(partitions),
            is_replicated_by_service,
        })
    })
}

pub(super) fn read_client_id(fields: &mut SectionReader<'_>) -> String {
    fields.value(
        "client_id",
        "takt",
        "Client ID that brokers use for this process in their logs and quotas.",
    )
}

/// Reads the SASL and TLS settings of a connection. Returns `None` if `brokers`, the value of `field`, is not set.
pub(super) fn read_connection(
    fields: &mut SectionReader<'_>,
    (field, brokers): (&'static str, Option<PublicAddresses>),
    client_id: String,
) -> Option<Connection> {
    let brokers = brokers.map(|addresses| addresses.0);
    if brokers.as_ref().is_some_and(Vec::is_empty) {
        fields.reject_field(field, "must list at least one broker as `host:port`");
    }
    let sasl = read_sasl(fields, brokers.as_deref().unwrap_or_default());
    let (tls, rack) = (read_tls(fields), String::new());
    if matches!(sasl, Some(Sasl::MskIam { .. })) && tls.is_none() {
        fields.reject_field(
            "tls_enabled",
            "must be `true` for `sasl_mechanism: AWS_MSK_IAM`",
        );
    }
    Some(Connection {
        brokers: brokers?,
        client_id,
        rack,
        tls,
        sasl,
    })
}

fn read_sasl(fields: &mut SectionReader<'_>, brokers: &[String]) -> Option<Sasl> {
    let mechanism: SaslMechanism = fields.value(
        "sasl_mechanism",
        "PLAIN",
        "SASL mechanism. `PLAIN` sends the password unencrypted, so use it only with TLS. See docs/kafka.md for the mechanisms that use tokens.",
    );
    let (password, oauth) = (
        read_sasl_password(fields, mechanism),
        read_sasl_oauth(fields, mechanism),
    );
    let msk_iam = read_msk_iam(fields, mechanism, brokers);
    match mechanism {
        SaslMechanism::Plain | SaslMechanism::Scram256 | SaslMechanism::Scram512 => password,
        SaslMechanism::OAuthBearer => oauth,
        SaslMechanism::MskIam => msk_iam,
    }
}

/// Rejects each field in `names` that the file sets. `names` lists fields that the SASL `mechanism` ignores.
fn reject_inapplicable_sasl_fields(
    fields: &mut SectionReader<'_>,
    names: &[&'static str],
    mechanism: SaslMechanism,
) {
    for name in names.iter().copied() {
        if fields.has_value(name) {
            let mechanism = mechanism.print();
            fields.reject_field(name, format!("does not apply to `sasl_mechanism: {mechanism}`; remove it, or change the mechanism"));
        }
    }
}

fn read_sasl_password(fields: &mut SectionReader<'_>, mechanism: SaslMechanism) -> Option<Sasl> {
    let username: Option<String> =
        fields.optional_value("sasl_username", "none: no SASL", "SASL user name.");
    let password: Option<Secret> = fields.optional_value(
        "sasl_password",
        "none",
        "SASL password. Prefer an environment variable, written as `${VARIABLE}`.",
    );
    if matches!(
        mechanism,
        SaslMechanism::OAuthBearer | SaslMechanism::MskIam
    ) {
        reject_inapplicable_sasl_fields(fields, &["sasl_username", "sasl_password"], mechanism);
    } else if username.is_some() != password.is_some() {
        fields.reject_field(
            "sasl_username",
            "`sasl_username` and `sasl_password` must be set together",
        );
    }
    Some(Sasl::Password {
        mechanism: mechanism.print(),
        username: username?,
        password: password?,
    })
}

fn read_sasl_oauth(fields: &mut SectionReader<'_>, mechanism: SaslMechanism) -> Option<Sasl> {
    const URL: &str = "sasl_oauthbearer_token_url";
    const ID: &str = "sasl_oauthbearer_client_id";
    const SECRET: &str = "sasl_oauthbearer_client_secret";
    const EXTENSIONS: &str = "sasl_oauthbearer_extensions";
    let required = "none; required for `OAUTHBEARER`";
    let url: Option<SecretUrl> = fields.optional_value(
        URL,
        required,
        "URL of the OAuth token endpoint. Takt requests tokens with the client credentials grant.",
    );
    let id: Option<String> = fields.optional_value(ID, required, "OAuth client ID.");
    let secret: Option<Secret> = fields.optional_value(
        SECRET,
        required,
        "OAuth client secret. Prefer an environment variable, written as `${VARIABLE}`.",
    );
    let scope: Option<String> = fields.optional_value(
        "sasl_oauthbearer_scope",
        "none",
        "OAuth scopes to request, separated by spaces.",
    );
    let extensions: Option<SecretMap> = fields.optional_value(
        EXTENSIONS,
        "none",
        "SASL extensions to send with the token, as a map. Confluent Cloud requires `logicalCluster` and `identityPoolId`.",
    );
    if mechanism != SaslMechanism::OAuthBearer {
        reject_inapplicable_sasl_fields(fields, &[URL, ID, SECRET], mechanism);
        return None;
    }
    for name in [URL, ID, SECRET] {
        if !fields.has_value(name) {
            fields.reject_field(name, "is required for `sasl_mechanism: OAUTHBEARER`");
        }
    }
    let extensions = match extensions {
        Some(SecretMap(text)) => parse_sasl_extensions(&text),
        None => Some(BTreeMap::new()),
    };
    if extensions.is_none() {
        fields.reject_field(
            EXTENSIONS,
            "must map names to printable ASCII strings; a name has only letters and cannot be `auth`, and a number needs quotes",
        );
    }
    Some(Sasl::OAuth(OAuthClient {
        token_url: url?,
        id: id?,
        secret: secret?,
        scope,
        extensions: extensions?,
    }))
}

/// Parses a JSON object of SASL extensions. Returns `None` if RFC 7628 does not allow one of them.
fn parse_sasl_extensions(json: &str) -> Option<BTreeMap<String, String>> {
    let extensions: BTreeMap<String, String> = serde_json::from_str(json).ok()?;
    let is_valid = extensions.iter().all(|(name, value)| {
        !matches!(name.as_str(), "" | "auth")
            && name.bytes().all(|byte| byte.is_ascii_alphabetic())
            && value.bytes().all(|byte| matches!(byte, b' '..=b'~'))
    });
    is_valid.then_some(extensions)
}

fn read_msk_iam(
    fields: &mut SectionReader<'_>,
    mechanism: SaslMechanism,
    brokers: &[String],
) -> Option<Sasl> {
    const REGION: &str = "sasl_msk_iam_region";
    let region: Option<String> = fields.optional_value(
        REGION,
        "the region in the brokers' host names",
        "AWS region of the Amazon MSK cluster, for `AWS_MSK_IAM`.",
    );
    if mechanism != SaslMechanism::MskIam {
        reject_inapplicable_sasl_fields(fields, &[REGION], mechanism);
        return None;
    }
    let of_brokers = brokers.iter().find_map(|broker| msk_region(broker));
    let is_legal = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let region = region.as_deref().or(of_brokers);
    let region = region.filter(|region| region.chars().all(is_legal));
    if region.is_none() {
        fields.reject_field(REGION, "must be the AWS region of the MSK cluster, such as `eu-west-1`; you can omit it only if the brokers have MSK's own host names");
    }
    let region = region?.to_owned();
    Some(Sasl::MskIam { region })
}

/// Returns the region in an address such as `b-1.traces.a1b2c3.c2.kafka.eu-west-1.amazonaws.com:9098`.
fn msk_region(broker: &str) -> Option<&str> {
    let (host, _) = broker.split_once(".amazonaws.com")?;
    let (rest, region) = host.rsplit_once('.')?;
    (rest.ends_with(".kafka") || rest.ends_with(".kafka-serverless")).then_some(region)
}

fn read_tls(fields: &mut SectionReader<'_>) -> Option<Tls> {
    let enabled: bool = fields.value(
        "tls_enabled",
        "false",
        "Whether to connect to brokers over TLS. Each broker's certificate must match its host name.",
    );
    let authority: Option<PathBuf> = fields.optional_value(
        "tls_ca_path",
        "the system's CA certificates",
        "PEM file with the CA that verifies the brokers' certificates.",
    );
    let certificate: Option<PathBuf> = fields.optional_value(
        "tls_cert_path",
        "none",
        "PEM file with the client certificate, for brokers that require one.",
    );
    let key: Option<PathBuf> = fields.optional_value(
        "tls_key_path",
        "none",
        "PEM file with the private key of the client certificate.",
    );
    if certificate.is_some() != key.is_some() {
        fields.reject_field(
            "tls_cert_path",
            "`tls_cert_path` and `tls_key_path` must be set together",
        );
    }
    if !enabled && (authority.is_some() || certificate.is_some()) {
        fields.reject_field(
            "tls_enabled",
            "is `false`, but certificate files are configured; set it to `true`, or remove the certificate settings",
        );
    }
    enabled.then(|| Tls::new(authority, certificate.zip(key)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ConfigEnvironment, parse};

    /// Reads a file whose `ingest.kafka` section has these fields.
    fn read_section(fields: &str) -> Result<Settings, String> {
        let text = format!(
            "cluster: {{ enabled: true }}\ningest: {{ kafka: {{ {fields} }} }}\n\
             storage: {{ local: {{ path: /shared }} }}\ncontrol: {{ listen_address: '127.0.0.1:9096' }}\n"
        );
        let surroundings = ConfigEnvironment {
            variable: &|_| None,
            memory_bytes: Some(8 << 30),
            processors: 1,
            host: Some("host".to_owned()),
            target: None,
        };
        let config = parse("takt.yaml", &text, &surroundings).map_err(|it| it.to_string())?;
        Ok(config.settings.kafka.unwrap())
    }

    #[test]
    fn compression_is_zstd_unless_another_codec_is_set() {
        let compression =
            |more: &str| read_section(&format!("address: 'k:9092'{more}")).map(|it| it.compression);
        assert_eq!(compression("").unwrap(), "zstd");
        assert_eq!(compression(", producer_compression: gzip").unwrap(), "gzip");
        assert_eq!(compression(", producer_compression: none").unwrap(), "none");
        let error = compression(", producer_compression: brotli").unwrap_err();
        assert!(error.contains("`brotli` is not one of"), "{error}");
    }

    const OAUTH: &str = "address: 'k:9092', sasl_mechanism: OAUTHBEARER, sasl_oauthbearer_token_url: 'https://idp.example/token', \
                         sasl_oauthbearer_client_id: takt, sasl_oauthbearer_client_secret: sesame";

    #[track_caller]
    fn assert_rejected(fields: &str, part: &str) {
        let error = read_section(fields).unwrap_err();
        assert!(error.contains(part), "`{part}` is not in: {error}");
    }

    #[test]
    fn oauthbearer_has_a_client_a_scope_and_extensions() {
        let more =
            "sasl_oauthbearer_scope: kafka, sasl_oauthbearer_extensions: { logicalCluster: lkc-1 }";
        let settings = read_section(&format!("{OAUTH}, {more}")).unwrap();
        assert!(!format!("{settings:?}").contains("sesame"));
        let Some(Sasl::OAuth(client)) = settings.connection.sasl else {
            panic!("the mechanism is OAUTHBEARER");
        };
        assert_eq!(
            client.token_url.reveal().as_str(),
            "https://idp.example/token"
        );
        assert_eq!(client.id, "takt");
        assert_eq!(client.secret.reveal(), "sesame");
        assert_eq!(client.scope.as_deref(), Some("kafka"));
        assert_eq!(client.extensions["logicalCluster"], "lkc-1");
    }

    #[test]
    fn oauthbearer_settings_that_cannot_work_are_rejected() {
        let incomplete = "address: 'k:9092', sasl_mechanism: OAUTHBEARER";
        assert_rejected(incomplete, "is required for `sasl_mechanism: OAUTHBEARER`");
        let plain = OAUTH.replace("OAUTHBEARER", "PLAIN");
        assert_rejected(&plain, "does not apply to `sasl_mechanism: PLAIN`");
        let with_user = format!("{OAUTH}, sasl_username: takt");
        assert_rejected(
            &with_user,
            "does not apply to `sasl_mechanism: OAUTHBEARER`",
        );
        for extensions in ["{ auth: a }", "{ pool_id: a }", "{ pool: 7 }", "[pool]"] {
            let fields = format!("{OAUTH}, sasl_oauthbearer_extensions: {extensions}");
            assert_rejected(&fields, "must map names to printable ASCII strings");
        }
    }

    #[test]
    fn the_region_of_msk_comes_from_the_brokers_unless_it_is_set() {
        let provisioned = "address: 'b-1.t.a1.c2.kafka.eu-west-1.amazonaws.com:9098'";
        let serverless = "address: 'boot-a1.c1.kafka-serverless.us-east-2.amazonaws.com:9098'";
        let custom = "address: 'kafka.example:9098', sasl_msk_iam_region: ap-south-1";
        for (fields, expected) in [
            (provisioned, "eu-west-1"),
            (serverless, "us-east-2"),
            (custom, "ap-south-1"),
        ] {
            let fields = format!("{fields}, sasl_mechanism: AWS_MSK_IAM, tls_enabled: true");
            let Some(Sasl::MskIam { region }) = read_section(&fields).unwrap().connection.sasl
            else {
                panic!("the mechanism is AWS_MSK_IAM");
            };
            assert_eq!(region, expected);
        }
    }

    #[test]
    fn msk_needs_a_region_and_tls() {
        let balancer = "address: 'a.eu-west-1.elb.amazonaws.com:9098', sasl_mechanism: AWS_MSK_IAM";
        assert_rejected(balancer, "must be the AWS region");
        let named = |region: &str| format!("{balancer}, sasl_msk_iam_region: {region}");
        assert_rejected(&named("Ireland"), "must be the AWS region");
        assert_rejected(&named("eu-west-1"), "must be `true`");
    }
}
