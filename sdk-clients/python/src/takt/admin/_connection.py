"""Where the server is, and how to speak to it."""

from __future__ import annotations

import ssl
from pathlib import Path
from urllib.parse import urlsplit

import grpc

from takt.admin._refusal import Refusal

_OPTIONS = (
    # Channels share no connection, so a new channel is a new connection.
    ("grpc.use_local_subchannel_pool", 1),
    # gRPC's own pauses grow to two minutes, longer than a call waits.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 2_000),
    # Finds out, while a call is under way, that a connection has died without a word.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 10_000),
    ("grpc.http2.ping_timeout_ms", 10_000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.max_receive_message_length", -1),
)


class Connection:
    """Connects at the first call, so that it can be made before the event loop runs."""

    def __init__(self, endpoint: str, ca: Path | None, cert: Path | None, key: Path | None) -> None:
        url = urlsplit(endpoint)
        if "@" in endpoint:
            raise ValueError("the endpoint URL must not contain credentials; use a token instead")
        if url.scheme not in ("http", "https") or not url.hostname or url.path.strip("/"):
            raise ValueError(f"`{endpoint}` is not a URL such as `http://127.0.0.1:3200`")
        if (cert is None) != (key is None):
            raise ValueError("set both `cert` and `key` (TAKT_CERT and TAKT_KEY), or neither")
        self._target = url.netloc if url.port else f"{url.netloc}:{443 if url.scheme == 'https' else 80}"
        self._tls = _tls(ca, cert, key) if url.scheme == "https" else None
        self._shared: grpc.aio.Channel | None = None
        self._channels: set[grpc.aio.Channel] = set()
        self._closed = False

    def shared(self) -> grpc.aio.Channel:
        if self._shared is None or self._closed:
            self._shared = self.open()
        return self._shared

    def open(self) -> grpc.aio.Channel:
        """A channel with a connection of its own, until it is given to `release`."""
        if self._closed:
            raise Refusal(grpc.StatusCode.CANCELLED, "the client is closed")
        if self._tls is None:
            channel = grpc.aio.insecure_channel(self._target, _OPTIONS)
        else:
            channel = grpc.aio.secure_channel(self._target, self._tls, _OPTIONS)
        self._channels.add(channel)
        return channel

    async def release(self, channel: grpc.aio.Channel) -> None:
        self._channels.discard(channel)
        await channel.close(None)

    async def close(self) -> None:
        self._closed = True
        for channel in list(self._channels):
            await self.release(channel)


def _tls(ca: Path | None, cert: Path | None, key: Path | None) -> grpc.ChannelCredentials:
    # gRPC would take anything, and fail each call without saying why.
    try:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if ca:
            context.load_verify_locations(ca)
        if cert:
            context.load_cert_chain(cert, key, password="")
    except OSError as error:
        files = ", ".join(f"`{file}`" for file in (ca, cert, key) if file)
        raise ValueError(f"cannot load the PEM files {files}: {error}") from error
    return grpc.ssl_channel_credentials(*(file.read_bytes() if file else None for file in (ca, key, cert)))
