"""Decides whether real output is what a page shows, apart from what differs between runs."""

import re

ELLIPSIS = "…"

_NUMBER = r"\d+(?:[.,]\d+)*"
_TIME_UNIT = r"(?:ns|µs|us|ms|s|min|m|h|d)"

# All of these become the same placeholder, because an id may happen to have only digits. The
# longer forms come first. Digits that end a word, as in "m1", are part of a name and must match.
VARIABLE = re.compile(
    "|".join(
        [
            r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?",
            r"\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b",
            r"\b[0-9a-f]{8,}\b",
            rf"\b(?:{_NUMBER} ?{_TIME_UNIT})+\b",
            rf"\b{_NUMBER} ?(?:[kKMGT]i?)?B\b",
            rf"(?<![A-Za-z\d]){_NUMBER}",
        ]
    )
)

# Meridian's commands print such a line for each second that a step takes, before the one of 100 %.
UNFINISHED_PROGRESS = re.compile(r"[a-z][^:]*: \d\d? %.* \(.*/s\)")


def matches(expected: list[str], real: list[str]) -> bool:
    """Compares line by line. `…` is any lines if it stands alone, and otherwise any text."""
    pattern = ""
    for line in _normalise(expected):
        if line == ELLIPSIS:
            pattern += r"(?:.*\n)*?"
        else:
            pattern += ".*".join(re.escape(piece) for piece in line.split(ELLIPSIS)) + r"\n"
    return re.fullmatch(pattern, "".join(f"{line}\n" for line in _normalise(real))) is not None


def _normalise(lines: list[str]) -> list[str]:
    normalised = []
    for line in lines:
        # The padding and the rules of a table are as wide as the numbers in it, and pg_ctl prints
        # a dot for each second that it waits.
        words = " ".join(line.split())
        words = re.sub(r"([-─=.])\1{2,}", r"\1\1\1", words)
        if words and not UNFINISHED_PROGRESS.fullmatch(words):
            normalised.append(VARIABLE.sub("#", words))
    return normalised
