"""A minimal HTTP/1.1 server for the mocks. `http.server` would use more CPU than the collector."""

import asyncio
import functools
import re
import threading
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from http import HTTPStatus
from typing import NamedTuple, cast

from support.process import Address

CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)

# Returns the encoded response to a request's target and body.
Handler = Callable[[str, bytes], bytes]


def response(content_type: str, body: bytes, headers: Sequence[str] = (), status: HTTPStatus = HTTPStatus.OK) -> bytes:
    """Encodes a complete response."""
    lines = [f"HTTP/1.1 {status.value} {status.phrase}", f"Content-Type: {content_type}", f"Content-Length: {len(body)}", *headers]
    return "\r\n".join([*lines, "", ""]).encode() + body


def unfinished_response(content_type: str, body: bytes) -> bytes:
    """Encodes the start of a stream, which stays open until the client closes it."""
    head = f"HTTP/1.1 200 OK\r\nContent-Type: {content_type}\r\nTransfer-Encoding: chunked\r\n\r\n".encode()
    return head + b"%x\r\n%s\r\n" % (len(body), body) if body else head


class _Head(NamedTuple):
    target: str
    body_start: int
    body_end: int


class _Connection(asyncio.Protocol):
    """Supports neither pipelining nor chunked requests, which no agent uses."""

    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self._buffer = bytearray()
        self._head: _Head | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        head = self._head = self._head or self._parse_head()
        if head is None or len(self._buffer) < head.body_end:
            return

        body = bytes(self._buffer[head.body_start : head.body_end])
        self._buffer.clear()
        self._head = None
        self._transport.write(self._handler(head.target, body))

    def _parse_head(self) -> _Head | None:
        end = self._buffer.find(b"\r\n\r\n")
        if end < 0:
            return None

        head = bytes(self._buffer[:end])
        length = CONTENT_LENGTH.search(head)
        return _Head(head.split(b" ", 2)[1].decode(), end + 4, end + 4 + (int(length[1]) if length else 0))


@functools.cache
def _event_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


def serve(handler: Handler, cleanup: ExitStack, host: str = "127.0.0.1") -> Address:
    """Listens on a loopback address until the cleanup. The handlers of all servers share one thread."""
    loop = _event_loop()
    starting = loop.create_server(lambda: _Connection(handler), host, 0, backlog=1024)
    server = asyncio.run_coroutine_threadsafe(starting, loop).result()

    cleanup.callback(loop.call_soon_threadsafe, server.close)
    return Address(host, server.sockets[0].getsockname()[1])
