"""What `collector loadtest size` recommends from a tenth of a fleet carries the whole fleet."""

import json
import re
import time
from pathlib import Path

from cluster import HOST, MINUTE, REPOSITORY, fetch, sh, spawn, wait_for
from release import Release

# Nearly the most for which the smallest deployment is recommended.
FLEET = ["--config", str(REPOSITORY / "deploy/helm/collector/config/cluster.alloy"), "--pods", "4400"]
# The second scrape of a target builds its caches.
SETTLING_SECONDS = 2 * MINUTE + 10
SHEDDING_METRICS = ("collector_memory_pressure_level", "collector_memory_yielding_targets", "collector_scrape_slots_skipped_total")
# New pods have not been scraped yet.
MIN_SCRAPED_SHARE = 0.98


def metric(page: str, name: str) -> float:
    values = re.findall(rf"^{name}\b.* (\S+)$", page, re.M)
    assert values, f"no metric {name}"
    return sum(map(float, values))


def observe(release: Release, pods: int, targets: float) -> float:
    """Checks that the first pods scrape all targets without shedding. Returns the highest usage in MiB."""
    urls = [f"http://{release.pod(ordinal)['status']['podIP']}:12345" for ordinal in range(pods)]
    peak = 0

    for _ in range(SETTLING_SECONDS // 5):
        time.sleep(5)
        for url in urls:
            page = fetch(f"{url}/metrics")
            peak = max(peak, metric(page, "collector_memory_used_bytes"))
            for name in SHEDDING_METRICS:
                assert metric(page, name) == 0, f"{url}: {name} is {metric(page, name)}"

    lists = [json.loads(fetch(f"{url}/api/v1/targets?brief=true"))["data"]["activeTargets"] for url in urls]
    healthy = sum(target["health"] == "up" for listed in lists for target in listed)
    assert healthy >= MIN_SCRAPED_SHARE * targets, f"{pods} pods scrape {healthy} of {targets} targets"
    return peak / 2**20


def recommended_deployment(collector: Path, release: Release) -> str:
    sizing = f"{collector} loadtest size {' '.join(FLEET)} --sample 10% --helm-values sizing.yaml --output json"
    report = json.loads(sh(sizing, release.directory))
    plan = report["deploy"]

    config = release.directory / "test.alloy"
    fleet = spawn("fleet", collector, "loadtest", "fleet", *FLEET, "--listen", f"{HOST}:9802", "--out", config)
    wait_for("the configuration of the fleet", config.exists)

    release.install_chart(f"--values sizing.yaml --set-file alloy.configMap.content={config}")
    release.wait_for_pods(plan["replicas"])
    usual = observe(release, plan["replicas"], report["targets"])

    with release.frozen_pod(plan["replicas"] - 1):
        busiest = observe(release, plan["replicas"] - 1, report["targets"])
    fleet.terminate()

    return (
        f"{plan['replicas']} pods of {plan['memory_mib']}Mi scrape {report['scraped_series']:.0f} series; they use up to {usual:.0f} MiB, "
        f"and {busiest:.0f} after losing one (predicted {plan['busiest']['memory_bytes'] / 2**20:.0f})"
    )
