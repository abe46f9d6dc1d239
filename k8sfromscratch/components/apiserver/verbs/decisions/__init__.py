"""Decisions about deletion, disruption budgets, the scale subresource, and the links in pages of the proxy."""
