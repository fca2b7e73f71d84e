"""`make upgrade-test`: the compose files of many processes. See compose.py."""

import compose


class Compose(compose.Started):
    def test_a_cluster_gives_a_span_back(self):
        self.assert_a_span_comes_back("cluster.yaml")

    def test_roles_over_kafka_give_a_span_back(self):
        self.assert_a_span_comes_back("roles.yaml")
