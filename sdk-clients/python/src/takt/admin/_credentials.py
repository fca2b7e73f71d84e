"""Where the token of a call comes from."""

from __future__ import annotations

import asyncio
import base64
import http.client
import json
import math
import os
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any, Protocol
from urllib.parse import quote_plus, urlencode, urlsplit

from grpc import StatusCode

from takt.admin._refusal import Refusal

_PROVIDER_TIMEOUT_SECONDS = 10
_RENEW_EARLY_SECONDS = 60


class Credential(Protocol):
    """A source of tokens."""

    async def token(self, refused: str | None) -> str:
        """Returns the token to send. The client calls this before each attempt of a call.

        `refused` is the token that the server has just rejected, if any: do not return it again from a cache.
        """


class Token:
    """A fixed token."""

    def __init__(self, token: str) -> None:
        self._token = token

    async def token(self, refused: str | None) -> str:
        return self._token


class TokenFile:
    """Reads the token from a file for each call, so you can replace the file. Raises `OSError` if it is unreadable."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self._path = Path(path).absolute()

    async def token(self, refused: str | None) -> str:
        return await asyncio.to_thread(self._path.read_text)


class Oidc:
    """Gets tokens from an OpenID provider (client credentials grant), and renews them shortly before they expire.

    Args:
        issuer: The provider's URL. It must serve `/.well-known/openid-configuration` under this URL.
        parameters: Extra parameters for the token request, such as `scope`, `audience` or `resource`.
    """

    def __init__(self, issuer: str, client_id: str, client_secret: str, **parameters: str) -> None:
        if urlsplit(issuer).scheme not in ("http", "https"):
            raise ValueError(f"the issuer `{issuer}` is not a URL such as `https://login.takt.example`")
        self._issuer = issuer.rstrip("/")
        self._basic = base64.b64encode(f"{quote_plus(client_id)}:{quote_plus(client_secret)}".encode()).decode()
        self._form = urlencode({"grant_type": "client_credentials", **parameters}).encode()
        self._token = ""
        self._renew_at = -math.inf
        self._fetching: asyncio.Future[str] | None = None

    async def token(self, refused: str | None) -> str:
        if self._token == refused:
            self._renew_at = -math.inf
        if time.time() < self._renew_at:
            return self._token
        if self._fetching is None or self._fetching.done():
            self._fetching = asyncio.ensure_future(self._renew())
        # Others may wait for the same fetch when this caller is cancelled.
        return await asyncio.shield(self._fetching)

    async def _renew(self) -> str:
        asked_at = time.time()
        self._token, lifetime = await asyncio.to_thread(self._fetch)
        self._renew_at = asked_at + max(lifetime / 2, lifetime - _RENEW_EARLY_SECONDS)
        return self._token

    def _fetch(self) -> tuple[str, float]:
        """A token and its lifetime in seconds. If the provider names none, it lasts until it is refused."""
        provider = self._ask(urllib.request.Request(f"{self._issuer}/.well-known/openid-configuration"))
        if str(provider.get("issuer")).rstrip("/") != self._issuer:
            raise self._refusal(f"reports the issuer `{provider.get('issuer')}`; configure that issuer instead")
        endpoint = str(provider.get("token_endpoint"))
        if urlsplit(endpoint).scheme not in ("https", urlsplit(self._issuer).scheme):
            raise self._refusal(f"has the non-HTTPS token endpoint `{endpoint}`; the client secret was not sent")
        request = urllib.request.Request(endpoint, data=self._form)
        request.add_unredirected_header("Authorization", f"Basic {self._basic}")
        answer = self._ask(request)
        if not isinstance(answer.get("access_token"), str):
            raise self._refusal("returned no `access_token`")
        return answer["access_token"], float(answer.get("expires_in") or math.inf)

    def _ask(self, request: urllib.request.Request) -> dict[str, Any]:
        try:
            with urllib.request.urlopen(request, timeout=_PROVIDER_TIMEOUT_SECONDS) as response:
                return _object(response.read())
        except urllib.error.HTTPError as error:
            with error:
                words = _object(error.read()).get("error", error.reason)
            code = StatusCode.UNAVAILABLE if error.code >= 500 or error.code == 429 else StatusCode.UNAUTHENTICATED
            raise self._refusal(f"returned HTTP {error.code} `{words}` at `{request.full_url}`", code) from None
        except (OSError, http.client.HTTPException) as error:
            raise self._refusal(f"cannot be reached: {error}", StatusCode.UNAVAILABLE) from error

    def _refusal(self, what: str, code: StatusCode = StatusCode.UNAUTHENTICATED) -> Refusal:
        return Refusal(code, f"the OpenID provider `{self._issuer}` {what}")


def _object(body: bytes) -> dict[str, Any]:
    """Empty unless it is a JSON object, so that the caller says which member it misses."""
    try:
        value = json.loads(body)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}
