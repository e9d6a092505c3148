"""Sends traces, metrics and logs through a collector with the OpenTelemetry Python SDK, and compares what was
received with what was sent: in normal operation, during a receiver outage, and after killing the collector.
Exits with 0 if nothing was lost or changed.

    pip install opentelemetry-sdk==1.46.2 opentelemetry-exporter-otlp==1.46.2 zstandard python-snappy
    python sdk.py COLLECTOR DIRECTORY PORT PORT PORT PORT PORT PORT

COLLECTOR is the binary, DIRECTORY is an empty directory, and the six ports must be free.
"""

import base64
import gzip
import json
import math
import subprocess
import sys
import threading
import time
import urllib.request
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

import grpc
import snappy
import zstandard
from google.protobuf import json_format
from opentelemetry.exporter.otlp.proto import http
from opentelemetry.exporter.otlp.proto.common.log_encoder import encode_logs
from opentelemetry.exporter.otlp.proto.common.metrics_encoder import encode_metrics
from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
from opentelemetry.exporter.otlp.proto.grpc import log_exporter as grpc_logs
from opentelemetry.exporter.otlp.proto.grpc import metric_exporter as grpc_metrics
from opentelemetry.exporter.otlp.proto.grpc import trace_exporter as grpc_traces
from opentelemetry.exporter.otlp.proto.http import log_exporter as http_logs
from opentelemetry.exporter.otlp.proto.http import metric_exporter as http_metrics
from opentelemetry.exporter.otlp.proto.http import trace_exporter as http_traces
from opentelemetry.logs import SeverityNumber
from opentelemetry.proto.collector.logs.v1 import logs_service_pb2, logs_service_pb2_grpc
from opentelemetry.proto.collector.metrics.v1 import metrics_service_pb2, metrics_service_pb2_grpc
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.trace import Link, SpanKind, StatusCode

COLLECTOR, DIRECTORY = sys.argv[1:3]
UI, GRPC_IN, HTTP_IN, RELAY, GRPC_OUT, HTTP_OUT = map(int, sys.argv[3:])

# Every exporter gets all the data. The receiver identifies the exporter by the `route` header.
ROUTES = {
    f"{encoding}_{compression}": (encoding, compression)
    for encoding in ("grpc", "proto", "json")
    for compression in ("none", "gzip", "zstd", "snappy")
}


class Signal(NamedTuple):
    request: type
    response: type
    serve: callable
    encode: callable  # the SDK's encoder
    exporters: dict


SIGNALS = {
    "traces": Signal(
        trace_service_pb2.ExportTraceServiceRequest,
        trace_service_pb2.ExportTraceServiceResponse,
        trace_service_pb2_grpc.add_TraceServiceServicer_to_server,
        encode_spans,
        {"grpc": grpc_traces.OTLPSpanExporter, "http": http_traces.OTLPSpanExporter},
    ),
    "metrics": Signal(
        metrics_service_pb2.ExportMetricsServiceRequest,
        metrics_service_pb2.ExportMetricsServiceResponse,
        metrics_service_pb2_grpc.add_MetricsServiceServicer_to_server,
        encode_metrics,
        {"grpc": grpc_metrics.OTLPMetricExporter, "http": http_metrics.OTLPMetricExporter},
    ),
    "logs": Signal(
        logs_service_pb2.ExportLogsServiceRequest,
        logs_service_pb2.ExportLogsServiceResponse,
        logs_service_pb2_grpc.add_LogsServiceServicer_to_server,
        encode_logs,
        {"grpc": grpc_logs.OTLPLogExporter, "http": http_logs.OTLPLogExporter},
    ),
}


# The collector.


def config():
    routes, inputs = "", []
    for name, (encoding, compression) in ROUTES.items():
        if encoding != "grpc":
            port = HTTP_OUT
        elif compression in ("none", "gzip"):
            port = GRPC_OUT
        else:
            port = RELAY  # Python's gRPC cannot decompress these, so the collector relays them
        routes += exporter(name, encoding, compression, port, f'headers = {{ "route" = "{name}" }}')
        inputs.append(f"{component(encoding)}.{name}.input")
    relay = exporter("relay", "proto", "none", HTTP_OUT, "auth = otelcol.auth.headers.relay.handler")
    return f"""
otelcol.storage.file "default" {{ }}

otelcol.receiver.otlp "default" {{
    grpc {{ endpoint = "127.0.0.1:{GRPC_IN}" }}
    http {{ endpoint = "127.0.0.1:{HTTP_IN}" }}
    {output(inputs)}
}}
{routes}
otelcol.receiver.otlp "relay" {{
    grpc {{
        endpoint         = "127.0.0.1:{RELAY}"
        include_metadata = true
    }}
    {output([f"{component('proto')}.relay.input"])}
}}

otelcol.auth.headers "relay" {{
    header {{
        key          = "route"
        from_context = "route"
    }}
}}
{relay}"""


