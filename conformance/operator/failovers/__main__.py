"""The command line: plays the lives of some seeds side by side, and prints the verdicts."""

import argparse
import random
import shutil
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from play.failure import SetupError, ViolationError
from play.postgres import find_programs
from play.waiting import Patience

from .database import Database
from .fleet import Fleet
from .history import Clients
from .steps import STEPS, WEIGHTS, Life
from .world import World


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="conformance/operator/run-failovers",
        description="Draws the life of a PostgreSQL, and checks that its stores keep one history.",
    )
    add = parser.add_argument
    add("--meridian", metavar="PATH", type=Path, required=True, help="the program to test")
    add("--seeds", metavar="N", type=int, default=4, help="lives to draw (default: 4)")
    add("--from", metavar="SEED", type=int, default=1, dest="first", help="the first seed")
    add("--steps", metavar="N", type=int, default=4, help="events in each (default: 4)")
    add("--jobs", metavar="N", type=int, default=4, help="lives at once (default: 4)")
    add("--patience", metavar="SECONDS", type=int, default=90, help="the limit of each wait")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    patience = Patience(arguments.patience)
    play = partial(_play, arguments.meridian.resolve(), arguments.steps, patience)
    seeds = range(arguments.first, arguments.first + arguments.seeds)
    with ExitStack() as owner:
        # On an interruption, the lives are told to end before the pool waits for them.
        pool = owner.enter_context(ThreadPoolExecutor(arguments.jobs))
        owner.callback(patience.cancelled.set)
        passed = sum(pool.map(play, seeds))

    print(f"{passed} passed, {len(seeds) - passed} failed")
    return 0 if passed == len(seeds) else 1


def _play(program: Path, steps: int, patience: Patience, seed: int) -> bool:
    chance = random.Random(seed)
    world = World.draw(chance)
    folder = Path(tempfile.mkdtemp(prefix="failovers-"))
    folder.chmod(0o755)
    began = time.monotonic()
    lines: list[str] = []

    try:
        with ExitStack() as owner:
            database = Database(owner, world, find_programs(), folder / "database", patience)
            command: list[str | Path] = [program, f"--journal={database.url}"]
            fleet = Fleet(owner, command, folder, patience, has_hosts=world.has_hosts)

            def say(line: str) -> None:
                lines.append(line)
                fleet.processes.note(line)

            _live(Life(world, database, fleet, Clients(fleet, patience), chance, say), steps)
    except (ViolationError, SetupError) as error:
        report = [f"FAILED  seed {seed} ({world})", str(error), *lines, f"The logs are in {folder}"]
        print("\n  ".join(report), flush=True)
        return False

    shutil.rmtree(folder)
    print(f"ok      seed {seed} ({world}, {time.monotonic() - began:.0f} s)", flush=True)
    return True


def _live(life: Life, steps: int) -> None:
    life.database.add_standbys()
    life.fleet.start()
    life.fleet.create_accounts()
    life.database.add_logical_replica()
    life.clients.use_all()

    for step in life.chance.choices(STEPS, WEIGHTS, k=steps):
        life.say(step.__name__)
        step(life)
        life.fleet.require_alive()


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
