"""Mocks of the Kubernetes API server, the pods and a backend. They listen only on the loopback device."""

import bisect
import collections
import contextlib
import http.server
import itertools
import multiprocessing
import socket
import struct
import sys
import threading
import time
import urllib.parse

from objects import encode, event

PAGE = b'http_requests_total{code="200"} 1\n'
# One process could not keep a connection to each of 120,000 pods open.
RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(PAGE), PAGE)
# The address and the time of a scrape.
RECORD = struct.Struct("4sd")
BOOKMARK_SECONDS = 30


def bookmark(version, annotations):
    return event("BOOKMARK", encode({"metadata": {"resourceVersion": str(version), "annotations": annotations}}))


class ApiHandler(http.server.BaseHTTPRequestHandler):
    """Serves lists, streaming lists and watches of all namespaces."""

    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def do_GET(self):
        url = urllib.parse.urlparse(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        kind = url.path.rpartition("/")[2]

        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()

        if "watch" in query:
            self.send_watch(kind, query)
        else:
            self.send_list(kind, query)
        self.wfile.write(b"0\r\n\r\n")

    def send_list(self, kind, query):
        version, objects = self.server.unfinished.pop(query.get("continue"), None) or self.server.fleet.snapshot(kind)
        objects = iter(objects)
        limit = int(query.get("limit", 0)) or None
        items = list(itertools.islice(objects, limit))

        meta = {"resourceVersion": str(version)}
        if len(items) == limit:
            meta["continue"] = str(id(objects))
            self.server.unfinished[meta["continue"]] = version, objects

        following = (piece for item in items[1:] for piece in (b",", item))
        self.send(itertools.chain([b'{"metadata":%s,"items":[' % encode(meta)], items[:1], following, [b"]}"]))

    def send_watch(self, kind, query):
        fleet = self.server.fleet
        version = int(query.get("resourceVersion") or fleet.version)
        if "sendInitialEvents" in query:
            version, objects = fleet.snapshot(kind)
            self.send(event("ADDED", body) for body in objects)
            self.send([bookmark(version, {"k8s.io/initial-events-end": "true"})])

        events = fleet.events[kind]
        deadline = time.time() + int(query.get("timeoutSeconds", 600))
        next_bookmark = time.time() + BOOKMARK_SECONDS
        while time.time() < deadline:
            if news := events[bisect.bisect(events, (version + 1,)):]:
                version = news[-1][0]
                self.send(line for _, line in news)
            if time.time() > next_bookmark:
                next_bookmark += BOOKMARK_SECONDS
                self.send([bookmark(version, {})])
            time.sleep(0.1)

    def send(self, pieces):
        pieces = iter(pieces)
        while chunk := b"".join(itertools.islice(pieces, 32)):
            self.wfile.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))
            self.server.sent += len(chunk)


class ApiServer(http.server.ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, fleet):
        super().__init__(("127.0.0.1", 0), ApiHandler)
        self.fleet = fleet
        self.sent = 0
        # Paginated lists, by their token.
        self.unfinished = {}
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *arguments):
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(*arguments)


class BackendHandler(http.server.BaseHTTPRequestHandler):
    """Accepts and discards every write."""

    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(204)
        self.end_headers()


def start_backend():
    """Returns the backend's URL."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), BackendHandler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_address[1]}"


class Pods:
    """Serves one page at every loopback address. It has its own process, so that a list delays no scrape."""

    def __init__(self, directory):
        listener = socket.socket()
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        # A connection is accepted only with its request, so reading does not block.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 30)
        listener.bind(("", 0))
        listener.listen(4096)

        self.port = listener.getsockname()[1]
        self.log = directory / "scrapes"
        multiprocessing.get_context("fork").Process(target=self.serve, args=[listener], daemon=True).start()

    def serve(self, listener):
        with open(self.log, "wb", buffering=0) as log:
            while True:
                with contextlib.suppress(OSError), listener.accept()[0] as connection:
                    if connection.recv(4096, socket.MSG_DONTWAIT):
                        log.write(RECORD.pack(socket.inet_aton(connection.getsockname()[0]), time.time()))
                        connection.send(RESPONSE, socket.MSG_MORE)

    def scrapes(self):
        """Returns the times of the requests so far, by address."""
        times = collections.defaultdict(list)
        for address, at in RECORD.iter_unpack(self.log.read_bytes()):
            times[socket.inet_ntoa(address)].append(at)
        return times
