"""Snapshots of a lab: copies of its stopped machines and of its keys.

    running lab ── `quiet` ─► stopped machines ── `operations`, the provider's store ─► `catalog` ◄─► `archive`

A restored cluster has the addresses and keys of the saved one, and boots like a cluster after a clean shutdown.
"""
