"""The ways in which a sequence can end early."""

from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum


class Invariant(StrEnum):
    """What must hold. Shrinking keeps a shorter script only if it breaks the same one."""

    ACKNOWLEDGED = "what was acknowledged is there"
    REVISIONS = "no revision has two contents"
    TERM = "the Raft term does not fall"
    SHORT = "a new timeline has revisions of at most 14 digits"
    HARMLESS = "a dry run or a drill changes nothing"
    ROLLBACK = "a rollback does what it says"
    COPY = "a copy is never the original"
    BACKEND = "the backend alone holds the store"
    ARCHIVE = "the archive alone restores"
    DOCTOR = "doctor reports what endangers the store"
    REMEDY = "a refusal's remedy leads to a serving store"
    WORKS = "what the manual describes works"


class ViolationError(Exception):
    """The program has broken an invariant."""

    def __init__(self, invariant: Invariant, detail: str) -> None:
        super().__init__(f"{invariant}: {detail}")
        self.invariant = invariant
        self.detail = detail


class SetupError(Exception):
    """The machine or the script is unfit for the test. The message says what is wrong."""


@contextmanager
def checking(invariant: Invariant, what: str) -> Iterator[None]:
    """Counts whatever goes wrong in the block against `invariant`."""
    try:
        yield
    except ViolationError as error:
        raise ViolationError(invariant, f"{what}: {error.detail}") from error
