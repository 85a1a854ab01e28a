"""Runs Meridian's subcommands against a site, as its operator would."""

import json
import os
import time
from collections.abc import Sequence
from typing import Any

from . import postgres
from .failure import Invariant, ViolationError
from .processes import Process
from .site import Site

# How long a command runs before it is killed. This only chooses where the kill falls: the model
# accepts every outcome, from a command that has not begun to one that has ended.
INTERRUPTIONS = ["killed 15ms", "killed 40ms", "killed 100ms", "killed 250ms", "killed 1000ms"]


def spawn(site: Site, words: Sequence[str]) -> Process:
    command = [str(site.program.path), *words]
    return site.bench.processes.spawn(words[0], command, _variables(site))


def run(site: Site, words: Sequence[str]) -> Process:
    """Returns the command when it has ended, whatever its exit code."""
    process = spawn(site, words)
    process.wait()
    return process


def run_printed(site: Site, command: str) -> Process:
    """Like `run`, for a line of shell that a message has printed."""
    shell = ["sh", "-c", postgres.with_parameters(command)]
    process = site.bench.processes.spawn("remedy", shell, _variables(site))
    process.wait()
    return process


def require(process: Process) -> Process:
    if process.wait() != 0:
        detail = f"the command of {process.log.name} fails: {process.last_words()}"
        raise ViolationError(Invariant.WORKS, detail)
    return process


def document(site: Site, words: Sequence[str]) -> dict[str, Any]:
    """The command's answer in JSON. If it has failed, that has the field `error`."""
    return document_of(run(site, [*words, "-w", "json"]))


def document_of(process: Process) -> dict[str, Any]:
    for line in process.output().splitlines():
        if line.startswith("{"):
            answer: dict[str, Any] = json.loads(line)
            return answer
    raise ViolationError(Invariant.WORKS, f"{process.log.name} has no JSON: {process.last_words()}")


def let_run(process: Process, duration: str) -> None:
    """Returns after a time such as `40ms`, or earlier if the command ends."""
    deadline = time.monotonic() + int(duration.removesuffix("ms")) / 1000
    while process.code is None and time.monotonic() < deadline:
        time.sleep(0.002)


def warnings(site: Site) -> set[str]:
    """The checks of doctor that keep the site from being healthy."""
    target = ["--admin", admin(site)] if site.is_service else []
    answer = document(site, ["doctor", *target])

    findings = answer.get("findings", [{"check": "not-examined", "severity": "warning"}])
    return {finding["check"] for finding in findings if finding["severity"] != "notice"}


def _variables(site: Site) -> dict[str, str]:
    """The operator's shell, in which no command falls back on a default address."""
    nodes = site.running or site.nodes
    return {
        "PATH": f"{site.program.path.parent}{os.pathsep}{os.environ['PATH']}",
        "ETCDCTL_ENDPOINTS": ",".join(f"http://127.0.0.1:{node.client_port}" for node in nodes),
        "ETCDCTL_DIAL_TIMEOUT": f"{site.bench.patience.seconds:.0f}s",
        "MERIDIAN_ADMIN": admin(site),
    }


def admin(site: Site) -> str:
    return f"http://127.0.0.1:{(site.running or site.nodes)[0].admin_port}"
