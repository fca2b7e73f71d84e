"""Checks Takt's service report and incidents against the counts and faults of real, instrumented applications."""

import json
import os
import unittest
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import asdict
from pathlib import Path

from opentelemetry.proto.trace.v1.trace_pb2 import Span

from mocks import Json
from replay import Trace, repeat, request_traces
from shop import NAMESPACES, Count, Counts, Shop

BATCH = 20
KINDS = dict.fromkeys(NAMESPACES, "service") | {"postgresql": "database", "receipts": "queue", "provider": "external"}
# The IDs from 1 to 100 exist, both for products and for orders.
KNOWN, UNKNOWN = range(1, 1 + BATCH), range(1000, 1000 + BATCH)


class Applications(unittest.TestCase):
    """The scenarios run in the order of their names. A stopped service does not restart, so those come last."""

    shop: Shop
    healthy_orders: list[Trace]
    maxDiff = None

    @classmethod
    def setUpClass(cls) -> None:
        cls.shop = Shop(cls.enterClassContext(ExitStack()))
        cls.shop.start()

    def test_1_healthy_with_rightful_404s(self) -> None:
        self.shop.begin("healthy")
        self.order(201)
        self.order(404, products=UNKNOWN)
        self.look_up(200)
        self.look_up(404, orders=UNKNOWN)
        self.check(failing={})
        traces = self.traces()
        Applications.healthy_orders = traces[:BATCH]
        self.check_incident(None, traces, traces)

    def test_2_java_service_throws(self) -> None:
        self.run_fault("stock-throws")
        self.check(failing={"storefront": "orders", "orders": "stock", "stock": None})
        self.check_incident("stock")

    def test_3_python_service_throws(self) -> None:
        self.run_fault("orders-throws")
        self.check(failing={"storefront": "orders", "orders": None})
        self.check_incident("orders")

    def test_4_provider_returns_503(self) -> None:
        self.run_fault("provider-503")
        self.check(failing={"storefront": "orders", "orders": "provider"})
        self.check_incident("provider")

    def test_5_jobs_fail_among_polls(self) -> None:
        self.shop.begin("jobs-fail")
        self.order(201, "jobs-fail")
        self.shop.wait_for("the worker's background calls to Redis", lambda: self.background_calls() >= BATCH)
        self.check(failing={"worker": None})
        self.check_incident("worker", self.healthy_orders, self.traces())

    def test_6_service_hangs(self) -> None:
        self.run_fault("stock-hangs")
        # All callers have timed out. The requests now succeed, so only the callers see a failure.
        self.shop.resume_file.touch()
        self.shop.wait_for("the hanging requests", lambda: self.shop.counts().services["stock"].requests == 2 * BATCH)
        self.check(failing={"storefront": "orders", "orders": "stock"})
        self.check_incident("stock")

    def test_7_java_service_is_stopped(self) -> None:
        self.shop.begin("stock-stopped")
        self.order(201)
        self.shop.wait_for_spans()
        self.shop.stop("stock")
        self.order(502)
        self.check(failing={"storefront": "orders", "orders": "stock"})
        self.check_incident("stock")

    def test_8_python_service_is_stopped(self) -> None:
        self.shop.begin("orders-stopped")
        self.look_up(200)
        self.shop.wait_for_spans()
        self.shop.stop("orders")
        self.look_up(502)
        # The worker has no job in this scenario, so it must have no requests either.
        self.shop.wait_for("the worker's heartbeat", lambda: self.background_calls() > 0)
        self.check(failing={"storefront": "orders"})
        self.check_incident("orders")

    def order(self, status: int, fault: str = "", products: range = KNOWN) -> None:
        query = f"?fault={fault}" if fault else ""
        self.assertEqual(self.shop.send("POST", [f"/products/{id}/orders{query}" for id in products]), {status})

    def look_up(self, status: int, orders: range = KNOWN) -> None:
        self.assertEqual(self.shop.send("GET", [f"/orders/{id}" for id in orders]), {status})

    def run_fault(self, fault: str) -> None:
        """Begins a scenario with one batch of healthy orders and one batch with the fault."""
        self.shop.begin(fault)
        self.order(201)
        self.order(502, fault)

    def background_calls(self) -> int:
        spans = self.shop.relay.spans("worker")
        return sum(span.kind == Span.SPAN_KIND_CLIENT and not span.parent_span_id for span in spans)

    def check(self, failing: dict[str, str | None]) -> None:
        """Checks the counts and the causes. `failing` maps each failing service to its failing callee, if any."""
        self.shop.wait_for_spans()
        counts, report = self.shop.counts(), self.shop.report()
        if directory := os.environ.get("RECORD"):
            self.record(Path(directory), counts, report)
        self.assertEqual(report["status"], "COMPLETE")
        services = {label(service | {"kind": "service"}): service for service in report["services"]}
        self.assertEqual(len(services), len(report["services"]))

        with self.subTest("requests"):
            actual = {name: count_of(service) for name, service in services.items() if count_of(service) != Count()}
            self.assertEqual(actual, {self.label(name): count for name, count in counts.services.items()})

        with self.subTest("edges"):
            # Celery calls its broker by itself, so the applications cannot count those calls.
            edges = [(label(edge["caller"]), label(edge["callee"]), count_of(edge)) for edge in report["edges"]]
            self.assertCountEqual(
                [edge for edge in edges if edge[1] != "database redis"],
                [(self.label(caller), self.label(callee), count) for (caller, callee), count in counts.edges.items()],
            )

        with self.subTest("causes"):
            causes = {
                name: label(service["failingCallee"]) if service.get("failingCallee") else None
                for name, service in services.items()
                if "failing" in service.get("problems", []) or service.get("failingCallee")
            }
            self.assertEqual(
                causes, {self.label(name): callee and self.label(callee) for name, callee in failing.items()}
            )
            for name in causes:
                self.assertIn("failing", services[name]["problems"])

    def traces(self) -> list[Trace]:
        return request_traces(self.shop.relay.exports[self.shop.relay.tenant])

    def check_incident(self, cause: str | None, healthy: Sequence[Trace] = (), faulty: Sequence[Trace] = ()) -> None:
        """Replays 20 healthy minutes and 5 faulty ones. By default these are the scenario's first and second batch."""
        traces, onset = self.traces(), self.shop.started // 60 * 60 - 3600
        self.shop.begin(f"{self.shop.relay.tenant}-replayed")
        self.shop.relay.forward("/v1/traces", repeat(healthy or traces[:BATCH], onset - 1200, onset))
        self.shop.relay.forward("/v1/traces", repeat(faulty or traces[BATCH:], onset, onset + 300))
        path = f"/api/incidents?start={onset - 600}&end={onset + 300}"
        self.shop.wait_for("a complete result", lambda: self.shop.query(path)["status"] == "COMPLETE")
        incidents = self.shop.query(path)["incidents"]
        found = [(it["start"], [first["name"] for first in it["causes"][:1]]) for it in incidents]
        name = self.shop.address(cause) if cause == "provider" else cause
        self.assertEqual(found, [(onset, [name])] if cause else [], json.dumps(incidents, indent=1))

    def label(self, name: str) -> str:
        """Returns the label of the node that Takt should report for a name in the ledger."""
        reported = {"provider": self.shop.address("provider"), "receipts": "celery/receipts"}.get(name, name)
        return label({"kind": KINDS[name], "namespace": NAMESPACES.get(name), "name": reported})

    def record(self, directory: Path, counts: Counts, report: Json) -> None:
        services = {name: asdict(count) for name, count in counts.services.items()}
        edges = [
            {"caller": caller, "callee": callee, **asdict(count)} for (caller, callee), count in counts.edges.items()
        ]
        addresses = {name: self.shop.address(name) for name in ("orders", "stock", "provider", "postgresql", "redis")}
        documents = {
            "json": self.shop.relay.to_json(),
            "counts.json": {"services": services, "edges": edges, "addresses": addresses},
            "report.json": report,
        }
        directory.mkdir(parents=True, exist_ok=True)
        for suffix, document in documents.items():
            (directory / f"{self.shop.relay.tenant}.{suffix}").write_text(json.dumps(document))


def label(node: Json) -> str:
    """Returns a text such as `service shop/orders`. Only the system counts in the name of a database."""
    name = node["name"]
    if node["kind"] == "database":
        name = next((system for system in ("postgresql", "redis") if name.startswith(system)), name)
    return f"{node['kind']} {node['namespace']}/{name}" if node.get("namespace") else f"{node['kind']} {name}"


def count_of(item: Json) -> Count:
    current = item.get("current") or {}
    return Count(current.get("requests", 0), current.get("errors", 0))
