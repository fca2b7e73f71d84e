"""See compose.py. `make upgrade-test` starts the files of many processes."""

import itertools
import os
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

import compose
import yaml
from compose import COMPOSE, processes, services, sources

FILES = ["compose.yaml", "cluster.yaml", "roles.yaml"]


class Compose(compose.Started):
    def test_one_machine_gives_a_span_back(self):
        self.assert_a_span_comes_back("compose.yaml")

    def test_takt_accepts_every_configuration_with_the_environment_and_target_of_its_container(self):
        self.assertEqual([len(processes(file)) for file in FILES], [1, 3, 9])
        for file, auth in itertools.product(FILES, ["off", "required"]):
            for name, service in processes(file, auth).items():
                with self.subTest(file=file, auth=auth, service=name):
                    serve, *arguments = (sources(service).get(it, it) for it in service["command"])
                    self.assertEqual(serve, "serve")
                    command, environment = (
                        [os.environ["TAKT"], "check-config", *arguments],
                        service.get("environment", {}),
                    )
                    done = subprocess.run(command, env=environment, text=True, capture_output=True, check=False)
                    self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_nothing_starts_without_a_choice_of_authentication(self) -> None:
        for file in FILES:
            with self.assertRaises(subprocess.CalledProcessError):
                services(file, auth="")

    def test_required_authentication_admits_no_anonymous_caller(self) -> None:
        for service in (it for file in FILES for it in processes(file, "required").values()):
            command = [os.environ["TAKT"], "print-config", "--config", sources(service)["/etc/takt/takt.yaml"]]
            config = yaml.safe_load(subprocess.check_output(command, env=service["environment"]))
            self.assertEqual((config["auth"], config["control"]["auth"]["anonymous"]), ("required", "none"))

    def test_every_process_has_a_volume_of_its_own_and_one_of_many_a_name_that_stays(self):
        for file in FILES:
            volumes = {sources(it)["/var/lib/takt"] for it in processes(file).values()}
            self.assertEqual(len(volumes), len(processes(file)))
        for name, service in (processes("cluster.yaml") | processes("roles.yaml")).items():
            self.assertEqual(service["hostname"], name)

    def test_what_is_mounted_is_there_and_what_is_published_is_on_loopback(self):
        for service in (it for file in FILES for it in services(file).values()):
            for volume in service["volumes"]:
                self.assertTrue(volume["type"] == "volume" or Path(volume["source"]).exists(), volume)
            for port in service.get("ports", []):
                self.assertEqual(port.get("host_ip"), "127.0.0.1")

    def test_the_host_of_the_data_source_is_a_service_that_needs_no_allowed_hosts(self):
        (source,) = yaml.safe_load((COMPOSE / "config/datasource.yaml").read_text())["datasources"]
        host = urlsplit(source["url"]).hostname
        self.assertNotIn(".", host)
        for file in FILES:
            networks = [it.get("networks", {}).get("default") or {} for it in services(file).values()]
            aliases = [alias for it in networks for alias in it.get("aliases", [])]
            self.assertIn(host, [*services(file), *aliases])

    def test_the_data_source_is_that_of_deploy_grafana_but_for_its_address_and_token(self):
        (own,), (shared,) = (
            yaml.safe_load((COMPOSE / it).read_text())["datasources"][:1]
            for it in ("config/datasource.yaml", "../grafana/provisioning/datasources/takt.yaml")
        )
        shared["secureJsonData"]["basicAuthPassword"] = "$TAKT_GRAFANA_TOKEN"
        token = {"basicAuth": "$TAKT_GRAFANA_SENDS_TOKEN", "basicAuthUser": "single-tenant"}
        self.assertEqual(own, shared | token | {"url": "http://takt:3200"})
