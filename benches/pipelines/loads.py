"""The inputs of the cases. Each provides the first component of a pipeline, and the load on it."""

import functools
import json
from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass

from agents import Agent, Dialect
from events import otlp_records
from metrics import (
    Application,
    Change,
    Exposition,
    otlp_metrics,
    write_request_with_new_series,
)
from options import Options
from pods import Exporter, Pod
from sources import (
    PROTOBUF_HEADERS,
    create_log_file,
    send_exports,
    send_requests,
    serve_target,
    write_logs,
)
from support.alloy import Settings, block
from support.process import Workspace
from support.receiver import Route

SERIES_PER_REQUEST = 1000
# Prometheus applies its targets after 5 s, and starts to read its log later.
PROMETHEUS_START_SECONDS = 14


@dataclass(frozen=True)
class Context:
    """The run of one case."""

    options: Options
    workspace: Workspace
    interval_seconds: int
    # The route at which the pipeline delivers.
    route: Route

    def pods(self, count: int) -> list[Pod]:
        """Returns the pods of a load at the run's scale."""
        return [Pod(number) for number in range(self.options.scaled(count))]


class Load(ABC):
    """The input of a case. Each agent gets its own copy."""

    @abstractmethod
    def component(self, context: Context, agent: Agent, output: str) -> str:
        """Returns the component that forwards the input to an export."""

    def scrape_configs(self, context: Context, agent: Agent) -> list[Settings]:
        """Returns the jobs of vmagent or Prometheus."""
        return []

    def start(self, context: Context, agents: Sequence[Agent]) -> None:
        """Starts to send to the running agents, unless they fetch the input."""


@dataclass(frozen=True)
class Targets(Load):
    """Pods that are scraped once per interval."""

    count: int = 50
    series: int = 1000
    exposition: Exposition = Exposition.TEXT

    def _serve(self, context: Context, agent: Agent) -> dict[str, Pod]:
        pods = context.pods(self.count)
        feed = agent.add_feed(context.route, len(pods) / context.interval_seconds)
        application = Application(self.series)
        return {str(serve_target(pod, application, self.exposition, feed, context.workspace.cleanup)): pod for pod in pods}

    def _settings(self, context: Context) -> dict[str, object]:
        interval = f"{context.interval_seconds}s"
        # This setting also makes both agents request protobuf.
        protobuf = {} if self.exposition is Exposition.TEXT else {"scrape_native_histograms": True}
        return {"scrape_interval": interval, "scrape_timeout": interval, **protobuf}

    def component(self, context: Context, agent: Agent, output: str) -> str:
        targets = [{"__address__": address, **pod.labels()} for address, pod in self._serve(context, agent).items()]
        return block('prometheus.scrape "input"', {"targets": targets, **self._settings(context)}, f"forward_to = [{output}]")

    def scrape_configs(self, context: Context, agent: Agent) -> list[Settings]:
        groups = [{"targets": [address], "labels": pod.labels()} for address, pod in self._serve(context, agent).items()]
        return [{"job_name": "input", "static_configs": groups, **self._settings(context)}]


@dataclass(frozen=True)
class RemoteWrite(Load):
    """One Prometheus that scrapes 200 small targets, and writes to each agent with ten shards."""

    # Requests per interval from other senders, whose series are all new.
    requests_with_new_series: int = 0

    def component(self, context: Context, agent: Agent, output: str) -> str:
        listener = block("http", {"listen_address": agent.input_address.host, "listen_port": agent.input_address.port})
        return block('prometheus.receive_http "input"', {}, listener, f"forward_to = [{output}]")

    def start(self, context: Context, agents: Sequence[Agent]) -> None:
        prometheus = next(program for program in context.options.programs if program.dialect is Dialect.PROMETHEUS)
        sender = Agent(context.workspace, prometheus, "sender")
        jobs = Targets(200, 250).scrape_configs(context, sender)

        endpoints = []
        for agent in agents:
            path = "/api/v1/metrics/write" if agent.program.dialect is Dialect.ALLOY else Route.REMOTE_WRITE
            queue = {"min_shards": 10, "max_shards": 10}
            endpoints.append({"url": f"http://{agent.input_address}{path}", "queue_config": queue, "metadata_config": {"send": False}})
            agent.feeds.extend(sender.feeds)

            if self.requests_with_new_series:
                clients = context.options.scaled(self.requests_with_new_series)
                feed = agent.add_feed(context.route, clients / context.interval_seconds)
                headers = {**PROTOBUF_HEADERS, "Content-Encoding": "snappy", "X-Prometheus-Remote-Write-Version": "0.1.0"}
                send_requests(agent, feed, clients, path, headers, lambda _: write_request_with_new_series(SERIES_PER_REQUEST))

        sender.start(json.dumps({"scrape_configs": jobs, "remote_write": endpoints}))


def _otlp_receiver(agent: Agent, signal: str, output: str) -> str:
    listener = block("http", {"endpoint": str(agent.input_address)})
    return block('otelcol.receiver.otlp "input"', {}, listener, block("output", {}, f"{signal} = [{output}]"))


@dataclass(frozen=True)
class MetricExports(Load):
    """Pods that each export 1,000 series per interval. `senders` has their number for each kind of change."""

    senders: dict[Change, int]

    def component(self, context: Context, agent: Agent, output: str) -> str:
        return _otlp_receiver(agent, "metrics", output)

    def start(self, context: Context, agents: Sequence[Agent]) -> None:
        first = 0
        for change, count in self.senders.items():
            exporters = [Exporter(Pod(first + pod.number).full_resource()) for pod in context.pods(count)]
            encode = functools.partial(otlp_metrics, Application(SERIES_PER_REQUEST, change))
            first += len(exporters)

            for agent in agents:
                feed = agent.add_feed(context.route, len(exporters) / context.interval_seconds)
                send_exports(agent, feed, Route.OTLP_METRICS, exporters, encode)


class LogExports(Load):
    """40 pods that each export 500 log records per interval."""

    def component(self, context: Context, agent: Agent, output: str) -> str:
        return _otlp_receiver(agent, "logs", output)

    def start(self, context: Context, agents: Sequence[Agent]) -> None:
        exporters = [Exporter(pod.full_resource()) for pod in context.pods(40)]
        for agent in agents:
            feed = agent.add_feed(context.route, len(exporters) / context.interval_seconds)
            send_exports(agent, feed, Route.OTLP_LOGS, exporters, lambda _: otlp_records(500))


@dataclass(frozen=True)
class LogFiles(Load):
    """Ten container log files, each of which grows by ten times 200 lines per interval."""

    labels: int

    def component(self, context: Context, agent: Agent, output: str) -> str:
        targets = []
        for pod in context.pods(10):
            labels = {**pod.labels(), "runtime": "containerd"}
            labels |= {f"app_kubernetes_io_label{index}": f"value-of-label-{index}" for index in range(self.labels - len(labels))}
            targets.append({"__path__": str(create_log_file(agent.workspace.directory / "pods", pod)), **labels})

        return block('loki.source.file "input"', {"targets": targets}, f"forward_to = [{output}]")

    def start(self, context: Context, agents: Sequence[Agent]) -> None:
        for agent in agents:
            files = dict.fromkeys(agent.workspace.directory.glob("pods/*/*/*.log"), 200)
            feed = agent.add_feed(context.route, 10 * len(files) / context.interval_seconds)
            write_logs(feed, files, context.workspace.cleanup)
