"""A small asynchronous HTTP/1.1 client and server. Both use only the loopback address."""

import asyncio
import json
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus

from slow_s3 import Reply
from takt import HOST, Json

# Shorter than the time after which Takt closes an idle connection.
MAX_IDLE_SECONDS = 8
# The statuses of requests that got no response.
CONNECTION_REFUSED = -1
NO_RESPONSE = 0

type Headers = dict[str, str]
"""Received headers have lowercase names."""


@dataclass(frozen=True)
class Request:
    method: str
    target: str
    headers: Headers = field(default_factory=dict)
    body: bytes = b""


@dataclass(frozen=True)
class Response:
    status: int
    body: bytes
    headers: Headers = field(default_factory=dict)

    @property
    def summary(self) -> str:
        return f"{self.status} {self.body[:150].decode('ascii', 'ignore')}"

    def json(self) -> Json:
        return dict(json.loads(self.body))


def encode_message(first_line: str, headers: Headers, body: bytes) -> bytes:
    lines = [first_line, *(f"{name}: {value}" for name, value in headers.items())]
    return "\r\n".join([*lines, "", ""]).encode() + body


async def read_message(reader: asyncio.StreamReader) -> tuple[str, Headers, bytes]:
    """Returns the first line, the headers and the body of a request or response."""
    first_line, *lines = (await reader.readuntil(b"\r\n\r\n")).decode("latin1").rstrip().split("\r\n")
    headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
    if headers.get("transfer-encoding") != "chunked":
        return first_line, headers, await reader.readexactly(int(headers.get("content-length", 0)))

    body = bytearray()
    while True:
        size = int(await reader.readuntil(b"\r\n"), 16)
        body += (await reader.readexactly(size + 2))[:size]
        if size == 0:
            return first_line, headers, bytes(body)


@dataclass
class Connection:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    last_used: float = 0

    def is_reusable(self) -> bool:
        is_closed = self.reader.at_eof() or self.writer.is_closing()
        return not is_closed and time.time() - self.last_used <= MAX_IDLE_SECONDS


class HttpClient:
    """Reuses connections, and never retries."""

    def __init__(self) -> None:
        self.idle: defaultdict[int, list[Connection]] = defaultdict(list)

    async def call(self, port: int, request: Request, timeout: float = 30) -> Response:
        try:
            async with asyncio.timeout(timeout):
                return await self.exchange(port, request)
        except ConnectionRefusedError:
            return Response(CONNECTION_REFUSED, b"connection refused")
        except (OSError, EOFError) as error:
            return Response(NO_RESPONSE, type(error).__name__.encode())

    async def exchange(self, port: int, request: Request) -> Response:
        connection = await self.connect(port)
        sent_headers = request.headers | {"Host": HOST, "Content-Length": str(len(request.body))}
        message = encode_message(f"{request.method} {request.target} HTTP/1.1", sent_headers, request.body)
        try:
            connection.writer.write(message)
            status_line, headers, body = await read_message(connection.reader)
        except BaseException:
            connection.writer.close()
            raise

        if headers.get("connection") == "close":
            connection.writer.close()
        else:
            connection.last_used = time.time()
            self.idle[port].append(connection)
        return Response(int(status_line.split()[1]), body, headers)

    async def connect(self, port: int) -> Connection:
        while self.idle[port]:
            connection = self.idle[port].pop()
            if connection.is_reusable():
                return connection
            connection.writer.close()
        return Connection(*await asyncio.open_connection(HOST, port))

    def close(self) -> None:
        for connections in self.idle.values():
            for connection in connections:
                connection.writer.close()


async def serve(port: int, handle: Callable[[Request], Awaitable[Reply]]) -> asyncio.Server:
    async def serve_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError, asyncio.IncompleteReadError, asyncio.CancelledError):
            while True:
                request_line, headers, body = await read_message(reader)
                method, target, _ = request_line.split()
                reply = await handle(Request(method, target, headers, body))

                status_line = f"HTTP/1.1 {reply.status} {HTTPStatus(reply.status).phrase}"
                content = b"" if method == "HEAD" else b"".join(reply.chunks)
                writer.write(encode_message(status_line, reply.headers | {"Content-Length": str(reply.size)}, content))
                await writer.drain()
        writer.close()

    return await asyncio.start_server(serve_connection, HOST, port, backlog=2048, limit=1 << 20)
