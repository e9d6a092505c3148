"""The scrape targets of all checks, and a gateway that injects faults between the collectors and the store."""

import gzip
import http.client
import json
import ssl
import threading
import time
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cluster import HOST, STATE
from store import STORE

HTTP_PORT = 8080
HTTPS_PORT = 8443
URL = f"http://{HOST}:{HTTP_PORT}"

# Has labels that collide with those of the target, and bounds that Prometheus 3 normalizes.
APPLICATION_PAGE = b"""# TYPE requests_total counter
requests_total{namespace="shop",pod="web",code="200"} 1
# TYPE latency_seconds histogram
latency_seconds_bucket{le="1"} 1
latency_seconds_bucket{le="+Inf"} 1
latency_seconds_sum 0.5
latency_seconds_count 1
"""


@dataclass
class Job:
    """Targets for `discovery.http`. Each alternates between its compressed pages."""

    targets: list[list[bytes]] = field(default_factory=list)
    scrapes: Counter[int] = field(default_factory=Counter)

    def resize(self, targets: int, series: int) -> None:
        """Serves series of 1 KB, which fill memory at little CPU cost."""
        page = "".join(f'wide{{index="{index}{"x" * 1000}"}} 1\n' for index in range(series))
        self.targets = [[gzip.compress(page.encode(), 1)]] * targets


@dataclass
class Gateway:
    """The receiver of one release."""

    is_down: bool = False
    authorization: str | None = None
    bytes_per_second: float = float("inf")
    accepted_bytes: int = 0
    busy_until: float = 0

    def rejection(self, authorization: str | None, size: int) -> int | None:
        """Returns the status with which a request fails, if it does."""
        if authorization != self.authorization:
            return 401
        if self.is_down or time.monotonic() < self.busy_until:
            return 503

        self.accepted_bytes += size
        self.busy_until = time.monotonic() + size / self.bytes_per_second
        return None


JOBS: defaultdict[str, Job] = defaultdict(Job)
GATEWAYS: defaultdict[str, Gateway] = defaultdict(Gateway)


class Handler(BaseHTTPRequestHandler):
    """A quiet HTTP/1.1 handler."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: object) -> None:
        pass

    def respond(self, status: int, body: bytes = b"", content_type: str = "text/plain; version=0.0.4") -> None:
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        if body.startswith(b"\x1f\x8b"):
            self.send_header("Content-Encoding", "gzip")
        self.end_headers()
        self.wfile.write(body)

    def respond_json(self, value: object) -> None:
        self.respond(200, json.dumps(value).encode(), "application/json")

    def handle(self) -> None:
        try:
            super().handle()
        except OSError:
            # Pods stop all the time.
            pass


class TargetsAndGateway(Handler):
    def do_GET(self) -> None:
        match self.path.split("/")[1:]:
            case ["targets", name]:
                indexes = range(len(JOBS[name].targets))
                labels = [{"__metrics_path__": f"/page/{name}/{index}", "instance": str(index)} for index in indexes]
                self.respond_json([{"targets": [f"{HOST}:{HTTP_PORT}"], "labels": each} for each in labels])
            case ["page", name, index]:
                job = JOBS[name]
                job.scrapes[int(index)] += 1
                pages = job.targets[int(index)]
                self.respond(200, pages[job.scrapes[int(index)] % len(pages)])
            case ["metrics", "slis"]:
                self.respond(200, b'kubernetes_healthcheck{name="ping",type="healthz"} 1\n')
            case _:
                self.respond(200, APPLICATION_PAGE)

    def do_POST(self) -> None:
        _, name, route = self.path.split("/", 2)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))

        if status := GATEWAYS[name].rejection(self.headers["Authorization"], len(body)):
            self.respond(status)
        elif route == "discard":
            self.respond(204)
        else:
            connection = http.client.HTTPConnection(STORE.address, timeout=30)
            connection.request("POST", "/api/v1/write", body, dict(self.headers))
            response = connection.getresponse()
            self.respond(response.status, response.read())
            connection.close()


class Server(ThreadingHTTPServer):
    request_queue_size = 1024


def serve(port: int, handler: type[Handler], has_tls: bool) -> None:
    server = Server((HOST, port), handler)
    if has_tls:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(STATE / "pki/apiserver.crt", STATE / "pki/apiserver.key")
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)

    threading.Thread(target=server.serve_forever, daemon=True).start()


def start() -> None:
    serve(HTTP_PORT, TargetsAndGateway, has_tls=False)
    serve(HTTPS_PORT, TargetsAndGateway, has_tls=True)


def pod_spec(ports: dict[str, int]) -> dict:
    """Returns a pod that forwards its named ports to `APPLICATION_PAGE`. Names that start with https get TLS."""
    listeners = [
        f"/bin/busybox nc -ll -p {port} -e /bin/busybox nc {HOST} {HTTPS_PORT if name.startswith('https') else HTTP_PORT}"
        for name, port in ports.items()
    ]
    container = {
        "name": "application",
        "image": "localhost/busybox:1",
        "command": ["/bin/busybox", "sh", "-c", " & ".join(listeners)],
        "ports": [{"name": name, "containerPort": port} for name, port in ports.items()],
        "resources": {"requests": {"cpu": "10m"}},
    }
    return {"containers": [container], "terminationGracePeriodSeconds": 1, "automountServiceAccountToken": False}
