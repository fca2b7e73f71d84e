//! `storage`: where blocks are stored. Keys use Tempo's names.

use std::path::{Path, PathBuf};

use takt_kit::Problem;
use takt_model::{ByteSize, Secret};
use takt_store::{
    Azure, Backend, DiskCacheSettings, Environment, Gcs, S3, S3Encryption, Settings, catalogue,
};

use super::ServerConfig;
use crate::config::fields::SectionReader;
use crate::config::secrets::PublicAddress;
use crate::config::value::words;

/// The cache of block metadata in the catalogue (the list of blocks) gets `server.max_memory` divided by this number.
const CATALOGUE_MEMORY_DIVISOR: u64 = 16;

#[derive(Clone, Copy, PartialEq)]
enum BackendKind {
    Local,
    S3,
    Gcs,
    Azure,
}

words!(BackendKind, "`local`, `s3`, `gcs` or `azure`": BackendKind::Local => "local", BackendKind::S3 => "s3", BackendKind::Gcs => "gcs", BackendKind::Azure => "azure");

#[derive(Clone, Copy, PartialEq)]
enum SseType {
    S3,
    Kms,
}

words!(SseType, "`SSE-S3` or `SSE-KMS`": SseType::S3 => "SSE-S3", SseType::Kms => "SSE-KMS");

/// Returns the directory, or the bucket followed by the prefix.
pub(crate) fn storage_path(backend: &Backend) -> PathBuf {
    let (bucket, prefix) = match backend {
        Backend::Local { path } => return path.clone(),
        Backend::S3(s3) => (&s3.bucket, &s3.prefix),
        Backend::Gcs(gcs) => (&gcs.bucket_name, &gcs.prefix),
        Backend::Azure(azure) => (&azure.container_name, &azure.prefix),
    };
    let prefix = prefix.as_deref().unwrap_or_default();
    PathBuf::from(format!("{bucket}/{prefix}"))
}

/// Returns the settings of the store and of its catalogue.
pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
    data: &Path,
) -> (Settings, catalogue::Settings) {
    let defaults = Settings::local(PathBuf::new());
    fields.section("storage", "Where blocks are stored.", |fields| {
        let kind: BackendKind =
            fields.value("backend", "local", "Storage backend. Only the section with this name is used.");
        let poll = fields.value(
            "blocklist_poll",
            catalogue::Settings::default().poll,
            "How often to poll for blocks written by other processes; a process sees its own blocks immediately. At the same interval, Takt looks for traces of which sampling kept only some spans, and restores the other spans.",
        );
        let ByteSize(cache_bytes) = fields.value_or(
            "cache_bytes",
            server.memory_divided_by(8),
            "an eighth of `server.max_memory`",
            "Memory for caching the indexes and columns of blocks, and the parts of index partitions that queries read.",
        );
        let disk_cache = read_disk_cache(fields, server, data);
        let hedge_requests_at = fields.value(
            "hedge_requests_at",
            defaults.hedge_requests_at,
            "A read of block data that takes longer than this is sent to the bucket a second time (hedging). At most one read in ten is hedged. 0 disables hedging. Ignored if `backend` is `local`.",
        );
        let merged_class: Option<String> = fields.optional_value(
            "merged_class",
            "the bucket's default",
            "Storage class for compacted blocks, such as `INTELLIGENT_TIERING` on S3 or `Cool` on Azure. They save money only with a retention of months and a long `compaction.verify_within`; see docs/object-storage.md. Archive classes that need a restore before reading are not supported.",
        );
        if merged_class.is_some() && kind == BackendKind::Local {
            fields.reject_field("merged_class", "applies only to object stores; remove it when `storage.backend` is `local`");
        }
        let adopt = fields.value(
            "adopt_tempo_blocks",
            defaults.adopt,
            "Whether retention, redaction, conversion and tenant deletion apply to blocks written by Tempo. Otherwise those blocks are read-only. Enable it only after Tempo has stopped using the bucket. Requires an explicit `overrides.defaults.compaction.block_retention`.",
        );
        let read_only = fields.value(
            "read_only",
            defaults.read_only,
            "Whether this process only queries the store, such as Tempo's bucket or that of another installation. It writes nothing there, rejects spans, and runs no compaction or retention. Credentials with read access are enough.",
        );
        let ca_file = fields.optional_value(
            "tls_ca_path",
            "none",
            "PEM file with CA certificates to trust in addition to the system's, for a bucket or a proxy with a private CA.",
        );
        let path = read_local_path(fields, data);
        let s3 = read_s3(fields, kind == BackendKind::S3);
        let gcs = read_gcs(fields, kind == BackendKind::Gcs);
        let azure = read_azure(fields, kind == BackendKind::Azure);
        let backend = match kind {
            BackendKind::Local => Backend::Local { path },
            BackendKind::S3 => Backend::S3(s3),
            BackendKind::Gcs => Backend::Gcs(gcs),
            BackendKind::Azure => Backend::Azure(azure),
        };
        let store = Settings {
            backend,
            environment: Environment::read(fields.context().variable),
            ca_file,
            cache_bytes,
            disk_cache,
            hedge_requests_at,
            merged_class,
            adopt,
            read_only,
            ..defaults
        };
        let cache_bytes = server.memory_divided_by(CATALOGUE_MEMORY_DIVISOR).0;
        (store, catalogue::Settings { poll, cache_bytes })
    })
}

