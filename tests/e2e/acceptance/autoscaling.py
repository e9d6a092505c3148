"""The autoscaler follows work and nothing else. Small pods and long labels make memory the real limit."""

import gzip
import time

import keda
from cluster import MINUTE, REPOSITORY, sh
from release import Release

HORIZONTAL = "controller.autoscaling.horizontal"
SMALL_POD = "alloy.resources.limits.memory=128Mi"
SIGNAL = (SMALL_POD, f"{HORIZONTAL}.signal.enabled=true", f"{HORIZONTAL}.minReplicas=1")
TARGETS = 90
TOTAL_LOAD = "sum(last_over_time(collector_scale_load_ratio{}[40s]))"
# Long enough for every target to be scraped, and for the resulting load to reach the store.
SETTLING_SECONDS = 90


def install_with_load(release: Release, load: float, *settings: str) -> int:
    """Installs a release, and sizes its targets for a total load. Returns the series per target."""
    series = int(400 * load)
    release.job("wide").resize(TARGETS, series)
    release.install(*settings, config=release.config_with_jobs("wide"))

    # The load is not quite proportional to the series.
    for _ in range(2):
        time.sleep(SETTLING_SECONDS)
        series = int(series * load / release.value(TOTAL_LOAD))
        release.job("wide").resize(TARGETS, series)
    return series


def expect_no_shedding(release: Release) -> None:
    yielding = release.value("max(max_over_time(collector_memory_yielding_targets{}[1h]))")
    assert yielding == 0, f"a pod shed {yielding:.0f} targets"


def growth(release: Release) -> str:
    """The series grow by 10% in five minutes, until they exceed the capacity of the first pod."""
    series = install_with_load(release, 0.72, *SIGNAL)
    keda.create_autoscaler(release)

    sizes = []
    for minute in range(26):
        release.job("wide").resize(TARGETS, int(series * 1.1 ** (minute / 5)))
        sizes.append(release.replicas())
        time.sleep(MINUTE)

    expect_no_shedding(release)
    load = release.value(TOTAL_LOAD)
    assert load > 1 and sizes[0] == 1 and sizes == sorted(sizes), f"load {load:.2f}; pods per minute: {sizes}"

    # A pod may hold more than its capacity, so the lack of shedding alone would not prove that pods came in time.
    peak = release.value("max(max_over_time(collector_scale_load_ratio{}[1h]))")
    assert peak < 1, f"a pod had a load of {peak:.2f}"
    return f"the load grew to {load:.2f}, and the pods from 1 to {sizes[-1]}; no pod exceeded {peak:.2f} or shed a target"


def outage(release: Release) -> str:
    """Uses a target other than the default, and an autoscaler that removes pods without delay."""
    settings = (f"{HORIZONTAL}.signal.target=0.45", f"{HORIZONTAL}.scaleDown.stabilizationWindowSeconds=0")
    install_with_load(release, 0.8, *SIGNAL, *settings)
    generation = release.stateful_set()["metadata"]["generation"]

    # Every change of the replicas increments the generation, and so does the rollout.
    def expect_changes(count: int, phase: str) -> None:
        changes = release.stateful_set()["metadata"]["generation"] - generation
        assert changes == count, f"scaled {phase}, now to {release.replicas()} pods: {release.api('cluster/scale')}"

    keda.create_autoscaler(release)
    release.wait_for_pods(2)
    time.sleep(SETTLING_SECONDS)
    expect_changes(1, "again when targets moved")

    moves = release.value("sum(prometheus_scrape_targets_moved_total{})")
    assert moves < TARGETS * 2 / 3, f"{moves:.0f} moves gave the new pod half of {TARGETS} targets"

    release.gateway.is_down = True
    time.sleep(6 * MINUTE)
    expect_changes(1, "in the outage")

    release.roll_out()
    time.sleep(2 * MINUTE)
    expect_changes(2, "in the rollout")

    release.job("wide").resize(TARGETS, 1)
    time.sleep(3 * MINUTE)
    expect_changes(2, "when the work ended in the outage")

    release.gateway.is_down = False
    release.wait_for_pods(1)
    assert "CollectorMemberLost" not in release.alerts(), "a pod crashed while it handed over"
    return "2 pods through the outage, a rollout and the end of the work; 1 after the recovery"


def node_loss(release: Release) -> str:
    """Freezes one of three pods at nearly the highest load for which three are recommended."""
    install_with_load(release, 1.75, SMALL_POD, "controller.replicas=3")
    time.sleep(SETTLING_SECONDS)
    load = release.value(TOTAL_LOAD)
    recommendation = release.api("cluster/scale")
    assert recommendation["desired_replicas"] == 3, recommendation

    with release.frozen_pod(2):
        time.sleep(2 * MINUTE)
        scrapes = release.job("wide").scrapes
        scrapes.clear()
        time.sleep(SETTLING_SECONDS)

        expect_no_shedding(release)
        assert len(scrapes) == TARGETS, f"only {len(scrapes)} targets are scraped"
        assert "CollectorMemberLost" in release.alerts(), release.alerts()
    return f"two of three pods carry a load of {load:.2f}; no target was shed"


def recorded_pages(program: str) -> list[bytes]:
    text = sh(f"zstdcat {program}.txt.zst", REPOSITORY / "crates/tools/loadtest/pages")
    return [gzip.compress(page.encode()) for page in text.split("# EOF\n")[:2]]


def cpu_request(release: Release) -> str:
    """Extrapolates the load at which the pages of the Kubernetes benchmark make the preset add a pod."""
    pages_per_node = {"application": 40, "cadvisor": 8, "kube-state-metrics": 4, "kubelet": 1, "node-exporter": 1}
    for program, count in pages_per_node.items():
        release.job("nodes").targets += [recorded_pages(program)] * count * 20

    release.install(f"{HORIZONTAL}.minReplicas=1", config=release.config_with_jobs("nodes", interval="10s"))
    time.sleep(2 * MINUTE)
    load = release.value(TOTAL_LOAD)
    millicores = 1000 * release.value("rate(alloy_resources_process_cpu_seconds_total{}[90s])")

    request = int(release.pod(0)["spec"]["containers"][0]["resources"]["requests"]["cpu"].removesuffix("m"))
    percent = int(release.kubectl(f"get hpa {release.name} --output 'jsonpath={{.spec..averageUtilization}}'"))
    # The autoscaler ignores deviations of up to 10%.
    load_at_scale_out = load * request * percent / 100 * 1.1 / millicores

    summary = f"{millicores:.0f}m at a load of {load:.2f}, so a request of {request}m adds a pod at {load_at_scale_out:.2f}"
    assert load > 0.2 and load_at_scale_out * 1.1 < 1, summary
    return summary
