"""Checks the project's own Makefile, without running any of its recipes except `help`."""

import os
import re
import subprocess
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]


def make(*arguments: str) -> str:
    env = {name: os.environ[name] for name in ("PATH", "HOME")}
    return subprocess.run(["make", *arguments], cwd=ROOT, env=env, capture_output=True, text=True, check=True).stdout


def listed_targets(command: str) -> set[str]:
    return set(re.findall(r"^  ([\w-]+) +\w", make(command), re.MULTILINE))


def defined_targets() -> set[str]:
    """Returns the targets that have a recipe or a prerequisite."""
    database = make("--print-data-base", "--no-builtin-rules", "--dry-run", "help")
    return set(re.findall(r"^([a-z][\w-]*):(?: \S|\n(?:#.*\n)*\t)", database, re.MULTILINE))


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
