"""The platform guide's release serves forty teams, of which one misbehaves during a rollout."""

import json
import time
from collections import Counter
from itertools import pairwise

import tenants
import workloads
from release import Release, code_block
from store import MIXIN, STORE
from tenants import DEFAULT_TENANT, TENANTS

from cluster import MINUTE, STATE, create, get, resource, sh, wait_for

GUIDE = "docs/get-started/kubernetes-platform.md"
MAX_LINES_OF_VALUES = 35
TEAMS = [f"team-{index:02}" for index in range(40)]
OFFENDER, VICTIM = TEAMS[:2]
INTERVAL = 15
SERIES_BUDGET = 2000
# Budgets that a small machine can exceed. There is no metrics server for the autoscaler.
SETTINGS = (
    f"--set controller.replicas=3,collect.scrapeInterval={INTERVAL}s,collect.teams.budgets.series={SERIES_BUDGET}"
    " --set collect.teams.budgets.logBytesPerSecond=5000,collect.teams.budgets.spansPerSecond=5"
)
UPGRADE = "helm upgrade collector deploy/helm/collector --namespace monitoring --reuse-values --wait --timeout 10m"


def forty(release: Release) -> str:
    create(*(resource("v1", "Namespace", None, name) for name in TEAMS))
    create(*(each for index, name in enumerate(TEAMS) for each in workloads.team(name, index)), *workloads.exporters(TEAMS))
    wait_for("the teams' pods", lambda: len(running_pods("app=web")) == len(TEAMS))
    install(release, SETTINGS)
    wait_for("all signals of all teams", lambda: not missing_data())

    start = time.time()
    TENANTS[OFFENDER].is_throttled = True
    create(*workloads.misbehavior(OFFENDER, VICTIM))
    wait_for("the exhausted budgets", lambda: set(dropping_teams().values()) == {OFFENDER} and len(dropping_teams()) == 3)

    old_pods = running_pods("app.kubernetes.io/instance=collector")
    sh(f"kubectl --namespace {OFFENDER} rollout restart deployment web")
    sh(f"{UPGRADE} --set controller.podLabels.revision=second", release.directory)
    assert not old_pods & running_pods("app.kubernetes.io/instance=collector"), "the rollout kept a pod"
    time.sleep(2 * INTERVAL)

    TENANTS[OFFENDER].is_throttled = False
    end = time.time()
    time.sleep(MINUTE)

    problems = [problem for name in TEAMS[1:] for problem in losses(name, start, end)]
    problems += misrouted() + offender_problems(start) + empty_panels() + denied_requests()
    assert not problems, "\n".join(problems[:40])

    samples = sum(len(times) for name in TEAMS[1:] for _, times in TENANTS[name].select(owner=name))
    lines = sum(len(line_numbers(name)) for name in TEAMS[1:])
    spans = sum(len(TENANTS[name].spans) for name in TEAMS[1:])
    throttled = TENANTS[OFFENDER].throttled_requests
    return f"39 teams lost none of {samples} samples, {lines} lines and {spans} spans; {throttled} requests throttled in {end - start:.0f} s"


def by_label_from_files(release: Release) -> str:
    """Teams are a label of namespaces, and a DaemonSet reads their log files exactly once through its replacement."""
    owners = {"shop-eu": "shop", "shop-us": "shop", "tools": "platform", "trial": DEFAULT_TENANT}
    create(*(resource("v1", "Namespace", None, name) for name in owners))
    sh("kubectl label namespace shop-eu shop-us example.com/team=shop")
    sh("kubectl label namespace tools example.com/team=platform")
    create(*(each for index, name in enumerate(owners) for each in workloads.team(name, index)))
    install(release, f"--set controller.type=daemonset,collect.teams.label=example.com/team,collect.scrapeInterval={INTERVAL}s")

    def has_all_signals(namespace: str, tenant: str) -> bool:
        has_spans = any(name == namespace for _, name, _ in TENANTS[tenant].spans)
        return has_spans and bool(TENANTS[tenant].select(owner=namespace) and line_numbers(namespace, tenant))

    wait_for("all signals", lambda: all(has_all_signals(*owner) for owner in owners.items()))
    sh(f"{UPGRADE} --set controller.podLabels.revision=second", release.directory)
    time.sleep(INTERVAL)

    for namespace, tenant in owners.items():
        numbers = sorted(line_numbers(namespace, tenant))
        assert numbers == list(range(1, len(numbers) + 1)), f"the lines of {namespace}: {numbers}"
    assert set(TENANTS) == {"shop", "platform", DEFAULT_TENANT}, f"the tenants are {set(TENANTS)}"
    assert STORE.query('collector_team_namespace_info{team_namespace="trial",team=""}'), "the namespace without a team is not reported"
    assert not denied_requests(), denied_requests()
    return f"{len(numbers)} lines of each pod arrived once"


