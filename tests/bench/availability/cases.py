"""The cases of the benchmark, and their limits."""

import asyncio
import math
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from enum import Enum

from events import Events, block_builder, follower, leader, live_store_a, live_store_b, sampler
from s3 import FAILING, Behaviour
from workload import Mode


@dataclass(frozen=True)
class Limits:
    """Maximum values of the figures in `results.Row`. No case allows a wrong read."""

    failed_writes: float = math.inf
    incomplete_reads: float = math.inf
    """Partial and failed reads together."""
    bystander: float = math.inf
    slowest_read: float = math.inf
    rule_gap: float = math.inf
    false_alerts: float = math.inf


INVISIBLE = Limits(failed_writes=0, incomplete_reads=0, bystander=0, slowest_read=10, rule_gap=20, false_alerts=0)
BRIEF = replace(INVISIBLE, failed_writes=5, incomplete_reads=5, bystander=5)
# A read that the balancer sends to a stalled process has to wait.
BRIEF_WITH_STALLS = replace(BRIEF, slowest_read=math.inf)
SLOW_BUT_COMPLETE = Limits(failed_writes=5, incomplete_reads=5, false_alerts=0)
NEVER_WRONG = Limits()


class Kind(Enum):
    """A group of cases. Each value is the label of a row in the manual's table."""

    PLANNED = "Rolling restart or scaling"
    CRASH = "Process or zone crashes"
    FREEZE = "Process freezes"
    LINK = "One bucket link is slow or down"
    SLOW_BUCKET = "Bucket is slow or flaky"
    NO_BUCKET = "Bucket is down for 30 s"
    UPGRADE = "Upgrade"


ALL_MODES = tuple(Mode)
WITH_KAFKA = (Mode.KAFKA,)
WITHOUT_KAFKA = (Mode.BUCKET, Mode.SAMPLING)


@dataclass(frozen=True)
class Case:
    name: str
    kind: Kind
    limits: Limits
    run: Callable[[Events], Awaitable[None]]
    modes: tuple[Mode, ...] = ALL_MODES


CASES = [
    Case("steady", Kind.PLANNED, INVISIBLE, lambda _: asyncio.sleep(20)),
    Case("rolling", Kind.PLANNED, INVISIBLE, Events.restart_all),
    Case("scale-out", Kind.PLANNED, INVISIBLE, Events.scale_out),
    Case("scale-in", Kind.PLANNED, INVISIBLE, Events.scale_in),
    Case("kill-leader", Kind.CRASH, BRIEF, lambda it: it.kill(leader)),
    Case("kill-follower", Kind.CRASH, BRIEF, lambda it: it.kill(follower), WITHOUT_KAFKA),
    Case("kill-restart", Kind.CRASH, BRIEF, lambda it: it.kill_and_restart(follower), WITHOUT_KAFKA),
    Case("pause", Kind.FREEZE, BRIEF_WITH_STALLS, lambda it: it.pause(follower), WITHOUT_KAFKA),
    Case("new-disk", Kind.CRASH, BRIEF, lambda it: it.kill_and_restart(follower, loses_disk=True), WITHOUT_KAFKA),
    Case("kill-live", Kind.CRASH, BRIEF, lambda it: it.kill(live_store_a), WITH_KAFKA),
    Case("kill-builder", Kind.CRASH, BRIEF, lambda it: it.kill(block_builder), WITH_KAFKA),
    Case("kill-sampler", Kind.CRASH, BRIEF, lambda it: it.kill(sampler), WITH_KAFKA),
    Case("kill-zone", Kind.CRASH, BRIEF, lambda it: it.kill_zone(sampler), WITH_KAFKA),
    Case("pause-live", Kind.FREEZE, BRIEF_WITH_STALLS, lambda it: it.pause(live_store_b), WITH_KAFKA),
    Case("new-disk", Kind.CRASH, BRIEF, lambda it: it.kill_and_restart(live_store_a, loses_disk=True), WITH_KAFKA),
    Case("bucket-1s", Kind.SLOW_BUCKET, SLOW_BUT_COMPLETE, lambda it: it.degrade_bucket(Behaviour(1)), WITHOUT_KAFKA),
    Case("bucket-503-30%", Kind.SLOW_BUCKET, SLOW_BUT_COMPLETE, lambda it: it.degrade_bucket(FAILING, fraction=0.3)),
    Case("bucket-2.5s", Kind.SLOW_BUCKET, SLOW_BUT_COMPLETE, lambda it: it.degrade_bucket(Behaviour(2.5))),
    Case("bucket-down", Kind.NO_BUCKET, NEVER_WRONG, lambda it: it.degrade_bucket(FAILING)),
    Case("one-link-4.5s", Kind.LINK, BRIEF_WITH_STALLS, lambda it: it.degrade_link(Behaviour(4.5)), WITHOUT_KAFKA),
    Case("one-link-down", Kind.LINK, BRIEF_WITH_STALLS, lambda it: it.degrade_link(FAILING), WITHOUT_KAFKA),
    # The old release decides how available the cluster is during an upgrade.
    Case("upgrade", Kind.UPGRADE, NEVER_WRONG, Events.upgrade),
    Case("upgrade-kill", Kind.UPGRADE, NEVER_WRONG, Events.upgrade_with_kills),
]


def cases_of(mode: Mode) -> dict[str, Case]:
    return {case.name: case for case in CASES if mode in case.modes}
