//! Reads everything that an installation stores or returns, and searches it.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor, Value};
use takt_lifecycle::inventory::{Content, Owner, Root, owner_of};
use takt_testkit::{Bucket, Server, TIMEOUT, eventually, plain_http_client};
use tonic::Code;

use super::installation::{ANALYST, Installation, NODES, TENANT};
use super::posts::posts;
use super::streams::{call_streaming, streaming_methods};
use super::traffic::{DROPPED_TRACE, KEPT_TRACE, MARKERS, hex_id};
use crate::search::{Decoded, read_files};

/// Requests for the routes that return span data only with parameters. They contain no marker,
/// because the query log would then have it again.
const REQUESTS: &[&str] = &[
    r#"/api/attribute-rules/preview?limit=3&rules=[{"name":"a","action":"drop","keys":["user.id"]}]"#,
    "/api/differences?selection={ status = error }",
    "/api/latency/compare?since=10m",
    "/api/metrics/query?q={ } | count_over_time() by (name, resource.owner)",
    "/api/metrics/query_range?q={ } | count_over_time() by (name)&step=10m",
    "/api/sampling/explain/DROPPED",
    "/api/search?q={ } | select(span.user.id)",
    "/api/search?q={ } with (dropped=true)",
    "/api/services?service=checkout",
    "/api/services?since=1h",
    "/api/traces/KEPT",
    "/api/v2/find?value=payments",
    "/api/v2/search/tag/span.user.id/values",
    "/api/v2/traces/DROPPED",
    "/api/v2/traces/KEPT",
    "/api/v2/traces/KEPT/analysis",
];

/// The first words of the admin API's methods that only read.
const READING_VERBS: [&str; 6] = ["Backup", "Diff", "Get", "List", "Preview", "Show"];

/// Objects, files or responses. They have names such as `bucket: blocks/@owner.json`,
/// `a: journal/ruler.json`, `a: GET /metrics` and `a: VolumeService/GetVolume`.
#[derive(Default)]
pub(super) struct Snapshot(BTreeMap<String, Decoded>);

impl Snapshot {
    /// Reads the bucket, and the data directories and logs of `nodes`. Asserts that each object and
    /// file is in the inventory.
    pub(super) async fn of_storage(installation: &Installation, nodes: &[&str]) -> Self {
        let mut snapshot = Self::default();
        for (key, object) in installation.bucket.objects().await {
            snapshot.add_stored(format!("bucket: {key}"), Decoded::new(object));
        }
        for (node, server) in select(installation, nodes) {
            for (path, content) in read_files(&server.data_dir) {
                let path = path.strip_prefix(&server.data_dir).unwrap();
                snapshot.add_stored(format!("{node}: {}", path.display()), content);
            }
            snapshot.add(format!("{node}: its log"), Decoded::new(server.log()));
        }
        snapshot
    }

    /// Sends `nodes` a request for every route, MCP tool and gRPC method that reads. Repeats a
    /// request until its result is complete.
    pub(super) async fn of_responses(installation: &Installation, nodes: &[&str]) -> Self {
        let (urls, posts, methods) = (urls(), posts(), reading_methods());
        let mut snapshot = Self::default();
        for (node, server) in select(installation, nodes) {
            let client = installation.client(server, TENANT);
            for url in &urls {
                let response = eventually(TIMEOUT, || async {
                    let response = client.get(&with_trace_ids(url)).await?;
                    let (status, text) = (response.status, response.text());
                    let has_failed = matches!(status, 401 | 429 | 500..);
                    ensure!(!has_failed, "{node}: GET {url}: status {status}: {text}");
                    Ok(Decoded::new(response.body))
                });
                snapshot.add(format!("{node}: GET {url}"), response.await.unwrap());
            }

            for post in &posts {
                let response = eventually(TIMEOUT, || post.send(server, &installation.token));
                snapshot.add(format!("{node}: {}", post.name), response.await.unwrap());
            }

            for method in streaming_methods() {
                let stream = || Box::pin(call_streaming(server, &installation.token, method));
                let response = eventually(TIMEOUT, stream).await.unwrap();
                snapshot.add(format!("{node}: StreamingQuerier/{method}"), response);
            }

            for method in &methods {
                let name = format!("{}/{}", method.parent_service().name(), method.name());
                let response = eventually(TIMEOUT, || call(server, &installation.token, method));
                snapshot.add(format!("{node}: {name}"), response.await.unwrap());
            }
        }
        snapshot
    }

    fn add(&mut self, name: String, content: Decoded) {
        self.0.insert(name, content);
    }

    fn add_stored(&mut self, name: String, content: Decoded) {
        let owner = registered_owner(&name);
        let has_marker = || MARKERS.iter().any(|marker| content.contains(marker));
        assert!(
            owner.content != Content::Bookkeeping || !has_marker(),
            "`{name}` has text from spans, so its owner `{}` needs a holder",
            owner.name
        );
        self.add(name, content);
    }

    fn names_with(&self, text: &str) -> Vec<&str> {
        let entries = self.0.iter();
        let found = entries.filter(|(name, content)| name.contains(text) || content.contains(text));
        found.map(|(name, _)| name.as_str()).collect()
    }

