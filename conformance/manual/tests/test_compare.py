"""Which differences between a page and real output are tolerated."""

import unittest

from manual.compare import Comparison


def matches(expected: list[str], real: list[str]) -> bool:
    return Comparison().difference(expected, real) is None


class Compare(unittest.TestCase):
    def test_what_differs_between_runs_is_ignored(self) -> None:
        for expected, real in [
            ("revision 776316088801", "revision 776188842026"),
            ("took = 1.2ms", "took = 987.1µs"),
            ("20 kB/s", "1.3 MB/s"),
            ("0.2 ms", "12 ms"),
            ("09:43:33.012Z warn", "23:00:01.900Z warn"),
            ("member 8e9e05c52164694d", "member 123456789012345"),
            ("at 2026-03-01T14:30:00Z", "at 2027-12-26T08:19:05.24Z"),
            ("|  9 | m1 |", "| 9 | m1   |"),
            ("+----+", "+-----+"),
            ("the leader is …, since 3 s", "the leader is m2, since 3 s"),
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
            ("keys 0", "keys 3"),
            ("keys 3…", "keys 30"),
            ("…3 keys", "13 keys"),
            ("127.0.0.1:2379", "127.0.0.1:2380"),
            ("version 3.7.1", "version 3.7.0"),
            ("quota 2.1 GB", "quota 8.6 GB"),
            ("history 1h", "history 7d"),
            ("heartbeat 100ms", "heartbeat 200ms"),
            ("HashKV 4222905947", "HashKV 2500305609"),
            ("revision 7", "revision 776188842025"),
            ("revision 776188842025", "revision 7000"),
            ("revision 776188842025", "revision 776188842026"),
            ("member 8e9e05c52164694d", "member 0"),
            ("at 2026-03-01T14:30:00Z", "at 0"),
            ("verifying: 40 % (4 kB of 10 kB, 2 kB/s)", ""),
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

    def test_ids_and_clock_revisions_are_equal_where_the_page_shows_them_so(self) -> None:
        for form in ["abcdef0{}", "77631749{}025"]:
            shown, other_shown, real, other_real = ([form.format(n)] for n in range(4))
            with self.subTest(form):
                page = Comparison()
                self.assertIsNone(page.difference(shown, real))
                self.assertIsNotNone(page.difference(shown, other_real))
                self.assertIsNotNone(page.difference(other_shown, real))
                self.assertIsNone(page.difference(shown + other_shown, real + other_real))
