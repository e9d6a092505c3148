"""The settings that all benchmarks share."""

from dataclasses import dataclass
from pathlib import Path

from agents import Dialect, Program
from measurement import Schedule


@dataclass(frozen=True)
class Options:
    """The programs, the size and the timing of a run."""

    # The collector is the first.
    programs: list[Program]
    # Whether a program other than the collector and the baseline is measured.
    has_peers: bool
    scale: float
    interval_seconds: int
    warm_up_seconds: float | None
    window_seconds: float | None
    profiles: Path | None

    def scaled(self, count: int) -> int:
        """Returns the number of pods or jobs at this scale."""
        return max(1, round(count * self.scale))

    def compared(self, *dialects: Dialect) -> list[Program]:
        """Returns the programs to measure, given the dialects in which a pipeline can be configured."""
        builds = ("collector", "baseline")
        return [each for each in self.programs if each.dialect in dialects and (self.has_peers or each.name in builds)]

    def schedule(self, default: Schedule) -> Schedule:
        """Returns a benchmark's schedule, with the durations that the command line specifies."""
        warm_up = default.warm_up_seconds if self.warm_up_seconds is None else self.warm_up_seconds
        return Schedule(warm_up, self.window_seconds or default.window_seconds, default.tolerance)
