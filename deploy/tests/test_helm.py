"""The chart, as far as it can be judged without running anything."""

import functools
import json
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import kubernetes_validate
import yaml
from chart import CHART, TAKT, Release, helm, make_secrets

ROOT = CHART.parents[2]
EXAMPLES = [None, *(it.name.removesuffix("-values.yaml") for it in sorted((CHART / "ci").iterdir()))]
# Kubernetes has no schemas of these.
OF_OPERATORS = {"Certificate", "Issuer", "PodMonitor"}
AUTOSCALING = {"minReplicas": 2, "maxReplicas": 4, "cpuPercent": 70}
# An example, values over it, and what the refusal must say.
REFUSED = [
    (None, {"deployment": "many"}, "'single', 'cluster', 'roles'"),
    (None, {"replicas": 3}, "'replicas' not allowed"),
    (None, {"single": {"disk": "50"}}, "/single/disk"),
    (None, {"single": {"disk": None}}, "missing property 'disk'"),
    (None, {"rollout": {"drainSeconds": 0}}, "/rollout/drainSeconds"),
    (None, {"config": {"server": {"drain_budget": "5m"}}}, "`config.server.drain_budget` is set by the chart"),
    (None, {"config": {"server": {"tls": {"client_auth": "required"}}}}, "health probes would be rejected"),
    (None, {"config": {"server": {"http_listen_address": "[::]:3200"}}}, "`ipFamilies`"),
    (None, {"ipFamilies": []}, "/ipFamilies"),
    (None, {"ipFamilies": ["ipv6"]}, "'IPv4', 'IPv6'"),
    (None, {"ipFamilies": ["IPv6", "IPv6"]}, "/ipFamilies"),
    ("everything", {"ipFamilies": ["IPv4", "IPv6"]}, 'write "[::]:9411"'),
    (None, {"fullnameOverride": "t" * 46}, "set a shorter `fullnameOverride`"),
    (None, {"podMonitor": {"enabled": True}}, "`podMonitor.tokenSecret` is missing"),
    (None, {"podMonitor": {"labels": {"helm.sh/chart": "x"}}}, "remove it from `podMonitor.labels`"),
    (None, {"services": {"otlp": {"extraPorts": [{"name": "http", "port": 9411}]}}}, "the port `http` twice"),
    (None, {"services": {"otlp": {"extraPorts": [{"name": "zipkin", "port": 4318}]}}}, "the port `4318/TCP` twice"),
    (None, {"services": {"otlp": {"extraPorts": [{"name": "9411", "port": 9411}]}}}, "/extraPorts/0/name"),
    ("cluster", {"auth": {"adminTokenSecret": ""}}, "`auth.adminTokenSecret` is missing"),
    ("cluster", {"tls": {"voterSecret": ""}}, "need certificates"),
    ("cluster", {"tls": {"certManager": {"enabled": True}}}, "cannot be combined with `tls.voterSecret`"),
    ("cluster", {"config": {"storage": {"backend": "local"}}}, "needs a bucket"),
    ("cluster", {"config": {"storage": {"s3": {"secret_key": "x"}}}}, "`config.storage.s3.secret_key` is a secret"),
    (None, {"config": {"any": {"secret_key": "${KEY:-x}"}}}, "`config.any.secret_key` is a secret"),
    (None, {"config": {"any": {"client_secret": "x"}}}, "`config.any.client_secret` is a secret"),
    (None, {"config": {"any": {"sasl_oauthbearer_client_secret": "x"}}}, "client_secret` is a secret"),
    (None, {"config": {"any": [{"headers": {"Authorization": "x"}}]}}, "`config.any.0.headers.Authorization` is a secret"),
    ("cluster", {"config": {"ingest": {"kafka": {"address": "kafka:9092"}}}}, "set both or neither"),
    ("cluster", {"cluster": {"autoscaling": AUTOSCALING}}, "must be 3 or more"),
    ("cluster", {"cluster": {"autoscaling": AUTOSCALING | {"minReplicas": 5}}}, "greater than its `maxReplicas`"),
    (
        "cluster",
        {"cluster": {"autoscaling": AUTOSCALING | {"minReplicas": 3}, "config": {"cluster": {"ack": "disk"}}}},
        "a pod that the autoscaler removes",
    ),
    ("roles", {"config": {"ingest": {"kafka": {"address": ""}}}}, "set both or neither"),
    ("roles", {"tls": {"nodeSecret": ""}}, "`tls.nodeSecret` is missing"),
    ("roles", {"roles": {"canary": {"replicas": 1}}}, "needs `config.canary.tenant`"),
    ("roles", {"roles": {"ingester": {"replicas": 1}}}, "'ingester' not allowed"),
    ("roles", {"roles": {"control-plane": {"replicas": 2}}}, "one of 1, 3"),
    ("roles", {"roles": {"live-store": {"autoscaling": AUTOSCALING}}}, "'autoscaling' not allowed"),
    ("roles", {"roles": {"querier": {"autoscaling": AUTOSCALING | {"lagSeconds": 9}}}}, "'lagSeconds' not allowed"),
    ("everything", {"pod": {"resources": {"requests": {"cpu": None}}}}, "needs `pod.resources.requests.cpu`"),
]

