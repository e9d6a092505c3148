#!/usr/bin/env python3
"""Measures how long `collector lsp` takes from a change of a large file to its diagnostics.

Each time covers sending `textDocument/didChange` with the whole text over standard input, and receiving and
decoding the matching `textDocument/publishDiagnostics`. The exit code is 1 if a median exceeds the goal.
"""

import argparse
import json
import statistics
import subprocess
import sys
import time
from typing import Any

GOAL_MILLISECONDS = 100
URI = "untitled:config.alloy"

SHARED_COMPONENTS = """\
discovery.kubernetes "pods" { role = "pod" }
prometheus.remote_write "main" { endpoint { url = "http://mimir/api/v1/push" } }
"""

JOB = """\
discovery.relabel "job_NUMBER" {
	targets = discovery.kubernetes.pods.targets

	rule {
		source_labels = ["__meta_kubernetes_pod_label_app"]
		regex         = "app-NUMBER-(.+)"
		target_label  = "variant"
		replacement   = "v_$1"
	}
}

prometheus.scrape "job_NUMBER" {
	targets         = discovery.relabel.job_NUMBER.output
	forward_to      = [prometheus.remote_write.main.receiver]
	scrape_interval = "30s"

	clustering { enabled = true }
}

"""

# The name of each case, the text that it edits, the replacement, and the expected number of diagnostics.
CASES = [
    ("valid", '"30s"', '"3EDITs"', 0),
    ("unknown reference", "job_0.output", "jbo_EDIT.output", 1),
    ("syntax error", '"30s"', "3EDITs", 1),
]


class Client:
    """A language client with one open document."""

    def __init__(self, binary: str) -> None:
        self.server = subprocess.Popen([binary, "lsp"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.version = 0

        self.send({"id": 1, "method": "initialize", "params": {"capabilities": {}}})
        self.receive()
        self.send({"method": "initialized", "params": {}})

    def send(self, message: dict[str, Any]) -> None:
        body = json.dumps({"jsonrpc": "2.0", **message}).encode()
        self.server.stdin.write(b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        self.server.stdin.flush()

    def receive(self) -> dict[str, Any]:
        length = None
        while line := self.server.stdout.readline().strip():
            name, _, value = line.partition(b":")
            if name.lower() == b"content-length":
                length = int(value)

        if length is None:
            sys.exit("the language server has stopped")
        return json.loads(self.server.stdout.read(length))

    def edit(self, text: str) -> list[dict[str, Any]]:
        """Opens or changes the document, and returns the diagnostics of the new text."""
        self.version += 1
        document = {"uri": URI, "version": self.version}

        if self.version == 1:
            params = {"textDocument": {**document, "languageId": "alloy", "text": text}}
            self.send({"method": "textDocument/didOpen", "params": params})
        else:
            params = {"textDocument": document, "contentChanges": [{"text": text}]}
            self.send({"method": "textDocument/didChange", "params": params})

        while True:
            message = self.receive()
            is_diagnostics = message.get("method") == "textDocument/publishDiagnostics"
            if is_diagnostics and message["params"].get("version") == self.version:
                return message["params"]["diagnostics"]

    def close(self) -> None:
        self.send({"id": 2, "method": "shutdown"})
        self.send({"method": "exit"})
        self.server.communicate()


def configuration(lines: int) -> str:
    """Returns a valid configuration with at least this many lines."""
    jobs = lines // JOB.count("\n") + 1
    return SHARED_COMPONENTS + "".join(JOB.replace("NUMBER", str(number)) for number in range(jobs))


def measure(client: Client, texts: list[str], expected_diagnostics: int) -> list[float]:
    """Returns the milliseconds until the diagnostics of each text."""
    times = []

    for text in texts:
        start = time.perf_counter()
        diagnostics = client.edit(text)
        times.append((time.perf_counter() - start) * 1000)

        # A server that skips the validation must not count as fast.
        if len(diagnostics) != expected_diagnostics:
            sys.exit(f"expected {expected_diagnostics} diagnostics, got {diagnostics}")

    return times


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="the collector executable")
    parser.add_argument("--lines", type=int, default=5000, help="the size of the file (default: 5000)")
    parser.add_argument("--edits", type=int, default=21, help="the changes in each case (default: 21)")
    arguments = parser.parse_args()

    text = configuration(arguments.lines)
    client = Client(arguments.binary)
    [opening] = measure(client, [text], 0)
    print(f"{len(text.splitlines())} lines, opened in {opening:.0f} ms")

    medians = []
    for name, old, new, expected_diagnostics in CASES:
        # Each text is new to the server.
        replacements = [new.replace("EDIT", str(edit)) for edit in range(1, arguments.edits + 1)]
        texts = [text.replace(old, replacement, 1) for replacement in replacements]
        times = measure(client, texts, expected_diagnostics)

        medians.append(statistics.median(times))
        print(f"{name}: median {medians[-1]:.0f} ms, maximum {max(times):.0f} ms")

    client.close()
    return 0 if max(medians) <= GOAL_MILLISECONDS else 1


if __name__ == "__main__":
    sys.exit(main())
