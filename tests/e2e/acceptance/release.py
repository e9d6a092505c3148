"""The Helm release of one check, installed with the commands and values of the guides."""

import contextlib
import json
import re

import yaml

import mocks
from cluster import REPOSITORY, STATE, WORK, fetch, get, sh, wait_for
from store import STORE

GUIDE = "docs/get-started/kubernetes.md"


def code_block(page: str, marker: str) -> str:
    """Returns the only code block of a page that contains `marker`."""
    blocks = re.findall(r"^```\w+\n(.*?)^```", (REPOSITORY / page).read_text(), re.S | re.M)
    [block] = [block for block in blocks if marker in block]
    return block


class Release:
    """By default, the name of the check is also that of the release, its namespace and its `cluster` label."""

    def __init__(self, check: str):
        self.name = check
        self.namespace = check
        self.selector = f'cluster="{check}"'
        self.gateway = mocks.GATEWAYS[check]
        self.receiver = f"{mocks.URL}/{check}"

        self.directory = WORK / check
        self.directory.mkdir()
        (self.directory / "deploy").symlink_to(REPOSITORY / "deploy")

    def documented(self, page: str, marker: str) -> str:
        """Returns a code block with the names and the receiver of this release."""
        return (
            code_block(page, marker)
            .replace("https://mimir.example", self.receiver)
            .replace("--namespace monitoring", f"--namespace {self.namespace}")
            .replace("collector deploy/", f"{self.name} deploy/")
            .replace("cluster: production", f"cluster: {self.name}")
        )

    def install(self, *settings: str, config: str | None = None) -> None:
        """Follows the installation guide. `settings` are further values, as for `--set`."""
        self.install_chart(" ".join(f"--set '{setting}'" for setting in settings), config)
        wait_for("the collectors' own metrics", lambda: STORE.query(f"alloy_build_info{{{self.selector}}}"))

    def install_chart(self, flags: str, config: str | None = None) -> None:
        values = yaml.safe_load(self.documented(GUIDE, "# values.yaml"))
        # The checks query the API of each pod from outside.
        values["alloy"]["access"] = "open"
        if config:
            values["alloy"]["configMap"] = {"content": config}
        (self.directory / "values.yaml").write_text(yaml.safe_dump(values))

        command = self.documented(GUIDE, "helm install").strip()
        sh(f"{command} --set fullnameOverride={self.name} {flags}", self.directory)

    def base_config(self, endpoint_settings: str = "") -> str:
        """Returns the documented self-scrape, and a writer to the store."""
        return f"""{code_block("deploy/mixin/README.md", "prometheus.exporter.self")}
            prometheus.remote_write "default" {{
                external_labels = {{cluster = "{self.name}"}}
                endpoint {{
                    url = sys.env("REMOTE_WRITE_URL")
                    {endpoint_settings}
                }}
            }}"""

    def job(self, name: str) -> mocks.Job:
        return mocks.JOBS[f"{self.name}-{name}"]

    def scrape_config(self, job: str, interval: str, writer: str) -> str:
        return f"""
            discovery.http "{job}" {{
                url = "{mocks.URL}/targets/{self.name}-{job}"
            }}
            prometheus.scrape "{job}" {{
                targets         = discovery.http.{job}.targets
                scrape_interval = "{interval}"
                forward_to      = [prometheus.remote_write.{writer}.receiver]
                clustering {{ enabled = true }}
            }}"""

    def config_with_jobs(self, *jobs: str, interval: str = "60s") -> str:
        """Returns a configuration with mock jobs. The gateway discards their samples, to spare the store."""
        scrapes = "".join(self.scrape_config(job, interval, "bulk") for job in jobs)
        return f"""{self.base_config()}{scrapes}
            prometheus.remote_write "bulk" {{
                endpoint {{ url = "{self.receiver}/discard" }}
            }}"""

    def kubectl(self, arguments: str) -> str:
        return sh(f"kubectl --namespace {self.namespace} {arguments}", self.directory)

    def stateful_set(self) -> dict:
        return get(f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{self.name}")

    def replicas(self) -> int:
        return self.stateful_set()["spec"]["replicas"]

    def wait_for_pods(self, count: int) -> None:
        def is_complete() -> bool:
            workload = self.stateful_set()
            status = workload["status"]
            counts = {status.get(key, 0) for key in ("replicas", "readyReplicas", "updatedReplicas")}
            return status.get("observedGeneration") == workload["metadata"]["generation"] and counts == {count}

        wait_for(f"{count} ready pods", is_complete)

    def scale(self, count: int) -> None:
        self.kubectl(f"scale statefulset {self.name} --replicas {count}")
        self.wait_for_pods(count)

    def roll_out(self) -> None:
        self.expect_no_restarts()
        self.kubectl(f"rollout restart statefulset {self.name}")
        self.wait_for_pods(self.replicas())

    def pod(self, ordinal: int) -> dict:
        return get(f"/api/v1/namespaces/{self.namespace}/pods/{self.name}-{ordinal}")

    @contextlib.contextmanager
    def frozen_pod(self, ordinal: int):
        """Pauses a pod, which Kubernetes then does not replace, as when its machine is lost."""
        pod = self.pod(ordinal)
        container = pod["status"]["containerStatuses"][0]["containerID"].split("//")[1]
        node = (STATE / pod["spec"]["nodeName"] / "pid").read_text().strip()
        tasks = f"nsenter --target {node} --mount ctr --namespace k8s.io tasks"

        sh(f"{tasks} pause {container}")
        try:
            yield
        finally:
            sh(f"{tasks} resume {container}")

    def api(self, route: str) -> dict:
        """Requests a route of the first pod."""
        return json.loads(fetch(f"http://{self.pod(0)['status']['podIP']}:12345/api/v1/{route}"))

    def value(self, expression: str) -> float:
        """Evaluates an expression with one result. `{}` selects the series of this release."""
        [series] = STORE.query(expression.replace("{}", f"{{{self.selector}}}"))
        return float(series["value"][1])

    def alerts(self, within: str = "1h") -> set[str]:
        """Returns the alerts that have fired."""
        fired = STORE.query(f'last_over_time(ALERTS{{{self.selector},alertstate="firing"}}[{within}])')
        return {series["metric"]["alertname"] for series in fired}

    def expect_no_alerts(self) -> None:
        """Also rejects a pending alert, whose delay may be longer than the check."""
        pending = {series["metric"]["alertname"] for series in STORE.query(f"ALERTS{{{self.selector}}}")}
        assert not self.alerts() and not pending, f"fired: {self.alerts()}; pending: {pending}"

    def expect_no_restarts(self) -> None:
        for pod in get(f"/api/v1/namespaces/{self.namespace}/pods")["items"]:
            for container in pod["status"].get("containerStatuses", []):
                assert container["restartCount"] == 0, f"{pod['metadata']['name']} restarted: {container['lastState']}"

    def remove(self) -> None:
        """Saves the logs, and frees the CPU for the other checks."""
        self.kubectl(f"logs --selector app.kubernetes.io/instance={self.name} --prefix --tail=-1 >pods.log || true")
        self.kubectl("get events >events.log || true")
        self.kubectl("delete horizontalpodautoscalers,statefulsets --all --wait=false || true")
