"""Sends traces, metrics and logs with OpenTelemetry's SDK for Python through a collector, and compares what
arrives with what was sent: in quiet, while the receiver is away, and after the collector was killed. Ends
with 0 if nothing was lost or changed.

    pip install opentelemetry-sdk==1.46.1 opentelemetry-exporter-otlp==1.46.1 zstandard python-snappy
    python sdk.py COLLECTOR FOLDER PORT PORT PORT PORT PORT PORT

COLLECTOR is the program, FOLDER an empty one, and the ports are six free ones.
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

COLLECTOR, FOLDER = sys.argv[1:3]
UI, GRPC_IN, HTTP_IN, RELAY, GRPC_OUT, HTTP_OUT = map(int, sys.argv[3:])

# Each way out of the collector gets everything. The receiver knows them by a header.
WAYS = {
    f"{form}_{packing}": (form, packing)
    for form in ("grpc", "proto", "json")
    for packing in ("none", "gzip", "zstd", "snappy")
}


class Signal(NamedTuple):
    request: type
    response: type
    serve: callable
    encode: callable  # as the SDK does it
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
    ways, inputs = "", []
    for name, (form, packing) in WAYS.items():
        if form != "grpc":
            port = HTTP_OUT
        elif packing in ("none", "gzip"):
            port = GRPC_OUT
        else:
            port = RELAY  # gRPC for Python can't unpack these, but the collector can
        ways += exporter(name, form, packing, port, f'headers = {{ "way" = "{name}" }}')
        inputs.append(f"{component(form)}.{name}.input")
    relay = exporter("relay", "proto", "none", HTTP_OUT, "auth = otelcol.auth.headers.relay.handler")
    return f"""
otelcol.storage.file "default" {{ }}

otelcol.receiver.otlp "default" {{
    grpc {{ endpoint = "127.0.0.1:{GRPC_IN}" }}
    http {{ endpoint = "127.0.0.1:{HTTP_IN}" }}
    {output(inputs)}
}}
{ways}
otelcol.receiver.otlp "relay" {{
    grpc {{
        endpoint         = "127.0.0.1:{RELAY}"
        include_metadata = true
    }}
    {output([f"{component('proto')}.relay.input"])}
}}

