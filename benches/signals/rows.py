"""The workloads, and the peers that can run each."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import Enum, StrEnum, auto


class Kind(StrEnum):
    """The input of a row."""

    FILES = "files"
    TRACES = "traces"
    LOGS = "logs"
    METRICS = "metrics"
    RELAY = "relay"


class Processing(Enum):
    """What an agent does with the items."""

    NONE = auto()
    JSON = auto()
    FILELOG = auto()
    EDIT = auto()
    TYPICAL = auto()
    SAMPLING = auto()


@dataclass(frozen=True)
class Row:
    """A pipeline under load."""

    name: str
    description: str
    kind: Kind
    peers: tuple[str, ...]
    # The fields of `Workload` in load/main.go that have no counterpart here.
    load: Mapping[str, object]
    # Requests per second.
    rate: float = 0
    # Groups of containers: their number, and the lines per second of each.
    files: tuple[tuple[int, float], ...] = ()
    is_grpc: bool = False
    processing: Processing = Processing.NONE
    compression: str = "gzip"
    warm_up_seconds: float = 8
    seconds: int = 20


def _pods() -> Iterator[Row]:
    def row(name: str, about: str, files: tuple[tuple[int, float], ...], rotation: int, warm_up: int, processing: Processing) -> Row:
        load = {"Rotation": rotation, "JSON": processing is not Processing.NONE}
        return Row(name, about, Kind.FILES, ("vlagent", "fluent-bit"), load, files=files, processing=processing, warm_up_seconds=warm_up, seconds=30)

    busy = ((100, 100),)
    for name, about, files, rotation, warm_up in [
        ("busy", "100 containers write 100 lines per second each", busy, 3, 10),
        # The agents need about a minute to reach their longest poll interval.
        ("node", "110 containers: 5 write 10 lines per second, 30 one in 10 s, 75 none", ((5, 10), (30, 0.1), (75, 0)), 20, 65),
        ("quiet", "1,000 containers: 20 write 10 lines per second, 280 one in 10 s, 700 none", ((20, 10), (280, 0.1), (700, 0)), 10, 65),
    ]:
        yield row(f"pods-{name}", about, files, rotation, warm_up, Processing.NONE)
        yield row(f"pods-{name}-json", "The same, and JSON is parsed", files, rotation, warm_up, Processing.JSON)

    yield row("pods-busy-otlp", "pods-busy-json with filelog, k8sattributes and OTLP", busy, 3, 10, Processing.FILELOG)


def _gateway(kind: Kind) -> Iterator[Row]:
    peers = ("rotel", "df-engine")
    small = {"Senders": 200, "Resources": 1, "Items": 10}
    large = {"Senders": 200, "Resources": 20, "Items": 4000, "Gzip": True}
    for protocol, is_grpc in [("grpc", True), ("http", False)]:
        yield Row(f"{kind}-{protocol}-small", "200 SDKs send 10 items per request", kind, peers, small, 300, is_grpc=is_grpc)
        yield Row(f"{kind}-{protocol}-large", "10 agents send 4,000 items per request, with gzip", kind, peers, large, 4, is_grpc=is_grpc)

    def full(suffix: str, about: str, processing: Processing = Processing.NONE, compression: str = "gzip", latency: float = 0) -> Row:
        load = {"Senders": 40, "Resources": 1, "Items": 512, "Latency": latency}
        able = peers if compression == "gzip" else ("df-engine",)
        return Row(f"{kind}-grpc-512{suffix}", about, kind, able, load, 30, is_grpc=True, processing=processing, compression=compression)

    yield full("", "40 SDKs send full batches of 512")
    yield full("-slow", "The backend responds after 400 ms", latency=0.4)
    yield full("-plain", "Exported without compression", compression="none")
    yield full("-zstd", "Exported with zstd", compression="zstd")
    yield full("-edit", "Sets and deletes attributes; Rotel only sets one", Processing.EDIT)
    yield full("-typical", "Also memory_limiter, k8sattributes, filter and transform; the peers only edit", Processing.TYPICAL)


def _sampling() -> Row:
    about = "traces-grpc-512 with span metrics and a tail sampler that keeps all; nodes forward spans"
    load = {"Senders": 40, "Resources": 1, "Items": 512}
    return Row("sampling", about, Kind.TRACES, (), load, 30, is_grpc=True, processing=Processing.SAMPLING)


def _metrics() -> Iterator[Row]:
    for name, about, kind, load, rate in [
        ("relay", "Remote write of 100,000 series from one shard", Kind.RELAY, {"Senders": 100, "Items": 1000, "Shards": 1}, 25),
        ("relay-shards", "The same from ten shards and small targets", Kind.RELAY, {"Senders": 400, "Items": 250, "Shards": 10}, 100),
        ("otlp", "100 SDKs export 1,000 series each, to remote write", Kind.METRICS, {"Senders": 100, "Resources": 1, "Items": 1000}, 25),
    ]:
        yield Row(f"metrics-{name}", about, kind, ("vmagent",), load, rate, warm_up_seconds=20)


ROWS = [*_pods(), *_gateway(Kind.TRACES), *_gateway(Kind.LOGS), _sampling(), *_metrics()]
