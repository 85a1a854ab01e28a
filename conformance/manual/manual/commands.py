"""Runs the steps of a page and judges each outcome."""

import time
from dataclasses import dataclass, field
from itertools import zip_longest
from pathlib import Path

from . import shell
from .compare import VARIES, Comparison
from .page import Problem
from .shell import Outcome, Shell
from .steps import PROMPT, Step

AWAIT_SECONDS = shell.TIMEOUT_SECONDS


@dataclass(frozen=True)
class Mismatch:
    """A step that succeeded, with other output than the page shows."""

    step: Step
    real: list[str]


@dataclass
class Run:
    """What was wrong, and the commands with their real output."""

    problems: list[Problem] = field(default_factory=list)
    transcript: list[str] = field(default_factory=list)
    mismatches: list[Mismatch] = field(default_factory=list)
    comparison: Comparison = field(default_factory=Comparison)
    steps: int = 0
    # The folder with the logs and data of a page whose commands went wrong.
    kept: Path | None = None


def run(steps: list[Step], tools: Path, *, keep_going: bool) -> Run:
    """Stops at the first problem, because later steps would overwrite or delete its evidence.

    With `keep_going` it goes on after wrong output, though not after a failure.
    """
    result = Run()
    if not steps:
        return result

    with shell.start(tools) as bash:
        for step, following in zip_longest(steps, steps[1:]):
            outcome, difference = _perform(step, bash, result.comparison)
            output = outcome.output
            result.steps += 1
            if not step.hidden:
                result.transcript.extend([PROMPT + step.command, *output])

            if failure := _failure(outcome, following):
                message = f"{failure}\n{PROMPT}{step.command}\n{_quote('output', output)}"
                result.problems.append(Problem(step.number, message))
                break

            if difference:
                shown = [line.replace(VARIES, "") for line in step.expected]
                both = f"{_quote('expected', shown)}\n{_quote('real', output)}"
                message = f"{difference}\n{PROMPT}{step.command}\n{both}"
                result.problems.append(Problem(step.number, message))
                result.mismatches.append(Mismatch(step, output))
                if not keep_going:
                    break

        if result.problems:
            result.kept = bash.keep()
    return result


def _perform(step: Step, bash: Shell, comparison: Comparison) -> tuple[Outcome, str | None]:
    """Returns what the command did, and how its output differs from the page."""
    if step.hidden:
        # Conditions use `grep -q`, which breaks its pipe, and commands that fail on purpose.
        return bash.run(step.command, pipefail=False), None

    deadline = time.monotonic() + AWAIT_SECONDS
    while True:
        outcome = bash.run(step.command)
        if step.in_background and outcome.exit_code == 0:
            # How much a job has printed by now depends on the speed of the machine.
            outcome = Outcome(0, [])

        difference = comparison.difference(step.expected, outcome.output)
        may_wait = step.awaited and outcome.exit_code is not None and time.monotonic() < deadline
        if not (difference and may_wait):
            return outcome, difference
        time.sleep(0.1)


def _failure(outcome: Outcome, following: Step | None) -> str | None:
    if outcome.exit_code is None:
        return f"the command ended the shell, or took more than {shell.TIMEOUT_SECONDS} s"
    if outcome.exit_code == 0 or (following and following.checks_exit_code):
        return None
    return f"the command failed with exit code {outcome.exit_code}"


def _quote(title: str, lines: list[str]) -> str:
    return "\n".join([f"{title}:", *(f"  {line}" for line in lines or ["(nothing)"])])
