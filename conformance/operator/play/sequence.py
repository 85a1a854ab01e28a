"""Plays one sequence, drawn from a seed or read from a script, from its opening to its audit."""

import random
import shutil
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import CancelledError
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from . import clients, steps
from .bench import Bench, Tools
from .failure import Invariant, SetupError, ViolationError
from .opening import open_stage
from .script import Kind, Script, Trait, World
from .stage import Stage
from .steps import Step, audit

LENGTHS = range(8, 15)
STEPS_ON_THE_OLD_RELEASE = 4
# Many steps need a copy from which the store has moved on, so most sequences make one early.
SHARE_THAT_SAVES_EARLY = 0.7

Steps = Callable[[Stage], Iterator[Step]]


@dataclass(frozen=True)
class Outcome:
    script: Script
    """The steps that were begun."""
    seconds: float
    problem: str | None
    invariant: Invariant | None
    """None with a problem means that the test or its machine is at fault, not the program."""
    folder: Path
    """Has the logs if there is a problem, and is gone otherwise."""


@dataclass(frozen=True)
class Player:
    tools: Tools
    keeps_data: bool

    def play_seed(self, seed: int, kind: Kind | None) -> Outcome:
        chance = random.Random(seed)
        possible = set(Trait) - (set() if self.tools.old_program else {Trait.OLD})
        world = World.draw(chance, kind, possible)
        return self._play(world, lambda stage: _draw(stage, chance))

    def play_script(self, script: Script) -> Outcome:
        return self._play(script.world, lambda stage: _require_each(stage, script))

    def play_remains(self, script: Script) -> Outcome:
        """Plays a script that has lost lines, and leaves out the steps that depended on them."""

        def possible(stage: Stage) -> Iterator[Step]:
            return filter(None, (steps.find(stage, line) for line in script.steps))

        return self._play(script.world, possible)

    def _play(self, world: World, source: Steps) -> Outcome:
        if self.tools.patience.cancelled.is_set():
            raise CancelledError

        began = time.monotonic()
        folder = Path(tempfile.mkdtemp(prefix="operator-"))
        lines: list[str] = []
        problem = invariant = None

        try:
            with closing(Bench(self.tools, folder)) as bench:
                _perform(bench, world, source, lines)
        except ViolationError as error:
            problem, invariant = str(error), error.invariant
        except CancelledError:
            shutil.rmtree(folder)
            raise
        except SetupError as error:
            problem = f"the test could not go on: {error}"
        except Exception:
            problem = f"the test could not go on: {traceback.format_exc()}"

        script = Script(world, tuple(lines))
        (folder / "script").write_text(f"{script}\n")
        if not problem:
            shutil.rmtree(folder)
        elif not self.keeps_data:
            shutil.rmtree(folder / "data")
        return Outcome(script, time.monotonic() - began, problem, invariant, folder)


def _perform(bench: Bench, world: World, source: Steps, lines: list[str]) -> None:
    """Appends each step to `lines` before it begins, so that a failure leaves its script."""
    bench.processes.note(str(world))
    stage = open_stage(bench, world)
    site = stage.original

    for step in source(stage):
        lines.append(str(step))
        bench.processes.note(str(step))
        step.perform(stage)

        # To read an account would load it, and hide what goes wrong with idle ones.
        site.require_alive()
        if site.running and not site.is_service:
            clients.verify_all(site)

    bench.processes.note("the end: audit, start, write, new member")
    audit.audit(stage, [])
    stage.start()
    for store in site.ledgers:
        clients.write(site, store)
    audit.add_member(stage)


def _draw(stage: Stage, chance: random.Random) -> Iterator[Step]:
    dice = steps.Dice(chance)
    length = chance.choice(LENGTHS)
    saves_at = chance.randrange(3) if chance.random() < SHARE_THAT_SAVES_EARLY else None

    planned = {STEPS_ON_THE_OLD_RELEASE: "upgrade"}
    if saves_at is not None:
        planned |= {saves_at: "save", saves_at + 1: "write"}

    for position in range(length):
        step = steps.find(stage, planned[position]) if position in planned else None
        yield step or dice.draw(stage)


def _require_each(stage: Stage, script: Script) -> Iterator[Step]:
    for line in script.steps:
        step = steps.find(stage, line)
        if not step:
            raise SetupError(f"`{line}` is not possible after the steps before it")
        yield step
