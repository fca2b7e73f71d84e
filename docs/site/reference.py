"""The pages that are made from the program, its contract and its source, as Markdown."""

import json
import os
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import server
from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorSet

ROOT = Path(__file__).resolve().parents[2]
SHARED_OPTIONS = re.compile(r"^Global options:\n(?:(?: .*)?\n)*", re.MULTILINE)


def subcommands(text: str) -> list[str]:
    """The names that a help text lists under `Commands:`."""
    listed = re.search(r"^Commands:\n((?: .*\n)+)", text, re.MULTILINE)
    names = re.findall(r"^  (\S+)", listed[1], re.MULTILINE) if listed else []
    return [name for name in names if name != "help"]


def helps(takt: str, tools: Path) -> dict[str, str]:
    """What `--help` prints, by command (`takt ctl tenant`). Asking takes many seconds, so it is kept in `tools` for this build."""
    kept, stat = tools / "takt-help.json", os.stat(takt)
    build = f"{takt} {stat.st_size} {stat.st_mtime_ns}"
    if kept.exists() and (texts := json.loads(kept.read_text()).get(build)):
        return texts

    def ask(command):
        # Without an environment, since help shows what `TAKT_ENDPOINT` and its like are set to.
        return subprocess.check_output([*command.split(), "--help"], executable=takt, text=True, env={})

    texts, level = {}, ["takt"]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        while level:
            texts.update(zip(level, pool.map(ask, level)))
            level = [f"{command} {name}" for command in level for name in subcommands(texts[command])]
    with tempfile.NamedTemporaryFile("w", dir=tools, delete=False) as new:
        json.dump({build: texts}, new)
    os.replace(new.name, kept)
    return texts


def command_line(texts: dict[str, str]) -> str:
    """Every command with its help; the many of `ctl` come last."""
    page = []
    for command in sorted(texts, key=lambda it: (it.startswith("takt ctl"), it)):
        depth = len(command.split())
        text = SHARED_OPTIONS.sub("", texts[command]) if depth > 2 else texts[command]
        page.append(f"{'#' * max(2, depth)} {command}\n\n```text\n{text.rstrip()}\n```\n")
    return "\n".join(page)


