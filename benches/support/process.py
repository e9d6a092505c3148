"""Starts programs on loopback addresses, and reads their resource usage on Linux."""

import argparse
import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

START_TIMEOUT_SECONDS = 120
PROFILE_SECONDS = 10


class Address(NamedTuple):
    """An IP address and a TCP port."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


def free_address(host: str = "127.0.0.2") -> Address:
    """Returns an unused address. Outgoing connections use 127.0.0.1, so they cannot take it."""
    with socket.create_server((host, 0)) as listener:
        return Address(host, listener.getsockname()[1])


def executable(name: str) -> Path:
    """Resolves an argument that is a file, or a program in `PATH`. Processes run in other directories."""
    path = shutil.which(os.path.abspath(name)) or shutil.which(name)
    if not path:
        raise argparse.ArgumentTypeError(f"{name} is not an executable file")
    return Path(path).resolve()


def raise_file_limit() -> None:
    """Lets this process and its children open as many files as the hard limit allows."""
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))


def memory_mib(pid: int, field: str) -> float:
    """Returns a field of a process's status, which is 0 after the exit."""
    found = re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) / 1024 if found else 0


class Process:
    """A child process. It stays a zombie until `close`, so its CPU time is readable after its exit."""

    def __init__(self, command: Sequence[str | Path], log: Path, environment: Mapping[str, str]) -> None:
        self.log = log
        with log.open("a") as output:
            self._child = subprocess.Popen(command, cwd=log.parent, env=environment, stdout=output, stderr=output)
        self.pid = self._child.pid

    def close(self) -> None:
        """Kills and reaps the process."""
        self._child.kill()
        self._child.wait()

    def send(self, number: signal.Signals) -> None:
        """Sends a signal. `Popen.send_signal` would reap the process."""
        os.kill(self.pid, number)

    def exit_status(self) -> int | None:
        """Returns the exit code or the number of the fatal signal, or `None` while the process runs."""
        result = os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        return result.si_status if result else None

    def failure(self, reason: str) -> RuntimeError:
        """Returns an error with the end of the log."""
        return RuntimeError(f"{self.log.stem} {reason}:\n{self.log.read_text()[-3000:]}")

    def check_running(self) -> None:
        """Fails if the process has exited."""
        if self.exit_status() is not None:
            raise self.failure("has exited")

    def wait_until_ready(self, probe: Callable[[], object], seconds: float = START_TIMEOUT_SECONDS) -> None:
        """Calls a probe until it raises no `OSError`."""
        deadline = time.time() + seconds
        while self.exit_status() is None and time.time() < deadline:
            try:
                probe()
            except OSError:
                time.sleep(0.5)
            else:
                return

        raise self.failure("did not become ready")

    def cpu_seconds(self) -> float:
        """Returns the user and system time, from the clock of clock_getcpuclockid(3). /proc counts in steps of 10 ms."""
        return time.clock_gettime(~self.pid << 3 | 2)

    def memory_mib(self, field: str) -> float:
        """Returns a field of the process's status, which is 0 after the exit."""
        return memory_mib(self.pid, field)


def record_profiles(processes: Mapping[str, Process], directory: Path) -> None:
    """Runs `perf` on the processes at the same time, and names each file after the process's key."""
    directory.mkdir(parents=True, exist_ok=True)

    recorders = []
    for name, process in processes.items():
        command = ["perf", "record", "--quiet", "--no-buildid-cache", "-g", f"--output={directory / name}.perf", f"--pid={process.pid}"]
        recorders.append(subprocess.Popen([*command, "--", "sleep", str(PROFILE_SECONDS)]))

    for recorder in recorders:
        recorder.wait()


@dataclass(frozen=True)
class Workspace:
    """A directory for configurations, storage and logs, and the cleanup of everything that runs in it."""

    directory: Path
    cleanup: ExitStack

    def child(self, name: str) -> Workspace:
        """Creates a subdirectory."""
        (self.directory / name).mkdir()
        return Workspace(self.directory / name, self.cleanup)

    def write(self, name: str, text: str) -> Path:
        """Writes a file, and returns its path."""
        (self.directory / name).write_text(text)
        return self.directory / name

    def spawn(self, name: str, command: Sequence[str | Path], /, **environment: str) -> Process:
        """Starts a process. It inherits only `PATH`, so that no proxy or flag of the caller applies."""
        process = Process(command, self.directory / f"{name}.log", {"PATH": os.environ["PATH"], **environment})
        self.cleanup.callback(process.close)
        return process


@contextmanager
def open_workspace(kept: Path | None = None) -> Iterator[Workspace]:
    """Yields a workspace in the new directory `kept`, or in a temporary one. SIGTERM also runs the cleanup."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with ExitStack() as cleanup:
        if kept:
            kept.mkdir(parents=True)
        yield Workspace(Path(kept or cleanup.enter_context(tempfile.TemporaryDirectory())).resolve(), cleanup)
