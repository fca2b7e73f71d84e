"""Describes a simulated system: its operations, their calls, and the services that scenarios act on."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Call:
    operation: str


@dataclass(frozen=True)
class Query:
    engine: str
    database: str


@dataclass(frozen=True)
class ExternalCall:
    host: str


@dataclass(frozen=True)
class Publish:
    topic: str
    consumer: str
    """The operation that processes the message."""


@dataclass(frozen=True)
class Parallel:
    steps: list[Step]


@dataclass(frozen=True)
class Sometimes:
    probability: float
    step: Step


@dataclass(frozen=True)
class WithFallback:
    """A step whose failure does not fail the operation."""

    step: Step


type Request = Call | Query | ExternalCall
type Step = Request | Publish | Parallel | Sometimes | WithFallback


@dataclass(frozen=True)
class Operation:
    median_ms: float
    """The median duration without the steps."""
    steps: list[Step]


@dataclass(frozen=True)
class System:
    name: str
    operations: dict[str, Operation]
    """Operations by name. A name has the form `service/operation`."""
    entry_weights: dict[str, int]
    """The operations that users request, with their relative frequencies."""
    timeout_seconds: float

    services_with_sidecar: set[str]
    untraced_services: set[str]
    retrying_services: set[str]
    """Services that retry a failed call once, and have circuit breakers."""

    core_services: list[str]
    """The services that most scenarios choose their target from."""
    auth_service: str
    optional_service: str
    quiet_service: str
    consumer_service: str
    polled_service: str
    """The service that `polling_job` calls."""
    provider_host: str
    main_database: str

    login_operation: str
    stream_operation: str
    cron_job: str
    batch_job: str
    polling_job: str

    @property
    def jobs(self) -> list[str]:
        return [self.cron_job, self.batch_job, self.polling_job]

    @property
    def traced_services(self) -> list[str]:
        return sorted({service_of(operation) for operation in self.operations} - self.untraced_services)

    @property
    def servers(self) -> list[str]:
        """Returns the traced services that run no job."""
        job_services = {service_of(job) for job in self.jobs}
        return [service for service in self.traced_services if service not in job_services]


def service_of(operation: str) -> str:
    return operation.partition("/")[0]
