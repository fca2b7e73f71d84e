"""Unpacks the files that a release stored."""

import json
import re
import tarfile
import time
from collections import defaultdict
from functools import cached_property
from pathlib import Path

from harness import Api, Json, Sandbox
from receiver import Received

RELEASES = Path(__file__).parent / "releases"
ADMIN = "takt.admin.v1."
DAY_SECONDS = 86_400
# From this feature level on, rules are resources. Before it, they are these two overrides.
RULE_RESOURCES_LEVEL = 9
RULE_FIELDS = {
    "rules.groups": ("RuleGroupService/ListRuleGroups", "groups"),
    "ingestion.attribute_rules": ("AttributeRuleService/ListAttributeRules", "rules"),
}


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

    @cached_property
    def current_api(self) -> Api:
        return Api(None)

    def current_admin(self, method: str, **fields: object) -> Json:
        """Calls a method that the release may lack."""
        return self.current_api.call(ADMIN + method, fields, self.box.admin_token())

    def overrides_with_rules(self, tenant: str) -> Json:
        """Returns a tenant's overrides, with its rules among them as release 0.3.0 shows them."""
        scope = {"tenant": tenant}
        overrides: Json = self.admin("OverridesService/GetOverrides", scope=scope)["overrides"]
        if self.current_admin("ClusterService/GetCluster")["cluster"].get("level", 0) < RULE_RESOURCES_LEVEL:
            return overrides

        for name, (method, field) in RULE_FIELDS.items():
            if rules := self.current_admin(method, scope=scope).get(field):
                overrides.setdefault("fields", {})[name] = f"[{','.join(rule['definition'] for rule in rules)}]"
        return overrides
