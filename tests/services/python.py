"""Installs Python and programs that take minutes to compile from conda-forge, as it was on a day: `python.py DAY DIRECTORY`."""

import asyncio
import os
import sys
from datetime import datetime, timezone

from rattler import VirtualPackage, install, solve

PACKAGES = [
    "python=3.12.9",
    "cargo-deny=0.19.0",
    "docker-compose=5.5.1",
    "kubernetes-helm=4.2.0",
    "mdbook=0.5.2",
    "opentofu=1.11.5",
    "redis-server=7.2.11",
    "syft=1.44.0",
]


async def main(day: str, directory: str) -> None:
    packages = await solve(
        ["conda-forge"],
        PACKAGES,
        virtual_packages=VirtualPackage.detect(),
        exclude_newer=datetime.fromisoformat(day).replace(tzinfo=timezone.utc),
    )
    await install(packages, directory, show_progress=False)


asyncio.run(main(*sys.argv[1:]))
# Threads of rattler outlive the interpreter's shutdown, which then ends in a segmentation fault.
os._exit(0)
