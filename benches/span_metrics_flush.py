#!/usr/bin/env python3
"""Measures what the flush interval of examples/traces/cluster.alloy costs, on one node on Linux.

The node receives one span for each of a number of span names, and then only flushes their series. Each name has
20 series in Prometheus. The receiver discards the samples.
"""

import argparse
import json
import time
import urllib.request
from pathlib import Path

from support.process import Address, executable, free_address, open_workspace
from support.receiver import Receiver

EXAMPLE = Path(__file__).parent.parent / "examples/traces/cluster.alloy"
SERIES_PER_NAME = 20
NAMES_PER_POD = 25
# The first totals are written after a flush, a window and the aggregate's delay.
WARM_UP_SECONDS = 45


def configuration(address: Address, flush_seconds: int) -> str:
    """Returns the example without its scrape, with a receiver on loopback."""
    text = EXAMPLE.read_text()
    text = text[text.index("otelcol.receiver.otlp") :].replace("grpc { }", "")
    text = text.replace("http { }", f'http {{ endpoint = "{address}" }}')
    return text.replace("metrics_expiration", f'metrics_flush_interval = "{flush_seconds}s"\nmetrics_expiration')


def send_spans(address: Address, series: int) -> None:
    def pod(number: int) -> dict[str, object]:
        identity = {"service.name": f"service-{number // 10}", "service.instance.id": f"pod-{number}"}
        attributes = [{"key": key, "value": {"stringValue": value}} for key, value in identity.items()]
        ids = {"traceId": f"{number + 1:032x}", "spanId": f"{1:016x}"}
        spans = [{"name": f"GET /api/route-{name}", "kind": 1, **ids} for name in range(NAMES_PER_POD)]
        return {"resource": {"attributes": attributes}, "scopeSpans": [{"spans": spans}]}

    body = json.dumps({"resourceSpans": [pod(number) for number in range(series // SERIES_PER_NAME // NAMES_PER_POD)]})
    request = urllib.request.Request(f"http://{address}/v1/traces", body.encode(), {"Content-Type": "application/json"})
    urllib.request.urlopen(request).close()


def measure(options: argparse.Namespace, flush_seconds: int) -> str:
    address = free_address()
    with open_workspace() as workspace:
        receiver = Receiver(workspace.cleanup, discards=True)
        config = workspace.write("config.alloy", configuration(address, flush_seconds))
        command = [options.collector, "run", f"--server.http.listen-addr={free_address('127.0.0.3')}", config]
        process = workspace.spawn("collector", command, REMOTE_WRITE_URL=receiver.url, TRACES_URL=receiver.url)

        time.sleep(5)
        send_spans(address, options.series)
        time.sleep(WARM_UP_SECONDS)

        before = process.cpu_seconds()
        time.sleep(options.seconds)
        after = process.cpu_seconds()
        memory = process.memory_mib("VmRSS")

    return f"flush every {flush_seconds} s: {1000 * (after - before) / options.seconds:.0f} millicores, {memory:.0f} MiB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--collector", type=executable, required=True, help="an optimized binary")
    parser.add_argument("--series", type=int, default=100_000)
    parser.add_argument("--flush", type=int, nargs="+", default=[1, 5, 10], help="intervals in seconds")
    parser.add_argument("--seconds", type=int, default=60, help="length of each measurement")
    options = parser.parse_args()

    for flush_seconds in options.flush:
        print(measure(options, flush_seconds), flush=True)


if __name__ == "__main__":
    main()
