"""A read-only S3 server over a directory. It delays and records every request, and ignores signatures."""

import asyncio
import bisect
import re
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from email.utils import formatdate
from http import HTTPStatus
from io import BytesIO
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.sax.saxutils import escape

from dataset import SECOND
from takt import HOST, Settings

BUCKET = "traces"
LATENCY_SECONDS = 0.020
LOCKSTEP_SECONDS = 0.2
KEYS_PER_PAGE = 1_000
CHUNK_BYTES = 256 << 10
# Sorts after every character of a key.
LAST_CHARACTER = "\U0010ffff"


@dataclass
class Request:
    """A record of one request. Times are from `time.monotonic`."""

    method: str
    """`LIST` for a listing, otherwise the HTTP method."""
    key: str
    """The prefix of a listing."""
    detail: str
    """The byte range, or the key after which a listing starts."""
    status: int
    body_bytes: int
    started: float
    ended: float = float("inf")


@dataclass(frozen=True)
class Reply:
    status: int
    size: int = 0
    chunks: Iterator[bytes] = field(default_factory=lambda: iter(()))
    headers: dict[str, str] = field(default_factory=dict)


def chain_depths(requests: list[Request]) -> list[int]:
    """Returns the length of the longest chain that ends in each request.

    In a chain, each request starts after the previous one has ended. `requests` must be sorted by start time.
    """
    depths: list[int] = []
    # Element n is the earliest time at which a chain of n + 1 requests has ended.
    chain_ends: list[float] = []
    for request in requests:
        before = bisect.bisect_right(chain_ends, request.started)
        chain_ends[before : before + 1] = [min([request.ended, *chain_ends[before : before + 1]])]
        depths.append(before + 1)
    return depths


def element(name: str, text: object) -> str:
    return f"<{name}>{escape(str(text))}</{name}>"


def xml_reply(status: int, document: str) -> Reply:
    body = f'<?xml version="1.0" encoding="UTF-8"?>{document}'.encode()
    return Reply(status, len(body), iter([body]), {"Content-Type": "application/xml"})


def error_reply(status: int, code: str) -> Reply:
    return xml_reply(status, f"<Error>{element('Code', code)}</Error>")


