"""Runs agents on a row, either together at a steady rate or one by one on a backlog."""

import bisect
import functools
import itertools
import json
import socket
import statistics
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from generator import Arrival, Delivery, Generator
from node import Node
from programs import ARGUMENTS, BUILDS, UNIVERSAL, input_url
from rows import Kind, Row
from support.process import (
    Address,
    Process,
    Workspace,
    free_address,
    open_workspace,
    record_profiles,
)

# vlagent polls a quiet file every ten seconds.
DRAIN_SECONDS = 25
# Longer than the agents' flush intervals, so that such a gap between requests means that a backlog is done.
SILENCE_SECONDS = 6
TIMED_SHARE = 0.9
SETTLING_SECONDS = 2
CLUSTER_SETTLING_SECONDS = 10


@dataclass(frozen=True)
class Options:
    """The programs, the size and the timing of a run."""

    programs: Mapping[str, Path]
    generator: Path
    scale: float
    nodes: int
    has_tls: bool
    warm_up_seconds: float | None
    seconds: int | None
    # The seconds of load in a backlog. With 0, the load is steady.
    backlog_seconds: float
    is_pinned: bool
    profiles: Path | None


@dataclass(frozen=True)
class Result:
    """The cost of one agent, as the sum of its nodes. Memory is the mean of the readings."""

    row: str
    agent: str
    items_per_second: float
    cpu_us_per_item: float
    anonymous_mib: float
    wire_bytes_per_item: float
    delay_seconds: float
    problems: list[str]


class _Agent:
    """The nodes of one program."""

    def __init__(self, name: str, row: Row, options: Options, logs: Workspace, generator: Generator, backend: Address) -> None:
        self.name, self._options = name, options
        cluster = [free_address() for _ in range(options.nodes if name in BUILDS else 1)]
        self._nodes = [
            # Separate hosts, because an unused port is not reserved.
            Node(row, logs.child(f"{name}-{at}"), logs.directory, free_address("127.0.0.3"), admin, cluster, backend, options.has_tls, generator.kubernetes_url)
            for at, admin in enumerate(cluster)
        ]
        self.urls = ",".join(input_url(name, node) for node in self._nodes)
        self.processes: list[Process] = []
        self._memory_mib: list[float] = []

    def start(self) -> None:
        for node in self._nodes:
            kubeconfig = {
                "current-context": "mock",
                "contexts": [{"name": "mock", "context": {"cluster": "mock", "user": "mock"}}],
                "clusters": [{"name": "mock", "cluster": {"server": node.kubernetes_url}}],
                "users": [{"name": "mock", "user": {}}],
            }
            environment = {"HOME": str(node.workspace.directory), "KUBECONFIG": str(node.workspace.write("kubeconfig", json.dumps(kubeconfig)))}
            if node.has_tls:
                environment["SSL_CERT_FILE"] = str(node.logs / "backend.pem")

            command = [*_pinned(self._options, 0), str(self._options.programs[self.name]), *ARGUMENTS[self.name](node)]
            self.processes.append(node.workspace.spawn(self.name, command, **environment))

        for node, process in zip(self._nodes, self.processes, strict=True):
            if node.row.kind is not Kind.FILES:
                process.wait_until_ready(functools.partial(_connect, node.input))

    def cpu_seconds(self) -> float:
        return sum(process.cpu_seconds() for process in self.processes)

    def sample(self) -> None:
        for process in self.processes:
            process.check_running()
        self._memory_mib.append(sum(process.memory_mib("RssAnon") for process in self.processes))

    def result(self, items: int, seconds: float, cpu_seconds: float, delivery: Delivery) -> Result:
        counts = {"items lost": delivery.lost, "items repeated": delivery.repeated, "requests rejected": delivery.rejected_requests}
        return Result(
            row=self._nodes[0].row.name,
            agent=self.name,
            items_per_second=items / seconds,
            cpu_us_per_item=cpu_seconds / items * 1e6,
            anonymous_mib=statistics.mean(self._memory_mib),
            wire_bytes_per_item=delivery.wire_bytes / max(delivery.items, 1),
            delay_seconds=delivery.delay_seconds,
            problems=[f"{count} {what}" for what, count in counts.items() if count],
        )