def install(release: Release, flags: str) -> None:
    """Runs the commands of the guide with its values."""
    values = code_block(GUIDE, "# values.yaml")
    assert len(values.splitlines()) <= MAX_LINES_OF_VALUES, "the values are too long"
    for server in ("mimir.example", "loki.example", "tempo.example:4318"):
        values = values.replace(f"https://{server}", tenants.URL)
    (release.directory / "values.yaml").write_text(values)

    tenants.start()
    flags += f" --set service.clusterIP={workloads.COLLECTOR_ADDRESS}"
    release.name, release.namespace = "collector", "monitoring"
    sh(f'PASSWORD="{tenants.PASSWORD}"\n{code_block(GUIDE, "helm install").strip()} {flags}', release.directory)


def running_pods(selector: str) -> set[str]:
    pods = get(f"/api/v1/pods?labelSelector={selector}&fieldSelector=status.phase=Running")["items"]
    return {pod["metadata"]["uid"] for pod in pods}


def missing_data() -> list[str]:
    """Lists what a tenant should have, but has not received."""
    team_series = [
        {"__name__": "requests_total"},
        {"__name__": "target_info"},
        {"__name__": "traces_span_metrics_calls_total"},
        {"__name__": "kube_pod_info", "job": "integrations/kubernetes/kube-state-metrics"},
        {"__name__": "container_memory_working_set_bytes", "job": "integrations/kubernetes/cadvisor"},
    ]
    default_series = [
        {"__name__": "kubelet_running_pods", "job": "integrations/kubernetes/kubelet", "node": "node1"},
        {"__name__": "node_memory_working_set_bytes", "job": "integrations/kubernetes/resources"},
        {"__name__": "node_load1", "job": "integrations/node_exporter"},
        {"__name__": "kube_node_info"},
        {"__name__": "alloy_build_info"},
    ]
    expected = [(name, labels) for name in TEAMS for labels in team_series] + [(DEFAULT_TENANT, labels) for labels in default_series]
    missing = [f"{name}: {labels}" for name, labels in expected if not TENANTS[name].select(cluster="production", **labels)]

    for name in TEAMS:
        jobs = {labels["job"] for labels, _ in TENANTS[name].lines}
        missing += [f"{name}: {job}" for job in {f"{name}/application", "integrations/kubernetes/eventhandler"} - jobs]
        missing += [] if TENANTS[name].spans else [f"{name}: spans"]

    (STATE.parent / "acceptance/missing.log").write_text("\n".join(missing))
    return missing


def dropping_teams() -> dict[str, str]:
    """Returns a team that exceeds a budget, by the unit of that budget."""
    counters = '{__name__=~"collector_(prometheus_limit_dropped_samples|rate_limit_dropped)_total"}'
    results = STORE.query(f"max by (value, unit) ({counters}) > 0")
    return {series["metric"].get("unit", "series"): series["metric"]["value"] for series in results}


def line_numbers(namespace: str, tenant: str | None = None) -> list[int]:
    return [int(line.split()[2]) for _, line in TENANTS[tenant or namespace].lines if line.startswith(f"line {namespace} ")]


def losses(name: str, start: float, end: float) -> list[str]:
    """Requires a sample in every interval, in order, and every numbered line and span."""
    tenant = TENANTS[name]
    problems = []

    scraped = tenant.select(__name__="requests_total") + tenant.select(__name__="kube_pod_info")
    if len(scraped) != workloads.SERIES_PER_POD + 1:
        problems.append(f"{name} has {len(scraped)} series")
    for labels, times in scraped:
        steps = [round(later - earlier, 1) for earlier, later in pairwise(times) if later > start]
        if times[-1] < end or not all(INTERVAL / 2 < step < INTERVAL * 1.5 for step in steps):
            problems.append(f"{name}: {labels['__name__']} has the steps {steps}, and ends {times[-1] - end:.0f} s after the fault")
            break

    # A sender repeats a span whose response it did not get.
    numbered = {"lines": sorted(line_numbers(name)), "spans": sorted({number for _, _, number in tenant.spans})}
    for signal, numbers in numbered.items():
        if numbers != list(range(1, len(numbers) + 1)) or len(numbers) < (end - start) / 15:
            problems.append(f"{name} has the {signal} {numbers}")
    return problems


