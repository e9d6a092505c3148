"""A backend for all signals that records which tenant got what."""

import base64
import gzip
import http.client
import threading
from collections import defaultdict
from dataclasses import dataclass, field

import mocks
import wire
from store import STORE

from cluster import HOST

PORT = 8081
URL = f"http://{HOST}:{PORT}"
DEFAULT_TENANT = "_platform"
PASSWORD = "a test's password"
AUTHORIZATION = "Basic " + base64.b64encode(f"collector:{PASSWORD}".encode()).decode()

Series = frozenset[tuple[str, str]]


@dataclass
class Tenant:
    # The times of each series' samples, in order of arrival.
    series: defaultdict[Series, list[float]] = field(default_factory=lambda: defaultdict(list))
    lines: list[tuple[wire.Labels, str]] = field(default_factory=list)
    spans: list[tuple[wire.Labels, str, int]] = field(default_factory=list)
    is_throttled: bool = False
    throttled_requests: int = 0

    def select(self, **labels: str) -> list[tuple[wire.Labels, list[float]]]:
        with LOCK:
            return [(dict(series), times[:]) for series, times in self.series.items() if labels.items() <= series]


LOCK = threading.Lock()
TENANTS: defaultdict[str, Tenant] = defaultdict(Tenant)


class Backend(mocks.Handler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        name = self.headers.get("X-Scope-OrgID", "")
        with LOCK:
            tenant = TENANTS[name]

        if self.headers["Authorization"] != AUTHORIZATION:
            self.respond(401)
        elif tenant.is_throttled:
            tenant.throttled_requests += 1
            self.respond(429)
        else:
            self.record(tenant, body)
            if name == DEFAULT_TENANT and self.path == "/api/v1/push":
                self.forward_to_store(body)
            else:
                self.respond(200, content_type="application/x-protobuf")

    def record(self, tenant: Tenant, body: bytes) -> None:
        with LOCK:
            if self.path == "/api/v1/push":
                for labels, times in wire.samples(body):
                    tenant.series[frozenset(labels.items())] += times
            elif self.path == "/loki/api/v1/push":
                tenant.lines += wire.lines(body)
            else:
                tenant.spans += wire.spans(gzip.decompress(body))

    def forward_to_store(self, body: bytes) -> None:
        """The store evaluates the dashboard and the alerts."""
        connection = http.client.HTTPConnection(STORE.address, timeout=30)
        connection.request("POST", "/api/v1/write", body, dict(self.headers))
        response = connection.getresponse()
        self.respond(response.status, response.read())
        connection.close()


def start() -> None:
    mocks.serve(PORT, Backend, has_tls=False)
