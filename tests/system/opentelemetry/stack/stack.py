"""Runs the configurations in this directory unmodified. The collector and an application run in containers of a
real Docker Engine, with VictoriaLogs as `loki`, Prometheus as `mimir`, and an OTLP gRPC service as `tempo`.
Exits with 0 if the trace, log line and exemplar of a request are all delivered.

    unshare --net --mount --pid --fork --mount-proc python stack.py COLLECTOR VICTORIA_LOGS DEBIAN DIRECTORY

DEBIAN is the directory with the extracted Debian packages, and DIRECTORY is an empty directory.
"""

import json
import os
import subprocess
import sys
import threading
import urllib.error
import urllib.parse
import urllib.request
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import grpc
from engine import GATEWAY, Engine, until
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc

COLLECTOR, VICTORIA_LOGS, DEBIAN, DIRECTORY = map(os.path.realpath, sys.argv[1:])
HERE = Path(__file__).resolve().parent
ALLOY, APP = "10.2.114.2", "10.2.114.21"
HOSTS = [f"{name}:{GATEWAY}" for name in ("tempo", "loki", "mimir")] + [f"alloy:{ALLOY}"]
LOGS, METRICS = "127.0.0.1:9428", "127.0.0.1:9090"
CONFIG = Path(DIRECTORY, "config.river")

fetch = urllib.request.build_opener(urllib.request.ProxyHandler({})).open


def get(url, **query):
    return fetch(f"http://{url}?{urllib.parse.urlencode(query)}" if query else f"http://{url}").read().decode()


# The receivers.

spans = defaultdict(list)  # name and resource, by trace


class Tempo:
    def Export(self, request, _):
        for resource in request.resource_spans:
            attributes = {pair.key: pair.value.string_value for pair in resource.resource.attributes}
            for span in (span for scope in resource.scope_spans for span in scope.spans):
                spans[span.trace_id.hex()].append((span.name, attributes))
        return trace_service_pb2.ExportTraceServiceResponse()


class PathProxy(BaseHTTPRequestHandler):
    """Proxies the Loki and Mimir push paths to VictoriaLogs and Prometheus, which use different paths."""

    BACKENDS = {"/loki/api/v1/push": f"{LOGS}/insert/loki/api/v1/push", "/api/v1/push": f"{METRICS}/api/v1/write"}

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        try:
            status = fetch(urllib.request.Request(f"http://{self.BACKENDS[self.path]}", body, self.headers)).status
        except urllib.error.HTTPError as error:
            print(self.path, error.status, error.read())
            status = error.status
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass


def start_receivers():
    Path(DIRECTORY, "prometheus.yml").write_text("global: {}")
    prometheus = f"""{DEBIAN}/usr/bin/prometheus --config.file=prometheus.yml --storage.tsdb.path=metrics
        --web.listen-address={METRICS} --web.enable-remote-write-receiver --enable-feature=exemplar-storage"""
    logs = f"{VICTORIA_LOGS} -httpListenAddr={LOGS} -storageDataPath=logs -loki.disableMessageParsing"
    for command, ready in [(prometheus, f"{METRICS}/-/ready"), (logs, f"{LOGS}/health")]:
        subprocess.Popen(command.split(), cwd=DIRECTORY, stderr=subprocess.DEVNULL)
        until(ready, lambda: get(ready))
    for port in (3100, 9009):
        threading.Thread(target=ThreadingHTTPServer((GATEWAY, port), PathProxy).serve_forever, daemon=True).start()
    tempo = grpc.server(ThreadPoolExecutor(1))
    trace_service_pb2_grpc.add_TraceServiceServicer_to_server(Tempo(), tempo)
    tempo.add_insecure_port(f"{GATEWAY}:4317")
    tempo.start()
    return tempo


def lines(query):
    return [json.loads(line) for line in get(f"{LOGS}/select/logsql/query", query=query).splitlines()]


def series(query, api="query"):
    found = json.loads(get(f"{METRICS}/api/v1/{api}", query=query))["data"]
    return found["result"] if api == "query" else found


# The containers.


def start_collector(config):
    """Stops the running collector, if any, and starts a new one with the same data directory."""
    if "alloy" in engine.names:
        engine.request("POST", "/containers/alloy/stop?t=60")
        engine.remove("alloy")
    CONFIG.write_text(config)
    command = [COLLECTOR, "run", "--server.http.listen-addr=0.0.0.0:12345", "/etc/alloy/config.river"]
    binds = [f"{CONFIG}:/etc/alloy/config.river", f"{engine.socket}:/var/run/docker.sock:ro"]
    engine.run("alloy", ALLOY, command, [*binds, COLLECTOR, f"{DIRECTORY}/data:/data-alloy"], HOSTS)
    until("the collector is ready", lambda: get(f"{ALLOY}:12345/-/ready"))