release = functools.cache(Release)


def config(pod):
    name = pod.name.rpartition("-")[0]
    return yaml.safe_load(pod.release.all("ConfigMap")[name]["data"]["takt.yaml"])


def every_pod():
    return [pod for example in EXAMPLES for pod in release(example).every_pod()]


class Values(unittest.TestCase):
    def test_every_example_passes_lint(self):
        for example in EXAMPLES:
            done = helm("lint", "--strict", example=example)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_bad_values_are_refused_by_name(self):
        for example, values, words in REFUSED:
            with self.subTest(values):
                done = helm("template", "takt", example=example, values=values)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(words, done.stderr)

    def test_the_ruler_can_be_enabled_for_all_processes(self):
        for example in "cluster", "roles":
            done = helm("template", "takt", example=example, values={"config": {"ruler": {"enabled": True}}})
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_a_release_whose_name_no_service_may_have_needs_another(self):
        for name in "1st", "eu.west":
            self.assertIn("set `fullnameOverride`", helm("template", name).stderr)
            self.assertEqual(helm("template", name, values={"fullnameOverride": "takt"}).returncode, 0)

    def test_every_secret_of_the_configuration_is_known_as_one(self):
        secrets = re.findall(
            r"^\| `(\w+)` \|[^|]*\| secret \|", (ROOT / "docs/configuration.md").read_text(), re.MULTILINE
        )
        pattern = re.search(r'regexMatch "(.*?)"', (CHART / "templates/refusals.yaml").read_text())[1]
        self.assertIn("secret_key", secrets)
        self.assertEqual([it for it in secrets if not re.search(pattern, it)], [])


