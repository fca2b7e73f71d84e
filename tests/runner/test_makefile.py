"""Checks the project's own Makefile, without running any of its recipes except `help`."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]

COMPILER = re.compile(r"\bcargo (build|clippy|doc|run|test)\b|\bnextest run\b")
# A line of make's database such as `release: LEVEL = 19`.
TARGET_VARIABLE = re.compile(r"^[^#\s]+: \w+ [:+?]?=.*", re.MULTILINE)


def make(*arguments: str) -> str:
    env = {name: os.environ[name] for name in ("PATH", "HOME")}
    command = ["make", "--no-builtin-rules", *arguments]
    return subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, check=True).stdout


def listed_targets(command: str) -> set[str]:
    return set(re.findall(r"^  ([\w-]+) +\w", make(command), re.MULTILINE))


def database(directory: Path = ROOT) -> str:
    """Returns the rules and variables of a directory's Makefile."""
    return make("--directory", str(directory), "--print-data-base", "--dry-run", "Makefile")


def defined_targets() -> set[str]:
    """Returns the targets that have a recipe or a prerequisite."""
    return set(re.findall(r"^([a-z][\w-]*):(?: \S|\n(?:#.*\n)*\t)", database(), re.MULTILINE))


class Makefile(unittest.TestCase):
    def test_a_released_target_exists_unless_it_is_listed_as_removed(self) -> None:
        lines = (HERE / "released-targets.txt").read_text().splitlines()
        released = {line for line in lines if not line.startswith("#")}
        removed = re.findall(r"^target (.*)", (ROOT / "tests/compat/removed.txt").read_text(), re.MULTILINE)
        self.assertEqual(released - defined_targets(), set(removed))

    def test_help_lists_only_the_everyday_targets(self) -> None:
        everyday = {"run", "demo", "check", "test", "test-all", "verify", "fix", "help", "help-all"}
        self.assertEqual(listed_targets("help"), everyday)

    def test_help_all_lists_the_targets_of_other_directories(self) -> None:
        self.assertLessEqual({"run", "test-rust", "sim", "bench", "fuzz", "release"}, listed_targets("help-all"))

    def test_no_target_has_a_variable_that_its_prerequisites_would_inherit(self) -> None:
        for makefile in [ROOT / "Makefile", *ROOT.glob("sdk-clients/*/Makefile")]:
            with self.subTest(makefile):
                self.assertEqual(TARGET_VARIABLE.findall(database(makefile.parent)), [])

    def test_every_target_installs_the_native_build_tools_before_it_compiles(self) -> None:
        no_tools = self.enterContext(tempfile.TemporaryDirectory())
        installation = make("--dry-run", "native")

        unprepared = set()
        for target in listed_targets("help-all"):
            commands = make("--dry-run", target, f"TOOLS={no_tools}", "NEZHA=data")
            before_installation, _, _ = commands.partition(installation)
            if COMPILER.search(before_installation):
                unprepared.add(target)
        self.assertEqual(unprepared, set())
