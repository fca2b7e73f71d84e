//! Checks that the object store supports and permits all operations that Takt needs.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::TryStreamExt as _;
use object_store::{ObjectStore, ObjectStoreExt as _, path::Path};
use takt_journal::bucket::Bucket;
use takt_store::{ConditionalWrites, CredentialsError, DataProtection};
use tokio::time::Instant;

use super::{Finding, clock};
use crate::config::{Backend, Settings, storage_path};
use crate::serve::wire;

const ANSWERS_WITHIN: Duration = Duration::from_secs(5);
const PROBE: &[u8] = b"written by `takt doctor`; may be deleted\n";
const ADVICE: &str = "check the endpoint, bucket and credentials under `storage`; the credentials need put, get, list and delete permissions";
const IDENTITY_ADVICE: &str = "check that this machine can reach the token endpoint, and that the identity exists and trusts this workload; see docs/object-storage.md";
const LIFECYCLE: &str =
    "let deleted objects expire soon; see \"Versioning and soft delete\" in docs/object-storage.md";
const SEE_MANUAL: &str = "see docs/object-storage.md";

/// Checks the bucket. Skips a local directory, which the disk checks cover.
pub(super) async fn examine(settings: &Settings) -> Vec<Finding> {
    if matches!(settings.storage.backend, Backend::Local { .. }) {
        return Vec::new();
    }
    let mut findings = match takt_store::identity(&wire::store(settings)) {
        Ok(identity) => vec![Finding::ok(format!("Takt is configured to use {identity}"))],
        Err(error) => return vec![Finding::problem(error.to_string(), SEE_MANUAL)],
    };
    match rights(settings).await {
        Ok(found) => findings.extend(found),
        Err(error) => {
            findings.push(problem(&error, ADVICE));
            return findings;
        }
    }
    findings.extend(conditions(settings).await.unwrap_or_else(|error| {
        let advice = "a cluster needs an object store that supports `If-None-Match: *`, and permissions under `cluster.prefix`";
        Some(problem(&error, advice))
    }));
    if !settings.storage.read_only {
        findings.extend(Box::pin(deleted_objects(settings)).await);
    }
    findings.extend(storage_class(settings));
    findings
}

/// Describes a failed check. `advice` applies unless the token endpoint is at fault.
fn problem(error: &anyhow::Error, advice: &str) -> Finding {
    let cause = error.root_cause();
    if cause.is::<CredentialsError>() {
        return Finding::problem(cause.to_string(), IDENTITY_ADVICE);
    }
    match error.chain().len() {
        1 => Finding::problem(error.to_string(), advice),
        _ => Finding::problem(format!("{error}: {cause}"), advice),
    }
}

/// Warns if verification reads the blocks too often for S3 to move them to a cheaper tier.
fn storage_class(settings: &Settings) -> Option<Finding> {
    const MOVED_AFTER: Duration = Duration::from_hours(30 * 24);
    let is_tiered = settings.storage.merged_class.as_deref() == Some("INTELLIGENT_TIERING");
    let period = settings.compaction.as_ref()?.verify_within;
    (is_tiered && !period.is_zero() && period <= MOVED_AFTER).then(|| {
        Finding::warning(
            "`INTELLIGENT_TIERING` saves nothing, because verification reads every block within 30 days",
            "raise `compaction.verify_within`, or remove `storage.merged_class` (docs/object-storage.md)",
        )
    })
}

/// Warns about each bucket that keeps the objects that Takt deletes.
async fn deleted_objects(settings: &Settings) -> Vec<Finding> {
    let backend = &settings.storage.backend;
    let bucket_of = |backend: &Backend| {
        let path = storage_path(backend).display().to_string();
        path.split('/').next().unwrap_or_default().to_owned()
    };
    // If the journals are in the bucket of the blocks, their entry replaces the first.
    let mut buckets = BTreeMap::from([(bucket_of(backend), wire::store(settings))]);
    if let Some(cluster) = &settings.cluster {
        let of_journals = wire::journal_store(settings, cluster);
        buckets.insert(bucket_of(&cluster.backend(backend)), of_journals);
    }
    let mut findings = Vec::new();
    for (bucket, store) in buckets {
        match DataProtection::detect(&impatient(store)).await {
            Ok(found) => findings.extend(data_protection(&bucket, found)),
            Err(error) => {
                findings.push(Finding::warning(format!("`{bucket}`: {error}"), LIFECYCLE))
            }
        }
    }
    findings
}

/// Returns a warning for each feature that is enabled.
fn data_protection(bucket: &str, found: DataProtection) -> impl Iterator<Item = Finding> {
    let features = [
        (found.versioning, "versioning"),
        (found.soft_delete, "soft delete"),
    ];
    let enabled = features.into_iter().filter(|(is_on, _)| *is_on);
    enabled.map(move |(_, feature)| {
        let seen = format!(
            "`{bucket}` has {feature} enabled, so it keeps and bills deleted objects, including redacted spans"
        );
        Finding::warning(seen, LIFECYCLE)
    })
}

