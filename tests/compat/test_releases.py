"""Compares the binary in `TAKT` with what was recorded from each release."""

import json
import os
import time
import unittest
from typing import Any

import interface
from fixture import RELEASES, RULE_FIELDS, Fixture
from harness import ROOT, Json, sandbox
from observe import open_fixture, restore_backup, restore_expired_blocks, serve_saved_view
from removals import is_removed, removed
from writer import CLUSTER

TAKT = os.environ["TAKT"]
ONLY_REMOVED_NAMES = "the names that have disappeared (first) must be exactly those in removed.txt (second)"


def recorded(name: str) -> dict[str, Any]:
    """Returns the file `NAME.json` of each release that has one."""
    found = {file.parent.name: json.loads(file.read_text()) for file in sorted(RELEASES.glob(f"*/{name}.json"))}
    assert found, f"no release has {name}.json"
    return found


def differences(expected: Any, actual: Any, path: str = "") -> list[str]:
    """Compares two JSON values. Objects in `actual` may have more keys, because responses gain fields."""
    if path.endswith("/spec/scopes") and isinstance(actual, list):
        # Scopes are a set. Release 06596fee listed two of them last.
        expected, actual = sorted(expected), sorted(actual)
    if path.rpartition("/fields/")[2] in RULE_FIELDS and isinstance(actual, str):
        # Rules are a set too. Release 06596fee listed them as they were written.
        expected, actual = (sorted(map(json.dumps, json.loads(rules))) for rules in (expected, actual))

    if isinstance(expected, dict) and isinstance(actual, dict):
        pairs = [(key, value, actual.get(key)) for key, value in expected.items()]
        if expected.get("state") == "TENANT_STATE_DELETING":
            # The rise to feature level 9 writes an event about each such tenant.
            pairs = [pair for pair in pairs if pair[0] != "version"]
    elif isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        pairs = [(index, value, actual[index]) for index, value in enumerate(expected)]
    else:
        return [] if expected == actual else [f"{path}: expected {expected!r}, found {actual!r}"]
    return [line for key, one, other in pairs for line in differences(one, other, f"{path}/{key}")]


def is_from_an_earlier_month(results: Json) -> bool:
    written_at = int(results["control plane"]["audit log"][0]["at"]) // 10**9
    return time.gmtime(written_at)[:2] != time.gmtime()[:2]


class FixtureCase(unittest.TestCase):
    def assert_none(self, problems: list[str]) -> None:
        if problems:
            self.fail("\n" + "\n".join(problems))

    def check_fixture(self, release: str, scenario: str, expected: Json, endpoints: set[str]) -> None:
        """Compares the results and metrics, and checks the routes and RPCs in `endpoints`."""
        metrics = {line for line in expected.pop("interface") if line.startswith("metric ") and not is_removed(line)}
        methods = {line.split()[-1] for line in endpoints if line.startswith("rpc ")}
        # A control plane that was off into a later month defers usage reports for 24 hours. Until then its ledger
        # has only what the release had already posted.
        max_usage = expected["results"].pop("usage", {}) if is_from_an_earlier_month(expected["results"]) else {}

        is_missing_a_block = (release, scenario) == ("06596fee", "accidents")
        if is_missing_a_block:
            # That release counted the deleted block's 40 spans from its rollup, which is now outdated.
            expected["results"]["queries"]["books"]["spans"][0] -= 40

        def is_settled(observed: Json) -> bool:
            return not differences(expected["results"], observed["results"]) and metrics <= set(observed["interface"])

        observed = open_fixture(TAKT, release, scenario, is_settled, methods)
        if is_missing_a_block:
            complaints = observed["after a clean stop"]["bad files"]
            complaints[:] = [line for line in complaints if not ("tenant=books" in line and "not found" in line)]

        absent = (metrics | endpoints) - set(observed["interface"])
        missing = [f"missing: {line}" for line in sorted(absent) if not is_removed(line)]
        remaining = [f"in removed.txt, but present: {line}" for line in observed["interface"] if is_removed(line)]
        self.assert_none(differences(expected, observed) + missing + remaining)
        if max_usage:
            usage = observed["results"]["usage"]
            self.assertTrue(any(usage.values()) and all(usage[key] <= max_usage[key] for key in usage), usage)

    def check_scenario(self, scenario: str) -> None:
        releases = recorded(scenario)
        # Routes and RPCs do not depend on the files, so one fixture checks those of all releases.
        endpoints = {line for it in releases.values() for line in it["interface"] if not line.startswith("metric ")}
        for release, expected in releases.items():
            with self.subTest(release):
                self.check_fixture(release, scenario, expected, endpoints)
            endpoints = set()


