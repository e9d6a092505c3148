"""The processes that discover the fleet, and their configurations."""

import collections
import contextlib
import json
import os
import re
import signal
import sys
import time
import urllib.request
from pathlib import Path

from limits import memory_limit
from support.process import Workspace, free_address

# Six times the share of another thread.
CONTROL_NICENESS = -8
CHART_GRACE_PERIOD = "60s"


def rule(*sources, **arguments):
    return {"source_labels": ["__meta_kubernetes_" + source for source in sources], **arguments}


ANNOTATION = "pod_annotation_prometheus_io_"
# The rules of the Helm chart.
ANNOTATION_RULES = [
    rule(ANNOTATION + "scrape", regex="true", action="keep"),
    rule("pod_phase", regex="Succeeded|Failed", action="drop"),
    rule("pod_container_init", regex="true", action="drop"),
    rule("pod_ip", ANNOTATION + "port", regex="([0-9.]+);([0-9]+)", replacement="$1:$2", target_label="__address__"),
    rule(ANNOTATION + "path", regex="(.+)", target_label="__metrics_path__"),
    rule(ANNOTATION + "scheme", regex="(https?)", target_label="__scheme__"),
    rule("namespace", target_label="namespace"),
    rule("pod_name", target_label="pod"),
]
# One job for all monitors. This favors vmagent, because an operator would generate a job for each.
MONITOR_RULES = [
    rule("service_label_monitor", regex=".+", action="keep"),
    rule("endpointslice_port_name", regex="metrics", action="keep"),
    rule("namespace", target_label="namespace"),
    rule("service_name", target_label="service"),
    rule("service_name", target_label="job"),
    rule("pod_name", target_label="pod"),
    rule("pod_container_name", target_label="container"),
    rule("pod_node_name", target_label="node"),
    rule("endpointslice_port_name", target_label="endpoint"),
]


def collector_config(api_url, write_url, interval):
    bodies = ("".join(f"    {name} = {json.dumps(value)}\n" for name, value in each.items()) for each in ANNOTATION_RULES)
    rules = "".join(f"  rule {{\n{body}  }}\n" for body in bodies)

    return f"""
discovery.kubernetes "pods" {{
  role       = "pod"
  api_server = "{api_url}"
}}
discovery.relabel "pods" {{
  targets = discovery.kubernetes.pods.targets
{rules}}}
prometheus.scrape "pods" {{
  targets         = discovery.relabel.pods.output
  scrape_interval = "{interval}s"
  forward_to      = [prometheus.remote_write.default.receiver]
  clustering {{ enabled = true }}
}}
prometheus.operator.servicemonitors "all" {{
  kubernetes_role = "endpointslice"
  forward_to      = [prometheus.remote_write.default.receiver]
  client {{ api_server = "{api_url}" }}
  scrape {{ default_scrape_interval = "{interval}s" }}
  clustering {{ enabled = true }}
}}
prometheus.remote_write "default" {{
  endpoint {{ url = "{write_url}" }}
}}
"""


def vmagent_config(api_url, interval):
    def job(role, rules):
        return {"job_name": role, "kubernetes_sd_configs": [{"role": role, "api_server": api_url}], "relabel_configs": rules}

    jobs = [job("pod", ANNOTATION_RULES), job("endpointslice", MONITOR_RULES)]
    return json.dumps({"global": {"scrape_interval": f"{interval}s"}, "scrape_configs": jobs})


def wait_until(description, condition, seconds=900, period=2):
    deadline = time.time() + seconds
    while not condition():
        if time.time() > deadline:
            sys.exit(f"timed out waiting for {description}; use --keep to see the logs")
        time.sleep(period)


