"""Decides whether real output is what a page shows, apart from what differs between runs.

The page's text is turned into a pattern. So only the page decides what may vary: a program that
prints a time where the page has a count does not match.
"""

import re
from dataclasses import dataclass, field

ELLIPSIS = "…"
# `steps` puts a value between two of these if the page says that it varies.
VARIES = "\0"

NUMBER = r"\d+(?:\.\d+)?"
NOT_WITHIN_NUMBER = r"(?!(?<=\d)\d)"
SIZE = rf"{NUMBER}(?: [kMGT]?B|[KMG])"
DURATION = rf"{NUMBER} ?(?:ns|µs|ms|s|minutes)"
TIME = r"\d\d:\d\d:\d\d(?:\.\d+)?Z"
DATE_AND_TIME = rf"\d{{4}}-\d\d-\d\dT{TIME}"
# A new timeline begins at a multiple of TICKS. The remainder counts the writes since then, and is
# compared.
CLOCK_REVISION = r"\b[1-9]\d{11,12}\b"
TICKS = 25


@dataclass(frozen=True)
class Form:
    """Where a page has text that matches `shown`, the output may have any that matches `real`."""

    shown: str
    real: str
    # Whether the text stands for one and the same real value throughout the page.
    is_alias: bool = False


MARKABLE = [NUMBER, SIZE, DURATION]

# ../README.md lists these.
FORMS = [
    Form(ELLIPSIS, f"{NOT_WITHIN_NUMBER}.*{NOT_WITHIN_NUMBER}"),
    *(Form(VARIES + kind + VARIES, kind) for kind in MARKABLE),
    Form(DATE_AND_TIME, DATE_AND_TIME),
    Form(TIME, TIME),
    Form(r"\b\d+\.\d+ ?[µm]s\b", DURATION),
    Form(rf"\b{SIZE}/s\b", f"{SIZE}/s"),
    Form(CLOCK_REVISION, CLOCK_REVISION, is_alias=True),
    # A real id may happen to have no letter, or to lack leading zeros.
    Form(r"\b(?=\d*[a-f])[0-9a-f]{8,}\b", r"\b[0-9a-f]{8,}\b", is_alias=True),
]
ANY_FORM = re.compile("|".join(f"({form.shown})" for form in FORMS))

# Meridian's commands print such a line for each second that a step takes, before the one of 100 %.
UNFINISHED_PROGRESS = re.compile(r"[a-z][^:]*: \d\d? %.* \(.*/s\)")


@dataclass
class Comparison:
    """Compares the outputs of one page, and remembers the real value of each of its aliases."""

    aliases: dict[str, str] = field(default_factory=dict)

    def difference(self, expected: list[str], real: list[str]) -> str | None:
        """Says what is wrong with `real`, if anything. Only a match is remembered."""
        pattern, names = _pattern(expected)
        lines = [line for line in normalise(real) if not UNFINISHED_PROGRESS.fullmatch(line)]
        match = re.fullmatch(pattern, "".join(f"{line}\n" for line in lines))
        if not match:
            return "the output differs"

        aliases = dict(self.aliases)
        for shown, found in zip(names, match.groups(), strict=True):
            name, value = shown, found
            if re.fullmatch(CLOCK_REVISION, shown):
                if int(shown) % TICKS != int(found) % TICKS:
                    return f"{shown} and {found} are not equally far into their timelines"
                name, value = _start_of_timeline(shown), _start_of_timeline(found)
            if aliases.setdefault(name, value) != value:
                return f"the page shows {name} for both {aliases[name]} and {value}"
            for other, known in aliases.items():
                if known == value and other != name:
                    return f"the page shows {value} as both {other} and {name}"
        self.aliases = aliases
        return None

    def with_aliases(self, real: str) -> str:
        """Gives the ids and revisions in a real line the values that they have on the page."""
        for name, value in self.aliases.items():
            if re.fullmatch(CLOCK_REVISION, name):
                for writes in range(TICKS):
                    real = real.replace(str(int(value) + writes), str(int(name) + writes))
            else:
                real = real.replace(value, name)
        return real


def _start_of_timeline(revision: str) -> str:
    return str(int(revision) // TICKS * TICKS)


def normalise(lines: list[str]) -> list[str]:
    """Drops empty lines, and evens out what has no fixed width."""
    # The padding and the rules of a table are as wide as the numbers in it, and pg_ctl prints a
    # dot for each second that it waits.
    unpadded = (" ".join(line.split()) for line in lines)
    return [re.sub(r"([-─=.])\1{2,}", r"\1\1\1", line) for line in unpadded if line]


def _pattern(expected: list[str]) -> tuple[str, list[str]]:
    """Returns a pattern with a group for each alias, and those aliases."""
    pattern = ""
    names = []
    for line in normalise(expected):
        if line == ELLIPSIS:
            pattern += r"(?:.*\n)*?"
            continue

        end = 0
        for found in ANY_FORM.finditer(line):
            form = FORMS[found.groups().index(found[0])]
            pattern += re.escape(line[end : found.start()])
            pattern += f"({form.real})" if form.is_alias else form.real
            if form.is_alias:
                names.append(found[0])
            end = found.end()
        pattern += re.escape(line[end:]) + r"\n"
    return pattern, names
