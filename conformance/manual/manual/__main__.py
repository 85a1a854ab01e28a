"""The command line: checks pages side by side and prints the verdicts."""

import argparse
import os
import sys
import textwrap
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from . import tools
from .check import check_page
from .commands import Run
from .shell import REPOSITORY
from .update import update


@dataclass(frozen=True)
class Verdict:
    page: Path
    run: Run
    seconds: float

    @property
    def word(self) -> str:
        if self.run.problems:
            return "FAILED"
        return "ok" if self.run.steps else "text"


def main() -> int:
    arguments = _parse_arguments()
    pages = arguments.pages or [REPOSITORY / "README.md", *sorted(REPOSITORY.glob("docs/**/*.md"))]
    for file in [arguments.meridian, *pages]:
        if not file.is_file():
            raise tools.SetupError(f"{file} does not exist")

    keep_going = arguments.update or arguments.transcript
    counts: Counter[str] = Counter()
    with (
        TemporaryDirectory(prefix="manual-") as scratch,
        ThreadPoolExecutor(arguments.jobs) as pool,
    ):
        folder = Path(scratch) / "tools"
        tools.collect(arguments.meridian, folder)
        for verdict in pool.map(partial(_judge, folder, keep_going=keep_going), pages):
            if arguments.transcript:
                print(*verdict.run.transcript, sep="\n")
            if arguments.update and verdict.run.mismatches:
                update(verdict.page, verdict.run)
            _print(verdict)
            counts[verdict.word] += 1

    print(
        f"{counts['ok']} passed, {counts['FAILED']} failed, "
        f"{counts['text']} without commands (only their links and flags were checked)"
    )
    return 1 if counts["FAILED"] else 0


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="conformance/manual/run",
        description="Runs the commands of the manual, and checks its flags and links.",
    )
    parser.add_argument(
        "pages", metavar="PAGE", nargs="*", type=Path, help="default: README.md and all of docs/"
    )
    parser.add_argument(
        "--meridian",
        metavar="PATH",
        type=Path,
        default=REPOSITORY / "target/release/meridian",
        help="the program to test (default: target/release/meridian)",
    )
    parser.add_argument(
        "--transcript", action="store_true", help="print each command with its real output"
    )
    parser.add_argument(
        "--update", action="store_true", help="write the real output into the page where it differs"
    )
    parser.add_argument(
        "--jobs", metavar="N", type=int, default=4, help="pages that run at once (default: 4)"
    )
    return parser.parse_args()


def _judge(folder: Path, page: Path, *, keep_going: bool) -> Verdict:
    began = time.monotonic()
    run = check_page(page, folder, keep_going=keep_going)
    return Verdict(page, run, time.monotonic() - began)


def _print(verdict: Verdict) -> None:
    name = os.path.relpath(verdict.page)
    print(f"{verdict.word:6}  {name} ({verdict.run.steps} steps, {verdict.seconds:.0f} s)")
    for problem in verdict.run.problems:
        summary, _, details = problem.message.partition("\n")
        print(f"{name}:{problem.number}: {summary}")
        if details:
            print(textwrap.indent(details, "    "))
    if verdict.run.kept:
        print(f"{name}: its logs and data are kept in {verdict.run.kept}")
    sys.stdout.flush()


if __name__ == "__main__":
    try:
        sys.exit(main())
    except tools.SetupError as error:
        sys.exit(f"conformance/manual: {error}")