def component(encoding):
    return "otelcol.exporter.otlp" if encoding == "grpc" else "otelcol.exporter.otlphttp"


def output(inputs):
    lines = [f"{signal} = [{', '.join(inputs)}]" for signal in SIGNALS]
    return "output {\n" + "\n".join(lines) + "\n}"


def exporter(name, encoding, compression, port, client_option):
    # Requests can be slow on a busy machine, and a timeout would cause duplicates.
    timeout = 'timeout = "300s"'
    outside, inside = (timeout, "") if encoding == "grpc" else (f'encoding = "{encoding}"', timeout)
    return f"""
{component(encoding)} "{name}" {{
    {outside}
    client {{
        endpoint    = "http://127.0.0.1:{port}"
        compression = "{compression}"
        {inside}
        {client_option}
    }}
    sending_queue {{ storage = otelcol.storage.file.default.handler }}
    retry_on_failure {{
        initial_interval = "100ms"
        max_interval     = "1s"
    }}
}}
"""


def start():
    with open(f"{DIRECTORY}/log", "a") as log:
        arguments = [f"--server.http.listen-addr=127.0.0.1:{UI}", f"--storage.path={DIRECTORY}/data"]
        process = subprocess.Popen([COLLECTOR, "run", f"{DIRECTORY}/config.alloy", *arguments], stderr=log)
    if not until(lambda: urllib.request.urlopen(f"http://127.0.0.1:{UI}/-/ready")):
        process.kill()
        sys.exit(f"the collector failed to start: see {DIRECTORY}/log")
    return process


def until(condition, seconds=120):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            if condition():
                return True
        except OSError:
            pass
        time.sleep(0.1)
    return False


# The data to compare.

lock = threading.Lock()
sent = Counter()
acknowledged = Counter()  # the items that the collector has acknowledged
received = defaultdict(Counter)  # by route


def items(request):
    """Yields each span, data point and log record with its resource and scope, independent of batching."""
    for resource in next(iter(request.ListFields()))[1]:
        resource_key = resource.resource.SerializeToString(deterministic=True), resource.schema_url
        for scope in getattr(resource, resource.DESCRIPTOR.fields[1].name):
            scope_key = scope.scope.SerializeToString(deterministic=True), scope.schema_url
            for item in getattr(scope, scope.DESCRIPTOR.fields[1].name):
                for part in points(item) if item.DESCRIPTOR.name == "Metric" else [item]:
                    yield *resource_key, *scope_key, part.SerializeToString(deterministic=True)


def points(metric):
    """Yields a single-point copy of the metric for each of its data points."""
    kind = metric.WhichOneof("data")
    for point in getattr(metric, kind).data_points:
        single = type(metric)()
        single.CopyFrom(metric)
        del getattr(single, kind).data_points[:]
        getattr(single, kind).data_points.append(point)
        yield single


# The receiver.


def record(route, request):
    found = Counter(items(request))
    with lock:
        received[route].update(found)


class Receiver:
    def __init__(self):
        self.grpc = grpc.server(ThreadPoolExecutor(8))
        for signal in SIGNALS.values():
            signal.serve(Service(signal.response), self.grpc)
        self.grpc.add_insecure_port(f"127.0.0.1:{GRPC_OUT}")
        self.grpc.start()
        self.http = ThreadingHTTPServer(("127.0.0.1", HTTP_OUT), HttpHandler)
        threading.Thread(target=self.http.serve_forever, daemon=True).start()

    def stop(self):
        self.grpc.stop(5).wait()
        self.http.shutdown()
        self.http.server_close()


class Service:
    def __init__(self, response):
        self.response = response

    def Export(self, request, context):
        record(dict(context.invocation_metadata())["route"], request)
        return self.response()


class HttpHandler(BaseHTTPRequestHandler):
    decompress = {
        None: bytes,
        "gzip": gzip.decompress,
        "snappy": snappy.decompress,
        "zstd": lambda body: zstandard.ZstdDecompressor().decompressobj().decompress(body),
    }

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        body = self.decompress[self.headers["Content-Encoding"]](body)
        request = SIGNALS[self.path.removeprefix("/v1/")].request()
        is_json = self.headers["Content-Type"] == "application/json"
        if is_json:
            json_format.ParseDict(json.loads(body, object_hook=with_base64), request)
        else:
            request.ParseFromString(body)
        record(self.headers["route"], request)
        response = b"{}" if is_json else b""
        self.send_response(200)
        self.send_header("Content-Type", self.headers["Content-Type"])
        self.send_header("Content-Length", str(len(response)))
        self.end_headers()
        self.wfile.write(response)

    def log_message(self, *_):
        pass


ThreadingHTTPServer.request_queue_size = 128  # all exporters connect at once


