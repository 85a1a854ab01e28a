"""What all rollbacks share: their command, the commands that they print, and their status."""

import re
from collections.abc import Sequence

from . import backups, clients, commands
from .failure import Invariant, ViolationError
from .ledger import Content
from .processes import Process
from .site import Site

# What precedes each of the printed commands.
TO_DO = "to do just this: "
TO_FINISH = "finish it with: "
TO_UNDO = "to undo it: "
# How a host and a member say that an earlier rollback has not ended.
UNDER_WAY = re.compile("wait until it has ended|is under way; wait for it")


def command(site: Site, store: str) -> list[str]:
    """The words before the choice of a state. Printed commands repeat only addresses in flags."""
    words = ["account", "rollback", store] if site.is_service else ["rollback"]
    return words + _connection(site)


def printed(site: Site, process: Process, label: str) -> str:
    """Waits until the process has printed a command after `label`, which must have its address."""
    for _ in site.bench.patience.attempts(f"{process.log.name} prints `{label}`"):
        has_ended = process.code is not None
        if found := re.search(f"{label}(meridian .*)\n", process.output()):
            break
        if has_ended:
            detail = f"{process.log.name} prints no `{label}`: {process.last_words()}"
            raise ViolationError(Invariant.ROLLBACK, detail)

    assert found
    flag = _connection(site)[0]
    if flag not in found[1]:
        raise ViolationError(Invariant.ROLLBACK, f"`{found[1]}` lacks {flag}")
    return found[1]


def paste(site: Site, store: str, line: str) -> Process:
    """Runs a printed command, which must succeed."""
    assert site.archive

    def run(more: Sequence[str]) -> Process:
        # If a command was killed, a host finishes its rollback, and a member its current step.
        for _ in site.bench.patience.attempts("the earlier rollback has ended"):
            process = commands.run_printed(site, " ".join([line, "--yes", *more]))
            if process.code == 0 or not UNDER_WAY.search(process.output()):
                break
        return process

    return commands.require(backups.naming_timeline(site, site.archive, store, run))


def expect(site: Site, store: str, content: Content) -> None:
    """A command has succeeded, so every node must now serve `content`."""
    ledger = site.ledgers[store]
    ledger.doubt(content)
    ledger.agree_to(frozenset([ledger.newest]))
    clients.verify(site, store)


def await_status(site: Site, store: str, undo: str, left_revision: int) -> None:
    """Waits until `status` tells of the rollback, and offers what its command `undo` does."""
    words = ["status", *(_credentials(site, store) if site.is_service else _connection(site))]
    wanted = _without_connection(undo)

    for _ in site.bench.patience.attempts(f"status has went_back with `{wanted}`"):
        went_back = commands.document(site, words).get("went_back") or {}
        told = (
            went_back.get("from_revision"),
            went_back.get("partial"),
            _without_connection(went_back.get("undo") or ""),
        )
        if told == (left_revision, "--prefix" in undo, wanted):
            return


def _connection(site: Site) -> list[str]:
    if site.is_service:
        return ["--admin", f"http://127.0.0.1:{site.running[0].admin_port}"]
    return ["--endpoints", ",".join(f"http://127.0.0.1:{it.client_port}" for it in site.running)]


def _credentials(site: Site, account: str) -> list[str]:
    """The flags with which a command is a client of the account."""
    folder = site.accounts[account].credentials
    return [
        *("--endpoints", ",".join(f"https://127.0.0.1:{it.client_port}" for it in site.running)),
        *("--cacert", str(folder / "ca.crt")),
        *("--cert", str(folder / "client.crt"), "--key", str(folder / "client.key")),
    ]


def _without_connection(line: str) -> str:
    return re.sub(r" --(endpoints|admin)[ =]\S+", "", line)
