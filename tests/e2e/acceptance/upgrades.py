"""The chart's hooks stop a harmful upgrade, and wait until the pods run a harmless one."""

import hashlib
import subprocess

import mocks
from release import GUIDE, Release
from store import STORE

from cluster import REPOSITORY, create, fetch, get, resource, wait_for

PODS = 2
ORIGINAL = (REPOSITORY / "deploy/helm/collector/config/cluster.alloy").read_text()
MISSPELLED = ORIGINAL.replace("prometheus_io_scrape", "prometheus_io_scape")
WITH_SECOND_WRITER = ORIGINAL + '\nprometheus.remote_write "second" {\n\tendpoint {\n\t\turl = sys.env("SECOND_URL")\n\t}\n}\n'


def hooks(release: Release) -> str:
    release.install(f"controller.replicas={PODS}", "alloy.access=local")
    application = resource("v1", "Pod", release.namespace, "web", spec=mocks.pod_spec({"http": 8080}))
    application["metadata"]["annotations"] = {"prometheus.io/scrape": "true"}
    create(application)
    wait_for("the annotated pod", lambda: STORE.query(f'up{{{release.selector},job="pods"}}'))
    installed = configuration(release)

    output = upgrade(release, MISSPELLED, succeeds=False)
    assert "pods" in output and "allowLostJobs" in output, output
    assert configuration(release) == installed, "the failed upgrade changed the configuration"

    output = upgrade(release, MISSPELLED, "--set validation.allowLostJobs=true")
    assert "prometheus.scrape.pods" in output, f"the plan is not printed: {output}"
    expect_running(release, "prometheus_io_scape")
    # The job also has the annotated pods of the checks that run at the same time.
    assert " -> 0 targets, LOSES ALL TARGETS" in release.kubectl(f"logs job/{release.name}-plan")

    helm(release, f"helm rollback {release.name} 1 --namespace {release.namespace} --wait")
    expect_running(release, "prometheus_io_scrape")

    output = upgrade(release, WITH_SECOND_WRITER, "--rollback-on-failure", succeeds=False)
    assert "SECOND_URL" in output and "config.alloy:" in output, output
    assert configuration(release) == installed, "the rejected configuration was not rolled back"
    expect_running(release, "prometheus_io_scrape")

    # The old pods reject this file until they are replaced.
    upgrade(release, WITH_SECOND_WRITER, f"--set 'alloy.extraEnv[1].name=SECOND_URL,alloy.extraEnv[1].value={release.receiver}/discard'")
    expect_running(release, "SECOND_URL")
    helm(release, f"helm rollback {release.name} --namespace {release.namespace} --wait")
    expect_running(release, "prometheus_io_scrape")

    # The hook has a key that the pods do not know, so it gets no plan.
    release.kubectl("create secret generic other-key --from-literal=key=" + "0" * 32)
    output = upgrade(release, ORIGINAL, "--set alloy.clustering.keySecret.name=other-key,controller.replicas=0")
    assert "no plan: This route is open only to local clients" in output, f"the denial is not printed: {output}"
    upgrade(release, ORIGINAL)
    return "a lost job and a rejected file fail; an override, a new variable, rollbacks, a denial and a stopped cluster pass"


def upgrade(release: Release, content: str, flags: str = "", succeeds: bool = True) -> str:
    """Runs the guide's command against pods whose API is closed, and returns its output."""
    (release.directory / "config.alloy").write_text(content)
    settings = f"--set fullnameOverride={release.name},controller.replicas={PODS},alloy.access=local"
    command = release.documented(GUIDE, "--wait").strip()
    return helm(release, f"{command} {settings} --set-file alloy.configMap.content=config.alloy {flags}", succeeds)


def helm(release: Release, command: str, succeeds: bool = True) -> str:
    result = subprocess.run(["bash", "-c", f"time {command}"], cwd=release.directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    with open(release.directory / "helm.log", "a") as log:
        log.write(f"$ {command}\n{result.stdout}\n")

    assert (result.returncode == 0) == succeeds, f"{command} exited with {result.returncode}: {result.stdout}"
    return result.stdout


def configuration(release: Release) -> str:
    return str(get(f"/api/v1/namespaces/{release.namespace}/configmaps/{release.name}")["data"]["config.alloy"])


def expect_running(release: Release, text: str) -> None:
    """Without waiting, requires that every pod runs the stored configuration, and that it contains `text`."""
    content = configuration(release)
    assert text in content, f"the configuration lacks {text}"

    digest = hashlib.sha256(content.encode()).hexdigest()
    for ordinal in range(PODS):
        metrics = fetch(f"http://{release.pod(ordinal)['status']['podIP']}:12345/metrics")
        assert digest in metrics, f"pod {ordinal} runs another configuration"
