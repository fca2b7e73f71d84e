"""Plants causes of growth in the company's traffic, and checks what the Usage tab says about them.

Each cause begins after two thirds of the period. For the remedies, a second server receives the
last third with the remedy applied, and a third one without. Their billed bytes give the real saving.

The exit status is 1 if a cause is not named first, if steady traffic has a cause, or if a predicted
saving differs from the real one by more than 10%.
"""

import argparse
import dataclasses
import gc
import json
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from random import Random

from company_otlp import export_requests
from company_services import Company, Value
from company_takt import SAMPLING_RULES, TENANT, send
from company_traffic import Span, generate_traces
from dataset import SECOND
from takt import BenchmarkError, Binary, Json, Settings, Takt, executable, interrupt_on_signals, running

INTERNAL, SERVER = 1, 2
MONTH_SECONDS = 30 * 86_400
MAX_SAVING_ERROR = 0.1
BODY_KEY, CHATTY_SPAN, NEW_SERVICE = "http.request.body", "cache lookup", "recommendations"
# Prices in EUR per GB. They are high, so that rounding to cents does not matter.
PRICES = {"received_bytes": 40.0, "kept_bytes": 100.0}
SETTINGS: Settings = {
    "compaction.enabled": False,
    "metering.report_every": "1s",
    "server.max_memory": "4GiB",
    "overrides.defaults.ingestion.rate_limit_bytes": 10**10,
    "overrides.defaults.ingestion.burst_size_bytes": 10**10,
}

type Trace = list[Span]


class Traffic:
    """The company's traces, and the ways to change them. Each method returns what replaces a trace."""

    def __init__(self, spans: int, minutes: int, seed: int) -> None:
        self.end = (int(time.time()) - 60) * SECOND
        duration = minutes * 60 * SECOND
        self.changed_at = self.end - duration // 3
        self.random = Random(seed)

        company = Company(self.end - duration, duration, seed)
        self.traces = list(generate_traces(company, spans))
        self.pods: list[dict[str, Value]] = [*company.pods, company.pods[0] | {"service.name": NEW_SERVICE}]

        handlers = [span.service.name for trace in self.traces for span in trace if span.kind == SERVER]
        self.busiest = max(set(handlers), key=handlers.count)
        # Each cause adds about as many bytes as there were before.
        self.spans_per_request = round(sum(map(len, self.traces)) / handlers.count(self.busiest))

    def is_planted_in(self, span: Span) -> bool:
        return span.kind == SERVER and span.service.name == self.busiest

    def new_child(self, parent: Span, name: str) -> Span:
        child = parent.child("app", name, INTERNAL, parent.start)
        child.span_id, child.end = self.random.randbytes(8), parent.end
        child.own_attributes = [("cache.key", self.random.randbytes(60).hex())]
        return child

    def unchanged(self, trace: Trace) -> list[Trace]:
        return [trace]

    def with_attribute(self, trace: Trace) -> list[Trace]:
        def with_body(span: Span) -> Span:
            length = int(self.spans_per_request * 1000 * self.random.lognormvariate(-0.3, 0.8))
            return dataclasses.replace(span, own_attributes=[*span.own_attributes, (BODY_KEY, "x" * length)])

        return [[with_body(span) if self.is_planted_in(span) else span for span in trace]]

    def with_chatty_span(self, trace: Trace) -> list[Trace]:
        parents = [span for span in trace if self.is_planted_in(span)] * (3 * self.spans_per_request)
        return [[self.new_child(parent, CHATTY_SPAN) for parent in parents] + trace]

    def with_new_service(self, trace: Trace) -> list[Trace]:
        children = [self.new_child(trace[-1], "rank") for _ in range(min(3 * len(trace), 200))]
        return [[dataclasses.replace(child, pod=len(self.pods) - 1) for child in children] + trace]

    def with_more_requests(self, trace: Trace) -> list[Trace]:
        trace_id = self.random.randbytes(16)
        return [trace, [dataclasses.replace(span, trace_id=trace_id) for span in trace]]

    def requests(self, change: Callable[[Trace], list[Trace]]) -> tuple[list[bytes], list[bytes]]:
        """Returns the requests before the change, and those after it."""
        before = [trace for trace in self.traces if trace[-1].start < self.changed_at]
        after = [new for trace in self.traces if trace[-1].start >= self.changed_at for new in change(trace)]
        return list(export_requests(self.pods, before)), list(export_requests(self.pods, after))


@dataclass(frozen=True)
class Scenario:
    name: str
    change: Callable[[Trace], list[Trace]]
    cause: Json
    """Fields of the first cause. Empty if there must be none."""
    targets: list[list[str]]
    """The flags of `list-remedies` for each row whose remedies are checked."""


def scenarios(traffic: Traffic) -> list[Scenario]:
    busiest = traffic.busiest
    return [
        Scenario("steady", traffic.unchanged, {}, [["--attribute", "db.query.text"], ["--span-name", "GET /healthz"]]),
        Scenario(
            "attribute",
            traffic.with_attribute,
            {"kind": "VOLUME_CAUSE_KIND_ATTRIBUTE", "service": busiest, "attribute": BODY_KEY},
            [["--attribute", BODY_KEY], ["--attribute", "container.id"]],
        ),
        Scenario(
            "span",
            traffic.with_chatty_span,
            {"kind": "VOLUME_CAUSE_KIND_SPAN", "service": busiest, "span_name": CHATTY_SPAN},
            [["--service", busiest, "--span-name", CHATTY_SPAN]],
        ),
        Scenario(
            "service",
            traffic.with_new_service,
            {"kind": "VOLUME_CAUSE_KIND_SERVICE", "service": NEW_SERVICE},
            [["--service", NEW_SERVICE]],
        ),
        Scenario("requests", traffic.with_more_requests, {"kind": "VOLUME_CAUSE_KIND_REQUESTS"}, []),
    ]


