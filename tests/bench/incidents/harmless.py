"""Scenarios in which the application stays healthy. The labels are model-labelled.

Some scenarios change only the telemetry. Takt may report that, but must not blame a part of the application.
"""

from stage import Stage
from world import NEVER


def nothing(stage: Stage) -> None:
    """The system has only its everyday noise."""


def morning_ramp(stage: Stage) -> None:
    """The load triples in 20 minutes, and cold pods join."""
    stage.world.load_factor = lambda time: 1 + 2 * min(1, max(0, time / stage.end))
    stage.world.scaled_up_at = 480


def campaign_ends(stage: Stage) -> None:
    stage.world.load_factor = lambda time: 3 if -2400 < time < stage.start else 1


def closing_time(stage: Stage) -> None:
    stage.world.load_factor = lambda time: 1 - 0.7 * min(1, max(0, time / 1800))


def release_train(stage: Stage) -> None:
    for number, service in enumerate(stage.world.system.servers):
        stage.world.rollouts[service].append(stage.start + 30 * number)


def bots_404(stage: Stage) -> None:
    stage.world.add_bots(stage.start, stage.start + 600, 404, relative_rate=1)


def bots_401(stage: Stage) -> None:
    stage.world.add_bots(stage.start, stage.start + 600, 401, relative_rate=1)


def sampling_lowered(stage: Stage) -> None:
    stage.world.sample_rate = lambda time: 0.125 if time >= 60 else 1


def sampling_lowered_and_recorded(stage: Stage) -> None:
    sampling_lowered(stage)
    stage.world.records_sample_rate = True


def collector_down(stage: Stage) -> None:
    stage.world.export_delay = lambda time, pod: NEVER if stage.start <= time < stage.start + 600 else 0


def collector_lags(stage: Stage) -> None:
    """The delay grows to four minutes, and shrinks to zero by the end."""
    stage.world.export_delay = lambda time, pod: max(0, min(time - stage.start, 240, stage.end - time))


def node_agent_down(stage: Stage) -> None:
    stage.world.export_delay = lambda time, pod: NEVER if stage.is_active(time) and pod.node == 1 else 0


def exporter_broken(stage: Stage) -> None:
    """One service sends no spans, while its callers get normal responses."""
    stage.world.export_delay = lambda time, pod: NEVER if stage.is_active(time) and pod.service == stage.service else 0
