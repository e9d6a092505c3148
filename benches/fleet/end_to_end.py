#!/usr/bin/env python3
"""Checks that small nodes scrape the largest Kubernetes cluster.

While pods are replaced, the last node joins and all nodes restart in turn. The samples in VictoriaMetrics and the
requests at the pods must show each scrape once, and deleted pods must have staleness markers. Then a node crashes, and
every route and command is used. Each node has its own cgroup, and its resident memory must also stay below the limit.

The exit code is 1 after a failure. Linux only. The default size needs 7 GiB of memory and two idle cores.
"""

import argparse
import collections
import json
import math
import signal
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from agents import Cluster, Service, collector_config, wait_until
from inspection import Inspection
from objects import Fleet
from servers import ApiServer, Pods
from support.process import executable, free_address, open_workspace

# The time for discovery to report a new pod, and for a node to claim it.
DISCOVERY_SECONDS = 20
# The time for a sample to be sent and to become searchable.
DELIVERY_SECONDS = 15
# Markers wait for the next slot, but not longer than this.
MARKER_SECONDS = 60
# The longest period in which only pods change.
QUIET_SECONDS = 60
# The first keys of a node, for which it does not wait for its peers.
EARLY_KEYS = 2_000
STARTED = time.time()


def report(step, cluster):
    memory = [round(node.anonymous_mib()) for node in cluster.nodes]
    cpu = [round(node.process.cpu_seconds()) for node in cluster.nodes]
    peak = max(node.peak_mib() for node in cluster.nodes)
    print(f"{time.time() - STARTED:4.0f} s  {step}; anonymous MiB {memory}, resident peak {peak:.0f}, CPU s {cpu}", flush=True)


def save_heap_profiles(cluster):
    for node in cluster.nodes:
        node.process.log.with_suffix(".pprof").write_bytes(node.get("/debug/pprof/heap"))


def unplanned_moves(cluster):
    return cluster.total("collector_cluster_moves_in_total") - cluster.total("collector_cluster_placement_moves_total")


def warnings(cluster):
    lines = (line for node in cluster.nodes for line in node.process.log.read_text().splitlines())
    return {line for line in lines if "level=warn" in line or "level=error" in line}


def check_quiet_churn(cluster, fleet, seconds):
    """Returns the failures of a period in which only pods change."""
    earlier_warnings = warnings(cluster)
    earlier_moves = unplanned_moves(cluster)
    first_pod = fleet.next_pod
    time.sleep(seconds)

    moves = unplanned_moves(cluster) - earlier_moves
    replaced = fleet.next_pod - first_pod
    report(f"{replaced} replaced pods caused {moves} handovers", cluster)

    failures = [f"churn caused a warning: {line}" for line in sorted(warnings(cluster) - earlier_warnings)]
    # A new placement table ends the delays of the keys that are new at that moment.
    if moves > replaced / 20:
        failures.append(f"churn caused {moves} handovers")
    return failures


def join_and_restart(cluster, fleet, options):
    cluster.add_node()
    cluster.wait_until_divided(fleet.target_count, tolerance=5 * options.churn)
    report("the last node joined", cluster)

    for node in reversed(cluster.nodes[: options.restarts]):
        node.stop(signal.SIGTERM)
        if node.process.exit_status() != 0:
            sys.exit(f"{node.name} exited with {node.process.exit_status()}")

        node.start()
        wait_until("the restarted node", lambda: node.get("/-/ready"))
        report(f"{node.name} restarted", cluster)


def stored_samples(receiver):
    """Returns the times and values of `up` by address. A staleness marker has the value None."""
    receiver.get("/internal/force_flush")

    samples = collections.defaultdict(list)
    for series in map(json.loads, receiver.get(f"/api/v1/export?match[]=up&end={time.time() + 3600:.0f}").splitlines()):
        address = series["metric"]["instance"].partition(":")[0]
        samples[address] += zip((ms / 1000 for ms in series["timestamps"]), series["values"])
    return {address: sorted(pairs, key=lambda pair: pair[0]) for address, pairs in samples.items()}


def count_missed_and_repeated(times, start, end, interval):
    """Compares the scrapes of a target with the slots that begin between `start` and `end`."""
    if not times:
        return max(0, math.floor((end - start) / interval)), 0

    # A scrape can be late but never early, so the slots begin with the one that makes the others least late.
    origin = min(times, key=lambda first: sum((other - first + 0.001) % interval for other in times)) - 0.001
    slots = [math.floor((at - origin) / interval) for at in times]
    expected = range(math.ceil((start - origin) / interval), math.ceil((end - origin) / interval))
    return len(set(expected) - set(slots)), len(slots) - len(set(slots))


