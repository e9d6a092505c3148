"""Estimates the number of items that a receiver has stored, after the measurement."""

import gzip
import random
from collections.abc import Mapping
from typing import NamedTuple

from metrics import SERIES_PER_HISTOGRAM
from pods import REPLICA_SET_HASH
from support.receiver import Route
from support.wire import nested_fields, read_varint, snappy_decompress

# Decoding everything in Python would take longer than the measurement.
DECODED_BYTES_PER_ROUTE = 4 * 2**20

# Maps the number of a field to its own layout, or to the number of items that it represents.
type Layout = Mapping[int, Layout | int]

LAYOUTS: Mapping[Route, Layout] = {
    Route.REMOTE_WRITE: {1: {2: 1, 4: 1}},
    Route.REMOTE_WRITE_2: {5: {2: 1, 3: 1}},
    Route.LOKI: {1: {2: 1}},
    Route.OTLP_METRICS: {1: {2: {2: {5: {1: 1}, 7: {1: 1}, 9: {1: SERIES_PER_HISTOGRAM}}}}},
    Route.OTLP_LOGS: {1: {2: {2: 1}}},
    Route.OTLP_TRACES: {1: {2: {2: 1}}},
}


def _count_items(message: bytes, layout: Layout) -> int:
    total = 0
    for field, content in nested_fields(message):
        inner = layout.get(field, 0)
        total += inner if isinstance(inner, int) else _count_items(content, inner)

    return total


class Delivery(NamedTuple):
    """The totals of the requests to one route."""

    items: float
    wire_bytes: int
    # Whether a decoded request has the name of a pod.
    names_pods: bool


def estimate(route: Route, bodies: list[bytes]) -> Delivery:
    """Counts the items of randomly chosen requests, and scales the count by the uncompressed size of all."""
    is_gzip = route.startswith("/v1/")
    # Both formats store that size: gzip at the end, and snappy at the start.
    total_bytes = sum(int.from_bytes(body[-4:], "little") if is_gzip else read_varint(body, 0)[0] for body in bodies)

    items = 0
    decoded_bytes = 0
    names_pods = False
    for body in random.sample(bodies, len(bodies)):
        message = gzip.decompress(body) if is_gzip else snappy_decompress(body)
        items += _count_items(message, LAYOUTS[route])
        names_pods |= REPLICA_SET_HASH.encode() in message

        decoded_bytes += len(message)
        if decoded_bytes > DECODED_BYTES_PER_ROUTE:
            break

    return Delivery(items * total_bytes / max(decoded_bytes, 1), sum(map(len, bodies)), names_pods)
