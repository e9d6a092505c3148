"""Applications that send the same traces to several Services, and record what they have created."""

import http.client
import itertools
import random
import threading
import time
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field
from typing import NamedTuple

import workload
from mocks import Service
from opentelemetry.context import Context
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExportResult
from opentelemetry.trace import SpanKind, StatusCode, Tracer, set_span_in_context
from support.process import Address, sleep_until
from workload import BATCH_SECONDS, OPERATIONS, SERVICES, TRACES_PER_BATCH

SDK_REPLICAS = 2
# At this rate, no batch is full before its 5 s have passed. Every second trace has an error.
SDK_TRACES_PER_SECOND = 40
# The backoffs of the SDK's exporter within its timeout of 10 s.
BACKOFF_SECONDS = (0, 1, 2, 4)


class Traffic(NamedTuple):
    """Traces that were created together."""

    created: float
    traces: int
    error_traces: Sequence[bytes]
    is_from_sdk: bool


@dataclass
class Destination:
    """A Service, and the requests to it that have failed."""

    service: Service
    proxy: Address
    # The times of the failures. Unlike an addition, `append` is safe in threads.
    retried: list[float] = field(default_factory=list)
    abandoned: list[float] = field(default_factory=list)

    def send(self, body: bytes, moment: float) -> None:
        """Sends an encoded request at a given time. Each attempt has a new connection, and thus a random pod."""
        sleep_until(moment)
        for backoff in BACKOFF_SECONDS:
            if backoff:
                self.retried.append(time.time())
                time.sleep(backoff)

            connection = http.client.HTTPConnection(*self.service.choose(), timeout=10)
            with suppress(OSError, http.client.HTTPException), closing(connection):
                connection.request("POST", "/v1/traces", body, workload.HEADERS)
                if connection.getresponse().status == http.HTTPStatus.OK:
                    return

        self.abandoned.append(time.time())


class _Exporter(OTLPSpanExporter):
    """The SDK's exporter, which also records the requests that it abandons."""

    def __init__(self, destination: Destination) -> None:
        super().__init__(endpoint=f"http://{destination.proxy}/v1/traces")
        self._abandoned = destination.abandoned

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = super().export(spans)
        if result is not SpanExportResult.SUCCESS:
            self._abandoned.append(time.time())
        return result


class Applications:
    """Real SDKs, and encoded requests for the load that the SDK for Python is too slow to create."""

    def __init__(self, destinations: Sequence[Destination], encoded_traces_per_second: int) -> None:
        self.traffic: list[Traffic] = []
        self._destinations = destinations
        self._stopping = threading.Event()

        replicas = round(encoded_traces_per_second * BATCH_SECONDS / TRACES_PER_BATCH)
        self._templates = [workload.BatchTemplate(str(replica)) for replica in range(replicas)]

        self._providers: list[TracerProvider] = []
        self._tracers = {(service, replica): self._start_sdk(service, replica) for service in SERVICES for replica in range(SDK_REPLICAS)}

        self._pool = ThreadPoolExecutor()
        self._loops = [self._pool.submit(self._run_sdks)]
        if self._templates:
            self._loops.append(self._pool.submit(self._run_encoded))

    def stop(self) -> None:
        """Stops creating traces, and returns when all spans have been sent."""
        self._stopping.set()
        self._pool.shutdown()
        while self._providers:
            self._providers.pop().shutdown()

        for loop in self._loops:
            loop.result()

    def _start_sdk(self, service: str, replica: int) -> Tracer:
        # Timers that start together would deliver all spans of a trace at once, and no event could split it.
        time.sleep(BATCH_SECONDS / len(SERVICES) / SDK_REPLICAS)

        provider = TracerProvider(resource=Resource.create(workload.resource_attributes(service, f"sdk-{replica}")))
        for destination in self._destinations:
            provider.add_span_processor(BatchSpanProcessor(_Exporter(destination)))

        self._providers.append(provider)
        return provider.get_tracer("shop")

    def _run_sdks(self) -> None:
        started = time.time()
        for number in itertools.count():
            if self._stopping.wait(started + number / SDK_TRACES_PER_SECOND - time.time()):
                return
            self._create_trace(has_error=number % 2 == 0)

    def _create_trace(self, *, has_error: bool) -> None:
        context = Context()
        for operation, (start, end) in zip(OPERATIONS, workload.span_times(time.time_ns()), strict=True):
            if operation.kind is SpanKind.SERVER:
                tracer = self._tracers[operation.service, random.randrange(SDK_REPLICAS)]

            attributes = workload.span_attributes(operation)
            span = tracer.start_span(f"POST {operation.route}", context, operation.kind, attributes, start_time=start)
            if has_error and operation is OPERATIONS[-1]:
                span.set_status(StatusCode.ERROR)
            span.end(end)
            context = set_span_in_context(span)

        trace = span.get_span_context().trace_id.to_bytes(workload.TRACE_ID_BYTES, "big")
        self.traffic.append(Traffic(time.time(), 1, [trace] if has_error else [], is_from_sdk=True))

    def _run_encoded(self) -> None:
        # The pods of a trace export at unrelated moments of the batch interval.
        replicas = [(template, [random.uniform(0, BATCH_SECONDS) for _ in SERVICES]) for template in self._templates]
        requests: list[Future[None]] = []
        started = time.time()

        # A request occupies a thread while it waits for its moment, and during its retries.
        with ThreadPoolExecutor(4 * len(replicas) * len(SERVICES) * len(self._destinations)) as senders:
            for number, (template, delays) in enumerate(itertools.cycle(replicas)):
                if self._stopping.wait(started + number * BATCH_SECONDS / len(replicas) - time.time()):
                    break

                batch = template.render()
                now = time.time()
                self.traffic.append(Traffic(now, TRACES_PER_BATCH, batch.error_traces, is_from_sdk=False))
                for body, delay in zip(batch.requests, delays, strict=True):
                    requests += (senders.submit(each.send, body, now + delay) for each in self._destinations)

        for request in requests:
            request.result()
