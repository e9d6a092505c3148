"""The metrics of a simulated web application, in each format. Encodings are cached, to keep the mocks cheap."""

import functools
import gzip
import itertools
import random
import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple

from pods import Pod
from support.server import response
from support.wire import (
    double,
    fixed64,
    key_values,
    label_pairs,
    nested,
    snappy_literal,
    unsigned,
    varint,
    zigzag,
)

# The allowlist of the reference installation keeps the names with this prefix.
PREFIX = "reference_"
BOUNDS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
# The buckets with that for infinity, the sum and the count.
SERIES_PER_HISTOGRAM = len(BOUNDS) + 3
# One histogram, six counters and five gauges.
SERIES_PER_GROUP = SERIES_PER_HISTOGRAM + 11
MAX_SUBSYSTEMS = 40
NATIVE_BUCKETS = 3 * (len(BOUNDS) + 1)
CACHED_ROUNDS = 64

STARTED_NS = time.time_ns()
# Placeholders in cached encodings. Their replacements have the same length.
TIME_PLACEHOLDER = 0x7E7D7C7B7A797877
ID_PLACEHOLDER = "################"


class Kind(Enum):
    """The type of a metric. The values are those of Prometheus's protobuf format."""

    COUNTER = 0
    GAUGE = 1
    HISTOGRAM = 4


class Change(Enum):
    """What differs between the rounds of an application, apart from the values."""

    NOTHING = auto()
    ORDER = auto()
    ONE_MORE_HISTOGRAM = auto()
    ALL_SERIES = auto()


class Exposition(Enum):
    """The format of a target's page."""

    TEXT = auto()
    PROTOBUF = auto()
    NATIVE_HISTOGRAMS = auto()


