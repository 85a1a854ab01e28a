"""Draws the life of a replicated PostgreSQL, and checks that its stores keep one history."""
