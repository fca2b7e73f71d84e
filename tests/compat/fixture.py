"""Unpacks the files that a release stored."""

import json
import re
import tarfile
import time
from collections import defaultdict
from pathlib import Path

from harness import Api, Json, Sandbox
from receiver import Received

RELEASES = Path(__file__).parent / "releases"
ADMIN = "takt.admin.v1."
DAY_SECONDS = 86_400


class Fixture:
    """The unpacked files of one scenario of one release."""

    def __init__(self, box: Sandbox, release: str, scenario: str) -> None:
        with tarfile.open(RELEASES / release / f"{scenario}.tar.xz") as archive:
            archive.extractall(box.directory, filter="data")
        described = json.loads((box.directory / "fixture.json").read_text())
        self.box, self.api = box, Api(release)
        self.scenario = scenario
        self.config: Json = described["config"]
        self.spans: dict[str, int] = described["spans"]
        self.written_at: int = described["written_at"]
        self.packed_at: int = described["packed_at"]
        self.received: Received = defaultdict(list)
        self.move_expiring_records_to_today()

    def move_expiring_records_to_today(self) -> None:
        """Takt always discards old counts of decisions, rejections, alert state and problem reports."""
        now = int(time.time())
        today = str(now - now % DAY_SECONDS)
        for file in list(self.box.directory.glob("**/@decision-counts/*/*")):
            day, _, sampler = file.name.partition("-")
            counts = file.read_text().replace(f'"start":{day}', f'"start":{today}')
            file.unlink()
            file.with_name(f"{today}-{sampler}").write_text(counts)
        for file in self.box.directory.glob("data/journal/refused.txt"):
            file.write_text(re.sub(r"^\d+", str(now), file.read_text(), flags=re.MULTILINE))
        for file in self.box.directory.glob("data/journal/ruler.json"):
            state = re.sub(r'"current_at":\d+', f'"current_at":{now * 10**9}', file.read_text())
            file.write_text(re.sub(r'"expires_at":\d+', f'"expires_at":{(now + DAY_SECONDS) * 10**9}', state))
        for file in self.box.directory.glob("**/@problems/*"):
            file.touch()

    def admin(self, method: str, **fields: object) -> Json:
        return self.api.call(ADMIN + method, fields, self.box.admin_token())
