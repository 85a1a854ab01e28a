"""Runs the steps of a page and judges each outcome."""

from dataclasses import dataclass, field
from itertools import zip_longest
from pathlib import Path

from . import compare, shell
from .page import Problem
from .shell import Outcome
from .steps import PROMPT, Step


@dataclass(frozen=True)
class Mismatch:
    """A step that succeeded, with other output than the page shows."""

    step: Step
    real: list[str]


@dataclass(frozen=True)
class Run:
    """What was wrong, and the commands with their real output."""

    problems: list[Problem] = field(default_factory=list)
    transcript: list[str] = field(default_factory=list)
    mismatches: list[Mismatch] = field(default_factory=list)


def run(steps: list[Step], tools: Path) -> Run:
    """Goes on after wrong output, but not after a failure, because later steps build on it."""
    result = Run()
    if not steps:
        return result

    with shell.start(tools) as bash:
        for step, following in zip_longest(steps, steps[1:]):
            outcome = bash.run(step.command)
            # How much a job has printed by now depends on the speed of the machine.
            output = [] if step.in_background else outcome.output
            if not step.hidden:
                result.transcript.extend([PROMPT + step.command, *output])

            if failure := _failure(outcome, following):
                message = f"{failure}\n{PROMPT}{step.command}\n{_quote('output', outcome.output)}"
                result.problems.append(Problem(step.number, message))
                break

            if not _shows(step, output):
                both = f"{_quote('expected', step.expected)}\n{_quote('real', output)}"
                message = f"the output differs\n{PROMPT}{step.command}\n{both}"
                result.problems.append(Problem(step.number, message))
                result.mismatches.append(Mismatch(step, output))
    return result


def _failure(outcome: Outcome, following: Step | None) -> str | None:
    if outcome.exit_code is None:
        return f"the command ended the shell, or took more than {shell.TIMEOUT_SECONDS} s"
    if outcome.exit_code == 0 or (following and following.shows_exit_code):
        return None
    return f"the command failed with exit code {outcome.exit_code}"


def _shows(step: Step, output: list[str]) -> bool:
    if step.hidden:
        return True
    if step.shows_exit_code:
        # This is the one number that must be the same in every run.
        return [line for line in step.expected if line] == output
    return compare.matches(step.expected, output)


def _quote(title: str, lines: list[str]) -> str:
    return "\n".join([f"{title}:", *(f"  {line}" for line in lines or ["(nothing)"])])
