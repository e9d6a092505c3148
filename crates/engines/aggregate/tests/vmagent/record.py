#!/usr/bin/env python3
"""Records vmagent's stream aggregation of input.txt in recording.txt. Usage: record.py PATH_TO_VMAGENT"""

import http.server
import json
import math
import pathlib
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

DIRECTORY = pathlib.Path(__file__).parent
WINDOW_SECONDS = 2
# vmagent has no output `sum`. It computes the same value as `sum_samples` after deduplication.
SUM_MARKER = "is_sum"


def read_input():
    rules, series = [], {}
    for line in (DIRECTORY / "input.txt").read_text().splitlines():
        kind, *words = line.split() or [""]
        if kind == "series":
            series[words[0]] = words[1:]
        elif kind == "rule":
            rule = {"match": words[0], "interval": f"{WINDOW_SECONDS}s"}
            for name, _, values in (word.partition("=") for word in words[1:]):
                rule[name] = values.split(",") if values else True
            rules.append(rule)
            if "sum" in rule["outputs"]:
                rule["outputs"].remove("sum")
                relabel = [{"target_label": SUM_MARKER, "replacement": "true"}]
                changes = {"dedup_interval": rule["interval"], "output_relabel_configs": relabel}
                rules.append({**rule, **changes, "outputs": ["sum_samples"]})
    return rules, series


def varint(data, position):
    value = shift = 0
    while True:
        byte = data[position]
        value, shift, position = value | (byte & 0x7F) << shift, shift + 7, position + 1
        if byte < 0x80:
            return value, position


def decompress_snappy(data):
    output, position = bytearray(), varint(data, 0)[1]
    while position < len(data):
        kind, high = data[position] & 3, data[position] >> 2
        size = (max(high - 59, 0), 1, 2, 4)[kind]
        number = int.from_bytes(data[position + 1 : position + 1 + size], "little")
        position += 1 + size
        if kind == 0:
            length = (number if size else high) + 1
            output += data[position : position + length]
            position += length
            continue
        length, offset = ((high & 7) + 4, (high >> 3) << 8 | number) if kind == 1 else (high + 1, number)
        for _ in range(length):
            output.append(output[-offset])
    return bytes(output)


def decode_protobuf(data):
    """Returns the values of a message by field number."""
    fields, position = {}, 0
    while position < len(data):
        tag, position = varint(data, position)
        value, position = (8, position) if tag & 7 == 1 else varint(data, position)
        if tag & 7 != 0:
            value, position = data[position : position + value], position + value
        fields.setdefault(tag >> 3, []).append(value)
    return fields


class Receiver(http.server.BaseHTTPRequestHandler):
    samples = []

    def do_POST(self):
        body = decompress_snappy(self.rfile.read(int(self.headers["Content-Length"])))
        for series in map(decode_protobuf, decode_protobuf(body).get(1, [])):
            labels = {label[1][0].decode(): label[2][0].decode() for label in map(decode_protobuf, series[1])}
            name = labels.pop("__name__")
            if labels.pop(SUM_MARKER, None):
                name = name.removesuffix("_samples")
            name += "{" + ",".join(f'{key}="{value}"' for key, value in sorted(labels.items())) + "}"
            for sample in map(decode_protobuf, series[2]):
                self.samples.append((name, sample[2][0], struct.unpack("<d", sample.get(1, [bytes(8)])[0])[0]))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def push(address, series, scrapes):
    """Sends one scrape per second from the start of the next window, and returns that time."""
    start = math.ceil(time.time() / WINDOW_SECONDS) * WINDOW_SECONDS
    for scrape in range(scrapes):
        due = start + scrape + 0.2
        time.sleep(max(due - time.time(), 0))
        body = "".join(f"{name} {values[scrape]}\n" for name, values in series.items() if values[scrape] != "_")
        urllib.request.urlopen(f"http://{address}/api/v1/import/prometheus", body.encode()).close()
        if time.time() > due + 0.5:
            sys.exit("a scrape was too late for its window; run the script again on an idle machine")
    time.sleep(2 * WINDOW_SECONDS + 1)
    return start


def record(vmagent, directory):
    rules, series = read_input()
    scrapes = max(map(len, series.values()))
    receiver = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    with socket.create_server(("127.0.0.1", 0)) as reservation:
        address = f"127.0.0.1:{reservation.getsockname()[1]}"
    (directory / "rules.yaml").write_text(json.dumps(rules))
    # vmagent takes first samples as baselines only just after its start, so it starts shortly before a window.
    time.sleep((WINDOW_SECONDS - 0.8 - time.time()) % WINDOW_SECONDS)
    process = subprocess.Popen([
        vmagent,
        "-loggerLevel=ERROR",
        f"-httpListenAddr={address}",
        f"-streamAggr.config={directory}/rules.yaml",
        "-streamAggr.dropInput",
        "-remoteWrite.forcePromProto",
        f"-remoteWrite.tmpDataPath={directory}/data",
        f"-remoteWrite.url=http://127.0.0.1:{receiver.server_port}/",
    ])
    try:
        start = push(address, series, scrapes)
    finally:
        process.terminate()
        process.wait()
    outputs, windows = {}, scrapes // WINDOW_SECONDS
    for name, timestamp, value in Receiver.samples:
        window = round((timestamp / 1000 - start) / WINDOW_SECONDS) - 1
        if 0 <= window < windows:
            outputs.setdefault(name, ["_"] * windows)[window] = repr(value).removesuffix(".0")
    version = subprocess.check_output([vmagent, "-version"], text=True).strip()
    lines = [f"# Recorded by record.py from {version}. Each series has one value per window."]
    lines += [f"series {name} {' '.join(values)}" for name, values in sorted(outputs.items())]
    (DIRECTORY / "recording.txt").write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as temporary:
        record(sys.argv[1], pathlib.Path(temporary))