@contextmanager
def new_server(arguments: argparse.Namespace) -> Iterator[Takt]:
    with (
        tempfile.TemporaryDirectory() as directory,
        running(Binary(arguments.takt, {}), Path(directory), SETTINGS) as takt,
    ):
        takt.ctl("tenant", "create", TENANT)
        month = time.strftime("%Y-%m", time.gmtime())
        card = ["billing", "update-rate-card", "standard", "--currency", "EUR", "--from", month]
        for dimension, price in PRICES.items():
            tiers = f'[{{unitPrice: "{price:.2f}"}}]'
            fields = f"dimension: {dimension}, unit: 1000000000, scheme: GRADUATED, tiers: {tiers}"
            card += ["--prices", f"{dimension}={{{fields}}}"]
        takt.ctl(*card)
        takt.ctl("billing", "set-terms", TENANT, "--from", month, "--card", "standard")

        if arguments.sampling:
            for name, rule in SAMPLING_RULES.items():
                takt.ctl("policy", "create", TENANT, "--name", name, "--rule", rule)
        yield takt


def settle(takt: Takt, work: str) -> None:
    response = takt.get(f"/status/settled?work={work}&timeout=120s")
    if response.status != 200:
        raise takt.failure(f"did not settle: {response.summary}")


def send_all(takt: Takt, requests: list[bytes]) -> None:
    settle(takt, "settings")
    for request in requests:
        send(takt, request)
    settle(takt, "usage")


def apply_remedy(takt: Takt, remedy: Json, target: list[str]) -> None:
    if rule := remedy.get("attribute_rule"):
        takt.set_attribute_rule(TENANT, json.loads(rule))
    else:
        takt.ctl("volume", "apply-sampling-remedy", TENANT, *target, "--action", remedy["sampling_action"])


def billed_bytes(
    arguments: argparse.Namespace, requests: list[bytes], remedy: Json | None, target: list[str]
) -> dict[str, int]:
    with new_server(arguments) as takt:
        if remedy:
            apply_remedy(takt, remedy, target)
        send_all(takt, requests)
        usage = takt.ctl("ledger", "get-usage", TENANT)["usage"]
        return {name: sum(month["quantities"].get(name, 0) for month in usage) for name in PRICES}


def check_saving(remedy: Json, without: dict[str, int], with_remedy: dict[str, int], seconds: float) -> bool:
    real: dict[str, float] = {name: (without[name] - with_remedy[name]) * MONTH_SECONDS / seconds for name in PRICES}
    real["amount"] = sum(real[name] * price / 1e3 for name, price in PRICES.items())

    errors = {name: remedy["saving"].get(name, 0) / value - 1 for name, value in real.items() if value > 0}
    holds = all(abs(error) <= MAX_SAVING_ERROR for error in errors.values())
    share = 1 - with_remedy["kept_bytes"] / without["kept_bytes"]
    figures = ", ".join(f"{name} {error:+.1%}" for name, error in errors.items())
    print(f"  {'ok  ' if holds else 'MISS'} {remedy['description']}: saves {share:.1%}; error of {figures}", flush=True)
    return holds


def run_scenario(arguments: argparse.Namespace, traffic: Traffic, scenario: Scenario) -> bool:
    before, after = traffic.requests(scenario.change)
    with new_server(arguments) as takt:
        send_all(takt, before + after)
        volume = takt.ctl("volume", "get", TENANT)
        targets = [] if arguments.no_remedies else scenario.targets
        remedies = [(it, takt.ctl("volume", "list-remedies", TENANT, *it)["remedies"]) for it in targets]

    cause = volume.get("change", {}).get("causes", [{}])[0]
    holds = bool(scenario.cause.items() <= cause.items() if scenario.cause else "change" not in volume)
    print(f"{'ok  ' if holds else 'MISS'} {scenario.name}: {volume['summary']}", flush=True)
    if not holds:
        print(json.dumps(volume.get("change"), indent=2))
    if not remedies:
        return holds

    # A remedy for steady traffic is based on the whole period.
    requests = after if scenario.cause else before + after
    seconds = arguments.minutes * 60 / (3 if scenario.cause else 1)
    without = billed_bytes(arguments, requests, None, [])
    for target, proposed in remedies:
        for remedy in proposed:
            holds &= check_saving(remedy, without, billed_bytes(arguments, requests, remedy, target), seconds)
    return holds


def parse_arguments() -> argparse.Namespace:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser("bench-volume", description=__doc__, formatter_class=formatter)
    add = parser.add_argument
    add("--takt", type=executable, required=True, metavar="BINARY", help="binary to measure")
    add("--spans", type=int, default=200_000, metavar="N", help="spans without a planted cause (default: 200000)")
    add("--minutes", type=int, default=180, metavar="N", help="period of the traffic (default: 180)")
    add("--seed", type=int, default=1, metavar="N", help="selects the company (default: 1)")
    add("--sampling", action="store_true", help="keeps errors, slow traces and a tenth of the rest")
    add("--no-remedies", action="store_true", help="checks only the causes")
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    interrupt_on_signals()
    # The spans have no reference cycles, so garbage collection would only cost time.
    gc.disable()

    traffic = Traffic(arguments.spans, arguments.minutes, arguments.seed)
    try:
        results = [run_scenario(arguments, traffic, scenario) for scenario in scenarios(traffic)]
    except BenchmarkError as error:
        sys.exit(str(error))
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
