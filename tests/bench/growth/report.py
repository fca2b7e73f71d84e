"""Prints tables and collects the checks that failed."""

from collections.abc import Callable

MB = 10**6


def megabytes(count: float) -> str:
    return f"{count / MB:,.2f} MB"


def mebibytes(count: float) -> str:
    return f"{count / (1 << 20):,.0f} MiB"


def milliseconds(seconds: float) -> str:
    return f"{seconds * 1e3:,.1f} ms"


def ratio(value: float) -> str:
    return f"{value:.2f}"


def print_table(header: list[str], rows: list[list[str]]) -> None:
    """Prints Markdown. Short rows are padded with empty cells."""
    rows = [row + [""] * (len(header) - len(row)) for row in [header, *rows]]
    first, *others = (max(3, *map(len, column)) for column in zip(*rows, strict=True))
    rows.insert(1, ["-" * first, *("-" * (width - 1) + ":" for width in others)])
    print()
    for name, *cells in rows:
        print("|", " | ".join([name.ljust(first), *map(str.rjust, cells, others, strict=True)]), "|")
    print()


class Report:
    def __init__(self) -> None:
        self.failures: list[str] = []
        self.title = ""

    def section(self, title: str) -> None:
        self.title = title
        print(f"\n## {title}")

    def fail(self, message: str) -> None:
        self.failures.append(f"{self.title}: {message}")

    def print_failures(self) -> None:
        print(f"\nFailed checks: {len(self.failures)}" if self.failures else "\nAll checks passed.")
        for failure in self.failures:
            print(f"- {failure}")

    def at_most(self, what: str, value: float, limit: float, show: Callable[[float], str] = str) -> str:
        """Checks a value against its limit, and returns a table cell with both."""
        if value <= limit:
            return f"{show(value)} ≤ {show(limit)}"
        self.fail(f"{what}: {show(value)} exceeds the limit of {show(limit)}")
        return f"{show(value)} > {show(limit)} FAIL"

    def at_least(self, what: str, value: float, minimum: float, show: Callable[[float], str] = str) -> str:
        """Checks a value against its minimum, and returns a table cell with both."""
        if value >= minimum:
            return f"{show(value)} ≥ {show(minimum)}"
        self.fail(f"{what}: {show(value)} is below the minimum of {show(minimum)}")
        return f"{show(value)} < {show(minimum)} FAIL"