fn impatient(settings: takt_store::Settings) -> takt_store::Settings {
    takt_store::Settings {
        try_timeout: ANSWERS_WITHIN,
        deadline: ANSWERS_WITHIN,
        ..settings
    }
}

/// Checks whether a server with these settings would own its store.
pub(super) async fn ownership(settings: &Settings) -> Option<Finding> {
    let is_absent = matches!(&settings.storage.backend, Backend::Local { path } if !path.exists());
    if settings.storage.read_only || is_absent && !settings.control.log.dir.exists() {
        return None;
    }
    let ownership =
        async { crate::store::status(&crate::store::installation(settings)?, settings).await };
    let status = match ownership.await {
        Ok((status, _)) => status,
        Err(error) => return Some(Finding::problem(format!("{error:#}"), ADVICE)),
    };
    Some(match (status.problem, status.owner) {
        (Some(problem), _) => problem.into(),
        (None, Some(owner)) => Finding::ok(format!("the store belongs to installation {owner}")),
        (None, None) => Finding::ok("the store has no owner yet; the server will claim it"),
    })
}

async fn rights(settings: &Settings) -> Result<Vec<Finding>> {
    let client = takt_store::client(&impatient(wire::store(settings)));
    let (store, prefix) = client.context("cannot create an object store client")?;
    if settings.storage.read_only {
        let listed = store.list_with_delimiter(Some(&prefix)).await;
        listed.context("cannot list objects")?;
        return Ok(vec![Finding::ok(
            "listing works; writes are not checked, because `storage.read_only` is set",
        )]);
    }
    // No tenant can have this name.
    let dir = prefix.join(format!("=doctor-{}", takt_kit::ids::random()));
    let (probe, asked) = (dir.clone().join("probe"), Instant::now());
    let put = store.put(&probe, PROBE.into()).await;
    put.context("cannot put an object")?;
    let read = read(&*store, &dir, &probe).await;
    let deleted = store.delete(&probe).await;
    deleted.with_context(|| format!("cannot delete `{probe}`"))?;
    let (written, took) = (read?, asked.elapsed());

    let probe = dir.join("conditional");
    let conditional = ConditionalWrites::probe_new(&*store, &probe).await?;
    let deleted = store.delete(&probe).await;
    deleted.with_context(|| format!("cannot delete `{probe}`"))?;
    Ok(vec![
        Finding::ok(format!(
            "put, get, list and delete work ({took:.0?} in total)"
        )),
        clock("the object store", written, asked),
        conditional_writes(&conditional),
    ])
}

fn conditional_writes(found: &ConditionalWrites) -> Finding {
    match (found.problem(), found) {
        (Some(problem), _) => problem.into(),
        (None, ConditionalWrites::Ignored) => Finding::warning(
            "the object store ignores the condition of a conditional write",
            "let only one process write to this bucket, or use an object store that supports `If-None-Match: *`",
        ),
        (None, _) => Finding::ok(
            "a conditional write creates a new object, and does not replace an existing one",
        ),
    }
}

/// Reads and lists the object `probe`. Returns its modification time according to the store, in Unix seconds.
async fn read(store: &dyn ObjectStore, dir: &Path, probe: &Path) -> Result<i64> {
    let got = store.get(probe).await.context("cannot get an object")?;
    let written = got.meta.last_modified.timestamp();
    ensure!(
        got.bytes().await? == PROBE,
        "the object read back differs from the object written"
    );
    let listed = store.list(Some(dir)).try_collect::<Vec<_>>().await;
    let listed = listed.context("cannot list objects")?;
    ensure!(
        listed.len() == 1,
        "the object store does not list an object that was just written"
    );
    Ok(written)
}

