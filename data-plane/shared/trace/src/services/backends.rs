//! Identifies the database, queue or external server that a span calls. These backends send no spans, so only the
//! attributes of the calling span describe them.

use takt_model::semconv::system_name;

use super::attributes::SpanAttributes;
use super::names::{has_random_id, truncate_name};
use super::urls::{url_parts, without_credentials};
use super::{Node, NodeKind};

/// The default ports of well-known systems. Libraries may omit a default port, so it is left out of server names, and
/// one server gets one name.
const DEFAULT_PORTS: [(&str, u64); 14] = [
    ("aws.dynamodb", 443),
    ("cassandra", 9042),
    ("elasticsearch", 9200),
    ("mariadb", 3306),
    ("memcached", 11211),
    ("microsoft.sql_server", 1433),
    ("mongodb", 27017),
    ("mysql", 3306),
    ("oracle.db", 1521),
    ("postgresql", 5432),
    ("redis", 6379),
    ("valkey", 6379),
    (HTTP, 80),
    (HTTP, 443),
];
const HTTP: &str = "http";
const RABBITMQ: &str = "rabbitmq";
/// The names that libraries give to RabbitMQ's default exchange.
const DEFAULT_EXCHANGES: [&str; 3] = ["<default>", "(default)", "amq.default"];
/// The name under which the service map shows all temporary queues of one messaging system.
const TEMPORARY: &str = "(temporary)";
const TEMPORARY_PREFIXES: [&str; 7] = [
    TEMPORARY,
    "(anonymous)",
    "<generated>",
    "amq.gen-",
    "amq.rabbitmq.reply-to",
    "spring.gen-",
    "_INBOX.",
];

/// A database, queue or external server that sends no spans, as its caller's attributes describe it. Unlike a [`Node`],
/// it borrows its strings, so it is cheap to use as a lookup key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct UninstrumentedBackend<'a> {
    pub(super) kind: NodeKind,
    // Missing texts are not empty strings, because comparing two empty strings is very slow on some processors.
    system: Option<&'a str>,
    name: Option<&'a str>,
    server: Option<Address<'a>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Address<'a> {
    host: &'a str,
    port: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MessageOperation {
    Send,
    Receive,
    Process,
    /// Acknowledges or rejects a message.
    Settle,
}

impl UninstrumentedBackend<'_> {
    pub(super) fn to_node(self) -> Node {
        let [system, name] = [self.system, self.name].map(Option::unwrap_or_default);
        let name = name_without_credentials(self.kind, name);
        let name = match (truncate_name(system), truncate_name(name)) {
            ("", name) | (name, "") => name.to_owned(),
            (system, name) => format!("{system}/{name}"),
        };
        let server = self.server.map(|Address { host, port }| {
            let protocol = if self.kind == NodeKind::External {
                HTTP
            } else {
                system
            };
            let host = truncate_name(host).to_ascii_lowercase();
            match port.filter(|port| !DEFAULT_PORTS.contains(&(protocol, *port))) {
                Some(port) if host.contains(':') => format!("[{host}]:{port}"),
                Some(port) => format!("{host}:{port}"),
                None => host,
            }
        });
        Node {
            server: server.unwrap_or_default(),
            ..Node::new(self.kind, name)
        }
    }
}

impl<'a> Address<'a> {
    /// Parses `host`, `host:port` or `[IPv6 address]:port`, also after the scheme of a gRPC target such as `dns:///`.
    /// Drops any credentials.
    fn parse(text: &'a str) -> Self {
        // Most addresses are only a host, and this check is much faster than the searches that it avoids.
        let (host, port) = match text.bytes().any(|it| matches!(it, b':' | b'@' | b'=')) {
            true => split_port(host_and_port(text)),
            false => (text, None),
        };
        let host = host.trim_matches(['[', ']', '.']);
        Self { host, port }
    }
}

/// Returns the host and port of an address, which a sender may have set to a whole URL or
/// connection string.
fn host_and_port(address: &str) -> &str {
    let target = address.split_once(":///").map_or(address, |(_, it)| it);
    let stripped = without_credentials(target);
    if !target.contains("://") {
        return stripped.rsplit_once('@').map_or(stripped, |(_, host)| host);
    }
    match stripped.len() < target.len() {
        true => url_parts(target).map_or("", |(host, _)| without_credentials(host)),
        false => target,
    }
}

fn name_without_credentials(kind: NodeKind, name: &str) -> &str {
    // The name of a queue can look like `user:password@host`, as `replies:celery@worker` does.
    match kind == NodeKind::Queue && !name.contains("://") {
        true => name,
        false => without_credentials(name),
    }
}

/// Splits an address into its host and its port, if it ends in one.
fn split_port(address: &str) -> (&str, Option<u64>) {
    let split = address
        .rsplit_once(':')
        .filter(|(host, _)| !host.contains(':') || host.ends_with(']'));
    match split.map(|(host, port)| (host, port.parse().ok())) {
        Some((host, Some(port))) => (host, Some(port)),
        _ => (address, None),
    }
}

