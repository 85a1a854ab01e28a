"""Waits for conditions, within one limit for the whole run."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import CancelledError
from dataclasses import dataclass, field

from .failure import Invariant, ViolationError

FIRST_PAUSE = 0.02
LONGEST_PAUSE = 0.3


@dataclass(frozen=True)
class Patience:
    """How long anything may take before it counts as hung. Only a failure waits that long."""

    seconds: float
    cancelled: threading.Event = field(default_factory=threading.Event)

    def attempts(self, expectation: str, extra_seconds: float = 0) -> Iterator[None]:
        """Paces a loop, which the caller leaves once its condition holds.

        Raises a `ViolationError` that names `expectation` when the time is up.
        """
        limit = self.seconds + extra_seconds
        deadline = time.monotonic() + limit
        pause = FIRST_PAUSE

        while True:
            is_last = time.monotonic() > deadline
            yield
            if is_last:
                raise ViolationError(Invariant.WORKS, f"waited {limit:.0f} s until {expectation}")

            if self.cancelled.wait(pause):
                raise CancelledError
            pause = min(pause * 1.4, LONGEST_PAUSE)