    /// Fails unless each pattern matches the name of something that contains `text`. A `*` in a
    /// pattern matches any characters.
    pub(super) fn ensure_found(&self, text: &str, patterns: &[&str]) -> Result<()> {
        let found = self.names_with(text);
        let is_missing = |pattern: &&&str| !found.iter().any(|name| matches(pattern, name));
        let missing = Vec::from_iter(patterns.iter().filter(is_missing));
        ensure!(
            missing.is_empty(),
            "`{text}` is not in {missing:#?}, but only in {found:#?}"
        );
        Ok(())
    }

    /// Fails with the names of everything that contains one of `markers`.
    pub(super) fn ensure_absent(&self, markers: &[&str]) -> Result<()> {
        for marker in markers {
            let found = self.names_with(marker);
            ensure!(found.is_empty(), "`{marker}` is still in {found:#?}");
        }
        Ok(())
    }
}

/// Asserts that each object in `bucket`, and each file of `server`, is in the inventory.
pub(crate) async fn assert_in_inventory(bucket: &Bucket, server: &Server) {
    for key in bucket.object_names().await {
        registered_owner(&format!("bucket: {key}"));
    }
    for (path, _) in read_files(&server.data_dir) {
        let path = path.strip_prefix(&server.data_dir).unwrap();
        registered_owner(&format!("data_dir: {}", path.display()));
    }
}

fn registered_owner(name: &str) -> &'static Owner {
    let Some(owner) = owner_by_name(name) else {
        panic!("`{name}` is new; register it in `takt_lifecycle::inventory`");
    };
    owner
}

/// Returns the registered owner of an object or file in a [`Snapshot`].
pub(super) fn owner_by_name(name: &str) -> Option<&'static Owner> {
    match name.split_once(": ")? {
        ("bucket", key) => match key.split_once('/')? {
            ("blocks", path) => owner_of(Root::Store, path),
            ("takt-cluster", path) => owner_of(Root::Cluster, path),
            _ => None,
        },
        (_, path) => owner_of(Root::DataDir, path),
    }
}

fn select<'a>(installation: &'a Installation, nodes: &[&str]) -> Vec<(&'static str, &'a Server)> {
    let all = NODES.into_iter().zip(&installation.servers);
    all.filter(|(node, _)| nodes.contains(node)).collect()
}

fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, pattern)) = pattern.split_once('*') else {
        return pattern == name;
    };
    name.strip_prefix(start).is_some_and(|rest| {
        let mut endings = (0..=rest.len()).filter_map(|at| rest.get(at..));
        endings.any(|ending| matches(pattern, ending))
    })
}

/// Returns the [`REQUESTS`], and every other route of the API's port that has the method GET.
fn urls() -> Vec<&'static str> {
    let lines = include_str!("../../compat/routes.txt").lines();
    let routes = lines.filter_map(|line| line.strip_prefix("api GET")?.split(' ').nth(1));
    let has_request = |route: &str| {
        REQUESTS
            .iter()
            .any(|it| it.split('?').next() == Some(route))
    };
    let others = routes.filter(|route| !has_request(route));
    others.chain(REQUESTS.iter().copied()).collect()
}

fn with_trace_ids(url: &str) -> String {
    url.replace("KEPT", &hex_id(KEPT_TRACE))
        .replace("DROPPED", &hex_id(DROPPED_TRACE))
}

fn reading_methods() -> Vec<MethodDescriptor> {
    let pool = DescriptorPool::decode(takt_control_wire::DESCRIPTORS).unwrap();
    let mut methods = Vec::new();
    for service in pool.services() {
        if service.package_name() == "takt.admin.v1" {
            methods.extend(service.methods());
        }
    }
    methods.retain(|method| READING_VERBS.iter().any(|it| method.name().starts_with(it)));
    methods
}

/// Calls an admin method for the tenant, over gRPC-Web. Returns the response with its headers, which
/// contain the message of an error.
async fn call(server: &Server, token: &str, method: &MethodDescriptor) -> Result<Decoded> {
    let mut request = DynamicMessage::new(method.input());
    for (field, value) in [
        ("tenant", Value::String(TENANT.to_owned())),
        ("trace_id", Value::String(hex_id(DROPPED_TRACE))),
        ("caller", Value::String(format!("token:{ANALYST}"))),
        ("limit", Value::U32(3)),
    ] {
        let _not_in_every_request = request.try_set_field_by_name(field, value);
    }
    let message = request.encode_to_vec();
    let length = u32::try_from(message.len())?.to_be_bytes();

    let path = format!("{}/{}", method.parent_service().full_name(), method.name());
    let response = plain_http_client()
        .post(format!("{}/{path}", server.client().base_url()))
        .header("content-type", "application/grpc-web+proto")
        .bearer_auth(token)
        .body([&[0][..], &length, &message].concat())
        .send()
        .await?
        .error_for_status()?;

    let headers = format!("{:?}", response.headers());
    let status = response.headers().get("grpc-status");
    let code = status.map(|it| Code::from_bytes(it.as_bytes()));
    let has_failed = matches!(
        code,
        Some(Code::Unauthenticated | Code::Unavailable | Code::DeadlineExceeded | Code::Internal)
    );
    ensure!(!has_failed, "{path}: {headers}");
    let body = response.bytes().await?;
    Ok(Decoded::new([headers.as_bytes(), &body[..]].concat()))
}
