"""Lists the commands, flags, configuration keys, routes, RPCs and metrics that a binary has."""

import importlib
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

import harness
from harness import Json, merge, request, status_on

# Stands for any name in a section whose keys the user chooses.
ANY_NAME = "example"
UNKNOWN_KEY = "no_such_key"
HTTP_PORTS = {"api": harness.HTTP, "otlp": harness.OTLP_HTTP, "zipkin": harness.ZIPKIN, "jaeger": harness.JAEGER}
GRPC_PORTS = {"api": harness.GRPC, "nodes": harness.NODES}


def output_of(binary: str, *arguments: str) -> str:
    """Returns both output streams, whether or not the command succeeds."""
    done = subprocess.run([binary, *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True, env={})
    return done.stdout + done.stderr


def names_in_help(text: str) -> set[str]:
    flags = re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)", text, re.MULTILINE)
    names = {name for pair in flags for name in pair} | set(re.findall(r"\[env: (\w+)", text))
    return names - {"", "-h", "--help"}


def command_line(binary: str) -> dict[str, list[str]]:
    """Returns the flags and environment variables that `--help` lists for each command."""
    found: dict[str, list[str]] = {}
    level = ["takt"]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        while level:
            texts = list(pool.map(lambda command: output_of(binary, *command.split()[1:], "--help"), level))
            commands, level = level, []
            for command, text in zip(commands, texts, strict=True):
                found[command] = sorted(names_in_help(text))
                listed = re.search(r"^Commands:\n((?: .*\n)+)", text, re.MULTILINE)
                subcommands = re.findall(r"^  (\S+)", listed[1], re.MULTILINE) if listed else []
                level += [f"{command} {name}" for name in subcommands if name != "help"]
    return found


def man_pages(binary: str) -> dict[str, set[str]]:
    """Returns the flags of each command. One process writes the pages of all commands."""
    found = {}
    with tempfile.TemporaryDirectory() as directory:
        output_of(binary, "man", directory)
        for page in Path(directory).iterdir():
            text = page.read_text().replace("\\-", "-")
            command, usage = re.findall(r"^\.SH SYNOPSIS\n\\fB(.*?)\\fR(.*)", text, re.MULTILINE)[0]
            found[command] = set(re.findall(r"\\fB(-[\w-]+)\\fR", usage))
    return found


def missing_from_command_line(binary: str, released: dict[str, set[str]]) -> list[str]:
    """Tries the names that the man pages do not list, because an alias may be hidden."""

    def is_rejected(command: str, *flag: str) -> bool:
        output = output_of(binary, *command.split()[1:], *flag, "--help")
        return bool(re.match(r"error: (unexpected argument|unrecognized subcommand)", output))

    listed = man_pages(binary)
    missing = []
    for command, names in released.items():
        if command not in listed and is_rejected(command):
            missing.append(command)
            continue
        # Only `--help` shows environment variables. A command inherits those of its parent.
        inherited = {name for name in released.get(command.rpartition(" ")[0], ()) if name[0] != "-"}
        unlisted = names - listed.get(command, set()) - inherited
        if unlisted:
            unlisted -= names_in_help(output_of(binary, *command.split()[1:], "--help"))
        missing += [f"{command} {name}" for name in sorted(unlisted) if name[0] != "-" or is_rejected(command, name)]
    return missing


def unknown_keys(binary: str, keys: Iterable[str]) -> dict[str, list[str]]:
    """Returns the keys that `check-config` does not know, each with the keys that it accepts in that section."""
    config: Json = {}
    for key in keys:
        *sections, name = key.split(".")
        # An unknown key without a value could be part of a secret, so the error would not name it.
        nested: Json = {name: []}
        for section in reversed(sections):
            nested = {section: nested}
        config = merge(config, nested)
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "takt.json")
        file.write_text(json.dumps(config, indent=1))
        output = output_of(binary, "check-config", "--config", str(file))
    return {key: known.split(", ") for key, known in re.findall(r"(\S+): unknown field; [^:]*: (.*)", output)}


def configuration_keys(binary: str, section: str = "") -> list[str]:
    """Finds the keys below `section` in the error message about a key that does not exist."""
    for prefix in (section, f"{section}{ANY_NAME}."):
        if known := unknown_keys(binary, [prefix + UNKNOWN_KEY]).get(prefix + UNKNOWN_KEY):
            return [key for name in known for key in configuration_keys(binary, f"{prefix}{name}.")]
    return [section.removesuffix(".")]


def metrics() -> set[str]:
    """Returns a line for each metric with its type, and one for each of its labels."""
    text = request("GET", "/metrics")[1].decode()
    found = {f"metric {name} {kind}" for name, kind in re.findall(r"^# TYPE (\S+) (\S+)", text, re.MULTILINE)}
    for name, labels in re.findall(r"^(\w+)\{(.*)\} ", text, re.MULTILINE):
        found |= {f"metric {name} label {label}" for label in re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', labels)}
    return found


def sources(checkout: Path) -> list[str]:
    """Returns the Rust source of the server, without its tests."""
    parts = ("src", "api", "control-plane", "data-plane")
    files = [file.relative_to(checkout) for part in parts for file in (checkout / part).rglob("*.rs")]
    files = [file for file in files if not {"tests", "tests.rs", "examples"} & set(file.parts)]
    return [(checkout / file).read_text().partition("#[cfg(test)]\nmod tests {")[0] for file in files]


def registered_metrics(checkout: Path) -> set[str]:
    """Reads metric names from the source, because `/metrics` omits a labelled metric until its first event."""
    sys.path.append(str(harness.ROOT / "docs/site"))
    registered = importlib.import_module("reference").registered
    return {name for source in sources(checkout) for name, _ in registered(source)}


def routes(token: str) -> set[str]:
    """Returns the lines of `routes.txt` that the running server handles."""
    headers = {"Authorization": f"Bearer {token}", "X-Scope-OrgID": "shop"}
    found = set()
    for line in (Path(__file__).parent / "routes.txt").read_text().splitlines():
        if line.startswith("#"):
            continue
        port, methods, path = line.split()
        # A handler may also respond with 404, but not with the same body as for an unknown path.
        unknown = request("GET", re.sub(r"(/api/v\d)?/(?!.*/api/v\d).*", r"\1/no-such-route", path), headers)
        for method in methods.split(","):
            status, body = request(method, path, headers, port=HTTP_PORTS[port])
            is_unknown = status == 404 and (port != "api" or (status, body) == unknown)
            if status not in (0, 405) and not is_unknown:
                found.add(f"route {port} {method} {path}")
    return found


def rpcs(methods: Iterable[str], token: str) -> set[str]:
    """Returns the methods that the running server handles, on each port that is open."""
    found = set()
    for name, port in GRPC_PORTS.items():
        if name == "api" or harness.is_open(port):
            with harness.connect(port) as channel:
                statuses = {method: status_on(channel, method, token) for method in methods}
            found |= {f"rpc {name} {method}" for method, it in statuses.items() if it != grpc.StatusCode.UNIMPLEMENTED}
    return found
