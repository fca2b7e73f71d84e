"""The site is built, its links lead somewhere, and its commands work. docs/developers/writing.md has the marks of the pages.

TAKT is the program and TOOLS the directory that `make tools` fills. SLOW=1 also runs the pages that start clusters;
PAGES=REGEX runs the commands of those pages alone whose path matches.
"""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import unquote, urlsplit

from pages import Block, Page

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "site"))
import build
import server
from reference import ROOT, helps, subcommands

TAKT, TOOLS = os.path.abspath(os.environ["TAKT"]), os.path.abspath(os.environ["TOOLS"])
RUN = ("run", "run if slow") if os.environ.get("SLOW") else ("run",)
PAGE_SECONDS = 900
NEXT_BLOCK = "\x1e"
OWN_MOUNTS = ["unshare", "--map-root-user", "--mount"]

SITE: dict[str, Page] = {}
FILES: set[str] = set()
HELP: dict[str, str] = {}


def setUpModule():
    HELP.update(helps(TAKT, Path(TOOLS)))
    with tempfile.TemporaryDirectory() as directory:
        site = Path(directory)
        build.build(TAKT, Path(TOOLS), site)
        FILES.update(str(it.relative_to(site)) for it in site.rglob("*"))
        # The others are mdBook's own.
        pages = [it for it in sorted(FILES) if it.endswith(".html") and (ROOT / it).with_suffix(".md").exists()]
        SITE.update({it: Page((site / it).read_text()) for it in pages})


def guides() -> dict[str, Page]:
    """All pages but for decisions and the changelog, which say what was so on their day."""
    return {path: page for path, page in SITE.items() if not re.match("docs/adr/|CHANGELOG", path)}


def shell_blocks(pages: dict[str, Page]) -> list[tuple[str, Block]]:
    return [(path, it) for path, page in pages.items() for it in page.blocks if it.is_shell and not it.hidden]


class Site(unittest.TestCase):
    maxDiff = None

    def test_every_page_is_in_the_summary(self):
        listed = build.links_of("docs/SUMMARY.md")[1] | build.links_of("docs/adr/README.md")[1]
        pages = {str(it.relative_to(ROOT)) for it in ROOT.glob("docs/**/*.md")}
        self.assertEqual(pages - listed, {"docs/SUMMARY.md"})

    def test_every_link_leads_to_a_file_and_an_anchor(self):
        broken = []
        for path, page in SITE.items():
            for link in map(urlsplit, page.links):
                target = build.resolve(path, unquote(link.path)) if link.path else path
                if link.scheme:
                    continue
                if target not in FILES or (link.fragment and target in SITE and unquote(link.fragment) not in SITE[target].anchors):
                    broken.append(f"{path}: {link.geturl()}")
        self.assertEqual(broken, [])

    def test_the_reference_has_every_method_of_the_contract(self):
        protos = "".join(it.read_text() for it in ROOT.glob("api/proto/takt/admin/v1/*.proto"))
        methods = set(re.findall(r"^ *rpc (\w+)", protos, re.MULTILINE))
        self.assertIn("CreateTenant", methods)
        self.assertEqual(methods - set(SITE["docs/reference/api.html"].inline), set())
        self.assertIn("takt-ctl-tenant-create", SITE["docs/reference/commands.html"].anchors)

    def test_every_metric_that_a_page_names_is_in_the_reference(self):
        def metrics(page):
            names = [re.match(r"(?:takt|tempo|tempodb)(?:_[a-z]+){2,}\b", it) for it in page.inline]
            return {re.sub(r"_(total|bucket|count|sum)$", "", it[0]) for it in names if it}

        known = metrics(SITE["docs/reference/metrics.html"])
        # Resources of Terraform have such names, too.
        pages = {path: page for path, page in guides().items() if not path.startswith("sdk-clients/")}
        self.assertEqual([f"{path}: {name}" for path, page in pages.items() for name in metrics(page) - known], [])


