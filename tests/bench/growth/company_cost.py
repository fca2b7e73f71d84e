"""The cost of a query of the company benchmark, in Takt or in ClickHouse."""

from dataclasses import dataclass
from statistics import median


@dataclass(frozen=True)
class Cost:
    seconds: float
    cpu_seconds: float
    bytes_read: float


@dataclass(frozen=True)
class QueryCosts:
    first: Cost
    """Cost as the first query of a new process."""
    repeated: Cost


def median_cost(costs: list[Cost]) -> Cost:
    return Cost(
        seconds=median(cost.seconds for cost in costs),
        cpu_seconds=median(cost.cpu_seconds for cost in costs),
        bytes_read=median(cost.bytes_read for cost in costs),
    )


def median_costs(runs: list[QueryCosts]) -> QueryCosts:
    return QueryCosts(median_cost([run.first for run in runs]), median_cost([run.repeated for run in runs]))