class Service:
    """A program with an HTTP server, which can be restarted."""

    def __init__(self, workspace, name, command, address):
        self.workspace = workspace
        self.name = name
        self.command = command
        self.address = address
        self.highest_mib = 0
        self.start()

    def start(self):
        self.process = self.workspace.spawn(self.name, self.command, **os.environ)

    def stop(self, signal_number):
        self.peak_mib()
        self.process.send(signal_number)
        wait_until("the exit", lambda: self.peak_mib() == 0 and self.process.exit_status() is not None, period=0.05)

    def get(self, path):
        """Returns the body, or nothing after an error."""
        self.process.check_running()
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{self.address}{path}", timeout=120) as response:
            return response.read()
        return b""

    def metrics(self):
        """Returns the sum of each metric."""
        sums = collections.Counter()
        for name, value in re.findall(r"^(\w+)\b.* (\S+)$", self.get("/metrics").decode(), re.M):
            sums[name] += float(value)
        return sums

    def owned(self):
        metrics = self.metrics()
        return round(metrics["prometheus_scrape_targets_gauge"] + metrics["vm_promscrape_active_scrapers"])

    def anonymous_mib(self):
        return self.process.memory_mib("RssAnon")

    def peak_mib(self):
        """Returns the highest resident memory since `reset_peak`. Unlike a container's usage, it includes the code."""
        peak = self.process.memory_mib("VmHWM")
        self.highest_mib = max(self.highest_mib, peak)
        return peak

    def reset_peak(self):
        """Returns the current resident memory."""
        self.peak_mib()
        Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")
        return self.peak_mib()


class Node(Service):
    """A node of the collector."""

    def start(self):
        super().start()
        wait_until("the control thread", self.control_threads, seconds=60, period=0.05)

        # On a machine of its own, this thread competes with a few others. Here it would compete with those of all
        # nodes and mocks, and a tenth of a core makes the node stall. This needs root.
        with contextlib.suppress(OSError):
            os.setpriority(os.PRIO_PROCESS, min(self.control_threads()), CONTROL_NICENESS)

    def control_threads(self):
        with contextlib.suppress(OSError):
            return [int(task.name) for task in Path(f"/proc/{self.process.pid}/task").iterdir() if (task / "comm").read_text() == "control\n"]
        return []


class Cluster(contextlib.ExitStack):
    """Up to `size` nodes of the collector."""

    def __init__(self, program, directory, config, size, limit_mib=None):
        super().__init__()
        self.program = program
        self.workspace = Workspace(directory, self)
        self.limit_mib = limit_mib
        self.addresses = [str(free_address()) for _ in range(size)]
        self.nodes = []

        directory.mkdir()
        self.config = self.workspace.write("config.alloy", config)

    def add_node(self):
        name = f"node-{len(self.nodes)}"
        address = self.addresses[len(self.nodes)]
        command = [
            self.program, "run", "--disable-reporting", f"--storage.path={name}", f"--server.http.listen-addr={address}",
            f"--shutdown.grace-period={CHART_GRACE_PERIOD}", "--cluster.enabled", f"--cluster.node-name={name}", f"--cluster.advertise-address={address}",
            f"--cluster.join-addresses={','.join(self.addresses[:2])}", self.config,
        ]

        if self.limit_mib:
            if in_cgroup := self.enter_context(memory_limit(name, self.limit_mib)):
                command = in_cgroup + command
            else:
                print(f"cannot create a cgroup, so the kernel does not enforce the limit of {name}")
                command.insert(-1, f"--memory.limit={self.limit_mib}MiB")

        self.nodes.append(Node(self.workspace, name, command, address))

    def total(self, metric):
        return round(sum(node.metrics()[metric] for node in self.nodes))

    def wait_until_divided(self, targets, tolerance=0):
        """Waits until each node has its share. Under churn, the nodes count at different moments."""

        def is_divided():
            if not all(node.get("/-/ready") for node in self.nodes):
                return False
            owned = [node.owned() for node in self.nodes]
            return abs(sum(owned) - targets) <= tolerance and min(owned) > 0.8 * targets / len(owned)

        wait_until("the nodes to divide the targets", is_divided)

    def crash(self, targets):
        """Kills a node, and returns the seconds until the others own all targets."""
        started = time.time()
        self.nodes.pop().stop(signal.SIGKILL)

        wait_until("the takeover", lambda: sum(node.owned() for node in self.nodes) >= targets, period=0.25)
        return round(time.time() - started, 1)
