"""Installs Python and programs that take minutes to compile from conda-forge, as it was on a day: `python.py DAY DIRECTORY LIST...`."""

import asyncio
import os
import sys
from datetime import datetime, timezone
from pathlib import Path

from rattler import VirtualPackage, install, solve


async def main(day: str, directory: str, *lists: str) -> None:
    lines = [line for file in lists for line in Path(file).read_text().splitlines()]
    packages = await solve(
        ["conda-forge"],
        [line for line in lines if not line.startswith("#")],
        virtual_packages=VirtualPackage.detect(),
        exclude_newer=datetime.fromisoformat(day).replace(tzinfo=timezone.utc),
    )
    await install(packages, directory, show_progress=False)


asyncio.run(main(*sys.argv[1:]))
# Threads of rattler outlive the interpreter's shutdown, which then ends in a segmentation fault.
os._exit(0)
