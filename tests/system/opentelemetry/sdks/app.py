"""Sends 500 spans, 500 log records and a counter with the Python SDK, as the OTEL_* variables configure it."""

import os
from importlib import import_module

from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor


def exporters(signal):
    transport = os.environ["OTEL_EXPORTER_OTLP_PROTOCOL"].split("/")[0]
    return import_module(f"opentelemetry.exporter.otlp.proto.{transport}.{signal}_exporter")


traces = TracerProvider()
traces.add_span_processor(BatchSpanProcessor(exporters("trace").OTLPSpanExporter()))
logs = LoggerProvider()
logs.add_log_record_processor(BatchLogRecordProcessor(exporters("log").OTLPLogExporter()))
metrics = MeterProvider([PeriodicExportingMetricReader(exporters("metric").OTLPMetricExporter())])

orders = metrics.get_meter("shop").create_counter("orders")
for _ in range(500):
    # Random text keeps a compressed request large enough to arrive in several parts.
    attributes = {"padding": os.urandom(500).hex()}

    traces.get_tracer("shop").start_span("order-span", attributes=attributes).end()
    logs.get_logger("shop").emit(body="order-log", attributes=attributes)
    orders.add(1)

for provider in (traces, logs, metrics):
    provider.shutdown()
