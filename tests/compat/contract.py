"""Checks `api/proto` for breaking changes against every release: `contract.py BUF`."""

import json
import subprocess
import sys
from pathlib import Path

from removals import removed

PROTOS = Path(__file__).resolve().parents[2] / "api/proto"
# The exit code with which buf reports findings, rather than its own failure.
HAS_FINDINGS = 100


def breaking_changes(buf: str, release: Path) -> set[str]:
    command = [buf, "breaking", "--against", str(release), "--error-format", "json"]
    done = subprocess.run(command, cwd=PROTOS, stdout=subprocess.PIPE, text=True)
    if done.returncode != HAS_FINDINGS:
        done.check_returncode()
    return {json.loads(line)["message"].partition(" See https:")[0] for line in done.stdout.splitlines()}


def deletion_of(rpc: str) -> str:
    """Returns buf's message about the deletion of `PACKAGE.SERVICE` or `PACKAGE.SERVICE/METHOD`."""
    qualified, _, method = rpc.partition("/")
    package, _, service = qualified.rpartition(".")
    if method:
        return f'Previously present RPC "{method}" on service "{service}" was deleted.'
    return f'Previously present service "{service}" was deleted from package "{package}".'


def problems_with(buf: str, release: Path) -> list[str]:
    conflicts = release.with_suffix(".conflicts")
    shipped = set(conflicts.read_text().splitlines()) if conflicts.exists() else set()
    deliberate = set(map(deletion_of, removed("rpc")))
    found = breaking_changes(buf, release)
    undone = [f"This change was shipped, and must not be undone: {change}" for change in sorted(shipped - found)]
    return sorted(found - shipped - deliberate) + undone


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    problems = [
        f"api/proto is incompatible with release {release.stem}. {problem}"
        for release in sorted(PROTOS.glob("released/*.binpb"))
        for problem in problems_with(sys.argv[1], release)
    ]
    if problems:
        sys.exit("\n".join(problems))


if __name__ == "__main__":
    main()
