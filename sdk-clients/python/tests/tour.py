"""Runs the README's examples as one module, and then calls each function that they show."""

import asyncio
import re
from pathlib import Path
from typing import Any

from takt.admin import Client

shown: dict[str, Any] = {}
exec("".join(re.findall(r"(?s)```python\n(.*?)```", (Path(__file__).parents[1] / "README.md").read_text())), shown)


async def main() -> None:
    async with Client() as client:
        await shown["create_and_suspend"](client)
        await shown["ensure"](client, "shop")
        await shown["add_rules"](client)
        await shown["what_if"](client)
        await shown["follow"](client)


asyncio.run(main())
