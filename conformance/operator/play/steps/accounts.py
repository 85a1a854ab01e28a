"""The second week of a service: settings, suspensions, snapshots and certificates."""

from .. import backups, clients, commands, gateway
from ..failure import Invariant, ViolationError
from ..ledger import Ledger
from ..opening import issue_credentials
from ..site import Site
from ..stage import Stage
from ..web import Endpoint, UnansweredError
from .action import Action, only_if


def set_field(stage: Stage, words: list[str]) -> None:
    site = _started(stage)
    with clients.traffic(site):
        _run(site, "account", "set", words[0], f"quota={2 + site.bench.new_number()}GiB")
    clients.verify(site, words[0])


def suspend(stage: Stage, words: list[str]) -> None:
    """`suspend ACCOUNT [killed]` shuts the clients out, and resumes the account."""
    site, name = _started(stage), words[0]
    clients.verify(site, name)
    _run(site, "account", "suspend", name)

    if "killed" in words:
        site.kill()
        for node in site.nodes:
            if refusal := site.start(node):
                raise ViolationError(Invariant.WORKS, f"{node.name} is refused: {refusal}")
    for node in site.nodes:
        _await_refusal(site, site.endpoint(node, name), f"the suspended {name}")

    _run(site, "account", "resume", name)
    clients.verify(site, name)
    _back_up(site)


def export(stage: Stage, words: list[str]) -> None:
    """Makes a new account from a snapshot of this one, compares the two, and erases it."""
    site, name = _started(stage), words[0]
    clients.verify(site, name)
    file, twin = site.bench.new_path("snapshot"), f"twin-{site.bench.new_number()}"
    _run(site, "account", "snapshot", name, str(file))
    _run(site, "account", "create", twin, "--from", str(file))

    site.accounts[twin] = issue_credentials(site, twin)
    source = site.ledgers[name]
    site.ledgers[twin] = Ledger(
        twin, [source.content], has_long_revisions=source.has_long_revisions
    )
    clients.verify(site, twin)
    del site.accounts[twin], site.ledgers[twin]

    _run(site, "account", "delete", twin, "--erase", "--yes")
    _back_up(site)


def revoke(stage: Stage, words: list[str]) -> None:
    """Revokes a second certificate, which must leave the first one alone."""
    site, name = _started(stage), words[0]
    second = issue_credentials(site, name)
    _run(site, "account", "revoke", name, "--certificate", str(second.credentials / "client.crt"))

    for node in site.nodes:
        _await_refusal(site, Endpoint(node.client_port, second.tls), "a revoked certificate")
    clients.verify(site, name)


def rotate_ca(stage: Stage, _: list[str]) -> None:
    """The clients keep every CA, because a later step may put an old catalogue back."""
    site = _started(stage)
    file = site.bench.new_path("ca")
    _run(site, "host", "rotate-ca", "begin", "--out", str(file))
    for account in site.accounts.values():
        account.tls.load_verify_locations(file)
        with (account.credentials / "ca.crt").open("a") as trusted:
            trusted.write(file.read_text())

    with clients.traffic(site):
        _run(site, "host", "rotate-ca", "switch")
        _run(site, "host", "rotate-ca", "finish")
    if site.unanswered:
        raise ViolationError(Invariant.WORKS, "a request has failed in the rotation of the CA")
    clients.verify_all(site)
    _back_up(site)


def _started(stage: Stage) -> Site:
    stage.start()
    clients.verify_all(stage.original)
    return stage.original


def _run(site: Site, *words: str) -> None:
    commands.require(commands.run(site, words))


def _await_refusal(site: Site, endpoint: Endpoint, whom: str) -> None:
    for _ in site.bench.patience.attempts(f"a host refuses {whom}"):
        try:
            gateway.read(endpoint)
        except UnansweredError:
            return


def _back_up(site: Site) -> None:
    """The model does not follow the catalogue, so no recovery may find it in mid-step."""
    if site.archive:
        backups.catch_up(site)


def _each_account(stage: Stage) -> list[str]:
    return only_if(stage.is_calm_service, *stage.original.accounts)


def _suspensions(stage: Stage) -> list[str]:
    return [f"{name}{how}" for name in _each_account(stage) for how in ("", " killed")]


ACTIONS = [
    Action("set", set_field, _each_account, 1),
    Action("suspend", suspend, _suspensions, 1),
    Action("export", export, _each_account, 2),
    Action("revoke", revoke, _each_account, 1),
    Action("rotate ca", rotate_ca, lambda stage: only_if(stage.is_calm_service), 2),
]
