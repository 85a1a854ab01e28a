"""Which differences between a page and real output are tolerated."""

import unittest

from manual.compare import matches


class Compare(unittest.TestCase):
    def test_what_differs_between_runs_is_ignored(self) -> None:
        for expected, real in [
            ("revision 7", "revision 1798273153681000"),
            ("took = 1.2ms", "took = 987.1µs"),
            ("20 kB", "1.3 MB"),
            ("member 8e9e05c52164694d", "member 123456789012345"),
            ("at 2026-03-01T14:30:00Z", "at 2027-12-26T08:19:05.24Z"),
            ("|  9 | m1 |", "| 10 | m1 |"),
            ("+----+", "+-----+"),
            ("the leader is …, since 3 s", "the leader is m2, since 40 ms"),
            ("a\n…\nd", "a\nb\nc\nd"),
            ("a\n…\nd", "a\nd"),
            ("", "verifying: 40 %, 3 s left (4 kB of 10 kB, 2 kB/s)"),
        ]:
            with self.subTest(expected):
                self.assertTrue(matches(expected.splitlines(), real.splitlines()))

    def test_everything_else_must_match(self) -> None:
        for expected, real in [
            ("healthy", "unhealthy"),
            ("m1", "m2"),
            ("3 keys", "3 leases"),
            ("a", "a\nb"),
            ("a\nb", "a"),
            ("a\nb", "b\na"),
            ("", "a warning"),
            ("a…", "a\nb"),
            ("a\n…\nd", "a\nb"),
        ]:
            with self.subTest(expected):
                self.assertFalse(matches(expected.splitlines(), real.splitlines()))
