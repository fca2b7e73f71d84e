"""What lies between two attempts of one call: a new token, or a pause."""

from __future__ import annotations

import random
import re

from grpc import StatusCode

from takt.admin._credentials import Credential, Token
from takt.admin._refusal import Refusal

_BACKOFF_SECONDS_MIN = 0.1
_BACKOFF_SECONDS_MAX = 5.0


class Attempts:
    """The failures of a call since it last succeeded."""

    def __init__(self, credential: Credential | None, *, repeatable: bool) -> None:
        self._credential = credential
        self._repeatable = repeatable
        self._presented: str | None = None
        self._refused: str | None = None
        self.succeeded()

    def succeeded(self) -> None:
        self._may_renew = not isinstance(self._credential, Token)
        self._backoff = _BACKOFF_SECONDS_MIN

    async def metadata(self) -> tuple[tuple[str, str], ...]:
        """The headers of the next attempt."""
        if self._credential is None:
            return ()
        self._presented = None
        token = await self._credential.token(self._refused)
        # gRPC's own complaint would quote the token.
        if not re.fullmatch("[!-~]+", token.strip()):
            raise ValueError("the token is empty or contains characters that are not allowed in an HTTP header")
        self._presented, self._refused = token, None
        return (("authorization", f"Bearer {token.strip()}"),)

    def pause_after(self, refusal: Refusal) -> float:
        """Seconds to wait before the next attempt. Raises the refusal if there is to be none."""
        # Nothing was carried out for an unknown caller, so any method may be repeated.
        if refusal.code == StatusCode.UNAUTHENTICATED and self._may_renew and self._presented is not None:
            self._may_renew, self._refused = False, self._presented
            return 0
        passes = refusal.code == StatusCode.UNAVAILABLE or (
            refusal.code == StatusCode.RESOURCE_EXHAUSTED and refusal.retry_after is not None
        )
        if not (passes and self._repeatable):
            raise refusal
        if refusal.retry_after:
            return refusal.retry_after
        backoff, self._backoff = self._backoff, min(2 * self._backoff, _BACKOFF_SECONDS_MAX)
        return random.uniform(backoff / 2, backoff)
