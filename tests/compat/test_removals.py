"""Checks `removed.txt`. The tests of each kind of name check that the removed ones are gone."""

import json
import re
import unittest

from fixture import RELEASES
from harness import ROOT
from removals import REMOVALS, Removal, parse


def is_named_in(changelog: str, removal: Removal) -> bool:
    """Returns whether the text between any pair of backticks has the whole name."""
    whole_name = re.compile(rf"(?<![\w-]){re.escape(removal.short_name())}(?![\w-])")
    return any(whole_name.search(code) for code in re.findall(r"`([^`\n]+)`", changelog))


def released_interface() -> set[str]:
    """Returns the routes, RPCs and metrics of all releases."""
    fixtures = [json.loads(file.with_suffix("").with_suffix(".json").read_text()) for file in RELEASES.glob("*/*.xz")]
    registered = {name for file in RELEASES.glob("*/metrics.json") for name in json.loads(file.read_text())}
    return {line for fixture in fixtures for line in fixture["interface"]} | {f"metric {name}" for name in registered}


class Removals(unittest.TestCase):
    def test_the_changelog_names_every_removal(self) -> None:
        changelog = (ROOT / "CHANGELOG.md").read_text()
        unnamed = [removal.short_name() for removal in REMOVALS if not is_named_in(changelog, removal)]
        self.assertEqual(unnamed, [], "CHANGELOG.md needs an upgrade step with each of these names in backticks")

    def test_only_the_whole_name_in_backticks_counts(self) -> None:
        flag = Removal("flag", "takt ctl audit list-entries --resource")
        self.assertTrue(is_named_in("Replace `list-entries --resource` with `--resources`.", flag))
        self.assertFalse(is_named_in("In `takt ctl`, replace --resource with `--resources`.", flag))

    def test_a_release_had_every_removed_route_rpc_and_metric(self) -> None:
        released = released_interface()
        removals = [removal for removal in REMOVALS if removal.kind in ("route", "rpc", "metric")]
        self.assertEqual([removal for removal in removals if not any(map(removal.covers, released))], [])

    def test_a_removal_covers_only_its_own_name(self) -> None:
        removals = parse("route api GET /a\nrpc p.Gone\nrpc p.Kept/Gone\nmetric gone")
        gone = ["route api GET /a", "rpc api p.Gone/Get", "rpc nodes p.Kept/Gone", "metric gone_total label tenant"]
        kept = ["route api PUT /a", "route api GET /a/b", "rpc api p.Kept/GoneToo", "metric gone_bytes gauge"]
        self.assertEqual([line for line in gone + kept if any(it.covers(line) for it in removals)], gone)

    def test_an_unknown_kind_is_an_error(self) -> None:
        with self.assertRaisesRegex(ValueError, "`option --fast` in removed.txt"):
            parse("option --fast")
