"""Checks the recipes for common changes, and the tables of source files, against the source code."""

import re
import unittest
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/developers/common-changes.md"

SOURCE_ROOTS = ["api", "control-plane", "data-plane", "src", "web-admin/src"]
SOURCE_SUFFIXES = {".proto", ".rs", ".ts", ".tsx"}
TEST_OR_GENERATED = re.compile(r"/(tests|examples|gen)/|/tests\.rs$|\.test\.ts$")

CODE = re.compile(r"`([^`]+)`")
PATH = re.compile(r"[\w./-]+(/[\w.-]*|\.(rs|tsx?|proto|md|yaml|txt|csv|py))")
STEP_DIRECTORY = re.compile(r"\d+\. In `([^`]+)`,")
# The value of the placeholder `AREA` for the model of the admin recipe.
AREA = "ledger"


@dataclass
class Recipe:
    title: str
    model: re.Pattern[str]
    paths: set[Path]


def paths_in_step(step: str) -> Iterator[Path]:
    directory = ROOT
    if opening := STEP_DIRECTORY.match(step):
        directory = ROOT / opening[1]
        step = step[opening.end() :]

    for code in CODE.findall(step):
        if PATH.fullmatch(code):
            yield directory / code.replace("AREA", AREA)


def read_recipes() -> Iterator[Recipe]:
    for section in PAGE.read_text().split("\n## ")[1:]:
        title, *lines = section.splitlines()
        (model,) = re.findall(r"^Model: `(.+)`$", section, re.MULTILINE)
        paths = {path for line in lines for path in paths_in_step(line)}
        yield Recipe(title, re.compile(model, re.IGNORECASE), paths)


def paths_in_table(page: Path, heading: str, last_column: Path) -> Iterator[Path]:
    """Reads a table whose columns are a name, a directory, files in it, and files in `last_column`."""
    section = page.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    for row in section.splitlines():
        if row.startswith("|") and "`" in row:
            _name, (directory,), files, others = map(CODE.findall, row.strip("|").split("|"))
            yield from (page.parent / directory / file for file in files)
            yield from (last_column / file for file in others)


def read_sources() -> dict[Path, str]:
    files = (path for root in SOURCE_ROOTS for path in (ROOT / root).rglob("*"))
    return {
        path: path.read_text()
        for path in files
        if path.suffix in SOURCE_SUFFIXES and not TEST_OR_GENERATED.search(str(path.relative_to(ROOT)))
    }


class Recipes(unittest.TestCase):
    def test_every_path_exists(self) -> None:
        for recipe in read_recipes():
            with self.subTest(recipe.title):
                self.assertEqual([path for path in recipe.paths if not path.exists()], [])

    def test_every_path_in_the_tables_exists(self) -> None:
        tables = [
            (ROOT / "ARCHITECTURE.md", "Where to find a feature", ROOT),
            (ROOT / "web-admin/README.md", "Where to find a screen", ROOT / "web-admin/tests/e2e"),
        ]
        for page, heading, last_column in tables:
            with self.subTest(heading):
                paths = list(paths_in_table(page, heading, last_column))
                self.assertTrue(paths)
                self.assertEqual([path for path in paths if not path.exists()], [])

    def test_a_recipe_names_every_source_file_of_its_model(self) -> None:
        sources = read_sources()
        for recipe in read_recipes():
            with self.subTest(recipe.title):
                found = {path for path, text in sources.items() if recipe.model.search(text)}
                self.assertTrue(found, "the model matches no file")
                self.assertEqual(found - recipe.paths, set())
