#!/usr/bin/env python3
"""Measures what the flush interval of examples/traces/cluster.alloy costs, on one node on Linux.

The node receives one span for each of a number of span names, and then only flushes their series. Each name has
20 series in Prometheus. The receiver discards the samples.
"""

import argparse
import http.server
import json
import os
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

EXAMPLE = Path(__file__).parent.parent / "examples/traces/cluster.alloy"
SERIES_PER_NAME = 20
NAMES_PER_POD = 25
# The first totals are written after a flush, a window and the aggregate's delay.
WARM_UP_SECONDS = 45


class Discard(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def configuration(address: str, flush_seconds: int) -> str:
    """Returns the example without its scrape, with a receiver on loopback."""
    text = EXAMPLE.read_text()
    text = text[text.index("otelcol.receiver.otlp") :].replace("grpc { }", "")
    text = text.replace("http { }", f'http {{ endpoint = "{address}" }}')
    return text.replace('metrics_flush_interval = "10s"', f'metrics_flush_interval = "{flush_seconds}s"')


def send_spans(address: str, series: int) -> None:
    def pod(number: int) -> dict[str, object]:
        identity = {"service.name": f"service-{number // 10}", "service.instance.id": f"pod-{number}"}
        attributes = [{"key": key, "value": {"stringValue": value}} for key, value in identity.items()]
        ids = {"traceId": f"{number + 1:032x}", "spanId": f"{1:016x}"}
        spans = [{"name": f"GET /api/route-{name}", "kind": 1, **ids} for name in range(NAMES_PER_POD)]
        return {"resource": {"attributes": attributes}, "scopeSpans": [{"spans": spans}]}

    body = json.dumps({"resourceSpans": [pod(number) for number in range(series // SERIES_PER_NAME // NAMES_PER_POD)]})
    request = urllib.request.Request(f"http://{address}/v1/traces", body.encode(), {"Content-Type": "application/json"})
    urllib.request.urlopen(request).close()


def usage(process: subprocess.Popen[bytes]) -> tuple[float, float]:
    """Returns the CPU time of a process in seconds, and its resident memory in MiB."""
    fields = Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), int(fields[21]) * os.sysconf("SC_PAGE_SIZE") / 2**20


def measure(options: argparse.Namespace, receiver: str, flush_seconds: int) -> str:
    address = free_address()
    environment = {"REMOTE_WRITE_URL": receiver, "TRACES_URL": receiver}
    command = [options.collector.resolve(), "run", f"--server.http.listen-addr={free_address()}", "config.alloy"]

    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "config.alloy").write_text(configuration(address, flush_seconds))
        with subprocess.Popen(command, cwd=directory, env=environment, stderr=subprocess.DEVNULL) as process:
            try:
                time.sleep(5)
                send_spans(address, options.series)
                time.sleep(WARM_UP_SECONDS)

                before, _ = usage(process)
                time.sleep(options.seconds)
                after, memory = usage(process)
            finally:
                process.kill()

    return f"flush every {flush_seconds} s: {1000 * (after - before) / options.seconds:.0f} millicores, {memory:.0f} MiB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--collector", type=Path, required=True, help="an optimized binary")
    parser.add_argument("--series", type=int, default=100_000)
    parser.add_argument("--flush", type=int, nargs="+", default=[1, 5, 10], help="intervals in seconds")
    parser.add_argument("--seconds", type=int, default=60, help="length of each measurement")
    options = parser.parse_args()

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Discard)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    for flush_seconds in options.flush:
        print(measure(options, f"http://127.0.0.1:{server.server_address[1]}", flush_seconds), flush=True)


if __name__ == "__main__":
    main()