class Objects(unittest.TestCase):
    def test_they_fit_the_schemas_of_the_oldest_and_the_newest_kubernetes(self):
        objects = {json.dumps(it): it for example in EXAMPLES for it in release(example).objects}
        oldest = re.search(r">=(\d+\.\d+)", (CHART / "Chart.yaml").read_text())[1]
        for it in objects.values():
            if it["kind"] not in OF_OPERATORS:
                for version in (oldest, kubernetes_validate.utils.latest_version()):
                    kubernetes_validate.validate(it, version, strict=True)

    def test_takt_accepts_every_configuration_with_the_environment_and_target_of_its_pod(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        secrets = make_secrets(root / "secrets", "DNS:*.takt-nodes.tracing.svc")
        secrets |= {f"takt-{it}": secrets["takt-voter"] for it in ("voter-tls", "node-tls", "api")}
        secrets |= {
            "takt-bucket": {"S3_ACCESS_KEY": "id", "S3_SECRET_KEY": "key"},
            "takt-kafka": {"password": "word"},
            "takt-canary": {"CANARY_TOKEN": secrets["takt-admin"]["token"]},
        }
        pods = every_pod() + Release("cluster", {"auth": {"required": False}}).every_pod()
        pods += Release("cluster", {"ipFamilies": ["IPv6"]}).every_pod()
        for number, pod in enumerate(it for it in pods if it.name.endswith("-0")):
            with self.subTest(pod.name):
                serve, *arguments = pod.mount(root / str(number), root, secrets)
                self.assertEqual(serve, "serve")
                command, environment = [TAKT, "check-config", *arguments], pod.environment(secrets)
                done = subprocess.run(command, env=environment, text=True, capture_output=True, check=False)
                self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_without_authentication_grafana_may_use_the_short_name_of_a_service(self):
        services = ["takt-query.tracing", "takt-admin.tracing"]
        for example, own in (None, []), ("roles", ["takt.example.com"]):
            values = {"auth": {"required": False}, "config": {"server": {"allowed_hosts": own}} if own else {}}
            for pod in Release(example, values).every_pod():
                self.assertEqual(config(pod)["server"]["allowed_hosts"], own + services)

    def test_pods_are_restricted(self):
        for pod in every_pod():
            self.assertIs(pod.spec["securityContext"]["runAsNonRoot"], True)
            self.assertEqual(pod.spec["securityContext"]["seccompProfile"], {"type": "RuntimeDefault"})
            self.assertIs(pod.spec["automountServiceAccountToken"], False)
            self.assertEqual(
                pod.container["securityContext"],
                {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True, "capabilities": {"drop": ["ALL"]}},
            )

    def test_a_pod_is_not_killed_while_it_drains(self):
        for pod in every_pod() + Release(None, {"rollout": {"drainSeconds": 600}}).every_pod():
            drain = int(config(pod)["server"]["drain_budget"].removesuffix("s"))
            delay = pod.container["lifecycle"]["preStop"]["sleep"]["seconds"]
            self.assertGreater(pod.spec["terminationGracePeriodSeconds"], delay + drain)

    def test_every_service_has_pods_that_listen_on_its_ports(self):
        for example in EXAMPLES:
            for name in ("takt-otlp", "takt-query", "takt-admin"):
                service = release(example).all("Service")[name]["spec"]
                pods = [it for it in release(example).every_pod() if it.has(service["selector"])]
                self.assertTrue(pods, name)
                for pod in pods:
                    self.assertLessEqual({it["port"] for it in service["ports"]}, set(pod.ports.values()))

    def test_pods_and_services_use_the_given_ip_families(self):
        for given, families, host, policy in [
            (None, ["IPv4"], "0.0.0.0", "SingleStack"),
            (["IPv4"], ["IPv4"], "0.0.0.0", "SingleStack"),
            (["IPv6"], ["IPv6"], "[::]", "SingleStack"),
            (["IPv4", "IPv6"], ["IPv4", "IPv6"], "[::]", "RequireDualStack"),
            (["IPv6", "IPv4"], ["IPv6", "IPv4"], "[::]", "RequireDualStack"),
        ]:
            with self.subTest(given):
                rendered = Release("cluster", {"ipFamilies": given})
                pod = rendered.every_pod()[0]
                server, control, receivers = (config(pod)[it] for it in ("server", "control", "receivers"))
                addresses = {server["http_listen_address"], server["grpc_listen_address"], control["listen_address"]}
                addresses |= {it["endpoint"] for it in receivers["otlp"].values()}
                self.assertEqual(addresses, {f"{host}:{port}" for port in pod.ports.values()})
                self.assertEqual(control["advertise_address"], "${POD_NAME}.takt-nodes.tracing.svc:9096")
                services = {name: it["spec"] for name, it in rendered.all("Service").items()}
                self.assertEqual(
                    {name: (it["ipFamilies"], it["ipFamilyPolicy"]) for name, it in services.items()},
                    dict.fromkeys(("takt-otlp", "takt-query", "takt-admin"), (families, policy))
                    | {"takt-nodes": (families[:1], "SingleStack")},
                )

    def test_every_pod_of_many_has_one_budget_and_the_zones_share_theirs(self):
        for example in ("cluster", "roles", "everything"):
            budgets = release(example).all("PodDisruptionBudget")
            for pod in release(example).every_pod():
                own = [name for name, it in budgets.items() if pod.has(it["spec"]["selector"]["matchLabels"])]
                self.assertEqual(own, [re.sub(r"(-[ab])?-\d+$", "", pod.name)])

    def test_the_port_for_nodes_is_open_to_the_release_alone(self):
        closed = Release("cluster", {"networkPolicy": {"senders": [], "readers": []}})
        for it, ports in [(release("roles"), {3200, 9095, 4317, 4318}), (closed, set())]:
            policy = it.all("NetworkPolicy")["takt"]["spec"]
            own, *others = policy["ingress"]
            self.assertEqual(own, {"from": [{"podSelector": policy["podSelector"]}]})
            self.assertTrue(all(pod.has(policy["podSelector"]["matchLabels"]) for pod in it.every_pod()))
            self.assertEqual({port["port"] for rule in others for port in rule["ports"]}, ports)

    def test_certificates_fit_the_names_of_pods_and_only_the_control_plane_votes(self):
        everything = release("everything")
        certificates = {it["spec"]["secretName"]: it["spec"] for it in everything.all("Certificate").values()}
        for pod in everything.every_pod():
            (secret,) = (it["secret"]["secretName"] for it in pod.spec["volumes"] if it["name"] == "tls")
            certificate, control = certificates[secret], config(pod)["control"]
            self.assertEqual(control["advertise_address"].replace("${POD_NAME}", pod.name), f"{pod.host}:9096")
            self.assertEqual(certificate["dnsNames"], [pod.host.replace(pod.name, "*")])
            self.assertIn({"name": "TAKT_CONTROL_MEMBERS", "value": certificate["dnsNames"][0]}, pod.container["env"])
            self.assertIn(certificate["issuerRef"]["name"], everything.all("Issuer"))
            self.assertEqual(control["tls"]["voters"] == f"CN={certificate['commonName']}", "control-plane" in pod.name)

    def test_builders_scale_on_a_lag_that_takt_reports(self):
        everything = release("everything")
        _, lag = everything.all("HorizontalPodAutoscaler")["takt-block-builder"]["spec"]["metrics"]
        source = (ROOT / "data-plane/ingestion/placement/src/kafka/metrics.rs").read_text()
        self.assertIn(f'"{lag["pods"]["metric"]["name"]}"', source)
        self.assertNotIn("replicas", everything.all("StatefulSet")["takt-block-builder"]["spec"])

    def test_a_change_restarts_the_pods_that_it_is_for_unless_their_zone_is_paused(self):
        change = {"roles": {"live-store": {"config": {"ingest": {"trace_idle": "9s"}}}}}
        before, after = release("everything").all("StatefulSet"), Release("everything", change).all("StatefulSet")
        restarted = {
            name: it["spec"]["replicas"] - it["spec"]["updateStrategy"]["rollingUpdate"]["partition"]
            for name, it in after.items()
            if it["spec"]["template"] != before[name]["spec"]["template"]
        }
        self.assertEqual(restarted, {"takt-live-store-a": 4, "takt-live-store-b": 0})