def start_app(*arguments):
    environment = ["OTEL_SERVICE_NAME=shop", "OTEL_EXPORTER_OTLP_ENDPOINT=http://alloy:4318"]
    command = [sys.executable, f"{HERE}/app.py", *arguments]
    engine.run("shop", APP, command, [sys.prefix, sys.base_prefix, str(HERE)], HOSTS, environment)
    until("the application responds", lambda: get(f"{APP}:8080/actuator/prometheus"))


def request(path):
    """Sends a request to the application and returns its trace ID."""
    return get(f"{APP}:8080{path}")


def complete_trace(trace):
    """Waits for all spans of a trace and returns its resource attributes."""
    until(f"trace {trace}", lambda: sorted(name for name, _ in spans.get(trace, [])) == ["GET", "SELECT"])
    return spans[trace][0][1]


# The test.


def unmodified():
    start_app()
    start_collector((HERE / "compose.alloy").read_text())
    trace = request("/orders")
    assert complete_trace(trace)["service.name"] == "shop"
    [line] = until("the line", lambda: lines(trace))
    assert line["_msg"] == f"served /orders trace_id={trace}", line
    # The rules run twice, as in Alloy. The second pass sets `container` to an empty value.
    assert line["_stream"] == '{service_name="shop"}', line
    [found] = until("the exemplar", lambda: series("http_server_requests_seconds_bucket", "query_exemplars"))
    assert [exemplar["labels"] for exemplar in found["exemplars"]] == [{"trace_id": trace}], found
    labels = {"job": "lgtm-stack-app", "instance": "spring-boot-app", "uri": "/orders", "le": "0.1"}
    assert labels.items() <= found["seriesLabels"].items(), found
    return trace


def with_variants(first):
    config = (HERE / "compose.alloy").read_text()
    for before, after in [
        ("[otelcol.exporter.otlp.tempo.input]", "[otelcol.processor.probabilistic_sampler.sampler.input]"),
        ("[prometheus.remote_write.mimir.receiver]", "[prometheus.relabel.filter.receiver]"),
        ("[loki.write.default.receiver]", "[loki.process.filter.receiver]"),
        ('"lgtm-stack-app"', '"variants"'),
        ("honor_labels = true", "honor_labels = true\nenable_compression = true"),
        ('/loki/api/v1/push"', '/loki/api/v1/push"\nbatch_wait = "1s"\nbatch_size = 1048576'),
        ("send_exemplars = true", "queue_config {\ncapacity = 10000\nmax_shards = 50\nmin_shards = 1\n}"),
    ]:
        assert config.count(before) == 1, before
        config = config.replace(before, after)
    start_collector(config + (HERE / "variants.alloy").read_text())
    request("/healthz")  # its line is dropped
    traces = [request("/orders") for _ in range(400)]
    names = until("metrics", lambda: {found["metric"]["__name__"] for found in series('{job="variants"}')})
    assert all(name.startswith("http_") for name in names), names
    served = lambda: Counter(line["_msg"][-32:] for line in lines('service_name:shop "served"'))
    until("all lines", lambda: len(served()) > len(traces))
    assert served() == Counter([first, *traces]), "each line must arrive once, including the one before the restart"
    engine.request("POST", "/containers/shop/stop?t=60")  # flushes the application's spans
    engine.request("POST", "/containers/alloy/stop?t=60")  # flushes the collector's queues
    sampled = [trace for trace in traces if trace in spans]
    assert 10 < len(sampled) < 80 and all(map(complete_trace, sampled)), len(sampled)  # five standard deviations
    engine.remove("shop")


def chain():
    start_collector((HERE / "chain.alloy").read_text())
    start_app("otlp")
    probe, trace = request("/healthz"), request("/cart")
    assert {"host.name": "alloy", "os.type": "linux", "k8s.cluster.name": "test"}.items() <= complete_trace(trace).items()
    assert probe not in spans
    [line] = until("the record", lambda: lines(f"job:shop {trace}"))
    assert (json.loads(line["_msg"])["body"], line["host_name"]) == ("served /cart", "alloy"), line
    until("the counter", lambda: series('shop_requests_total{job="shop", uri="/cart", host="alloy"} == 1'))
    until("the host", lambda: series('traces_host_info{grafana_host_id="alloy"}'))


engine = Engine(DEBIAN, DIRECTORY)
try:
    tempo = start_receivers()
    with_variants(unmodified())
    chain()
except BaseException:
    for name in engine.names:
        print(engine.request("GET", f"/containers/{name}/logs?stderr=1&tail=30").decode(errors="replace"))
    raise
finally:
    engine.stop()
