"""What a sequence works with: programs, the database server, a folder, ports and processes."""

import itertools
import subprocess
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from . import ports
from .postgres import Postgres
from .processes import Processes
from .program import Program
from .waiting import Patience


@dataclass(frozen=True)
class Tools:
    """What all sequences of a run share."""

    program: Program
    old_program: Program | None
    etcd: Path | None
    postgres: Postgres
    patience: Patience


class Bench:
    """What belongs to one sequence. Closing it ends its processes and drops its databases."""

    def __init__(self, tools: Tools, folder: Path) -> None:
        self.tools = tools
        self.patience = tools.patience
        self.postgres = tools.postgres

        self.data = folder / "data"
        self.data.mkdir()
        self.processes = Processes(folder, self.data, tools.patience)

        # A port stays reserved after its process has ended, because lists of members still name it.
        self._owned = ExitStack()
        self._numbers = itertools.count(1)

    def new_port(self) -> int:
        return ports.reserve(self._owned)

    def new_database(self, dump: Path | None = None) -> str:
        return self.postgres.create(self._owned, dump)

    def new_number(self) -> int:
        return next(self._numbers)

    def new_path(self, label: str) -> Path:
        return self.data / f"{label}-{self.new_number()}"

    def set_aside(self, path: Path) -> Path:
        """Moves a file or a folder, if it exists, to where no process looks."""
        aside = self.new_path("aside")
        if path.exists():
            path.rename(aside)
        return aside

    def close(self) -> None:
        self.processes.close()
        self._owned.close()


def copy_folder(source: Path, target: Path) -> None:
    # Most of a data directory is its reserve of disk space, which is all zeros.
    subprocess.run(["cp", "--archive", "--sparse=always", source, target], check=True)
