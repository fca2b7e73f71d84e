"""Generates the traces of the simulated company. Times are in nanoseconds."""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field

from company_services import (
    CLUSTERS,
    FAULTY_SERVICE,
    NOUNS,
    VERBS,
    Action,
    Attribute,
    Attributes,
    Call,
    Chat,
    Company,
    Compute,
    Operation,
    Publish,
    ReadCache,
    Service,
    Sql,
    random_hex,
)

MILLISECOND = 10**6
# Values of OTLP's `SpanKind`.
INTERNAL, SERVER, CLIENT, PRODUCER, CONSUMER = 1, 2, 3, 4, 5
EXCEPTIONS = [
    "TimeoutException",
    "ConnectionReset",
    "DeadlockDetected",
    "NullPointerException",
    "ValidationError",
    "RateLimited",
]
WEIGHTED_CLUSTERS = [cluster.name for cluster in CLUSTERS for _ in range(cluster.traffic_percent)]
MAX_JOB_SPANS = 5000
NO_PARENT = b""


@dataclass(frozen=True)
class Event:
    name: str
    attributes: Attributes


@dataclass(frozen=True)
class Link:
    trace_id: bytes
    span_id: bytes
    attributes: Attributes


@dataclass(slots=True)
class Span:
    trace_id: bytes
    parent_id: bytes
    service: Service
    pod: int
    scope: str
    name: str
    kind: int
    start: int
    end: int = 0
    span_id: bytes = b""
    shared_attributes: Attributes = ()
    """Attributes that all spans of an operation have. They are encoded only once."""
    own_attributes: list[Attribute] = field(default_factory=list)
    error: str = ""
    events: tuple[Event, ...] = ()
    links: tuple[Link, ...] = ()

    def child(self, scope: str, name: str, kind: int, start: int) -> Span:
        """Returns an unfinished span in the same pod."""
        return Span(self.trace_id, self.span_id, self.service, self.pod, scope, name, kind, start)


def topic_attributes(topic: str) -> Attributes:
    return ("messaging.system", "kafka"), ("messaging.destination.name", topic)


