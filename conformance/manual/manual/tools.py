"""Collects the programs that pages call in one folder, which becomes the head of their PATH."""

import os
import shutil
from pathlib import Path

ETCD_TOOLS = ["etcd", "etcdctl", "etcdutl"]


class SetupError(Exception):
    """This machine cannot run the pages. The message says what it lacks."""


def collect(meridian: Path, folder: Path) -> None:
    """Fills `folder` with Meridian, etcd's tools and PostgreSQL's programs."""
    folder.mkdir()
    folder.chmod(0o755)

    # A symbolic link would not do for these: they may be in a home directory, which pages do not
    # see.
    _link_or_copy(meridian, folder / "meridian")
    for name in ETCD_TOOLS:
        found = shutil.which(name)
        if found is None:
            raise SetupError(f"{name} is not on the PATH; conformance/build-tools.sh builds it")
        _link_or_copy(Path(found), folder / name)

    for program in _postgres_folder().iterdir():
        (folder / program.name).symlink_to(program)


def _link_or_copy(program: Path, to: Path) -> None:
    try:
        to.hardlink_to(program.resolve())
    except OSError:
        shutil.copy(program, to)


def _postgres_folder() -> Path:
    if named := os.environ.get("POSTGRES_BIN"):
        return Path(named).resolve()

    servers = list(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    if not servers:
        raise SetupError("PostgreSQL is not installed; POSTGRES_BIN can name its programs' folder")
    return max((server.parent for server in servers), key=lambda it: float(it.parent.name))
