"""Mocks of a Kubernetes Service, of its DNS records and of a trace backend. They listen only on loopback."""

import random
import socket
import socketserver
import struct
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import grpc
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
)
from support.process import Address

DNS_PORT = 53
DNS_HEADER_BYTES = 12
DNS_TYPE_A = b"\0\1"


def _serve(server: socketserver.BaseServer, cleanup: ExitStack) -> None:
    """Runs a server in the background until the cleanup."""
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cleanup.callback(server.server_close)
    cleanup.callback(server.shutdown)


def _copy(source: socket.socket, destination: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(2**16):
            destination.sendall(data)

    with suppress(OSError):
        destination.shutdown(socket.SHUT_RDWR)


class Service:
    """The addresses of the ready pods."""

    def __init__(self) -> None:
        self.endpoints: list[Address] = []

    def choose(self) -> Address:
        """Returns a random endpoint, as kube-proxy does for a new connection."""
        return random.choice(self.endpoints.copy())

    def start_proxy(self, cleanup: ExitStack) -> Address:
        """Returns the Service's own address. A connection stays with its pod, also if that is no longer ready."""
        choose = self.choose

        class Handler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                with suppress(OSError), socket.create_connection(choose()) as pod:
                    threading.Thread(target=_copy, args=(pod, self.request), daemon=True).start()
                    _copy(self.request, pod)

        server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
        server.daemon_threads = True
        _serve(server, cleanup)
        return Address("127.0.0.1", server.server_address[1])

    def start_dns(self, host: str, cleanup: ExitStack) -> None:
        """Resolves every name to the endpoints, as for a headless Service. The port requires root."""
        endpoints = self.endpoints

        class Handler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                query, listener = self.request
                # The name ends with a zero, and the type and the class follow.
                question = query[DNS_HEADER_BYTES : query.index(0, DNS_HEADER_BYTES) + 5]
                hosts = [each.host for each in endpoints.copy()] if question[-4:-2] == DNS_TYPE_A else []

                header = query[:2] + struct.pack(">5H", 0x8580, 1, len(hosts), 0, 0)
                records = (struct.pack(">3HIH4s", 0xC00C, 1, 1, 0, 4, socket.inet_aton(each)) for each in hosts)
                listener.sendto(header + question + b"".join(records), self.client_address)

        _serve(socketserver.UDPServer((host, DNS_PORT), Handler), cleanup)


class TraceBackend:
    """An OTLP server for gRPC that records the IDs of the spans that it receives."""

    def __init__(self, cleanup: ExitStack) -> None:
        self._spans: defaultdict[bytes, list[bytes]] = defaultdict(list)
        self._lock = threading.Lock()

        methods: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {"Export": grpc.unary_unary_rpc_method_handler(self._export)}
        handler = grpc.method_handlers_generic_handler("opentelemetry.proto.collector.trace.v1.TraceService", methods)
        server = grpc.server(ThreadPoolExecutor(2), [handler], options=[("grpc.max_receive_message_length", -1)])
        self.address = Address("127.0.0.1", server.add_insecure_port("127.0.0.1:0"))

        server.start()
        cleanup.callback(server.stop, None)

    def _export(self, body: bytes, _context: grpc.ServicerContext) -> bytes:
        resources = ExportTraceServiceRequest.FromString(body).resource_spans
        with self._lock:
            for span in (span for resource in resources for scope in resource.scope_spans for span in scope.spans):
                self._spans[span.trace_id].append(span.span_id)

        return b""

    def traces(self) -> dict[bytes, list[bytes]]:
        """Returns the span IDs of each trace, with duplicates."""
        with self._lock:
            return {trace: spans.copy() for trace, spans in self._spans.items()}
