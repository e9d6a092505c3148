"""The command line of each agent. Settings are the defaults, except where a function's comment names others."""

import json
from collections.abc import Callable

from configurations import configuration
from node import Node
from rows import Kind, Processing

# The type and the settings of a node in a pipeline of the dataflow engine.
Stage = tuple[str, dict[str, object]]

BUILDS = ("collector", "baseline")
# These can run every row.
UNIVERSAL = (*BUILDS, "alloy")


def _alloy(node: Node) -> list[str]:
    file = node.workspace.write("config.alloy", configuration(node))
    flags = ["--storage.path=data", f"--server.http.listen-addr={node.admin}", "--stability.level=experimental", "--disable-reporting"]
    if len(node.cluster) > 1:
        peers = ",".join(map(str, node.cluster))
        flags += ["--cluster.enabled", f"--cluster.join-addresses={peers}", f"--cluster.advertise-address={node.admin}"]
        flags += [f"--cluster.node-name=node-{node.admin.port}", f"--cluster.name=signals-{node.backend.port}"]
    return ["run", str(file), *flags]


def _vlagent(node: Node) -> list[str]:
    """It parses every line that looks like JSON, and sends all fields and pod labels in its own format with zstd."""
    source = ["-kubernetesCollector", f"-kubernetesCollector.logsPath={node.logs}/containers"]
    return [*source, f"-httpListenAddr={node.admin}", "-tmpDataPath=data", f"-remoteWrite.url={node.backend_url}/insert/native"]


def _fluent_bit(node: Node) -> list[str]:
    """It has the settings of its Helm chart, which stores no positions, and sends JSON with gzip."""
    # By default, it would evict the files from the page cache, so that the other agents read from the disk.
    tail = {"Name": "tail", "Path": f"{node.logs}/containers/*.log", "multiline.parser": "cri", "File_Cache_Advise": "Off"}
    tail |= {"Tag": "kube.*", "Read_from_Head": "On", "Skip_Long_Lines": "On"}
    pods = {"Name": "kubernetes", "Match": "*", "Kube_URL": node.kubernetes_url, "Keep_Log": "Off", "Buffer_Size": "0"}
    pods["Merge_Log"] = "Off" if node.row.processing is Processing.NONE else "On"
    pods["Kube_Tag_Prefix"] = f"kube{str(node.logs).replace('/', '.')}.containers."
    pods["Kube_Token_File"] = str(node.workspace.write("token", "none"))
    output = {"Name": "http", "Match": "*", "Host": node.backend.host, "Port": str(node.backend.port), "URI": "/insert/jsonline"}
    output |= {"Format": "json_lines", "Compress": "gzip", "tls": "On" if node.has_tls else "Off"}

    sections = {"SERVICE": {"Flush": "1"}, "INPUT": tail, "FILTER": pods, "OUTPUT": output}
    text = "".join(f"[{name}]\n" + "".join(f"    {key} {value}\n" for key, value in keys.items()) for name, keys in sections.items())
    return ["-c", str(node.workspace.write("fluent-bit.conf", text))]


def _rotel(node: Node) -> list[str]:
    protocol, unused = ("grpc", "http") if node.row.is_grpc else ("http", "grpc")
    flags = [f"--otlp-{protocol}-endpoint={node.input}", f"--otlp-{unused}-endpoint={node.admin}", f"--otlp-exporter-endpoint={node.backend_url}"]
    flags += [f"--otlp-exporter-protocol={protocol}", f"--otlp-exporter-compression={node.row.compression}"]
    if node.row.processing is not Processing.NONE:
        flags.append("--otel-resource-attributes=k8s.cluster.name=production")
    return ["start", *flags]


def _dataflow_pipeline(stages: list[Stage]) -> dict[str, object]:
    return {
        "nodes": {f"n{at}": {"type": kind, "config": settings} for at, (kind, settings) in enumerate(stages)},
        "connections": [{"from": f"n{at}", "to": f"n{at + 1}"} for at in range(len(stages) - 1)],
    }


def _df_engine(node: Node) -> list[str]:
    """The OTAP dataflow engine runs on one core, where it batches best. By default, it would not compress."""
    protocol = "grpc" if node.row.is_grpc else "http"
    stages: list[Stage] = [("receiver:otlp", {"protocols": {protocol: {"listening_addr": str(node.input)}}}), ("processor:batch", {})]
    if node.row.processing is not Processing.NONE:
        edits = [{"action": "upsert", "key": "region", "value": "eu-west-1"}, {"action": "delete", "key": "user.email"}]
        cluster = [{"action": "upsert", "key": "k8s.cluster.name", "value": "production"}]
        stages += [("processor:attribute", {"actions": edits}), ("processor:attribute", {"apply_to": ["resource"], "actions": cluster})]

    compression = {} if node.row.compression == "none" else {"compression": node.row.compression}
    if node.row.is_grpc:
        stages.append(("exporter:otlp_grpc", {"grpc_endpoint": node.backend_url, **compression}))
    else:
        stages.append(("exporter:otlp_http", {"endpoint": node.backend_url, "client_pool_size": 1, "http": compression}))

    # The default also discards the engine's own metrics, but needs a router.
    engine = {"observability": {"pipeline": _dataflow_pipeline([("receiver:internal_telemetry", {}), ("exporter:noop", {})])}}
    settings = {"version": "otel_dataflow/v1", "engine": engine, "groups": {"default": {"pipelines": {"main": _dataflow_pipeline(stages)}}}}
    return [f"--config={node.workspace.write('config.yaml', json.dumps(settings))}", "--num-cores=1", f"--http-admin-bind={node.admin}"]


def _vmagent(node: Node) -> list[str]:
    """It sends remote write 1.0 with snappy, and no metadata."""
    output = [f"-remoteWrite.url={node.backend_url}/write", "-remoteWrite.forcePromProto", "-enableMetadata=false"]
    return [f"-httpListenAddr={node.input}", "-remoteWrite.tmpDataPath=data", *output]


ARGUMENTS: dict[str, Callable[[Node], list[str]]] = {
    **dict.fromkeys(UNIVERSAL, _alloy),
    "vlagent": _vlagent,
    "fluent-bit": _fluent_bit,
    "rotel": _rotel,
    "df-engine": _df_engine,
    "vmagent": _vmagent,
}


def input_url(program: str, node: Node) -> str:
    """Returns the URL at which a node accepts the requests of its row."""
    kind = node.row.kind
    if program == "vmagent":
        path = "/api/v1/write" if kind is Kind.RELAY else "/opentelemetry/v1/metrics"
    elif node.row.is_grpc:
        service = "trace.v1.TraceService" if kind is Kind.TRACES else "logs.v1.LogsService"
        path = f"/opentelemetry.proto.collector.{service}/Export"
    else:
        path = "/api/v1/metrics/write" if kind is Kind.RELAY else f"/v1/{kind}"
    return f"http://{node.input}{path}"
