"""The clients of the stores, and what they may demand of every answer."""

import itertools
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from play import gateway
from play.failure import Invariant, ViolationError
from play.waiting import Patience
from play.web import Endpoint, UnansweredError

from .fleet import Fleet, Node

# A put that got no answer may have taken a revision. A timeline skips far more than this.
MOST_UNANSWERED = 1_000


@dataclass
class History:
    """One store, as far as its answers have shown it. Each put has a key of its own."""

    revision: int = 0
    kept: set[str] = field(default_factory=set)
    """The keys that must be there."""


class Clients:
    def __init__(self, fleet: Fleet, patience: Patience) -> None:
        self._fleet = fleet
        self._patience = patience
        self._numbers = itertools.count(1)
        self._histories = {store: History() for store in fleet.stores}

    def write(self, node: Node, store: str, *, may_be_lost: bool = False) -> None:
        key = f"key-{next(self._numbers)}"
        put = gateway.put(key, b"")
        answer = self._insist(node, store, lambda endpoint: endpoint.post(put.path, put.body))

        history = self._histories[store]
        revision = int(answer["header"]["revision"])
        if revision <= history.revision:
            detail = f"{node.name} gives {key} of {store} revision {revision}"
            raise ViolationError(Invariant.REVISIONS, f"{detail}, after {history.revision}")

        history.revision = revision
        if not may_be_lost:
            history.kept.add(key)

    def use_all(self, only: list[Node] | None = None) -> None:
        """Writes to each store through each node, and then reads it through each."""
        nodes = self._fleet.nodes if only is None else only
        for store, history in self._histories.items():
            for node in nodes:
                self.write(node, store)

            for node in nodes:
                keys = self._insist(node, store, lambda endpoint: gateway.keys_at(endpoint, 0))
                if missing := history.kept - keys.keys():
                    detail = f"{store} lacks {sorted(missing)} on {node.name}"
                    raise ViolationError(Invariant.ACKNOWLEDGED, detail)

    @contextmanager
    def without_timeline(self) -> Iterator[None]:
        """No store may make its clients list again for what happens in the block."""
        before = {store: history.revision for store, history in self._histories.items()}
        yield

        self.use_all()
        for store, history in self._histories.items():
            if history.revision > before[store] + MOST_UNANSWERED:
                detail = f"{store} jumps from {before[store]} to {history.revision} without a loss"
                raise ViolationError(Invariant.WORKS, detail)

    def _insist[Answer](
        self, node: Node, store: str, request: Callable[[Endpoint], Answer]
    ) -> Answer:
        for _ in self._patience.attempts(f"{store} answers on {node.name}"):
            try:
                return request(self._fleet.endpoint(node, store))
            except UnansweredError:
                self._fleet.require_no_loss_noticed()
        raise AssertionError("attempts end only by an error")