/// Rejects `adopt_tempo_blocks` unless the file sets a block retention. Otherwise Takt would apply its default
/// retention to Tempo's blocks, and could delete years of traces. `fields` must be the top level of the file.
pub(super) fn check_adoption(fields: &mut SectionReader<'_>, storage: &Settings) {
    const RETENTION: &str = "overrides.defaults.compaction.block_retention";
    if storage.adopt && !fields.has_value(RETENTION) {
        let message = format!(
            "deletes Tempo blocks that are past their retention, so you must set `{RETENTION}` explicitly (`0s` keeps blocks forever)"
        );
        fields.reject_field("storage.adopt_tempo_blocks", message);
    }
}

/// Builds the warning for a file that configures an S3, GCS or Azure bucket although the backend is `local`. The
/// warning names the first such section. `fields` must be the top level of the file.
pub(super) fn unused_bucket_warning(
    fields: &SectionReader<'_>,
    storage: &Settings,
) -> Option<Problem> {
    let is_local = matches!(storage.backend, Backend::Local { .. });
    let buckets = ["s3.bucket", "gcs.bucket_name", "azure.container_name"];
    let (section, _) = buckets
        .iter()
        .find(|path| is_local && fields.has_value(&format!("storage.{path}")))?
        .split_once('.')?;
    Some(Problem::warning(
        format!("`storage.{section}` is ignored, because `storage.backend` is `local`"),
        format!(
            "set `storage.backend: {section}` to store blocks in the bucket, or remove the section"
        ),
    ))
}

fn read_disk_cache(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
    data: &Path,
) -> Option<DiskCacheSettings> {
    let ByteSize(bytes) = fields.value(
        "disk_cache_bytes",
        "0B",
        "Disk space for caching data that queries read from the bucket. 0 disables the disk cache. Ignored if `backend` is `local`. See docs/object-storage.md.",
    );
    let dir = fields.value_or(
        "disk_cache_dir",
        data.to_owned(),
        "`data_dir`",
        "Directory for the disk cache. If it is on the journal's disk, leave enough free space for the journal.",
    );
    (bytes > 0).then_some(DiskCacheSettings {
        dir,
        bytes,
        index_bytes: server.memory_divided_by(64).0,
    })
}

fn read_local_path(fields: &mut SectionReader<'_>, data: &Path) -> PathBuf {
    fields.section("local", "A directory on the local file system.", |fields| {
        fields.value_or(
            "path",
            data.join("blocks"),
            "`blocks` in `data_dir`",
            "Directory for blocks.",
        )
    })
}

