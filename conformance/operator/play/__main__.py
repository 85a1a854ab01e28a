"""The command line: plays sequences side by side and prints the verdicts."""

import argparse
import os
import shutil
import signal
import sys
import textwrap
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from .bench import Tools
from .failure import SetupError
from .postgres import Postgres
from .program import Program
from .script import Kind, Script, Trait
from .sequence import Outcome, Player
from .shrink import shrink
from .waiting import Patience

SCRIPTS = Path(__file__).resolve().parent.parent / "scripts"


def main() -> int:
    arguments = _parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    failed = 0
    with ExitStack() as owner:
        tools = _gather_tools(arguments, owner)
        sequences = _plan(arguments, Player(tools, arguments.keep_data))

        # On an interruption, the sequences are told to end before the pool waits for them.
        pool = owner.enter_context(ThreadPoolExecutor(arguments.jobs))
        owner.callback(tools.patience.cancelled.set)

        names = {pool.submit(play): name for name, play in sequences.items()}
        for finished in as_completed(names):
            outcome = finished.result()
            _print(names[finished], outcome, is_verbose=arguments.verbose)
            failed += bool(outcome.problem)

    seconds = sum(os.times()[:4]) / max(len(sequences), 1)
    print(f"{len(sequences) - failed} passed, {failed} failed; {seconds:.1f} s of CPU for each")
    return 1 if failed else 0


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="conformance/operator/run",
        description="Plays the operator on the real program, and checks the store by a model.",
    )
    add = parser.add_argument
    add("--meridian", metavar="PATH", type=Path, required=True, help="the program to test")
    add("--old", metavar="PATH", type=Path, help="the release on which some sequences begin")
    add("--seeds", metavar="N", type=int, help="sequences to draw (default: 10 without scripts)")
    add("--from", metavar="SEED", type=int, default=1, dest="first", help="the first seed")
    add("--kind", type=Kind, choices=list(Kind), help="draw only such worlds")
    add("--script", metavar="FILE", type=Path, nargs="+", default=[], help="play these scripts")
    add("--scripts", action="store_true", help="play all scripts of the folder scripts")
    add("--by-hand", action="store_true", help="use restore and repair in place of recover")
    add("--jobs", metavar="N", type=int, default=4, help="sequences at once (default: 4)")
    add("--no-shrink", action="store_true", help="print a failing seed's steps as they were drawn")
    add("--patience", metavar="SECONDS", type=int, default=90, help="the limit of each wait")
    add("--keep-data", action="store_true", help="keep a failure's directories beside its logs")
    add("--verbose", action="store_true", help="also print the steps of sequences that pass")
    return parser.parse_args()


def _gather_tools(arguments: argparse.Namespace, owner: ExitStack) -> Tools:
    folder = Path(owner.enter_context(TemporaryDirectory(prefix="operator-programs-")))
    program = Program.install(arguments.meridian, folder / "new", by_hand=arguments.by_hand)
    old_program = Program.install(arguments.old, folder / "old") if arguments.old else None

    etcd = shutil.which("etcd")
    patience = Patience(arguments.patience)
    postgres = Postgres(owner, patience)
    return Tools(program, old_program, Path(etcd) if etcd else None, postgres, patience)


def _plan(arguments: argparse.Namespace, player: Player) -> dict[str, Callable[[], Outcome]]:
    """The sequences to play, by their names."""
    sequences: dict[str, Callable[[], Outcome]] = {}

    for file in arguments.script:
        sequences[str(file)] = partial(player.play_script, Script.parse(file.read_text()))
    for file in sorted(SCRIPTS.iterdir()) if arguments.scripts else []:
        script = Script.parse(file.read_text())
        if arguments.old or Trait.OLD not in script.world.traits:
            sequences[file.name] = partial(player.play_script, script)

    def play_seed(seed: int) -> Outcome:
        outcome = player.play_seed(seed, arguments.kind)
        is_shrunk = outcome.invariant and not arguments.no_shrink
        return shrink(player, outcome) if is_shrunk else outcome

    count = arguments.seeds if arguments.seeds is not None else (0 if sequences else 10)
    for seed in range(arguments.first, arguments.first + count):
        sequences[f"seed {seed}"] = partial(play_seed, seed)
    return sequences


def _print(name: str, outcome: Outcome, *, is_verbose: bool) -> None:
    script = outcome.script
    word = "FAILED" if outcome.problem else "ok"
    print(f"{word:6}  {name} ({script.world}, {len(script.steps)} steps, {outcome.seconds:.0f} s)")

    if outcome.problem:
        print(textwrap.indent(outcome.problem, "  "))
        print(f"  The script, a transcript and the logs are in {outcome.folder}")
    if outcome.problem or is_verbose:
        print(textwrap.indent(str(script), "    "))
    sys.stdout.flush()


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (SetupError, OSError) as error:
        sys.exit(f"conformance/operator: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
