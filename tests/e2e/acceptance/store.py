"""The Prometheus that receives the data of all releases, and evaluates the shipped rules."""

import json
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlencode

import yaml

from cluster import REPOSITORY, WORK, fetch, spawn, wait_for

MIXIN = REPOSITORY / "deploy/mixin"


@dataclass
class Prometheus:
    name: str
    address: str

    def start(self, binary: Path, config: dict) -> subprocess.Popen:
        file = WORK / f"{self.name}.yaml"
        file.write_text(yaml.safe_dump(config))

        flags = [f"--config.file={file}", f"--storage.tsdb.path={WORK / self.name}", f"--web.listen-address={self.address}"]
        process = spawn(self.name, binary, *flags, "--web.enable-remote-write-receiver")
        wait_for(self.name, lambda: process.poll() or fetch(f"http://{self.address}/-/ready"))
        assert process.poll() is None, f"Prometheus exited; see {WORK / self.name}.log"
        return process

    def query(self, expression: str, at: float | None = None) -> list[dict]:
        return self.request("query", query=expression, time=at or time.time())

    def request(self, route: str, **parameters: object) -> list[dict]:
        return json.loads(fetch(f"http://{self.address}/api/v1/{route}?{urlencode(parameters)}"))["data"]["result"]


STORE = Prometheus("store", "127.0.0.1:9090")


def start(binary: Path) -> None:
    rule_files = [str(MIXIN / "alerts.yaml"), str(MIXIN / "rules.yaml")]
    STORE.start(binary, {"global": {"evaluation_interval": "30s"}, "rule_files": rule_files})
