"""Runs make targets as timed stages, and ends with one summary.

The setup stages run first, then the serial ones, then the parallel ones. A failed setup stage ends
the run; other failures do not. No more stages run at the same time than the machine has cores.
A signal stops the running stages, which then count as failed.
"""

import argparse
import json
import os
import re
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

# Names a file that collects the stages of several commands. The summary then covers all of them.
HISTORY = "TAKT_STAGES"
SLOWEST = 10
# The closing lines of nextest, unittest, Vitest and Playwright.
TEST_COUNT = re.compile(
    r" *(?:Summary \[.*\] +(\d+)\S* tests? run|Ran (\d+) tests? |Tests .*\((\d+)\)|(\d+) passed \()"
)
# The lines in which nextest, unittest and Playwright report the duration of a test.
TEST_DURATIONS = [
    re.compile(r" *(?:PASS|SLOW) \[ *(?P<time>[\d.]+)(?P<unit>s)\] (?:\(.*\) )?(?P<name>.*)"),
    re.compile(r"(?P<time>\d+\.\d{3})(?P<unit>s) +\w+ \((?P<name>.*)\)"),
    re.compile(r" *✓ +\d+ (?P<name>.*) \((?P<time>[\d.]+)(?P<unit>s|m)\)"),
]
# The lines in which nextest, Vitest, the SDK scenario, unittest, Go, Node and Playwright name a
# failed test, and in which cargo names a crate with errors.
FAILED_TEST = re.compile(
    r"(FAIL|FAILED|TIMEOUT|SIG[A-Z]+) |(FAIL|ERROR): \w+ \(|--- FAIL: |✖ |\d+\) \[|error: could not (compile|document)"
)
ERROR = re.compile(r"thread .* panicked at |[\w.]*Error: ")
MAX_FAILURE_LINES = 4
MAX_LINE_LENGTH = 200
# Make's own messages, except those that say why it stopped.
MAKE_NOTICE = re.compile(r"make(\[\d+])?: (?!\*\*\*)")
RECIPE_FAILED = re.compile(r"make(\[\d+])?: \*\*\* .* Error \d+$")
# Follows a stage's output. The pipe itself stays open for as long as a leftover process has it.
END_OF_OUTPUT = "\0end of the stage\0\n"
# How long a stage may take to stop, before it is killed.
STOP_SECONDS = 15

OUTPUT = threading.Lock()
STOPPING = threading.Event()
# The process groups of the running stages.
RUNNING: set[int] = set()


@dataclass
class Stage:
    target: str
    passed: bool = False
    seconds: float = 0
    cpu_seconds: float = 0
    tests: int = 0
    durations: dict[str, float] = field(default_factory=dict)
    # The first error of each failed test.
    failures: dict[str, str] = field(default_factory=dict)
    last_lines: list[str] = field(default_factory=list)

    def read(self, line: str) -> None:
        """Takes test counts, durations and failures from one line of the stage's output."""
        text = line.strip()[:MAX_LINE_LENGTH]
        if FAILED_TEST.match(text):
            self.failures.setdefault(text, "")
        elif self.failures and ERROR.match(text):
            latest = next(reversed(self.failures))
            self.failures[latest] = self.failures[latest] or text
        is_redundant = self.last_lines and RECIPE_FAILED.match(text)
        if text and not is_redundant and not MAKE_NOTICE.match(text):
            self.last_lines = [*self.last_lines, text][-MAX_FAILURE_LINES:]
        if count := TEST_COUNT.match(line):
            self.tests += int(next(filter(None, count.groups())))
        for pattern in TEST_DURATIONS:
            if test := pattern.fullmatch(line):
                self.durations[test["name"]] = float(test["time"]) * (60 if test["unit"] == "m" else 1)

    def failure_report(self) -> list[str]:
        """Returns the first failed tests with their errors, or else the last lines of the output."""
        lines = [line for failure in list(self.failures.items())[:MAX_FAILURE_LINES] for line in failure if line]
        if len(self.failures) > MAX_FAILURE_LINES:
            lines.append(f"and {len(self.failures) - MAX_FAILURE_LINES} more")
        return lines or self.last_lines


def signal_groups(groups: set[int], number: int) -> None:
    for group in groups.copy():
        with suppress(ProcessLookupError):
            os.killpg(group, number)


def stop(_number: int, _frame: object) -> None:
    STOPPING.set()
    signal_groups(RUNNING, signal.SIGTERM)
    killer = threading.Timer(STOP_SECONDS, signal_groups, [RUNNING, signal.SIGKILL])
    killer.daemon = True
    killer.start()


