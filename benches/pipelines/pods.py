"""The identities of the simulated pods."""

from dataclasses import dataclass

from support.wire import key_values, nested

# Every pipeline keeps the pod's name, so the receiver can search for this part of it.
REPLICA_SET_HASH = "6c8f7b9d54"
CONTAINER = "server"
PODS_PER_SERVICE = 10
NAMESPACES = 10


@dataclass(frozen=True)
class Pod:
    """A pod, whose names all derive from its number."""

    number: int

    @property
    def service(self) -> str:
        """The name of its Deployment."""
        return f"shop-{self.number // PODS_PER_SERVICE}"

    @property
    def namespace(self) -> str:
        """The namespace of its Deployment."""
        return f"team-{self.number // PODS_PER_SERVICE % NAMESPACES}"

    @property
    def name(self) -> str:
        """A name like those that a ReplicaSet generates."""
        return f"{self.service}-{REPLICA_SET_HASH}-{self.number * 48271 % 16**5:05x}"

    @property
    def uid(self) -> str:
        """Its unique ID."""
        return f"{self.number * 2654435761 % 16**8:08x}-7a41-4c5e-8b20-93d1f06ce5a7"

    @property
    def ip(self) -> str:
        """Its own loopback address."""
        return f"127.16.{self.number // 250}.{1 + self.number % 250}"

    def labels(self) -> dict[str, str]:
        """Returns the labels that discovery and relabeling usually give to a target."""
        return {"container": CONTAINER, "job": self.service, "namespace": self.namespace, "pod": self.name}

    def sdk_resource(self) -> dict[str, str]:
        """Returns the resource attributes that an SDK sets. They do not name the pod."""
        return {
            "service.name": self.service,
            "service.instance.id": self.uid,
            "service.version": "2.17.0",
            "deployment.environment": "production",
            "os.type": "linux",
            "telemetry.sdk.language": "go",
            "telemetry.sdk.name": "opentelemetry",
            "telemetry.sdk.version": "1.38.0",
            "k8s.pod.ip": self.ip,
        }

    def full_resource(self) -> dict[str, str]:
        """Returns the resource attributes with those that `k8sattributes` would add."""
        names = {"k8s.namespace.name": self.namespace, "k8s.pod.name": self.name, "k8s.container.name": CONTAINER}
        return self.sdk_resource() | names


class Exporter:
    """Encodes OTLP requests with one resource and one scope. Their layout is the same for all signals."""

    def __init__(self, resource: dict[str, str]) -> None:
        self._resource = nested(1, key_values(1, resource))
        self._scope = nested(1, nested(1, "shop.example/server"), nested(2, "0.63.0"))

    def request(self, items: bytes) -> bytes:
        """Returns a request with encoded metrics, log records or spans."""
        return nested(1, self._resource, nested(2, self._scope, items))
