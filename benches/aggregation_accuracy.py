#!/usr/bin/env python3
"""Compares totals with the raw series and with vmagent, in a real Prometheus. It takes 16 minutes on an idle machine.

All agents scrape the same targets on loopback, every 10 s and every 60 s, with default queues. Prometheus scrapes the
raw series itself. Each cluster of three collectors has other events during the measured ten minutes.

The results are percentages of the real traffic: `increase()` over those minutes, and the lowest `rate()` over four
intervals that a query at the current time has returned for the steady targets.
"""

import argparse
import json
import math
import os
import random
import signal
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from pathlib import Path

from support.process import executable, fetch, free_address, open_workspace
from support.server import response, serve

INTERVALS = (10, 60)
WARM_UP_SECONDS = 360
RANGE_SECONDS = 600
# No multiple of an interval, so that events fall on different parts of a window.
EVENT_SECONDS = 37
# The counters of each target. Each grows by 1 per second.
SERIES = 5
# The number of targets of each workload.
WORKLOADS = {
    "steady": 12,
    "failing": 60,  # 10% of the scrapes fail at random
    "cadvisor": 12,  # timestamps advance every 10 to 20 s
    "cached": 12,  # all timestamps advance once per minute
    "rollout": 12,  # each pod is replaced once
}
STARTED = time.time()


def replaced_at(pod):
    return STARTED + WARM_UP_SECONDS + 120 + 13 * pod


def instance_of(workload, number):
    return f"{number}-new" if workload == "rollout" and time.time() >= replaced_at(number) else str(number)


def page(workload, instance, interval):
    """Returns the body of a target, which is empty if the scrape fails."""
    now = time.time()
    number = int(instance.removesuffix("-new"))
    if instance != instance_of(workload, number):
        return ""
    if workload == "failing" and random.Random(f"{number} {now // interval}").random() < 0.1:
        return ""

    born = replaced_at(number) if instance.endswith("-new") else STARTED - 1000
    lines = ["# TYPE requests_total counter"]
    for series in range(SERIES):
        period = {"cadvisor": 10 + (SERIES * number + series) / 6, "cached": 60}.get(workload)
        updated = now // period * period if period else now
        timestamp = f" {int(1000 * updated)}" if period else ""
        lines.append(f'requests_total{{id="{series}"}} {updated - born}{timestamp}')
    return "\n".join(lines) + "\n"


def target_groups(address, interval):
    for workload, count in WORKLOADS.items():
        for instance in (instance_of(workload, number) for number in range(count)):
            labels = {"__metrics_path__": f"/{interval}/{workload}/{instance}", "workload": workload, "instance": instance}
            yield {"targets": [str(address)], "labels": labels}


class Bench:
    """The targets, Prometheus and vmagent."""

    def __init__(self, options, workspace):
        self.workspace = workspace
        self.prometheus = free_address()
        self.write_url = f"http://{self.prometheus}/api/v1/write"
        self.targets_address = serve(self.respond, workspace.cleanup)
        self.targets = f"http://{self.targets_address}"

        self.spawn(
            "prometheus",
            options.prometheus,
            "--config.file=" + self.scrape_config("prometheus.yml", {"refresh_interval": "5s"}),
            f"--web.listen-address={self.prometheus}",
            "--web.enable-remote-write-receiver",
        )
        self.start_vmagent(options.vmagent)

    def respond(self, path, _body):
        """Serves the list of targets at /INTERVAL, and each target below it."""
        interval, *target = path.strip("/").split("/")
        if not target:
            return response("application/json", json.dumps(list(target_groups(self.targets_address, interval))).encode())

        body = page(*target, int(interval)).encode()
        return response("text/plain", body, status=HTTPStatus.OK if body else HTTPStatus.SERVICE_UNAVAILABLE)

    def start_vmagent(self, binary):
        rule = {"without": ["instance", "id"], "outputs": ["total"], "keep_metric_names": True}
        # By default, vmagent forgets a counter after one failed scrape, and then adds its whole value.
        rule["staleness_interval"] = "10m"
        rule["ignore_first_sample_interval"] = f"{WARM_UP_SECONDS}s"
        rules = [{**rule, "match": f'requests_total{{job="{each}"}}', "interval": f"{each}s"} for each in INTERVALS]

        self.spawn(
            "vmagent",
            binary,
            "-promscrape.config=" + self.scrape_config("vmagent.yml", {}),
            "-promscrape.httpSDCheckInterval=5s",
            "-streamAggr.config=" + self.write("rules.yml", json.dumps(rules)),
            f"-remoteWrite.url={self.write_url}",
            "-remoteWrite.forcePromProto",
            "-remoteWrite.label=agent=vmagent",
            f"-httpListenAddr={free_address()}",
        )

    def scrape_config(self, name, discovery):
        jobs = [
            {"job_name": str(each), "scrape_interval": f"{each}s", "http_sd_configs": [{"url": f"{self.targets}/{each}", **discovery}]}
            for each in INTERVALS
        ]
        return self.write(name, json.dumps({"scrape_configs": jobs}))

    def write(self, name, text):
        return str(self.workspace.write(name, text))

    def spawn(self, name, *command):
        return self.workspace.spawn(name, command, **os.environ)

    def percentages(self, interval, workload, seconds):
        """Returns the current rate of each agent, relative to the real one."""
        query = f'sum by (agent) (rate(requests_total{{job="{interval}", workload="{workload}"}}[{seconds}s]))'
        results = json.loads(fetch(self.prometheus, f"/api/v1/query?query={urllib.parse.quote(query)}"))["data"]["result"]

        real = SERIES * WORKLOADS[workload]
        return {result["metric"].get("agent", "raw"): 100 * float(result["value"][1]) / real for result in results}


