"""Starts and stops pods as a StatefulSet of the chart's preset does."""

import signal
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

from mocks import Service
from support.process import Address, Process

PRE_STOP_SECONDS = 5
# The grace period of the preset, which includes the hook.
GRACE_SECONDS = 60
# How long the Service keeps a crashed pod, and the kubelet's backoff before it restarts the container.
CRASH_DETECTION_SECONDS = 1
CRASH_BACKOFF_SECONDS = 10
# Long enough that only one pod reloads at a time.
RELOAD_INTERVAL_SECONDS = 5


class StatefulSet(ABC):
    """Pods that keep their addresses, and the Service of the ready ones."""

    def __init__(self) -> None:
        self.service = Service()
        self.pods: dict[int, Process] = {}
        # Includes the processes that have ended.
        self.processes: list[Process] = []

    @abstractmethod
    def endpoint(self, ordinal: int) -> Address:
        """Returns the address at which a pod receives spans."""

    @abstractmethod
    def spawn(self, ordinal: int) -> Process:
        """Starts the process of a pod."""

    @abstractmethod
    def probe(self, ordinal: int) -> None:
        """Raises `OSError` unless a pod is ready."""

    @abstractmethod
    def reload_with_new_policy(self, ordinal: int) -> None:
        """Adds a sampling policy that matches no trace to a running pod."""

    @abstractmethod
    def delete_storage(self, ordinal: int) -> None:
        """Deletes the `emptyDir` of a pod that has stopped."""

    def scale(self, replicas: int) -> None:
        """Starts or stops pods in parallel."""
        current = len(self.pods)
        _in_parallel(self._start, range(current, replicas))
        _in_parallel(self._stop, range(replicas, current))

    def roll_out(self) -> None:
        """Replaces each pod as soon as the previous one is ready."""
        for ordinal in sorted(self.pods, reverse=True):
            self._stop(ordinal)
            self._start(ordinal)

    def edit_policy(self) -> None:
        """Reloads the pods one after the other, as their kubelets update a ConfigMap."""
        for ordinal in sorted(self.pods):
            self.reload_with_new_policy(ordinal)
            time.sleep(RELOAD_INTERVAL_SECONDS)

    def crash(self) -> None:
        """Kills a container, and restarts it with its storage."""
        self.pods.pop(0).send(signal.SIGKILL)
        time.sleep(CRASH_DETECTION_SECONDS)
        self.service.endpoints.remove(self.endpoint(0))

        time.sleep(CRASH_BACKOFF_SECONDS)
        self._start(0)

    def check_running(self) -> None:
        """Fails if a pod has exited by itself."""
        for process in self.pods.values():
            process.check_running()

    def _start(self, ordinal: int) -> None:
        process = self.pods[ordinal] = self.spawn(ordinal)
        self.processes.append(process)

        process.wait_until_ready(lambda: self.probe(ordinal))
        self.service.endpoints.append(self.endpoint(ordinal))

    def _stop(self, ordinal: int) -> None:
        self.service.endpoints.remove(self.endpoint(ordinal))
        time.sleep(PRE_STOP_SECONDS)

        self.pods.pop(ordinal).terminate(GRACE_SECONDS - PRE_STOP_SECONDS)
        self.delete_storage(ordinal)


def _in_parallel(action: Callable[[int], None], ordinals: Iterable[int]) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(action, ordinals))
