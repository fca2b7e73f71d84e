"""Scenarios that harm the application. Each returns what an engineer would name. The labels are model-labelled."""

from dataclasses import replace

from spans import Error
from stage import Fault, Stage
from system import service_of
from world import CANARY_POD_NUMBER, CANARY_VERSION, Canary, Failure, TrafficSource

BUG = Failure(500, Error("NullPointerException", "plan is null"))
DOWN = Failure(503, Error("ConnectException", "Connection refused"), unreachable=True)


def errors(stage: Stage) -> list[Fault]:
    return [stage.harm(stage.service, fraction=0.25, failure=BUG)]


def slow(stage: Stage) -> list[Fault]:
    return [stage.harm(stage.service, delay=0.3)]


def bad_deploy(stage: Stage) -> list[Fault]:
    return [stage.harm_new_version(stage.service, fraction=0.4, failure=BUG)]


def slow_database(stage: Stage) -> list[Fault]:
    return [stage.harm(stage.world.system.main_database, delay=0.15)]


def crash(stage: Stage) -> list[Fault]:
    return [stage.harm(stage.service, failure=DOWN)]


def hang(stage: Stage) -> list[Fault]:
    return [stage.harm(stage.service, delay=100, failure=DOWN)]


def gradual(stage: Stage) -> list[Fault]:
    """A leak adds 5 ms every minute, for 95 minutes."""
    longer = replace(stage, start=stage.start - 4500)
    fault = longer.harm(stage.service, delay=lambda time: (time - stage.start + 4500) / 12_000)
    return [replace(fault, max_start_delay=1200)]


def began_before_range(stage: Stage) -> list[Fault]:
    longer = replace(stage, start=stage.start - 4800)
    return [longer.harm(stage.service, fraction=0.3, failure=BUG)]


def lasted_for_hours(stage: Stage) -> list[Fault]:
    """The fault began 200 minutes ago. Takt also has the two hours before it."""
    longer = replace(stage, start=stage.start - 12_000)
    return [longer.harm(stage.service, fraction=0.3, failure=BUG)]


def relapse(stage: Stage) -> list[Fault]:
    """The same fault lasted for half an hour, and ended 70 minutes ago."""
    earlier = replace(stage, start=stage.start - 6000, end=stage.start - 4200)
    earlier.harm(stage.service, fraction=0.3, failure=BUG, is_fault=False)
    return [stage.harm(stage.service, fraction=0.3, failure=BUG)]


def flapping(stage: Stage) -> list[Fault]:
    """A service in a crash loop is down for 90 seconds in every 270."""
    for start in range(int(stage.start), int(stage.end), 270):
        replace(stage, start=start, end=start + 90).harm(stage.service, failure=DOWN)
    return [Fault(stage.service, stage.start, stage.end)]


def two_minutes(stage: Stage) -> list[Fault]:
    shorter = replace(stage, end=stage.start + 120)
    return [shorter.harm(stage.service, failure=DOWN)]


def two_at_once(stage: Stage) -> list[Fault]:
    later = replace(stage, start=stage.start + 60)
    return [
        stage.harm(stage.service, fraction=0.3, failure=BUG),
        later.harm(stage.world.system.provider_host, delay=0.6),
    ]


def one_customer(stage: Stage) -> list[Fault]:
    """Every request of a customer with 8 % of the traffic fails. Root spans name the customer."""
    return [stage.harm_users("customer-03", failure=BUG)]


def one_flag(stage: Stage) -> list[Fault]:
    return [stage.harm_users("new-layout", delay=0.8)]


def one_region(stage: Stage) -> list[Fault]:
    return [stage.harm_users("oceania", fraction=0.7, failure=BUG)]


def canary(stage: Stage) -> list[Fault]:
    """A new version gets 5 % of the requests, and fails them all."""
    stage.world.canary = Canary(stage.service, stage.start, stage.end)
    fault = stage.harm(
        stage.service, CANARY_VERSION, condition=lambda pod, user: pod.number == CANARY_POD_NUMBER, failure=BUG
    )
    return [fault]


def slow_tail(stage: Stage) -> list[Fault]:
    return [stage.harm(stage.service, fraction=0.05, delay=0.8)]


def dns(stage: Stage) -> list[Fault]:
    host = stage.world.system.provider_host
    failure = replace(DOWN, error=Error("UnknownHostException", host))
    return [stage.harm(host, "UnknownHost", failure=failure)]


def tls(stage: Stage) -> list[Fault]:
    failure = replace(DOWN, error=Error("SSLHandshakeException", "certificate has expired"))
    return [stage.harm(stage.service, "SSLHandshake", failure=failure)]


def provider_429(stage: Stage) -> list[Fault]:
    return [stage.harm(stage.world.system.provider_host, "429", fraction=0.5, failure=Failure(429))]


def wave_of_401(stage: Stage) -> list[Fault]:
    """A new version rejects 60 % of the valid users."""
    return [stage.harm_new_version(stage.world.system.auth_service, fraction=0.6, failure=Failure(401))]


def greedy_caller(stage: Stage) -> list[Fault]:
    """A new version of a job calls 50 times as often, and overloads its callee."""
    world, system = stage.world, stage.world.system
    caller = service_of(system.polling_job)
    world.rollouts[caller].append(stage.start - 120)
    world.sources.append(TrafficSource(system.polling_job, lambda time: world.rate if stage.is_active(time) else 0))

    overload = replace(stage, start=stage.start + 20)
    overload.harm(system.polled_service, delay=0.4)
    rejection = Failure(503, Error("RejectedExecutionException", "queue is full"))
    overload.harm(system.polled_service, fraction=0.1, failure=rejection)
    return [Fault(caller, stage.start, stage.end)]


def untraced_hop(stage: Stage) -> list[Fault]:
    return [stage.harm(min(stage.world.system.untraced_services), delay=0.5)]


def quiet_service(stage: Stage) -> list[Fault]:
    return [stage.harm(stage.world.system.quiet_service, fraction=0.8, failure=BUG)]


def failing_cron(stage: Stage) -> list[Fault]:
    fault = stage.harm(service_of(stage.world.system.cron_job), failure=BUG)
    return [replace(fault, max_start_delay=300)]


def hidden_by_fallback(stage: Stage) -> list[Fault]:
    return [stage.harm(stage.world.system.optional_service, failure=DOWN)]


def stuck_consumer(stage: Stage) -> list[Fault]:
    """The consumer responds to health checks, but processes no messages. It catches up in one minute."""

    def queue_delay(time: float) -> float:
        return stage.end - time + (time - stage.start) / 20 if stage.is_active(time) else 0

    stage.world.queue_delay = queue_delay
    return [Fault(stage.world.system.consumer_service, stage.start, stage.end + 60)]
