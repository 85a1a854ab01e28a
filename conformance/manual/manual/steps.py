"""Finds the commands of a page, each with the output that the page shows for it."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from .compare import ELLIPSIS, MARKABLE, VARIES, normalise
from .page import Block, Comment, Line, PageError, Part

PROMPT = "$ "
CONTINUATIONS = ("\\", "|", "&&")
HERE_DOCUMENT = re.compile(r"""(?<!<)<<-? ?['"]?([A-Za-z_]\w*)""")
EXIT_CODE_CHECK = re.compile(r"echo \$\?|test \$\? = \d+")
IN_BRACES = re.compile(r"\{([^{}]*)\}")
STRAY_COMMAND = re.compile(r"[\s>]*\$ ")
# Other tests read the comments that are excepted here.
STRAY_COMMENT = re.compile(r"<!--(?! (?:run|judge|recipes|generated):| end -->)")


@dataclass
class Step:
    """One command for the page's shell."""

    number: int
    command: str
    hidden: bool = False
    # Whether the command is repeated until it shows what is expected.
    awaited: bool = False
    expected: list[str] = field(default_factory=list)

    @property
    def checks_exit_code(self) -> bool:
        """Whether this step is how the page admits that the one before it fails."""
        return EXIT_CODE_CHECK.fullmatch(self.command) is not None

    @property
    def in_background(self) -> bool:
        return self.command.endswith("&")


def find(parts: list[Part]) -> list[Step]:
    """Returns the commands of the `console` blocks and the hidden steps, in the page's order."""
    steps: list[Step] = []
    marks: list[Comment] = []
    for part in parts:
        if isinstance(part, Comment) and part.kind == "test":
            steps.append(Step(part.number, part.text, hidden=True))
        elif isinstance(part, Comment):
            marks.append(part)
        elif isinstance(part, Block) and part.language == "console":
            of_block = _of_block(part)
            for mark in marks:
                _apply(mark, of_block)
            marks.clear()
            steps += of_block
        else:
            _refuse_strays(part)

    if marks:
        raise PageError(marks[0].number, "no console block follows this mark")
    return steps


def _refuse_strays(part: Line | Block) -> None:
    """Refuses what looks like a step, but would never be run."""
    if isinstance(part, Line) and STRAY_COMMENT.search(part.text):
        raise PageError(part.number, "a comment begins its line, with test:, varies: or await:")
    for line in part.lines if isinstance(part, Block) else [part]:
        if STRAY_COMMAND.match(line.text):
            raise PageError(line.number, "this command is not run: put it into a console block")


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

    for step in steps:
        shown = "".join(step.expected)
        if ELLIPSIS in shown and not re.search(r"\w", shown):
            raise PageError(step.number, "any output would match: show a part of it")
    return steps


def _apply(mark: Comment, steps: list[Step]) -> None:
    for quote in normalise(mark.text.split("|")):
        if mark.kind == "varies":
            count = _mark_varying(mark.number, quote, steps)
        else:
            count = _mark_awaited(quote, steps)
        if count != 1:
            raise PageError(mark.number, f"'{quote}' is in the next block {count} times, not once")


def _mark_varying(number: int, quote: str, steps: list[Step]) -> int:
    """Marks the values that `quote` has in braces. Returns how often the output has the quote."""
    values = IN_BRACES.findall(quote)
    if not values or not all(re.fullmatch("|".join(MARKABLE), value) for value in values):
        raise PageError(number, f"'{quote}' must have a number, size or duration in each {{}}")

    words = IN_BRACES.sub(r"\1", quote).split()
    pattern = re.compile(r"(?<![\w.])" + r"\s+".join(map(re.escape, words)) + r"(?!\w|\.\d)")
    marked = IN_BRACES.sub(rf"{VARIES}\1{VARIES}", quote)

    count = 0
    for step in steps:
        # An exit code never varies.
        if not step.checks_exit_code:
            count += sum(len(pattern.findall(line)) for line in step.expected)
            step.expected = [pattern.sub(lambda _: marked, line) for line in step.expected]
    return count


def _mark_awaited(beginning: str, steps: list[Step]) -> int:
    found = [step for step in steps if step.command.startswith(beginning)]
    for step in found:
        step.awaited = True
    return len(found)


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
