"""The three shapes of a method. Each takes its request, or the fields of the request by name."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from typing import Any, overload

from google.protobuf.message import Message

from takt.admin._caller import Caller


class _Method[**Fields, Request: Message, Response: Message]:
    def __init__(self, caller: Caller, path: str, request: Callable[Fields, Request], response: type[Response]) -> None:
        self._caller = caller
        self._path = path
        self._request_type: Any = request
        self._response_type = response

    def _request(self, args: tuple[Any, ...], fields: dict[str, Any]) -> Any:
        """A message of our own, whichever way it was given."""
        request = self._request_type(**fields)
        if args:
            if fields or len(args) > 1 or not isinstance(args[0], self._request_type):
                raise TypeError(f"pass either one `{self._request_type.__name__}` or its fields as keyword arguments")
            request.CopyFrom(args[0])
        return request


class Unary[**Fields, Request: Message, Response: Message](_Method[Fields, Request, Response]):
    """A method with one response. Raises `Refusal` if the call fails."""

    @overload
    async def __call__(self, request: Request, /) -> Response: ...
    @overload
    async def __call__(self, *args: Fields.args, **fields: Fields.kwargs) -> Response: ...
    async def __call__(self, *args: Any, **fields: Any) -> Response:
        return await self._caller.unary(self._path, self._request(args, fields), self._response_type)


class Paged[**Fields, Request: Message, Response: Message, Item: Message](Unary[Fields, Request, Response]):
    """A list method. Call it to get one page, or use `items` to iterate over all pages."""

    def __init__(
        self, caller: Caller, path: str, request: Callable[Fields, Request], response: type[Response], item: type[Item]
    ) -> None:
        super().__init__(caller, path, request, response)
        fields = response.DESCRIPTOR.fields
        self._items = next(it.name for it in fields if it.is_repeated and it.message_type is item.DESCRIPTOR)

    @overload
    def items(self, request: Request, /) -> AsyncGenerator[Item]: ...
    @overload
    def items(self, *args: Fields.args, **fields: Fields.kwargs) -> AsyncGenerator[Item]: ...
    async def items(self, *args: Any, **fields: Any) -> AsyncGenerator[Item]:
        """Iterates over the items of all pages. Each page is fetched when it is needed, with its own timeout."""
        request = self._request(args, fields)
        while True:
            page: Any = await self(request)
            for item in getattr(page, self._items):
                yield item
            if not page.next_page_token:
                return
            request.page_token = page.next_page_token


class Stream[**Fields, Request: Message, Response: Message](_Method[Fields, Request, Response]):
    """A method with a stream of responses. It has no timeout, and raises `Refusal` if the stream fails."""

    @overload
    def __call__(self, request: Request, /) -> AsyncGenerator[Response]: ...
    @overload
    def __call__(self, *args: Fields.args, **fields: Fields.kwargs) -> AsyncGenerator[Response]: ...
    def __call__(self, *args: Any, **fields: Any) -> AsyncGenerator[Response]:
        return self._caller.stream(self._path, self._request(args, fields), self._response_type)
