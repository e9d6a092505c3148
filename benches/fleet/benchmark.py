#!/usr/bin/env python3
"""Measures what the discovery of a Kubernetes fleet costs one node of a cluster, and one shard of vmagent.

The agents run one after another, with a scrape interval that is too long to matter. Each prints one line of JSON, whose
figures are means per node, except for the peak and the handovers. Linux only. The mock needs 10 KB of memory per pod.
"""

import argparse
import json
import sys
import time
from pathlib import Path
from statistics import fmean

sys.path.append(str(Path(__file__).resolve().parents[1]))

from agents import Cluster, Service, collector_config, vmagent_config, wait_until
from objects import Fleet
from servers import ApiServer, Pods, start_backend
from support.process import executable, free_address, open_workspace

INTERVAL = 3600
# Both agents apply changes at this period.
BATCH_SECONDS = 5
REST_SECONDS = 5


def cpu_seconds(nodes):
    return fmean(node.process.cpu_seconds() for node in nodes)


def measure_start(nodes, api):
    return {"start_cpu_s": round(cpu_seconds(nodes), 1), "start_api_mb": round(api.sent / len(nodes) / 1e6)}


def measure_running(nodes, api, options):
    cpu = cpu_seconds(nodes)
    time.sleep(REST_SECONDS)
    idle_cores = (cpu_seconds(nodes) - cpu) / REST_SECONDS
    rest_mib = fmean(node.anonymous_mib() for node in nodes)

    cpu = cpu_seconds(nodes)
    first_pod = api.fleet.next_pod
    api.sent = 0
    with api.fleet.churn(options.churn):
        time.sleep(options.seconds)
    time.sleep(BATCH_SECONDS + 1)

    replaced = api.fleet.next_pod - first_pod
    churn_cpu = cpu_seconds(nodes) - cpu - idle_cores * (options.seconds + BATCH_SECONDS + 1)
    return {
        "rest_anonymous_mib": round(rest_mib),
        "churn_anonymous_mib": round(fmean(node.anonymous_mib() for node in nodes)),
        "peak_resident_mib": round(max(node.peak_mib() for node in nodes)),
        "rest_millicores": round(1000 * idle_cores),
        "replaced_pods": replaced,
        "cpu_ms_per_replaced_pod": round(1000 * churn_cpu / replaced, 1),
        "api_kb_per_replaced_pod": round(api.sent / len(nodes) / replaced / 1000),
    }


def run_collector(program, directory, fleet, write_url, options):
    api = ApiServer(fleet)
    with Cluster(program, directory, collector_config(api.url, write_url, INTERVAL), options.nodes) as cluster:
        for _ in range(options.nodes):
            cluster.add_node()
        cluster.wait_until_divided(fleet.target_count)
        result = measure_start(cluster.nodes, api)
        time.sleep(BATCH_SECONDS)

        moves = cluster.total("collector_cluster_moves_in_total")
        result |= measure_running(cluster.nodes, api, options)
        result["handovers"] = cluster.total("collector_cluster_moves_in_total") - moves

        if options.keep:
            (directory / "heap.pprof").write_bytes(cluster.nodes[0].get("/debug/pprof/heap"))
        if options.nodes > 1:
            result["takeover_s"] = cluster.crash(fleet.target_count)
        return result


def run_vmagent(workspace, fleet, write_url, options):
    api = ApiServer(fleet)
    address = free_address()
    config = workspace.write("vmagent.yaml", vmagent_config(api.url, INTERVAL))
    command = [
        options.vmagent, f"-httpListenAddr={address}", f"-promscrape.config={config}", f"-remoteWrite.url={write_url}",
        f"-remoteWrite.tmpDataPath={workspace.directory / 'vmagent'}", f"-promscrape.cluster.membersCount={options.nodes}",
        f"-promscrape.kubernetesSDCheckInterval={BATCH_SECONDS}s", "-promscrape.suppressDuplicateScrapeTargetErrors",
    ]

    shard = Service(workspace, "vmagent", command, address)
    wait_until("the targets of vmagent", lambda: shard.owned() > 0.9 * fleet.target_count / options.nodes)
    result = measure_start([shard], api)
    time.sleep(BATCH_SECONDS)
    return result | measure_running([shard], api, options) | {"targets": shard.owned()}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--collector", type=executable, required=True)
    parser.add_argument("--baseline", type=executable, help="another build of the collector")
    parser.add_argument("--vmagent", type=executable)
    parser.add_argument("--pods", type=int, default=50_000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--churn", type=float, default=20, help="pods replaced per second")
    parser.add_argument("--seconds", type=int, default=15, help="duration of the churn")
    parser.add_argument("--keep", type=Path, help="a new directory for the logs and heap profiles")
    options = parser.parse_args()

    def report(agent, result):
        print(json.dumps({"agent": agent, "pods": options.pods, "nodes": options.nodes, **result}), flush=True)

    with open_workspace(options.keep) as workspace:
        directory = workspace.directory
        fleet = Fleet(options.pods, Pods(directory).port)
        write_url = start_backend()
        if options.baseline:
            report("baseline", run_collector(options.baseline, directory / "baseline", fleet, write_url, options))
        report("collector", run_collector(options.collector, directory / "collector", fleet, write_url, options))
        if options.vmagent:
            report("vmagent", run_vmagent(workspace, fleet, write_url, options))


if __name__ == "__main__":
    main()
