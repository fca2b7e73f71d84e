"""An asyncio client for Takt's admin API. Start with `Client`; the messages are in `takt.admin.v1`."""

from takt.admin._client import Client
from takt.admin._credentials import Credential, Oidc, Token, TokenFile
from takt.admin._refusal import Refusal
from takt.reasons.v1.reasons_pb2 import Reason

__all__ = ["Client", "Credential", "Oidc", "Reason", "Refusal", "Token", "TokenFile"]
