"""`ResourceService.Watch`, resumed for ever."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing

from grpc import StatusCode

from takt.admin._attempts import Attempts
from takt.admin._caller import Caller, read, start
from takt.admin._refusal import Refusal
from takt.admin.v1 import WatchRequest, WatchResponse

_PATH = "/takt.admin.v1.ResourceService/Watch"
# The server speaks every two seconds.
_SILENCE_SECONDS = 10.0


async def watch(caller: Caller, request: WatchRequest) -> AsyncGenerator[WatchResponse]:
    """Moves `request` on, which therefore must not be the user's own message."""
    attempts = Attempts(caller.credential, repeatable=True)
    first = True
    while True:
        try:
            async with aclosing(_revisions(caller, request, attempts)) as revisions:
                async for whole in revisions:
                    attempts.succeeded()
                    request.after_revision, request.from_now = whole.revision, False
                    if first or whole.reset or whole.changes:
                        first = False
                        yield whole
        except Refusal as refusal:
            await asyncio.sleep(attempts.pause_after(refusal))


async def _revisions(caller: Caller, request: WatchRequest, attempts: Attempts) -> AsyncGenerator[WatchResponse]:
    """The whole revisions of one stream, until a `Refusal`."""
    metadata = await attempts.metadata()
    # A connection of its own: one that has gone silent would swallow the next stream, too.
    channel = caller.connection.open()
    try:
        call = start(channel, _PATH, request, metadata)
        whole = WatchResponse()
        while (part := await asyncio.wait_for(read(call, WatchResponse), _SILENCE_SECONDS)) is not None:
            whole.MergeFrom(part)
            if not part.more:
                whole.more = False
                yield whole
                whole = WatchResponse()
        raise Refusal(StatusCode.UNAVAILABLE, "the server closed the watch stream")
    except TimeoutError:
        raise Refusal(StatusCode.UNAVAILABLE, "the watch timed out: the server stopped sending heartbeats") from None
    finally:
        await caller.connection.release(channel)
