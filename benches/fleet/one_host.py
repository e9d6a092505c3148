#!/usr/bin/env python3
"""Measures agents that send one host's metrics every 60 s: the collector, and node_exporter with vmagent. Linux only."""

import argparse
import json
import statistics
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from agents import Service
from support.process import executable, free_address, open_workspace
from support.receiver import Receiver

WARMUP_SECONDS = 130
WINDOW_SECONDS = 10
WINDOWS = 18
CONFIG = """
prometheus.exporter.unix "host" { }
prometheus.scrape "host" {
  targets    = prometheus.exporter.unix.host.targets
  forward_to = [prometheus.remote_write.default.receiver]
}
prometheus.remote_write "default" {
  endpoint { url = "URL" }
}
"""


def start_agents(options, workspace, url):
    """Yields the processes."""
    directory = workspace.directory

    def start(name, program, arguments, address_flag):
        address = free_address()
        return Service(workspace, name, [program, *arguments, f"{address_flag}={address}"], address)

    config = directory / "config.alloy"
    config.write_text(CONFIG.replace("URL", url))
    for name, flags in [("collector", []), ("collector with clustering", ["--cluster.enabled"])]:
        arguments = ["run", config, f"--storage.path={directory / name}", *flags]
        yield start(name, options.collector, arguments, "--server.http.listen-addr")

    exporter = start("node_exporter", options.node_exporter, ["--no-collector.systemd"], "--web.listen-address")
    yield exporter

    jobs = directory / "scrape.json"
    jobs.write_text(json.dumps({"scrape_configs": [{"job_name": "host", "static_configs": [{"targets": [str(exporter.address)]}]}]}))
    arguments = [f"-promscrape.config={jobs}", f"-remoteWrite.url={url}", f"-remoteWrite.tmpDataPath={directory / 'queue'}", "-remoteWrite.forcePromProto"]
    yield start("vmagent", options.vmagent, arguments, "-httpListenAddr")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for program in ["--collector", "--node-exporter", "--vmagent"]:
        parser.add_argument(program, type=executable, required=True)
    options = parser.parse_args()

    with open_workspace() as workspace:
        receiver = Receiver(workspace.cleanup, discards=True)
        agents = list(start_agents(options, workspace, receiver.url))

        readings = []
        for seconds in [WARMUP_SECONDS] + [WINDOW_SECONDS] * WINDOWS:
            time.sleep(seconds)
            readings.append([agent.process.cpu_seconds() for agent in agents])

        print("| Process | Millicores | Between scrapes | Anonymous MiB | Mapped MiB | Samples sent |\n|---|---|---|---|---|---|")
        for agent, totals in zip(agents, zip(*readings)):
            # Most windows have no scrape, so their median is the idle cost.
            millicores = [(end - start) * 1000 / WINDOW_SECONDS for start, end in zip(totals, totals[1:])]
            cpu = f"{statistics.mean(millicores):.2f} | {statistics.median(millicores):.2f}"
            memory = f"{agent.anonymous_mib():.1f} | {agent.process.memory_mib('RssFile'):.1f}"

            metrics = agent.metrics()
            samples = metrics["prometheus_remote_storage_samples_total"] + metrics["vmagent_remotewrite_block_size_rows_sum"]
            print(f"| {agent.name} | {cpu} | {memory} | {samples:.0f} |")


if __name__ == "__main__":
    main()
