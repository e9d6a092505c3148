"""The traces of the benchmark, and their encoding as OTLP requests that can be sent again with new IDs."""

import os
import random
import time
from collections.abc import Mapping
from typing import NamedTuple

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
)
from opentelemetry.proto.common.v1.common_pb2 import AnyValue, KeyValue
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status
from opentelemetry.trace import SpanKind


class Operation(NamedTuple):
    """A span of each trace."""

    service: str
    kind: SpanKind
    route: str


# Each span is the parent of the next. Only the last one can have an error.
OPERATIONS = (
    Operation("frontend", SpanKind.SERVER, "/cart/checkout"),
    Operation("frontend", SpanKind.CLIENT, "/api/orders"),
    Operation("checkout", SpanKind.SERVER, "/api/orders"),
    Operation("checkout", SpanKind.CLIENT, "/api/charges"),
    Operation("payment", SpanKind.SERVER, "/api/charges"),
)
SERVICES = ("frontend", "checkout", "payment")
EDGES_PER_TRACE = 2
# The default of the SDKs' batch processor.
BATCH_SECONDS = 5
# A request then has at most 500 spans, just below the SDKs' limit of 512.
TRACES_PER_BATCH = 250
ERRORS_PER_BATCH = 5
TRACE_ID_BYTES = 16
HEADERS = {"Content-Type": "application/x-protobuf"}


def resource_attributes(service: str, replica: str) -> dict[str, str]:
    """Returns the identity of a pod."""
    return {"service.name": service, "service.namespace": "shop", "service.instance.id": f"{service}-{replica}"}


def span_attributes(operation: Operation) -> dict[str, str]:
    """Returns attributes of an HTTP request. The random ones keep the compression realistic."""
    return {
        "http.request.method": "POST",
        "http.route": operation.route,
        "url.path": f"{operation.route}/{random.randrange(10**9)}",
        "network.peer.address": f"192.0.2.{random.randrange(256)}",
        "http.request.header.x-request-id": random.randbytes(16).hex(),
    }


def span_times(end: int) -> list[tuple[int, int]]:
    """Returns the start and the end of each span of a trace, in nanoseconds."""
    step = int(random.lognormvariate(15, 1))
    return [(end - (2 * len(OPERATIONS) - depth) * step, end - depth * step) for depth in range(len(OPERATIONS))]


def _key_values(attributes: Mapping[str, str]) -> list[KeyValue]:
    return [KeyValue(key=key, value=AnyValue(string_value=value)) for key, value in attributes.items()]


class Batch(NamedTuple):
    """One request of each service, which together contain `TRACES_PER_BATCH` whole traces."""

    requests: list[bytes]
    error_traces: list[bytes]


class BatchTemplate:
    """The encoded requests of one replica of each service, split at the trace IDs."""

    def __init__(self, replica: str) -> None:
        placeholder = os.urandom(TRACE_ID_BYTES)
        spans: dict[str, list[Span]] = {service: [] for service in SERVICES}
        for trace in range(TRACES_PER_BATCH):
            parent = b""
            for operation, (start, end) in zip(OPERATIONS, span_times(time.time_ns()), strict=True):
                span = Span(trace_id=placeholder, span_id=os.urandom(8), parent_span_id=parent, name=f"POST {operation.route}")
                span.kind = Span.SPAN_KIND_SERVER if operation.kind is SpanKind.SERVER else Span.SPAN_KIND_CLIENT
                span.start_time_unix_nano, span.end_time_unix_nano = start, end
                span.attributes.extend(_key_values(span_attributes(operation)))
                if trace < ERRORS_PER_BATCH and operation is OPERATIONS[-1]:
                    span.status.code = Status.STATUS_CODE_ERROR

                spans[operation.service].append(span)
                parent = span.span_id

        self._fragments: list[list[bytes]] = []
        for service in SERVICES:
            request = ExportTraceServiceRequest()
            resource = request.resource_spans.add()
            resource.resource.attributes.extend(_key_values(resource_attributes(service, replica)))
            resource.scope_spans.add().spans.extend(spans[service])
            self._fragments.append(request.SerializeToString().split(placeholder))

    def render(self) -> Batch:
        """Returns the requests with new random trace IDs."""
        traces = [random.randbytes(TRACE_ID_BYTES) for _ in range(TRACES_PER_BATCH)]

        requests = []
        for fragments in self._fragments:
            spans_per_trace = len(fragments) // TRACES_PER_BATCH
            pieces = [b""] * (2 * len(fragments) - 1)
            pieces[::2] = fragments
            for span in range(spans_per_trace):
                pieces[2 * span + 1 :: 2 * spans_per_trace] = traces
            requests.append(b"".join(pieces))

        return Batch(requests, traces[:ERRORS_PER_BATCH])
