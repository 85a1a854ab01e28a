"""Starts the processes of one sequence, keeps their output, and ends them all."""

import os
import shlex
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from .waiting import Patience

Command = Sequence[str | Path]

# The kernel ends the process even if the test itself is killed.
TIED_TO_THE_TEST = ["setpriv", "--pdeathsig", "KILL"]
# Variables that would stand in for a flag which a step leaves out on purpose.
SETTINGS = ("ETCD_", "ETCDCTL_", "MERIDIAN_", "PG")


def environment() -> dict[str, str]:
    """This process's variables, without settings and without any look for cloud credentials."""
    inherited = {name: text for name, text in os.environ.items() if not name.startswith(SETTINGS)}
    return inherited | {"COSMOS_DISABLE_IMDS": "1", "AWS_EC2_METADATA_DISABLED": "true"}


@dataclass(frozen=True)
class Process:
    """One run of a program. It leads a process group, so a shell ends with its children."""

    handle: subprocess.Popen[bytes]
    log: Path
    patience: Patience

    @property
    def code(self) -> int | None:
        """The exit code, or None while it runs."""
        return self.handle.poll()

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def last_words(self) -> str:
        return " ".join(self.output().strip().splitlines()[-3:])

    def send(self, number: signal.Signals) -> None:
        # Until it is reaped, its id cannot pass to another process.
        if self.code is None:
            with suppress(ProcessLookupError):
                os.killpg(self.handle.pid, number)

    def wait(self, extra_seconds: float = 0) -> int:
        for _ in self.patience.attempts(f"the process of {self.log.name} ends", extra_seconds):
            if self.code is not None:
                break
        return self.handle.wait()

    def kill(self) -> None:
        self.send(signal.SIGKILL)
        self.handle.wait()

    def freeze(self) -> None:
        """Suspends it until SIGCONT, and returns when no thread is in the middle of a write."""
        self.send(signal.SIGSTOP)
        for _ in self.patience.attempts(f"the process of {self.log.name} is suspended"):
            if self.code is not None or self._is_suspended():
                return

    def _is_suspended(self) -> bool:
        try:
            threads = Path(f"/proc/{self.handle.pid}/task").glob("*/status")
            return all("\nState:\tT" in status.read_text() for status in threads)
        except OSError:
            return False


class Processes:
    """Owns every process of a sequence. Each has a numbered log, which `transcript` names."""

    def __init__(self, logs: Path, folder: Path, patience: Patience) -> None:
        self._logs = logs
        self._folder = folder
        self._patience = patience
        self._began = time.monotonic()
        self._started: list[Process] = []

    def note(self, text: str) -> None:
        with (self._logs / "transcript").open("a") as transcript:
            print(f"{time.monotonic() - self._began:6.2f}  {text}", file=transcript)

    def spawn(
        self, label: str, command: Command, variables: Mapping[str, str] | None = None
    ) -> Process:
        words = [str(word) for word in command]
        log = self._logs / f"{len(self._started):03}-{label}.log"
        self.note(f"  {log.name}: {shlex.join(words)}")

        with log.open("wb") as output:
            handle = subprocess.Popen(
                [*TIED_TO_THE_TEST, *words],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                cwd=self._folder,
                env=environment() | dict(variables or {}),
                process_group=0,
            )

        process = Process(handle, log, self._patience)
        self._started.append(process)
        return process

    def close(self) -> None:
        for process in self._started:
            process.kill()
