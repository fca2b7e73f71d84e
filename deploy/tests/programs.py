"""What the tests of monitoring and of the release share: where things are, and how a program is run and waited for."""

import contextlib
import os
import subprocess
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TAKT = Path(os.environ["TAKT"]).resolve()
TOOLS = Path(os.environ["TOOLS"]).resolve()
# Seconds; only a failure takes that long.
PATIENCE = 1200
TRACE = "5b8efff798038103d269b633813fc60c"


def run(*command, **options) -> str:
    """Standard output. If the program fails, so does the test, with all that was printed."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False, **options)
    if done.returncode:
        raise AssertionError(f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def eventually(attempt, server: subprocess.Popen):
    """What `attempt` returns once it does not fail. Gives up when the server has ended."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return attempt()
        except AssertionError:
            if server.poll() is not None or time.monotonic() > deadline:
                raise
            time.sleep(0.2)


@contextlib.contextmanager
def started(*command, log: Path):
    """A server, stopped afterwards. What it has printed goes with a failure."""
    with log.open("w") as file, subprocess.Popen(command, stdout=file, stderr=file, stdin=subprocess.DEVNULL) as server:
        try:
            yield server
        except Exception as failure:
            failure.add_note(log.read_text())
            raise
        finally:
            server.terminate()


def own_address() -> str:
    """An address of loopback that no other process has, so that all ports of it are free."""
    pid = os.getpid()
    return f"127.{128 + (pid >> 16)}.{pid >> 8 & 255}.{pid & 255}"


def curl(url: str, *options: str, through=()) -> str:
    """The body of a successful answer; `through` is a command that puts curl in another network."""
    return run(*through, "curl", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", *options, url)


def request_with_a_span() -> str:
    """One span of `TRACE`, named `checkout`."""
    now = time.time_ns()
    span = f'"traceId": "{TRACE}", "spanId": "eee19b7ec3c1b174", "name": "checkout", "kind": 2'
    times = f'"startTimeUnixNano": "{now - 10**6}", "endTimeUnixNano": "{now}"'
    return '{"resourceSpans": [{"scopeSpans": [{"spans": [{' + span + ", " + times + "}]}]}]}"


def send_span(address: str, through=()) -> None:
    curl(f"http://{address}:4318/v1/traces", "--json", request_with_a_span(), through=through)
