"""Checks that the index job replaces the partitions that it no longer reads."""

import os
import unittest
from pathlib import Path

from fixture import Fixture
from harness import Json, sandbox, wait_for
from observe import COMPLAINT, results
from test_releases import differences, recorded

TAKT = os.environ["TAKT"]
OUTDATED = (("613eef3b", "indexed"), ("7f312cd4", "indexed"), ("7f312cd4", "rollups"), ("06596fee", "rollups"))
REBUILDING: Json = {
    "compaction": {"enabled": True, "cycle": "1s", "compacted_block_retention": "2s"},
    "storage": {"blocklist_poll": "1s"},
}


def partition_files(fixture: Fixture) -> set[Path]:
    """Leaves out the partitions of dropped traces, whose objects Takt deletes only every five minutes."""
    files = fixture.box.directory.glob("data/blocks/**/takt/partitions/*")
    return {file for file in files if "@dropped" not in file.parts}


class Rebuild(unittest.TestCase):
    def test_outdated_partitions_and_rollups_are_replaced_without_new_spans(self) -> None:
        for release, scenario in OUTDATED:
            with self.subTest(release=release, scenario=scenario), sandbox(TAKT) as box:
                self.check_rebuild(Fixture(box, release, scenario), recorded(scenario)[release]["results"])

    def check_rebuild(self, fixture: Fixture, expected: Json) -> None:
        box, outdated = fixture.box, partition_files(fixture)
        self.assertTrue(outdated)
        # The decision segments name the partitions, so they change.
        expected.get("index", {}).pop("decision segments", None)

        box.start(fixture.config, REBUILDING)
        wait_for("the deletion of the outdated partitions", lambda: not outdated & partition_files(fixture))
        self.assertTrue(partition_files(fixture))
        self.assertEqual(differences(expected, results(fixture)), [])
        self.assertEqual([line for line in box.log() if COMPLAINT.search(line)], [])
