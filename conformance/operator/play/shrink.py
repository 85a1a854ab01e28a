"""Makes a failing script shorter by leaving things out, as long as it fails in the same way."""

import shutil
from collections.abc import Iterator
from dataclasses import replace

from .script import Script, Trait
from .sequence import Outcome, Player

# Each attempt plays a whole sequence.
MOST_ATTEMPTS = 16


def shrink(player: Player, failure: Outcome) -> Outcome:
    """Returns the shortest failure that it has found. Only that one keeps its logs."""
    tried = {failure.script}

    for _ in range(MOST_ATTEMPTS):
        candidate = next((it for it in _simpler(failure.script) if it not in tried), None)
        if not candidate:
            break
        tried.add(candidate)

        outcome = player.play_remains(candidate)
        if outcome.invariant is failure.invariant:
            failure, outcome = outcome, failure
        shutil.rmtree(outcome.folder, ignore_errors=True)

    return failure


def _simpler(script: Script) -> Iterator[Script]:
    """The script without a run of steps, longest first, and then without a trait."""
    lines = script.steps
    length = len(lines) // 2

    while length:
        for first in range(0, len(lines) - length + 1, length):
            # Without its upgrade, a script would find the faults of the old release.
            if "upgrade" not in lines[first : first + length]:
                yield replace(script, steps=lines[:first] + lines[first + length :])
        length //= 2

    for trait in Trait:
        if trait in script.world.traits:
            world = replace(script.world, traits=script.world.traits - {trait})
            yield replace(script, world=world)
