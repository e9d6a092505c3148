"""What one process of an agent needs to know about its surroundings."""

from dataclasses import dataclass
from pathlib import Path

from rows import Row
from support.process import Address, Workspace


@dataclass(frozen=True)
class Node:
    """The row, the directories and the addresses of a process."""

    row: Row
    workspace: Workspace
    # Has the directories `pods` and `containers`, as /var/log does.
    logs: Path
    input: Address
    admin: Address
    # The admin addresses of all nodes of the agent.
    cluster: list[Address]
    backend: Address
    has_tls: bool
    kubernetes_url: str

    @property
    def backend_url(self) -> str:
        """The backend's URL without a path."""
        return f"{'https' if self.has_tls else 'http'}://{self.backend}"
