"""Ordinary pipelines that are not on the path of the scraping benchmark, each beside a peer that can do its job."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum

from agents import Agent, Dialect
from loads import (
    PROMETHEUS_START_SECONDS,
    Context,
    Load,
    LogExports,
    LogFiles,
    MetricExports,
    RemoteWrite,
    Targets,
)
from measurement import Result, Schedule, measure
from metrics import MAX_SUBSYSTEMS, PREFIX, Change, Exposition
from options import Options
from support.alloy import Settings, block
from support.process import Workspace
from support.receiver import Route

WARM_UP_INTERVALS = 4
WINDOW_INTERVALS = 6
TOLERANCE = 0.1

# The k8s-monitoring chart gives each Prometheus destination two rules like these.
CLUSTER_RULES: list[Settings] = [
    {"source_labels": [label], "regex": "", "target_label": label, "replacement": "production"} for label in ("cluster", "k8s_cluster_name")
]
ALLOWED_NAMES = [f"{PREFIX}subsystem{number}_{suffix}" for number in range(MAX_SUBSYSTEMS) for suffix in ("operations_total", "usage_bytes")]
# The first two rules keep every series, so that cases with and without rules are comparable.
TYPICAL_RULES: list[Settings] = [
    {"action": "keep", "source_labels": ["__name__"], "regex": "|".join(["up", "scrape_.*", "target_info", f"{PREFIX}request_.*", *ALLOWED_NAMES])},
    {"action": "drop", "source_labels": ["__name__", "container"], "separator": "@", "regex": f"{PREFIX}.*@POD"},
    {"source_labels": ["pod"], "regex": "(.+)-[0-9a-f]+-[0-9a-z]{5}", "target_label": "workload"},
    CLUSTER_RULES[0],
]

# The chart passes all labels and annotations of a pod to these stages, and the last one removes most of them.
CHART_STAGES = """
loki.process "middle" {
    forward_to = [loki.write.output.receiver]

    stage.match {
        selector = `{runtime=~"containerd|cri-o"}`

        stage.cri { }

        stage.labels {
            values = {flags = "", stream = ""}
        }
    }

    stage.match {
        selector = `{runtime="docker"}`

        stage.docker { }
    }

    stage.label_drop {
        values = ["filename", "runtime"]
    }

    stage.label_keep {
        values = ["container", "instance", "job", "level", "namespace", "pod", "service_name"]
    }
}
"""


def _batch(signal: str, output: str) -> str:
    return block('otelcol.processor.batch "middle"', {}, block("output", {}, f"{signal} = [{output}]"))


class Middle(Enum):
    """The components between the input and the output, as their first export and their configuration."""

    NOTHING = ("prometheus.remote_write.output.receiver", "")
    CHART_LOG_STAGES = ("loki.process.middle.receiver", CHART_STAGES)
    # vmagent turns all resource attributes into labels, so the collector must do the same.
    OTLP_TO_PROMETHEUS = (
        "otelcol.processor.batch.middle.input",
        _batch("metrics", "otelcol.exporter.prometheus.middle.input")
        + block(
            'otelcol.exporter.prometheus "middle"',
            {"resource_to_telemetry_conversion": True},
            "forward_to = [prometheus.remote_write.output.receiver]",
        ),
    )
    PROMETHEUS_TO_OTLP = (
        "otelcol.receiver.prometheus.middle.receiver",
        block('otelcol.receiver.prometheus "middle"', {}, block("output", {}, "metrics = [otelcol.processor.batch.middle.input]"))
        + _batch("metrics", "otelcol.exporter.otlphttp.output.input"),
    )
    OTLP_TO_LOKI = (
        "otelcol.processor.batch.middle.input",
        _batch("logs", "otelcol.exporter.loki.middle.input")
        + block('otelcol.exporter.loki "middle"', {}, "forward_to = [loki.write.output.receiver]"),
    )


@dataclass(frozen=True)
class Case:
    """A pipeline under load."""

    name: str
    description: str
    load: Load
    middle: Middle = Middle.NOTHING
    route: Route = Route.REMOTE_WRITE
    peer: Dialect | None = None
    write_rules: Sequence[Settings] = ()
    # Arguments of the remote write endpoint, which have the same names in Prometheus.
    endpoint: Settings = field(default_factory=dict)
    # Multiplies the interval, and shortens the window to three intervals.
    slowdown: int = 1

    @property
    def needs_prometheus(self) -> bool:
        """Whether Prometheus sends the input."""
        return isinstance(self.load, RemoteWrite)

    def run(self, options: Options, workspace: Workspace) -> list[Result]:
        """Measures the collector and the peers concurrently."""
        context = Context(options, workspace, options.interval_seconds * self.slowdown, self.route)
        agents = [Agent(workspace, program) for program in options.compared(Dialect.ALLOY, self.peer or Dialect.ALLOY)]

        for agent in agents:
            self._start(context, agent)
        self.load.start(context, agents)

        has_prometheus = self.needs_prometheus or any(agent.program.dialect is Dialect.PROMETHEUS for agent in agents)
        warm_up = WARM_UP_INTERVALS * context.interval_seconds + (PROMETHEUS_START_SECONDS if has_prometheus else 0)
        window = (WINDOW_INTERVALS if self.slowdown == 1 else 3) * context.interval_seconds
        return measure(self.name, agents, options.schedule(Schedule(warm_up, window, TOLERANCE)), options.profiles)

    def _start(self, context: Context, agent: Agent) -> None:
        match agent.program.dialect:
            case Dialect.ALLOY:
                export, middle = self.middle.value
                agent.start(self.load.component(context, agent, export) + middle + self._output(agent.receiver.url))
            case Dialect.VMAGENT:
                rules = agent.workspace.write("rules.json", json.dumps(self.write_rules))
                flags = [f"-remoteWrite.relabelConfig={rules}"] if self.write_rules else []
                agent.start(json.dumps({"scrape_configs": self.load.scrape_configs(context, agent)}), flags)
            case Dialect.PROMETHEUS:
                endpoint = {"url": agent.receiver.url + self.route, "write_relabel_configs": self.write_rules, **self.endpoint}
                agent.start(json.dumps({"scrape_configs": self.load.scrape_configs(context, agent), "remote_write": [endpoint]}))

    def _output(self, url: str) -> str:
        if self.route is Route.OTLP_METRICS:
            return block('otelcol.exporter.otlphttp "output"', {}, block("client", {"endpoint": url}))

        rules = (block("write_relabel_config", rule) for rule in self.write_rules)
        component = "loki.write" if self.route is Route.LOKI else "prometheus.remote_write"
        return block(f'{component} "output"', {}, block("endpoint", {"url": url + self.route, **self.endpoint}, *rules))


def _beside_vmagent() -> Iterator[Case]:
    def case(name: str, description: str, load: Load, rules: Sequence[Settings] = ()) -> Case:
        middle = Middle.OTLP_TO_PROMETHEUS if isinstance(load, MetricExports) else Middle.NOTHING
        slowdown = 4 if isinstance(load, Targets) else 1
        return Case(name, description, load, middle, peer=Dialect.VMAGENT, write_rules=rules, slowdown=slowdown)

    yield case("large", "100 targets of 5,000 series", Targets(100, 5000))
    yield case("large-rules", "The same with two write rules", Targets(100, 5000), CLUSTER_RULES)

    for name, change, description in [
        ("otlp-stable", Change.NOTHING, "50,000 OTLP series in a stable order, to remote write"),
        ("otlp-shuffled", Change.ORDER, "The order of the points changes in each export"),
        ("otlp-growing", Change.ONE_MORE_HISTOGRAM, "Each export has one more histogram"),
    ]:
        yield case(name, description, MetricExports({change: 50}))
        yield case(f"{name}-rules", "The same with four write rules", MetricExports({change: 50}), TYPICAL_RULES)

    # If the new series evict no cache, the mixture costs as much as its parts.
    yield case("otlp-new", "Ten senders whose series are all new in each export", MetricExports({Change.ALL_SERIES: 10}))
    yield case("otlp-stable-and-new", "otlp-stable and otlp-new together", MetricExports({Change.NOTHING: 50, Change.ALL_SERIES: 10}))

    yield case("relay", "50,000 series from Prometheus, by remote write", RemoteWrite())
    yield case("relay-rules", "The same with four write rules", RemoteWrite(), TYPICAL_RULES)
    yield case("relay-and-new", "relay, and ten senders whose series are all new in each request", RemoteWrite(10))


def _without_peer() -> Iterator[Case]:
    for labels in (5, 50):
        description = f"The log stages of k8s-monitoring, with {labels} labels"
        yield Case(f"log-stages-{labels}", description, LogFiles(labels), Middle.CHART_LOG_STAGES, Route.LOKI)

    yield Case("scrape-to-otlp", "50 targets of 1,000 series, to OTLP", Targets(), Middle.PROMETHEUS_TO_OTLP, Route.OTLP_METRICS)
    yield Case("otlp-to-loki", "OTLP log records, to Loki", LogExports(), Middle.OTLP_TO_LOKI, Route.LOKI)


def _beside_prometheus() -> Iterator[Case]:
    native: Settings = {"send_native_histograms": True}
    version_2: Settings = {"protobuf_message": "io.prometheus.write.v2.Request", **native}

    for name, description, exposition, route, endpoint in [
        ("protobuf", "50 targets of 1,000 series in protobuf", Exposition.PROTOBUF, Route.REMOTE_WRITE, native),
        ("native-histograms", "Their histograms are native, with 36 buckets", Exposition.NATIVE_HISTOGRAMS, Route.REMOTE_WRITE, native),
        ("remote-write-2", "Those targets in text, to remote write 2.0", Exposition.TEXT, Route.REMOTE_WRITE_2, version_2),
    ]:
        yield Case(name, description, Targets(exposition=exposition), route=route, peer=Dialect.PROMETHEUS, endpoint=endpoint)


CASES = [*_beside_vmagent(), *_without_peer(), *_beside_prometheus()]
