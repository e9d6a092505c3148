#!/usr/bin/env python3
"""Measures delivery through ordinary receiver errors, beside Prometheus in agent mode and vmagent.

Each combination of scenario, receiver and agent has its own targets, proxy and receiver process on loopback. Agents
use their default queue settings. The value of a sample is the time at which its target served it, and queries for a
subset of the series give the results:

  stored    The share of the served samples that the receiver has in the end.
  age       The highest age that the newest stored sample of any series has reached. It includes the scrape interval.
  last age  The same for the last interval alone, which shows whether the agent has caught up.
  requests  The write requests that have reached the proxy.

The light scenarios run concurrently, and then each large one per receiver. The exit code is 1 if the collector stores
less than a peer, or is less fresh than a peer that stores as much.
"""

import argparse
import http.client
import json
import os
import random
import socket
import sys
import threading
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import asdict, dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from support.process import Process, Workspace, executable, open_workspace

AGENTS = ("collector", "prometheus", "vmagent")
RECEIVERS = ("prometheus", "prometheus-otlp", "victoria-metrics")

# The number of series that queries read. They are spread evenly over all pages.
PROBES = 500
POLL_SECONDS = 1
# Smaller differences come from polling, and from where an agent's scrapes fall in the interval.
STORED_TOLERANCE = 0.01
AGE_TOLERANCE_SECONDS = 2


@dataclass(frozen=True)
class Scenario:
    """A workload and its fault. Times are in seconds since the start of the agent."""

    name: str
    targets: int = 10
    series: int = 1000
    interval: int = 15
    latency: float = 0.05
    # The scrapes until `duration` count, and have `drain` more to arrive.
    duration: int = 120
    drain: int = 50
    # From, until and status of the responses with which the proxy replaces the receiver.
    errors: tuple[tuple[int, int, int], ...] = ()
    failure_rate: float = 0
    replicas: int = 1
    receivers: tuple[str, ...] = RECEIVERS
    receiver_flags: tuple[str, ...] = ()
    # VictoriaMetrics decodes all series, but stores only the queried ones. Indexing a million series for each agent
    # would saturate a small machine, and the ages would then measure the receivers.
    probes_only: bool = False


def scenarios(large_series: int) -> list[Scenario]:
    large = dict(targets=1, series=large_series, interval=30, latency=0.2, duration=100, drain=40, probes_only=True)
    return [
        # An ingress first loses its backends, and then its route.
        Scenario("proxy-outage", errors=((30, 60, 502), (60, 90, 404))),
        Scenario("expired-token", errors=((30, 90, 401),)),
        Scenario("two-replicas", replicas=2),
        # Prometheus accepts samples for half a block, here 30 s. VictoriaMetrics does for its whole retention.
        Scenario(
            "expired-backlog",
            errors=((30, 105, 503),),
            receivers=("prometheus", "prometheus-otlp"),
            receiver_flags=("--storage.tsdb.min-block-duration=1m",),
        ),
        # Prometheus has no series limit.
        Scenario("series-limit", receivers=("victoria-metrics",), receiver_flags=("-storage.maxHourlySeries=8000",)),
        Scenario("large-target", **large),
        Scenario("large-target-failures", failure_rate=0.04, **large),
    ]


@dataclass(frozen=True)
class Result:
    scenario: str
    series: int
    receiver: str
    agent: str
    stored: float
    age: float
    last_age: float
    requests: int


COLLECTOR_SCRAPE = """\
prometheus.scrape "all" {
    targets         = [TARGETS]
    scrape_interval = "INTERVAL"
    scrape_timeout  = "INTERVAL"
    forward_to      = [WRITER.main.receiver]
}
"""

COLLECTOR_REMOTE_WRITE = """\
prometheus.remote_write "main" {
    endpoint {
        url = "URL/api/v1/write"
    }
}
"""

COLLECTOR_OTLP = """\
otelcol.receiver.prometheus "main" {
    output {
        metrics = [otelcol.exporter.otlphttp.main.input]
    }
}

otelcol.exporter.otlphttp "main" {
    client {
        endpoint = "URL/api/v1/otlp"
    }
}
"""


class Server(ThreadingHTTPServer):
    """Responds with `respond(path, headers, body)`, which returns a status, headers and a body."""

    request_queue_size = 256

    def __init__(self, respond):
        super().__init__(("127.0.0.1", 0), Handler)
        self.respond = respond
        self.address = f"127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        # Connections break when the processes of a trial are killed.
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)

    def close(self):
        self.shutdown()
        self.server_close()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, headers, body = self.server.respond(self.path, dict(self.headers), body)

        self.send_response_only(status)
        for name, value in {**headers, "Content-Length": len(body)}.items():
            if name != "Transfer-Encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_):
        pass


def fetch(address: str, method: str, path: str, headers=None, body=None) -> tuple[int, dict, bytes]:
    with closing(http.client.HTTPConnection(address, timeout=120)) as connection:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, dict(response.headers), response.read()


