"""Decisions of `kfs connect` and `kfs intercept`: which Services and ports qualify, and the objects of their agent."""
