"""Runs all checks at the same time, each with its own release. `run` starts this inside the cluster's network."""

import argparse
import sys
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import autoscaling
import healthy
import keda
import kube_prometheus
import losses
import mocks
import sizing
import store
import teams
import upgrades
from release import Release

# Installations that start at once would starve each other of CPU.
STAGGER_SECONDS = 8

Check = Callable[[Release], str]


def run_check(name: str, check: Check, position: int) -> bool:
    """Prints the result of a check, and returns whether it passed."""
    time.sleep(position * STAGGER_SECONDS)
    release = Release(name)
    start = time.monotonic()

    try:
        summary = check(release)
        release.expect_no_restarts()
        print(f"ok      {name} ({time.monotonic() - start:.0f} s): {summary}")
        return True
    except Exception:
        print(f"FAILED  {name}; the logs are in {release.directory}\n{traceback.format_exc()}")
        return False
    finally:
        release.remove()


def main() -> int:
    parser = argparse.ArgumentParser(prog="run DIR COLLECTOR")
    parser.add_argument("--collector", type=Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--prometheus", type=Path, required=True, help="the binary of Prometheus 3")
    parser.add_argument("--operator", type=Path, help="the binary of the Prometheus Operator")
    parser.add_argument("--kube-prometheus", type=Path, help="a checkout of kube-prometheus")
    parser.add_argument("checks", nargs="*", help="the checks to run (default: all)")
    options = parser.parse_args()

    checks: dict[str, Check] = {
        "healthy": healthy.half_hour,
        "kube-prometheus": partial(kube_prometheus.migration, options),
        "growth": autoscaling.growth,
        "backlog": losses.growing_backlog,
        "outage": autoscaling.outage,
        "shed-targets": losses.shed_targets,
        "full-queue": losses.full_queue,
        "password": losses.revoked_password,
        "stopped": losses.stopped_cluster,
        "broken-monitor": losses.broken_monitor,
        "node-loss": autoscaling.node_loss,
        "cpu-request": autoscaling.cpu_request,
        "sizing": partial(sizing.recommended_deployment, options.collector),
        "hooks": upgrades.hooks,
    }
    names = options.checks or list(checks)

    # These collect the whole cluster.
    exclusive: dict[str, Check] = {"teams": teams.forty, "team-label": teams.by_label_from_files}
    if len(names) > 1 and set(names) & set(exclusive):
        parser.error(f"each of the checks {', '.join(exclusive)} must run alone")
    checks |= exclusive
    if unknown := set(names) - set(checks):
        parser.error(f"unknown check {min(unknown)}; the checks are {', '.join(checks)}")
    if "kube-prometheus" in names and not (options.operator and options.kube_prometheus):
        parser.error("the check kube-prometheus requires --operator and --kube-prometheus")

    store.start(options.prometheus)
    mocks.start()
    keda.start()
    kube_prometheus.create_definitions(options.kube_prometheus)

    with ThreadPoolExecutor(len(names)) as pool:
        results = list(pool.map(run_check, names, map(checks.get, names), range(len(names))))

    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
