"""The targets, senders and log files that offer items to an agent."""

import http.client
import itertools
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from pathlib import Path

from agents import Agent, Dialect, Feed
from events import container_lines
from metrics import Application, Exposition, Payload, scrape_response
from pods import CONTAINER, Exporter, Pod
from support.process import Address
from support.receiver import Route
from support.server import serve

# Pods start in different rounds, so that neighbors in a request do not have the same values.
ROUND_OFFSETS = 7
PROTOBUF_HEADERS = {"Content-Type": "application/x-protobuf"}
# The most frequent wake-up of a source's thread. It then performs all operations that are due.
TICK_SECONDS = 0.01
# Servers close an idle connection after a minute, which could coincide with the next request.
MAX_IDLE_SECONDS = 30

# Returns the encoded items of a pod's export in a round.
ExportEncoder = Callable[[int], Payload]


def repeat(feed: Feed, operation: Callable[[int], int], cleanup: ExitStack) -> None:
    """Performs an operation at the feed's rate until the cleanup. It maps its number to the number of items."""
    stopped = threading.Event()

    def run() -> None:
        start = time.monotonic()
        for number in itertools.count():
            delay = start + number / feed.operations_per_second - time.monotonic()
            if stopped.wait(max(delay, TICK_SECONDS)) if delay > 0 else stopped.is_set():
                return
            feed.record(operation(number))

    thread = threading.Thread(target=run)
    thread.start()
    cleanup.callback(thread.join)
    cleanup.callback(stopped.set)


def serve_target(pod: Pod, application: Application, exposition: Exposition, feed: Feed, cleanup: ExitStack) -> Address:
    """Serves a page at the pod's own address, so that an agent needs a connection for each target."""
    rounds = itertools.count(pod.number % ROUND_OFFSETS)

    def scrape(_target: str, _body: bytes) -> bytes:
        page = scrape_response(application, exposition, next(rounds))
        feed.record(page.items)
        return page.data

    return serve(scrape, cleanup, pod.ip)


class _Client:
    """A connection with at most one request in flight, like that of an SDK's exporter."""

    def __init__(self, address: Address) -> None:
        self._connection = http.client.HTTPConnection(*address, timeout=10)
        self._sent_at: float | None = None

    def post(self, path: str, headers: Mapping[str, str], body: bytes) -> None:
        """Reads the previous response, and sends a request. Waiting for its own would delay the other clients."""
        try:
            if self._sent_at is not None:
                self._connection.getresponse().read()
                if time.monotonic() - self._sent_at > MAX_IDLE_SECONDS:
                    self.close()

            self._connection.request("POST", path, body, dict(headers))
            self._sent_at = time.monotonic()
        except (OSError, http.client.HTTPException):
            self.close()

    def close(self) -> None:
        """Disconnects. The next request connects again."""
        self._connection.close()
        self._sent_at = None


def send_requests(agent: Agent, feed: Feed, clients: int, path: str, headers: Mapping[str, str], encode: Callable[[int], Payload]) -> None:
    """Posts a request from each client in turn. Nothing is retried, so the items of a failed request count as missing."""
    cleanup = agent.workspace.cleanup
    connections = [cleanup.enter_context(closing(_Client(agent.input_address))) for _ in range(clients)]

    def post(number: int) -> int:
        request = encode(number)
        connections[number % clients].post(path, headers, request.data)
        return request.items

    repeat(feed, post, cleanup)


def send_exports(agent: Agent, feed: Feed, signal: Route, exporters: Sequence[Exporter], encode: ExportEncoder) -> None:
    """Sends uncompressed OTLP requests, for each exporter in turn."""

    def request(number: int) -> Payload:
        round_, index = divmod(number, len(exporters))
        items = encode(round_ + index % ROUND_OFFSETS)
        return Payload(exporters[index].request(items.data), items.items)

    prefix = "/opentelemetry" if agent.program.dialect is Dialect.VMAGENT else ""
    send_requests(agent, feed, len(exporters), prefix + signal, PROTOBUF_HEADERS, request)


def create_log_file(directory: Path, pod: Pod) -> Path:
    """Creates an empty file in the kubelet's layout."""
    path = directory / f"{pod.namespace}_{pod.name}_{pod.uid}" / CONTAINER / "0.log"
    path.parent.mkdir(parents=True)
    path.touch()
    return path


def write_logs(feed: Feed, lines_per_write: Mapping[Path, int], cleanup: ExitStack) -> None:
    """Appends lines to each file in turn."""
    files = [(cleanup.enter_context(path.open("ab", buffering=0)), lines) for path, lines in lines_per_write.items()]

    def append(number: int) -> int:
        file, lines = files[number % len(files)]
        file.write(container_lines(lines).data)
        return lines

    repeat(feed, append, cleanup)