/// Checks conditional writes in the journal bucket, as a cluster member does at startup. Returns `None`
/// without a cluster.
async fn conditions(settings: &Settings) -> Result<Option<Finding>> {
    let Some(cluster) = &settings.cluster else {
        return Ok(None);
    };
    let (store, root) = takt_store::client(&wire::journal_store(settings, cluster))?;
    let metrics = takt_journal::Metrics::default();
    let bucket = Bucket::new(store, root, wire::bucket(settings, cluster), metrics);
    bucket
        .check()
        .await
        .context("the bucket cannot store journals")?;
    Ok(Some(Finding::ok(
        "conditional writes work: only one of several writers can create an object",
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Verdict;

    const KEYS: &str = "access_key: a, secret_key: b";

    /// Returns settings for `bucket`. `s3` has more fields of `storage.s3`, and `storage` more fields of `storage`.
    fn settings(bucket: &takt_testkit::Bucket, s3: &str, storage: &str) -> Box<Settings> {
        let (file, endpoint) = (tempfile::NamedTempFile::new().unwrap(), bucket.address());
        let text = format!(
            "storage: {{ backend: s3, s3: {{ bucket: b, endpoint: '{endpoint}', insecure: true, {s3} }}, {storage} }}"
        );
        std::fs::write(file.path(), text).unwrap();
        Box::new(
            crate::config::load(Some(file.path()), None)
                .unwrap()
                .settings,
        )
    }

    async fn examine_with(bucket: &takt_testkit::Bucket, s3: &str, storage: &str) -> Vec<Finding> {
        Box::pin(examine(&settings(bucket, s3, storage))).await
    }

    /// Asserts that exactly one finding is not `Ok`, and that it has this verdict and text.
    #[track_caller]
    fn assert_only(findings: &[Finding], verdict: Verdict, text: &str) {
        let bad = Vec::from_iter(findings.iter().filter(|it| it.verdict != Verdict::Ok));
        assert!(
            matches!(bad[..], [only] if only.verdict == verdict && only.seen.contains(text)),
            "{findings:#?}"
        );
    }

    #[tokio::test]
    async fn the_identity_is_named_and_an_incomplete_one_is_a_problem() {
        let bucket = takt_testkit::Bucket::start(0).await.unwrap();
        let findings = examine_with(&bucket, KEYS, "").await;
        assert!(findings[0].seen.contains("the access key in `storage.s3"));
        let is_ok = |it: &Finding| it.verdict == Verdict::Ok;
        assert!(findings.iter().all(is_ok), "{findings:#?}");
        assert!(bucket.names().await.is_empty());

        let findings = examine_with(&bucket, "access_key: a", "").await;
        assert_only(&findings, Verdict::Problem, "incomplete");
    }

    #[tokio::test]
    async fn rejected_conditional_writes_are_a_problem_and_ignored_ones_a_warning() {
        let bucket = takt_testkit::Bucket::start(0).await.unwrap();
        bucket.ignore_conditions();
        let findings = examine_with(&bucket, KEYS, "").await;
        assert_only(&findings, Verdict::Warning, "ignores the condition");
        bucket.reject_conditions(true);
        let findings = examine_with(&bucket, KEYS, "").await;
        assert_only(&findings, Verdict::Problem, "rejects conditional writes");
    }

    #[tokio::test]
    async fn a_conflict_for_a_new_object_is_a_problem() {
        let bucket = takt_testkit::Bucket::start(0).await.unwrap();
        bucket.fail_preconditions(true);
        let findings = examine_with(&bucket, KEYS, "").await;
        assert_only(&findings, Verdict::Problem, "rejects conditional writes");
        assert!(bucket.names().await.is_empty());
    }

    #[tokio::test]
    async fn a_failing_token_endpoint_is_not_blamed_on_the_bucket() {
        let bucket = takt_testkit::Bucket::start(0).await.unwrap();
        let mut settings = settings(&bucket, "", "");
        let url = format!("{}/no/credentials", bucket.address());
        settings.storage.environment = takt_store::Environment::read(&|name| {
            (name == "AWS_CONTAINER_CREDENTIALS_FULL_URI").then(|| url.clone())
        });
        let findings = Box::pin(examine(&settings)).await;
        assert_only(
            &findings,
            Verdict::Problem,
            "cannot get credentials from `127.0.0.1:",
        );
        assert_eq!(findings[1].advice, IDENTITY_ADVICE);
    }

    #[test]
    fn a_cause_is_named_once() {
        let error = anyhow::anyhow!("not listed");
        assert_eq!(problem(&error, "").seen, "not listed");
        let error = error.context("cannot list");
        assert_eq!(problem(&error, "").seen, "cannot list: not listed");
    }

    #[tokio::test]
    async fn a_versioned_bucket_is_a_warning() {
        let bucket = takt_testkit::Bucket::start(0).await.unwrap();
        bucket.report_versions();
        let findings = examine_with(&bucket, KEYS, "").await;
        assert_only(&findings, Verdict::Warning, "`b` has versioning enabled");
    }

    #[test]
    fn soft_delete_is_a_warning() {
        let found = DataProtection {
            versioning: false,
            soft_delete: true,
        };
        let findings = Vec::from_iter(data_protection("b", found));
        assert_only(&findings, Verdict::Warning, "`b` has soft delete enabled");
    }

    #[tokio::test]
    async fn intelligent_tiering_with_the_default_verification_is_a_warning() {
        let bucket = takt_testkit::Bucket::start(0).await.unwrap();
        let findings = examine_with(&bucket, KEYS, "merged_class: INTELLIGENT_TIERING").await;
        assert_only(&findings, Verdict::Warning, "saves nothing");
    }
}
