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
SUBCOMMAND = re.compile(r"^  meridian ([a-z][a-z-]*)", re.MULTILINE)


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
    server_help = _help(meridian)

    if first_word := re.match(r" +([a-z][a-z-]*)", arguments):
        subcommand = first_word[1]
        if subcommand not in SUBCOMMAND.findall(server_help):
            yield f"meridian has no subcommand '{subcommand}'"
            return
        name = f"meridian {subcommand}"
        text = _help(meridian, subcommand)
        # These two take the flags of a member besides their own.
        if subcommand == "repair" or (subcommand == "doctor" and "--local" in used):
            text += server_help
    else:
        name = "meridian"
        # The server's help also outlines the subcommands, whose flags it does not take.
        text = re.sub(r"(?m)^  meridian [a-z].*", "", server_help)

    known = {"--help", *FLAG.findall(text)}
    for flag in used:
        if flag not in known:
            yield f"'{name} --help' does not list {flag}"


@cache
def _help(meridian: Path, *subcommand: str) -> str:
    # The help calls the program by the name under which it was started.
    arguments = ["meridian", *subcommand, "--help"]
    done = subprocess.run(arguments, executable=meridian, capture_output=True, check=False)
    return done.stdout.decode()
