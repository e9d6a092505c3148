"""Runs the collector and two tiers of the OpenTelemetry Collector through a rollout, scaling and a policy edit."""

import argparse
import statistics
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import nodes
import two_tiers
from applications import Applications, Destination, Traffic
from mocks import TraceBackend
from prometheus import Prometheus
from stateful_set import StatefulSet
from support.process import Process, Workspace, sleep_until
from workload import BATCH_SECONDS, EDGES_PER_TRACE, OPERATIONS

# The default `decision_wait`.
DECISION_SECONDS = 30
# Exceeds that wait, and the 40 s after which a span is in the totals.
DRAIN_SECONDS = 50
# The selector of each metric, and its increase for each trace.
METRICS = {
    "Calls": ("traces_span_metrics_calls_total", len(OPERATIONS)),
    "Histogram counts": ("traces_span_metrics_duration_seconds_count", len(OPERATIONS)),
    "Edges": ('traces_service_graph_request_total{client=~"frontend|checkout", server=~"checkout|payment"}', EDGES_PER_TRACE),
}

Results = dict[str, float | None]


class Period(NamedTuple):
    """A range of Unix times."""

    start: float
    end: float

    def select(self, traffic: Sequence[Traffic]) -> list[Traffic]:
        """Returns the traffic that was created in the period."""
        return [each for each in traffic if self.start <= each.created < self.end]


def _percent(part: float, whole: float) -> float | None:
    return 100 * part / whole if whole else None


class Side:
    """One agent's deployment, with its own trace backend and Prometheus."""

    def __init__(self, name: str, workspace: Workspace, options: argparse.Namespace) -> None:
        self.name = name
        self._backend = TraceBackend(workspace.cleanup)
        self._prometheus = Prometheus(workspace, options.prometheus)
        self._events: dict[str, Period] = {}
        self._memory: dict[str, list[float]] = {"VmRSS": [], "RssAnon": []}

        # The last tier samples, and has the events.
        self._tiers: list[StatefulSet]
        outputs = self._backend.address, self._prometheus.write_url
        if name == "collector":
            self._tiers = [nodes.Cluster(workspace, options.collector, nodes.example(*outputs))]
            self._tiers[0].scale(nodes.NODES)
        else:
            samplers = two_tiers.Samplers(workspace, options.otelcol, *outputs)
            self._tiers = [two_tiers.Balancers(workspace, options.otelcol, samplers), samplers]
            samplers.scale(nodes.NODES)
            self._tiers[0].scale(two_tiers.BALANCERS)

        service = self._tiers[0].service
        self.destination = Destination(service, service.start_proxy(workspace.cleanup))

    def run_events(self, period: Period, *, with_crash: bool) -> None:
        """Starts each event at its fraction of the period, or after the previous event if that is later."""
        pods = self._tiers[-1]
        schedule: list[tuple[float, str, Callable[[], None]]] = [
            (0.07, "rollout", pods.roll_out),
            (0.33, "scale-out", lambda: pods.scale(nodes.MAX_NODES)),
            (0.48, "scale-in", lambda: pods.scale(nodes.NODES)),
            (0.64, "policy edit", pods.edit_policy),
        ]
        if with_crash:
            schedule.append((0.77, "crash", pods.crash))

        for fraction, name, event in schedule:
            sleep_until(period.start + fraction * (period.end - period.start))
            started = time.time()
            event()

            self._events[name] = Period(started, time.time())
            print(f"{self.name}: the {name} took {time.time() - started:.0f} s", file=sys.stderr)

    def cpu_seconds(self) -> float:
        """Returns the CPU time of all pods, including those that have ended."""
        return sum(process.cpu_seconds() for process in self._processes())

    def sample_memory(self) -> None:
        """Records the current memory of all pods."""
        for field, samples in self._memory.items():
            samples.append(sum(process.memory_mib(field) for process in self._processes()))

    def results(self, traffic: Sequence[Traffic], period: Period, cpu_seconds: float) -> Results:
        """Compares what has arrived with the traffic."""
        for tier in self._tiers:
            tier.check_running()

        spans = len(OPERATIONS) * sum(each.traces for each in period.select(traffic))
        return {
            "Spans per second": spans / (period.end - period.start),
            **self._trace_results(traffic, period),
            **self._metric_results(traffic, period),
            "Encoded requests that were retried": len(self.destination.retried),
            "Requests that senders abandoned": len(self.destination.abandoned),
            "CPU (s)": cpu_seconds,
            "CPU per span (µs)": 1e6 * cpu_seconds / spans,
            "Mean RSS (MiB)": statistics.mean(self._memory["VmRSS"]),
            "Peak RSS (MiB)": max(self._memory["VmRSS"]),
            "Mean anonymous memory (MiB)": statistics.mean(self._memory["RssAnon"]),
            "Peak anonymous memory (MiB)": max(self._memory["RssAnon"]),
        }

    def _processes(self) -> list[Process]:
        return [process for tier in self._tiers for process in tier.processes]

    def _trace_results(self, traffic: Sequence[Traffic], period: Period) -> Results:
        received = self._backend.traces()
        measured = period.select(traffic)

        # An event can break the traces that are open when it starts. Each trace counts for one event.
        affected: dict[str, list[Traffic]] = {}
        previous_end = 0.0
        for name, event in self._events.items():
            start = max(previous_end, event.start - DECISION_SECONDS - BATCH_SECONDS)
            previous_end = event.end + BATCH_SECONDS
            affected[name] = Period(start, previous_end).select(traffic)

        def whole_percent(selection: Sequence[Traffic]) -> float | None:
            broken, total = _count_broken(selection, received)
            return _percent(total - broken, total)

        return {
            "Error traces": _count_broken(measured, received)[1],
            "Whole error traces (%)": whole_percent(measured),
            "Whole error traces of the SDKs (%)": whole_percent([each for each in measured if each.is_from_sdk]),
            "Whole error traces during the events (%)": whole_percent([each for part in affected.values() for each in part]),
            **{f"Error traces broken by the {name}": _count_broken(part, received)[0] for name, part in affected.items()},
            "Doubled spans": sum(len(spans) - len(set(spans)) for spans in received.values()),
        }

    def _metric_results(self, traffic: Sequence[Traffic], period: Period) -> Results:
        # Includes the zeros that are dated before the first span.
        run = Period(traffic[0].created - 60, time.time())
        measured_traces = sum(each.traces for each in period.select(traffic))
        all_traces = sum(each.traces for each in traffic)

        results: Results = {}
        for name, (selector, per_trace) in METRICS.items():
            increase = self._prometheus.increase(selector, *period)
            differences = self._prometheus.differences(selector, *run)
            results[f"{name}: error of increase() (%)"] = 100 * (increase / per_trace / measured_traces - 1)
            results[f"{name}: error of the whole run (%)"] = 100 * (differences / per_trace / all_traces - 1)

        results["Series in Prometheus"] = self._prometheus.total('count({__name__=~"traces_.+"})', period.end)
        results["Writes that Prometheus rejected"] = self._prometheus.rejected_writes()
        return results


