"""Measures running agents in one window, and checks that they kept up with their sources."""

import copy
import statistics
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from agents import Agent
from delivery import estimate
from support.process import record_profiles, sleep_until
from support.receiver import Route


class Schedule(NamedTuple):
    """The phases of a measurement."""

    warm_up_seconds: float
    # A multiple of the interval, so that the window has the same number of scrapes of each target.
    window_seconds: float
    # The accepted deviation of the delivered share. Batches in flight at both ends of the window cause some.
    tolerance: float


@dataclass(frozen=True)
class Result:
    """The cost of one process, or the sum of several. Memory is the mean of one reading per second."""

    case: str
    agent: str
    items_per_second: float
    millicores: float
    wake_ups_per_second: float
    anonymous_mib: float
    rss_mib: float
    wire_bytes_per_second: float
    # The received items of each route, divided by the offered ones.
    delivered: dict[str, float]
    problems: list[str]

    @property
    def cpu_us_per_item(self) -> float:
        """The CPU time per offered sample, line or span."""
        return self.millicores * 1000 / self.items_per_second if self.items_per_second else 0

    @property
    def wire_bytes_per_item(self) -> float:
        """The bytes of request bodies at the receiver, per offered item."""
        return self.wire_bytes_per_second / self.items_per_second if self.items_per_second else 0


def total(case: str, parts: Sequence[Result]) -> Result:
    """Adds up the processes of one program. The problems stay with the parts."""
    return Result(
        case=case,
        agent=parts[0].agent,
        items_per_second=sum(part.items_per_second for part in parts),
        millicores=sum(part.millicores for part in parts),
        wake_ups_per_second=sum(part.wake_ups_per_second for part in parts),
        anonymous_mib=sum(part.anonymous_mib for part in parts),
        rss_mib=sum(part.rss_mib for part in parts),
        wire_bytes_per_second=sum(part.wire_bytes_per_second for part in parts),
        delivered={f"{part.case} {route}": share for part in parts for route, share in part.delivered.items()},
        problems=[],
    )


class _Window:
    """The readings of one agent, from the creation until `close`."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._anonymous_mib: list[float] = []
        self._rss_mib: list[float] = []
        self._first_sleeps = agent.process.sleeps_by_thread()
        self._last_sleeps = dict(self._first_sleeps)

        agent.receiver.take()
        self._first_feeds = copy.deepcopy(agent.feeds)
        self._first_cpu_seconds = agent.process.cpu_seconds()
        self._start = time.monotonic()

    def sample(self) -> None:
        process = self._agent.process
        process.check_running()

        self._anonymous_mib.append(process.memory_mib("RssAnon"))
        self._rss_mib.append(process.memory_mib("VmRSS"))
        # A thread that has ended keeps its last reading.
        self._last_sleeps |= process.sleeps_by_thread()

    def close(self) -> None:
        self._bodies = self._agent.receiver.take()
        self._last_feeds = copy.deepcopy(self._agent.feeds)
        self._cpu_seconds = self._agent.process.cpu_seconds() - self._first_cpu_seconds
        self._seconds = time.monotonic() - self._start

    def result(self, case: str, tolerance: float) -> Result:
        problems = []

        offered: Counter[Route] = Counter()
        for first, last in zip(self._first_feeds, self._last_feeds, strict=True):
            offered[last.route] += last.items - first.items
            pace = (last.operations - first.operations) / (last.operations_per_second * self._seconds)
            if pace < 1 - tolerance:
                problems.append(f"only {pace:.0%} of the scheduled input for {last.route} was offered")

        deliveries = {route: estimate(route, self._bodies[route]) for route in offered}
        delivered = {str(route): deliveries[route].items / max(items, 1) for route, items in offered.items()}
        for route, delivery in deliveries.items():
            if not delivery.items or abs(delivered[route] - 1) > tolerance:
                problems.append(f"{route} received {delivered[route]:.0%} of the offered items")
            elif not delivery.names_pods:
                problems.append(f"the items at {route} do not name their pods")

        return Result(
            case=f"{case}, {self._agent.role}" if self._agent.role else case,
            agent=self._agent.program.name,
            items_per_second=offered.total() / self._seconds,
            millicores=self._cpu_seconds * 1000 / self._seconds,
            wake_ups_per_second=(sum(self._last_sleeps.values()) - sum(self._first_sleeps.values())) / self._seconds,
            anonymous_mib=statistics.mean(self._anonymous_mib),
            rss_mib=statistics.mean(self._rss_mib),
            wire_bytes_per_second=sum(delivery.wire_bytes for delivery in deliveries.values()) / self._seconds,
            delivered=delivered,
            problems=problems,
        )


def measure(case: str, agents: Sequence[Agent], schedule: Schedule, profiles: Path | None) -> list[Result]:
    """Returns a result for each agent. With a directory for profiles, `perf` runs after the window."""
    time.sleep(schedule.warm_up_seconds)

    start = time.time()
    windows = [_Window(agent) for agent in agents]
    readings = max(1, round(schedule.window_seconds))
    for reading in range(1, readings + 1):
        sleep_until(start + schedule.window_seconds * reading / readings)
        for window in windows:
            window.sample()

    for window in windows:
        window.close()

    if profiles:
        collectors = (agent for agent in agents if agent.program.name == "collector")
        record_profiles({f"{case}-{agent.workspace.directory.name}": agent.process for agent in collectors}, profiles)
    return [window.result(case, schedule.tolerance) for window in windows]
