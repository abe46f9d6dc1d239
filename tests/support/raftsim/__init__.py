"""Simulates a Raft group with crashes, lost messages and membership changes, and checks its invariants."""
