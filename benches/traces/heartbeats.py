"""Measures whether forwarded spans delay the scrapes or the heartbeats of a cluster with TLS."""

import argparse
import http.client
import itertools
import subprocess
import time
from collections import Counter, defaultdict
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from string import Template

import workload
from events import Period, Results
from mocks import TraceBackend
from nodes import NODES, Cluster
from prometheus import Prometheus
from support.process import Address, Workspace, metric_sum, sleep_until
from support.server import response, serve

TARGETS = 30
PAGE = "".join(f'requests_total{{id="{series}"}} 1\n' for series in range(100)).encode()
LATE_SECONDS = 1.1
# One connection would limit the rate to one request for each round trip.
CONNECTIONS_PER_NODE = 4
# The nodes divide the targets in this time.
SETTLE_SECONDS = 15
IDLE_SECONDS = 15
# Exceeds the time for which the writer collects a batch.
WRITE_SECONDS = 10
SERVER_NAME = "collector.internal"
COUNTERS = {
    "Spans forwarded": "collector_otelcol_cluster_sent_items_total",
    "Spans not routed": "collector_otelcol_cluster_unrouted_items_total",
    "Retries of forwarded requests": "collector_otelcol_cluster_retries_total",
    "Bytes sent to peers": "collector_cluster_wire_sent_bytes_total",
    "Traces decided early": "otelcol_processor_tail_sampling_sampling_trace_dropped_too_early_total",
    "Peers lost": "collector_cluster_members_lost_total",
    "Stalls": "collector_cluster_fences_total",
    "Late ownership messages": "collector_cluster_late_messages_total",
}
CONFIG = Template("""
prometheus.scrape "default" {
	targets         = [$targets]
	forward_to      = [prometheus.remote_write.default.receiver]
	scrape_interval = "1s"
	scrape_timeout  = "1s"
	clustering { enabled = true }
}
prometheus.remote_write "default" {
	endpoint { url = "$write_url" }
}
otelcol.receiver.otlp "default" {
	http { endpoint = sys.env("OTLP_ADDRESS") }
	output { traces = [otelcol.processor.tail_sampling.default.input] }
}
otelcol.processor.tail_sampling "default" {
	// The default is too low for 30 s of this load.
	num_traces = 1000000
	policy {
		name = "errors"
		type = "status_code"
		status_code { status_codes = ["ERROR"] }
	}
	clustering { enabled = true }
	output { traces = [otelcol.exporter.otlp.default.input] }
}
otelcol.exporter.otlp "default" {
	client { endpoint = "http://$traces" }
}
""")


class Targets:
    """Scrape targets that record the time of each request."""

    def __init__(self, workspace: Workspace) -> None:
        self._scrapes = defaultdict[str, list[float]](list)
        address = serve(self._respond, workspace.cleanup)

        target = '{{"__address__" = "{address}", "__metrics_path__" = "/{number}", "instance" = "{number}"}}'
        self.config = ", ".join(target.format(address=address, number=number) for number in range(TARGETS))

    def _respond(self, path: str, _body: bytes) -> bytes:
        self._scrapes[path].append(time.time())
        return response("text/plain", PAGE)

    def results(self, period: Period) -> Results:
        """Evaluates the intervals between scrapes that overlap the period."""
        missed = 0
        intervals: list[float] = []
        for number in range(TARGETS):
            # The bounds make a target count that was never scraped, or is no longer scraped.
            times = [period.start - 1, *(each for each in self._scrapes[f"/{number}"] if each > period.start - 1), time.time()]
            gaps = [after - before for before, after in itertools.pairwise(times) if after > period.start and before < period.end]

            missed += max(0, round(sum(gaps)) - len(gaps))
            intervals += gaps

        return {
            "Scrapes": len(intervals),
            "Missed scrapes": missed,
            f"Intervals above {LATE_SECONDS} s": sum(interval > LATE_SECONDS for interval in intervals),
            "Longest interval (s)": max(intervals),
        }


def _create_certificates(workspace: Workspace) -> list[str]:
    """Creates a CA and one certificate for all nodes, and returns the flags that use them."""
    workspace.write("node.ext", f"subjectAltName=DNS:{SERVER_NAME}\nextendedKeyUsage=serverAuth,clientAuth\n")
    key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"
    for arguments in (
        f"req -x509 {key} -days 1 -subj /CN=cluster -keyout ca.key -out ca.crt",
        f"req -new {key} -subj /CN=node -keyout node.key -out node.csr",
        "x509 -req -in node.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 1 -extfile node.ext -out node.crt",
    ):
        subprocess.run(["openssl", *arguments.split()], cwd=workspace.directory, check=True, capture_output=True)

    files = {"ca": "ca.crt", "cert": "node.crt", "key": "node.key"}
    paths = [f"--cluster.tls-{kind}-path={workspace.directory / name}" for kind, name in files.items()]
    return ["--cluster.enable-tls", f"--cluster.tls-server-name={SERVER_NAME}", *paths]


