"""A real Prometheus that receives remote write."""

import itertools
import json
import urllib.parse
from pathlib import Path
from typing import Any

from support.process import Workspace, fetch, free_address, metric_sum


class Prometheus:
    """A server with default settings, which rejects samples that are out of order."""

    def __init__(self, workspace: Workspace, program: Path) -> None:
        self._address = free_address()
        self.write_url = f"http://{self._address}/api/v1/write"

        config = workspace.write("prometheus.yml", "{}")
        flags = [f"--config.file={config}", f"--web.listen-address={self._address}", "--web.enable-remote-write-receiver"]
        workspace.spawn("prometheus", [program, *flags]).wait_until_ready(lambda: fetch(self._address, "/-/ready"))

    def _query(self, query: str, moment: float) -> list[dict[str, Any]]:
        parameters = urllib.parse.urlencode({"query": query, "time": f"{moment:.3f}"})
        return list(json.loads(fetch(self._address, f"/api/v1/query?{parameters}"))["data"]["result"])

    def total(self, query: str, moment: float) -> float:
        """Returns the sum of an instant vector."""
        return sum(float(series["value"][1]) for series in self._query(query, moment))

    def samples(self, selector: str, start: float, end: float) -> list[list[float]]:
        """Returns the stored values of each series."""
        result = self._query(f"{selector}[{round(end - start)}s]", end)
        return [[float(value) for _, value in series["values"]] for series in result]

    def increase(self, selector: str, start: float, end: float) -> float:
        """Returns the sum of `increase()`, which extrapolates to the ends of the range."""
        return self.total(f"increase({selector}[{round(end - start)}s])", end)

    def differences(self, selector: str, start: float, end: float) -> float:
        """Returns the same without extrapolation: the differences between samples, with counter resets."""
        pairs = (pair for values in self.samples(selector, start, end) for pair in itertools.pairwise(values))
        return sum(after - before if after >= before else after for before, after in pairs)

    def rejected_writes(self) -> float:
        """Returns the number of remote write requests that have failed."""
        labels = r'code="[45]\d\d",handler="/api/v1/write"'
        return metric_sum(fetch(self._address, "/metrics"), "prometheus_http_requests_total", labels) or 0
