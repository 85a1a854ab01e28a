"""Splits a Markdown page into prose, code blocks and the comments that are meant for this test."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

FENCE = re.compile(r"( *)(`{3,})(\w*)")
COMMENT_START = re.compile(r" *<!-- (test|varies|await):")
COMMENT_END = "-->"


@dataclass(frozen=True)
class Line:
    """A line of a page. The first has the number 1."""

    number: int
    text: str


@dataclass(frozen=True)
class Block:
    """A fenced code block, without the indentation that it has in a list."""

    language: str
    lines: list[Line]


@dataclass(frozen=True)
class Comment:
    """A `<!-- KIND: TEXT -->`, which readers do not see."""

    number: int
    kind: str
    text: str


@dataclass(frozen=True)
class Problem:
    """Something that is wrong at a line of the page that is being checked."""

    number: int
    message: str


class PageError(Exception):
    """The page breaks the convention, so that its commands cannot be told from its text."""

    def __init__(self, number: int, message: str) -> None:
        super().__init__(message)
        self.problem = Problem(number, message)


Part = Line | Block | Comment


def read(path: Path) -> list[Part]:
    """Returns the parts of a page in their order. A bare `Line` is prose."""
    texts = path.read_text(encoding="utf-8").splitlines()
    lines = (Line(number, text) for number, text in enumerate(texts, start=1))

    parts: list[Part] = []
    for line in lines:
        if fence := FENCE.match(line.text):
            parts.append(_block(line, fence, lines))
        elif start := COMMENT_START.match(line.text):
            parts.append(_comment(line, start, lines))
        else:
            parts.append(line)
    return parts


def _block(opening: Line, fence: re.Match[str], rest: Iterator[Line]) -> Block:
    indentation, backticks, language = fence.groups()
    lines: list[Line] = []
    for line in rest:
        if line.text.strip() == backticks:
            return Block(language, lines)
        lines.append(Line(line.number, line.text.removeprefix(indentation)))
    raise PageError(opening.number, "this code block is never closed")


def _comment(opening: Line, start: re.Match[str], rest: Iterator[Line]) -> Comment:
    text = opening.text[start.end() :]
    while COMMENT_END not in text:
        line = next(rest, None)
        if line is None:
            raise PageError(opening.number, "this comment is never closed")
        text += "\n" + line.text

    text, _, after = text.partition(COMMENT_END)
    if not text.strip() or after.strip():
        raise PageError(opening.number, "this comment is empty, or does not end its line")
    return Comment(opening.number, start[1], text.strip())
