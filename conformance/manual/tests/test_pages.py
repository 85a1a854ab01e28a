"""Whole pages, in real namespaces, with a script in the place of `meridian`."""

import io
import socket
import tempfile
import textwrap
import unittest
from contextlib import redirect_stdout
from pathlib import Path
from unittest import mock

from manual import commands, shell
from manual.__main__ import main
from manual.check import check_page
from manual.update import update

MERIDIAN = """#!/bin/sh
case $1:$2 in
help:restore) echo '      --at <TIME>' ;;
help:backup) printf 'Backups\\nCommands:\\n  list  List them\\n' ;;
help:*) exit 1 ;;
*) printf '  meridian restore URL --at TIME\\n  --data-dir DIR\\n' ;;
esac
"""


def setUpModule() -> None:
    """Gives the files that failed pages leave behind a folder that is removed."""
    folder = unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
    unittest.enterModuleContext(mock.patch.object(tempfile, "tempdir", folder))


def problems(text: str) -> list[str]:
    """Checks a page, and returns each problem as "LINE: MESSAGE"."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o755)
        (folder / "meridian").write_text(MERIDIAN)
        (folder / "meridian").chmod(0o755)
        (folder / "page.md").write_text(textwrap.dedent(text).lstrip("\n"), encoding="utf-8")
        run = check_page(folder / "page.md", folder)
    return [f"{problem.number}: {problem.message}" for problem in run.problems]


def console(*lines: str) -> str:
    return "\n".join(["```console", *lines, "```"])


class Commands(unittest.TestCase):
    def test_a_page_is_one_session_of_an_ordinary_user(self) -> None:
        page = """
            <!-- test: word=hello -->
            1. In a list:

               ```console
               $ ls -A
               $ test "$(id -u)" != 0
               $ cat >file <<END
               $word
               END
               $ cat \\
                   file
               hello
               $ greet() {
                   echo "$word"
               }
               $ greet
               hello
               $ sleep 1000 &
               $ kill -9 %1; wait
               ```
        """
        self.assertEqual(problems(page), [])

    def test_wrong_output_fails(self) -> None:
        self.assertEqual(
            problems(console("$ echo real", "shown")),
            ["2: the output differs\n$ echo real\nexpected:\n  shown\nreal:\n  real"],
        )

    def test_a_failing_command_fails_and_ends_the_page(self) -> None:
        [problem] = problems(console("$ false", "$ echo not reached"))
        self.assertIn("2: the command failed with exit code 1", problem)

    def test_a_failing_hidden_step_fails(self) -> None:
        [problem] = problems("<!-- test: false -->")
        self.assertIn("1: the command failed", problem)

    def test_a_failure_may_be_shown_with_its_exact_exit_code(self) -> None:
        self.assertEqual(problems(console("$ (exit 3)", "$ echo $?", "3")), [])
        [problem] = problems(console("$ (exit 3)", "$ echo $?", "1"))
        self.assertIn("3: the output differs", problem)

    def test_a_command_that_hangs_fails(self) -> None:
        with tempfile.TemporaryDirectory() as tools, shell.start(Path(tools)) as bash:
            bash.run("true")
            with mock.patch.object(shell, "TIMEOUT_SECONDS", 1):
                self.assertIsNone(bash.run("sleep 1000").exit_code)

    def test_a_page_does_not_reach_this_machines_ports(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as server:
            port = server.getsockname()[1]
            [problem] = problems(console(f"$ true </dev/tcp/127.0.0.1/{port}"))
        self.assertIn("Connection refused", problem)

    def test_output_without_a_command_fails(self) -> None:
        self.assertEqual(problems(console("ls")), ["2: a console block must begin with '$ '"])

    def test_a_failure_within_a_step_fails(self) -> None:
        for page in [
            console("$ false | cat"),
            console("$ false; true"),
            console("$ for word in false true; do $word; done"),
            "<!-- test: false\ntrue -->",
            "<!-- test: false && true -->",
        ]:
            with self.subTest(page):
                [problem] = problems(page)
                self.assertIn("failed with exit code 1", problem)

    def test_a_hidden_step_may_check_the_exit_code(self) -> None:
        page = console("$ (exit 2) | cat") + "\n<!-- test: test $? = {} -->"
        self.assertEqual(problems(page.format(2)), [])
        self.assertEqual(len(problems(page.format(1))), 1)

    def test_a_misspelt_command_is_not_an_intended_failure(self) -> None:
        page = "<!-- test: source $REPOSITORY/conformance/manual/stage/stage.sh; fails {} -->"
        self.assertEqual(problems(page.format("false")), [])
        self.assertEqual(len(problems(page.format("flase"))), 1)
        self.assertEqual(len(problems(page.format("true"))), 1)

    def test_what_would_check_nothing_is_refused(self) -> None:
        for page, message in [
            (console("$ echo a", "…"), "any output would match"),
            ("```consol\n$ false\n```", "is not run"),
            ("> ```console\n> $ false\n> ```", "is not run"),
            ("<!-- tset: false -->", "a comment begins its line"),
            ("Text. <!-- test: false -->", "a comment begins its line"),
            ("<!-- test: true --> <!-- test: false -->", "does not end its line"),
            ("<!-- test: -->", "is empty"),
        ]:
            with self.subTest(page):
                [problem] = problems(page)
                self.assertIn(message, problem)


class Marks(unittest.TestCase):
    def test_only_the_marked_values_may_vary(self) -> None:
        mark = "<!-- varies: slot {5} | {9 B} in {2 s} -->\n"
        for real, count in [
            ("slot 12, 5 keys, 1.1 kB in 40 ms", 0),
            ("slot 5, 6 keys, 9 B in 2 s", 1),
            ("slot none, 5 keys, 9 B in 2 s", 1),
            ("slot 5, 5 keys, 9 s in 2 s", 1),
        ]:
            with self.subTest(real):
                page = mark + console(f"$ echo {real}", "slot   5, 5 keys, 9 B in 2 s")
                self.assertEqual(len(problems(page)), count)

    def test_a_mark_holds_for_one_block(self) -> None:
        block = console("$ echo slot 6", "slot 5")
        [problem] = problems("\n".join(["<!-- varies: slot {5} -->", block, block]))
        self.assertIn("7: the output differs", problem)

    def test_a_mark_must_name_one_place(self) -> None:
        block = console("$ false", "slot 55, 55 keys", "$ echo $?", "1")
        for mark, message in [
            ("varies: slot {5}", "0 times"),
            ("varies: {55}", "2 times"),
            ("varies: {1}", "0 times"),
            ("varies: slot 55", "must have a number"),
            ("varies: {slot 55, 55 keys}", "must have a number"),
            ("await: true", "0 times"),
        ]:
            with self.subTest(mark):
                [problem] = problems(f"<!-- {mark} -->\n{block}")
                self.assertIn(message, problem)
        self.assertEqual(
            problems("<!-- varies: {5} -->"), ["1: no console block follows this mark"]
        )

    def test_only_an_awaited_command_is_repeated_and_not_for_ever(self) -> None:
        block = console("$ echo $((++count))", "3")
        awaited = f"<!-- await: echo -->\n{block}"
        self.assertEqual(problems(awaited), [])
        self.assertEqual(len(problems(block)), 1)
        with mock.patch.object(commands, "AWAIT_SECONDS", 0):
            self.assertEqual(len(problems(awaited)), 1)


class Report(unittest.TestCase):
    def test_pages_are_counted_and_only_a_failed_one_keeps_its_files(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        pages = {
            folder / "good.md": console("$ true"),
            folder / "bad.md": console("$ echo why | tee log $SMALL_DISK/data", "$ rm log"),
            folder / "text.md": "Words.",
        }
        for page, text in pages.items():
            page.write_text(text)

        with (
            mock.patch("sys.argv", ["run", "--meridian", "/bin/true", *map(str, pages)]),
            mock.patch("manual.tools.collect", lambda _, tools: tools.mkdir()),
            mock.patch.object(tempfile, "tempdir", str(folder)),
            redirect_stdout(io.StringIO()) as report,
        ):
            self.assertEqual(main(), 1)

        [kept] = folder.glob("manual-*")
        self.assertIn("1 passed, 1 failed, 1 without commands", report.getvalue())
        self.assertIn(f"are kept in {kept}", report.getvalue())
        self.assertEqual((kept / "you/log").read_text(), "why\n")
        self.assertEqual((kept / ".small/data").read_text(), "why\n")


class Update(unittest.TestCase):
    def test_only_output_that_differs_is_replaced(self) -> None:
        same = ["$ echo abcdef01", "abcdef02", "$ echo \\", "  real"]
        with tempfile.TemporaryDirectory() as name:
            page = Path(name) / "page.md"
            page.write_text(console(*same, "old", "lines", "$ echo abcdef01"))
            update(page, check_page(page, Path(name), keep_going=True))
            self.assertEqual(
                page.read_text(), console(*same, "real", "$ echo abcdef01", "abcdef02") + "\n"
            )


class Flags(unittest.TestCase):
    def test_an_unknown_flag_or_subcommand_fails(self) -> None:
        page = """
            ```sh
            meridian --data-dir=data | grep --count x   # --comment
            chown meridian --recursive data
            sudo -u meridian meridian restore "a --b" --at now \\
              --data
            meridian --at now
            meridian restart
            meridian backup list
            meridian backup lst
            ```
        """
        self.assertEqual(
            problems(page),
            [
                "4: 'meridian restore --help' does not list --data",
                "6: 'meridian --help' does not list --at",
                "7: meridian has no subcommand 'restart'",
                "9: meridian backup has no action 'lst'",
            ],
        )


class Links(unittest.TestCase):
    def test_a_missing_file_or_heading_fails(self) -> None:
        page = """
            # The `--at` flag, again
            [a](#the---at-flag-again) [b](page.md) [c](https://example.com/x) `[d](code)`
            [e](page.md#gone)
            ![f](gone.png)
        """
        self.assertEqual(
            problems(page),
            [
                "3: the link to page.md#gone is broken: there is no such heading",
                "4: the link to gone.png is broken: there is no such file",
            ],
        )
