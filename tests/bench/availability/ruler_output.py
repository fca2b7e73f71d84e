"""Receives the ruler's alerts and recorded series, in place of Alertmanager and Prometheus."""

import json
import time
from collections import defaultdict
from dataclasses import dataclass
from itertools import pairwise

from loopback import Request
from ports import free_port
from slow_s3 import Reply
from takt import HOST, Settings


@dataclass(frozen=True)
class Notification:
    received: float
    alert: str
    is_firing: bool
    summary: str


class RulerOutput:
    def __init__(self) -> None:
        self.port = free_port()
        self.notifications: defaultdict[str, list[Notification]] = defaultdict(list)
        self.result_times: defaultdict[str, list[float]] = defaultdict(list)

    def takt_settings(self) -> Settings:
        return {
            "ruler.enabled": True,
            "ruler.webhooks.benchmark.url": f"http://{HOST}:{self.port}/alert",
            "ruler.remote_write_url": f"http://{HOST}:{self.port}/record",
        }

    async def handle(self, request: Request) -> Reply:
        tenant = request.headers["x-scope-orgid"]
        if request.target == "/record":
            self.result_times[tenant].append(time.time())
            return Reply(200)

        for alert in json.loads(request.body)["alerts"]:
            notification = Notification(
                received=time.time(),
                alert=alert["labels"]["alertname"],
                is_firing=alert["status"] == "firing",
                summary=alert.get("annotations", {}).get("summary", ""),
            )
            self.notifications[tenant].append(notification)
        return Reply(200)

    def longest_gap(self, tenant: str, since: float) -> float:
        """Returns the longest time without a result of the tenant's recording rules."""
        times = [since, *(received for received in self.result_times[tenant] if received >= since), time.time()]
        return max(later - earlier for earlier, later in pairwise(times))