@dataclass(frozen=True)
class StoredObject:
    size: int
    modified: int
    """Unix nanoseconds."""
    content: Path | bytes
    readable: int | None = None
    """If set, only this many bytes at the start have content. A read beyond them fails with status 403."""

    @property
    def etag(self) -> str:
        return f'"{self.modified:x}-{self.size:x}"'

    def chunks(self, first: int, end: int) -> Iterator[bytes]:
        with self.content.open("rb", buffering=0) if isinstance(self.content, Path) else BytesIO(self.content) as file:
            file.seek(first)
            for offset in range(first, end, CHUNK_BYTES):
                yield file.read(min(CHUNK_BYTES, end - offset))

    def reply(self, status: int, first: int, end: int, headers: dict[str, str]) -> Reply:
        if self.readable is not None and end > self.readable:
            return error_reply(403, "AccessDenied")
        modified = formatdate(self.modified // SECOND, usegmt=True)
        return Reply(
            status, end - first, self.chunks(first, end), headers | {"ETag": self.etag, "Last-Modified": modified}
        )


class Bucket:
    """Serves the files that a directory has when the bucket is created, and the objects that are added later."""

    def __init__(self, directory: Path | None = None) -> None:
        self.objects: dict[str, StoredObject] = {}
        if directory:
            for path in filter(Path.is_file, directory.rglob("*")):
                status = path.stat()
                self.objects[str(path.relative_to(directory))] = StoredObject(status.st_size, status.st_mtime_ns, path)
        self.keys = sorted(self.objects)

    def add(self, key: str, stored: StoredObject) -> None:
        """Adds or replaces an object, without changing the directory."""
        if key not in self.objects:
            bisect.insort(self.keys, key)
        self.objects[key] = stored

    def get(self, key: str, byte_range: str) -> Reply:
        if key not in self.objects:
            return error_reply(404, "NoSuchKey")
        stored = self.objects[key]
        size = stored.size
        if not byte_range:
            return stored.reply(200, 0, size, {})
        if bounds := re.fullmatch(r"bytes=(\d+)-(\d*)", byte_range):
            first, end = int(bounds[1]), min(int(bounds[2] or size) + 1, size)
        elif suffix := re.fullmatch(r"bytes=-(\d+)", byte_range):
            first, end = max(0, size - int(suffix[1])), size
        else:
            first = end = 0
        if first >= end:
            return error_reply(416, "InvalidRange")
        return stored.reply(206, first, end, {"Content-Range": f"bytes {first}-{end - 1}/{size}"})

    def list_objects(self, parameters: dict[str, str]) -> Reply:
        """Implements ListObjectsV2. A continuation token is the first key of the next page."""
        prefix, delimiter = parameters.get("prefix", ""), parameters.get("delimiter", "")
        page_size = min(int(parameters.get("max-keys", KEYS_PER_PAGE)), KEYS_PER_PAGE)
        start_after = parameters.get("start-after", "")
        # S3 omits a common prefix that does not sort after `start-after`, even if some of its keys do.
        if delimiter and start_after.startswith(prefix) and (cut := start_after.find(delimiter, len(prefix))) >= 0:
            start_after = start_after[: cut + len(delimiter)] + LAST_CHARACTER
        position = max(
            bisect.bisect_left(self.keys, max(prefix, parameters.get("continuation-token", ""))),
            bisect.bisect_right(self.keys, start_after),
        )
        end = bisect.bisect_left(self.keys, prefix + LAST_CHARACTER) if page_size else position
        contents: list[str] = []
        prefixes: list[str] = []
        while position < end and len(contents) + len(prefixes) < page_size:
            key = self.keys[position]
            if delimiter and (cut := key.find(delimiter, len(prefix))) >= 0:
                common = key[: cut + len(delimiter)]
                prefixes.append(f"<CommonPrefixes>{element('Prefix', common)}</CommonPrefixes>")
                position = bisect.bisect_left(self.keys, common + LAST_CHARACTER)
            else:
                contents.append(self.listed_object(key))
                position += 1
        parts = [element("Name", BUCKET), element("Prefix", prefix), element("KeyCount", len(contents + prefixes))]
        parts.append(element("IsTruncated", "true" if position < end else "false"))
        if position < end:
            parts.append(element("NextContinuationToken", self.keys[position]))
        return xml_reply(200, f"<ListBucketResult>{''.join(parts + contents + prefixes)}</ListBucketResult>")

    def listed_object(self, key: str) -> str:
        modified = datetime.fromtimestamp(self.objects[key].modified // SECOND, UTC)
        values = {
            "Key": key,
            "LastModified": f"{modified:%Y-%m-%dT%H:%M:%S}.000Z",
            "ETag": self.objects[key].etag,
            "Size": self.objects[key].size,
            "StorageClass": "STANDARD",
        }
        return f"<Contents>{''.join(element(name, value) for name, value in values.items())}</Contents>"


class SlowS3:
    """Use `serving` to start one.

    In lockstep, the server responds only when no request has arrived for a while. Hundreds of parallel requests then
    count as one round trip, even if a busy machine needs more than the latency to send them.
    """

    def __init__(self, bucket: Bucket, listener: socket.socket, is_lockstep: bool) -> None:
        self.bucket, self.listener, self.is_lockstep = bucket, listener, is_lockstep
        self.next_round: asyncio.TimerHandle | None = None
        self.round = asyncio.Event()
        self.requests: list[Request] = []
        self.stopped = asyncio.Event()

    def takt_settings(self) -> Settings:
        return {
            "storage.backend": "s3",
            "storage.s3.bucket": BUCKET,
            "storage.s3.endpoint": f"{HOST}:{self.listener.getsockname()[1]}",
            "storage.s3.access_key": "benchmark",
            "storage.s3.secret_key": "benchmark",
            "storage.s3.insecure": True,
            "storage.s3.forcepathstyle": True,
        }

    async def run(self) -> None:
        server = await asyncio.start_server(self.serve_connection, sock=self.listener, backlog=4096)
        await self.stopped.wait()
        server.close()

    async def serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(ConnectionError, asyncio.IncompleteReadError, asyncio.CancelledError):
            while True:
                await self.serve_request(reader, writer)
        writer.close()

    async def serve_request(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request_line, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().splitlines()
        started = time.monotonic()
        method, target, _ = request_line.split()
        headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        await reader.readexactly(int(headers.get("content-length", 0)))
        address = urlsplit(target)
        key, detail = unquote(address.path).removeprefix(f"/{BUCKET}").removeprefix("/"), headers.get("range", "")
        if method not in ("GET", "HEAD"):
            reply = error_reply(403, "AccessDenied")
        elif key or method == "HEAD":
            reply = self.bucket.get(key, detail)
        else:
            parameters = dict(parse_qsl(address.query))
            method, key = "LIST", parameters.get("prefix", "")
            detail = parameters.get("continuation-token") or parameters.get("start-after", "")
            reply = self.bucket.list_objects(parameters)
        request = Request(method, key, detail, reply.status, 0 if method == "HEAD" else reply.size, started)
        self.requests.append(request)
        if self.is_lockstep:
            await self.wait_for_round()
        else:
            await asyncio.sleep(started + LATENCY_SECONDS - time.monotonic())
        await self.send(reply, request, writer)

    async def wait_for_round(self) -> None:
        if self.round.is_set():
            self.round = asyncio.Event()
        if self.next_round:
            self.next_round.cancel()
        self.next_round = asyncio.get_running_loop().call_later(LOCKSTEP_SECONDS, self.round.set)
        await self.round.wait()

    async def send(self, reply: Reply, request: Request, writer: asyncio.StreamWriter) -> None:
        headers = reply.headers | {"Content-Length": str(reply.size), "Date": formatdate(usegmt=True)}
        lines = [f"HTTP/1.1 {reply.status} {HTTPStatus(reply.status).phrase}"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        pending = "\r\n".join([*lines, "", ""]).encode()
        try:
            for chunk in reply.chunks if request.body_bytes else ():
                writer.write(pending)
                await writer.drain()
                pending = chunk
        finally:
            # Recorded before the last write, so that a request that depends on this response always starts later.
            request.ended = time.monotonic()
        writer.write(pending)
        await writer.drain()


@contextmanager
def serving(bucket: Bucket, is_lockstep: bool = False) -> Iterator[SlowS3]:
    """Runs the server on a free loopback port, in a thread."""
    with socket.create_server((HOST, 0)) as listener:
        server, loop = SlowS3(bucket, listener, is_lockstep), asyncio.new_event_loop()
        thread = threading.Thread(target=lambda: asyncio.run(server.run(), loop_factory=lambda: loop), daemon=True)
        thread.start()
        try:
            yield server
        finally:
            loop.call_soon_threadsafe(server.stopped.set)
            thread.join()
