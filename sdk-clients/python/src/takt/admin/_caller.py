"""Carries out calls by the conventions of the contract; it knows no method by name."""

from __future__ import annotations

import asyncio
import time
import uuid
from collections.abc import AsyncGenerator
from dataclasses import dataclass
from typing import Any

import grpc
from google.protobuf.message import Message

from takt.admin._attempts import Attempts
from takt.admin._connection import Connection
from takt.admin._credentials import Credential
from takt.admin._refusal import Refusal, refusal_of


@dataclass(frozen=True, repr=False)
class Caller:
    connection: Connection
    credential: Credential | None
    timeout: float
    dry_run: bool = False

    async def unary[Response: Message](self, path: str, request: Any, response: type[Response]) -> Response:
        """Fills in the `change` of the request, which therefore must not be the user's own message."""
        changes = "change" in request.DESCRIPTOR.fields_by_name
        reads = path.rpartition("/")[2].startswith(("Get", "List"))
        if changes:
            request.change.command_id = request.change.command_id or str(uuid.uuid4())
            request.change.dry_run |= self.dry_run
        elif not reads:
            self._refuse_in_dry_run(path)
        attempts = Attempts(self.credential, repeatable=changes or reads)
        deadline = time.monotonic() + self.timeout
        while True:
            try:
                return response.FromString(await self._attempt(path, request.SerializeToString(), attempts, deadline))
            except Refusal as refusal:
                pause = attempts.pause_after(refusal)
                if time.monotonic() + pause >= deadline:
                    raise
            await asyncio.sleep(pause)

    async def _attempt(self, path: str, request: bytes, attempts: Attempts, deadline: float) -> bytes:
        try:
            metadata = await asyncio.wait_for(attempts.metadata(), deadline - time.monotonic())
        except TimeoutError:
            raise Refusal(grpc.StatusCode.DEADLINE_EXCEEDED, "timed out waiting for a token") from None
        method: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = self.connection.shared().unary_unary(path)
        try:
            return await method(request, metadata=metadata, timeout=deadline - time.monotonic())
        except grpc.aio.AioRpcError as error:
            raise refusal_of(error) from None

    async def stream[Response: Message](
        self, path: str, request: Message, response: type[Response]
    ) -> AsyncGenerator[Response]:
        self._refuse_in_dry_run(path)
        attempts = Attempts(self.credential, repeatable=False)
        begun = False
        while True:
            call = start(self.connection.shared(), path, request, await attempts.metadata())
            try:
                while (answer := await read(call, response)) is not None:
                    begun = True
                    yield answer
                return
            except Refusal as refusal:
                if begun:
                    raise
                await asyncio.sleep(attempts.pause_after(refusal))
            finally:
                call.cancel()

    def _refuse_in_dry_run(self, path: str) -> None:
        if self.dry_run:
            message = f"`{path.rpartition('.')[2]}` does not support dry runs; call it on the regular client"
            raise Refusal(grpc.StatusCode.FAILED_PRECONDITION, message)


def start(
    channel: grpc.aio.Channel, path: str, request: Message, metadata: tuple[tuple[str, str], ...]
) -> grpc.aio.UnaryStreamCall[bytes, bytes]:
    method: grpc.aio.UnaryStreamMultiCallable[bytes, bytes] = channel.unary_stream(path)
    return method(request.SerializeToString(), metadata=metadata)


async def read[Response: Message](
    call: grpc.aio.UnaryStreamCall[bytes, bytes], response: type[Response]
) -> Response | None:
    """The next message of a stream; `None` at its end."""
    try:
        answer = await call.read()
    except grpc.aio.AioRpcError as error:
        raise refusal_of(error) from None
    return response.FromString(answer) if isinstance(answer, bytes) else None
