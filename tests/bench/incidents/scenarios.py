"""Lists the scenarios in the order in which they run."""

import faults
import harmless
from stage import Group, Scenario

HEALTHY = Scenario(Group.HARMLESS, harmless.nothing)
"""The control run, which is part of every selection."""

SCENARIOS = [
    Scenario(Group.PLAIN, faults.errors),
    Scenario(Group.PLAIN, faults.slow),
    Scenario(Group.PLAIN, faults.bad_deploy),
    Scenario(Group.PLAIN, faults.slow_database),
    Scenario(Group.PLAIN, faults.crash),
    Scenario(Group.PLAIN, faults.hang),
    Scenario(Group.HARD, faults.gradual, first_minute=-75),
    Scenario(Group.HARD, faults.began_before_range, first_minute=-80),
    Scenario(Group.HARD, faults.lasted_for_hours, first_minute=-200),
    Scenario(Group.HARD, faults.relapse, first_minute=-100),
    Scenario(Group.HARD, faults.flapping),
    Scenario(Group.HARD, faults.two_minutes),
    Scenario(Group.HARD, faults.two_at_once),
    Scenario(Group.HARD, faults.one_customer),
    Scenario(Group.HARD, faults.one_flag),
    Scenario(Group.HARD, faults.one_region),
    Scenario(Group.HARD, faults.canary),
    Scenario(Group.HARD, faults.slow_tail),
    Scenario(Group.HARD, faults.dns),
    Scenario(Group.HARD, faults.tls),
    Scenario(Group.HARD, faults.provider_429),
    Scenario(Group.HARD, faults.wave_of_401),
    Scenario(Group.HARD, faults.greedy_caller),
    Scenario(Group.HARD, faults.untraced_hop),
    Scenario(Group.HARD, faults.quiet_service),
    Scenario(Group.HARD, faults.failing_cron),
    Scenario(Group.HARD, faults.hidden_by_fallback),
    Scenario(Group.HARD, faults.stuck_consumer),
    HEALTHY,
    Scenario(Group.HARMLESS, harmless.morning_ramp),
    Scenario(Group.HARMLESS, harmless.campaign_ends, first_minute=-40),
    Scenario(Group.HARMLESS, harmless.closing_time),
    Scenario(Group.HARMLESS, harmless.release_train),
    Scenario(Group.HARMLESS, harmless.bots_404),
    Scenario(Group.HARMLESS, harmless.bots_401),
    Scenario(Group.TELEMETRY, harmless.sampling_lowered),
    Scenario(Group.TELEMETRY, harmless.sampling_lowered_and_recorded),
    Scenario(Group.TELEMETRY, harmless.collector_down),
    Scenario(Group.TELEMETRY, harmless.collector_lags),
    Scenario(Group.TELEMETRY, harmless.node_agent_down),
    Scenario(Group.TELEMETRY, harmless.exporter_broken),
]


def select_scenarios(names: list[str]) -> list[Scenario]:
    """Returns the scenarios with one of these names or groups. An empty list selects all."""
    if not names:
        return SCENARIOS
    selected = {HEALTHY.name, *names}
    return [scenario for scenario in SCENARIOS if scenario.name in selected or scenario.group in selected]
