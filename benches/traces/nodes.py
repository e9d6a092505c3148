"""A cluster of the collector, and the adaptation of examples/traces/cluster.alloy to one machine."""

import shutil
from collections.abc import Sequence
from pathlib import Path

from stateful_set import GRACE_SECONDS, StatefulSet
from support.process import Address, Process, Workspace, fetch, free_address

EXAMPLE = Path(__file__).parents[2] / "examples/traces/cluster.alloy"
NODES = 3
MAX_NODES = 6
NEW_POLICY = """policy {
		name = "slow"
		type = "latency"

		latency {
			threshold_ms = 600000
		}
	}

	"""


def replace_once(text: str, old: str, new: str) -> str:
    """Replaces a text that must occur exactly once, so that a change of the example cannot go unnoticed."""
    if text.count(old) != 1:
        raise ValueError(f"expected {old!r} once in {EXAMPLE}")
    return text.replace(old, new)


def example(traces: Address, write_url: str) -> str:
    """Returns the example without its Kubernetes discovery and its scrape."""
    text = EXAMPLE.read_text()
    text = text[text.index("otelcol.receiver.otlp") :]

    replacements = {
        "grpc { }": "",
        "http { }": 'http {\n\t\tendpoint = sys.env("OTLP_ADDRESS")\n\t}',
        'spanmetrics "default" {': 'spanmetrics "default" {\n\tmetrics_flush_interval = "10s"',
        'servicegraph "default" {': 'servicegraph "default" {\n\tmetrics_flush_interval = "10s"',
        'sys.env("TRACES_URL")': f'"http://{traces}"',
        'sys.env("REMOTE_WRITE_URL")': f'"{write_url}"',
    }
    for old, new in replacements.items():
        text = replace_once(text, old, new)
    return text


class Cluster(StatefulSet):
    """Nodes with one configuration, which reads the variables `OTLP_ADDRESS` and `POD_NAME`."""

    def __init__(self, workspace: Workspace, program: Path, config: str, flags: Sequence[str] = ()) -> None:
        super().__init__()
        self._workspace = workspace
        self._config = config
        self._config_file = workspace.write("config.alloy", config)

        # Separate hosts, because an unused port is not reserved.
        self._listeners = [free_address(f"127.0.1.{ordinal + 1}") for ordinal in range(MAX_NODES)]
        self._receivers = [free_address(f"127.0.2.{ordinal + 1}") for ordinal in range(MAX_NODES)]

        peers = ",".join(map(str, self._listeners[:NODES]))
        self._command = [str(program), "join", f"--peers={peers}", f"--shutdown.grace-period={GRACE_SECONDS}s", *flags]

    def endpoint(self, ordinal: int) -> Address:
        return self._receivers[ordinal]

    def spawn(self, ordinal: int) -> Process:
        name = f"node-{ordinal}"
        flags = [
            f"--cluster.node-name={name}",
            f"--cluster.advertise-address={self._listeners[ordinal]}",
            f"--server.http.listen-addr={self._listeners[ordinal]}",
            f"--storage.path={self._storage(ordinal)}",
        ]
        command = [*self._command, *flags, str(self._config_file)]
        return self._workspace.spawn(name, command, POD_NAME=name, OTLP_ADDRESS=str(self.endpoint(ordinal)))

    def probe(self, ordinal: int) -> None:
        fetch(self._listeners[ordinal], "/-/ready")

    def reload_with_new_policy(self, ordinal: int) -> None:
        self._config_file.write_text(replace_once(self._config, "policy {", NEW_POLICY + "policy {"))
        fetch(self._listeners[ordinal], "/-/reload", "POST")

    def delete_storage(self, ordinal: int) -> None:
        shutil.rmtree(self._storage(ordinal), ignore_errors=True)

    def metrics(self) -> list[str]:
        """Returns the `/metrics` page of each running node."""
        return [fetch(self._listeners[ordinal], "/metrics") for ordinal in sorted(self.pods)]

    def _storage(self, ordinal: int) -> Path:
        return self._workspace.directory / f"storage-{ordinal}"
