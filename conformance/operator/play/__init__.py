"""A seeded test that plays the operator on the real program. See ../README.md."""