fn read_s3(fields: &mut SectionReader<'_>, used: bool) -> S3 {
    fields.section("s3", "Amazon S3 or an S3-compatible store.", |fields| { let s3 = S3 {
        bucket: read_required_name(fields, "bucket", used, "Name of an existing bucket."),
        prefix: read_prefix(fields),
        endpoint: read_endpoint(
            fields,
            "the AWS endpoint of the region",
            "Host and port of an S3-compatible store. Not needed for AWS.",
        ),
        region: fields.optional_value("region", "`AWS_REGION`, or else `us-east-1`", "The region of the bucket. `AWS_REGION` is ignored if `access_key` is set."),
        access_key: fields.optional_value(
            "access_key",
            "the identity in the environment, or the instance's role",
            "Access key ID for static credentials. Requires `secret_key`. For IAM roles, see docs/object-storage.md.",
        ),
        secret_key: fields.optional_value("secret_key", "none", "Secret access key for static credentials."),
        session_token: fields.optional_value("session_token", "none", "Session token for temporary credentials."),
        insecure: fields.value(
            "insecure",
            "false",
            "Whether to connect to `endpoint` over plain HTTP. Intended for a store on the same machine.",
        ),
        forcepathstyle: fields.value(
            "forcepathstyle",
            "false",
            "Whether to put the bucket name in the URL path instead of the host name. Most S3-compatible stores need this. Takt always uses the path if `endpoint` is an IP address, and with HTTPS if the bucket name contains dots.",
        ),
        sse: read_sse(fields),
    };
        for (name, value) in [
            ("region", s3.region.as_deref()),
            ("access_key", s3.access_key.as_ref().map(Secret::reveal)),
            ("secret_key", s3.secret_key.as_ref().map(Secret::reveal)),
            ("session_token", s3.session_token.as_ref().map(Secret::reveal)),
        ] {
            if used && value.is_some_and(|it| it.contains(char::is_control)) {
                fields.reject_field(name, "must not contain a line break or another control character; if the value comes from a file or a Secret, remove its final line break");
            }
        }
        s3
    })
}

fn read_sse(fields: &mut SectionReader<'_>) -> Option<S3Encryption> {
    fields.section("sse", "Server-side encryption.", |fields| {
        let kind: Option<SseType> = fields.optional_value(
            "type",
            "the bucket's default encryption",
            "Encryption that Takt requests for each object that it writes.",
        );
        let key_id: Option<String> = fields.optional_value(
            "kms_key_id",
            "none",
            "ID, ARN or alias of the KMS key. Required for `SSE-KMS`.",
        );
        match (kind, key_id) {
            (None, None) => None,
            (Some(SseType::S3), None) => Some(S3Encryption::S3),
            (Some(SseType::Kms), Some(key_id)) => Some(S3Encryption::Kms { key_id }),
            (Some(SseType::Kms), None) => {
                fields.reject_field("kms_key_id", "is required with `type: SSE-KMS`");
                None
            }
            (None | Some(SseType::S3), Some(_)) => {
                fields.reject_field("kms_key_id", "requires `type: SSE-KMS`");
                None
            }
        }
    })
}

fn read_gcs(fields: &mut SectionReader<'_>, used: bool) -> Gcs {
    fields.section("gcs", "Google Cloud Storage.", |fields| Gcs {
        bucket_name: read_required_name(fields, "bucket_name", used, "Name of an existing bucket."),
        prefix: read_prefix(fields),
        endpoint: read_endpoint(
            fields,
            "Google's endpoint",
            "Base URL of an alternative server, such as an emulator.",
        ),
        service_account_file: fields.optional_value(
            "service_account_file",
            "application default credentials",
            "JSON file with a service account key or a workload identity federation configuration. See docs/object-storage.md.",
        ),
    })
}

fn read_azure(fields: &mut SectionReader<'_>, used: bool) -> Azure {
    fields.section("azure", "Azure Blob Storage.", |fields| Azure {
        container_name: read_required_name(
            fields,
            "container_name",
            used,
            "Name of an existing container.",
        ),
        storage_account_name: read_required_name(
            fields,
            "storage_account_name",
            used,
            "Name of the storage account that owns the container.",
        ),
        storage_account_key: fields.optional_value(
            "storage_account_key",
            "the identity in the environment, or the machine's managed identity",
            "Access key of the storage account. For workload identity, see docs/object-storage.md.",
        ),
        user_assigned_id: fields.optional_value(
            "user_assigned_id",
            "none",
            "Client ID of a user-assigned managed identity. Ignored if `storage_account_key` is set.",
        ),
        prefix: read_prefix(fields),
        endpoint: read_endpoint(
            fields,
            "the Azure endpoint of the account",
            "Base URL of an alternative server, including the account name.",
        ),
    })
}

