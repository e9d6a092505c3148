"""A mock of KEDA, which connects the chart's ScaledObject to the real autoscaler."""

import json

import mocks
from cluster import HOST, create, fetch, get, resource, wait_for
from release import Release

PORT = 4443
GROUP = "external.metrics.k8s.io"
VERSION = f"{GROUP}/v1beta1"

# The settings of the `metrics-api` trigger in each namespace.
TRIGGERS: dict[str, dict] = {}


class ExternalMetrics(mocks.Handler):
    def do_GET(self) -> None:
        kind = "ExternalMetricValueList"

        match self.path.split("?")[0].split("/")[1:]:
            case ["apis", _, _]:
                metrics = [{"name": "load", "namespaced": True, "kind": kind, "verbs": ["get"]}]
                self.respond_json({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": VERSION, "resources": metrics})
            case ["apis", _, _, "namespaces", namespace, "load"]:
                trigger = TRIGGERS[namespace]
                # Unlike a pod, this process has no search domains.
                response = json.loads(fetch(trigger["url"].replace(".svc:", ".svc.cluster.local:")))
                item = {"metricName": "load", "value": f"{int(response[trigger['valueLocation']] * 1000)}m"}
                self.respond_json({"kind": kind, "apiVersion": VERSION, "items": [item]})
            case _:
                self.respond(404)


def start() -> None:
    mocks.serve(PORT, ExternalMetrics, has_tls=True)

    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    definition = {
        "group": "keda.sh",
        "scope": "Namespaced",
        "names": {"kind": "ScaledObject", "plural": "scaledobjects"},
        "versions": [{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}],
    }
    ports = [{"name": "https", "port": PORT}]
    api = {
        "group": GROUP,
        "version": "v1beta1",
        "service": {"namespace": "default", "name": "keda", "port": PORT},
        "insecureSkipTLSVerify": True,
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
    }

    create(
        resource("apiextensions.k8s.io/v1", "CustomResourceDefinition", None, "scaledobjects.keda.sh", spec=definition),
        resource("v1", "Service", "default", "keda", spec={"ports": ports}),
        resource("v1", "Endpoints", "default", "keda", subsets=[{"addresses": [{"ip": HOST}], "ports": ports}]),
        resource("apiregistration.k8s.io/v1", "APIService", None, f"v1beta1.{GROUP}", spec=api),
    )
    wait_for("the external metrics API", lambda: get(f"/apis/{VERSION}"))


def create_autoscaler(release: Release) -> None:
    """Creates the HorizontalPodAutoscaler for the release's ScaledObject."""
    scaled = get(f"/apis/keda.sh/v1alpha1/namespaces/{release.namespace}/scaledobjects/{release.name}")["spec"]
    [trigger] = scaled["triggers"]
    TRIGGERS[release.namespace] = trigger["metadata"]

    target = {"type": trigger["metricType"], "averageValue": trigger["metadata"]["targetValue"]}
    spec = {
        "scaleTargetRef": scaled["scaleTargetRef"],
        "minReplicas": scaled["minReplicaCount"],
        "maxReplicas": scaled["maxReplicaCount"],
        "behavior": scaled["advanced"]["horizontalPodAutoscalerConfig"]["behavior"],
        "metrics": [{"type": "External", "external": {"metric": {"name": "load"}, "target": target}}],
    }
    create(resource("autoscaling/v2", "HorizontalPodAutoscaler", release.namespace, release.name, spec=spec))
