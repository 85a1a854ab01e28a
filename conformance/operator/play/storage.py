"""Shows that a command has left the files and the database of a stopped site as they were."""

import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from .failure import Invariant, ViolationError
from .site import Site

# Whoever opens a data directory writes its process id into this file.
LOCK = "LOCK"


@contextmanager
def untouched(what: str, sites: Sequence[Site], also: Sequence[Path] = ()) -> Iterator[None]:
    """Covers the sites' directories, archives and databases, and the paths in `also`.

    Nothing may run on any of them. What is absent must stay so.
    """
    before = _fingerprints(sites, also)
    yield
    after = _fingerprints(sites, also)

    changed = sorted({name for name, _ in before.items() ^ after.items()})
    if changed:
        raise ViolationError(Invariant.HARMLESS, f"{what} changes {', '.join(changed[:6])}")


def _fingerprints(sites: Sequence[Site], also: Sequence[Path]) -> dict[str, str]:
    found: dict[str, str] = {}
    roots = list(also)

    for site in sites:
        roots += [node.directory for node in site.nodes]
        if site.archive:
            roots.append(site.archive.folder)
        if site.database:
            digests = site.bench.postgres.digests(site.database).items()
            found |= {f"the table {table} of {site.database}": rows for table, rows in digests}

    for root in filter(Path.exists, roots):
        for path in [root, *root.rglob("*")]:
            if path.name == LOCK:
                continue
            name = str(path.relative_to(root.parent))
            found[name] = str(_checksum(path)) if path.is_file() else "no file"
    return found


def _checksum(path: Path) -> int:
    checksum = 0
    with path.open("rb") as file:
        while block := file.read(1 << 20):
            checksum = zlib.crc32(block, checksum)
    return checksum
