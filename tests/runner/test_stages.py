"""Runs stages.py on a small Makefile."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from stages import HISTORY, Stage

MAKEFILE = """
good later:
\t@echo 'Ran 3 tests in 0.1s'
bad:
\t@exit 1
failing-test:
\t@echo 'FAIL: test_sum (Math.test_sum)'; echo 'AssertionError: 1 != 2'; seq 10; exit 1
failing-tool:
\t@seq 10; exit 1
exclusive-%:
\t@mkdir running && python3 -c pass && rmdir running
leaves-child:
\t@sleep 600 & printf unfinished; exit 1
stops-the-run:
\t@kill -TERM $$(ps -o ppid= $$PPID); sleep 600
ping:
\t@echo ping > pipe
pong:
\t@cat pipe
"""


class Stages(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.directory / "Makefile").write_text(MAKEFILE)

    def run_stages(self, *arguments: str, cores: int = 1) -> subprocess.CompletedProcess[str]:
        env = {"PATH": os.environ["PATH"], HISTORY: str(self.directory / "history")}
        # Reports a number of cores that does not depend on this machine.
        program = f"import os, stages; os.sched_getaffinity = lambda _: range({cores}); exit(stages.main())"
        env["PYTHONPATH"] = str(Path(__file__).parent)
        command = [sys.executable, "-c", program, *arguments]
        return subprocess.run(
            command, cwd=self.directory, env=env, capture_output=True, text=True, check=False, timeout=120
        )

    def test_a_failed_setup_stage_ends_the_run(self) -> None:
        done = self.run_stages("--setup", "bad", "good", "--serial", "later")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, r"bad +FAILED .*\ngood +passed +3 ")
        self.assertNotIn("later", done.stdout)

    def test_another_failed_stage_fails_the_run_but_does_not_end_it(self) -> None:
        done = self.run_stages("--serial", "bad", "good", "--parallel", "later")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, r"bad +FAILED .*\ngood +passed .*\nlater +passed ")

    def test_a_leftover_process_does_not_keep_its_stage_running(self) -> None:
        done = self.run_stages("--serial", "leaves-child", "good")
        self.assertRegex(done.stdout, r"leaves-child +FAILED .*\ngood +passed ")
        self.assertIn("[leaves-child] unfinished", done.stdout)

    def test_a_signal_fails_the_running_stage_and_ends_the_run(self) -> None:
        done = self.run_stages("--serial", "good", "stops-the-run", "later")
        self.assertEqual(done.returncode, 130)
        self.assertRegex(done.stdout, r"good +passed .*\nstops-the-run +FAILED .*\n\nStopped. ")

    def test_an_unknown_stage_fails_with_the_reason(self) -> None:
        done = self.run_stages("--serial", "unknown")
        self.assertIn("unknown failed:\n  make: *** No rule to make target", done.stdout)

    def test_a_run_needs_a_stage(self) -> None:
        self.assertEqual(self.run_stages().returncode, 2)

    def test_a_repeated_option_adds_stages(self) -> None:
        done = self.run_stages("--serial", "bad", "--serial", "good")
        self.assertRegex(done.stdout, r"bad +FAILED .*\ngood +passed ")

    def test_serial_stages_never_overlap(self) -> None:
        done = self.run_stages("--serial", "exclusive-a", "exclusive-b", cores=8)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_parallel_stages_do_not_overlap_on_one_core(self) -> None:
        done = self.run_stages("--parallel", "exclusive-a", "exclusive-b", cores=1)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_parallel_stages_overlap_on_two_cores(self) -> None:
        os.mkfifo(self.directory / "pipe")
        done = self.run_stages("--parallel", "ping", "pong", cores=2)
        self.assertIn("[pong] ping", done.stdout)

    def test_the_summary_includes_the_stages_of_earlier_commands(self) -> None:
        self.run_stages("--serial", "good")
        done = self.run_stages("--serial", "later", "--note", "Goodbye.")
        self.assertEqual(done.returncode, 0)
        self.assertRegex(done.stdout, r"good +passed .*\nlater +passed .*\n\nPassed. .*\nGoodbye.\n$")

    def test_the_output_ends_with_the_failed_tests_or_the_last_lines_of_each_failed_stage(self) -> None:
        done = self.run_stages("--serial", "failing-test", "good", "failing-tool")
        test = "failing-test failed:\n  FAIL: test_sum (Math.test_sum)\n  AssertionError: 1 != 2\n"
        tool = "failing-tool failed:\n  7\n  8\n  9\n  10\n"
        self.assertTrue(done.stdout.endswith(f"\n{test}\n{tool}"), done.stdout)

    def test_failures_are_read_from_each_test_runner(self) -> None:
        for line in [
            "        FAIL [   1.250s] (12/20) takt::end_to_end outage::restart",
            "ERROR: test_view (test_releases.Releases.test_view)",
            "FAILED  a token file is read again",
            "--- FAIL: TestWatch (0.01s)",
            "error: could not compile `takt` (bin) due to 1 previous error",
            "✖ a watch ends (3.1ms)",
            " FAIL  src/format.test.ts > bytes",
            "  1) [console] › tests/e2e/signin.e2e.ts:9:1 › signs in",  # noqa: RUF001
        ]:
            stage = Stage("test")
            stage.read("ConnectionError: logged by a test that passes")
            stage.read(line)
            self.assertEqual(stage.failure_report(), [line.strip()])

    def test_failures_beyond_the_limit_are_counted(self) -> None:
        stage = Stage("test")
        for number in range(6):
            stage.read(f"--- FAIL: Test{number}")
        self.assertEqual(stage.failure_report()[-2:], ["--- FAIL: Test3", "and 2 more"])

    def test_counts_and_durations_are_read_from_each_test_runner(self) -> None:
        stage = Stage("test")
        for line in [
            "        SLOW [  31.250s] (12/20) takt::end_to_end outage::restart",
            "     Summary [  40.100s] 20 tests run: 20 passed (1 slow), 3 skipped",
            "12.500s    test_view (test_releases.Releases.test_view)",
            "Ran 1 test in 12.501s",
            "      Tests  300 passed (300)",
            "  ✓   7 [console] signs in (1.5m)",
            "  4000 passed (2.0m)",
        ]:
            stage.read(line)
        self.assertEqual(stage.tests, 4321)
        expected = {"takt::end_to_end outage::restart": 31.25, "test_releases.Releases.test_view": 12.5}
        self.assertEqual(stage.durations, expected | {"[console] signs in": 90})
