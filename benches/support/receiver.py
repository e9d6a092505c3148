"""A backend that accepts every request of remote write, Loki's push API and OTLP over HTTP."""

from collections import defaultdict
from contextlib import ExitStack
from enum import StrEnum

from support.server import response, serve

# A sender of remote write 2.0 requires these counts, and accepts one that is too high.
WRITTEN_HEADERS = [f"X-Prometheus-Remote-Write-{kind}-Written: 100000" for kind in ("Samples", "Histograms", "Exemplars")]


class Route(StrEnum):
    """The path of a protocol."""

    REMOTE_WRITE = "/api/v1/write"
    REMOTE_WRITE_2 = "/api/v2/write"
    LOKI = "/loki/api/v1/push"
    OTLP_METRICS = "/v1/metrics"
    OTLP_LOGS = "/v1/logs"
    OTLP_TRACES = "/v1/traces"


class Receiver:
    """Stores the bodies of requests by their path, unless it discards them."""

    def __init__(self, cleanup: ExitStack, *, discards: bool = False) -> None:
        self._discards = discards
        self._bodies: defaultdict[str, list[bytes]] = defaultdict(list)
        self.url = f"http://{serve(self._accept, cleanup)}"

    def _accept(self, path: str, body: bytes) -> bytes:
        if body and not self._discards:
            self._bodies[path].append(body)
        return response("application/x-protobuf", b"", WRITTEN_HEADERS if path == Route.REMOTE_WRITE_2 else ())

    def take(self) -> defaultdict[str, list[bytes]]:
        """Returns the bodies since the previous call."""
        bodies, self._bodies = self._bodies, defaultdict(list)
        return bodies
