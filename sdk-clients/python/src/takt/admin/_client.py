"""The client, and what it takes from the environment."""

from __future__ import annotations

import dataclasses
import os
from collections.abc import AsyncGenerator, Iterable
from pathlib import Path
from urllib.parse import urlsplit

from takt.admin._caller import Caller
from takt.admin._connection import Connection
from takt.admin._credentials import Credential, Token, TokenFile
from takt.admin._services import Services
from takt.admin._watch import watch
from takt.admin.v1 import Resource, WatchRequest, WatchResponse

_ENDPOINT = "http://127.0.0.1:3200"
_ADMIN_TOKEN = Path("takt-data/control/admin.token")


class Client(Services):
    """A client with an attribute for each admin API service, as in `await client.tenant.get_tenant(tenant="shop")`.

    It connects on its first call and must stay on that event loop. Close it, or use it with `async with`.

    Args:
        endpoint: The server's URL. Defaults to `TAKT_ENDPOINT`, then to `http://127.0.0.1:3200`.
        credential: A token or a `Credential`. Defaults to the token in the file that `TAKT_TOKEN_FILE` names.
            If that is unset, the server is on localhost and there is no `cert`, the client uses
            `takt-data/control/admin.token` in the current directory, if it exists.
        ca: PEM file with the CAs to trust for `https`. Defaults to `TAKT_CA`, then to gRPC's public CAs.
        cert: PEM file with the client certificate. Defaults to `TAKT_CERT`.
        key: PEM file with the client certificate's private key. Defaults to `TAKT_KEY`.
        timeout: Timeout for a call in seconds, including its retries.

    Raises:
        ValueError: The endpoint, the timeout or the PEM files are invalid.
    """

    def __init__(
        self,
        endpoint: str | None = None,
        credential: str | Credential | None = None,
        *,
        ca: str | os.PathLike[str] | None = None,
        cert: str | os.PathLike[str] | None = None,
        key: str | os.PathLike[str] | None = None,
        timeout: float = 30,
    ) -> None:
        if not 0 < timeout < float("inf"):
            raise ValueError(f"the timeout `{timeout}` is not a positive number of seconds")
        if endpoint is None:
            endpoint = os.environ.get("TAKT_ENDPOINT") or _ENDPOINT
        cert = _file(cert, "TAKT_CERT")
        connection = Connection(endpoint, _file(ca, "TAKT_CA"), cert, _file(key, "TAKT_KEY"))
        if isinstance(credential, str):
            credential = Token(credential)
        elif credential is None:
            credential = _found_credential(endpoint, has_cert=cert is not None)
        self._bind(Caller(connection, credential, timeout))

    def _bind(self, caller: Caller) -> None:
        super().__init__(caller)
        self._caller = caller

    def dry_run(self) -> Client:
        """Returns a client that shares this connection and previews changes without applying them.

        Reads and `watch` work normally. Other methods without a `change` field fail and are not sent.
        """
        view = object.__new__(Client)
        view._bind(dataclasses.replace(self._caller, dry_run=True))
        return view

    def watch(
        self,
        *,
        after_revision: int = 0,
        resources: Iterable[Resource | str] = (),
        tenant: str = "",
        name: str = "",
        from_now: bool = False,
    ) -> AsyncGenerator[WatchResponse]:
        """Streams the current state and then every change, one complete revision at a time.

        The arguments are the fields of `WatchRequest`. After a lost connection, the watch resumes from the last
        complete revision. It always yields the first response, and after that only responses with changes or
        `reset`. On `reset`, discard your state: the response is a full snapshot. The watch ends when it is
        cancelled, or with a `Refusal` that is not retryable.
        """
        request = WatchRequest(
            after_revision=after_revision, resources=resources, tenant=tenant, name=name, from_now=from_now
        )
        return watch(self._caller, request)

    async def close(self) -> None:
        """Cancels all calls and watches, including those of `dry_run` clients."""
        await self._caller.connection.close()

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


def _file(given: str | os.PathLike[str] | None, variable: str) -> Path | None:
    path = given or os.environ.get(variable)
    return Path(path) if path else None


def _found_credential(endpoint: str, *, has_cert: bool) -> Credential | None:
    if path := os.environ.get("TAKT_TOKEN_FILE"):
        return TokenFile(path)
    # A token that is only found must not leave this machine.
    is_here = urlsplit(endpoint).hostname in ("127.0.0.1", "::1", "localhost")
    return TokenFile(_ADMIN_TOKEN) if is_here and not has_cert and _ADMIN_TOKEN.exists() else None
