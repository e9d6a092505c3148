"""The three collectors of the reference installation under load, beside the same three in Alloy."""

import functools
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

from agents import Agent, Dialect, Program
from events import otlp_records, otlp_spans
from kubernetes import NODE, start_api_server
from measurement import Result, Schedule, measure, total
from metrics import Application, Exposition, otlp_metrics
from options import Options
from pods import Exporter, Pod
from sources import create_log_file, send_exports, serve_target, write_logs
from support.process import Workspace
from support.receiver import Route

CONFIGURATIONS = Path(__file__).resolve().parents[2] / "crates/testing/rig/reference"

# Two fifths of the pods are scraped, which makes 500,000 series. Another fifth exports OTLP, and all write logs.
PODS = 1250
SCRAPED_SERIES = 1000
EXPORTED_SERIES = 200
# A tenth of the pods are busy.
QUIET_LINES_PER_SECOND = 1
BUSY_LINES_PER_SECOND = 10
# The default of the SDKs' batch processor for spans. Metrics are exported at the scrape interval.
EXPORT_SECONDS = 5
SPANS_PER_EXPORT = 40
RECORDS_PER_EXPORT = 10

# Each target is scraped twice before the window. Discovery and the first delivery take the additional seconds.
WARM_UP_INTERVALS = 2
START_SECONDS = 10
WINDOW_INTERVALS = 2
TOLERANCE = 0.05


class Signal(StrEnum):
    """A signal, whose name in capitals is a placeholder in the configurations."""

    METRICS = "metrics"
    LOGS = "logs"
    TRACES = "traces"


class Role(StrEnum):
    """A collector, by the name of its configuration."""

    METRICS = "metrics"
    LOGS = "logs"
    RECEIVER = "receiver"


class Output(NamedTuple):
    """The export of a destination that accepts a signal, and the route to which it sends."""

    export: str
    route: Route


class Bridge(NamedTuple):
    """The configuration that converts a signal, and its first export."""

    file: str
    export: str


GATEWAY = "otelcol.processor.attributes.gateway.input"
# These two tables follow `rig::reference::config`.
DESTINATIONS: Mapping[str, Mapping[Signal, Output]] = {
    "prometheus-and-loki": {
        Signal.METRICS: Output("prometheus.remote_write.metrics.receiver", Route.REMOTE_WRITE),
        Signal.LOGS: Output("loki.write.logs.receiver", Route.LOKI),
        Signal.TRACES: Output("otelcol.exporter.otlphttp.traces.input", Route.OTLP_TRACES),
    },
    "otlp": {
        Signal.METRICS: Output(GATEWAY, Route.OTLP_METRICS),
        Signal.LOGS: Output(GATEWAY, Route.OTLP_LOGS),
        Signal.TRACES: Output(GATEWAY, Route.OTLP_TRACES),
    },
}
BRIDGES: Mapping[tuple[Role, Route], Bridge] = {
    (Role.METRICS, Route.OTLP_METRICS): Bridge("prometheus-to-otlp", "otelcol.receiver.prometheus.$LABEL.receiver"),
    (Role.LOGS, Route.OTLP_LOGS): Bridge("loki-to-otlp", "otelcol.receiver.loki.$LABEL.receiver"),
    (Role.RECEIVER, Route.REMOTE_WRITE): Bridge("otlp-to-prometheus", "otelcol.processor.transform.$LABEL.input"),
    (Role.RECEIVER, Route.LOKI): Bridge("otlp-to-loki", "otelcol.processor.transform.$LABEL.input"),
}


def _configuration(role: Role, destination: str, url: str) -> str:
    def read(name: str) -> str:
        return (CONFIGURATIONS / f"{name}.alloy").read_text()

    text = read(role) + read(f"destinations/{destination}").replace("$URL", url)
    for signal, (export, route) in DESTINATIONS[destination].items():
        if bridge := BRIDGES.get((role, route)):
            label = f"bridge_{signal}"
            text += read(f"bridges/{bridge.file}").replace("$LABEL", label).replace("$OUTPUT", export)
            text = text.replace(f"${signal.name}", bridge.export.replace("$LABEL", label))
        else:
            text = text.replace(f"${signal.name}", export)

    return text


