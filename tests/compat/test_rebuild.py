"""Checks that the index job replaces the partitions that it no longer reads."""

import os
import unittest
from pathlib import Path

from fixture import Fixture
from harness import Json, sandbox, wait_for
from observe import COMPLAINT, damaged_partitions, results

TAKT = os.environ["TAKT"]
REBUILDING: Json = {
    "compaction": {"enabled": True, "cycle": "1s", "compacted_block_retention": "2s"},
    "storage": {"blocklist_poll": "1s"},
}


def partition_files(fixture: Fixture) -> set[Path]:
    return set(fixture.box.directory.glob("data/blocks/**/takt/partitions/*"))


def query_results(fixture: Fixture) -> Json:
    """Leaves out the decision segments, which name the partitions."""
    return {key: value for key, value in results(fixture).items() if key != "index"}


class Rebuild(unittest.TestCase):
    def test_outdated_partitions_and_rollups_are_replaced_without_new_spans(self) -> None:
        for release, scenario in (("613eef3b", "indexed"), ("7f312cd4", "indexed"), ("7f312cd4", "rollups")):
            with self.subTest(release=release, scenario=scenario), sandbox(TAKT) as box:
                self.check_rebuild(Fixture(box, release, scenario))

    def check_rebuild(self, fixture: Fixture) -> None:
        box, outdated = fixture.box, partition_files(fixture)
        self.assertTrue(outdated)
        box.start(fixture.config)
        scanned = query_results(fixture)
        box.stop()

        box.start(fixture.config, REBUILDING)
        wait_for("the deletion of the outdated partitions", lambda: not outdated & partition_files(fixture))
        self.assertTrue(partition_files(fixture))
        self.assertEqual(query_results(fixture), scanned)
        self.assertEqual(damaged_partitions(), ["0"])
        self.assertEqual([line for line in box.log() if COMPLAINT.search(line)], [])