PIPELINE = """
discovery.http "every_{interval}" {{
    url              = "{targets}/{interval}"
    refresh_interval = "5s"
}}
prometheus.scrape "every_{interval}" {{
    targets         = discovery.http.every_{interval}.targets
    forward_to      = [prometheus.aggregate.every_{interval}.receiver]
    job_name        = "{interval}"
    scrape_interval = "{interval}s"
    clustering {{ enabled = true }}
}}
prometheus.aggregate "every_{interval}" {{
    forward_to = [prometheus.remote_write.every_{interval}.receiver]
    rule {{
        match             = "requests_total"
        without           = ["instance", "id"]
        interval          = "{interval}s"
        outputs           = ["total"]
        keep_metric_names = true
    }}
    clustering {{ enabled = true }}
}}
prometheus.remote_write "every_{interval}" {{
    external_labels = {{ "agent" = "{name}" }}
    endpoint {{ url = "{url}" }}
}}
"""


class Cluster:
    def __init__(self, bench, name, binary):
        self.bench = bench
        self.name = name
        self.addresses = [str(free_address()) for _ in range(4)]
        self.nodes = {}

        pipelines = (PIPELINE.format(interval=each, targets=bench.targets, name=name, url=bench.write_url) for each in INTERVALS)
        self.config = bench.write(f"{name}.alloy", "".join(pipelines))
        for node in range(3):
            self.start(node, binary)

    def start(self, node, binary):
        name = f"{self.name}-{node}"
        flags = [f"--cluster.node-name={name}", f"--storage.path={name}", f"--server.http.listen-addr={self.addresses[node]}"]
        self.nodes[node] = self.bench.spawn(name, binary, "join", "--peers=" + ",".join(self.addresses[:3]), *flags, self.config)

    def stop(self, node):
        time.sleep(EVENT_SECONDS)
        self.nodes[node].terminate(math.inf)

    def restart_and_scale(self, binary):
        time.sleep(max(INTERVALS))
        for node in range(3):
            self.stop(node)
            self.start(node, binary)

        time.sleep(EVENT_SECONDS)
        self.start(3, binary)
        self.stop(3)
        self.stop(2)

    def crash(self, binary):
        time.sleep(4 * EVENT_SECONDS)
        self.nodes[0].send(signal.SIGKILL)
        time.sleep(10)
        self.start(0, binary)


def measure(bench, agents):
    """Returns the rows of the result after the measured minutes."""
    end = time.time() + RANGE_SECONDS
    readings = {interval: [] for interval in INTERVALS}
    while time.time() < end:
        for interval in INTERVALS:
            readings[interval].append(bench.percentages(interval, "steady", 4 * interval))
        time.sleep(0.7)

    rows = {}
    for interval, values in readings.items():
        rows |= {f"{interval} s, {workload}": bench.percentages(interval, workload, RANGE_SECONDS) for workload in WORKLOADS}
        rows[f"{interval} s, lowest rate"] = {agent: min(value.get(agent, 0) for value in values) for agent in agents}
        rows[f"{interval} s, readings below 99%"] = {
            agent: 100 * sum(value.get(agent, 0) < 99 for value in values) / len(values) for agent in agents
        }
    return rows


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("collector", "prometheus", "vmagent"):
        parser.add_argument(f"--{name}", required=True, type=executable)
    parser.add_argument("--previous", type=executable, help="an earlier collector, which one more cluster is upgraded from")
    parser.add_argument("--directory", type=Path, help="a new directory that keeps the logs and the database")
    options = parser.parse_args()

    with open_workspace(options.directory) as workspace, ThreadPoolExecutor() as pool:
        bench = Bench(options, workspace)
        events = {
            "restarts": Cluster(bench, "restarts", options.collector).restart_and_scale,
            "crash": Cluster(bench, "crash", options.collector).crash,
        }
        if options.previous:
            events["upgrade"] = Cluster(bench, "upgrade", options.previous).restart_and_scale
        agents = ["raw", "vmagent", *events]

        time.sleep(WARM_UP_SECONDS)
        running = [pool.submit(event, options.collector) for event in events.values()]
        rows = measure(bench, agents)
        for event in running:
            event.result()

    if any(rows[f"{interval} s, steady"].get("raw", 0) < 99 for interval in INTERVALS):
        print("The results are invalid, because Prometheus has missed raw samples. Repeat the run on an idle machine.\n")

    print("| | " + " | ".join(agents) + " |\n" + "|---" * (len(agents) + 1) + "|")
    for title, row in rows.items():
        print(f"| {title} | " + " | ".join(f"{row.get(agent, 0):.1f}" for agent in agents) + " |")


if __name__ == "__main__":
    main()