def relay_output(stage: Stage, pipe: int) -> None:
    with open(pipe, errors="replace") as output:
        for line in output:
            if text := line.removesuffix(END_OF_OUTPUT):
                stage.read(re.sub(r"\x1b\[[\d;]*m", "", text.rstrip()))
                with OUTPUT:
                    print(f"[{stage.target}] {text.rstrip()}", flush=True)
            if line.endswith(END_OF_OUTPUT):
                return


def run_stage(target: str) -> Stage | None:
    """Runs one target, unless a signal has stopped the run."""
    if STOPPING.is_set():
        return None
    stage, start = Stage(target), time.monotonic()
    read_end, write_end = os.pipe()
    command = ["make", "--no-print-directory", target]
    make = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=write_end, stderr=write_end, process_group=0)
    relay = threading.Thread(target=relay_output, args=(stage, read_end))
    relay.start()

    RUNNING.add(make.pid)
    if STOPPING.is_set():
        signal_groups({make.pid}, signal.SIGTERM)
    _, status, usage = os.wait4(make.pid, 0)
    make.returncode = os.waitstatus_to_exitcode(status)
    RUNNING.remove(make.pid)

    signal_groups({make.pid}, signal.SIGTERM)
    # Node may have left the pipe in non-blocking mode.
    os.set_blocking(write_end, True)
    os.write(write_end, END_OF_OUTPUT.encode())
    os.close(write_end)
    relay.join()

    if STOPPING.is_set():
        stage.last_lines.append("The stage was still running when the run was stopped.")
    stage.passed = make.returncode == 0 and not STOPPING.is_set()
    stage.seconds, stage.cpu_seconds = time.monotonic() - start, usage.ru_utime + usage.ru_stime
    return stage


def run_in_parallel(targets: list[str]) -> list[Stage]:
    cores = len(os.sched_getaffinity(0))
    with ThreadPoolExecutor(cores) as pool:
        return list(filter(None, pool.map(run_stage, targets)))


def run_stages(setup: list[str], serial: list[str], parallel: list[str]) -> list[Stage]:
    stages = run_in_parallel(setup)
    if not all(stage.passed for stage in stages):
        return stages

    stages += filter(None, map(run_stage, serial))
    return stages + run_in_parallel(parallel)


def with_history(stages: list[Stage]) -> list[Stage]:
    if HISTORY not in os.environ:
        return stages
    file = Path(os.environ[HISTORY])
    with file.open("a") as history:
        history.writelines(json.dumps(asdict(stage)) + "\n" for stage in stages)
    return [Stage(**json.loads(line)) for line in file.read_text().splitlines()]


def clock(seconds: float) -> str:
    return "{}:{:02}".format(*divmod(round(seconds), 60))


def summary(stages: list[Stage]) -> str:
    durations = sorted(((seconds, name) for it in stages for name, seconds in it.durations.items()), reverse=True)
    lines = ["", "Slowest tests"] if durations else []
    lines += [f"{clock(seconds):>7}  {name}" for seconds, name in durations[:SLOWEST]]
    lines += ["", f"{'Stage':<22}{'Result':<8}{'Tests':>6}{'Time':>8}{'CPU':>8}"]
    for stage in stages:
        times = f"{clock(stage.seconds):>8}{clock(stage.cpu_seconds):>8}"
        lines.append(f"{stage.target:<22}{'passed' if stage.passed else 'FAILED':<8}{stage.tests or '':>6}{times}")
    return "\n".join(lines)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    for flag, description in [
        ("--setup", "builds and installations that the other stages need"),
        ("--serial", "stages that use every core, and therefore run alone"),
        ("--parallel", "stages that use about one core each; name the longest first"),
    ]:
        parser.add_argument(flag, action="extend", nargs="+", default=[], metavar="TARGET", help=description)
    parser.add_argument("--note", help="a line to print after the summary")
    args = parser.parse_args()
    if not (args.setup or args.serial or args.parallel):
        parser.error("name at least one stage")

    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM):
        # A signal that the caller ignores, as nohup does, stays ignored.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, stop)

    start = time.monotonic()
    stages = with_history(run_stages(args.setup, args.serial, args.parallel))

    print(summary(stages))
    failed = [stage.target for stage in stages if not stage.passed]
    result = "Stopped" if STOPPING.is_set() else "Failed" if failed else "Passed"
    print(f"\n{result}. This command took {clock(time.monotonic() - start)}.")
    if failed:
        print(f"To repeat the failed stages, run: make --keep-going {' '.join(failed)}")
    if args.note:
        print(args.note)
    # These lines come last, because a CI service may keep only the end of the log.
    for stage in stages:
        if not stage.passed:
            print(f"\n{stage.target} failed:", *stage.failure_report(), sep="\n  ")
    if STOPPING.is_set():
        return 130
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
