"""The services, pods and operations of a simulated company.

The order of the random draws, here and in `company_traffic.py` and `company_otlp.py`, defines the
traffic. After a change to that order, results cannot be compared with earlier ones.
"""

import itertools
from collections.abc import Sequence
from dataclasses import dataclass, field
from random import Random

TEAMS = """
    storefront identity catalog search cart checkout payment orders pricing inventory shipping reviews loyalty ads media
    billing ledger fraud tax returns support assistant sellers warehouse routing messaging reports partners consent
    platform""".split()  # noqa: SIM905
ROLES = ["api", "core", "store", "rules", "sync", "worker", "admin", "export", "scoring", "legacy"]
NOUNS = """
    item account order offer address invoice session batch quote parcel coupon review profile token rule
    asset""".split()  # noqa: SIM905
VERBS = ["get", "list", "create", "update", "check", "resolve"]
LANGUAGES = ["java", "java", "go", "nodejs", "python", "dotnet"]
TIERS = 5
# The new version of this service fails often.
FAULTY_SERVICE = "payment-api"

type Value = str | bool | int | float | tuple[str, ...]
type Attribute = tuple[str, Value]
type Attributes = tuple[Attribute, ...]


@dataclass(frozen=True)
class Cluster:
    name: str
    region: str
    traffic_percent: int


CLUSTERS = [
    Cluster("prod-us", "us-east-1", 50),
    Cluster("prod-eu", "eu-west-1", 30),
    Cluster("prod-ap", "ap-south-1", 15),
    Cluster("staging", "us-east-1", 5),
]


@dataclass(eq=False)
class Service:
    name: str
    team: str
    rank: int
    """Position by popularity, from 0."""
    language: str
    deployed_at: float
    """Time in nanoseconds after which the new version runs. Infinite without a new version."""
    pods: dict[tuple[str, bool], list[int]] = field(default_factory=dict)
    """Positions in `Company.pods`, by the cluster's name and by whether the version is new."""
    stack_frames: list[str] = field(default_factory=list)
    operations: list[Operation] = field(default_factory=list)
    weighted_operations: list[Operation] = field(default_factory=list)

    @property
    def tier(self) -> int:
        """A service calls only services of higher tiers."""
        return self.rank % TIERS

    @property
    def is_http(self) -> bool:
        return self.tier == 0 or self.rank % 3 == 0


@dataclass(eq=False)
class Operation:
    service: Service
    name: str
    method: str
    route: str
    """Empty for gRPC."""
    attributes: Attributes
    milliseconds: float
    """Typical time before the first step."""
    steps: list[Step] = field(default_factory=list)


@dataclass(frozen=True)
class Call:
    callee: Operation


@dataclass(frozen=True)
class Publish:
    consumer: Operation


@dataclass(frozen=True)
class Sql:
    verb: str
    noun: str


@dataclass(frozen=True)
class ReadCache:
    noun: str


@dataclass(frozen=True)
class Compute:
    noun: str


@dataclass(frozen=True)
class Chat:
    model: str


type Action = Call | Publish | Sql | ReadCache | Compute | Chat


@dataclass(frozen=True)
class Step:
    probability: float
    action: Action


