"""A build of Meridian, and the thresholds with which it is run."""

import subprocess
from dataclasses import dataclass
from pathlib import Path

from .failure import SetupError
from .processes import environment

CHECKPOINT_FLAG = "--checkpoint-bytes"
CHECKPOINT_BYTES = 16 << 10


@dataclass(frozen=True)
class Program:
    """`path` is a link with the name `meridian`, so that its folder can head a shell's PATH."""

    path: Path
    checkpoints_early: bool
    recovers: bool
    """It has the command `recover`, and the operator uses that."""

    @staticmethod
    def install(binary: Path, folder: Path, *, by_hand: bool = False) -> Program:
        if not binary.is_file():
            raise SetupError(f"{binary} does not exist")

        folder.mkdir()
        path = folder / "meridian"
        path.symlink_to(binary.resolve())

        flags = subprocess.check_output([path, "--help-all"], text=True, env=environment())
        commands = subprocess.check_output([path, "-h"], text=True, env=environment())
        recovers = "  recover " in commands and not by_hand
        return Program(path, checkpoints_early=CHECKPOINT_FLAG in flags, recovers=recovers)

    def thresholds(self) -> list[str]:
        return [CHECKPOINT_FLAG, f"{CHECKPOINT_BYTES >> 10}KiB"] if self.checkpoints_early else []
