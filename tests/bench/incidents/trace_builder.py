"""Simulates one request on its way through the system, with timeouts, retries and circuit breakers."""

from dataclasses import dataclass
from random import Random

from noise import noisy_seconds
from spans import (
    Attributes,
    Description,
    Error,
    Kind,
    Pod,
    Span,
    describe_client,
    describe_server,
    describe_sidecar,
    messaging_attributes,
)
from system import Call, ExternalCall, Parallel, Publish, Query, Request, Sometimes, Step, WithFallback, service_of
from world import Failure, User, World

OK = 200
BREAKER_FAILURES, BREAKER_OPEN_SECONDS = 5, 30
REGIONS = ["america"] * 5 + ["europe"] * 3 + ["oceania"] * 2
RARE_FAILURE = Failure(500, Error("IllegalStateException", "concurrent update"))
TIMEOUT = Error("TimeoutException", "deadline exceeded")


@dataclass
class Outcome:
    end: float
    status: int = OK
    error: Error | None = None
    has_response: bool = True


@dataclass
class Impact:
    """The combined result of all effects on one call."""

    delay: float = 0
    failure: Failure | None = None


@dataclass
class Callee:
    pod: Pod
    impact: Impact


@dataclass
class Caller:
    pod: Pod
    span_id: bytes
    is_root: bool


def random_user(random: Random, is_bot: bool) -> User:
    return {
        "app.customer": f"customer-{int(30 ** random.random()):02}",
        "app.region": random.choice(REGIONS),
        "feature_flag.result.variant": "new-layout" if random.random() < 0.1 else "classic",
        "user_agent.original": "crawler" if is_bot else "app",
    }


def target_of(request: Request) -> str:
    match request:
        case Call(operation):
            return operation
        case Query(_, database):
            return database
        case ExternalCall(host):
            return host


def server_error(outcome: Outcome) -> Error | None:
    """Returns the error of a server span. As in OpenTelemetry, a 4xx status fails only the client span."""
    return client_error(outcome) if outcome.status >= 500 else None


def client_error(outcome: Outcome) -> Error | None:
    if outcome.status == OK:
        return None
    return outcome.error or Error(str(outcome.status))


