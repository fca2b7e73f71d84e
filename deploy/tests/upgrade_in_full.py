"""`make upgrade-test`: the deployments of many processes as large as the chart makes them. See upgrade.py."""

import upgrade

# Short enough that blocks are written, indexed and merged during the upgrade.
COMPACTION, INGEST = {"cycle": "2s", "block_spans": 2000}, {"max_block_age": "2s", "trace_idle": "1s"}


class Upgrade(upgrade.Upgrade):
    def test_a_cluster_loses_nothing(self):
        config = {"storage": self.bucket(), "compaction": COMPACTION, "ingest": INGEST}
        self.there_and_back("cluster", {"config": config})

    def test_roles_over_kafka_lose_nothing(self):
        ingest = INGEST | {"kafka": {"address": self.broker()}}
        config = {"storage": self.bucket(), "compaction": COMPACTION, "ingest": ingest}
        one_zone_first = {"roles": {"live-store": {"zones": {"b": {"paused": True}}}}}
        self.there_and_back("roles", {"config": config}, steps=[one_zone_first, {}])

    def broker(self):
        """Starts one, and returns its address."""
        host = f"{self.kubelet.net}.3"
        settings = {
            "process.roles": "broker,controller",
            "node.id": 1,
            "log.dirs": self.kubelet.root / "kafka",
            "listeners": f"PLAINTEXT://{host}:29092,CONTROLLER://{host}:29093",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": f"1@{host}:29093",
            "offsets.topic.num.partitions": 1,
            "offsets.topic.replication.factor": 1,
        }
        self.kubelet.kafka(settings)
        return f"{host}:29092"
