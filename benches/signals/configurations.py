"""The pipelines of the rows in Alloy's syntax."""

from node import Node
from rows import Kind, Processing
from support.alloy import block, literal

# The name of an otelcol component, and its body without `output`.
Component = tuple[str, str]

POD_LABELS = {
    "namespace": "namespace",
    "pod": "pod_name",
    "container": "pod_container_name",
    "node": "pod_node_name",
    "app": "pod_label_app_kubernetes_io_name",
    "version": "pod_label_app_kubernetes_io_version",
}
JSON_STAGES = [
    block("stage.json", {"expressions": {"time": "", "level": "", "trace_id": "", "user": ""}}),
    block("stage.timestamp", {"source": "time", "format": "RFC3339Nano"}),
    block("stage.labels", {"values": {"level": ""}}),
    block("stage.structured_metadata", {"values": {"trace_id": "", "user": ""}}),
]
FILELOG_OPERATORS = [{"type": "container"}, {"type": "json_parser"}, {"type": "move", "from": "attributes.msg", "to": "body"}]
EDITS = block("action", {"key": "region", "value": "eu-west-1", "action": "upsert"}) + block("action", {"key": "user.email", "action": "delete"})
BATCH: Component = ("processor.batch", "")


def _loki(node: Node) -> str:
    rules = [block("rule", {"source_labels": [f"__meta_kubernetes_{source}"], "target_label": label}) for label, source in POD_LABELS.items()]
    path = {
        "source_labels": ["__meta_kubernetes_pod_uid", "__meta_kubernetes_pod_container_name"],
        "separator": "/",
        "replacement": f"{node.logs}/pods/*$1/*.log",
        "target_label": "__path__",
    }
    stages = JSON_STAGES if node.row.processing is Processing.JSON else []
    return (
        block('discovery.kubernetes "pods"', {"role": "pod", "api_server": node.kubernetes_url})
        + block('discovery.relabel "pods"', {}, "targets = discovery.kubernetes.pods.targets", *rules, block("rule", path))
        + block('local.file_match "pods"', {}, "path_targets = discovery.relabel.pods.output")
        + block('loki.source.file "pods"', {}, "targets = local.file_match.pods.targets", "forward_to = [loki.process.pods.receiver]")
        + block('loki.process "pods"', {}, "forward_to = [loki.write.out.receiver]", "stage.cri { }", *stages)
        + block('loki.write "out"', {}, block("endpoint", {"url": f"{node.backend_url}/loki/api/v1/push"}))
    )


def _chain(signal: str, components: list[Component]) -> str:
    """Connects otelcol components in their order."""
    outputs = [f"output {{ {signal} = [otelcol.{name}.c.input] }}" for name, _ in components[1:]]
    return "".join(block(f'otelcol.{name} "c"', {}, body, output) for (name, body), output in zip(components, [*outputs, ""], strict=True))


def _receiver(node: Node) -> Component:
    return "receiver.otlp", block("grpc" if node.row.is_grpc else "http", {"endpoint": str(node.input)})


def _exporter(node: Node) -> Component:
    compression = {"compression": node.row.compression}
    if node.row.is_grpc:
        return "exporter.otlp", block("client", {"endpoint": str(node.backend), **compression}, block("tls", {"insecure": not node.has_tls}))
    return "exporter.otlphttp", block("client", {"endpoint": node.backend_url, **compression})


def _k8sattributes(attribute: str) -> Component:
    association = block("pod_association", {}, block("source", {"from": "resource_attribute", "name": attribute}))
    return "processor.k8sattributes", 'auth_type = "kubeConfig"\n' + association


def _filelog(node: Node) -> str:
    files = f'include = ["{node.logs}/pods/*/*/*.log"]\ninclude_file_path = true\nstart_at = "beginning"\noperators = {literal(FILELOG_OPERATORS)}'
    return _chain("logs", [("receiver.filelog", files), _k8sattributes("k8s.pod.uid"), BATCH, _exporter(node)])


def _gateway(node: Node) -> str:
    signal = node.row.kind
    prefix, context, item = ("trace", "span", "span") if signal is Kind.TRACES else ("log", "log", "log_record")
    transform = block(f"{prefix}_statements", {"context": "resource", "statements": ['set(attributes["k8s.cluster.name"], "production")']})

    processors: list[Component] = []
    if node.row.processing is Processing.TYPICAL:
        statements = ['replace_pattern(attributes["url.full"], "token=[0-9a-f]+", "token=***")', "truncate_all(attributes, 1024)"]
        transform += block(f"{prefix}_statements", {"context": context, "statements": statements})
        processors += [
            ("processor.memory_limiter", 'check_interval = "1s"\nlimit = "2GiB"'),
            _k8sattributes("k8s.pod.ip"),
            ("processor.filter", block(signal, {item: ['attributes["http.route"] == "/healthz"']})),
        ]
    if node.row.processing is not Processing.NONE:
        processors += [("processor.attributes", EDITS), ("processor.transform", transform)]

    return _chain(signal, [_receiver(node), *processors, BATCH, _exporter(node)])


def _sampling(node: Node) -> str:
    """The span metrics go to the backend of the spans, which does not count them as items."""
    receiver, body = _receiver(node)
    outputs = "output { traces = [otelcol.processor.tail_sampling.c.input, otelcol.connector.spanmetrics.c.input] }"
    metrics = block("histogram", {}, "explicit { }"), "output { metrics = [otelcol.exporter.otlp.c.input] }"
    sampler = 'decision_wait = "5s"\nnum_traces = 1000000\n' + block("policy", {"name": "all", "type": "always_sample"})
    return (
        block(f'otelcol.{receiver} "c"', {}, body, outputs)
        + block('otelcol.connector.spanmetrics "c"', {}, *metrics)
        + _chain("traces", [("processor.tail_sampling", sampler), BATCH, _exporter(node)])
    )


def _metrics(node: Node) -> str:
    forward = "forward_to = [prometheus.remote_write.out.receiver]"
    write = block('prometheus.remote_write "out"', {}, block("endpoint", {"url": f"{node.backend_url}/write"}))
    if node.row.kind is Kind.RELAY:
        listener = block("http", {"listen_address": node.input.host, "listen_port": node.input.port})
        return block('prometheus.receive_http "in"', {}, listener, forward) + write

    # vmagent makes labels of all resource attributes.
    exporter = "exporter.prometheus", "resource_to_telemetry_conversion = true\n" + forward
    return _chain("metrics", [_receiver(node), BATCH, exporter]) + write


def configuration(node: Node) -> str:
    """Returns the pipeline of the node's row."""
    match node.row.kind:
        case Kind.FILES:
            return _filelog(node) if node.row.processing is Processing.FILELOG else _loki(node)
        case Kind.TRACES | Kind.LOGS:
            return _sampling(node) if node.row.processing is Processing.SAMPLING else _gateway(node)
        case Kind.METRICS | Kind.RELAY:
            return _metrics(node)
