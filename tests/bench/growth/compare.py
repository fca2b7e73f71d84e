"""Compares two stores: a small one with a large one, or the stores of two binaries."""

import statistics
from dataclasses import dataclass

from fill import CHANGE_RECORDS, Store
from measure import Measurement
from report import Report, mebibytes, megabytes, milliseconds, print_table, ratio

MAX_BYTES_GROWTH, MAX_MEMORY_GROWTH = 1.5, 1.3
# These limits are relative to the preview of 0.2.0, commit 613eef3b.
MAX_STORED_RATIO, MAX_CPU_RATIO = 1.15, 0.9
# A repeated query counts as slower only if its time exceeds both of these margins together.
NOISE_RATIO, NOISE_SECONDS = 1.2, 0.002


def print_growth(data: str, small: list[Measurement], large: list[Measurement], report: Report) -> None:
    report.section(f"Growth with ten times the traces, {data}")
    rows = []
    for before, after in zip(small, large, strict=True):
        name = after.query.name
        if not after.query.is_fixed_size:
            continue
        if after.is_unsupported:
            rows.append([name, "unsupported"])
            continue
        if before.problem or after.problem:
            rows.append([name, "no result"])
            report.fail(f"{name}: no result to compare")
            continue
        rows.append(
            [
                name,
                f"{megabytes(before.bytes_read)} → {megabytes(after.bytes_read)}",
                report.at_most(f"{name}: bytes", after.bytes_read / before.bytes_read, MAX_BYTES_GROWTH, ratio),
                f"{mebibytes(before.memory)} → {mebibytes(after.memory)}",
                report.at_most(f"{name}: memory", after.memory / before.memory, MAX_MEMORY_GROWTH, ratio),
            ]
        )
    print_table(["query", "read", "ratio", "peak memory", "ratio"], rows)


@dataclass(frozen=True)
class Price:
    """What one fill costs."""

    cpu_seconds: float
    stored_bytes: int
    """Excludes the change records, which Takt deletes after a day."""

    @staticmethod
    def of(store: Store) -> Price:
        sizes = store.bytes_by_kind()
        return Price(store.record.cpu_seconds, sizes.total() - sizes[CHANGE_RECORDS])


def print_price(
    old: list[Price], old_queries: list[Measurement], new: list[Price], new_queries: list[Measurement], report: Report
) -> None:
    report.section(f"Price compared with the earlier binary, medians of {len(new)} fills")
    old_bytes, new_bytes = (statistics.median(it.stored_bytes for it in runs) for runs in (old, new))
    old_cpu, new_cpu = (statistics.median(it.cpu_seconds for it in runs) for runs in (old, new))
    stored = report.at_most("stored bytes", new_bytes / old_bytes, MAX_STORED_RATIO, ratio)
    cpu = report.at_most("CPU time", new_cpu / old_cpu, MAX_CPU_RATIO, ratio)
    rows = [
        ["stored, without change records", megabytes(old_bytes), megabytes(new_bytes), stored],
        ["CPU time of ingest and compaction", f"{old_cpu:,.1f} s", f"{new_cpu:,.1f} s", cpu],
    ]
    for before, after in zip(old_queries, new_queries, strict=True):
        name = f"repeated: {after.query.name}"
        times = [None if it.problem else it.warm_seconds for it in (before, after)]
        rows.append([name, *(milliseconds(seconds) if seconds else "no result" for seconds in times)])
        if times[0] and times[1]:
            rows[-1].append(report.at_most(name, times[1] / times[0], NOISE_RATIO + NOISE_SECONDS / times[0], ratio))
    print_table(["measure", "before", "now", "ratio"], rows)
