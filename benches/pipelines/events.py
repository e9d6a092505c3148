"""The log lines, log records and spans of a simulated web application."""

import functools
import json
import random
import time

from metrics import Payload
from support.wire import fixed64, key_values, nested, unsigned

# A compressor must not find a request's content in its window, so requests are drawn from this many items.
POOL_ITEMS = 5000
SPANS_PER_TRACE = 5
# Placeholders in cached encodings. Their replacements have the same length.
SECOND_PLACEHOLDER = b"YYYY-MM-DDThh:mm:ss"
TRACE_PLACEHOLDER = b"TRACE_ID"
MESSAGES = ("request completed", "cache miss", "session renewed", "order stored")


def _request_event(generator: random.Random) -> dict[str, str]:
    return {
        "level": generator.choices(["info", "debug", "warn", "error"], [7, 1, 1, 1])[0],
        "msg": generator.choice(MESSAGES),
        "method": generator.choice(["GET", "POST"]),
        "path": f"/api/v1/items{generator.randrange(20)}/{generator.randrange(10**6)}",
        "duration_ms": str(generator.randrange(900)),
        "user": f"customer{generator.randrange(5000)}@shop.example",
        "trace_id": generator.randbytes(16).hex(),
        "caller": "server/handler.go:142",
    }


@functools.cache
def _line_pool() -> list[bytes]:
    generator = random.Random(1)
    lines = (json.dumps(_request_event(generator), separators=(",", ":")).encode() for _ in range(POOL_ITEMS))
    return [b"%s.%09dZ stdout F %s\n" % (SECOND_PLACEHOLDER, index * 199_999, line) for index, line in enumerate(lines)]


@functools.cache
def _record_pool() -> list[bytes]:
    generator = random.Random(2)

    records = []
    for _ in range(POOL_ITEMS):
        event = _request_event(generator)
        body = nested(5, nested(1, f"{event['msg']} in {event['duration_ms']} ms"))
        attributes = key_values(6, {key: event[key] for key in ("method", "path", "user", "caller")})
        trace = nested(9, bytes.fromhex(event["trace_id"]))
        records.append(nested(2, fixed64(1, time.time_ns()), unsigned(2, 9), body, attributes, trace))

    return records


@functools.cache
def _span_pool() -> list[bytes]:
    generator = random.Random(3)

    spans = []
    for _ in range(POOL_ITEMS // SPANS_PER_TRACE):
        trace = nested(1, TRACE_PLACEHOLDER, generator.randbytes(8))
        parent = b""
        for depth in range(SPANS_PER_TRACE):
            event = _request_event(generator)
            route = event["path"].rpartition("/")[0]
            attributes = {
                "http.request.method": event["method"],
                "http.response.status_code": "200",
                "http.route": route,
                "url.path": event["path"],
                "server.address": "shop.example",
                "user_agent.original": "Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0",
            }

            span_id = generator.randbytes(8)
            start = time.time_ns()
            identity = trace + nested(2, span_id) + parent + nested(5, f"{event['method']} {route}")
            times = fixed64(7, start) + fixed64(8, start + generator.randrange(9 * 10**8))
            spans.append(nested(2, identity, unsigned(6, 2 + depth % 2), times, key_values(9, attributes)))
            parent = nested(4, span_id)

    return spans


def _draw(pool: list[bytes], count: int) -> bytes:
    start = random.randrange(len(pool) - count + 1)
    return b"".join(pool[start : start + count])


def container_lines(count: int) -> Payload:
    """Returns JSON lines of about 250 bytes in the CRI format, with the current second."""
    second = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime()).encode()
    return Payload(_draw(_line_pool(), count).replace(SECOND_PLACEHOLDER, second), count)


def otlp_records(count: int) -> Payload:
    """Returns log records with four attributes each."""
    return Payload(_draw(_record_pool(), count), count)


def otlp_spans(count: int) -> Payload:
    """Returns HTTP spans with six attributes each, and with new trace IDs."""
    return Payload(_draw(_span_pool(), count).replace(TRACE_PLACEHOLDER, random.randbytes(8)), count)
