"""Reads `removed.txt`, the names that today's build lacks on purpose."""

from dataclasses import dataclass
from pathlib import Path

KINDS = ("command", "flag", "key", "route", "rpc", "metric", "target")
# A sample of a metric has the metric's name with one of these suffixes.
METRIC_SUFFIXES = ("", "_total", "_bucket", "_sum", "_count")


@dataclass(frozen=True)
class Removal:
    kind: str
    name: str

    def __post_init__(self) -> None:
        if self.kind not in KINDS or not self.name:
            raise ValueError(f"`{self.kind} {self.name}` in removed.txt must be one of {KINDS}, followed by a name")

    def covers(self, line: str) -> bool:
        """Returns whether a line of a fixture's `interface` is about this route, RPC or metric."""
        match self.kind, line.split():
            case "route", ["route", *route]:
                return self.name.split() == route
            case "rpc", ["rpc", _port, method]:
                return self.name in (method, method.partition("/")[0])
            case "metric", ["metric", metric, *_]:
                return metric in [self.name + suffix for suffix in METRIC_SUFFIXES]
            case _:
                return False

    def short_name(self) -> str:
        """Returns the name by which users know it, such as a flag without its command."""
        match self.kind:
            case "flag" | "route":
                return self.name.split()[-1]
            case "rpc":
                return self.name.rpartition(".")[2]
            case _:
                return self.name


def parse(text: str) -> list[Removal]:
    lines = [line.partition(" ") for line in text.splitlines() if line and not line.startswith("#")]
    return [Removal(kind, name) for kind, _, name in lines]


REMOVALS = parse((Path(__file__).parent / "removed.txt").read_text())


def removed(*kinds: str) -> set[str]:
    return {removal.name for removal in REMOVALS if removal.kind in kinds}


def is_removed(line: str) -> bool:
    """Returns whether a line of a fixture's `interface` is about a removed route, RPC or metric."""
    return any(removal.covers(line) for removal in REMOVALS)
