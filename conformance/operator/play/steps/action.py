"""What every kind of step consists of."""

from collections.abc import Callable
from dataclasses import dataclass

from ..stage import Stage


@dataclass(frozen=True)
class Action:
    """A kind of step. A line of a script is its verb, followed by one of its choices.

    An action starts or stops the original by itself if it has to. That keeps scripts short, and
    lets most of them run with any line left out.
    """

    verb: str
    perform: Callable[[Stage, list[str]], None]
    """Gets the words of the choice."""
    choices: Callable[[Stage], list[str]]
    """All that can follow the verb now. It is empty where the model could not judge the outcome."""
    weight: float
    """How often it is drawn while it is possible, compared with the others."""
    is_safe_on_old_release: bool = False
    is_affordable: Callable[[Stage], bool] = lambda _: True
    """If not, only a script can ask for it."""


def only_if(condition: object, *choices: str) -> list[str]:
    """The choices, or just the verb if none are given, provided that `condition` holds."""
    return list(choices or [""]) if condition else []