@dataclass(frozen=True)
class _Fleet:
    pods: list[Pod]
    interval_seconds: int

    def scraped(self) -> list[Pod]:
        return [pod for pod in self.pods if pod.number % 5 < 2]

    def exporting(self) -> list[Pod]:
        return [pod for pod in self.pods if pod.number % 5 == 2]


class _Installation:
    """One process for each role, with their own API server, targets, files and receivers."""

    def __init__(self, workspace: Workspace, program: Program, fleet: _Fleet, destination: str) -> None:
        self._fleet = fleet
        self._routes = {signal: output.route for signal, output in DESTINATIONS[destination].items()}
        self.agents = {role: Agent(workspace, program, role) for role in Role}

        shared = workspace.child(program.name)
        self._files = {pod: create_log_file(shared.directory / "pods", pod) for pod in fleet.pods}
        ports = self._serve_targets(shared)

        environment = {
            "HOSTNAME": NODE,
            "KUBECONFIG": str(start_api_server(shared, {pod: ports.get(pod) for pod in fleet.pods})),
            "REFERENCE_AUTH_TYPE": "kubeConfig",
            "REFERENCE_INTERVAL": f"{fleet.interval_seconds}s",
            "REFERENCE_LOG_DIRECTORY": str(shared.directory / "pods"),
            "REFERENCE_OTLP_ADDRESS": str(self.agents[Role.RECEIVER].input_address),
        }
        for role, agent in self.agents.items():
            flags = ["--cluster.enabled"] if role is Role.METRICS else []
            agent.start(_configuration(role, destination, agent.receiver.url), flags, environment)

    def _serve_targets(self, workspace: Workspace) -> dict[Pod, int]:
        pods = self._fleet.scraped()
        feed = self.agents[Role.METRICS].add_feed(self._routes[Signal.METRICS], len(pods) / self._fleet.interval_seconds)
        return {pod: serve_target(pod, Application(SCRAPED_SERIES), Exposition.TEXT, feed, workspace.cleanup).port for pod in pods}

    def start_writing(self) -> None:
        """Appends to each pod's file once per second."""
        agent = self.agents[Role.LOGS]
        lines = {path: BUSY_LINES_PER_SECOND if pod.number % 10 == 0 else QUIET_LINES_PER_SECOND for pod, path in self._files.items()}
        write_logs(agent.add_feed(self._routes[Signal.LOGS], len(lines)), lines, agent.workspace.cleanup)

    def start_exporting(self) -> None:
        """Sends all three signals with resources that only `k8sattributes` can attribute to a pod."""
        agent = self.agents[Role.RECEIVER]
        exporters = [Exporter(pod.sdk_resource()) for pod in self._fleet.exporting()]

        feed = agent.add_feed(self._routes[Signal.METRICS], len(exporters) / self._fleet.interval_seconds)
        send_exports(agent, feed, Route.OTLP_METRICS, exporters, functools.partial(otlp_metrics, Application(EXPORTED_SERIES)))

        feed = agent.add_feed(self._routes[Signal.LOGS], len(exporters) / EXPORT_SECONDS)
        send_exports(agent, feed, Route.OTLP_LOGS, exporters, lambda _: otlp_records(RECORDS_PER_EXPORT))

        feed = agent.add_feed(self._routes[Signal.TRACES], len(exporters) / EXPORT_SECONDS)
        send_exports(agent, feed, Route.OTLP_TRACES, exporters, lambda _: otlp_spans(SPANS_PER_EXPORT))


def run(destination: str, options: Options, workspace: Workspace) -> list[Result]:
    """Measures an installation of each program concurrently. Returns the results by role, and then their sums."""
    # Five pods have one of each kind.
    fleet = _Fleet([Pod(number) for number in range(5 * options.scaled(PODS // 5))], options.interval_seconds)
    programs = options.compared(Dialect.ALLOY)
    installations = [_Installation(workspace, program, fleet, destination) for program in programs]

    for installation in installations:
        installation.start_writing()
        installation.start_exporting()

    interval = options.interval_seconds
    schedule = Schedule(WARM_UP_INTERVALS * interval + START_SECONDS, WINDOW_INTERVALS * interval, TOLERANCE)
    agents = [installation.agents[role] for role in Role for installation in installations]
    results = measure(destination, agents, options.schedule(schedule), options.profiles)

    parts = ([result for result in results if result.agent == program.name] for program in programs)
    return results + [total(f"{destination}, total", each) for each in parts]
