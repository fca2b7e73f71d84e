"""`takt serve` of a page under test: it returns when the server is ready, as if that ran in another terminal."""

import argparse
import os
import re
import sys
from pathlib import Path

import yaml

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "site"))
import server

if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--config", type=Path)
    file = parser.parse_args().config
    host = os.environ.get("PAGE_HOST", f"{os.environ['NET']}.1")
    # Whatever a file says, also one that a command has made, the server keeps to the address and the directory of the page.
    config = yaml.safe_load(re.sub(r"\b(0\.0\.0\.0|127\.0\.0\.1):", f"{host}:", file.read_text())) if file else {}
    config["data_dir"] = "takt-data"
    process = server.start(os.environ["PAGE_TAKT"], Path.cwd(), host, config)
    Path(".server.pid").write_text(str(process.pid))
