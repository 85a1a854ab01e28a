"""The model of one store: every state that it has had, and which of them it may show now.

States are numbered in the order of time, and called versions. A rollback or a recovery does not cut
that list, but appends the state that it has gone back to. So whatever holds a copy of the store,
be it a dump, a member or the archive, is described by versions, and a higher one is always newer.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from .failure import Invariant, ViolationError

Version = int

# Clients in Lua round revisions from here on.
LONG_REVISIONS = 10**14


@dataclass(frozen=True)
class Value:
    checksum: int
    lease: int


@dataclass(frozen=True)
class Content:
    """What clients can read of a store."""

    keys: Mapping[str, Value] = field(default_factory=dict)
    leases: frozenset[int] = frozenset()
    users: frozenset[str] = frozenset()

    def with_key(self, key: str, value: Value) -> Content:
        return replace(self, keys={**self.keys, key: value})

    def without_key(self, key: str) -> Content:
        return replace(self, keys={name: value for name, value in self.keys.items() if name != key})

    def with_prefix_of(self, other: Content, prefix: str) -> Content:
        """Takes the keys with this prefix from `other`, and keeps everything else."""
        kept = {key: value for key, value in self.keys.items() if not key.startswith(prefix)}
        taken = {key: value for key, value in other.keys.items() if key.startswith(prefix)}
        return replace(self, keys=kept | taken)

    def difference(self, expected: Content) -> str:
        shared = self.keys.keys() & expected.keys.keys()
        parts = {
            "lacks the keys": expected.keys.keys() - shared,
            "has the extra keys": self.keys.keys() - shared,
            "has other values for": {key for key in shared if self.keys[key] != expected.keys[key]},
            "differs in the leases": {str(lease) for lease in self.leases ^ expected.leases},
            "differs in the users": set(self.users ^ expected.users),
        }
        listed = [f"{how} {' '.join(sorted(names)[:6])}" for how, names in parts.items() if names]
        return ", ".join(listed) or "has the same content"


@dataclass(frozen=True)
class Header:
    """What an answer says about the store that has given it."""

    cluster_id: int
    revision: int
    term: int


@dataclass
class Ledger:
    """Only acknowledged answers and the operator's own deeds change it."""

    name: str
    history: list[Content] = field(default_factory=lambda: [Content()])
    held: frozenset[Version] = frozenset([0])
    """What the backend holds. There are several if that is unknown, and none if it is lost."""
    revision: int = 0
    """The revision of the last answer."""
    cluster_id: int = 0
    """That of the last read."""
    has_long_revisions: bool = False
    """The old release has given it revisions from which no later timeline can come down."""

    _shown: dict[int, Mapping[str, Value]] = field(default_factory=dict)
    """The keys that clients have seen at each revision."""
    _allowed_instead: frozenset[Version] | None = None
    """Takes the place of `held` between a disaster and the operator's decision."""
    _may_repeat_revisions: bool = False
    _terms: dict[int, int] = field(default_factory=dict)
    """The last Raft term that clients have seen under each cluster id."""

    @property
    def newest(self) -> Version:
        return len(self.history) - 1

    @property
    def content(self) -> Content:
        return self.history[-1]

    def since(self, version: Version) -> frozenset[Version]:
        return frozenset(range(version, len(self.history)))

    def for_copy(self, held: frozenset[Version]) -> Ledger:
        """The model of a copy, which has clients and revisions of its own."""
        return Ledger(
            self.name, list(self.history), held, has_long_revisions=self.has_long_revisions
        )

    def acknowledge(self, content: Content, revision: int) -> None:
        self.history.append(content)
        self.held = frozenset([self.newest])
        self._show(content, revision)

    def doubt(self, content: Content) -> None:
        """Records a change of which nobody knows whether it has happened."""
        self.history.append(content)
        self.held |= {self.newest}

    def face_disaster(self, evidence: Version | None) -> None:
        """Says what a start may serve of its own accord after `held` has gone back or was lost.

        `evidence` is the version that something in the store's reach is known to have. Unless that
        is newer than the backend, the store cannot know of its loss. It may then serve the old
        state, and give the lost revisions out again.
        """
        if evidence is not None and all(version < evidence for version in self.held):
            self._allowed_instead = self.since(evidence)
            return

        self._allowed_instead = self.since(min(self.held, default=self.newest))
        self._may_repeat_revisions = True

    def agree_to(self, held: frozenset[Version]) -> None:
        """Records the operator's decision to go on from one of these versions."""
        self.held = held
        self._allowed_instead = None

    def allow(self, versions: frozenset[Version]) -> None:
        """Records that the operator would go on from these versions too."""
        if self._allowed_instead is not None:
            self._allowed_instead |= versions

    def excuse(self, header: Header) -> None:
        """Takes the old release's numbers as they are, since it has promised nothing of them."""
        self._terms.pop(header.cluster_id, None)
        self.has_long_revisions |= header.revision >= LONG_REVISIONS

    def check_header(self, header: Header) -> None:
        """Checks the numbers of a linearizable read. It must precede `observe`."""
        # An old copy that serves without any decision of the operator has its old term.
        if self._allowed_instead is not None:
            self._terms.clear()

        last = self._terms.get(header.cluster_id, 0)
        if header.term < last:
            detail = f"{self.name} has the term {header.term} after {last}"
            raise ViolationError(Invariant.TERM, detail)
        if header.revision >= LONG_REVISIONS and not self.has_long_revisions:
            raise ViolationError(Invariant.SHORT, f"{self.name} is at revision {header.revision}")

        self._terms[header.cluster_id] = header.term
        self.cluster_id = header.cluster_id

    def observe(self, content: Content, revision: int) -> None:
        """Checks a linearizable read, which also ends all doubt."""
        allowed = self.held if self._allowed_instead is None else self._allowed_instead
        if not any(self.history[version] == content for version in allowed):
            difference = content.difference(self.history[max(allowed, default=self.newest)])
            detail = f"at revision {revision}, {self.name} {difference}"
            raise ViolationError(Invariant.ACKNOWLEDGED, detail)

        if self._may_repeat_revisions:
            self._shown = {old: keys for old, keys in self._shown.items() if old <= revision}
            self._may_repeat_revisions = False

        if content != self.content or revision != self.revision:
            self.history.append(content)
        self.agree_to(frozenset([self.newest]))
        self._show(content, revision)

    def _show(self, content: Content, revision: int) -> None:
        earlier = self._shown.setdefault(revision, content.keys)
        if earlier != content.keys:
            difference = Content(content.keys).difference(Content(earlier))
            detail = f"{self.name} gives revision {revision} out again, and now {difference}"
            raise ViolationError(Invariant.REVISIONS, detail)
        self.revision = revision