def misrouted() -> list[str]:
    """Compares each item's tenant with its namespace, and with the owner that its sender gave it."""
    wrong: Counter[str] = Counter()

    for name, tenant in list(TENANTS.items()):
        for labels, _ in tenant.select():
            owners = {labels.get("namespace", DEFAULT_TENANT), labels.get("owner", name), labels.get("span_name", name)}
            if labels["job"] != "integrations/self" and owners != {name} or "__tenant_id__" in labels:
                wrong[f"{name} has {labels['__name__']} of {owners}, job {labels['job']}"] += 1
        for labels, line in tenant.lines:
            owner = line.split()[1] if line.startswith(("line ", "flood ")) else name
            if {labels.get("namespace") or DEFAULT_TENANT, owner} != {name}:
                wrong[f"{name} has lines of {labels}"] += 1
        for attributes, owner, _ in tenant.spans:
            if {attributes.get("k8s.namespace.name"), owner} != {name}:
                wrong[f"{name} has spans of {owner}"] += 1

    return [f"{problem} ({count} times)" for problem, count in wrong.items()]


def offender_problems(start: float) -> list[str]:
    """The offender is held to its budgets and its namespace, keeps its healthy service, and is told the causes."""
    tenant = TENANTS[OFFENDER]
    exploded = tenant.select(__name__="exploded")
    steps = [later - earlier for _, times in exploded for earlier, later in pairwise(times)]
    [new_pod] = [pod["metadata"]["name"] for pod in get(f"/api/v1/namespaces/{OFFENDER}/pods?labelSelector=app=web")["items"]]
    events = get(f"/api/v1/namespaces/{OFFENDER}/events?fieldSelector=involvedObject.kind=PodMonitor")["items"]
    reported = Counter((event["involvedObject"]["name"], event["reason"]) for event in events)
    alerts = STORE.query(f'count by (alertname) (ALERTS{{namespace="{OFFENDER}"}})')

    expectations = {
        f"{len(exploded)} exploded series are within the budget": 0 < len(exploded) <= SERIES_BUDGET,
        "the minimum interval applies": min(steps, default=0) > 5,
        "the replaced pod has its series": len(tenant.select(__name__="requests_total", pod=new_pod, job="web")) == workloads.SERIES_PER_POD,
        "the throttled samples arrived": any(start < each < start + 2 * INTERVAL for _, times in tenant.select(job="web") for each in times),
        "the ScrapeConfig belongs to its namespace": all("namespace" in labels for labels, _ in tenant.select(owner=OFFENDER)),
        "no other team drops data": not STORE.query(f'max by (value) ({{__name__=~"collector_.*limit_dropped_(samples_)?total",value!~"{OFFENDER}|"}}) > 0'),
        f"the Events {reported} name each problem once": reported["invalid", "InvalidConfiguration"] == reported["empty", "NoTargets"] == 1,
        f"the alerts {alerts} have the namespace": len(alerts) == 2,
    }
    return [f"not true: {expectation}" for expectation, holds in expectations.items() if not holds]


def empty_panels() -> list[str]:
    variables = {"$cluster": "production", "$job": ".*", "$team": OFFENDER, "$__rate_interval": "2m"}
    empty = []

    for panel in json.loads((MIXIN / "dashboards/collector-teams.json").read_text())["panels"]:
        for target in panel.get("targets", []):
            expression = target["expr"]
            for name, value in variables.items():
                expression = expression.replace(name, value)
            # Every namespace is a team here.
            if not STORE.query(expression) and panel["title"] != "Namespaces without a team":
                empty.append(f"the panel {panel['title']!r} is empty")

    return empty


def denied_requests() -> list[str]:
    entries = map(json.loads, (STATE / "log/audit.log").read_text().splitlines())
    denied = (entry for entry in entries if entry.get("responseStatus", {}).get("code") == 403)
    return sorted({f"denied: {entry['verb']} {entry['requestURI'].split('?')[0]}" for entry in denied})
