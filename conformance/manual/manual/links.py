"""Checks that the relative links of a page lead to files and headings that exist."""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote, urlsplit

from . import page
from .page import Line, PageError, Part, Problem

CODE = re.compile(r"`[^`]*`")
TARGET = re.compile(r"""\]\(([^)\s]+)|^\[[^\]]+\]: +(\S+)|\b(?:src|href)="([^"]+)""")
HEADING = re.compile(r"#{1,6} +(.*)")


def check(path: Path, parts: list[Part]) -> Iterator[Problem]:
    for line in parts:
        if isinstance(line, Line):
            for link in TARGET.finditer(CODE.sub("", line.text)):
                target = link[1] or link[2] or link[3]
                if fault := _fault(path, target):
                    yield Problem(line.number, f"the link to {target} is broken: {fault}")


def _fault(source: Path, target: str) -> str | None:
    url = urlsplit(target)
    if url.scheme:
        return None

    file = source.parent / unquote(url.path) if url.path else source
    if not file.exists():
        return "there is no such file"
    if url.fragment and file.suffix == ".md":
        try:
            if unquote(url.fragment) not in _anchors(file):
                return "there is no such heading"
        except PageError as error:
            return f"at its line {error.problem.number}, {error}"
    return None


def _anchors(path: Path) -> Iterator[str]:
    """The anchors that GitHub gives to the headings. It numbers those that repeat."""
    seen: Counter[str] = Counter()
    for line in page.read(path):
        if isinstance(line, Line) and (heading := HEADING.match(line.text)):
            title = re.sub(r"\]\([^)]*\)", "", heading[1].strip())
            anchor = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
            yield f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor
            seen[anchor] += 1