fn read_endpoint(
    fields: &mut SectionReader<'_>,
    absent: &'static str,
    doc: &'static str,
) -> Option<String> {
    let endpoint: Option<PublicAddress> = fields.optional_value("endpoint", absent, doc);
    endpoint.map(|address| address.0)
}

fn read_prefix(fields: &mut SectionReader<'_>) -> Option<String> {
    fields.optional_value(
        "prefix",
        "none",
        "Path in the bucket under which blocks are stored.",
    )
}

/// Reads the field `name`, which holds the name of a bucket or an account. `used` says whether the field belongs to
/// the selected storage backend. Only then is the field required and validated.
fn read_required_name(
    fields: &mut SectionReader<'_>,
    name: &'static str,
    used: bool,
    doc: &'static str,
) -> String {
    let value: Option<PublicAddress> = fields.optional_value(name, "none; required", doc);
    let value = value.map(|location| location.0);
    if used && value.is_none() {
        fields.reject_field(name, "is required for the selected `storage.backend`");
    }
    let is_invalid = |character: char| character.is_whitespace() || character.is_control();
    if used && value.as_ref().is_some_and(|it| it.contains(is_invalid)) {
        fields.reject_field(name, "must not contain spaces or line breaks");
    }
    value.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ConfigEnvironment, parse, validate};

    fn store_settings(text: &str) -> Settings {
        settings(text).storage
    }

    fn settings(text: &str) -> crate::config::Settings {
        let variable = |name: &str| {
            (name == "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").then(|| "/v2/task".to_owned())
        };
        let surroundings = ConfigEnvironment {
            variable: &variable,
            memory_bytes: None,
            processors: 1,
            host: Some("host".to_owned()),
            target: None,
        };
        parse("takt.yaml", text, &surroundings).unwrap().settings
    }

    #[test]
    fn a_line_break_in_a_credential_or_a_space_in_a_bucket_name_is_rejected() {
        for (s3, field) in [
            ("bucket: my traces", "bucket"),
            ("bucket: b, region: '${VALUE}'", "region"),
            ("bucket: b, access_key: '${VALUE}'", "access_key"),
            ("bucket: b, secret_key: '${VALUE}'", "secret_key"),
            ("bucket: b, session_token: '${VALUE}'", "session_token"),
        ] {
            let text = format!("storage: {{ backend: s3, s3: {{ {s3} }} }}");
            let found = validate(&text, &|name| (name == "VALUE").then(|| "a\n".to_owned()));
            assert_eq!(found.len(), 1, "{found:?}");
            assert_eq!(found[0].0, format!("storage.s3.{field}"));
        }
    }

    #[test]
    fn a_bucket_with_the_local_backend_is_valid_and_a_warning() {
        let warning = |text| settings(text).unused_bucket;
        let found = warning("storage: { s3: { bucket: my traces } }").unwrap();
        assert!(found.summary.starts_with("`storage.s3` is ignored"));
        assert_eq!(warning("storage: { backend: s3, s3: { bucket: b } }"), None);
        assert_eq!(warning("storage: { backend: local }"), None);
    }

    #[test]
    fn the_store_gets_the_identity_in_the_environment() {
        let settings = store_settings("storage: { backend: s3, s3: { bucket: b } }");
        let identity = takt_store::describe_identity(&settings).unwrap();
        assert_eq!(identity, "the ECS task role");
    }

    #[test]
    fn the_store_gets_the_ca_file_and_the_kms_key() {
        let settings = store_settings(
            "storage: { backend: s3, tls_ca_path: ca.pem, s3: { bucket: b, sse: { type: SSE-KMS, kms_key_id: k } } }",
        );
        assert_eq!(settings.ca_file, Some(PathBuf::from("ca.pem")));
        let Backend::S3(s3) = settings.backend else {
            panic!("the backend is s3");
        };
        let key_id = "k".to_owned();
        assert_eq!(s3.sse, Some(S3Encryption::Kms { key_id }));
    }

    #[test]
    fn sse_kms_and_its_key_require_each_other() {
        for sse in ["type: SSE-KMS", "kms_key_id: k"] {
            let text = format!("storage: {{ s3: {{ sse: {{ {sse} }} }} }}");
            let found = validate(&text, &|_| None);
            assert_eq!(found.len(), 1, "{found:?}");
            assert_eq!(found[0].0, "storage.s3.sse.kms_key_id");
        }
    }
}
