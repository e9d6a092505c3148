"""Follows the Operator guide with kube-prometheus' manifests, and compares the series with those of Prometheus.

The Operator, the API server and the kubelets are real. Mock pods are behind the other Services.
"""

import base64
import gzip
import json
import time
from argparse import Namespace
from pathlib import Path

import yaml

import mocks
from cluster import MINUTE, STATE, WORK, create, fetch, get, resource, sh, spawn, wait_for
from release import Release
from store import STORE, Prometheus

GUIDE = "docs/migrate/prometheus.md"
REFERENCE = Prometheus("reference", "127.0.0.1:9091")
# The Services that kube-prometheus expects the cluster to have: the name, its label and the port.
CONTROL_PLANE = [
    ("kube-scheduler", "app.kubernetes.io/name", "https-metrics"),
    ("kube-controller-manager", "app.kubernetes.io/name", "https-metrics"),
    ("kube-dns", "k8s-app", "metrics"),
]


def create_definitions(checkout: Path | None) -> None:
    """Creates the Operator's custom resource definitions, or else equivalents without a schema."""
    if checkout:
        sh("kubectl create --validate=false --filename manifests/setup", checkout)
    sh("tests/e2e/scripts/crds.sh acceptance")


def migration(options: Namespace, release: Release) -> str:
    start = time.monotonic()
    manifests = options.kube_prometheus / "manifests"
    create_stack(manifests)
    config = generate_config(options.operator)

    release.name = "collector"
    release.namespace = "monitoring"
    # The guide sets no `cluster`, unlike all other checks.
    release.selector = 'cluster=""'
    (release.directory / "config.alloy").write_text(release.documented(GUIDE, "// config.alloy"))
    (release.directory / "values.yaml").write_text(release.documented(GUIDE, "# values.yaml"))
    sh(release.documented(GUIDE, "helm install"), release.directory)
    release.wait_for_pods(3)

    reference = REFERENCE.start(options.prometheus, config)
    try:
        time.sleep(4 * MINUTE)
        monitors = working_monitors()
        assert len(monitors) == len(list(manifests.glob("*-serviceMonitor*"))), f"only these monitors work: {monitors}"
        count = compare_series()
    finally:
        reference.terminate()

    assert release.value("max(collector_operator_broken_monitors{})") == 0, release.api("problems")
    release.roll_out()
    release.scale(4)
    time.sleep(2 * MINUTE)
    release.scale(3)

    time.sleep(max(0, start + 30 * MINUTE - time.monotonic()))
    release.expect_no_alerts()
    rejected = release.value("sum(max_over_time(prometheus_remote_storage_samples_failed_total{}[1h]))")
    assert rejected == 0, f"the store rejected {rejected:.0f} samples"
    return f"{count} series of {len(monitors)} monitors equal those of Prometheus; no alert and no rejected sample"


def create_stack(manifests: Path) -> None:
    def load(pattern: str) -> list[dict]:
        return [yaml.safe_load(file.read_text()) for file in sorted(manifests.glob(pattern))]

    services = load("*-service.yaml")
    for name, label, port in CONTROL_PLANE:
        spec = {"selector": {label: name}, "ports": [{"name": port, "port": 9000}]}
        services.append(resource("v1", "Service", "kube-system", name, spec=spec))
        services[-1]["metadata"]["labels"] = {label: name}

    # The cluster cannot pull the image of Prometheus.
    [prometheus] = load("prometheus-prometheus.yaml")
    prometheus["spec"]["replicas"] = 0

    account = load("prometheus-serviceAccount.yaml") + load("prometheus-clusterRole*")
    create(*services, *map(pod_behind, services), *load("*-serviceMonitor*"), *account, prometheus)


def pod_behind(service: dict) -> dict:
    ports = {}
    for port in service["spec"]["ports"]:
        target = port.get("targetPort", port["port"])
        ports.update({target: port["port"]} if isinstance(target, str) else {port["name"]: target})

    pod = resource("v1", "Pod", service["metadata"]["namespace"], service["metadata"]["name"], spec=mocks.pod_spec(ports))
    pod["metadata"]["labels"] = service["spec"]["selector"]
    return pod


def generate_config(operator: Path) -> dict:
    """Returns the scrape configuration that the Operator generates, with the credentials of a process outside a pod."""
    flags = ["--kubelet-service=kube-system/kubelet", "--kubelet-endpointslice=true", "--web.listen-address=127.0.0.1:9092"]
    spawn("operator", operator, *flags, "--prometheus-config-reloader=localhost/unused:1")
    secret = wait_for("the Operator's configuration", lambda: get("/api/v1/namespaces/monitoring/secrets/prometheus-k8s"))

    (WORK / "token").write_text(sh("kubectl --namespace monitoring create token prometheus-k8s"))
    (WORK / "ca.crt").symlink_to(STATE / "pki/ca.crt")

    text = gzip.decompress(base64.b64decode(secret["data"]["prometheus.yaml.gz"])).decode()
    text = text.replace("/var/run/secrets/kubernetes.io/serviceaccount", str(WORK)).replace("$(SHARD)", "0")
    config = yaml.safe_load(text)

    # Another check creates PodMonitors, which the guide does not select.
    jobs = [job for job in config["scrape_configs"] if job["job_name"].startswith("serviceMonitor/")]
    for job in jobs:
        for discovery in job["kubernetes_sd_configs"]:
            discovery["kubeconfig_file"] = str(STATE / "admin.conf")

    return {"global": config["global"], "scrape_configs": jobs}


def working_monitors() -> set[str]:
    """Returns the monitors of which Prometheus scrapes a target. One monitor can have several values of `job`."""
    targets = json.loads(fetch(f"http://{REFERENCE.address}/api/v1/targets?state=active"))["data"]["activeTargets"]
    return {target["scrapePool"].rpartition("/")[0] for target in targets if target["health"] == "up"}


def compare_series() -> int:
    """Requires each side to have the lasting series of the other, and returns their number.

    The two scrape at different moments, so only one may see a series that is about to start or end.
    """
    now = time.time()

    def snapshots(server: Prometheus, selector: str) -> list[set[frozenset]]:
        results = (server.query(selector, at=now - age) for age in (130, 70, 10))
        return [{frozenset(series["metric"].items()) - {("prometheus", "monitoring/agent")} for series in result} for result in results]

    ours = snapshots(STORE, '{prometheus="monitoring/agent",job!="integrations/self"}')
    theirs = snapshots(REFERENCE, '{job!=""}')

    missing = [dict(labels) for labels in set.intersection(*theirs) - set.union(*ours)]
    surplus = [dict(labels) for labels in set.intersection(*ours) - set.union(*theirs)]
    assert not missing and not surplus, f"{len(missing)} series are missing: {missing[:5]}\n{len(surplus)} are surplus: {surplus[:5]}"
    return len(set.intersection(*theirs))