def _send(node: Address, templates: Sequence[workload.BatchTemplate], bytes_per_second: float, period: Period) -> Counter[str]:
    """Sends spans at a constant rate, and returns the `accepted` bytes and the `failed` requests."""
    totals = Counter[str]()
    bodies = (body for template in itertools.cycle(templates) for body in template.render().requests)

    with closing(http.client.HTTPConnection(*node, timeout=10)) as connection:
        while time.time() < period.end:
            body = next(bodies)
            try:
                connection.request("POST", "/v1/traces", body, workload.HEADERS)
                reply = connection.getresponse()
                reply.read()
                is_accepted = reply.status == http.HTTPStatus.OK
            except (OSError, http.client.HTTPException):
                connection.close()
                is_accepted = False

            totals.update({"sent": len(body), "accepted": len(body) * is_accepted, "failed": not is_accepted})
            sleep_until(period.start + totals["sent"] / bytes_per_second)

    return totals


def _values(pages: Sequence[str], name: str, label: str = "") -> list[float]:
    return [value for page in pages if (value := metric_sum(page, name, label)) is not None]


def _observe(cluster: Cluster, period: Period) -> Results:
    """Polls the nodes until the end of the period. A metric that no node exposes has no result."""
    before = cluster.metrics()
    cpu_before = sum(process.cpu_seconds() for process in cluster.processes)

    health: list[float] = []
    peers: list[float] = []
    while time.time() < period.end:
        time.sleep(1)
        cluster.check_running()
        pages = cluster.metrics()
        health += _values(pages, "cluster_node_gossip_health_score")
        peers += _values(pages, "cluster_node_peers", 'state="participant"')

    after = cluster.metrics()
    cpu_seconds = sum(process.cpu_seconds() for process in cluster.processes) - cpu_before
    results: Results = {
        "Cores of all nodes": cpu_seconds / (time.time() - period.start),
        "Peak RSS of a node (MiB)": max(process.memory_mib("VmHWM") for process in cluster.processes),
        "Fewest participants in a node's view": min(peers, default=None),
        "Worst health score (0 is healthy)": max(health, default=None),
    }
    for title, name in COUNTERS.items():
        totals = _values(after, name)
        results[title] = sum(totals) - sum(_values(before, name)) if totals else None
    return results


def run(workspace: Workspace, options: argparse.Namespace) -> dict[str, Results]:
    """Returns the results of a period without spans, and of one with spans."""
    targets = Targets(workspace)
    prometheus = Prometheus(workspace, options.prometheus)
    config = CONFIG.substitute(targets=targets.config, write_url=prometheus.write_url, traces=TraceBackend(workspace.cleanup).address)
    cluster = Cluster(workspace, options.collector, config, _create_certificates(workspace))
    cluster.scale(NODES)

    # Each connection has its own templates, so that the nodes compress no repeated requests.
    receivers = cluster.service.endpoints * CONNECTIONS_PER_NODE
    templates = [[workload.BatchTemplate(f"{sender}-{replica}") for replica in range(4)] for sender in range(len(receivers))]
    time.sleep(SETTLE_SECONDS)

    idle = Period(time.time(), time.time() + IDLE_SECONDS)
    results = {"without spans": _observe(cluster, idle)}

    loaded = Period(time.time(), time.time() + options.seconds)
    rate = 1e6 * options.megabytes_per_second / CONNECTIONS_PER_NODE
    with ThreadPoolExecutor(len(receivers)) as pool:
        senders = [pool.submit(_send, node, own, rate, loaded) for node, own in zip(receivers, templates, strict=True)]
        results["with spans"] = _observe(cluster, loaded)

    totals = sum((sender.result() for sender in senders), Counter[str]())
    results["with spans"] |= {
        "Accepted spans per node (MB/s)": totals["accepted"] / 1e6 / NODES / options.seconds,
        "Failed requests": totals["failed"],
    }

    time.sleep(WRITE_SECONDS)
    for name, period in (("without spans", idle), ("with spans", loaded)):
        up = [value for series in prometheus.samples("up", *period) for value in series]
        results[name] |= targets.results(period)
        results[name] |= {"Successful scrapes in Prometheus": up.count(1), "Failed scrapes in Prometheus": up.count(0)}
    return results