impl<'a> SpanAttributes<'a> {
    pub(super) fn database(&self, row: u32) -> Option<UninstrumentedBackend<'a>> {
        let system = self.database_system.text(row)?;
        let name = self.database_name.text(row);
        let name = name.or_else(|| self.redis_database.text(row));
        // Redis has numbered databases, and most libraries omit the default number.
        let name = name.filter(|name| *name != "0");
        Some(UninstrumentedBackend {
            kind: NodeKind::Database,
            system: Some(system_name(system)),
            name,
            server: self.address(row),
        })
    }

    /// Returns the remote server that the client span at `row` calls. Use it for spans that call neither a database nor
    /// a queue.
    pub(super) fn peer(&self, row: u32) -> Option<UninstrumentedBackend<'a>> {
        let server = self.address(row);
        let rpc_service = || server.is_none().then(|| self.rpc_service_name(row))?;
        let name = self.peer_name.text(row).or_else(rpc_service);
        (name.is_some() || server.is_some()).then_some(UninstrumentedBackend {
            kind: NodeKind::External,
            system: None,
            name,
            server,
        })
    }

    fn rpc_service_name(&self, row: u32) -> Option<&'a str> {
        let from_method = || Some(self.rpc_method.text(row)?.rsplit_once('/')?.0);
        let name = self.rpc_service.text(row).or_else(from_method);
        name.filter(|name| !name.is_empty())
    }

    fn address(&self, row: u32) -> Option<Address<'a>> {
        let from_url = || Some(url_parts(self.url.text(row)?)?.0);
        let named = self
            .host
            .text(row)
            .or_else(from_url)
            .or_else(|| self.authority.text(row));
        let address = Address::parse(named.or_else(|| self.socket_address.text(row))?);
        let port = (address.port.or_else(|| self.port.number(row)))
            .or_else(|| self.socket_port.number(row).filter(|_| named.is_none()))
            .or_else(|| Address::parse(from_url()?).port);
        (!address.host.is_empty()).then_some(Address { port, ..address })
    }

    pub(super) fn queue(&self, row: u32, is_consumer: bool) -> Option<UninstrumentedBackend<'a>> {
        let celery = || self.celery_action.text(row).map(|_| "celery");
        let (system, mut name) = (
            self.queue_system.text(row).or_else(celery),
            self.destination.text(row),
        );
        if system == Some(RABBITMQ) {
            name = self.rabbitmq_destination(row, name, is_consumer);
        }
        // Python's pika sets the earlier attribute on every message that it publishes.
        let is_temporary = self.is_temporary.is_true(row)
            || self.is_anonymous.is_true(row)
            || (system != Some(RABBITMQ) && self.legacy_is_temporary.is_true(row))
            || name.is_some_and(|name| {
                has_random_id(name) || TEMPORARY_PREFIXES.iter().any(|it| name.starts_with(it))
            });
        system.or(name).map(|_| UninstrumentedBackend {
            kind: NodeKind::Queue,
            system: system.map(system_name),
            name: if is_temporary { Some(TEMPORARY) } else { name },
            server: None,
        })
    }

    /// Returns the name under which a RabbitMQ destination is shown, so that its producers and consumers get the same
    /// one. This is the exchange, or the routing key if the exchange is the default one.
    ///
    /// In OpenTelemetry's earlier conventions, `name` is the exchange. In the current ones, it joins the exchange, the
    /// routing key and a consumer's queue with colons, and omits the parts that are empty.
    fn rabbitmq_destination(
        &self,
        row: u32,
        name: Option<&'a str>,
        is_consumer: bool,
    ) -> Option<&'a str> {
        let key = self.routing_key.text(row);
        let exchange = name.map(|name| {
            let is_current = self.operation_type.text(row).is_some();
            let key_start = key.and_then(|key| {
                let is_key = |rest: &str| {
                    rest.strip_prefix(key)
                        .is_some_and(|it| it.is_empty() || it.starts_with(':'))
                };
                let mut colons = name.match_indices(':').map(|(at, _)| at);
                is_key(name)
                    .then_some(0)
                    .or_else(|| colons.find(|at| is_key(&name[at + 1..])))
            });
            let queue_start = || name.rfind(':').filter(|_| is_current && is_consumer);
            &name[..key_start.or_else(queue_start).unwrap_or(name.len())]
        });
        exchange
            .filter(|it| !it.is_empty() && !DEFAULT_EXCHANGES.contains(it))
            .or(key)
    }

    pub(super) fn is_rabbitmq(&self, row: u32) -> bool {
        self.queue_system.text(row) == Some(RABBITMQ)
    }

    pub(super) fn message_operation(&self, row: u32) -> Option<MessageOperation> {
        // The spans of AWS's SDKs name only the method of its API.
        let method = || {
            self.queue_system.text(row)?;
            self.rpc_method.text(row)?.rsplit('/').next()
        };
        let named = self
            .operation_type
            .text(row)
            .or_else(|| self.operation_name.text(row));
        match named.or_else(method)? {
            "SendMessage" | "SendMessageBatch" | "Publish" | "PublishBatch" | "send"
            | "publish" | "create" => Some(MessageOperation::Send),
            "ReceiveMessage" | "receive" | "poll" => Some(MessageOperation::Receive),
            "process" | "deliver" => Some(MessageOperation::Process),
            "settle" | "ack" | "nack" | "reject" | "commit" => Some(MessageOperation::Settle),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_no_credentials() {
        for text in [
            "db.example:6432",
            "app@db.example:6432",
            "app:a/b@db.example:6432",
            "postgres://app:a#b@db.example:6432/shop",
            "db.example:6432;user=app;password=a@b",
        ] {
            let Address { host, port } = Address::parse(text);
            assert_eq!((host, port), ("db.example", Some(6432)), "{text}");
        }
    }
}