def verify(fleet, pods, receiver, since, interval):
    """Returns the failures among the scrapes that were due after `since`."""
    until = time.time() - DELIVERY_SECONDS
    samples = stored_samples(receiver)
    requests = pods.scrapes()

    faults = collections.defaultdict(list)
    for address in [*fleet.addresses(), *fleet.deleted]:
        stored = samples.get(address, [])
        start = max(since, fleet.created.get(address, 0) + DISCOVERY_SECONDS)
        # A slot that began just before a deletion can still have been waiting for its handover.
        end = fleet.deleted.get(address, until) - 1

        missed, repeated = count_missed_and_repeated([at for at, value in stored if value == 1], start, end, interval)
        _, requested_again = count_missed_and_repeated(requests[address], start, end, interval)
        markers = [at for at, value in stored if value is None]

        faults["missed scrapes"] += [address] * missed
        faults["repeated scrapes"] += [address] * max(repeated, requested_again)
        if address in fleet.deleted and stored and stored[-1][1] is not None:
            faults["deleted pods without a staleness marker"].append(address)
        if markers and markers[0] < fleet.deleted.get(address, math.inf):
            faults["running pods with a staleness marker"].append(address)

    def history(address):
        stored = [(round(at - STARTED, 1), value) for at, value in samples.get(address, [])]
        requested = [round(at - STARTED, 1) for at in requests[address]]
        lifetime = [round(times.get(address, math.nan) - STARTED, 1) for times in (fleet.created, fleet.deleted)]
        return f"\n    {address} existed {lifetime}, was requested at {requested}, and has {stored}"

    print(f"verified {sum(map(len, requests.values()))} scrapes of {len(samples)} targets, and {len(fleet.deleted)} deletions", flush=True)
    return [f"{len(addresses)} {fault}, such as" + "".join(map(history, addresses[:: len(addresses) // 8 + 1])) for fault, addresses in faults.items() if addresses]


def run(cluster, fleet, pods, receiver, options):
    """Yields the failures."""
    for _ in range(options.nodes - 1):
        cluster.add_node()
    cluster.wait_until_divided(fleet.target_count)

    moves = unplanned_moves(cluster)
    report(f"{len(cluster.nodes)} nodes own {fleet.target_count} targets after {moves} handovers", cluster)
    if moves > EARLY_KEYS * len(cluster.nodes):
        yield f"the start caused {moves} handovers"

    # The last keys start at their next slot, and the last handovers of the start must not count as churn.
    time.sleep(5)
    since = time.time()
    with fleet.churn(options.churn):
        yield from check_quiet_churn(cluster, fleet, min(options.interval, QUIET_SECONDS))
        join_and_restart(cluster, fleet, options)

    markers_stored = time.time() + DISCOVERY_SECONDS + min(options.interval, MARKER_SECONDS) + DELIVERY_SECONDS
    cluster.wait_until_divided(fleet.target_count)
    yield from (line for line in warnings(cluster) if "discovered different targets" in line)

    time.sleep(max(0, markers_stored - time.time()))
    report("the churn has ended", cluster)
    yield from verify(fleet, pods, receiver, since, options.interval)

    nodes = cluster.nodes.copy()
    report(f"the takeover after a crash took {cluster.crash(fleet.target_count)} s", cluster)

    inspection = Inspection(cluster)
    inspection.check_routes()
    inspection.check_commands()
    yield from inspection.failures
    report("all routes and commands were used", cluster)

    if options.keep:
        save_heap_profiles(cluster)

    peak = max(node.highest_mib for node in nodes)
    print(f"the highest resident memory was {peak:.0f} MiB")
    if peak > options.limit:
        yield f"a node exceeded {options.limit} MiB"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--collector", type=executable, required=True)
    parser.add_argument("--victoria-metrics", type=executable, required=True)
    parser.add_argument("--pods", type=int, default=150_000)
    parser.add_argument("--nodes", type=int, default=6, help="at least 3")
    parser.add_argument("--limit", type=int, default=512, help="MiB per node")
    parser.add_argument("--interval", type=int, default=60, help="seconds between scrapes, at least 10")
    parser.add_argument("--churn", type=float, default=20, help="pods replaced per second")
    parser.add_argument("--restarts", type=int, help="restart only this many nodes")
    parser.add_argument("--keep", type=Path, help="a new directory for the logs, the data and heap profiles")
    options = parser.parse_args()

    with open_workspace(options.keep) as workspace:
        directory = workspace.directory
        pods = Pods(directory)
        fleet = Fleet(options.pods, pods.port)

        # Indexing the other series would take half a core from the nodes.
        rules = directory / "relabel.yaml"
        rules.write_text(json.dumps([{"action": "keep", "source_labels": ["__name__"], "regex": "up"}]))

        address = free_address()
        command = [options.victoria_metrics, f"-httpListenAddr={address}", f"-storageDataPath={directory / 'receiver'}", f"-relabelConfig={rules}"]
        config = collector_config(ApiServer(fleet).url, f"http://{address}/api/v1/write", options.interval)
        cluster = Cluster(options.collector, directory / "nodes", config, options.nodes, options.limit)

        failures = 0
        receiver = Service(workspace, "receiver", command, address)
        with cluster:
            for failure in run(cluster, fleet, pods, receiver, options):
                print(f"FAILED: {failure}", flush=True)
                failures += 1
        sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