class TraceBuilder:
    def __init__(self, world: World, random: Random, operation: str, bot_status: int | None = None) -> None:
        self.world, self.system, self.random = world, world.system, random
        self.root_operation, self.bot_status = operation, bot_status
        self.is_job = operation in self.system.jobs
        self.user = random_user(random, is_bot=bot_status is not None)
        self.spans: list[Span] = []
        self.is_harmed = False

    def build(self, start: float) -> list[Span]:
        """Returns the spans, with children before their parents."""
        if self.is_job:
            self.serve(self.root_operation, start, b"", Kind.INTERNAL)
        else:
            self.serve(self.root_operation, start, b"", Kind.SERVER, tuple(self.user.items()))
        if self.is_harmed:
            self.world.harmed_traces += 1
            self.world.harmed_services.update(span.pod.service for span in self.spans)
        return self.spans

    def new_span_id(self) -> bytes:
        return self.random.randbytes(8)

    def work_seconds(self, name: str, median_ms: float, time: float, pod: Pod | None = None) -> float:
        return noisy_seconds(self.world, self.random, name, median_ms, time, pod)

    def apply_effects(self, name: str, time: float, pod: Pod | None) -> Impact:
        impact = Impact()
        for effect in self.world.effects[name]:
            if not effect.is_active(time) or (effect.condition and not effect.condition(pod, self.user)):
                continue
            if self.random.random() < effect.fraction:
                impact.delay += effect.delay_at(time) * self.random.lognormvariate(0, 0.3)
                impact.failure = effect.failure or impact.failure
                self.is_harmed |= effect.is_fault
        return impact

    def choose_callee(self, service: str, time: float) -> Callee:
        pod = self.world.choose_pod(service, time, self.random)
        return Callee(pod, self.apply_effects(service, time, pod))

    def everyday_failure(self, service: str) -> Failure | None:
        if self.bot_status == 404:
            return Failure(404)
        if service == self.system.auth_service and (self.bot_status or self.random.random() < 0.01):
            return Failure(401)
        return RARE_FAILURE if self.random.random() < 0.001 else None

    def serve(
        self,
        operation: str,
        start: float,
        parent_id: bytes,
        kind: Kind,
        attributes: Attributes = (),
        callee: Callee | None = None,
    ) -> Outcome:
        """Runs an operation and records its span. The caller sees the status, but not the error."""
        service, definition = service_of(operation), self.system.operations[operation]
        span_id = self.new_span_id()
        callee = callee or self.choose_callee(service, start)
        time = start + callee.impact.delay + self.work_seconds(service, definition.median_ms, start, callee.pod)

        failure = callee.impact.failure or self.everyday_failure(service)
        if failure:
            outcome = Outcome(time, failure.status, failure.error)
        else:
            outcome = self.run_steps(definition.steps, time, Caller(callee.pod, span_id, is_root=not parent_id))
        end = outcome.end + 1e-4

        if kind == Kind.SERVER:
            route = f"{service}/*" if outcome.status == 404 else operation
            description = describe_server(route, outcome.status, attributes)
        else:
            description = Description(operation, kind, attributes)
        if service not in self.system.untraced_services:
            self.spans.append(Span(span_id, parent_id, start, end, callee.pod, description, server_error(outcome)))
        return Outcome(end, outcome.status)

    def run_steps(self, steps: list[Step], time: float, caller: Caller) -> Outcome:
        for step in steps:
            outcome = self.run_step(step, time, caller)
            if outcome.status != OK:
                return Outcome(outcome.end, 401 if outcome.status == 401 else 500, outcome.error)
            time = outcome.end
        return Outcome(time)

    def run_step(self, step: Step, time: float, caller: Caller) -> Outcome:
        match step:
            case Parallel(steps):
                outcomes = [self.run_step(branch, time, caller) for branch in steps]
                decisive = next((outcome for outcome in outcomes if outcome.status != OK), outcomes[0])
                return Outcome(max(outcome.end for outcome in outcomes), decisive.status, decisive.error)
            case Sometimes(probability, inner):
                return self.run_step(inner, time, caller) if self.random.random() < probability else Outcome(time)
            case WithFallback(inner):
                return Outcome(self.run_step(inner, time, caller).end)
            case Publish():
                return self.publish(step, time, caller)
            case _:
                return self.call_with_breaker(step, time, caller)

    def publish(self, step: Publish, time: float, caller: Caller) -> Outcome:
        span_id, sent = self.new_span_id(), time + 0.002
        description = Description(f"send {step.topic}", Kind.PRODUCER, messaging_attributes(step.topic, "send"))
        self.spans.append(Span(span_id, caller.span_id, time, sent, caller.pod, description))

        delay = self.world.queue_delay(time)
        self.is_harmed |= delay > 0
        received = sent + delay + self.work_seconds(step.topic, 30, time)
        self.serve(step.consumer, received, span_id, Kind.CONSUMER, messaging_attributes(step.topic, "process"))
        return Outcome(sent)

    def call_with_breaker(self, request: Request, time: float, caller: Caller) -> Outcome:
        failures = self.world.breaker_failures[caller.pod.service, caller.pod.number, request]
        if len(failures) >= BREAKER_FAILURES and time < failures[-1] + BREAKER_OPEN_SECONDS:
            self.is_harmed = True
            message = f"circuit breaker for {target_of(request)} is open"
            return Outcome(time, 500, Error("CallNotPermittedException", message))

        is_retrying = caller.pod.service in self.system.retrying_services
        outcome = self.call(request, time, caller)
        if outcome.status == 429 or (outcome.status == 503 and is_retrying):
            outcome = self.call(request, outcome.end + 0.05, caller)
        if outcome.status > 500 and is_retrying:
            failures.append(outcome.end)
        else:
            failures.clear()
        return outcome

    def call(self, request: Request, start: float, caller: Caller) -> Outcome:
        """Makes one attempt and records its client span. The caller's own span does not get the error."""
        span_id = self.new_span_id()
        if isinstance(request, Call):
            outcome = self.call_service(request.operation, start, span_id)
        else:
            outcome = self.call_backend(request, start)

        timeout = self.system.timeout_seconds * (2 if caller.is_root else 1) * (15 if self.is_job else 1)
        if outcome.end - start > timeout:
            outcome = Outcome(start + timeout, 504, TIMEOUT, has_response=False)

        description = describe_client(request, caller.pod.service, outcome.status if outcome.has_response else None)
        error = client_error(outcome)
        self.spans.append(Span(span_id, caller.span_id, start, outcome.end, caller.pod, description, error))
        return Outcome(outcome.end, outcome.status)

    def call_service(self, operation: str, start: float, client_id: bytes) -> Outcome:
        service = service_of(operation)
        callee = self.choose_callee(service, start)
        sidecar_id = self.new_span_id() if service in self.system.services_with_sidecar else None
        if failed := connection_failure(callee.impact, start):
            return failed

        outcome = self.serve(operation, start + 6e-4, sidecar_id or client_id, Kind.SERVER, callee=callee)
        if sidecar_id:
            description, error = describe_sidecar(outcome.status), server_error(outcome)
            end = outcome.end + 2e-4
            span = Span(sidecar_id, client_id, start + 3e-4, end, callee.pod, description, error, from_sidecar=True)
            self.spans.append(span)
        return Outcome(outcome.end + 5e-4, outcome.status)

    def call_backend(self, request: Query | ExternalCall, start: float) -> Outcome:
        name = target_of(request)
        impact = self.apply_effects(name, start, None)
        if failed := connection_failure(impact, start):
            return failed

        end = start + impact.delay + self.work_seconds(name, backend_median_ms(request), start)
        if impact.failure:
            return Outcome(end, impact.failure.status, impact.failure.error)
        return Outcome(end)


def connection_failure(impact: Impact, start: float) -> Outcome | None:
    """Returns the outcome of a call that does not reach its callee, or `None` if the call reaches it."""
    if impact.failure is None or not impact.failure.unreachable:
        return None
    return Outcome(start + 0.002 + impact.delay, impact.failure.status, impact.failure.error, has_response=False)


def backend_median_ms(request: Query | ExternalCall) -> float:
    if isinstance(request, ExternalCall):
        return 90
    return 0.6 if request.engine == "redis" else 4