class Trial:
    """One agent that writes to one receiver in one scenario."""

    def __init__(self, arguments: argparse.Namespace, scenario: Scenario, receiver: str, agent: str):
        self.arguments = arguments
        self.scenario = scenario
        self.receiver = receiver
        self.agent = agent

        self.directory = arguments.directory / f"{scenario.name}.{receiver}.{agent}"
        self.directory.mkdir()
        self.resources = ExitStack()
        self.processes: list[Process] = []
        self.receiver_address = self.reserve_address()

        self.started = time.monotonic()
        self.random = random.Random(1)
        self.lock = threading.Lock()
        self.requests = 0
        self.scrapes = [0] * scenario.targets

        step = max(1, scenario.targets * scenario.series // PROBES)
        names = ("probe" if row % step == 0 else "load" for row in range(scenario.series))
        self.page = "".join(f'{name}{{pod="pod-{row}"}} @\n' for row, name in enumerate(names)).encode()

    def elapsed(self) -> float:
        return time.monotonic() - self.started

    def reserve_address(self) -> str:
        """Returns an address for a process to listen on. It stays bound, so that no other trial gets it."""
        reservation = self.resources.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reservation.getsockname()[1]}"

    def serve_page(self, path, _headers, _body):
        millis = int(self.elapsed() * 1000)
        with self.lock:
            self.scrapes[int(path[1:])] += millis < self.scenario.duration * 1000
        return 200, {"Content-Type": "text/plain; version=0.0.4"}, self.page.replace(b"@", b"%d" % millis)

    def forward(self, path, headers, body):
        with self.lock:
            self.requests += 1
        time.sleep(self.scenario.latency)

        statuses = [status for start, end, status in self.scenario.errors if start <= self.elapsed() < end]
        if self.random.random() < self.scenario.failure_rate:
            statuses.append(502)
        if statuses:
            return statuses[0], {"Content-Type": "text/plain"}, http.client.responses[statuses[0]].encode()
        return fetch(self.receiver_address, "POST", path, headers, body)

    def spawn(self, name: str, config: str, command: list) -> Process:
        """Starts a process in a directory of its own, which has the file `config` and receives its data."""
        workspace = Workspace(self.directory, self.resources).child(name)
        workspace.write("config", config)

        self.processes.append(workspace.spawn(f"{self.directory.name}.{name}", command, **os.environ))
        return self.processes[-1]

    def start_receiver(self) -> None:
        address = self.receiver_address
        if self.receiver == "victoria-metrics":
            command = [self.arguments.victoria_metrics, f"-httpListenAddr={address}"]
            command += ["-search.latencyOffset=1ms", "-search.disableCache", "-relabelConfig=config"]

            keep_probes = {"action": "keep", "source_labels": ["__name__"], "regex": "probe"}
            config = [keep_probes] if self.scenario.probes_only else []
        else:
            command = [self.arguments.prometheus, "--config.file=config", f"--web.listen-address={address}"]
            command += ["--web.enable-remote-write-receiver", "--web.enable-otlp-receiver"]

            # The `up` of this job stands for other senders, whose samples make a backlog expire.
            job = {"job_name": "clock", "scrape_interval": "1s", "metrics_path": "/-/ready"}
            config = {"scrape_configs": [{**job, "static_configs": [{"targets": [address]}]}]}

        process = self.spawn("receiver", json.dumps(config), [*command, *self.scenario.receiver_flags])
        process.wait_until_ready(lambda: self.query("probe"))

    def start_agent(self, name: str, targets_address: str, url: str) -> None:
        interval = f"{self.scenario.interval}s"
        labels = [{"__metrics_path__": f"/{index}", "instance": str(index)} for index in range(self.scenario.targets)]
        groups = [{"targets": [targets_address], "labels": target} for target in labels]
        job = {"job_name": "all", "scrape_interval": interval, "scrape_timeout": interval, "static_configs": groups}
        listen = self.reserve_address()

        if self.agent == "prometheus":
            config = json.dumps({"scrape_configs": [job], "remote_write": [{"url": f"{url}/api/v1/write"}]})
            command = [self.arguments.prometheus, "--agent", "--config.file=config", f"--web.listen-address={listen}"]
        elif self.agent == "vmagent":
            config = json.dumps({"scrape_configs": [job]})
            command = [self.arguments.vmagent, "-promscrape.config=config", "-promscrape.maxScrapeSize=1GB"]
            command += [f"-remoteWrite.url={url}/api/v1/write", f"-httpListenAddr={listen}"]
        else:
            writer = COLLECTOR_OTLP if self.receiver == "prometheus-otlp" else COLLECTOR_REMOTE_WRITE
            targets = [json.dumps({"__address__": targets_address, **own}, separators=(", ", " = ")) for own in labels]
            config = COLLECTOR_SCRAPE.replace("TARGETS", ", ".join(targets)).replace("INTERVAL", interval)
            config = config.replace("WRITER", writer.split()[0]) + writer.replace("URL", url)
            command = [self.arguments.collector, "run", f"--server.http.listen-addr={listen}", "config"]
        self.spawn(name, config, command)

    def query(self, expression: str) -> list[dict]:
        path = "/api/v1/query?" + urllib.parse.urlencode({"query": expression})
        status, _, body = fetch(self.receiver_address, "GET", path)
        if status != 200:
            raise OSError(f"{self.directory.name}: the query {expression} failed with {status}: {body!r}")
        return json.loads(body)["data"]["result"]

    def stored_share(self) -> float:
        """Returns the share of the served samples that are stored. Replicas need to store only one set."""
        expected = [scrapes // self.scenario.replicas for scrapes in self.scrapes]

        stored = 0
        for series in self.query("probe[1h]"):
            values = {value for _, value in series["values"] if float(value) < self.scenario.duration * 1000}
            stored += min(1, len(values) / max(1, expected[int(series["metric"]["instance"])]))
        return stored / (len(expected) * self.page.count(b"probe"))

    def run(self) -> Result:
        scenario = self.scenario
        targets = self.resources.enter_context(closing(Server(self.serve_page)))
        proxy = self.resources.enter_context(closing(Server(self.forward)))

        self.started = time.monotonic()
        for replica in range(scenario.replicas):
            self.start_agent(f"agent-{replica}", targets.address, f"http://{proxy.address}")

        end = scenario.duration + scenario.drain
        ages = {}
        while (now := self.elapsed()) < end:
            for process in self.processes:
                process.check_running()
            for oldest in self.query("min(max_over_time(probe[1h]))"):
                ages[now] = round(now - float(oldest["value"][1]) / 1000, 1)
            time.sleep(POLL_SECONDS)

        last_age = max((age for at, age in ages.items() if at >= end - scenario.interval), default=end)
        figures = (round(self.stored_share(), 4), max(ages.values(), default=end), last_age, self.requests)
        return Result(scenario.name, scenario.targets * scenario.series, self.receiver, self.agent, *figures)


def run_concurrently(arguments: argparse.Namespace, rows: list[tuple[Scenario, str]]) -> list[Result]:
    """Runs all agents for each scenario and receiver. The peers cannot send OTLP."""
    trials = [
        Trial(arguments, scenario, receiver, agent)
        for scenario, receiver in rows
        for agent in arguments.agents
        if agent == "collector" or receiver != "prometheus-otlp"
    ]

    with ThreadPoolExecutor(len(trials) or 1) as pool, ExitStack() as resources:
        for trial in trials:
            resources.enter_context(trial.resources)
            trial.start_receiver()
        return list(pool.map(Trial.run, trials))


def is_better(peer: Result, own: Result) -> bool:
    if (peer.scenario, peer.receiver) != (own.scenario, own.receiver):
        return False
    if abs(peer.stored - own.stored) > STORED_TOLERANCE:
        return peer.stored > own.stored
    return peer.age < own.age - AGE_TOLERANCE_SECONDS


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for program in ("collector", "prometheus", "vmagent", "victoria-metrics"):
        parser.add_argument(f"--{program}", required=True, type=executable, metavar="PATH", help="the binary")

    names = [scenario.name for scenario in scenarios(0)]
    parser.add_argument("--scenarios", nargs="+", choices=names, default=names)
    parser.add_argument("--agents", nargs="+", choices=AGENTS, default=AGENTS)
    parser.add_argument("--receivers", nargs="+", choices=RECEIVERS, default=RECEIVERS, help="for the light scenarios")
    parser.add_argument("--large-series", type=int, default=1_000_000, help="the size of the large target")
    parser.add_argument("--large-receivers", nargs="+", choices=RECEIVERS, default=["victoria-metrics"])
    parser.add_argument("--directory", type=Path, help="a new directory in which to keep logs and data")
    parser.add_argument("--output", type=Path, help="a file for the results as JSON")
    return parser.parse_args()


def main() -> int:
    arguments = parse_arguments()
    selected = [scenario for scenario in scenarios(arguments.large_series) if scenario.name in arguments.scenarios]

    light = [(scenario, name) for scenario in selected if scenario.targets > 1 for name in scenario.receivers]
    light = [(scenario, name) for scenario, name in light if name in arguments.receivers]
    large = [[(scenario, name)] for scenario in selected if scenario.targets == 1 for name in arguments.large_receivers]

    print("| Scenario | Receiver | Agent | Stored | Highest age | Last age | Requests |\n|---|---|---|---|---|---|---|")
    results = []
    with open_workspace(arguments.directory) as workspace:
        arguments.directory = workspace.directory
        for rows in [light, *large]:
            for result in run_concurrently(arguments, rows):
                results.append(result)
                line = "| {scenario} | {receiver} | {agent} | {stored:.1%} | {age:.0f} s | {last_age:.0f} s | {requests} |"
                print(line.format(**asdict(result)), flush=True)

    if arguments.output:
        arguments.output.write_text(json.dumps([asdict(result) for result in results], indent=2) + "\n")

    misses = [peer for own in results if own.agent == "collector" for peer in results if is_better(peer, own)]
    for peer in misses:
        print(f"goal missed: {peer.agent} is ahead in {peer.scenario} with {peer.receiver}")
    return int(bool(misses))


if __name__ == "__main__":
    sys.exit(main())
