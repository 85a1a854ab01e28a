"""Sets up the world of a script: a site that serves, has some data and has backed it up."""

import ssl

from . import backups, clients, commands, etcd, keys, recovery
from .archive import Archive
from .bench import Bench
from .failure import SetupError
from .ledger import Ledger
from .script import Kind, Trait, World
from .site import STORE, Account, Site
from .stage import Stage

ACCOUNTS = ["shop", "blog"]


def open_stage(bench: Bench, world: World) -> Stage:
    site = _plan(bench, world)

    if Trait.CONVERTED in world.traits:
        etcd.start(site)
        etcd.write_and_stop(site)
    elif Trait.IMPORTED in world.traits:
        etcd.import_into(site)
    recovery.serve(site)

    if site.is_service:
        for name in ACCOUNTS:
            _create_account(site, name)

    for store in site.ledgers:
        clients.write(site, store)
    if site.archive:
        backups.catch_up(site)
    return Stage(bench, world, site)


def _plan(bench: Bench, world: World) -> Site:
    program = bench.tools.old_program if Trait.OLD in world.traits else bench.tools.program
    if not program:
        raise SetupError("a world with the trait `old` needs --old")

    is_shared = world.kind is Kind.CLUSTER or world.size > 1
    database = bench.new_database() if is_shared else None
    site = Site(
        bench,
        "original",
        world.kind,
        program,
        database=database,
        journal_flag=database,
        archive=Archive.create(bench) if Trait.ARCHIVE in world.traits else None,
        keys=bench.new_path("keys") if Trait.ENCRYPTED in world.traits else None,
        is_busy=Trait.BUSY in world.traits,
    )

    if site.keys:
        keys.add_key(site.keys)
    if not site.is_service:
        site.ledgers[STORE] = Ledger(STORE)
    for number in range(1, world.size + 1):
        site.add_node(f"h{number}" if site.is_service else f"m{number}")
    return site


def _create_account(site: Site, name: str) -> None:
    commands.require(commands.run(site, ["account", "create", name]))
    site.accounts[name] = issue_credentials(site, name)
    site.ledgers[name] = Ledger(name)


def issue_credentials(site: Site, name: str) -> Account:
    folder = site.bench.new_path(name)
    commands.require(commands.run(site, ["account", "credentials", name, "--out", str(folder)]))

    tls = ssl.create_default_context(cafile=folder / "ca.crt")
    tls.load_cert_chain(folder / "client.crt", folder / "client.key")
    identity = commands.document(site, ["account", "show", name])["id"]
    return Account(identity, tls, folder)
