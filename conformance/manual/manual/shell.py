"""A bash in namespaces of its own, in which the commands of one page run one after the other.

The network namespace lets every page use the default ports, and reach nothing else. The PID
namespace ends whatever a page has left running, because the kernel kills all of its processes when
the first one ends.
"""

import os
import re
import select
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import mkdtemp

from .tools import SetupError

REPOSITORY = Path(__file__).resolve().parents[3]
NOBODY = 65534

# Only a command that hangs should reach this, however slow the machine is.
TIMEOUT_SECONDS = 120

# The trap also sees a failure that is not the last command of its step, as in `false; true`.
PRELUDE = """
eventually() { until "$@"; do sleep 0.1; done; }
_set_status() { return "$1"; }
_status=0
trap '_failed=$?' ERR
echo ready
"""

# Bash reports a killed background job during whichever command happens to run then.
JOB_REPORT = re.compile(r"(/home/\.steps/\d+|bash|main): line \d+: +\d+ (Killed|Terminated)")


@dataclass(frozen=True)
class Outcome:
    """What a command did. It has no exit code if it hung or ended the shell."""

    exit_code: int | None
    output: list[str]


class Shell:
    """Sends commands to bash's standard input, and reads their exit codes from its output."""

    def __init__(self, bash: subprocess.Popen[bytes], folder: Path) -> None:
        self._bash = bash
        self._folder = folder
        self._count = 0
        self.is_kept = False

    def run(self, command: str, *, pipefail: bool = True) -> Outcome:
        """Runs a command, which sees the variables, jobs and `$?` that the last one left."""
        self._count += 1
        script = self._folder / ".steps" / str(self._count)
        script.write_text(f"{command}\n", encoding="utf-8")
        script.chmod(0o644)

        # Each command has its own output file, so that a job in the background cannot write into
        # the output of a later command.
        inside = f"/home/.steps/{self._count}"
        reply = self.ask(
            f"set {'-' if pipefail else '+'}o pipefail; _failed=0; "
            # The `&&` keeps the earlier exit code from setting off the trap.
            f"_set_status $_status && :; source {inside} </dev/null >{inside}.out 2>&1; "
            "_status=$(($? ? $? : _failed)); echo $_status\n"
        )

        text = script.with_suffix(".out").read_text(encoding="utf-8", errors="replace")
        output = [line for line in text.splitlines() if not JOB_REPORT.match(line)]
        return Outcome(int(reply) if reply else None, output)

    def keep(self) -> Path:
        """Lets the page's files outlast the shell, and returns their folder."""
        self.is_kept = True
        # The small disk ends with the mount namespace. Files may vanish while they are copied.
        small = f"/proc/{self._bash.pid}/root/home/.small"
        with suppress(OSError):
            shutil.copytree(small, self._folder / ".small", symlinks=True, dirs_exist_ok=True)
        return self._folder

    def ask(self, script: str) -> str:
        """Returns the one line that `script` prints, or nothing if bash ends or hangs."""
        assert self._bash.stdin is not None
        assert self._bash.stdout is not None
        try:
            self._bash.stdin.write(script.encode())
        except BrokenPipeError:
            return ""
        ready, _, _ = select.select([self._bash.stdout], [], [], TIMEOUT_SECONDS)
        return self._bash.stdout.readline().decode().strip() if ready else ""


@contextmanager
def start(tools: Path) -> Iterator[Shell]:
    """Starts a shell in an empty folder, as an ordinary user, with `tools` first on its PATH."""
    folder = Path(mkdtemp(prefix="manual-"))
    _prepare(folder)
    log = folder / ".log"

    with (
        log.open("wb") as errors,
        subprocess.Popen(
            _command_line(folder, tools),
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
        ) as bash,
    ):
        shell = Shell(bash, folder)
        try:
            if shell.ask(PRELUDE) != "ready":
                raise SetupError(
                    "cannot give a page its own network, PID and mount namespaces. Run as "
                    "root (in a container: with CAP_SYS_ADMIN and CAP_NET_ADMIN), or allow "
                    f"unprivileged user namespaces.\n{log.read_text().strip()}"
                )
            yield shell
        finally:
            bash.kill()
            bash.wait()
            if not shell.is_kept:
                shutil.rmtree(folder, ignore_errors=True)


def _prepare(folder: Path) -> None:
    """Makes what becomes /home."""
    folder.chmod(0o755)
    for name in ["you", ".steps", ".tmp", ".small", ".tools", ".repository"]:
        (folder / name).mkdir()
        if os.geteuid() == 0:
            os.chown(folder / name, NOBODY, NOBODY)


def _command_line(folder: Path, tools: Path) -> list[str]:
    unshare = ["unshare", "--net", "--ipc", "--pid", "--mount-proc", "--fork", "--kill-child"]
    enter = [str(Path(__file__).with_name("enter.sh")), str(folder), str(tools), str(REPOSITORY)]
    if os.geteuid() == 0:
        # Readers are not root, and PostgreSQL refuses to run as root.
        return [*unshare, *enter, f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]

    # `mount` wants to be root, so the user is root in one user namespace and is themselves again
    # in a second one within it.
    themselves = ["unshare", f"--map-user={os.geteuid()}", f"--map-group={os.getegid()}"]
    return [*unshare, "--map-root-user", *enter, "--", *themselves]
