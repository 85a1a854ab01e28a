"""Finds the commands of a page, each with the output that the page shows for it."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from .page import Block, Hidden, Line, PageError, Part

PROMPT = "$ "
CONTINUATIONS = ("\\", "|", "&&")
HERE_DOCUMENT = re.compile(r"""(?<!<)<<-? ?['"]?([A-Za-z_]\w*)""")


@dataclass(frozen=True)
class Step:
    """One command for the page's shell."""

    number: int
    command: str
    hidden: bool = False
    expected: list[str] = field(default_factory=list)

    @property
    def shows_exit_code(self) -> bool:
        """Whether this step is how the page admits that the one before it fails."""
        return self.command == "echo $?"

    @property
    def in_background(self) -> bool:
        return self.command.endswith("&")


def find(parts: list[Part]) -> list[Step]:
    """Returns the commands of the `console` blocks and the hidden steps, in the page's order."""
    steps: list[Step] = []
    for part in parts:
        if isinstance(part, Hidden):
            steps.append(Step(part.number, part.command, hidden=True))
        elif isinstance(part, Block) and part.language == "console":
            steps += _of_block(part)
    return steps


def _of_block(block: Block) -> list[Step]:
    steps: list[Step] = []
    lines = iter(block.lines)
    for line in lines:
        if line.text.startswith(PROMPT):
            steps.append(Step(line.number, _command(line, lines)))
        elif steps:
            steps[-1].expected.append(line.text)
        else:
            raise PageError(line.number, f"a console block must begin with '{PROMPT}'")
    return steps


def _command(first: Line, rest: Iterator[Line]) -> str:
    """Takes the further lines of the command that begins at `first` from `rest`."""

    def next_text() -> str:
        line = next(rest, None)
        if line is None:
            raise PageError(first.number, "the block ends in the middle of this command")
        return line.text

    texts = [first.text.removeprefix(PROMPT)]
    while texts[-1].endswith(CONTINUATIONS):
        texts.append(next_text())

    if texts[-1].endswith("{"):
        while texts[-1] != "}":
            texts.append(next_text())
    elif here_document := HERE_DOCUMENT.search("\n".join(texts)):
        while texts[-1] != here_document[1]:
            texts.append(next_text())
    return "\n".join(texts).rstrip()