class Commands(unittest.TestCase):
    maxDiff = None

    def test_every_mark_has_its_reason_or_names_a_test_that_exists(self):
        for path, block in shell_blocks(guides()):
            with self.subTest(path, block=block.text[:60]):
                if block.how == "not run":
                    self.assertTrue(block.why, "say why: `<!-- not run: REASON -->`")
                elif block.how == "tested by":
                    file, _, name = block.why.partition(" ")
                    self.assertTrue(name and name in (ROOT / file).read_text(), f"`{file}` has no test `{name}`")
        counts = Counter("run" if block.how in RUN else block.how for _, block in shell_blocks(guides()))
        print(
            f"\nshell blocks: {counts['run']} run here, {counts['tested by']} run by other tests, "
            f"{counts['not run'] + counts['run if slow']} not run ({counts['run if slow']} of those run with SLOW=1)"
        )

    def test_the_pages_whose_commands_are_not_run_are_listed(self):
        listed = re.findall(r"`([\w/-]+)\.md`", (ROOT / "docs/developers/writing.md").read_text().partition("## What is not run")[2])
        marked = {path.removesuffix(".html") for path, block in shell_blocks(guides()) if block.how == "not run"}
        self.assertEqual(set(listed), marked)

    def test_every_command_flag_and_make_target_exists(self):
        """Also those that are not run, and those in running text."""
        pages = guides()
        texts = [(path, block.commands) for path, block in shell_blocks(pages)]
        texts += [(path, text) for path, page in pages.items() for text in page.inline if re.match("(takt|make) ", text)]
        calls = [(path, words) for path, text in texts for words in simple_commands(text)]
        self.assertIn(("docs/start.html", ["takt", "serve"]), calls)
        wrong = []
        for path, (program, *words) in calls:
            unknown = unknown_to_takt(words) if program == "takt" else unknown_to_make(path, words) if program == "make" else []
            wrong += [f"{path}: `{it}` in `{program} {' '.join(words)}`" for it in unknown]
        self.assertEqual(wrong, [])

    def test_the_commands_of_every_page_work(self):
        chosen = {path: page for path, page in guides().items() if re.search(os.environ.get("PAGES", ""), path)}
        self.assertTrue(chosen, "PAGES matches no page")
        with ThreadPoolExecutor(2 * os.cpu_count()) as pool:
            for path, failure in zip(chosen, pool.map(run, chosen.values())):
                with self.subTest(path):
                    if failure:
                        self.fail(failure)


def simple_commands(text: str) -> list[list[str]]:
    """The words of each command of a script, without the variables and keywords before it."""
    text = re.sub(r"(^|\s)#.*", "", text.replace("\\\n", " "))
    text = re.sub(r"<<-?\s*['\"]?(\w+)['\"]?(.*)\n(?s:.*?)^\1$", r"\2", text, flags=re.MULTILINE)
    lexer = shlex.shlex(text, posix=True, punctuation_chars="();<>|&\n")
    lexer.whitespace, lexer.whitespace_split, lexer.commenters = " \t", True, ""
    commands = [[]]
    for word in lexer:
        if word and not word.strip(lexer.punctuation_chars):
            commands.append([])
        elif commands[-1] or not re.fullmatch(r"\w+=.*|sudo|do|then|if|until|while|[!{]", word):
            commands[-1].append(word)
    return [words for words in commands if words]


def unknown_to_takt(words: list[str]):
    """The subcommands and flags among `words` that `--help` does not know."""
    command, words = "takt", iter(words)
    for word in words:
        text = HELP[command]
        if word == "…" and subcommands(text):
            return
        if re.match(r"--?[a-z]", word):
            flag = re.search(rf"^ +(?:-\w, )?{re.escape(word.partition('=')[0])}(?![\w-])(?:, \S+)?( <)?", text, re.MULTILINE)
            if not flag:
                yield word
            elif flag[1] and "=" not in word:
                next(words, None)
        elif word in subcommands(text):
            command += f" {word}"
        elif subcommands(text) and "\nArguments:" not in text:
            yield word


