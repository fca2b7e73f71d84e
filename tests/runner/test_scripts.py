"""Runs .ci/run and tests/services/run with stubs in place of the checks and the servers.

A script's children share its output, so a test times out if the script leaves one running.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

MAKEFILE = """
build-tests ci-tools test-console-small test-smoke:
\t@true
verify:
\t@$(VERIFY)
test:
\t@test -z '$(TESTS)'
"""

SERVER = f"""#!{sys.executable}
import signal, socket, sys
host, port = sys.argv[sys.argv.index("--port") + 1].split(":")
listener = socket.create_server((host, int(port)))
signal.pause()
"""


class ScriptTest(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write_program(self, name: str, text: str) -> None:
        file = self.home / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755)

    def run_script(self, *command: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
        env = {"PATH": os.environ["PATH"], "HOME": str(self.home), "PYTHONDONTWRITEBYTECODE": "1"} | variables
        return subprocess.run(command, env=env, capture_output=True, text=True, check=False, timeout=120)


class CI(ScriptTest):
    def run_ci(self, **variables: str) -> subprocess.CompletedProcess[str]:
        for name in (".ci/run", "tests/runner/stages.py"):
            self.write_program(f"project/{name}", (ROOT / name).read_text())
        self.write_program("project/.ci/mirror", '#!/bin/sh\ncp -R "$1" "$2"\n')
        self.write_program("project/tests/services/install", "#!/bin/sh\n")
        (self.home / "project/Makefile").write_text(MAKEFILE)
        return self.run_script(self.home / "project/.ci/run", **variables)

    def test_the_output_ends_with_the_failed_commands_even_if_make_is_told_to_ignore_errors(self) -> None:
        done = self.run_ci(VERIFY="false", MAKEFLAGS="i")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, r"These commands failed:\n  make verify\nCI failed after .*\n$")

    def test_the_environment_cannot_select_tests(self) -> None:
        done = self.run_ci(TESTS="one")
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_process_in_another_group_is_stopped(self) -> None:
        done = self.run_ci(VERIFY="bash -c 'set -m; sleep 600 &'")
        self.assertRegex(done.stdout, r"CI passed after .*\n$")


class Services(ScriptTest):
    def setUp(self) -> None:
        super().setUp()
        self.write_program("tools/bin/versitygw", SERVER)

    def run_services(self, *command: str, servers: str = "versitygw") -> subprocess.CompletedProcess[str]:
        script = ROOT / "tests/services/run"
        return self.run_script(sys.executable, script, self.home / "tools", *command, SERVERS=servers)

    def test_a_server_may_be_named_twice(self) -> None:
        done = self.run_services("sh", "-c", "exit 7", servers="versitygw versitygw")
        self.assertEqual(done.returncode, 7, done.stderr)

    def test_a_signal_stops_the_children_of_the_command(self) -> None:
        done = self.run_services("sh", "-c", "sleep 600 & kill -TERM $PPID; wait")
        self.assertEqual(done.returncode, 143, done.stderr)

    def test_a_missing_command_is_reported_in_one_line(self) -> None:
        done = self.run_services("no-such-command")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, r"^.*'no-such-command'\n$")

    def test_a_missing_server_is_reported_in_one_line(self) -> None:
        shutil.rmtree(self.home / "tools")
        done = self.run_services("true")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, r"^.*bin/versitygw.*\n$")
