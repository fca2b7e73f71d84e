mod secrets;

use expect_test::{expect, expect_file};
use takt_model::ByteSize;

use super::fields::{ConfigEntry, SectionReader};
use super::*;

fn surroundings(variable: &dyn Fn(&str) -> Option<String>) -> ConfigEnvironment<'_> {
    ConfigEnvironment {
        variable,
        memory_bytes: Some(8 << 30),
        processors: 4,
        host: Some("takt-7".to_owned()),
        target: None,
    }
}

fn read(text: &str) -> Result<Config, ConfigProblems> {
    parse(
        "takt.yaml",
        text,
        &surroundings(&|name| (name == "BUCKET").then(|| "traces".to_owned())),
    )
}

fn problems(text: &str) -> String {
    read(text).unwrap_err().to_string()
}

/// Returns the settings as debug text, for comparison, because not all settings types implement `PartialEq`.
fn said(config: &Config) -> String {
    format!("{:#?}", config.settings)
}

#[test]
fn a_budget_is_a_decimal_amount_and_a_small_whole_number_is_rejected() {
    let file = |amount| format!("overrides: {{ defaults: {{ budget: {{ amount: {amount} }} }} }}");
    for amount in ["200.00", "'200.0'", "200000000"] {
        let config = read(&file(amount)).unwrap();
        assert_eq!(
            config.settings.overrides.budget_amount, 200_000_000,
            "{amount}"
        );
    }

    let problem = problems(&file("200"));
    let spellings = ["\"200.00\"", "\"0.0002\""];
    assert!(spellings.iter().all(|it| problem.contains(it)), "{problem}");
}

#[test]
fn a_small_journal_has_smaller_segments() {
    let small = read("journal: { max_bytes: 20MiB }").unwrap();
    assert_eq!(small.settings.journal.segment_bytes, 5 << 20);
}

#[test]
fn only_a_cluster_limits_the_age_of_connections() {
    let max_age = |text: &str| {
        let settings = read(text).unwrap().settings;
        crate::serve::wiring::receiver_settings(&settings).max_connection_age
    };
    let age = |age: &str| format!("receivers: {{ otlp: {{ max_connection_age: {age} }} }}\n");
    let cluster = "cluster: { enabled: true }\n\
                   storage: { local: { path: /shared } }\n\
                   control: { listen_address: '127.0.0.1:9096' }\n";

    assert_eq!(max_age(&age("10s")), None);
    assert_eq!(max_age(cluster), Some(std::time::Duration::from_secs(60)));
    assert_eq!(max_age(&(age("0s") + cluster)), None);
}

#[test]
fn allowed_hosts_that_match_nothing_or_other_domains_are_rejected() {
    let config = |host: &str| format!("server:\n  allowed_hosts: [\"{host}\"]\n");
    for host in ["takt.example.com", "*.example.com", "*"] {
        assert!(read(&config(host)).is_ok(), "{host}");
    }
    for host in [
        "takt.example.com.",
        ".example.com",
        "*ample.com",
        "takt.*",
        "takt:3200",
    ] {
        let error = problems(&config(host));
        assert!(error.contains("server.allowed_hosts"), "{error}");
    }
}

#[test]
fn the_request_size_defaults_to_the_decompressed_size() {
    let lowered = "receivers: { otlp: { max_decompressed_bytes: 32MiB } }";
    for (text, size) in [("", ByteSize::mib(64)), (lowered, ByteSize::mib(32))] {
        let receivers = read(text).unwrap().settings.receivers;
        assert_eq!(receivers.settings.max_request_bytes, size.as_usize());
    }
}

