"""Holds the contract's enum `Reason` against the refusals that the control plane's source names. `--write` appends new ones."""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PROTO = ROOT / "api/proto/takt/reasons/v1/reasons.proto"
SOURCES = ["control-plane/*/src/**/*.rs", "api/kit/src/panics.rs", "api/oidc/src/*.rs", "api/policy/src/token.rs"]
# Names of invariants and of lint findings, the HTTP API, and tests.
ELSEWHERE = re.compile(r"/(invariants|lint|v3|tests)(/|\.rs)")
NO_REASONS = {"CARGO_PKG_VERSION", "DRY_RUN"}


def spoken() -> set[str]:
    files = (file for pattern in SOURCES for file in ROOT.glob(pattern))
    code = (file.read_text() for file in files if not ELSEWHERE.search(file.relative_to(ROOT).as_posix()))
    code = "".join(text.split("#[cfg(test)]\nmod tests {")[0] for text in code)
    return set(re.findall(r'"([A-Z]+(?:_[A-Z]+)+|UNAUTHENTICATED)"', code)) - NO_REASONS


contract = PROTO.read_text()
known = re.findall(r"^  REASON_(\w+) = ", contract, re.MULTILINE)
new = sorted(spoken() - set(known))
if sys.argv[1:] == ["--write"]:
    lines = "".join(f"  REASON_{name} = {number};\n" for number, name in enumerate(new, len(known)))
    PROTO.write_text(contract.removesuffix("}\n") + lines + "}\n")
elif new:
    sys.exit(f"the SDKs do not know the reasons {', '.join(new)}: `make fix` adds them")
