"""Requests every route and runs the cluster commands, and checks the memory that each needs."""

import contextlib
import http.client
import json
import re
import subprocess
import threading
import time
from pathlib import Path

from support.process import memory_mib

ADMIN = Path(__file__).resolve().parents[2] / "crates/app/admin/src"
# The labels of 120,000 targets take several times as much.
MAX_GROWTH_MIB = 48
MAX_COMMAND_MIB = 48
# A response that is built whole needs its memory before the first byte, so longer ones are abandoned.
MAX_RESPONSE_BYTES = 32 << 20
# The routes whose responses never end.
ENDLESS = re.compile(r"/debug/(?!pprof)|/web/graph")
# The routes for which the configuration has no subject: modules, and components with an HTTP handler.
WITHOUT_SUBJECT = re.compile(r"module|remotecfg|/api/v0/component/")
COMPONENTS = ["discovery.kubernetes.pods", "discovery.relabel.pods", "prometheus.scrape.pods", "prometheus.operator.servicemonitors.all"]


def router_paths():
    """Reads the paths from the source of the router, so that a new route is covered without a change here."""
    paths = []
    for source in [ADMIN / "lib.rs", ADMIN / "ui/mod.rs"]:
        text = source.read_text().partition("\nmod tests {")[0]
        prefixes = {name: prefix for prefix, name in re.findall(r'\.nest\("([^"]+)", (\w+)\)', text)}

        for statement in text.split(";\n"):
            prefix = next((prefix for name, prefix in prefixes.items() if f"let {name} =" in statement), "")
            paths += [prefix + path for path in re.findall(r'\.route\(\s*"([^"]+)"', statement)]
    return paths


def variants(target):
    """Returns the parameters and queries of the routes that need some, or whose cost depends on them."""
    exported = "discovery.kubernetes.pods/exports/targets"
    return {
        "/api/v1/targets": ["", "?scope=cluster", "?scope=cluster&limit=100&q=team-1", "?state=dropped"],
        "/api/v1/value/{*path}": [exported + "?after=1000", "discovery.relabel.pods/exports/output?q=team-1"],
        "/api/v1/cluster/explain": ["?target=prometheus.scrape.pods"],
        "/api/v1/explain": ["?target=shop-service-1", "?target=shop-service-4", "?target=unknown", "?target=namespace!=a"],
        "/debug/response": [f"?node={target['owner']}&pool={target['scrapePool']}&key={target['key']}"],
        "/explain": ["?target=prometheus.scrape.pods&metric=unknown"],
        "/api/v1/cluster/simulate": ["?add=1"],
        "/-/support": ["?duration=1"],
        "/debug/pprof/{*profile}": ["heap"],
        "/component/{*id}": [*COMPONENTS, exported],
        "/targets": ["", "?health=dropped"],
        "/target/{*id}": [f"{target['scrapePool']}/{target['key']}"],
        "/reference/{name}": ["prometheus.scrape"],
    }


def read_some(stream):
    size = 0
    while size < MAX_RESPONSE_BYTES and (chunk := stream.read(1 << 20)):
        size += len(chunk)
    return size


def request(node, path, method="GET"):
    """Returns the status and the size of the response."""
    with contextlib.closing(http.client.HTTPConnection(node.address, timeout=300)) as connection:
        connection.request(method, path, b"{}" if method == "POST" else None, {"Content-Type": "application/json"})
        response = connection.getresponse()

        if response.status == http.HTTPStatus.METHOD_NOT_ALLOWED and method == "GET":
            return request(node, path, "POST")
        if ENDLESS.search(path):
            time.sleep(0.5)
            return response.status, 0
        return response.status, read_some(response)


def run_command(command):
    """Returns whether the command has succeeded, and its highest anonymous memory."""
    sizes = []
    peak = 0
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        threading.Thread(target=lambda: sizes.append(read_some(process.stdout))).start()
        while not sizes:
            peak = max(peak, memory_mib(process.pid, "RssAnon"))
            time.sleep(0.02)

        is_abandoned = sizes[0] >= MAX_RESPONSE_BYTES
        if is_abandoned:
            process.kill()
    return is_abandoned or process.returncode == 0, round(peak)


class Inspection:
    def __init__(self, cluster):
        self.cluster = cluster
        self.node = cluster.nodes[0]
        self.failures = []
        self.target = json.loads(cluster.nodes[1].get("/api/v1/targets?limit=1"))["data"]["activeTargets"][0]

    def measure(self, name, action):
        """Returns the result of the action, and checks how far the memory of any node has risen meanwhile."""
        nodes = self.cluster.nodes
        before = [node.reset_peak() for node in nodes]
        started = time.time()
        result = action()

        growth = max(node.peak_mib() - resident for node, resident in zip(nodes, before))
        print(f"  {growth:4.0f} MiB {time.time() - started:5.1f} s  {name} {result}", flush=True)
        if growth > MAX_GROWTH_MIB:
            self.failures.append(f"{name} took {growth:.0f} MiB on a node")
        return result

    def check_routes(self):
        paths = router_paths()
        suffixes = variants(self.target)
        self.failures += [f"{route} was not found in the router" for route in suffixes.keys() - paths]

        for route in paths:
            prefix, has_parameter, _ = route.partition("{")
            urls = [prefix + suffix for suffix in suffixes.get(route, COMPONENTS if has_parameter else [""])]
            statuses = [self.measure(url, lambda: request(self.node, url))[0] for url in urls]

            is_exercised = min(statuses) < 400 or WITHOUT_SUBJECT.search(route)
            if not is_exercised or max(statuses) >= 500:
                self.failures.append(f"{route} responded with {statuses}")

    def check_commands(self):
        subcommands = ["nodes", "targets", "targets --output json", f"explain {self.target['scrapeUrl']}", "delivery", "simulate --remove node-1",
                       "simulate --add 6 --output json", "history"]

        for words in [*(f"cluster {words}" for words in subcommands), "cardinality"]:
            command = [self.cluster.program, *words.split(), "--server", self.node.address]
            has_succeeded, peak = self.measure(words, lambda: run_command(command))

            if not has_succeeded:
                self.failures.append(f"{words} failed")
            if peak > MAX_COMMAND_MIB:
                self.failures.append(f"{words} took {peak} MiB")
