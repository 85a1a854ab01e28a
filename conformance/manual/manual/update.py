"""Writes real output into a page, where it differs from what the page shows."""

from pathlib import Path

from .commands import Run
from .steps import PROMPT


def update(path: Path, run: Run) -> None:
    lines = path.read_text(encoding="utf-8").splitlines()

    # From the end of the page, so that the line numbers of the remaining steps stay right.
    for mismatch in reversed(run.mismatches):
        step = mismatch.step
        indentation = lines[step.number - 1].partition(PROMPT)[0]
        start = step.number + step.command.count("\n")
        real = [run.comparison.with_aliases(indentation + line).rstrip() for line in mismatch.real]
        lines[start : start + len(step.expected)] = real

    path.write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")
