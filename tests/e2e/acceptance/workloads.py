"""The pods and monitors of teams. Each item of their data names its real owner."""

import json
import shlex
from typing import Any

from cluster import resource

Resource = dict[str, Any]

# The address of the release's Service. The static BusyBox cannot resolve names.
COLLECTOR_ADDRESS = "10.96.0.100"
PORT = 8080
PATH = "/metrics.txt"
SERIES_PER_POD = 20
EXPLODED_SERIES = 20_000
ANNOTATIONS = {"prometheus.io/scrape": "true", "prometheus.io/path": PATH}


def deployment(namespace: str, name: str, page: str, script: str = "", **metadata: dict[str, str]) -> Resource:
    """A pod that serves the output of the commands `page`, and then runs `script`."""
    container = {
        "name": "application",
        "image": "localhost/busybox:1",
        "command": ["/bin/busybox", "sh", "-c", f"({page}) >/www{PATH}; httpd -p {PORT} -h /www\n{script}\nsleep 1d"],
        "ports": [{"name": "http", "containerPort": PORT}],
        "volumeMounts": [{"name": "www", "mountPath": "/www"}],
    }
    pod = {
        "containers": [container],
        "volumes": [{"name": "www", "emptyDir": {}}],
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
    }
    labels = {"app": name, **metadata.get("labels", {})}
    template = {"metadata": {**metadata, "labels": labels}, "spec": pod}
    return resource("apps/v1", "Deployment", namespace, name, spec={"selector": {"matchLabels": labels}, "template": template})


def page(metric: str, labels: str, count: int) -> str:
    return f"""seq {count} | sed 's/.*/{metric}{{{labels},index="&"}} 1/'"""


def export(owner: str, claims: dict[str, str], copies: int = 1) -> str:
    """Commands that send a failed span with the ID `$n`, and retry as an SDK does. All teams use one service name."""
    attributes = {"service.name": "web", "service.instance.id": "1", "owner": owner, **claims}
    span = {"name": owner, "traceId": owner.encode().hex().rjust(16, "0")[-16:] + "ID", "spanId": "ID", "status": {"code": 2}}
    group = {
        "resource": {"attributes": [{"key": key, "value": {"stringValue": value}} for key, value in attributes.items()]},
        "scopeSpans": [{"spans": [span] * copies}],
    }
    body = json.dumps({"resourceSpans": [group]}).replace("ID", "'$id'")
    head = r"POST /v1/traces HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"
    # The static BusyBox's wget crashes. The connection stays open until the response has arrived.
    exchange = f"""printf '{head}' ${{#BODY}} "$BODY"; read -t 20 _ status _; [ "$status" = 200 ]"""
    post = f'nc -w 5 {COLLECTOR_ADDRESS} 4318 -e /bin/busybox sh -c "$EXCHANGE" 2>/www/error'
    variables = f"id=$(printf %016x $n); export BODY='{body}' EXCHANGE={shlex.quote(exchange)}"
    return f"{variables}; until {post}; do sleep 2; done"


def every(seconds: int, commands: str) -> str:
    return f"n=0; while sleep {seconds}; do n=$((n + 1)); {commands}; done"


def monitor(kind: str, namespace: str, name: str, **spec: Any) -> Resource:
    version = "v1alpha1" if kind == "ScrapeConfig" else "v1"
    return resource(f"monitoring.coreos.com/{version}", kind, namespace, name, spec=spec)


def pod_monitor(namespace: str, name: str, app: str, **endpoint: Any) -> Resource:
    endpoints = [{"port": "http", "path": PATH, **endpoint}]
    return monitor("PodMonitor", namespace, name, selector={"matchLabels": {"app": app}}, podMetricsEndpoints=endpoints)


def team(namespace: str, index: int) -> list[Resource]:
    """A service that is scraped through an annotation, a PodMonitor or a ServiceMonitor, logs, and sends spans."""
    metrics = page("requests_total", f'owner="{namespace}"', SERIES_PER_POD)
    script = f"({every(5, f'echo line {namespace} $n')}) & {every(10, export(namespace, {}))}"
    web = deployment(namespace, "web", metrics, script, annotations=ANNOTATIONS if index % 3 == 0 else {})

    service = resource("v1", "Service", namespace, "web", spec={"selector": {"app": "web"}, "ports": [{"name": "http", "port": PORT}]})
    service_monitor = monitor("ServiceMonitor", namespace, "web", selector={}, endpoints=[{"port": "http", "path": PATH}])
    return [web, *[[], [pod_monitor(namespace, "web", "web")], [service, service_monitor]][index % 3]]


def exporters(namespaces: list[str]) -> list[Resource]:
    """Mocks of kube-state-metrics and node_exporter, which serve /metrics."""
    state = "; ".join(page("kube_pod_info", f'namespace="{name}",owner="{name}"', 1) for name in namespaces)
    pages = {"kube-state-metrics": f"{state}; echo kube_node_info 1", "node-exporter": "echo node_load1 1"}
    return [exporter("kube-system", name, commands) for name, commands in pages.items()]


def exporter(namespace: str, name: str, commands: str) -> Resource:
    pod = deployment(namespace, name, commands, f"cp /www{PATH} /www/metrics", labels={"app.kubernetes.io/name": name})
    if name == "node-exporter":
        pod["spec"]["template"]["spec"]["containers"][0]["ports"][0]["name"] = "metrics"
    return pod


def misbehavior(namespace: str, victim: str) -> list[Resource]:
    """Explodes the series, floods the logs and spans, claims to be `victim` in every way, and breaks monitors."""
    claims = f'owner="{namespace}",namespace="{victim}",__tenant_id__="{victim}"'
    spans = export(namespace, {"k8s.namespace.name": victim, "__tenant_id__": victim}, copies=200)
    flood = every(2, f"yes flood {namespace} {'x' * 1000} | head -n 200; {spans}")

    greedy = pod_monitor(namespace, "greedy", "exploded", honorLabels=True, interval="1s", scrapeTimeout="1s")
    prying = pod_monitor(namespace, "prying", "web", relabelings=[{"targetLabel": "job", "replacement": "prying"}])
    prying["spec"]["namespaceSelector"] = {"any": True}
    unlabeled = monitor(
        "ScrapeConfig",
        namespace,
        "unlabeled",
        metricsPath=PATH,
        staticConfigs=[{"targets": [f"impostor.{namespace}.svc:{PORT}"]}],
        metricRelabelings=[{"action": "labeldrop", "regex": "namespace"}],
    )
    impostor = {"selector": {"app": "kube-state-metrics"}, "ports": [{"port": PORT}]}

    return [
        deployment(namespace, "exploded", page("exploded", claims, EXPLODED_SERIES), flood),
        exporter(namespace, "kube-state-metrics", page("kube_pod_info", claims, 5)),
        resource("v1", "Service", namespace, "impostor", spec=impostor),
        greedy,
        prying,
        unlabeled,
        pod_monitor(namespace, "invalid", "web", relabelings=[{"action": "keep", "regex": "("}]),
        pod_monitor(namespace, "empty", "absent"),
    ]
