#!/usr/bin/env python3
"""Measures `collector usage recommend` with generated queries against a collector that scrapes generated series.

The time covers the whole command: reading the dashboard, both inventory requests and printing the rules. The
collector runs on loopback and keeps scraping meanwhile. The exit code is 1 if the median exceeds the goal, or if the
rules do not drop exactly the metrics that no query uses.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
import time

from support.process import Address, Workspace, executable, fetch, free_address, open_workspace
from support.receiver import Receiver
from support.server import response, serve

GOAL_SECONDS = 10
METRICS = 500
SERIES_PER_METRIC = 10
USED_METRICS = 250
SCRAPE_INTERVAL_SECONDS = 30
STARTUP_TIMEOUT_SECONDS = 600

QUERY_FORMS = [
    'sum by (code) (rate(METRIC{job="$job", path!="/NUMBER"}[$__rate_interval]))',
    'sum(increase(METRIC{code=~"5..", path!="/NUMBER"}[1h])) / sum(increase(METRIC{code!="200"}[1h]))',
    'topk(5, sum by (path) (rate(METRIC{namespace=~"$namespace"}[5m]))) > NUMBER',
]

CONFIG = """\
prometheus.scrape "all" {
    targets         = TARGETS
    scrape_interval = "INTERVALs"
    scrape_timeout  = "INTERVALs"
    honor_metadata  = true
    forward_to      = [prometheus.remote_write.main.receiver]
}

prometheus.remote_write "main" {
    endpoint {
        url = "URL/write"
    }
}
"""


def metric_name(number: int) -> str:
    """Returns the name of a generated counter."""
    return f"app_{number}_requests_total"


def metrics_page() -> bytes:
    """Returns the response of every target."""
    lines = []
    for number in range(METRICS):
        name = metric_name(number)
        lines.append(f"# TYPE {name} counter")
        for series in range(SERIES_PER_METRIC):
            lines.append(f'{name}{{code="{200 + 300 * (series % 2)}",path="/{series // 2}"}} 1')

    return "\n".join([*lines, ""]).encode()


def config(address: Address, targets: int, url: str) -> str:
    """Returns a configuration that scrapes `address` as that many targets, and writes to `url`."""
    entries = (
        f'{{__address__ = "{address}", __metrics_path__ = "/{number}", instance = "pod-{number}"}}'
        for number in range(targets)
    )

    text = CONFIG.replace("TARGETS", f"[{', '.join(entries)}]")
    return text.replace("INTERVAL", str(SCRAPE_INTERVAL_SECONDS)).replace("URL", url)


def dashboard(queries: int) -> str:
    """Returns a dashboard with that many distinct queries."""
    panels = []
    for number in range(queries):
        form = QUERY_FORMS[number % len(QUERY_FORMS)]
        query = form.replace("METRIC", metric_name(number % USED_METRICS)).replace("NUMBER", str(number))
        panels.append({"title": f"Panel {number}", "targets": [{"expr": query}]})

    return json.dumps({"title": "Generated", "panels": panels})


def check_targets(address: Address, targets: int) -> None:
    """Raises `OSError` unless the last scrape of every target has succeeded."""
    active = json.loads(fetch(address, "/api/v1/targets"))["data"]["activeTargets"]
    if sum(target["health"] == "up" for target in active) != targets:
        raise OSError("not all targets are up")


def measure(command: list[str], arguments: argparse.Namespace) -> float:
    """Runs the command once, verifies its result and returns its duration in seconds."""
    start = time.perf_counter()
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    seconds = time.perf_counter() - start
    if result.returncode != 0:
        sys.exit(result.stderr)

    report = json.loads(result.stdout)
    series = report["plan"]["savings"]["series"]
    print(f"{report['queries']} queries against {series} series: {seconds:.2f} s")

    if report["queries"] != arguments.queries or series < arguments.targets * METRICS * SERIES_PER_METRIC:
        sys.exit("the command has not seen all queries and series")

    unused = {metric_name(number) for number in range(min(arguments.queries, USED_METRICS), METRICS)}
    if set(report["plan"]["droppedMetrics"]) != unused:
        sys.exit("the rules do not drop exactly the unused metrics")

    return seconds


def run(arguments: argparse.Namespace, workspace: Workspace) -> list[float]:
    """Starts the targets and the collector, and returns the duration of each run."""
    page = response("text/plain", metrics_page())
    targets = serve(lambda *_: page, workspace.cleanup)
    receiver = Receiver(workspace.cleanup, discards=True)

    address = free_address()
    start = [arguments.collector, "run", workspace.write("config.alloy", config(targets, arguments.targets, receiver.url))]
    start += [f"--server.http.listen-addr={address}", f"--storage.path={workspace.directory / 'data'}"]

    recommend = [arguments.collector, "usage", "recommend", "--aggregate", "--output=json"]
    recommend += [f"--server={address}", f"--dashboards={workspace.write('dashboard.json', dashboard(arguments.queries))}"]

    collector = workspace.spawn("collector", start, **os.environ)
    collector.wait_until_ready(lambda: check_targets(address, arguments.targets), STARTUP_TIMEOUT_SECONDS)
    return [measure(recommend, arguments) for _ in range(arguments.runs)]


def main() -> int:
    """Prints the durations, and returns the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("collector", type=executable, help="path of the binary")
    parser.add_argument("--queries", type=int, default=5000, help="number of distinct queries")
    parser.add_argument("--targets", type=int, default=1000, help="number of targets, with 5,000 series each")
    parser.add_argument("--runs", type=int, default=3, help="number of measurements")
    arguments = parser.parse_args()

    with open_workspace() as workspace:
        median = statistics.median(run(arguments, workspace))

    print(f"median: {median:.2f} s; goal: {GOAL_SECONDS} s")
    return int(median > GOAL_SECONDS)


if __name__ == "__main__":
    sys.exit(main())
