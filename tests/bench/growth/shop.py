"""The shop corpus, repeated. Each repetition has new IDs, and by default starts two minutes after the previous one."""

import functools
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import numpy as np
import zstandard

from dataset import SECOND, Integers, Spans, Trace, Words, random_words
from protobuf_wire import fields, find

CORPUS = Path(__file__).resolve().parents[2] / "golden/shop-3k/shop-3k.otlp.zst"
ADVANCE = 120 * SECOND
# Field numbers of OTLP's `Span`.
TRACE_ID, SPAN_ID, PARENT_ID, KIND, START, END, EVENTS, LINKS, STATUS = 1, 2, 4, 6, 7, 8, 11, 13, 15
SERVER, CONSUMER = b"\x02", b"\x05"


@dataclass(frozen=True)
class CorpusSpan:
    trace_id: bytes
    span_id: bytes
    parent_id: bytes
    start: int
    end: int
    service: str
    is_error: bool
    is_request: bool


class CorpusRequest:
    """An encoded request, with the offsets of the IDs and timestamps that change in each repetition."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.spans: list[CorpusSpan] = []
        trace_ids: list[slice] = []
        span_ids: list[slice] = []
        times: list[slice] = []
        first_id_bytes: list[int] = []
        for resource_spans in find(data, slice(0, len(data)), 1):
            service = self.service_name(resource_spans)
            for message in find(data, resource_spans, 2, 2):
                span = defaultdict[int, list[slice]](list)
                for number, value in fields(data, message):
                    span[number].append(value)
                trace_ids += span[TRACE_ID] + [value for link in span[LINKS] for value in find(data, link, 1)]
                span_ids += span[SPAN_ID] + span[PARENT_ID]
                span_ids += [value for link in span[LINKS] for value in find(data, link, 2)]
                times += span[START] + span[END] + [value for event in span[EVENTS] for value in find(data, event, 1)]
                self.spans.append(self.decode_span(span, service))
                first_id_bytes += [self.spans[-1].trace_id[0]] * (len(times) - len(first_id_bytes))
        self.trace_ids, self.span_ids, self.times = (
            np.array([value.start for value in values if data[value]]) for values in (trace_ids, span_ids, times)
        )
        self.first_id_bytes = np.array(first_id_bytes, np.uint64)
        """The first byte of the trace ID, for each timestamp."""

    def scattered(self, nanos: int) -> CorpusRequest:
        """Delays each trace by a part of `nanos` that its ID decides."""
        return CorpusRequest(self.encode(np.zeros(3, np.uint64), 0, self.first_id_bytes * np.uint64(nanos // 256)))

    def service_name(self, resource_spans: slice) -> str:
        for attribute in find(self.data, resource_spans, 1, 1):
            if self.data[next(find(self.data, attribute, 1))] == b"service.name":
                return self.data[next(find(self.data, attribute, 2, 1))].decode()
        raise ValueError(f"a resource in {CORPUS} has no service name")

    def decode_span(self, span: dict[int, list[slice]], service: str) -> CorpusSpan:
        trace_id, span_id, start, end = (self.data[span[number][0]] for number in (TRACE_ID, SPAN_ID, START, END))
        codes = [self.data[code] for status in span[STATUS] for code in find(self.data, status, 3)]
        parent_id = b"".join(self.data[parent] for parent in span[PARENT_ID])
        return CorpusSpan(
            trace_id,
            span_id,
            parent_id,
            int.from_bytes(start, "little"),
            int.from_bytes(end, "little"),
            service,
            is_error=b"\x02" in codes,
            is_request=not parent_id or any(self.data[kind] in (SERVER, CONSUMER) for kind in span[KIND]),
        )

    def encode(self, masks: Words, shift: int, delays: Words | None = None) -> bytes:
        """Applies the masks of `id_masks` to the IDs, and adds `shift` and `delays` to the timestamps."""
        encoded = bytearray(self.data)
        # Element n of this view is the 64-bit word that starts at byte n.
        words: Words = np.ndarray((len(encoded) - 7,), np.uint64, encoded, strides=(1,))
        words[self.trace_ids] ^= masks[0]
        words[self.trace_ids + 8] ^= masks[1]
        words[self.span_ids] ^= masks[2]
        words[self.times] += np.uint64(shift % (1 << 64))
        if delays is not None:
            words[self.times] += delays
        return bytes(encoded)


@functools.cache
def read_corpus() -> list[CorpusRequest]:
    """Each request in the file follows its length, which is a little-endian 32-bit integer."""
    with zstandard.open(CORPUS, "rb") as file:
        data = file.read()
    requests, offset = [], 0
    while offset < len(data):
        end = offset + 4 + int.from_bytes(data[offset : offset + 4], "little")
        requests.append(CorpusRequest(data[offset + 4 : end]))
        offset = end
    return requests


def id_masks(repetition: int) -> Words:
    """Returns the XOR masks for the two halves of a trace ID and for a span ID."""
    return np.concatenate([random_words(np.array([repetition]), stream) for stream in range(3)])


def masked_id(original: bytes, masks: Words) -> str:
    return (np.frombuffer(original, np.uint64) ^ masks).tobytes().hex()


class Shop:
    """Implements `Dataset`. The number of traces is rounded up to whole repetitions."""

    def __init__(self, traces: int, end: int, seconds: int | None = None) -> None:
        """With `seconds`, the traces are spread evenly over about that much time."""
        self.corpus, self.advance = read_corpus(), ADVANCE
        self.repetitions = -(-traces // len({span.trace_id for request in self.corpus for span in request.spans}))
        if seconds is not None:
            self.advance = seconds * SECOND // self.repetitions
            self.corpus = [request.scattered(self.advance) for request in self.corpus]
        spans = [span for request in self.corpus for span in request.spans]
        by_trace = defaultdict[bytes, list[CorpusSpan]](list)
        for span in spans:
            by_trace[span.trace_id].append(span)
        self.corpus_traces = list(by_trace.values())
        self.traces, self.spans = self.repetitions * len(by_trace), self.repetitions * len(spans)
        self.requests = self.repetitions * len(self.corpus)
        self.services = sorted({span.service for span in spans})
        self.first_shift = end * SECOND - max(span.end for span in spans) - (self.repetitions - 1) * self.advance
        self.start, self.end = (min(span.start for span in spans) + self.first_shift) // SECOND, end

    def shift(self, repetition: int) -> int:
        return self.first_shift + repetition * self.advance

    def request(self, number: int) -> bytes:
        repetition, position = divmod(number, len(self.corpus))
        return self.corpus[position].encode(id_masks(repetition), self.shift(repetition))

    def trace(self, number: int) -> Trace:
        repetition, position = divmod(number, len(self.corpus_traces))
        spans, masks = self.corpus_traces[position], id_masks(repetition)
        span_ids = frozenset(masked_id(span.span_id, masks[2:]) for span in spans)
        return Trace(masked_id(spans[0].trace_id, masks[:2]), span_ids, order_id=None)

    def spans_since(self, second: int) -> Iterator[Spans]:
        original = self.corpus_columns()
        for repetition in range(self.repetitions):
            shift = self.shift(repetition)
            if original.start.max() + shift >= second * SECOND:
                yield replace(
                    original,
                    trace_number=original.trace_number + repetition * len(self.corpus_traces),
                    trace_start=original.trace_start + shift,
                    start=original.start + shift,
                )

    def corpus_columns(self) -> Spans:
        spans = [span for trace in self.corpus_traces for span in trace]
        sizes = [len(trace) for trace in self.corpus_traces]
        trace_starts: Integers = np.array([min(span.start for span in trace) for trace in self.corpus_traces])
        services = {(span.trace_id, span.span_id): span.service for span in spans}
        parents = [services.get((span.trace_id, span.parent_id), span.service) for span in spans]
        return Spans(
            trace_number=np.repeat(np.arange(len(sizes)), sizes),
            trace_start=np.repeat(trace_starts, sizes),
            start=np.array([span.start for span in spans]),
            duration=np.array([span.end - span.start for span in spans]),
            service=np.array([self.services.index(span.service) for span in spans]),
            is_error=np.array([span.is_error for span in spans]),
            is_request=np.array([span.is_request for span in spans]),
            parent_service=np.array([self.services.index(service) for service in parents]),
        )
