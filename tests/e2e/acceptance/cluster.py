"""Access to the Kubernetes cluster of cluster.sh, from inside its network."""

import json
import os
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

REPOSITORY = Path(__file__).resolve().parents[3]
STATE = Path(os.environ["KUBECONFIG"]).parent
WORK = STATE.parent / "acceptance"
# The address at which pods reach this process.
HOST = "10.200.0.1"
POLL_SECONDS = 5
MINUTE = 60

ADMIN = ssl.create_default_context(cafile=STATE / "pki/ca.crt")
ADMIN.load_cert_chain(STATE / "pki/admin.crt", STATE / "pki/admin.key")


def fetch(url: str) -> str:
    with urllib.request.urlopen(url, context=ADMIN, timeout=30) as response:
        return response.read().decode()


def get(path: str) -> dict:
    """Reads from the API server. Starting kubectl for every poll would use much of a small machine's CPU."""
    return json.loads(fetch(f"https://{HOST}:6443{path}"))


def sh(commands: str, directory: Path = REPOSITORY, stdin: str = "") -> str:
    """Runs Bash commands, and returns their output."""
    arguments = ["bash", "-euo", "pipefail", "-c", commands]
    result = subprocess.run(arguments, cwd=directory, input=stdin, capture_output=True, text=True)

    assert result.returncode == 0, f"{commands}: {result.stderr}"
    return result.stdout


def spawn(name: str, *arguments: str | Path) -> subprocess.Popen:
    """Starts a server, which ends with the cluster at the latest."""
    with open(WORK / f"{name}.log", "w") as log:
        return subprocess.Popen(arguments, stdout=log, stderr=log)


def resource(api_version: str, kind: str, namespace: str | None, name: str, **fields: Any) -> dict:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def create(*resources: dict) -> None:
    sh("kubectl create --validate=false --filename -", stdin="\n".join(map(json.dumps, resources)))


def wait_for(what: str, condition: Callable[[], Any], seconds: float = 5 * MINUTE) -> Any:
    """Returns the first true result of `condition`. A server that is unreachable counts as false."""
    deadline = time.monotonic() + seconds

    while True:
        try:
            if result := condition():
                return result
        except OSError as error:
            result = error

        assert time.monotonic() < deadline, f"timed out after {seconds} s waiting for {what}: {result}"
        time.sleep(POLL_SECONDS)