class Releases(FixtureCase):
    def test_a_crashed_process(self) -> None:
        self.check_scenario("single")

    def test_merged_blocks_and_the_state_of_sampler_and_generator(self) -> None:
        self.check_scenario("features")

    def test_the_bucket_of_a_cluster_that_lost_its_disks(self) -> None:
        self.check_scenario("cluster")

    def test_striped_blocks_index_partitions_decision_segments_and_store_ownership(self) -> None:
        self.check_scenario("indexed")

    def test_rollups_corrections_scan_indexes_and_decision_counts(self) -> None:
        self.check_scenario("rollups")

    def test_invoices_licences_jobs_alerts_and_vparquet_blocks(self) -> None:
        self.check_scenario("resources")

    def test_the_records_of_accidents(self) -> None:
        self.check_scenario("accidents")

    def test_the_spool_and_the_member_records_of_a_cluster(self) -> None:
        self.check_scenario("spooled")

    def test_quarantined_spans(self) -> None:
        self.check_scenario("quarantine")

    def test_the_record_of_a_rollback(self) -> None:
        self.check_scenario("rollback")

    def test_a_problem_report(self) -> None:
        self.check_scenario("problems")

    def test_a_large_rollup_and_its_copy_without_attributes(self) -> None:
        self.check_scenario("large-rollup")

    def test_the_query_log(self) -> None:
        self.check_scenario("query-log")

    def test_volume_samples(self) -> None:
        self.check_scenario("volume")

    def test_incident_records(self) -> None:
        self.check_scenario("incidents")

    def test_rules_and_the_state_of_the_ruler(self) -> None:
        self.check_scenario("rules")

    def test_attribute_rules_hashes_and_unfinished_redactions(self) -> None:
        self.check_scenario("masking")

    def test_rules_in_every_layer_of_the_overrides(self) -> None:
        self.check_scenario("rule-layers")

    def test_invoice_details_newer_scopes_and_a_grace_period(self) -> None:
        self.check_scenario("administration")

    def test_a_scan_index(self) -> None:
        self.check_scenario("scan-index")

    def test_expired_blocks_are_restored(self) -> None:
        for release, expected in recorded("expired").items():
            with self.subTest(release):
                self.assert_none(differences(expected, restore_expired_blocks(TAKT, release)))

    def test_a_process_with_unstored_spans_does_not_join_a_cluster(self) -> None:
        for release in recorded("single"):
            with self.subTest(release), sandbox(TAKT) as box:
                with self.assertRaises(RuntimeError):
                    box.start(Fixture(box, release, "single").config, CLUSTER)
                self.assertIn("not yet in a block", box.log()[-1])

    def test_a_control_backup(self) -> None:
        for name, scenario in (("backup", "single"), ("administration-backup", "administration")):
            for release, expected in recorded(name).items():
                with self.subTest(release, scenario=scenario):
                    self.assert_none(differences(expected, restore_backup(TAKT, release, scenario)))

    def test_a_saved_view(self) -> None:
        for release, expected in recorded("view").items():
            with self.subTest(release):
                self.assert_none(differences(expected, serve_saved_view(TAKT, release)))

    def test_no_command_or_flag_disappears(self) -> None:
        released: dict[str, set[str]] = {
            "takt no-such-command": set(),
            "takt serve": {"--no-such-flag", "NO_SUCH_VARIABLE"},
        }
        for commands in recorded("command-line").values():
            for command, names in commands.items():
                released.setdefault(command, set()).update(names.split())
        # The made-up names show that the check can fail.
        made_up = {"takt no-such-command", "takt serve --no-such-flag", "takt serve NO_SUCH_VARIABLE"}
        missing = set(interface.missing_from_command_line(TAKT, released))
        self.assertEqual(missing, made_up | removed("command", "flag"), ONLY_REMOVED_NAMES)

    def test_no_configuration_key_disappears(self) -> None:
        # The made-up keys show that the check can fail, also in a section that has secrets.
        made_up = {interface.UNKNOWN_KEY, f"ruler.{interface.UNKNOWN_KEY}"}
        releases = recorded("configuration").values()
        missing = {key for keys in releases for key in interface.unknown_keys(TAKT, [*keys, *made_up])}
        self.assertEqual(missing, made_up | removed("key"), ONLY_REMOVED_NAMES)

    def test_no_registered_metric_disappears(self) -> None:
        registered, source = interface.registered_metrics(ROOT), "".join(interface.sources(ROOT))
        released = {name for names in recorded("metrics").values() for name in names}
        missing = {name for name in released - registered if f'"{name}"' not in source}
        self.assertEqual(missing, removed("metric") & released, ONLY_REMOVED_NAMES)
