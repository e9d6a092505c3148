"""Each way to lose data raises an alert whose runbook names the cause.

As in the guides, the collectors' own metrics pass through the writer that fails.
"""

import base64
import json
import random
import time

import mocks
from cluster import MINUTE, REPOSITORY, create, resource, wait_for
from release import Release
from store import STORE

ONE_POD = "controller.replicas=1"


def expect_alert(release: Release, alert: str, cause: str, minutes: int) -> str:
    """Waits for an alert that has not fired yet. Its runbook must contain `cause`."""
    runbook = (REPOSITORY / "docs/operate/alerts.md").read_text().split(f"### {alert}\n")[1].split("\n#")[0]
    assert cause in runbook, f"the runbook of {alert} does not mention {cause!r}"
    assert alert not in release.alerts(), f"{alert} fired before the fault"

    start = time.monotonic()
    wait_for(alert, lambda: alert in release.alerts(), minutes * MINUTE)
    return f"{alert} after {(time.monotonic() - start) / MINUTE:.0f} min"


def revoked_password(release: Release) -> str:
    valid = "Basic " + base64.b64encode(b"user:secret").decode()
    release.gateway.authorization = valid
    release.install(ONE_POD, config=release.base_config('basic_auth {\nusername = "user"\npassword = "secret"\n}'))

    release.gateway.authorization = "another password"
    summary = expect_alert(release, "CollectorNotReporting", "revoked", 11)
    assert "401" in json.dumps(release.api("cluster/delivery")), "the runbook's command does not show the status"

    release.gateway.authorization = valid
    wait_for("the alert to end", lambda: not release.alerts(within="1m"))
    samples = release.value("count_over_time(alloy_build_info{}[8m] offset 1m)")
    assert samples >= 8 * 4, f"only {samples} samples of the outage arrived"
    return summary


def stopped_cluster(release: Release) -> str:
    release.install(ONE_POD)
    release.scale(0)

    return expect_alert(release, "CollectorNotReporting", "stopped", 11)


def shed_targets(release: Release) -> str:
    """The job that grows yields although each of its targets is smaller than the steady one."""
    steady = release.job("steady")
    steady.resize(targets=1, series=8000)
    release.job("shop").resize(targets=40, series=10)
    release.install(ONE_POD, "alloy.resources.limits.memory=128Mi", config=release.config_with_jobs("steady", "shop"))
    wait_for("the steady target", lambda: steady.scrapes[0])

    release.job("shop").resize(targets=40, series=2500)
    summary = expect_alert(release, "CollectorMemoryPressure", "not enough memory", 14)
    down = {target["labels"]["job"] for target in release.api("targets")["data"]["activeTargets"] if target["health"] != "up"}
    assert down == {"prometheus.scrape.shop"}, f"the jobs with shed targets are {down}"

    patch = {"spec": {"containers": [{"name": "collector", "resources": {"limits": {"memory": "512Mi"}}}]}}
    release.kubectl(f"patch pod {release.name}-0 --subresource resize --patch '{json.dumps(patch)}'")
    wait_for("the targets to return", lambda: release.value("collector_memory_yielding_targets{}") == 0)
    return f"{summary}; only the job that grew yielded, until the pod was resized"


def broken_monitor(release: Release) -> str:
    """Uses PodMonitors, because the release of the Operator guide selects all ServiceMonitors."""
    component = '\nprometheus.operator.podmonitors "all" { forward_to = [prometheus.remote_write.default.receiver] }'
    release.install(ONE_POD, config=release.base_config() + component)

    def monitor(namespace: str, **endpoint: object) -> dict:
        spec = {
            "selector": {},
            "namespaceSelector": {"matchNames": [release.namespace]},
            "podMetricsEndpoints": [{"port": "web", "interval": "15s", **endpoint}],
        }
        return resource("monitoring.coreos.com/v1", "PodMonitor", namespace, "web", spec=spec)

    def scraped_jobs() -> set[str]:
        return {series["metric"]["job"] for series in STORE.query(f"requests_total{{{release.selector}}}[1m]")}

    create(
        resource("v1", "Pod", release.namespace, "web", spec=mocks.pod_spec({"web": 8080})),
        resource("v1", "Secret", release.namespace, "token", stringData={"token": "secret"}),
        monitor(release.namespace, authorization={"credentials": {"name": "token", "key": "token"}}),
        monitor("default"),
    )
    wait_for("the targets of both monitors", lambda: len(scraped_jobs()) == 2)

    release.kubectl("delete secret token")
    release.roll_out()
    summary = expect_alert(release, "CollectorMonitorBroken", "lost its Secret", 8)
    assert scraped_jobs() == {"default/web"}, f"the scraped jobs are {scraped_jobs()}"
    return summary


def growing_backlog(release: Release) -> str:
    release.install(ONE_POD, config=release.base_config())
    before = release.gateway.accepted_bytes
    time.sleep(MINUTE)

    # The large requests of a backlog compress better, so this is about half of what the collector needs.
    release.gateway.bytes_per_second = (release.gateway.accepted_bytes - before) / MINUTE / 3
    summary = expect_alert(release, "CollectorDeliveryBehind", "backlog grows", 29)
    return f"{summary}; all alerts: {', '.join(sorted(release.alerts()))}"


def full_queue(release: Release) -> str:
    # Random values do not compress, and fill the smallest queue in about three minutes.
    values = random.Random(0)
    pages = ["".join(f'noise{{index="{index}"}} {values.random()}\n' for index in range(8000)).encode() for _ in range(2)]
    release.job("noise").targets = [pages]

    config = release.base_config("disk_queue { max_bytes = 1048576 }") + release.scrape_config("noise", "10s", "default")
    release.install(ONE_POD, config=config)

    release.gateway.is_down = True
    during = expect_alert(release, "CollectorNotReporting", "unreachable", 11)

    release.gateway.is_down = False
    return f"{during}; on recovery, {expect_alert(release, 'CollectorDataDropped', 'disk queue reached its limit', 4)}"
