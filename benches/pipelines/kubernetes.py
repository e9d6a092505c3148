"""A mock of the Kubernetes API server, whose pods never change and all run on one node."""

import json
import urllib.parse
from collections.abc import Mapping
from pathlib import Path

from pods import CONTAINER, REPLICA_SET_HASH, Pod
from support.alloy import Settings
from support.process import Workspace
from support.server import response, serve, unfinished_response

NODE = "worker-0"
CREATED = "2026-01-01T00:00:00Z"
JSON = "application/json"
KINDS = {"pods": "Pod", "namespaces": "Namespace", "nodes": "Node"}


def _pod_object(pod: Pod, metrics_port: int | None) -> Settings:
    recommended = {"name": pod.service, "instance": pod.service, "version": "2.17.0", "component": "backend", "managed-by": "Helm"}
    labels = {f"app.kubernetes.io/{name}": value for name, value in recommended.items()}
    labels |= {"helm.sh/chart": "shop-2.4.1", "pod-template-hash": REPLICA_SET_HASH, "team": pod.namespace}
    annotations = {"checksum/config": "5f1d" * 16, "kubectl.kubernetes.io/restartedAt": CREATED}

    # With a second port, discovery would list the container twice, and an agent might read its file twice.
    port = {"name": "http", "containerPort": metrics_port or 8080, "protocol": "TCP"}
    if metrics_port:
        annotations |= {"k8s.grafana.com/scrape": "true", "k8s.grafana.com/metrics.portNumber": str(metrics_port)}

    image = f"registry.example.com/{pod.service}:2.17.0"
    identity = {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid, "resourceVersion": "1", "creationTimestamp": CREATED}
    container_status = {"name": CONTAINER, "image": image, "ready": True, "containerID": f"containerd://{pod.number:064x}"}
    return {
        "kind": "Pod",
        "apiVersion": "v1",
        "metadata": {**identity, "labels": labels, "annotations": annotations},
        "spec": {"nodeName": NODE, "containers": [{"name": CONTAINER, "image": image, "ports": [port]}]},
        "status": {
            "phase": "Running",
            "podIP": pod.ip,
            "hostIP": "127.0.0.1",
            "startTime": CREATED,
            "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [container_status],
        },
    }


def start_api_server(workspace: Workspace, metrics_ports: Mapping[Pod, int | None]) -> Path:
    """Serves lists and watches of the pods, and returns a kubeconfig file. A pod with a port requests scrapes."""
    pods = [_pod_object(pod, port) for pod, port in metrics_ports.items()]

    def handle(target: str, _body: bytes) -> bytes:
        url = urllib.parse.urlparse(target)
        query = dict(urllib.parse.parse_qsl(url.query))
        kind = KINDS.get(url.path.rpartition("/")[2], "")
        objects = pods if kind == "Pod" else []

        if "watch" not in query:
            listing = {"kind": f"{kind}List", "apiVersion": "v1", "metadata": {"resourceVersion": "1"}, "items": objects}
            return response(JSON, json.dumps(listing).encode())

        events: list[Settings] = []
        if query.get("sendInitialEvents") == "true":
            end = {"resourceVersion": "1", "annotations": {"k8s.io/initial-events-end": "true"}}
            events += ({"type": "ADDED", "object": each} for each in objects)
            events.append({"type": "BOOKMARK", "object": {"kind": kind, "apiVersion": "v1", "metadata": end}})
        return unfinished_response(JSON, "".join(json.dumps(event) + "\n" for event in events).encode())

    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "mock",
        "clusters": [{"name": "mock", "cluster": {"server": f"http://{serve(handle, workspace.cleanup)}"}}],
        "contexts": [{"name": "mock", "context": {"cluster": "mock", "user": "mock"}}],
        "users": [{"name": "mock", "user": {}}],
    }
    return workspace.write("kubeconfig", json.dumps(kubeconfig))
