"""What a page of the built site has: links, anchors, code, and the marks that docs/developers/writing.md describes."""

import re
from dataclasses import dataclass, field
from html.parser import HTMLParser

import yaml

MARK = re.compile(r"\s*(below, )?(run|run if slow|tested by|not run|setup|prints)(?::\s*(.*?))?\s*", re.DOTALL)
FILE = re.compile(r"(?:#|//) ([\w.-]+\.\w+)\n")


@dataclass
class Block:
    """Code on a page, or in a comment `setup:`."""

    language: str
    text: str
    # `run`, `run if slow`, `tested by` or `not run`, and the test or the reason.
    how: str
    why: str
    hidden: bool = False
    prints: list[str] = field(default_factory=list)

    @property
    def is_shell(self) -> bool:
        return self.language in ("sh", "bash", "shell", "console") or (not self.language and self.mapping is None)

    @property
    def mapping(self) -> dict | None:
        """What it says if it is YAML with names for keys, as a configuration is."""
        try:
            value = yaml.safe_load(self.text) if self.language in ("", "yaml") else None
        except yaml.YAMLError:
            return None
        return value if isinstance(value, dict) and all(re.fullmatch(r"[\w.-]+", str(key)) for key in value) else None

    @property
    def file(self) -> str | None:
        """The name that its first line gives it."""
        named = FILE.match(self.text)
        return named[1] if named and not self.is_shell else None

    @property
    def commands(self) -> str:
        """Without the prompts and answers of a transcript."""
        if self.language != "console":
            return self.text
        return "".join(re.findall(r"^\$ ((?:.*\\\n)*.*\n)", self.text, re.MULTILINE))


class Page(HTMLParser):
    """Read from HTML, so that what counts as code or as an anchor is what mdBook takes for it."""

    def __init__(self, html: str):
        super().__init__()
        self.links, self.anchors, self.blocks, self.inline = [], set(), [], []
        self.below, self.next = ("run", ""), None
        self.in_pre, self.language, self.code = False, "", None
        self.feed(html)

    def handle_starttag(self, tag, attrs):
        attrs = dict(attrs)
        self.links += [attrs[name] for name in ("href", "src") if attrs.get(name)]
        if "id" in attrs:
            self.anchors.add(attrs["id"])
        if tag == "pre":
            self.in_pre = True
        elif tag == "code":
            self.language, self.code = "".join(re.findall(r"language-(\w+)", attrs.get("class", ""))), ""

    def handle_data(self, data):
        if self.code is not None:
            self.code += data

    def handle_endtag(self, tag):
        if tag == "pre":
            self.in_pre = False
        elif tag == "code":
            if self.in_pre:
                self.blocks.append(Block(self.language, self.code.rstrip("\n") + "\n", *(self.next or self.below)))
                self.next = None
            else:
                self.inline.append(self.code)
            self.code = None

    def handle_comment(self, data):
        if not (mark := MARK.fullmatch(data)):
            return
        below, kind, words = mark[1], mark[2], mark[3] or ""
        if kind == "setup":
            self.blocks.append(Block("sh", words + "\n", *self.below, hidden=True))
        elif kind == "prints":
            self.blocks[-1].prints.append(words)
        elif below:
            self.below = kind, words
        else:
            self.next = kind, words
