"""All that the operator can do, and how a step is drawn or looked up."""

import random
from dataclasses import dataclass

from ..failure import SetupError
from ..stage import Stage
from . import (
    accounts,
    archives,
    audit,
    backends,
    beside,
    disasters,
    drills,
    dry_runs,
    history,
    mistakes,
    moves,
    prefixes,
    routine,
)
from .action import Action

MODULES = [
    routine,
    archives,
    disasters,
    mistakes,
    beside,
    moves,
    backends,
    accounts,
    history,
    prefixes,
    dry_runs,
    drills,
    audit,
]
ACTIONS: list[Action] = [action for module in MODULES for action in module.ACTIONS]


@dataclass(frozen=True)
class Step:
    action: Action
    choice: str

    def perform(self, stage: Stage) -> None:
        self.action.perform(stage, self.choice.split())

    def __str__(self) -> str:
        return f"{self.action.verb} {self.choice}".strip()


def find(stage: Stage, line: str) -> Step | None:
    """The step of a script's line, or None if that is not possible now."""
    actions = [action for action in ACTIONS if f"{line} ".startswith(f"{action.verb} ")]
    if not actions:
        raise SetupError(f"`{line}` is no step")

    steps = (Step(action, choice) for action in actions for choice in action.choices(stage))
    return next((step for step in steps if str(step) == line), None)


class Dice:
    """Draws the steps of one sequence.

    Each sequence favours some actions and neglects others, so that rare ones meet in it.
    """

    def __init__(self, chance: random.Random) -> None:
        self._chance = chance
        self._weights = {it.verb: it.weight * chance.choice([0.2, 1, 1, 3]) for it in ACTIONS}

    def draw(self, stage: Stage) -> Step:
        possible = [it for it in ACTIONS if it.choices(stage) and it.is_affordable(stage)]
        if stage.is_on_old_release:
            possible = [action for action in possible if action.is_safe_on_old_release]

        (action,) = self._chance.choices(possible, [self._weights[it.verb] for it in possible])
        return Step(action, self._chance.choice(action.choices(stage)))
