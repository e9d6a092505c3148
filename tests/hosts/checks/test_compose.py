"""The unchanged docker-compose.yml, with the real Prometheus as its receiver."""
import json
import time
import unittest
from itertools import pairwise
from pathlib import Path
from urllib.parse import quote

import mock_images
from guest import get, sh, until, write
from mock_images import REPOSITORY

CONFIG = f"{REPOSITORY}/deploy/compose/config.alloy"
INTERVAL_SECONDS = 5
EXPORTERS = 3
UI = "localhost:12345"


def compose(arguments: str) -> str:
    return sh(f"cd {REPOSITORY}; docker compose --progress plain {arguments}")


def scrape_times(job: str = "node") -> list[list[float]]:
    """Returns the times of each exporter's scrapes that Prometheus has stored."""
    response = get("/api/v1/query?query=" + quote(f'node_load1{{job="{job}"}}[1h]'), "127.0.0.1:9090")
    return [[at for at, _ in series["values"]] for series in json.loads(response)["data"]["result"]]


def wait_for_fresh_samples(job: str = "node") -> None:
    now = time.time()
    until("every exporter has a new sample", lambda: sum(times[-1] > now for times in scrape_times(job)) == EXPORTERS)


class Compose(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        mock_images.prepare_build()
        mock_images.create_compose_services()

        cls.addClassCleanup(compose, "down --volumes --timeout 0")
        cls.addClassCleanup(compose, "logs >/share/compose.log")
        sh("docker rmi --force collector:compose")
        compose("up --wait")

    def setUp(self):
        wait_for_fresh_samples()

    def assert_every_scrape_arrived(self, start: float, end: float):
        wait_for_fresh_samples()

        for times in scrape_times():
            # A late scrape has a late timestamp, so samples are assigned to the slots of the most common phase.
            phases = [round(at % INTERVAL_SECONDS, 2) for at in times]
            origin = max(phases, key=phases.count) - 0.1
            slots = [(at - origin) // INTERVAL_SECONDS for at in times]

            steps = [b - a for (a, b), at in zip(pairwise(slots), times) if start - INTERVAL_SECONDS <= at < end - INTERVAL_SECONDS]
            self.assertEqual(set(steps), {1}, f"from {start} to {end}: {times}")

    def test_nodes_are_healthy_and_ports_are_on_loopback(self):
        containers = [json.loads(line) for line in compose("ps --format json collector prometheus ui").splitlines()]

        self.assertEqual([container["Health"] for container in containers].count("healthy"), 3)
        self.assertEqual({port["URL"] for container in containers for port in container["Publishers"]}, {"127.0.0.1"})

    def test_ui_shows_the_first_node_or_another_while_that_is_down(self):
        def shown_node() -> str:
            return next(peer["name"] for peer in json.loads(get("/api/v0/web/peers", UI)) if peer["isSelf"])

        first = sh("docker inspect --format '{{.Config.Hostname}}' repository-collector-1")
        self.assertEqual({shown_node() for _ in range(5)}, {first})
        self.assertIn("share the load", get("/", UI))

        self.addCleanup(compose, "up --wait")
        sh("docker stop repository-collector-1")
        self.assertNotEqual(shown_node(), first)

    def test_scaling_misses_no_scrape(self):
        start = time.time()

        for nodes in [5, 1, 3]:
            compose(f"up --wait --scale collector={nodes}")
            for address in [UI, compose("port collector 12345")]:
                until(f"there are {nodes} nodes", lambda: len(json.loads(get("/api/v0/web/peers", address))) == nodes)

        self.assert_every_scrape_arrived(start, time.time())

    def test_queues_survive_a_restart(self):
        start = time.time()
        compose("stop prometheus")
        time.sleep(4 * INTERVAL_SECONDS)
        end = time.time()

        compose("restart collector")
        compose("up --wait")
        self.assert_every_scrape_arrived(start, end)

    def test_editing_the_example_takes_effect_and_compiles_nothing(self):
        example = Path(CONFIG).read_text()
        self.addCleanup(write, CONFIG, example)

        write(CONFIG, example.replace('"node"', '"edited"'))
        wait_for_fresh_samples("edited")
        self.assertNotIn("Compiling", compose("build"))
