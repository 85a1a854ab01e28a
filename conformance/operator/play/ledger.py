"""The model of one store: every state that it has had, and which of them it may show now.

States are numbered in the order of time, and called versions. A rollback or a recovery does not cut
that list, but appends the state that it has gone back to. So whatever holds a copy of the store,
be it a dump, a member or the archive, is described by versions, and a higher one is always newer.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from .failure import Invariant, ViolationError

Version = int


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

    def with_key(self, key: str, value: Value) -> "Content":
        return replace(self, keys={**self.keys, key: value})

    def without_key(self, key: str) -> "Content":
        return replace(self, keys={name: value for name, value in self.keys.items() if name != key})

    def difference(self, expected: "Content") -> str:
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


@dataclass
class Ledger:
    """Only acknowledged answers and the operator's own deeds change it."""

    name: str
    history: list[Content] = field(default_factory=lambda: [Content()])
    held: frozenset[Version] = frozenset([0])
    """What the backend holds. There are several if that is unknown, and none if it is lost."""
    revision: int = 0
    """The revision of the last answer."""

    _shown: dict[int, Mapping[str, Value]] = field(default_factory=dict)
    """The keys that clients have seen at each revision."""
    _allowed_instead: frozenset[Version] | None = None
    """Takes the place of `held` between a disaster and the operator's decision."""
    _may_repeat_revisions: bool = False

    @property
    def newest(self) -> Version:
        return len(self.history) - 1

    @property
    def content(self) -> Content:
        return self.history[-1]

    def since(self, version: Version) -> frozenset[Version]:
        return frozenset(range(version, len(self.history)))

    def for_copy(self, held: frozenset[Version]) -> "Ledger":
        """The model of a copy, which has clients and revisions of its own."""
        return Ledger(self.name, list(self.history), held)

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