def _connect(address: Address) -> None:
    socket.create_connection(address).close()


def _pinned(options: Options, core: int) -> list[str]:
    return ["taskset", "--cpu-list", str(core)] if options.is_pinned else []


def _prepare(row: Row, names: list[str], options: Options, workspace: Workspace, seconds: float) -> tuple[Generator, list[_Agent]]:
    workload = {**row.load, "Kind": row.kind, "GRPC": row.is_grpc, "Agents": len(names), "Dir": str(workspace.directory)}
    workload |= {"Rate": row.rate * options.scale, "Files": [(count, rate * options.scale) for count, rate in row.files]}
    workload |= {"Seconds": seconds, "TLS": options.has_tls, "Backlog": options.backlog_seconds}

    generator = Generator(workspace.cleanup, [*_pinned(options, 1), str(options.generator)], workload)
    return generator, [_Agent(name, row, options, workspace, generator, backend) for name, backend in zip(names, generator.backends, strict=True)]


def _settle(options: Options) -> None:
    time.sleep(CLUSTER_SETTLING_SECONDS if options.nodes > 1 else SETTLING_SECONDS)


def _drain(generator: Generator) -> list[Delivery]:
    generator.command("stop")
    for _ in range(DRAIN_SECONDS):
        time.sleep(1)
        deliveries = generator.deliveries()
        if not any(delivery.lost for delivery in deliveries):
            break
    return deliveries


def _steady(row: Row, names: list[str], options: Options, workspace: Workspace) -> Iterator[Result]:
    warm_up, readings = options.warm_up_seconds or row.warm_up_seconds, options.seconds or row.seconds
    generator, agents = _prepare(row, names, options, workspace, warm_up + readings + 60)
    for agent in agents:
        agent.start()
    _settle(options)
    generator.command("start", *(agent.urls for agent in agents))
    time.sleep(warm_up)

    first, start, before = generator.command("mark"), time.time(), [agent.cpu_seconds() for agent in agents]
    for _ in range(readings):
        time.sleep(1)
        for agent in agents:
            agent.sample()
    used = [agent.cpu_seconds() - earlier for agent, earlier in zip(agents, before, strict=True)]
    items, seconds = generator.command("count") - first, time.time() - start

    if options.profiles:
        record_profiles({row.name: agents[0].processes[0]}, options.profiles)
    for agent, cpu_seconds, delivery in zip(agents, used, _drain(generator), strict=True):
        yield agent.result(items, seconds, cpu_seconds, delivery)


def _duration(start: float, arrivals: list[Arrival]) -> float:
    """Extrapolates from the first part of the bytes, because the last partial batches wait for a timer."""
    totals = list(itertools.accumulate(arrival.size for arrival in arrivals))
    at = bisect.bisect_left(totals, TIMED_SHARE * totals[-1])
    return (arrivals[at].unix_time - start) * totals[-1] / totals[at]


def _backlog(row: Row, name: str, options: Options, workspace: Workspace) -> Result:
    generator, (agent,) = _prepare(row, [name], options, workspace, 0)
    items = generator.command("start", agent.urls)

    # An agent begins to read files as it starts.
    start, before = time.time(), 0.0
    agent.start()
    if row.kind is not Kind.FILES:
        _settle(options)
        start, before = time.time(), agent.cpu_seconds()
        generator.command("release")

    arrivals: list[Arrival] = []
    while time.time() < (arrivals[-1].unix_time if arrivals else start) + SILENCE_SECONDS:
        time.sleep(0.5)
        agent.sample()
        arrivals = generator.arrivals()
    if not arrivals:
        raise agent.processes[0].failure("has sent nothing")

    return agent.result(items, _duration(start, arrivals), agent.cpu_seconds() - before, _drain(generator)[0])


def run(row: Row, options: Options, kept: Path | None) -> list[Result]:
    """Measures the collector, which comes first, and each given peer that can run the row."""
    names = [name for name in (*UNIVERSAL, *row.peers) if name in options.programs]
    if not options.backlog_seconds:
        with open_workspace(kept) as workspace:
            return list(_steady(row, names, options, workspace))

    results = []
    for name in names:
        with open_workspace(kept / name if kept else None) as workspace:
            results.append(_backlog(row, name, options, workspace))
    return results