class TraceBuilder:
    """Builds one trace. The root is the last of its `spans`."""

    def __init__(self, company: Company, published: deque[Link]) -> None:
        """`published` has the latest messages of all traces."""
        self.company, self.random, self.published = company, company.random, published
        self.spans: list[Span] = []

        self.trace_id = self.random.randbytes(16)
        self.cluster = self.random.choice(WEIGHTED_CLUSTERS)
        self.user = int(10**6 * self.random.random() ** 2)
        self.customer = self.random.choice(company.weighted_customers)
        self.entity = str(self.random.randrange(10**7))

    def build(self, start: int, draw: float) -> list[Span]:
        """Returns the spans. `draw`, between 0 and 1, selects the kind of trace."""
        company, random = self.company, self.random
        if draw < 0.0004:
            self.run_job(random.choice(company.weighted_services), start)
        elif draw < 0.15:
            self.check_health(random.choice(company.services), start)
        elif draw < 0.22 and len(self.published) > 8:
            operation = random.choice(random.choice(company.weighted_services).weighted_operations)
            links = random.sample(self.published, random.randint(1, 8))
            self.consume(operation, NO_PARENT, start, "audit").links = tuple(links)
        else:
            service = random.choice(company.weighted_services if draw < 0.35 else company.weighted_entry_services)
            self.serve(random.choice(service.weighted_operations), NO_PARENT, start)
        return self.spans

    def begin(self, service: Service, parent_id: bytes, scope: str, name: str, kind: int, start: int) -> Span:
        """Returns an unfinished span in a random pod. It has an ID, so it can have children."""
        span_id = self.random.randbytes(8)
        pod = self.random_pod(service, start)
        return Span(self.trace_id, parent_id, service, pod, scope, name, kind, start, span_id=span_id)

    def finish(self, span: Span) -> Span:
        """Adds a span to the trace, and gives it an ID if it has none."""
        span.span_id = span.span_id or self.random.randbytes(8)
        self.spans.append(span)
        return span

    def random_pod(self, service: Service, time: int) -> int:
        return self.random.choice(service.pods[self.cluster, time > service.deployed_at])

    def random_duration(self, typical_milliseconds: float) -> int:
        duration = typical_milliseconds * MILLISECOND * (0.3 + self.random.expovariate(1))
        is_outlier = self.random.random() < 0.004
        return int(duration * 60 if is_outlier else duration)

    def maybe_fail(self, span: Span, probability: float) -> None:
        if self.random.random() >= probability:
            return

        number = self.random.randrange(len(EXCEPTIONS))
        span.error = f"{EXCEPTIONS[number]} for {NOUNS[number]} {self.random.randrange(10**7)}"
        frames = span.service.stack_frames[5 * number : 5 * number + 40]
        attributes: Attributes = (
            ("exception.type", EXCEPTIONS[number]),
            ("exception.message", span.error),
            ("exception.stacktrace", span.error + "\n" + "".join(frames)),
        )
        span.events = (Event("exception", attributes),)

    def serve(self, operation: Operation, parent_id: bytes, start: int) -> Span:
        service = operation.service
        span = self.begin(service, parent_id, "server", operation.name, SERVER, start)
        self.run_operation(operation, span)

        span.shared_attributes = operation.attributes
        if service.is_http:
            span.shared_attributes += (("http.route", operation.route), ("url.scheme", "http"))
            span.own_attributes.append(("url.path", self.url_path(operation)))
        if parent_id == NO_PARENT:
            span.own_attributes += self.request_attributes()
        span.own_attributes.append(self.status_attribute(service, span.error))
        return self.finish(span)

    def consume(self, operation: Operation, parent_id: bytes, start: int, topic: str) -> Span:
        span = self.begin(operation.service, parent_id, "kafka", f"process {topic}", CONSUMER, start)
        self.run_operation(operation, span)
        span.shared_attributes = topic_attributes(topic)
        return self.finish(span)

    def run_operation(self, operation: Operation, span: Span) -> None:
        """Runs the steps as children of `span`, until the span fails."""
        service = operation.service
        span.end = span.start + self.random_duration(operation.milliseconds)
        is_faulty = service.name == FAULTY_SERVICE and span.start > service.deployed_at
        self.maybe_fail(span, 0.25 if is_faulty else 0.008)

        for step in operation.steps:
            if not span.error and self.random.random() < step.probability:
                self.run_step(step.action, span)

        span.own_attributes = self.service_attributes(service)

    def run_step(self, action: Action, parent: Span) -> None:
        """Extends `parent` by the step's time. An error of the step can make it fail."""
        is_query_loop = isinstance(action, Sql) and self.random.random() < 0.01
        for _ in range(self.random.randint(5, 60) if is_query_loop else 1):
            child = self.run_action(action, parent, parent.end)
            parent.end = child.end + 20_000

        if child.error and self.random.random() < 0.7:
            parent.error = "upstream failed"

    def run_action(self, action: Action, parent: Span, start: int) -> Span:
        match action:
            case Call():
                return self.call(action.callee, parent, start)
            case Publish():
                return self.publish(action.consumer, parent, start)
            case Sql():
                return self.query_database(action, parent, start)
            case ReadCache():
                return self.read_cache(action.noun, parent, start)
            case Compute():
                return self.compute(action.noun, parent, start)
            case Chat():
                return self.chat(action.model, parent, start)

    def service_attributes(self, service: Service) -> list[Attribute]:
        """Returns five attributes whose keys only this service uses, and two common ones."""
        prefix = service.name.replace("-", ".")
        return [
            (f"{prefix}.ref", random_hex(self.random, 12)),
            (f"{prefix}.mode", self.random.choice(VERBS)),
            (f"{prefix}.count", self.random.randrange(50)),
            (f"{prefix}.enabled", self.random.random() < 0.8),
            (f"{prefix}.score", round(self.random.random(), 3)),
            ("customer.id", self.customer),
            ("user.id", self.user if service.language == "go" else str(self.user)),
        ]

    def request_attributes(self) -> list[Attribute]:
        """Returns the attributes of a request from outside the company."""
        return [
            ("request.id", random_hex(self.random, 32)),
            ("user_agent.original", self.random.choice(self.company.weighted_user_agents)),
            ("client.address", f"100.64.{self.user % 251}.{self.user % 241}"),
            ("feature.flags", tuple(f"new-{noun}" for noun in sorted(self.random.sample(NOUNS, 3)))),
        ]

    def status_attribute(self, service: Service, error: str) -> Attribute:
        if not service.is_http:
            return "rpc.grpc.status_code", 13 if error else 0
        if error:
            return "http.response.status_code", 503 if self.user % 2 else 500
        return "http.response.status_code", 200 if self.user % 30 else 404

    def url_path(self, operation: Operation) -> str:
        return operation.route.replace("{id}", self.entity)

    def call(self, operation: Operation, parent: Span, start: int) -> Span:
        callee = operation.service
        span = parent.child("client", operation.method if callee.is_http else operation.name, CLIENT, start)
        span.span_id = self.random.randbytes(8)

        served = self.serve(operation, span.span_id, start + self.random_duration(0.3))
        span.end = served.end + self.random_duration(0.3)
        span.error = "call failed" if served.error else ""

        span.shared_attributes = operation.attributes
        span.own_attributes = [self.status_attribute(callee, served.error)]
        if callee.is_http:
            url = f"http://{callee.name}.{callee.team}.svc:8080{self.url_path(operation)}?user={self.user}"
            span.own_attributes.append(("url.full", url))
        return self.finish(span)

    def publish(self, operation: Operation, parent: Span, start: int) -> Span:
        topic = f"{operation.service.name}.events"
        span = parent.child("kafka", f"send {topic}", PRODUCER, start)
        span.end = start + self.random_duration(1)
        span.shared_attributes = topic_attributes(topic)
        span.own_attributes = [("messaging.message.id", random_hex(self.random, 16))]
        self.finish(span)
        self.published.append(Link(span.trace_id, span.span_id, (("messaging.destination.name", topic),)))

        # A few messages wait for minutes, which splits their traces.
        delay = self.random_duration(300_000 if self.random.random() < 0.01 else 200)
        self.consume(operation, span.span_id, span.end + delay, topic)
        return span

    def query_database(self, sql: Sql, parent: Span, start: int) -> Span:
        team = parent.service.team
        table = f"{team}_{sql.noun}s"
        if sql.verb == "SELECT":
            statement = f"SELECT id, state, owner_id, created_at, updated_at FROM {table}"
        else:
            statement = f"UPDATE {table} SET state = ?, updated_at = now()"
        # A quarter of the services do not mask literals.
        key = str(self.random.randrange(10**7)) if parent.service.rank % 4 == 3 else "?"

        span = parent.child("sql", f"{sql.verb} {table}", CLIENT, start)
        span.shared_attributes = (
            ("db.system.name", "postgresql"),
            ("db.namespace", team),
            ("db.operation.name", sql.verb),
            ("server.address", f"{team}.db"),
        )
        span.own_attributes = [
            ("db.query.text", f"{statement} WHERE id = {key} AND deleted_at IS NULL"),
            ("db.response.returned_rows", int(self.random.expovariate(0.2))),
        ]
        span.end = start + self.random_duration(4)
        self.maybe_fail(span, 0.001)
        return self.finish(span)

    def read_cache(self, noun: str, parent: Span, start: int) -> Span:
        span = parent.child("redis", "GET", CLIENT, start)
        span.shared_attributes = (
            ("db.system.name", "redis"),
            ("db.operation.name", "GET"),
            ("server.address", f"{parent.service.team}.cache"),
        )
        is_hit = self.random.random() < 0.9
        span.own_attributes = [("db.query.text", f"GET {noun}:{self.entity}"), ("cache.hit", is_hit)]
        span.end = start + self.random_duration(0.4)
        return self.finish(span)

    def compute(self, noun: str, parent: Span, start: int) -> Span:
        span = parent.child("app", f"{parent.service.team.title()}Service.map{noun.title()}", INTERNAL, start)
        if self.random.random() < 0.1:
            span.events = (Event("retry", (("attempt", self.random.randint(1, 4)),)),)
        span.end = start + self.random_duration(1)
        span.shared_attributes = (("code.function.name", span.name),)
        span.own_attributes = [("thread.id", self.random.randrange(200))]
        return self.finish(span)

    def chat(self, model: str, parent: Span, start: int) -> Span:
        """Calls a language model. All prompts start with the same 25 sentences."""
        sentences = self.company.sentences
        count = min(1500, int(self.random.lognormvariate(3.5, 1.2)))
        prompt = "".join(sentences[:25] + self.random.choices(sentences, k=count))

        span = parent.child("genai", f"chat {model}", CLIENT, start)
        span.shared_attributes = (("gen_ai.operation.name", "chat"), ("gen_ai.request.model", model))
        span.own_attributes = [
            ("gen_ai.input.messages", f'[{{"role":"user","parts":[{{"type":"text","content":"{prompt}"}}]}}]'),
            ("gen_ai.usage.input_tokens", len(prompt) // 4),
            ("gen_ai.usage.output_tokens", self.random.randrange(20, 900)),
        ]
        span.end = start + self.random_duration(1500)
        return self.finish(span)

    def run_job(self, service: Service, start: int) -> Span:
        span = self.begin(service, NO_PARENT, "app", "reconcile", INTERNAL, start)
        span.end = start
        for _ in range(min(MAX_JOB_SPANS - 1, int(300 * self.random.paretovariate(0.8)))):
            span.end = self.query_database(Sql("UPDATE", "batch"), span, span.end + self.random_duration(10)).end
        return self.finish(span)

    def check_health(self, service: Service, start: int) -> Span:
        pod = self.random_pod(service, start)
        span = Span(self.trace_id, NO_PARENT, service, pod, "server", "GET /healthz", SERVER, start)
        span.end = start + self.random_duration(0.2)
        span.shared_attributes = (
            ("http.request.method", "GET"),
            ("http.route", "/healthz"),
            ("http.response.status_code", 200),
        )
        return self.finish(span)


def generate_traces(company: Company, spans: int) -> Iterator[list[Span]]:
    """Yields traces with about `spans` spans in total, roughly in the order of their starts.

    The root is the last span of each trace. All spans end within the company's period.
    """
    published = deque[Link](maxlen=200)
    count = 0
    while count < spans:
        start = company.start + company.duration * count // spans + 1 + company.random.randrange(50 * MILLISECOND)
        draw = company.random.random()
        trace = TraceBuilder(company, published).build(start, draw)

        # Without this limit, a job would leave a gap in the other traffic.
        count += min(len(trace), 200)
        if max(span.end for span in trace) < company.start + company.duration:
            yield trace
