"""Puts one page through all checks."""

from pathlib import Path

from . import commands, flags, links, page, steps


def check_page(path: Path, tools: Path, *, keep_going: bool = False) -> commands.Run:
    """`tools` is the folder with `meridian` and the other programs that the page may call."""
    try:
        parts = page.read(path)
        found = steps.find(parts)
    except page.PageError as error:
        return commands.Run([error.problem])

    run = commands.run(found, tools, keep_going=keep_going)
    run.problems.extend(flags.check(parts, tools / "meridian"))
    run.problems.extend(links.check(path, parts))
    run.problems.sort(key=lambda problem: problem.number)
    return run
