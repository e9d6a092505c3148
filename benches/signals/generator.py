"""Builds and drives the program in `load`, which has the senders, the backends and the Kubernetes API."""

import json
import subprocess
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

from support.process import Address


class Delivery(NamedTuple):
    """What one agent did with the offered items."""

    items: int
    lost: int
    repeated: int
    rejected_requests: int
    wire_bytes: int
    # The 99th percentile of the time from an item's creation to its arrival. It is 0 for samples.
    delay_seconds: float


class Arrival(NamedTuple):
    """A request at a backend."""

    unix_time: float
    size: int


def build(directory: Path) -> Path:
    """Compiles the program, and returns its path."""
    subprocess.run(["go", "build", "-buildvcs=false", "-o", directory / "load", "."], cwd=Path(__file__).with_name("load"), check=True)
    return directory / "load"


class Generator:
    """A running program. `command` is its path, after any wrapper."""

    def __init__(self, cleanup: ExitStack, command: list[str], workload: Mapping[str, object]) -> None:
        self._process = subprocess.Popen([*command, json.dumps(workload)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        cleanup.callback(self._process.wait)
        cleanup.callback(self._process.kill)

        ports = self._response()
        self.backends = [Address("127.0.0.1", port) for port in ports["backends"]]
        self.kubernetes_url = f"http://127.0.0.1:{ports['kubernetes']}"

    def _response(self) -> dict[str, Any]:
        if not self._process.stdout or not (line := self._process.stdout.readline()):
            raise RuntimeError("the load generator has failed")
        return dict(json.loads(line))

    def _request(self, *words: str) -> dict[str, Any]:
        print(*words, file=self._process.stdin, flush=True)
        return self._response()

    def command(self, *words: str) -> int:
        """Runs a command of load/main.go, and returns the number of items that have been offered."""
        return int(self._request(*words)["offered"])

    def arrivals(self) -> list[Arrival]:
        """Returns the requests of a backlog that the first backend has received."""
        return [Arrival(*each) for each in self._request("arrivals")["arrivals"]]

    def deliveries(self) -> list[Delivery]:
        """Returns the totals of each agent so far."""
        report = self._request("report")
        offered = report["offered"]
        return [
            Delivery(
                items=backend["Items"],
                lost=max(offered - backend["Items"], 0),
                repeated=backend["Duplicates"] + max(backend["Items"] - offered, 0),
                rejected_requests=rejected,
                wire_bytes=backend["Bytes"],
                delay_seconds=backend["DelayMs"] / 1000,
            )
            for backend, rejected in zip(report["backends"], report["refused"], strict=True)
        ]
