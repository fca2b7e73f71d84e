"""An HTTP server that stands in for Prometheus and for webhooks."""

import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pyarrow

import harness
from harness import HOST

RECEIVER_URL = f"http://{HOST}:{harness.REMOTE_WRITE}"

# The uncompressed bodies of the requests to each path.
type Received = defaultdict[str, list[bytes]]


@contextmanager
def receiver(received: Received) -> Iterator[None]:
    """Accepts every POST to `RECEIVER_URL`, and adds it to `received`."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            received[self.path].append(unsnappy(body) if self.headers["Content-Encoding"] == "snappy" else body)
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with HTTPServer((HOST, harness.REMOTE_WRITE), Handler) as server:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}).start()
        try:
            yield
        finally:
            server.shutdown()


def unsnappy(block: bytes) -> bytes:
    """Decompresses a Snappy block, which begins with its uncompressed size as a varint."""
    digits = next(index for index, byte in enumerate(block) if byte < 128) + 1
    size = sum((byte & 127) << 7 * index for index, byte in enumerate(block[:digits]))
    return bytes(pyarrow.decompress(block, size, "snappy"))
