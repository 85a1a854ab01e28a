"""Checks the `meridian` commands of `sh` blocks, which are not run, against `--help`."""

import re
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from .page import Block, Line, Part, Problem

QUOTED_OR_COMMENT = re.compile(r"""'[^']*'|"[^"]*"|(?:^|\s)#.*""")
# What may stand before the name of a program: keywords, variables and sudo.
BEFORE = r"(?:(?:if|then|do|until|while|exec|env|time|!|\w+=\S*|sudo(?: +-u +\S+)?) +)*"
CALL = re.compile(rf"(?:^|[|;&(]) *{BEFORE}(?:[\w./-]*/)?meridian(?= |$)([^|;&)]*)")
FLAG = re.compile(r"(?<![\w-])--[a-z][\w.-]*\w")
# A flag as help lists it, and not as a description or an example mentions it.
LISTED = re.compile(r"^ {2,6}(?:-\w, )?(--[a-z][\w.-]*\w)", re.MULTILINE)
COMMAND = re.compile(r" +([a-z][a-z-]*)(?: +([a-z][a-z-]*)(?= |$))?")


def check(parts: list[Part], meridian: Path) -> Iterator[Problem]:
    for part in parts:
        if isinstance(part, Block) and part.language == "sh":
            for line in _join_continued(part.lines):
                for call in CALL.finditer(QUOTED_OR_COMMENT.sub("_", line.text)):
                    for message in _check_call(call[1], meridian):
                        yield Problem(line.number, message)


def _join_continued(lines: list[Line]) -> list[Line]:
    joined: list[Line] = []
    for line in lines:
        if joined and joined[-1].text.endswith("\\"):
            start = joined.pop()
            joined.append(Line(start.number, start.text.removesuffix("\\") + line.text))
        else:
            joined.append(line)
    return joined


def _check_call(arguments: str, meridian: Path) -> Iterator[str]:
    used = FLAG.findall(arguments)
    known = {"--help", "--help-all"}

    if command := COMMAND.match(arguments):
        subcommand = command[1]
        # The second word is an action, as in `backup list`, or else help ignores it.
        own = _flags(meridian, "help", *filter(None, command.groups()))
        if own is None:
            yield f"meridian has no subcommand '{subcommand}'"
            return
        name = f"meridian {subcommand}"
        actions = (_help(meridian, "help", subcommand) or "").partition("\nCommands:")[2]
        if actions and command[2] and f"\n  {command[2]} " not in actions:
            yield f"{name} has no action '{command[2]}'"
            return
        known |= own
        # These two take the flags of a member besides their own.
        is_local_doctor = subcommand == "doctor" and "--local" in used
        takes_server_flags = subcommand == "repair" or is_local_doctor
    else:
        name = "meridian"
        takes_server_flags = True

    if takes_server_flags:
        known |= _flags(meridian, "--help-all") or set()
    for flag in used:
        if flag not in known:
            yield f"'{name} --help' does not list {flag}"


def _flags(meridian: Path, *arguments: str) -> set[str] | None:
    """The flags in the help that these arguments print, or None if they are refused."""
    text = _help(meridian, *arguments)
    return None if text is None else set(LISTED.findall(text))


@cache
def _help(meridian: Path, *arguments: str) -> str | None:
    done = subprocess.run([meridian, *arguments], capture_output=True, text=True, check=False)
    return done.stdout if done.returncode == 0 else None