def table(head: list[str], rows: list[list[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    return "".join("| " + " | ".join(" ".join(cell.split()).replace("|", "\\|") for cell in line) + " |\n" for line in lines)


class Contract:
    """The admin API as `protoc` describes it, with the comments of the source."""

    def __init__(self):
        protos = ROOT / "api/proto"
        self.public = sorted(str(it.relative_to(protos)) for part in ("admin", "reasons") for it in protos.glob(f"takt/{part}/**/*.proto"))
        with tempfile.NamedTemporaryFile() as out:
            protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "--include_imports", "--include_source_info"]
            subprocess.run([*protoc, f"--descriptor_set_out={out.name}", *self.public], cwd=protos, check=True)
            files = FileDescriptorSet.FromString(out.read()).file
        # Each by its full name: its descriptor, and the comments by their path below it.
        self.services, self.types, self.roots = {}, {}, []
        for file in files:
            comments = {tuple(it.path): it.leading_comments or it.trailing_comments for it in file.source_code_info.location}
            self.collect(self.services, f".{file.package}", file.service, 6, comments)
            self.collect(self.types, f".{file.package}", file.message_type, 4, comments)
            self.collect(self.types, f".{file.package}", file.enum_type, 5, comments)
            if file.name in self.public:
                self.roots += [f".{file.package}.{it.name}" for it in [*file.message_type, *file.enum_type]]

    def collect(self, into, scope, descriptors, field_number, comments):
        for index, it in enumerate(descriptors):
            below = {path[2:]: text for path, text in comments.items() if path[:2] == (field_number, index)}
            name = f"{scope}.{it.name}"
            into[name] = it, below
            if hasattr(it, "nested_type"):
                self.collect(into, name, it.nested_type, 3, below)
                self.collect(into, name, it.enum_type, 4, below)

    def page(self) -> str:
        services = [self.service(name) for name in sorted(self.services)]
        # Describing a type finds those that it refers to in other packages.
        types = {}
        while self.roots:
            name = self.roots.pop()
            if name not in types:
                types[name] = self.type(name)
        return "\n".join([*services, "## Messages and enums\n", *(types[name] for name in sorted(types, key=short))])

    def service(self, name: str) -> str:
        service, comments = self.services[name]
        rows = [
            [f"`{it.name}`", self.link(it.input_type), "stream of " * it.server_streaming + self.link(it.output_type), comments[2, index]]
            for index, it in enumerate(service.method)
        ]
        return f"## {service.name}\n\n{comments[()]}\n\n{table(['Method', 'Request', 'Response', 'Description'], rows)}"

    def type(self, name: str) -> str:
        it, comments = self.types[name]
        if hasattr(it, "field"):
            head = ["Field", "Type", "Description"]
            rows = [[f"`{field.name}`", self.field(it, field), comments[2, index]] for index, field in enumerate(it.field)]
        else:
            head = ["Value", "Number", "Description"]
            rows = [[f"`{value.name}`", str(value.number), comments[2, index]] for index, value in enumerate(it.value)]
        return f"### {short(name)} {{#{name[1:]}}}\n\n{comments[()]}\n\n" + (table(head, rows) if rows else "No fields.\n")

    def field(self, message, field) -> str:
        if not field.type_name:
            kind = FieldDescriptorProto.Type.Name(field.type).removeprefix("TYPE_").lower()
        elif getattr((entry := self.types[field.type_name][0]).options, "map_entry", False):
            return "map from " + " to ".join(self.field(entry, part) for part in entry.field)
        else:
            kind = self.link(field.type_name)
        if field.proto3_optional:
            return f"optional {kind}"
        if field.HasField("oneof_index"):
            return f"{kind}, in oneof `{message.oneof_decl[field.oneof_index].name}`"
        return f"list of {kind}" if field.label == field.LABEL_REPEATED else kind

    def link(self, name: str) -> str:
        self.roots.append(name)
        return f"[{short(name)}](#{name[1:]})"


def short(name: str) -> str:
    return name.removeprefix(".takt.admin.v1").removeprefix(".takt").removeprefix(".")


def metrics(takt: str) -> str:
    """What `/metrics` of a new server has, then what the source registers besides."""
    host = f"{server.free_net()}.1"
    with tempfile.TemporaryDirectory() as directory:
        process = server.start(takt, Path(directory), host, {})
        try:
            shown = server.get(host, "/metrics")
        finally:
            process.kill()
            process.wait()
    always = {name: (text, kind) for name, text, kind in re.findall(r"^# HELP (\S+) (.*)\n# TYPE \1 (\S+)", shown, re.MULTILINE)}
    rows = [[f"`{name}{'_total' * (kind == 'counter')}`", kind, text] for name, (text, kind) in sorted(always.items())]
    # A family without a series is left out of `/metrics`, so these are read where a name is written beside its help.
    later = {}
    for source in [it for part in ("src", "api", "control-plane", "data-plane") for it in sorted((ROOT / part).rglob("*.rs"))]:
        if not {"tests", "tests.rs", "examples"} & set(source.relative_to(ROOT).parts):
            later.update(registered(source.read_text().partition("#[cfg(test)]\nmod tests {")[0]))
    more = [[f"`{name}`", f"{text}."] for name, text in sorted(later.items()) if name not in always]
    return (
        f"## Metrics available at startup\n\n{table(['Metric', 'Type', 'Description'], rows)}\n"
        "## Metrics that appear on first use\n\n"
        "These metrics appear when their feature is enabled or when they record their first value. "
        "At `/metrics`, the name of a counter also has the suffix `_total`.\n\n"
        + table(["Metric", "Description"], more)
    )


def registered(source: str):
    """Names of metrics in Rust source, each with its help."""
    prefixes = {}
    for variable, parent, prefix in re.findall(r'let (\w+) = (\w+)\.sub_registry_with_prefix\("(\w+)"\)', source):
        prefixes[variable] = f"{prefixes.get(parent, '')}{prefix}_"
    # The fields of `metrics!` have the prefix of the registry that `register_fields` gets.
    if fields := re.search(r"register_fields\((\w+)\)", source):
        prefixes[""] = prefixes.get(fields[1], "")
    source = re.sub(r'let help =\s+("[^"]*");([^;]*?)\bhelp\b', r"\2\1", source)
    pair = r'(?:(\w+)\.register\w*)?\(\s*"([a-z_]+)",\s*"([A-Z0-9](?:[^"\\]|\\.)*)"(?:,[^;"]*?Unit::(\w+))?'
    for registry, name, text, unit in re.findall(pair, source):
        name = prefixes.get(registry, "") + name + (f"_{unit.lower()}" if unit else "")
        if name.startswith(("takt_", "tempo_", "tempodb_")):
            yield name, text