def _count_broken(traffic: Sequence[Traffic], received: Mapping[bytes, Sequence[bytes]]) -> tuple[int, int]:
    """Returns the number of error traces that lack a span, and the number of all error traces."""
    traces = [trace for each in traffic for trace in each.error_traces]
    return sum(len(set(received.get(trace, ()))) != len(OPERATIONS) for trace in traces), len(traces)


def run(workspace: Workspace, options: argparse.Namespace) -> dict[str, Results]:
    """Returns the results of each agent."""
    sides = [Side(name, workspace.child(name), options) for name in ("collector", "otelcol") if getattr(options, name)]
    applications = Applications([side.destination for side in sides], options.traces_per_second)
    workspace.cleanup.callback(applications.stop)
    time.sleep(options.warm_up)

    start = time.time()
    planned = Period(start, start + options.seconds)
    cpu_before = [side.cpu_seconds() for side in sides]
    with ThreadPoolExecutor() as pool:
        events = [pool.submit(side.run_events, planned, with_crash=options.crash) for side in sides]
        while time.time() < planned.end or not all(each.done() for each in events):
            for side in sides:
                side.sample_memory()
            for finished in (each for each in events if each.done()):
                finished.result()
            time.sleep(0.5)

    for finished in events:
        finished.result()

    # A range in PromQL has whole seconds here.
    period = Period(start, start + int(time.time() - start))
    cpu_seconds = [side.cpu_seconds() - before for side, before in zip(sides, cpu_before, strict=True)]

    applications.stop()
    time.sleep(DRAIN_SECONDS)
    return {side.name: side.results(applications.traffic, period, cpu) for side, cpu in zip(sides, cpu_seconds, strict=True)}