def unknown_to_make(page: str, words: list[str]):
    """The targets among `words` that neither the Makefile of the root has nor one beside the page, or that which `-C` names."""
    directory = words[words.index("-C") + 1] if "-C" in words else None
    makefiles = [ROOT / it / "Makefile" for it in ([directory] if directory else [".", Path(page).parent])]
    if not directory:
        makefiles += [ROOT / it for it in re.findall(r"^include (.+)", (ROOT / "Makefile").read_text(), re.MULTILINE)]
    rules = re.findall(r"^([\w -]+):(?!=)", "".join(it.read_text() for it in makefiles if it.exists()), re.MULTILINE)
    known = {directory, *" ".join(rules).split()}
    return [word for word in words if re.fullmatch(r"[a-z][\w-]*", word) and word not in known]


def script_of(block: Block) -> str | None:
    if block.file:
        return f"cat >{block.file} <<'END OF FILE'\n{block.text}END OF FILE\n"
    if block.language == "traceql":
        return "".join(f"takt query {shlex.quote(query)}\n" for query in block.text.splitlines())
    return block.commands if block.is_shell else None


def run(page: Page) -> str | None:
    """Runs a page from top to bottom in one shell, as if in a checkout. Says what went wrong, if anything did."""
    blocks = [it for it in page.blocks if it.how in RUN and script_of(it)]
    if not any(it.is_shell for it in blocks):
        return None
    net = server.free_net()
    script = "".join(f"printf '{NEXT_BLOCK}'\n{script_of(it)}" for it in blocks)
    script = re.sub(r"\b127\.0\.0\.", f"{net}.", re.sub(r"\b(localhost|0\.0\.0\.0):", "127.0.0.1:", script))
    wrapper = OWN_MOUNTS if "mount_tmpfs" in script else []
    if wrapper and (error := mount_error()):
        return f"this page needs permission to mount a tmpfs in a user namespace: {error}"
    status, output = shell(script, net, wrapper)
    outputs = output.replace(f"{net}.", "127.0.0.").split(NEXT_BLOCK)[1:]
    if status != 0:
        return f"{status=} of\n{blocks[len(outputs) - 1].text}\n{outputs[-1][-3000:]}"
    if len(outputs) != len(blocks):
        return f"the shell was left in\n{blocks[len(outputs) - 1].text}"
    for block, printed in zip(blocks, outputs):
        for pattern in block.prints:
            if not re.search(pattern, printed, re.DOTALL):
                return f"no `{pattern}` from\n{block.text}\n{printed[-3000:]}"
    return None


def mount_error() -> str | None:
    """Returns the reason why a page cannot mount a tmpfs, or None if it can."""
    status, output = subprocess.getstatusoutput(shlex.join([*OWN_MOUNTS, "mount", "-t", "tmpfs", "tmpfs", tempfile.gettempdir()]))
    return f"{status=}, {output}" if status else None


def shell(script: str, net: str, wrapper: list[str]) -> tuple[int | str, str]:
    """Status and output of a script whose servers listen in `net`. Nothing that it starts outlives it."""
    env = {name: value for name, value in os.environ.items() if not re.match(r"(?i)TAKT|ADDRESS$|OTEL_|MAKE|\w+_proxy", name)}
    env |= {"PAGE_TAKT": TAKT, "TOOLS": TOOLS, "PAGE_PYTHON": sys.executable, "NET": net, "TAKT_ENDPOINT": f"http://{net}.1:3200"}
    with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryFile("w+", errors="replace") as output:
        # A home of its own, so that what a page adds to PATH finds no other build.
        env |= {"HOME": directory, "PATH": f"{HERE / 'bin'}:{env['PATH']}"}
        for name in ("Makefile", "deploy", "docs", "fuzz", "sdk-clients", "src", "tests", "web-admin"):
            Path(directory, name).symlink_to(ROOT / name)
        command = [*wrapper, "bash", "-c", (HERE / "prelude.sh").read_text() + script]
        process = subprocess.Popen(
            command, cwd=directory, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )
        try:
            status = process.wait(PAGE_SECONDS)
        except subprocess.TimeoutExpired:
            # Its trap ends the clusters, whose processes have sessions of their own.
            process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(server.PATIENCE_SECONDS)
            status = f"no end within {PAGE_SECONDS} s"
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        output.seek(0)
        return status, output.read()