def with_base64(message):
    """Converts IDs from OTLP's hexadecimal encoding to the base64 that protobuf JSON uses."""
    for name in {"traceId", "spanId", "parentSpanId"} & message.keys():
        message[name] = base64.b64encode(bytes.fromhex(message[name])).decode()
    return message


# The senders.


def recording_exporter(protocol, signal, compression):
    """Returns an SDK exporter that records the items it sends."""
    port = GRPC_IN if protocol == "grpc" else f"{HTTP_IN}/v1/{signal}"
    exporter = SIGNALS[signal].exporters[protocol](
        endpoint=f"http://127.0.0.1:{port}", compression=compression, timeout=60
    )
    export = exporter.export

    def export_and_record(batch, *args, **kwargs):
        found = Counter(items(SIGNALS[signal].encode(batch)))
        with lock:
            sent.update(found)
        result = export(batch, *args, **kwargs)
        if result.name == "SUCCESS":
            with lock:
                acknowledged.update(found)
        return result

    exporter.export = export_and_record
    return exporter


def send(protocol, compression):
    resource = Resource({"service.name": f"{protocol} {compression.name}", "list": ["a", "b"]})
    traces, logs = TracerProvider(resource=resource), LoggerProvider(resource=resource)
    traces.add_span_processor(BatchSpanProcessor(recording_exporter(protocol, "traces", compression)))
    logs.add_log_record_processor(BatchLogRecordProcessor(recording_exporter(protocol, "logs", compression)))
    reader = PeriodicExportingMetricReader(recording_exporter(protocol, "metrics", compression), math.inf)
    metrics = MeterProvider([reader], resource)

    tracer, logger, meter = traces.get_tracer("a", "1"), logs.get_logger("a"), metrics.get_meter("a")
    counter, gauge = meter.create_counter("counter", "By", "text"), meter.create_gauge("gauge")
    histogram = meter.create_histogram("histogram")
    for number in range(300):
        attributes = {"half": number + 0.1, "yes": True, "text": 'ü"\n', "list": [1, -2], "large": 2**62 + 1}
        with tracer.start_as_current_span("outer", attributes=attributes, kind=SpanKind.SERVER) as outer:
            outer.add_event("event", attributes)
            links = [Link(outer.get_span_context(), attributes)]
            with tracer.start_as_current_span("inner", links=links) as inner:
                inner.set_status(StatusCode.ERROR, "failed")
                body = {"map": [number, None, b"\x00\xff"]}
                logger.emit(body=body, attributes=attributes, severity_number=SeverityNumber.WARN)
        counter.add(number, {"of": number % 50})
        histogram.record(number / 7, {"of": number % 50})
        gauge.set(-number / 3, {"of": number % 50})
        if number % 100 == 50:  # flush by count, so that the number of requests does not depend on timing
            metrics.force_flush(60_000)
    for provider in (traces, metrics, logs):
        provider.shutdown()


def send_all():
    """Starts all clients concurrently."""
    pool = ThreadPoolExecutor(4)
    compressions = {
        "grpc": (grpc.Compression.NoCompression, grpc.Compression.Gzip),
        "http": (http.Compression.NoCompression, http.Compression.Gzip),
    }
    return [pool.submit(send, protocol, each) for protocol, all in compressions.items() for each in all]


# The test.


def compare(phase, exactly_once):
    """Checks delivery. After a crash, duplicates are allowed and unacknowledged items may be missing."""
    until(lambda: all(acknowledged <= received[route] for route in ROUTES))
    time.sleep(1)  # wait for duplicates
    print(f"{phase}: sent {sent.total()}, acknowledged {acknowledged.total()}")
    passed = acknowledged == sent if exactly_once else bool(acknowledged)
    for route in ROUTES:
        lost, duplicated = (acknowledged - received[route]).total(), (received[route] - sent).total()
        changed = len(received[route].keys() - sent.keys())
        print(f"    {route}: lost {lost}, changed {changed}, duplicated {duplicated - changed}")
        passed &= lost == 0 and changed == 0 and not (exactly_once and duplicated)
    return passed


with open(f"{DIRECTORY}/config.alloy", "w") as file:
    file.write(config())
collector, receiver = start(), Receiver()
try:
    [sender.result() for sender in send_all()]
    passed = compare("normal operation", exactly_once=True)

    receiver.stop()
    [sender.result() for sender in send_all()]
    receiver = Receiver()
    passed &= compare("backend outage", exactly_once=True)

    receiver.stop()
    before, senders = acknowledged.total(), send_all()
    until(lambda: acknowledged.total() > before + 1000)
    collector.kill()  # with requests in flight; the SDK retries the unacknowledged ones
    collector.wait()
    collector = start()
    [sender.result() for sender in senders]
    receiver = Receiver()
    passed &= compare("after a crash", exactly_once=False)
finally:
    collector.kill()
sys.exit(0 if passed else 1)
