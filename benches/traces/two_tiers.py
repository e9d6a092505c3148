"""Two tiers of the OpenTelemetry Collector, with the settings of examples/traces/cluster.alloy."""

import json
import signal
import socket
from abc import abstractmethod
from collections.abc import Mapping
from pathlib import Path

from stateful_set import StatefulSet
from support.process import Address, Process, Workspace, free_address

# The fewest that tolerate the loss of one.
BALANCERS = 2
NAME_SERVER = "127.0.3.53"
# Approximates the watch of the Kubernetes resolver. The default is 5 s.
RESOLVER_INTERVAL = "250ms"
ERROR_POLICY = {"name": "errors", "type": "status_code", "status_code": {"status_codes": ["ERROR"]}}
NEW_POLICY = {"name": "slow", "type": "latency", "latency": {"threshold_ms": 600_000}}
# The internal metrics of all pods would use the same port.
TELEMETRY = {"metrics": {"level": "none"}}


class _Tier(StatefulSet):
    """Pods with one port and consecutive IP addresses, as the DNS resolver requires."""

    def __init__(self, workspace: Workspace, command: list[str | Path], role: str, network: str) -> None:
        super().__init__()
        self.port = free_address(f"{network}.1").port
        self._workspace = workspace
        self._command = command
        self._role = role
        self._network = network

    @abstractmethod
    def config(self, ordinal: int) -> Mapping[str, object]:
        """Returns the configuration of a pod."""

    def endpoint(self, ordinal: int) -> Address:
        return Address(f"{self._network}.{ordinal + 1}", self.port)

    def spawn(self, ordinal: int) -> Process:
        command = [*self._command, f"--config=file:{self._write_config(ordinal)}"]
        return self._workspace.spawn(f"{self._role}-{ordinal}", command, GODEBUG="netdns=go")

    def probe(self, ordinal: int) -> None:
        # Receivers start after the rest of their pipelines.
        socket.create_connection(self.endpoint(ordinal)).close()

    def reload_with_new_policy(self, ordinal: int) -> None:
        self._write_config(ordinal)
        self.pods[ordinal].send(signal.SIGHUP)

    def delete_storage(self, ordinal: int) -> None:
        """Does nothing, because the pods store no files."""

    def _write_config(self, ordinal: int) -> Path:
        return self._workspace.write(f"{self._role}-{ordinal}.yaml", json.dumps(self.config(ordinal), indent=2))


class Samplers(_Tier):
    """The second tier. Each pod writes its own series, which the queries add up."""

    def __init__(self, workspace: Workspace, program: Path, traces: Address, write_url: str) -> None:
        super().__init__(workspace, [program], "sampler", "127.0.4")
        self._traces = traces
        self._write_url = write_url
        self._policies: list[object] = [ERROR_POLICY]

    def edit_policy(self) -> None:
        self._policies = [NEW_POLICY, ERROR_POLICY]
        super().edit_policy()

    def config(self, ordinal: int) -> Mapping[str, object]:
        # These are the sizes that the collector has by default.
        decision_cache = {"sampled_cache_size": 50_000, "non_sampled_cache_size": 50_000}
        span_metrics = {
            "metrics_flush_interval": "10s",
            "metrics_expiration": "10m",
            "resource_metrics_key_attributes": ["service.namespace", "service.name", "service.instance.id"],
            "histogram": {"unit": "s"},
            # It changes at each start, and increase() overestimates short series. The external label identifies the pod.
            "exclude_dimensions": ["collector.instance.id"],
        }
        service_graph = {"metrics_flush_interval": "10s", "store": {"ttl": "15s", "max_items": 200_000}}
        writer = {"endpoint": self._write_url, "external_labels": {"collector_node": f"sampler-{ordinal}"}}
        pipelines = {
            "traces/sampled": {"receivers": ["otlp"], "processors": ["tail_sampling"], "exporters": ["otlp_grpc"]},
            "traces/all": {"receivers": ["otlp"], "exporters": ["span_metrics", "service_graph"]},
            "metrics": {"receivers": ["span_metrics", "service_graph"], "exporters": ["prometheus_remote_write"]},
        }

        return {
            "receivers": {"otlp": {"protocols": {"grpc": {"endpoint": str(self.endpoint(ordinal))}}}},
            "processors": {"tail_sampling": {"policies": self._policies, "decision_cache": decision_cache}},
            "connectors": {"span_metrics": span_metrics, "service_graph": service_graph},
            "exporters": {
                "otlp_grpc": {"endpoint": str(self._traces), "tls": {"insecure": True}},
                "prometheus_remote_write": writer,
            },
            "service": {"telemetry": TELEMETRY, "pipelines": pipelines},
        }


class Balancers(_Tier):
    """The first tier, which routes by trace ID to the ready samplers. It requires root."""

    def __init__(self, workspace: Workspace, program: Path, samplers: Samplers) -> None:
        samplers.service.start_dns(NAME_SERVER, workspace.cleanup)

        # Go has no setting for the name server, so each process gets its own view of the file.
        resolver = workspace.write("resolv.conf", f"nameserver {NAME_SERVER}\n")
        script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
        super().__init__(workspace, ["unshare", "--mount", "sh", "-c", script, resolver, program], "balancer", "127.0.3")
        self._sampler_port = samplers.port

    def config(self, ordinal: int) -> Mapping[str, object]:
        exporter = {
            "routing_key": "traceID",
            "resolver": {"dns": {"hostname": "samplers.test.", "port": str(self._sampler_port), "interval": RESOLVER_INTERVAL}},
            # The default, gzip, needs more CPU.
            "protocol": {"otlp": {"tls": {"insecure": True}, "compression": "snappy"}},
            # The exporter's documentation recommends its own queue and retries for backends that change.
            "sending_queue": {"enabled": True},
            "retry_on_failure": {"enabled": True, "initial_interval": "1s", "max_interval": "30s", "max_elapsed_time": "5m"},
        }

        return {
            "receivers": {"otlp": {"protocols": {"http": {"endpoint": str(self.endpoint(ordinal))}}}},
            "exporters": {"load_balancing": exporter},
            "service": {"telemetry": TELEMETRY, "pipelines": {"traces": {"receivers": ["otlp"], "exporters": ["load_balancing"]}}},
        }