class Point(NamedTuple):
    """The labels and the value of a counter, a gauge or a histogram."""

    labels: dict[str, str]
    value: int

    def buckets(self) -> list[int]:
        """Returns the count of each bucket of a histogram. The counts are not cumulative."""
        return [self.value // (index + 1) for index in range(len(BOUNDS) + 1)]

    def total(self) -> float:
        """Returns the sum of a histogram."""
        return self.value * 0.1173


class Family(NamedTuple):
    """A metric with its points."""

    name: str
    kind: Kind
    points: list[Point]


class Payload(NamedTuple):
    """Encoded data, and the number of its samples, lines or spans."""

    data: bytes
    items: int


@dataclass(frozen=True)
class Application:
    """The shape of an application's metrics. Histograms are 56% of the series, and half of the values change."""

    series: int
    change: Change = Change.NOTHING

    def families(self, round_: int) -> Iterator[Family]:
        """Yields the metrics of a scrape or an export."""
        groups = self.series // SERIES_PER_GROUP
        subsystems = min(groups, MAX_SUBSYSTEMS)
        histograms = groups + (round_ if self.change is Change.ONE_MORE_HISTOGRAM else 0)

        shapes = [("request_duration_seconds", Kind.HISTOGRAM, histograms)]
        for subsystem in range(subsystems):
            shapes.append((f"subsystem{subsystem}_operations_total", Kind.COUNTER, 6 * groups // subsystems))
            shapes.append((f"subsystem{subsystem}_usage_bytes", Kind.GAUGE, 5 * groups // subsystems))

        order = random.Random(round_)
        for number, (name, kind, count) in enumerate(shapes):
            points = [self._point(number, index, round_) for index in range(count)]
            if self.change is Change.ORDER:
                order.shuffle(points)
            yield Family(PREFIX + name, kind, points)

    def _point(self, family: int, index: int, round_: int) -> Point:
        labels = {"method": ("GET", "POST", "PUT")[index % 3], "route": f"/api/v1/items{index // 3}", "status": "200"}
        if self.change is Change.ALL_SERIES:
            labels["trace"] = ID_PLACEHOLDER

        increase = round_ * (29 + family + index) if index % 2 else 0
        return Point(labels, 1000 + 6151 * family + 769 * index + increase)


def _samples(family: Family) -> Iterator[tuple[str, dict[str, str], float]]:
    for point in family.points:
        if family.kind is not Kind.HISTOGRAM:
            yield family.name, point.labels, point.value
            continue

        for bound, count in zip([*BOUNDS, "+Inf"], itertools.accumulate(point.buckets()), strict=True):
            yield f"{family.name}_bucket", point.labels | {"le": str(bound)}, count
        yield f"{family.name}_sum", point.labels, point.total()
        yield f"{family.name}_count", point.labels, sum(point.buckets())


def _series(families: list[Family]) -> int:
    return sum(len(each.points) * (SERIES_PER_HISTOGRAM if each.kind is Kind.HISTOGRAM else 1) for each in families)


def _text_family(family: Family) -> bytes:
    lines = [f"# HELP {family.name} A metric of the benchmark.", f"# TYPE {family.name} {family.kind.name.lower()}"]
    for name, labels, value in _samples(family):
        pairs = ",".join(f'{label}="{text}"' for label, text in labels.items())
        lines.append(f"{name}{{{pairs}}} {value}")

    return "\n".join([*lines, ""]).encode()


def _classic_histogram(point: Point) -> bytes:
    counts = list(itertools.accumulate(point.buckets()))
    buckets = (nested(3, unsigned(1, count), double(2, bound)) for bound, count in zip(BOUNDS, counts, strict=False))
    return nested(7, unsigned(1, counts[-1]), double(2, point.total()), *buckets)


def _native_histogram(point: Point) -> bytes:
    counts = point.buckets() * 3
    schema = zigzag(5, 3) + double(6, 2.0**-128)
    span = nested(12, zigzag(1, -40), unsigned(2, NATIVE_BUCKETS))
    deltas = (zigzag(13, count - previous) for previous, count in itertools.pairwise([0, *counts]))
    return nested(7, unsigned(1, sum(counts)), double(2, point.total()), schema, span, *deltas)


def _protobuf_family(family: Family, exposition: Exposition) -> bytes:
    def value(point: Point) -> bytes:
        if family.kind is not Kind.HISTOGRAM:
            return nested(3 if family.kind is Kind.COUNTER else 2, double(1, point.value))
        return _native_histogram(point) if exposition is Exposition.NATIVE_HISTOGRAMS else _classic_histogram(point)

    message = nested(1, family.name) + nested(2, "A metric of the benchmark.") + unsigned(3, family.kind.value)
    message += b"".join(nested(4, label_pairs(1, point.labels), value(point)) for point in family.points)
    return varint(len(message)) + message


@functools.lru_cache(CACHED_ROUNDS)
def scrape_response(application: Application, exposition: Exposition, round_: int) -> Payload:
    """Returns an HTTP response with a gzipped page. A native histogram is one sample."""
    families = list(application.families(round_))

    if exposition is Exposition.TEXT:
        content_type = "text/plain; version=0.0.4"
        page = b"".join(map(_text_family, families))
    else:
        content_type = "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"
        page = b"".join(_protobuf_family(family, exposition) for family in families)

    is_native = exposition is Exposition.NATIVE_HISTOGRAMS
    samples = sum(len(family.points) for family in families) if is_native else _series(families)
    return Payload(response(content_type, gzip.compress(page, 6), ["Content-Encoding: gzip"]), samples)


def _otlp_metric(family: Family) -> bytes:
    times = fixed64(2, STARTED_NS) + fixed64(3, TIME_PLACEHOLDER)
    cumulative = unsigned(2, 2)

    def number(point: Point) -> bytes:
        return nested(1, times, double(4, point.value), key_values(7, point.labels))

    def histogram(point: Point) -> bytes:
        counts = point.buckets()
        totals = fixed64(4, sum(counts)) + double(5, point.total())
        buckets = nested(6, struct.pack(f"<{len(counts)}Q", *counts)) + nested(7, struct.pack(f"<{len(BOUNDS)}d", *BOUNDS))
        return nested(1, times, totals, buckets, key_values(9, point.labels))

    match family.kind:
        case Kind.GAUGE:
            data = nested(5, *map(number, family.points))
        case Kind.COUNTER:
            data = nested(7, *map(number, family.points), cumulative, unsigned(3, 1))
        case Kind.HISTOGRAM:
            data = nested(9, *map(histogram, family.points), cumulative)

    return nested(2, nested(1, family.name), data)


@functools.lru_cache(CACHED_ROUNDS)
def _otlp_template(application: Application, round_: int) -> Payload:
    families = list(application.families(round_))
    return Payload(b"".join(map(_otlp_metric, families)), _series(families))


def _with_new_id(data: bytes) -> bytes:
    return data.replace(ID_PLACEHOLDER.encode(), random.randbytes(len(ID_PLACEHOLDER) // 2).hex().encode())


def otlp_metrics(application: Application, round_: int) -> Payload:
    """Returns OTLP metrics with the current time. The items are the samples that Prometheus would store."""
    template = _otlp_template(application, round_)
    data = template.data.replace(struct.pack("<Q", TIME_PLACEHOLDER), struct.pack("<Q", time.time_ns()))
    return Payload(_with_new_id(data) if application.change is Change.ALL_SERIES else data, template.items)


@functools.cache
def _write_template(series: int) -> Payload:
    families = list(Application(series, Change.ALL_SERIES).families(0))

    encoded = []
    for name, labels, value in itertools.chain.from_iterable(map(_samples, families)):
        pairs = label_pairs(1, dict(sorted({"__name__": name, **Pod(0).labels(), **labels}.items())))
        encoded.append(nested(1, pairs, nested(2, double(1, value), unsigned(2, STARTED_NS // 10**6))))

    return Payload(b"".join(encoded), len(encoded))


def write_request_with_new_series(series: int) -> Payload:
    """Returns a remote write request whose series are in no other request. Its snappy block is one literal."""
    template = _write_template(series)
    data = template.data.replace(unsigned(2, STARTED_NS // 10**6), unsigned(2, time.time_ns() // 10**6))
    return Payload(snappy_literal(_with_new_id(data)), template.items)