def zipf[T](items: Sequence[T]) -> list[T]:
    """Repeats the items, so that a random choice has rank r with a probability of about 1/r."""
    return [item for rank, item in enumerate(items, 1) for _ in range(len(items) // rank)]


def random_hex(random: Random, digits: int) -> str:
    return random.randbytes(digits // 2).hex()


def random_sentences(random: Random) -> list[str]:
    words = zipf(["".join(random.choices("etaoinshrdlucmfw", k=random.randint(2, 9))) for _ in range(5000)])
    return [" ".join(random.choice(words) for _ in range(12)) + ". " for _ in range(20_000)]


def user_agent(number: int) -> str:
    return f"Mozilla/5.0 (Linux; Android {9 + number % 7}) AppleWebKit/537.36 Chrome/{100 + number % 40}.0.{number}.0"


class Company:
    """300 services with about 3,000 pods, during a period that is given in nanoseconds."""

    def __init__(self, start: int, duration: int, seed: int = 1) -> None:
        self.start, self.duration, self.random = start, duration, Random(seed)
        self.sentences = random_sentences(self.random)
        self.weighted_customers = zipf([f"org-{random_hex(self.random, 6)}" for _ in range(2000)])
        self.weighted_user_agents = zipf([user_agent(number) for number in range(500)])

        self.pods: list[dict[str, Value]] = []
        names = itertools.product(ROLES, TEAMS)
        self.services = [self.new_service(rank, f"{team}-{role}", team) for rank, (role, team) in enumerate(names)]
        self.weighted_services = zipf(self.services)
        self.weighted_entry_services = zipf([service for service in self.services if service.tier == 0])

        for service in self.services:
            for operation in service.operations:
                operation.steps = [self.new_step(service) for _ in range(self.random.randint(2, 7 - service.tier))]

    def new_service(self, rank: int, name: str, team: str) -> Service:
        language = self.random.choice(LANGUAGES)
        service = Service(name, team, rank, language, deployed_at=float("inf"))

        # One service in twelve, including the faulty one, is deployed during the period.
        is_deployed = rank % 12 == 6
        if is_deployed:
            fraction = 0.85 if name == FAULTY_SERVICE else self.random.random()
            service.deployed_at = self.start + self.duration * fraction

        for cluster in CLUSTERS:
            replicas = 1 + int(3.3 * cluster.traffic_percent / (rank + 1))
            for is_new in [False, True] if is_deployed else [False]:
                service.pods[cluster.name, is_new] = [self.new_pod(service, cluster, is_new) for _ in range(replicas)]

        service.stack_frames = [self.new_stack_frame(team) for _ in range(70)]
        names = self.random.sample(list(itertools.product(VERBS, NOUNS)), 4 + 120 // (rank + 4))
        service.operations = [self.new_operation(service, verb, noun) for verb, noun in names]
        service.weighted_operations = zipf(service.operations)
        return service

    def new_pod(self, service: Service, cluster: Cluster, is_new: bool) -> int:
        """Adds the resource attributes of a pod to `pods`, and returns their position."""
        number, node = len(self.pods), self.random.randrange(60)
        host = f"{cluster.name}-node-{node}"
        resource: dict[str, Value] = {
            "service.name": service.name,
            "service.version": f"{1 + service.rank % 4}.{service.rank % 37}.{int(is_new)}",
            "service.instance.id": random_hex(self.random, 32),
            "team": service.team,
            "deployment.environment.name": "staging" if cluster.name == "staging" else "production",
            "k8s.cluster.name": cluster.name,
            "k8s.namespace.name": service.team,
            "k8s.deployment.name": service.name,
            "k8s.node.name": host,
            "k8s.pod.name": f"{service.name}-{random_hex(self.random, 8)}",
            "k8s.pod.uid": random_hex(self.random, 32),
            "k8s.pod.ip": f"10.{node}.{number // 250}.{number % 250}",
            "container.id": random_hex(self.random, 64),
            "container.image.name": f"images.example/{service.name}",
            "host.name": host,
            "host.arch": "amd64",
            "os.type": "linux",
            "cloud.provider": "aws",
            "cloud.region": cluster.region,
            "cloud.availability_zone": cluster.region + "abc"[node % 3],
            "process.pid": 1 + node % 9,
            "process.command_args": (f"/app/{service.name}", "--port=8080"),
            "telemetry.sdk.name": "opentelemetry",
            "telemetry.sdk.language": service.language,
            "telemetry.sdk.version": f"1.{30 + service.rank % 9}.0",
        }
        self.pods.append(resource)
        return number

    def new_stack_frame(self, team: str) -> str:
        noun, verb, line = self.random.choice(NOUNS), self.random.choice(VERBS), self.random.randrange(900)
        return f"\tat com.example.{team}.{noun.title()}Handler.{verb}(Handler:{line})\n"

    def new_operation(self, service: Service, verb: str, noun: str) -> Operation:
        attributes: Attributes
        if service.is_http:
            method, route = "GET" if verb in ("get", "list") else "POST", f"/{service.team}/{noun}s/{{id}}/{verb}"
            name = f"{method} {route}"
            attributes = (("http.request.method", method), ("network.protocol.version", "1.1"))
        else:
            method, route = verb.title() + noun.title(), ""
            name = f"{service.name}.v1/{method}"
            attributes = (("rpc.system", "grpc"), ("rpc.service", f"{service.name}.v1"), ("rpc.method", method))

        address: Attributes = (("server.address", f"{service.name}.{service.team}.svc"), ("server.port", 8080))
        return Operation(service, name, method, route, attributes + address, self.random.lognormvariate(0.5, 1))

    def new_step(self, service: Service) -> Step:
        draw = self.random.random()
        probability = self.random.choice([1.0, 1.0, 1.0, 0.5, 0.1])
        noun = NOUNS[(service.rank + self.random.randrange(4)) % len(NOUNS)]

        callees = [other for other in self.services if other.tier > service.tier]
        if draw < 0.48 and callees:
            callee = self.random.choices(callees, [1 / (other.rank + 1) for other in callees])[0]
            operation = self.random.choice(callee.weighted_operations)
            return Step(probability, Call(operation) if draw < 0.44 else Publish(operation))

        if service.team == "assistant":
            return Step(probability, Chat(self.random.choice(["small-1", "large-2"])))

        kind = self.random.choice(["sql", "sql", "cache", "compute"])
        verb = self.random.choice(["SELECT", "SELECT", "UPDATE"])
        actions: dict[str, Action] = {"sql": Sql(verb, noun), "cache": ReadCache(noun), "compute": Compute(noun)}
        return Step(probability, actions[kind])
