"""Tests the manual: runs its commands, and checks its flags and links. See ../README.md."""
