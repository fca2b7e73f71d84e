"""A writable S3 server in memory. It counts requests, can delay or fail them, and ignores signatures."""

import asyncio
import bisect
import re
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple
from urllib.parse import parse_qsl, unquote
from xml.sax.saxutils import unescape

from loopback import Request
from ports import free_port
from slow_s3 import BUCKET, Bucket, Reply, StoredObject, element, error_reply, xml_reply
from takt import HOST, Settings

# S3's list prices in US East.
DOLLARS_PER_REQUEST = {"PUT": 5e-6, "POST": 5e-6, "LIST": 5e-6, "GET": 4e-7, "HEAD": 4e-7, "DELETE": 0}
SECONDS_PER_MONTH = 30 * 86_400
# The IDs, sequence numbers and journal names in a key.
VARIABLE_PARTS = re.compile(r"[0-9a-f-]{32,36}|\d{8,}|(?<=logs/)[^/]+")


class RequestKind(NamedTuple):
    method: str
    """`LIST` for a listing, `DELETE` for every deletion, otherwise the HTTP method."""
    key_pattern: str


@dataclass(frozen=True)
class Behaviour:
    """The way in which the server treats one request."""

    latency: float = 0.03
    fails: bool = False


HEALTHY = Behaviour()
FAILING = Behaviour(fails=True)

type Fault = Callable[[str, str], Behaviour]
"""Chooses the behaviour from the name of the calling process and the request's method."""


def monthly_dollars(counts: Counter[RequestKind], seconds: float) -> float:
    """Returns the cost of repeating the requests of `seconds` for a month."""
    dollars = sum(DOLLARS_PER_REQUEST[kind.method] * count for kind, count in counts.items())
    return dollars * SECONDS_PER_MONTH / seconds


class S3:
    def __init__(self) -> None:
        self.port = free_port()
        self.bucket = Bucket()
        self.uploads: dict[str, dict[int, bytes]] = {}
        self.counts: Counter[RequestKind] = Counter()
        self.fault: Fault | None = None

    def takt_settings(self, process: str) -> Settings:
        """The access key is the name of the process, so that a fault can affect only that process."""
        return {
            "storage.backend": "s3",
            "storage.s3.bucket": BUCKET,
            "storage.s3.prefix": "blocks",
            "storage.s3.endpoint": f"{HOST}:{self.port}",
            "storage.s3.access_key": process,
            "storage.s3.secret_key": "benchmark",
            "storage.s3.insecure": True,
            "storage.s3.forcepathstyle": True,
        }

    async def handle(self, request: Request) -> Reply:
        path, _, query = request.target.partition("?")
        parameters = dict(parse_qsl(query, keep_blank_values=True))
        method = request.method
        key = unquote(path).removeprefix(f"/{BUCKET}").removeprefix("/")
        if "list-type" in parameters:
            method = "LIST"
            key = parameters.get("prefix", "")
        elif "delete" in parameters:
            method = "DELETE"
        self.counts[RequestKind(method, VARIABLE_PARTS.sub("*", key))] += 1

        process = request.headers["authorization"].partition("Credential=")[2].partition("/")[0]
        behaviour = self.fault(process, method) if self.fault else HEALTHY
        await asyncio.sleep(behaviour.latency)
        if behaviour.fails:
            return error_reply(503, "SlowDown")

        if "uploads" in parameters or "uploadId" in parameters:
            return self.upload_in_parts(key, parameters, request)
        match method:
            case "LIST":
                return self.bucket.list_objects(parameters)
            case "GET" | "HEAD":
                return self.bucket.get(key, request.headers.get("range", ""))
            case "PUT" if "x-amz-copy-source" not in request.headers:
                return self.put(key, request)
            case "DELETE":
                listed = re.findall("<Key>(.*?)</Key>", request.body.decode())
                return self.delete([unescape(key) for key in listed] or [key])
        return error_reply(501, "NotImplemented")

    def store(self, key: str, content: bytes) -> str:
        """Returns the ETag of the new object."""
        stored = StoredObject(len(content), time.time_ns(), content)
        self.bucket.add(key, stored)
        return stored.etag

    def put(self, key: str, request: Request) -> Reply:
        if request.headers.get("if-none-match") == "*" and key in self.bucket.objects:
            return error_reply(412, "PreconditionFailed")
        return Reply(200, headers={"ETag": self.store(key, request.body)})

    def delete(self, keys: list[str]) -> Reply:
        for key in keys:
            if self.bucket.objects.pop(key, None):
                del self.bucket.keys[bisect.bisect_left(self.bucket.keys, key)]
        deleted = "".join(f"<Deleted>{element('Key', key)}</Deleted>" for key in keys)
        return xml_reply(200, f"<DeleteResult>{deleted}</DeleteResult>")

    def upload_in_parts(self, key: str, parameters: dict[str, str], request: Request) -> Reply:
        """Starts, continues, completes or aborts a multipart upload."""
        if "uploads" in parameters:
            upload_id = str(time.time_ns())
            self.uploads[upload_id] = {}
            return xml_reply(200, f"<Result>{element('UploadId', upload_id)}</Result>")

        upload_id = parameters["uploadId"]
        if upload_id not in self.uploads:
            return error_reply(404, "NoSuchUpload")
        if request.method == "PUT":
            self.uploads[upload_id][int(parameters["partNumber"])] = request.body
            return Reply(200, headers={"ETag": '"part"'})

        parts = self.uploads.pop(upload_id)
        if request.method == "DELETE":
            return Reply(204)
        etag = self.store(key, b"".join(parts[number] for number in sorted(parts)))
        return xml_reply(200, f"<Result>{element('ETag', etag)}</Result>")