/// Returns the cluster configuration that `docs/scaling.md` shows.
fn shared_file() -> String {
    let guide = include_str!("../../docs/scaling.md");
    let (_, section) = guide.split_once("## Configure the cluster").unwrap();
    let lines = section.lines().skip_while(|it| !it.starts_with("    "));
    let lines = lines.map_while(|it| it.strip_prefix("    "));
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn the_processes_of_a_cluster_need_no_line_of_their_own() {
    let settings = read(&shared_file()).unwrap().settings;
    assert!(settings.cluster.is_some());
    assert_eq!(settings.control.node.as_deref(), Some("takt-7"));
    assert_ne!(settings.control.log.node.0, 1);
    assert_eq!(settings.lanes.kept.builder.max_block_age.as_secs(), 300);
}

#[test]
fn a_cluster_needs_a_port_a_shared_store_and_a_place_where_names_are_no_tenants() {
    let one_bucket = problems(&shared_file().replace(", prefix: blocks", ""));
    assert!(one_bucket.contains("must not overlap"));
    let bare = problems("cluster: { enabled: true }");
    assert!(bare.contains("such as `0.0.0.0:9096`") && bare.contains("all its processes share"));
}

#[test]
fn the_caches_of_the_guide_are_read_as_meant() {
    use takt_store::shared::{CacheServers, RedisTopology};
    let guide = include_str!("../../docs/object-storage.md");
    let lines = guide.lines().skip_while(|it| *it != "    cache:");
    let lines: Vec<_> = lines.map_while(|it| it.strip_prefix("    ")).collect();
    let caches = read(&lines.join("\n")).unwrap().settings.caches;
    assert!(matches!(&caches[1].servers, CacheServers::Memcached(all) if all.len() == 1));
    let is_cluster = |topology: &RedisTopology| matches!(topology, RedisTopology::Cluster);
    assert!(matches!(&caches[0].servers, CacheServers::Redis(it) if is_cluster(&it.topology)));
}

#[test]
fn tempos_blocks_are_not_left_to_a_retention_that_nobody_chose() {
    let adopt = "storage: { adopt_tempo_blocks: true }\n";
    assert!(problems(adopt).contains("`0s` keeps blocks forever"));
    let given = |it| format!("{adopt}overrides: {{ defaults: {{ compaction: {{ {it} }} }} }}");
    assert!(problems(&given("")).contains("`0s` keeps blocks forever"));
    assert!(read(&given("block_retention: 336h")).is_ok());
}

#[test]
fn the_default_block_format_can_be_one_of_tempos() {
    use takt_model::BlockFormat;
    let format = |text: &str| read(text).unwrap().settings.default_block_format;
    let naming = |name: &str| format!("overrides: {{ defaults: {{ block_format: {name} }} }}");
    assert_eq!(format(""), BlockFormat::Native);
    assert_eq!(format(&naming("vparquet5")), BlockFormat::Vparquet5);
    assert!(problems(&naming("vparquet3")).contains("`vparquet4`"));
}

#[test]
fn a_cache_is_of_one_kind_and_a_role_of_one_cache() {
    for (caches, said) in [
        ("a: { ttl: 1h }", "exactly one of `redis.endpoint` and"),
        (
            "a: { redis: { endpoint: 'b:1', username: u } }",
            "requires `password`",
        ),
        (
            "a: { roles: [bloom] }",
            "Tempo's other roles are not needed",
        ),
        (
            "a: { redis: { endpoint: 'redis://:word@b:1' } }",
            "without a scheme or credentials",
        ),
        (
            "a: { redis: { endpoint: 'b:1,c:1', db: 1 } }",
            "a `db` other than 0",
        ),
        (
            "a: { redis: { endpoint: 'b:1' } }, c: { redis: { endpoint: 'd:1' } }",
            "both have the role",
        ),
    ] {
        let problems = problems(&format!("cache: {{ caches: {{ {caches} }} }}"));
        assert!(problems.contains(said), "{problems}");
    }
}

fn definition() -> Vec<ConfigEntry> {
    let surroundings = surroundings(&|_| None);
    let empty = yaml::parse_configuration("").unwrap();
    SectionReader::read_root(&empty, &surroundings, Settings::read)
        .1
        .entries
}

#[test]
fn no_file_means_every_default_on_loopback() {
    let settings = read("").unwrap().settings;
    assert_eq!(
        settings.server.http_listen_address.to_string(),
        "127.0.0.1:3200"
    );
    assert_eq!(settings.server.max_memory, ByteSize(4 << 30));
    assert_eq!(settings.receivers.grpc.to_string(), "127.0.0.1:4317");
    assert_eq!(settings.journal.dir, Path::new("./takt-data/journal"));
    assert_eq!(settings.overrides, takt_model::Limits::default());
    assert!(settings.telemetry.self_tracing.is_none());
}

#[test]
fn every_problem_is_reported_at_once_with_its_place_and_the_way_out() {
    let text = "\
server:
  http_listen_addr: 0.0.0.0:3200
  drain_budget: soon
receivers:
  otlp:
    grpc:
      endpoint: everywhere
storage:
  backend: s3
  s3:
    bucket: ${BUKET}
journal: []
query:
  search: { default_result_limit: 50, max_result_limit: 10 }
overrides:
  defaults:
    ingestion: { rate_limit_bytes: fast }
query:
  api_timeout: 5s
";
    expect![[r#"
        takt.yaml:2:3: server.http_listen_addr: unknown field; expected one of: http_listen_address, grpc_listen_address, shutdown_delay, drain_budget, max_memory, allowed_hosts, tls, cors
            2 |   http_listen_addr: 0.0.0.0:3200
              |   ^^^^^^^^^^^^^^^^
        takt.yaml:3:17: server.drain_budget: `soon` is not a duration: write numbers with units ns, us, ms, s, m, h, d or w, such as `30s` or `1h30m`
            3 |   drain_budget: soon
              |                 ^^^^
        takt.yaml:7:17: receivers.otlp.grpc.endpoint: `everywhere` is not an address: write an IP address and a port, such as `0.0.0.0:4317`
            7 |       endpoint: everywhere
              |                 ^^^^^^^^^^
        takt.yaml:11:13: storage.s3.bucket: the environment variable `BUKET` is not set; set it, or write `${BUKET:-default}`
           11 |     bucket: ${BUKET}
              |             ^^^^^^^^
        takt.yaml:12:10: journal: expected a section, with its fields indented on the following lines
           12 | journal: []
              |          ^
        takt.yaml:14:35: query.search.default_result_limit: `50` exceeds the configured maximum of 10
           14 |   search: { default_result_limit: 50, max_result_limit: 10 }
              |                                   ^^
        takt.yaml:17:36: overrides.defaults.ingestion.rate_limit_bytes: `fast` is not a size: write a number and a unit, such as `64MiB`, `5MB` or `1024`
           17 |     ingestion: { rate_limit_bytes: fast }
              |                                    ^^^^
        takt.yaml:18:1: query: duplicate field; first set on line 13
           18 | query:
              | ^^^^^
        8 problems in takt.yaml"#]].assert_eq(&problems(text));
}

#[test]
fn a_file_that_is_not_yaml_says_where_it_stops_being_it() {
    expect![[r#"
        takt.yaml:3:8: invalid YAML: illegal placement of ':' indicator
            3 | journal:
              |        ^
        1 problem in takt.yaml"#]]
    .assert_eq(&problems("server:\n  drain_budget: [30s\njournal:\n"));
    assert!(problems("data_dir: !env DIR\n").contains("the YAML tag `!env` is not supported"));
    expect![[r#"
        takt.yaml:3:1: a second YAML document starts here; the file must contain only one
            3 | data_dir: b
              | ^
        1 problem in takt.yaml"#]]
    .assert_eq(&problems("data_dir: a\n---\ndata_dir: b\n"));
}

#[test]
fn variables_come_in_where_the_file_names_them_and_never_as_structure() {
    let text = "storage: { backend: s3, s3: { bucket: '${BUCKET}', prefix: \"${PREFIX:-a: b}\" } }";
    let Backend::S3(s3) = read(text).unwrap().settings.storage.backend else {
        panic!("the backend is s3");
    };
    assert_eq!(
        (s3.bucket.as_str(), s3.prefix.as_deref()),
        ("traces", Some("a: b"))
    );
}

#[test]
fn an_empty_value_means_the_default() {
    assert_eq!(
        said(&read("server:\ndata_dir:\njournal: ~\n").unwrap()),
        said(&read("").unwrap())
    );
}

#[test]
fn what_is_printed_reads_back_as_the_same_settings() {
    let text = "
data_dir: \"/var/lib/takt #1\"
storage: { backend: azure, azure: { container_name: c, storage_account_name: 'null', prefix: '${BUCKET}' } }
telemetry: { log: { level: 'info,takt_query=debug' }, self_tracing: { endpoint: 'http://127.0.0.1:4317' } }
overrides: { defaults: { ingestion: { rate_limit_bytes: 1MB } } }
";
    let config = read(text).unwrap();
    assert_eq!(said(&read(&config.to_yaml()).unwrap()), said(&config));
}

#[test]
fn a_node_is_alone_unless_others_can_reach_it() {
    use takt_log::StartMode;
    let alone = read("").unwrap().settings.control;
    assert_eq!(
        (alone.log.start, alone.log.address),
        (StartMode::Alone, None)
    );
    let text = "control: { listen_address: 127.0.0.1:9096, join: 'a:9096, b:9096' }";
    let control = read(text).unwrap().settings.control;
    let join = vec!["a:9096".to_owned(), "b:9096".to_owned()];
    assert_eq!(control.log.start, StartMode::Wait { join });
    assert_eq!(control.log.address.as_deref(), Some("127.0.0.1:9096"));
    let said = problems("control: { join: 'a:9096', tls: { cert_file: a.pem } }");
    assert!(said.contains("requires `control.listen_address`"), "{said}");
    assert!(said.contains("must be set together"), "{said}");
}

#[test]
fn an_advertised_ipv6_address_needs_brackets() {
    let text = "control: { listen_address: '[::1]:9096', advertise_address: '[fd00::1]:9096' }";
    read(text).unwrap();
    let message = problems(&text.replace("[fd00::1]", "fd00::1"));
    assert!(message.contains("in brackets"), "{message}");
}

#[test]
fn what_opens_a_port_to_other_machines_is_said_twice() {
    let open = "server: { http_listen_address: '0.0.0.0:3200' }\n";
    for (text, field) in [
        (open.to_owned(), "auth"),
        (
            format!("auth: required\n{open}control: {{ auth: {{ anonymous: admin }} }}"),
            "control.auth.anonymous",
        ),
        (
            "auth: required\ncontrol: { listen_address: '10.0.0.1:9096' }".to_owned(),
            "control.listen_address",
        ),
    ] {
        let said = problems(&text);
        assert!(
            said.contains("1 problem") && said.contains(&format!("{field}: ")),
            "{said}"
        );
        assert!(read(&format!("{text}\nopen_to_everybody: true")).is_ok());
    }
    assert!(read(&format!("auth: required\n{open}")).is_ok());
    let elsewhere = "auth: required\nquery: { queriers: 'http://querier:9095' }";
    assert!(problems(elsewhere).contains("query.queriers: "));
    let known = "auth: required\ncertificates: CN=ada=readers";
    assert!(problems(known).contains("certificates: has no effect because no port requests"));
    assert!(problems("auth: required\ncertificates: CN=ada").contains("is not a valid entry"));
    let asked = "forward_auth: { url: 'http://who' }";
    assert!(problems(asked).contains("forward_auth: has no effect"));
    assert!(read(&format!("auth: required\n{asked}")).is_ok());
    assert!(problems("query: { querier_token: secret }").contains("query.querier_token: "));
}

#[test]
fn a_canary_that_could_never_pass_is_refused() {
    assert!(read("").unwrap().settings.canary.is_none());
    assert!(problems("canary: { tenant: a, stranger: b }").contains("set `multitenancy.enabled`"));
    assert!(problems("auth: required\ncanary: { tenant: a }").contains("set `canary.token`"));
    let config = read("auth: required\ncanary: { tenant: a, token: hunter2 }").unwrap();
    assert!(!format!("{config:?}{}", config.to_yaml()).contains("hunter2"));
}

#[test]
fn several_alertmanagers_have_their_own_queues_and_credentials() {
    let text = "\
ruler:
  enabled: true
  alertmanager_url: http://am-0:9093
  alertmanagers:
    one: { url: 'http://am-1:9093', authorization: Bearer hunter2 }
    two: { url: 'http://am-2:9093' }
";
    let all = read(text).unwrap().settings.ruler.unwrap().alertmanagers;
    let found: Vec<_> = all
        .iter()
        .map(|(queue, it)| {
            (
                queue.as_str(),
                it.url.reveal().as_str(),
                it.authorization.is_some(),
            )
        })
        .collect();
    let expected = [
        ("alertmanager", "http://am-0:9093/", false),
        ("alertmanager/one", "http://am-1:9093/", true),
        ("alertmanager/two", "http://am-2:9093/", false),
    ];
    assert_eq!(found, expected);
    let without_url = problems("ruler: { alertmanagers: { one: { authorization: x } } }");
    assert!(without_url.contains("ruler.alertmanagers.one.url: is required"));
}

#[test]
fn a_webhook_needs_a_url_and_can_be_limited_to_a_tenant() {
    let text =
        "ruler: { enabled: true, webhooks: { chat: { url: 'http://chat/hook', tenant: shop } } }";
    let all = read(text).unwrap().settings.ruler.unwrap().webhooks;
    assert_eq!(
        all["webhook/chat"].endpoint.url.reveal().as_str(),
        "http://chat/hook"
    );
    assert_eq!(
        all["webhook/chat"].tenant.as_ref().unwrap().as_str(),
        "shop"
    );
    let without_url = problems("ruler: { webhooks: { chat: { tenant: shop } } }");
    assert!(without_url.contains("ruler.webhooks.chat.url: is required"));
}

#[test]
fn rules_are_evaluated_only_where_that_is_enabled() {
    assert!(read("").unwrap().settings.ruler.is_none());
    let text = "ruler: { enabled: true, alertmanager_url: 'http://am:9093', alertmanager_authorization: 'Bearer hunter2' }";
    let config = read(text).unwrap();
    assert!(!format!("{config:?}{}", config.to_yaml()).contains("hunter2"));
    let ruler = config.settings.ruler.unwrap();
    assert_eq!(ruler.external_url.as_str(), "http://127.0.0.1:3200/");
    let alertmanager = &ruler.alertmanagers["alertmanager"];
    assert_eq!(alertmanager.url.reveal().as_str(), "http://am:9093/");
    assert!(ruler.remote_write.is_none());
    let shared = "open_to_everybody: true\nserver: { http_listen_address: '0.0.0.0:3200' }\nruler: { enabled: true }";
    let ruler = read(shared).unwrap().settings.ruler.unwrap();
    assert_eq!(ruler.external_url.as_str(), "http://takt-7:3200/");
    let text = "ruler: { evaluation_interval: 10ms, concurrency: 0, queue_capacity: 1, alertmanager_url: 'ftp://x', remote_write_url: 'http://a:b@c' }";
    assert!(problems(text).contains("5 problems"), "{}", problems(text));
}

#[test]
fn with_multitenancy_generated_and_recorded_series_get_a_tenant_label() {
    let tenants = "multitenancy: { enabled: true }\n";
    let named = "metrics_generator: { registry: { inject_tenant_id_as: org } }\n";
    for (parts, generated, recorded) in [
        (["", ""], None, None),
        (["", named], Some("org"), None),
        ([tenants, ""], Some("takt_tenant"), Some("takt_tenant")),
        ([tenants, named], Some("org"), Some("org")),
    ] {
        let text = parts.concat() + "ruler: { enabled: true }";
        let config = read(&text).unwrap();
        let generator = &config.settings.generator.settings;
        let ruler = config.settings.ruler.as_ref().unwrap();
        assert_eq!(generator.tenant_label.as_deref(), generated, "{text}");
        assert_eq!(ruler.series_tenant_label.as_deref(), recorded, "{text}");
    }
}

#[test]
fn console_sign_in_can_have_a_client_secret_and_scopes() {
    let auth = |fields: &str| format!("control: {{ auth: {{ {fields} }} }}");
    for scopes in ["[openid, groups]", "openid groups"] {
        let dex =
            format!("dex: {{ client_id: console, client_secret: hunter2, scopes: {scopes} }}");
        let fields = format!("sign_in: corp=takt, sign_in_clients: {{ {dex} }}");
        let config = read(&auth(&fields)).unwrap();
        assert!(!format!("{config:?}{}", config.to_yaml()).contains("hunter2"));
        let clients = config.settings.control.auth.sign_in;
        assert_eq!(clients["corp"].id, "takt");
        assert_eq!(clients["corp"].secret, None);
        assert_eq!(clients["dex"].id, "console");
        assert_eq!(clients["dex"].secret, Some("hunter2".into()));
        assert_eq!(clients["dex"].scope.as_deref(), Some("openid groups"));
    }
    let wrong = auth("sign_in: corp=takt, sign_in_clients: { corp: { scopes: [groups] } }");
    let found = problems(&wrong);
    for expected in ["is required", "must include `openid`", "`corp` is also in"] {
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn a_secret_is_never_printed() {
    let config = read("storage: { backend: s3, s3: { bucket: b, secret_key: hunter2 } }").unwrap();
    let printed = config.to_yaml() + format!("{config:?}").as_str();
    assert!(!printed.contains("hunter2"), "{printed}");
    assert!(printed.contains("secret_key: \"<secret>\""));
}

#[test]
fn every_field_has_a_reason_and_the_reference_page_is_current() {
    let entries = definition();
    for entry in &entries {
        if entry.field.is_some() {
            assert!(
                entry.doc.ends_with('.'),
                "{:?}: {:?}",
                entry.path,
                entry.doc
            );
        }
    }
    expect_file!["../../docs/configuration.md"].assert_eq(&print::reference_page(&entries));
}

#[test]
fn what_would_cost_nodes_their_work_or_name_no_voter_is_refused() {
    let text = "\
control:
  waits:
    lost_after: 5s
  tls:
    voters: control-1
";
    let said = problems(text);
    assert!(
        said.contains("control.waits.lost_after") && said.contains("9 s or more"),
        "{said}"
    );
    assert!(
        said.contains("control.tls.voters") && said.contains("`ca_file` are missing"),
        "{said}"
    );
}

#[test]
fn lists_are_written_as_yaml_or_between_commas() {
    let origins = |text: &str| {
        let text =
            format!("receivers: {{ otlp: {{ http: {{ cors: {{ allowed_origins: {text} }} }} }} }}");
        let settings = read(&text).unwrap().settings;
        settings.receivers.cors.unwrap().allowed_origins
    };
    let expected = ["http://a.test", "https://*.b.test"];
    assert_eq!(origins("['http://a.test', 'https://*.b.test']"), expected);
    assert_eq!(origins("'http://a.test, https://*.b.test'"), expected);
}

#[test]
fn origins_that_no_browser_sends_are_refused() {
    let text = "\
server:
  cors:
    allowed_origins: [shop.example.com]
    allowed_headers: ['X Y']
receivers:
  otlp:
    http:
      cors: { allowed_headers: ['*'] }
";
    expect![[r#"
        takt.yaml:3:22: server.cors.allowed_origins: invalid origin `shop.example.com`: write the scheme, host and optional port with no path and at most one `*`, such as `https://shop.example.com`
            3 |     allowed_origins: [shop.example.com]
              |                      ^
        takt.yaml:4:22: server.cors.allowed_headers: `X Y` is not a valid HTTP header name
            4 |     allowed_headers: ['X Y']
              |                      ^
        takt.yaml:8:7: receivers.otlp.http.cors.allowed_origins: must list at least one origin when `allowed_headers` or `exposed_headers` is set
            8 |       cors: { allowed_headers: ['*'] }
              |       ^^^^
        3 problems in takt.yaml"#]].assert_eq(&problems(text));
}

#[test]
fn a_role_says_what_it_lacks() {
    let over_kafka = |target: &str, more: &str| {
        format!(
            "target: {target}\ncluster: {{ enabled: true }}\ningest: {{ kafka: {{ address: \"k:9092\" }} }}\n\
             storage: {{ local: {{ path: /shared }} }}\ncontrol: {{ listen_address: \"127.0.0.1:9096\"{more} }}\n"
        )
    };
    let elsewhere = ", addresses: \"c:9096\"";
    for (text, lacks) in [
        ("target: querier".to_owned(), "`ingest.kafka.address`"),
        ("target: ingestor".to_owned(), "is not a valid role"),
        (
            "ingest: { kafka: { address: k } }".to_owned(),
            "`cluster.enabled`",
        ),
        (over_kafka("live-store", ""), "control.addresses"),
        (over_kafka("canary", elsewhere), "canary.api_url"),
    ] {
        assert!(
            problems(&text).contains(lacks),
            "{text}: {}",
            problems(&text)
        );
    }
    let settings = read(&over_kafka("[ingester, control-plane]", elsewhere))
        .unwrap()
        .settings;
    assert_eq!(
        settings.target.to_string(),
        "live-store, block-builder, control-plane"
    );
    assert!(
        settings.control.addresses.is_empty(),
        "one file serves all roles"
    );
}

#[test]
fn the_file_of_the_guide_to_kafka_serves_every_role() {
    let guide = include_str!("../../docs/kafka.md").lines();
    let file = guide.skip_while(|line| !line.ends_with("# takt.yaml"));
    let file = file.map_while(|line| line.strip_prefix("    "));
    let file = file.collect::<Vec<_>>().join("\n").replace("${ZONE}", "a");
    for target in [
        "all",
        "gateway",
        "ingester",
        "compactor",
        "sampler, querier",
    ] {
        let settings = read(&format!("{file}\ntarget: {target}")).unwrap().settings;
        assert!(settings.kafka.is_some());
    }
}

#[test]
fn receivers_and_forwarders_say_what_they_lack() {
    let udp = |address| {
        format!("receivers: {{ jaeger: {{ thrift_compact: {{ endpoint: '{address}:6831' }} }} }}\n")
    };
    for (text, lacks) in [
        ("receivers: { zipkin: {} }".to_owned(), "has no default"),
        (
            udp("127.0.0.1") + "multitenancy: { enabled: true }",
            "spans carry no tenant",
        ),
        (udp("127.0.0.1") + "auth: required", "`traces:write`"),
        (udp("0.0.0.0") + "auth: required", "UDP has no credentials"),
        (udp("0.0.0.0"), "anyone who can reach 0.0.0.0:6831"),
        (
            "forwarders: { a: { endpoint: 'http://a/v1/traces' } }".to_owned(),
            "`protocol: http`",
        ),
        (
            "overrides: { defaults: { forwarders: [a] } }".to_owned(),
            "not in `forwarders`",
        ),
    ] {
        let said = problems(&text);
        assert!(said.contains(lacks), "{text}: {said}");
    }
}

#[test]
fn a_file_saved_as_utf16_is_loaded() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let saved = encoding::encode_like_powershell("# Shop\ndata_dir: größe\n");
    std::fs::write(&file, saved).unwrap();
    let settings = load(Some(file.path()), None).unwrap().settings;
    assert_eq!(settings.journal.dir, Path::new("größe/journal"));
}

#[test]
fn anchors_and_merge_keys_are_expanded() {
    let text = "
server:
  cors: &cors { allowed_origins: ['http://a.test'] }
receivers: { otlp: { http: { cors: { <<: *cors } } } }
";
    let cors = read(text).unwrap().settings.receivers.cors.unwrap();
    assert_eq!(cors.allowed_origins, ["http://a.test"]);
}

#[test]
fn values_are_read_as_kubernetes_and_helm_write_them() {
    let config = |enabled: &str, memory: &str, count: &str, rate: &str| {
        let text = format!(
            "multitenancy: {{ enabled: {enabled} }}\nserver: {{ max_memory: {memory} }}\nrequests_per_second: {count}\n\
             overrides: {{ defaults: {{ ingestion: {{ rate_limit_bytes: {rate} }} }} }}"
        );
        said(&read(&text).unwrap())
    };
    let expected = config("true", "1536MiB", "1000000", "5000000");
    assert_eq!(config("True", "1.5 GiB", "1e+06", "5e+06"), expected);
    assert_eq!(config("yes", "1536Mi", "1_000_000", "5M"), expected);
}

#[test]
fn localhost_is_a_listen_address() {
    let config = read("server: { http_listen_address: 'localhost:3201' }").unwrap();
    let address = config.settings.server.http_listen_address;
    assert_eq!(address.to_string(), "127.0.0.1:3201");
}

#[test]
fn an_empty_auth_and_a_tilde_are_rejected() {
    assert!(problems("auth:\n").contains("auth: has no value"));
    assert!(problems("data_dir: ~/takt").contains("write `${HOME}/takt`"));
    assert!(read("data_dir: ./~/takt").is_ok());
}
