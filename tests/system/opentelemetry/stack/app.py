"""Mimics a Spring Boot application with Micrometer. Each request produces a trace, a line on standard output
and a histogram exemplar. With the `otlp` argument, it also sends metrics and logs over OTLP."""

import signal
import sys
from http.server import ThreadingHTTPServer

import prometheus_client
from opentelemetry.exporter.otlp.proto.http.log_exporter import OTLPLogExporter
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

has_otlp = sys.argv[1:] == ["otlp"]
traces, logs = TracerProvider(), LoggerProvider()
traces.add_span_processor(BatchSpanProcessor(OTLPSpanExporter(), schedule_delay_millis=200))
if has_otlp:
    logs.add_log_record_processor(BatchLogRecordProcessor(OTLPLogExporter(), schedule_delay_millis=200))
metrics = MeterProvider([PeriodicExportingMetricReader(OTLPMetricExporter(), 500)] if has_otlp else [])
tracer, logger = traces.get_tracer("shop"), logs.get_logger("shop")
requests = metrics.get_meter("shop").create_counter("shop.requests")
durations = prometheus_client.Histogram("http_server_requests_seconds", "Durations.", ["uri"])


class Shop(prometheus_client.MetricsHandler):
    def do_GET(self):
        if self.path == "/actuator/prometheus":
            return super().do_GET()
        with tracer.start_as_current_span("GET", attributes={"http.route": self.path}) as span:
            trace = f"{span.get_span_context().trace_id:032x}"
            with tracer.start_as_current_span("SELECT", attributes={"http.route": self.path}):
                print(f"served {self.path} trace_id={trace}", flush=True)
                logger.emit(body=f"served {self.path}")
            requests.add(1, {"uri": self.path})
            durations.labels(self.path).observe(0.085, {"trace_id": trace})
        self.send_response(200)
        self.end_headers()
        self.wfile.write(trace.encode())


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
ThreadingHTTPServer(("0.0.0.0", 8080), Shop).serve_forever()
