"""Starts the programs that are compared, each with its own directory, addresses and receiver."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path

from support.process import Process, Workspace, fetch, free_address
from support.receiver import Receiver, Route


class Dialect(Enum):
    """The configuration format and the flags of a program."""

    ALLOY = auto()
    VMAGENT = auto()
    PROMETHEUS = auto()


@dataclass(frozen=True)
class Program:
    """An executable, with the name that the results use."""

    name: str
    path: Path
    dialect: Dialect
    flags: Sequence[str] = ()


@dataclass
class Feed:
    """Counts what one source has offered to an agent."""

    # The route at which the items must arrive.
    route: Route
    # The scheduled rate of scrapes, requests or writes.
    operations_per_second: float
    operations: int = 0
    items: int = 0

    def record(self, items: int) -> None:
        """Counts one operation."""
        self.operations += 1
        self.items += items


class Agent:
    """One process of a program. Its addresses are known before it starts, so its configuration can name them."""

    process: Process

    def __init__(self, workspace: Workspace, program: Program, role: str = "") -> None:
        self.program = program
        self.role = role
        self.workspace = workspace.child(f"{program.name}-{role}" if role else program.name)
        self.receiver = Receiver(workspace.cleanup)
        self.feeds: list[Feed] = []

        # Separate hosts, because an unused port is not reserved.
        self._address = free_address()
        self.input_address = free_address("127.0.0.3") if program.dialect is Dialect.ALLOY else self._address

    def add_feed(self, route: Route, operations_per_second: float) -> Feed:
        """Registers a source, whose items the agent must deliver."""
        self.feeds.append(Feed(route, operations_per_second))
        return self.feeds[-1]

    def start(self, configuration: str, flags: Sequence[str] = (), environment: Mapping[str, str] | None = None) -> None:
        """Starts the process, and waits until it is ready."""
        file = self.workspace.write("configuration", configuration)
        command = [str(self.program.path), *self._arguments(file), *flags, *self.program.flags]

        self.process = self.workspace.spawn(self.program.name, command, **(environment or {}))
        self.process.wait_until_ready(lambda: fetch(self._address, "/-/ready"))

    def _arguments(self, file: Path) -> list[str]:
        storage = self.workspace.directory / "storage"

        match self.program.dialect:
            case Dialect.ALLOY:
                addresses = [f"--server.http.listen-addr={self._address}", f"--cluster.advertise-address={self._address}"]
                return ["run", str(file), f"--storage.path={storage}", *addresses, "--stability.level=experimental", "--disable-reporting"]
            case Dialect.VMAGENT:
                # By default, it would send metadata with every scrape, which makes it more expensive.
                output = [f"-remoteWrite.url={self.receiver.url}{Route.REMOTE_WRITE}", "-remoteWrite.forcePromProto", "-enableMetadata=false"]
                return [f"-promscrape.config={file}", f"-remoteWrite.tmpDataPath={storage}", f"-httpListenAddr={self._address}", *output]
            case Dialect.PROMETHEUS:
                return ["--agent", f"--config.file={file}", f"--storage.agent.path={storage}", f"--web.listen-address={self._address}"]