otelcol.auth.headers "relay" {{
    header {{
        key          = "way"
        from_context = "way"
    }}
}}
{relay}"""


def component(form):
    return "otelcol.exporter.otlp" if form == "grpc" else "otelcol.exporter.otlphttp"


def output(inputs):
    lines = [f"{signal} = [{', '.join(inputs)}]" for signal in SIGNALS]
    return "output {\n" + "\n".join(lines) + "\n}"


def exporter(name, form, packing, port, mark):
    # A machine with other things to do takes its time, and what is late comes twice.
    timeout = 'timeout = "300s"'
    outside, inside = (timeout, "") if form == "grpc" else (f'encoding = "{form}"', timeout)
    return f"""
{component(form)} "{name}" {{
    {outside}
    client {{
        endpoint    = "http://127.0.0.1:{port}"
        compression = "{packing}"
        {inside}
        {mark}
    }}
    sending_queue {{ storage = otelcol.storage.file.default.handler }}
    retry_on_failure {{
        initial_interval = "100ms"
        max_interval     = "1s"
    }}
}}
"""


def start():
    with open(f"{FOLDER}/log", "a") as log:
        arguments = [f"--server.http.listen-addr=127.0.0.1:{UI}", f"--storage.path={FOLDER}/data"]
        process = subprocess.Popen([COLLECTOR, "run", f"{FOLDER}/config.alloy", *arguments], stderr=log)
    if not until(lambda: urllib.request.urlopen(f"http://127.0.0.1:{UI}/-/ready")):
        process.kill()
        sys.exit(f"the collector does not start: see {FOLDER}/log")
    return process


def until(is_so, seconds=120):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            if is_so():
                return True
        except OSError:
            pass
        time.sleep(0.1)
    return False


# What is compared.

lock = threading.Lock()
sent = Counter()
answered = Counter()  # what of it the collector has said to have
arrived = defaultdict(Counter)  # by way


def items(request):
    """Spans, data points and log records, each with what it belongs to: requests are cut and joined."""
    for resource in next(iter(request.ListFields()))[1]:
        of_resource = resource.resource.SerializeToString(deterministic=True), resource.schema_url
        for scope in getattr(resource, resource.DESCRIPTOR.fields[1].name):
            of_scope = scope.scope.SerializeToString(deterministic=True), scope.schema_url
            for item in getattr(scope, scope.DESCRIPTOR.fields[1].name):
                for part in points(item) if item.DESCRIPTOR.name == "Metric" else [item]:
                    yield *of_resource, *of_scope, part.SerializeToString(deterministic=True)


def points(metric):
    """The metric with each of its points alone."""
    kind = metric.WhichOneof("data")
    for point in getattr(metric, kind).data_points:
        alone = type(metric)()
        alone.CopyFrom(metric)
        del getattr(alone, kind).data_points[:]
        getattr(alone, kind).data_points.append(point)
        yield alone


# The receiver.


def take(way, request):
    found = Counter(items(request))
    with lock:
        arrived[way].update(found)


class Receiver:
    def __init__(self):
        self.grpc = grpc.server(ThreadPoolExecutor(8))
        for signal in SIGNALS.values():
            signal.serve(Service(signal.response), self.grpc)
        self.grpc.add_insecure_port(f"127.0.0.1:{GRPC_OUT}")
        self.grpc.start()
        self.http = ThreadingHTTPServer(("127.0.0.1", HTTP_OUT), Posts)
        threading.Thread(target=self.http.serve_forever, daemon=True).start()

    def stop(self):
        self.grpc.stop(5).wait()
        self.http.shutdown()
        self.http.server_close()


class Service:
    def __init__(self, response):
        self.response = response

    def Export(self, request, context):
        take(dict(context.invocation_metadata())["way"], request)
        return self.response()


class Posts(BaseHTTPRequestHandler):
    unpack = {
        None: bytes,
        "gzip": gzip.decompress,
        "snappy": snappy.decompress,
        "zstd": lambda body: zstandard.ZstdDecompressor().decompressobj().decompress(body),
    }

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        body = self.unpack[self.headers["Content-Encoding"]](body)
        request = SIGNALS[self.path.removeprefix("/v1/")].request()
        is_json = self.headers["Content-Type"] == "application/json"
        if is_json:
            json_format.ParseDict(json.loads(body, object_hook=with_base64), request)
        else:
            request.ParseFromString(body)
        take(self.headers["way"], request)
        answer = b"{}" if is_json else b""
        self.send_response(200)
        self.send_header("Content-Type", self.headers["Content-Type"])
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, *_):
        pass


ThreadingHTTPServer.request_queue_size = 128  # all exporters connect at once


def with_base64(message):
    """OTLP has IDs in hexadecimal digits, where JSON of protobuf has base64."""
    for name in {"traceId", "spanId", "parentSpanId"} & message.keys():
        message[name] = base64.b64encode(bytes.fromhex(message[name])).decode()
    return message


# The senders.


def noted(protocol, signal, compression):
    """An exporter of the SDK, whose requests are counted."""
    port = GRPC_IN if protocol == "grpc" else f"{HTTP_IN}/v1/{signal}"
    exporter = SIGNALS[signal].exporters[protocol](
        endpoint=f"http://127.0.0.1:{port}", compression=compression, timeout=60
    )
    export = exporter.export

    def export_and_note(batch, *args, **kwargs):
        found = Counter(items(SIGNALS[signal].encode(batch)))
        with lock:
            sent.update(found)
        result = export(batch, *args, **kwargs)
        if result.name == "SUCCESS":
            with lock:
                answered.update(found)
        return result

    exporter.export = export_and_note
    return exporter


def send(protocol, compression):
    resource = Resource({"service.name": f"{protocol} {compression.name}", "list": ["a", "b"]})
    traces, logs = TracerProvider(resource=resource), LoggerProvider(resource=resource)
    traces.add_span_processor(BatchSpanProcessor(noted(protocol, "traces", compression)))
    logs.add_log_record_processor(BatchLogRecordProcessor(noted(protocol, "logs", compression)))
    reader = PeriodicExportingMetricReader(noted(protocol, "metrics", compression), math.inf)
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
        if number % 100 == 50:  # several requests, and no more of them on a slow machine
            metrics.force_flush(60_000)
    for provider in (traces, metrics, logs):
        provider.shutdown()


def send_all():
    """From all clients at once."""
    pool = ThreadPoolExecutor(4)
    compressions = {
        "grpc": (grpc.Compression.NoCompression, grpc.Compression.Gzip),
        "http": (http.Compression.NoCompression, http.Compression.Gzip),
    }
    return [pool.submit(send, protocol, each) for protocol, all in compressions.items() for each in all]


# The test.


def compare(when, exactly):
    """After a crash, what was sent may come twice, and what got no answer may be missing."""
    until(lambda: all(answered <= arrived[way] for way in WAYS))
    time.sleep(1)  # for what comes twice
    print(f"{when}: sent {sent.total()}, answered {answered.total()}")
    good = answered == sent if exactly else bool(answered)
    for way in WAYS:
        lost, twice = (answered - arrived[way]).total(), (arrived[way] - sent).total()
        changed = len(arrived[way].keys() - sent.keys())
        print(f"    {way}: lost {lost}, changed {changed}, twice {twice - changed}")
        good &= lost == 0 and changed == 0 and not (exactly and twice)
    return good


with open(f"{FOLDER}/config.alloy", "w") as file:
    file.write(config())
collector, receiver = start(), Receiver()
try:
    [sender.result() for sender in send_all()]
    good = compare("in quiet", exactly=True)

    receiver.stop()
    [sender.result() for sender in send_all()]
    receiver = Receiver()
    good &= compare("with the receiver away", exactly=True)

    receiver.stop()
    before, senders = answered.total(), send_all()
    until(lambda: answered.total() > before + 1000)
    collector.kill()  # amid requests: the SDK sends again what got no answer
    collector.wait()
    collector = start()
    [sender.result() for sender in senders]
    receiver = Receiver()
    good &= compare("after a crash", exactly=False)
finally:
    collector.kill()
sys.exit(0 if good else 1)
