"""Records what a release stores and offers: `record.py RELEASE BINARY CHECKOUT [SCENARIO...]`. See README.md."""

import json
import shutil
import sys
import tarfile
import time
from pathlib import Path

import interface
from fixture import RELEASES
from harness import Api, Json, sandbox
from observe import READERS, open_fixture, restore_backup, restore_expired_blocks, serve_saved_view
from scenarios import OUTDATED_SCENARIOS, SCENARIOS

# Results count as final when they have not changed for this long.
STABLE_SECONDS = 15


def write_fixture(binary: str, scenario: str, archive: Path) -> Json:
    """Returns the scenario's description of the fixture."""

    def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        return entry.replace(uid=0, gid=0, uname="", gname="", deep=False)

    with sandbox(binary) as box, tarfile.open(archive, "x:xz") as packed:
        fixture = SCENARIOS[scenario](box)
        paths = fixture.pop("paths")
        (box.directory / "fixture.json").write_text(json.dumps(fixture | {"packed_at": int(time.time()) + 1}))
        for path in (*paths, "fixture.json"):
            packed.add(box.directory / path, path, filter=anonymous)
    return fixture


def record_scenario(binary: str, release: str, scenario: str) -> Json:
    fixture = write_fixture(binary, scenario, RELEASES / release / f"{scenario}.tar.xz")
    spans: dict[str, int] = fixture["spans"]
    stored = {tenant: count + fixture["copies"].get(tenant, 0) for tenant, count in spans.items()}
    first_seen: dict[str, float] = {}

    def is_complete(observed: Json) -> bool:
        return {tenant: found["spans"] for tenant, found in observed["results"]["tenants"].items()} == spans

    def is_settled(observed: Json) -> bool:
        time.sleep(0.5)
        since = first_seen.setdefault(json.dumps(observed), time.monotonic())
        return is_complete(observed) and time.monotonic() - since > STABLE_SECONDS

    # The scenarios with their own queries add no routes or RPCs to those of the others.
    methods = [] if scenario in READERS else Api(release).methods
    observed = open_fixture(binary, release, scenario, is_settled, methods)
    if not is_complete(observed) or observed["after a clean stop"] != {"stored spans": stored, "bad files": []}:
        raise RuntimeError(f"{release} does not read its own `{scenario}` as {spans}: {observed['after a clean stop']}")
    return observed


def save(release: str, name: str, recorded: object) -> None:
    text = json.dumps(recorded, indent=1, sort_keys=True, ensure_ascii=False)
    (RELEASES / release / f"{name}.json").write_text(text + "\n")


def further_results(binary: str, release: str, scenario: str) -> dict[str, Json]:
    """Returns the results of the other steps that use a scenario's fixture, by the name of their file."""
    match scenario:
        case "single":
            return {"backup": restore_backup(binary, release, scenario), "view": serve_saved_view(binary, release)}
        case "indexed":
            return {"expired": restore_expired_blocks(binary, release)}
        case "administration":
            return {"administration-backup": restore_backup(binary, release, scenario)}
        case _:
            return {}


def add_scenario(release: str, binary: str, scenario: str) -> None:
    archive = RELEASES / release / f"{scenario}.tar.xz"
    if archive.exists():
        sys.exit(f"`{scenario}` of release {release} is already recorded, and a record is never replaced")
    try:
        results = {scenario: record_scenario(binary, release, scenario)} | further_results(binary, release, scenario)
    except BaseException:
        archive.unlink(missing_ok=True)
        raise
    for name, recorded in results.items():
        save(release, name, recorded)


def record(release: str, binary: str, checkout: Path, scenarios: list[str]) -> None:
    commands = interface.command_line(binary)
    save(release, "command-line", {command: " ".join(names) for command, names in commands.items()})
    save(release, "configuration", interface.configuration_keys(binary))
    save(release, "metrics", sorted(interface.registered_metrics(checkout)))
    for scenario in scenarios:
        add_scenario(release, binary, scenario)


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    release, binary, checkout, *scenarios = sys.argv[1:]
    directory = RELEASES / release
    if directory.exists() and scenarios:
        for scenario in scenarios:
            add_scenario(release, binary, scenario)
        return
    if directory.exists():
        sys.exit(f"release {release} is already recorded, and a record is never replaced")
    directory.mkdir(parents=True)
    try:
        record(release, binary, Path(checkout), scenarios or [it for it in SCENARIOS if it not in OUTDATED_SCENARIOS])
    except BaseException:
        shutil.rmtree(directory)
        raise


if __name__ == "__main__":
    main()
